/* SPDX-License-Identifier: Apache-2.0
 *
 * Remembers the threads of mkdir(1) whose last mkdir(2) has met a directory. That call ends in one of two ways: a replica
 * refuses the MKDIR, or the kernel finds the directory by a LOOKUP and sends no MKDIR. Such a LOOKUP may also be for a
 * directory on the way, but then a later LOOKUP or the MKDIR replaces the note.
 */
#include "fs/mount/locks/uutils.h"

#include <string.h>

#include "common/base/table.h"
#include "fs/mount/base/process_call.h"
#include "fs/mount/locks/locker.h"
#include "fs/mount/nodes/name_cache.h"

#define LOSERS_MAX 256u /* each note lasts from one system call to the next */
/* A program that began before the directory did has reached its mkdir(2) by then. Older directories cost no look into /proc. */
#define YOUNG_NS INT64_C(3000000000)
#define NOTE_MS  10000u /* after that, the id of the thread may belong to another */

/* A process has one mount, and this state is to go with the module. */
static struct loser {
    pid_t tid;
    uint64_t place; /* a hash of the directory and the name */
    uint64_t until_ms;
} losers[LOSERS_MAX];

static struct loser *loser_of(pid_t tid)
{
    return &losers[(unsigned)tid % LOSERS_MAX];
}

static uint64_t place_of(uint64_t dir_ino, const char *name)
{
    return XXH3_64bits_withSeed(name, strlen(name), dir_ino);
}

static bool is_named_mkdir(pid_t tid)
{
    char name[PROGRAM_NAME_BYTES];
    return tid != 0 && process_read_file(tid, "comm", name, sizeof name) &&
           strcmp(name, "mkdir\n") == 0;
}

static void note_loser(const struct mount *mount, pid_t tid, uint64_t place)
{
    *loser_of(tid) =
        (struct loser){.tid = tid, .place = place, .until_ms = uv_now(mount->loop) + NOTE_MS};
}

void uutils_note_mkdir(struct mount *mount, pid_t tid, uint64_t dir_ino, const char *name,
                       enum err err)
{
    if (err == ERR_EXISTS && is_named_mkdir(tid)) {
        note_loser(mount, tid, place_of(dir_ino, name));
    } else if (loser_of(tid)->tid == tid) {
        loser_of(tid)->until_ms = 0;
    }
}

bool uutils_hides(struct mount *mount, pid_t tid, uint64_t dir_ino, const char *name,
                  struct inode *found)
{
    struct loser *loser = loser_of(tid);
    bool has_lost = loser->tid == tid && uv_now(mount->loop) < loser->until_ms &&
                    loser->place == place_of(dir_ino, name);
    bool is_young = mount_time_ns(mount) - found->attr.birth_ns < YOUNG_NS;
    if ((!has_lost && !is_young) || !is_named_mkdir(tid)) {
        return false;
    }
    if (process_call(tid).kind == CALL_MAKES_NAME) {
        note_loser(mount, tid, place_of(dir_ino, name));
        name_cache_withhold(mount, found);
        return false;
    }
    if (!has_lost) {
        return false;
    }
    loser->until_ms = 0;
    return !locker_makes_parents(tid);
}
