/* SPDX-License-Identifier: Apache-2.0
 *
 * See snapshot_room.h. A filesystem of exactly the same size counts as the replica's. Device numbers would not do, because
 * the subvolumes of one btrfs have different ones.
 */
#include "fs/ctl/admin/snapshot_room.h"

#include <dirent.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <libgen.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

/* The names of quorumfs-snapshot.service, which sort by date. */
#define NIGHTLY_NAMES "[0-9][0-9][0-9][0-9]-[0-9][0-9]-[0-9][0-9].snapshot"

enum err snapshot_room_read(struct ctl *ctl, struct snapshot_room *room)
{
    Wire__Answer *answer = NULL;

    TRY(ctl_fetch(ctl, REQUEST_STATUS(), &answer));
    const Wire__Status *status = answer->status;
    if (status == NULL || status->space == NULL || status->health == NULL) {
        return ERR_OK;
    }
    room->needed_bytes = status->space->needed_bytes;
    for (size_t i = 0; i < status->health->n_members; i++) {
        if (status->health->members[i]->id == status->replica) {
            room->disk_bytes = status->health->members[i]->disk_bytes;
        }
    }
    return ERR_OK;
}

/* Returns how much space must come free before `len` bytes may be written. */
static uint64_t lacking_bytes(const struct snapshot_room *room, int fd, size_t len)
{
    struct statvfs disk;
    struct stat attr;

    if (fstat(fd, &attr) != 0 || !S_ISREG(attr.st_mode) || fstatvfs(fd, &disk) != 0 ||
        (uint64_t)disk.f_blocks * disk.f_frsize != room->disk_bytes) {
        return 0;
    }
    uint64_t free_bytes = (uint64_t)disk.f_bavail * disk.f_frsize;
    uint64_t wanted = room->needed_bytes + len;
    return wanted > free_bytes ? wanted - free_bytes : 0;
}

static int is_nightly(const struct dirent *entry)
{
    return fnmatch(NIGHTLY_NAMES, entry->d_name, 0) == 0;
}

/* Returns how many of the oldest files must go to free `bytes`, or 0 if all but the newest are not enough. */
static int count_to_remove(int dir, struct dirent *const *files, int count, uint64_t bytes)
{
    uint64_t sum = 0;

    for (int i = 0; i < count - 1; i++) {
        struct stat attr;
        if (fstatat(dir, files[i]->d_name, &attr, AT_SYMLINK_NOFOLLOW) == 0 && attr.st_nlink == 1) {
            sum += (uint64_t)attr.st_blocks * S_BLKSIZE;
        }
        if (sum >= bytes) {
            return i + 1;
        }
    }
    return 0;
}

static bool remove_oldest(const char *path, uint64_t bytes)
{
    char copied[PATH_MAX];
    struct dirent **files = NULL;

    (void)snprintf(copied, sizeof copied, "%s", path);
    int dir = open(dirname(copied), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir < 0) {
        return false;
    }
    int count = scandirat(dir, ".", &files, is_nightly, alphasort);
    int removed = count_to_remove(dir, files, count, bytes);
    bool has_room = removed != 0;
    for (int i = 0; has_room && i < removed; i++) {
        has_room = unlinkat(dir, files[i]->d_name, 0) == 0;
        if (has_room) {
            message_warn("removed %s, because the replica needs the room", files[i]->d_name);
        }
    }
    for (int i = 0; i < count; i++) {
        free(files[i]);
    }
    free((void *)files);
    /* Some filesystems show the freed space only after a sync. */
    has_room = has_room && syncfs(dir) == 0;
    (void)close(dir);
    return has_room;
}

bool snapshot_room_make(const struct snapshot_room *room, int fd, size_t len)
{
    uint64_t lacking = lacking_bytes(room, fd, len);

    return lacking == 0 || (room->rotated != NULL && remove_oldest(room->rotated, lacking));
}
