/* SPDX-License-Identifier: Apache-2.0
 *
 * Builds the text of WAITS_XATTR in one pass over the jobs and the unanswered requests:
 *
 *     state no replica
 *     lost_write_s 0
 *     wait 1 12 4242 1000 paused flock /mnt/q/locks/backup
 *     wait 30 19 4250 1000 lock flock /mnt/q/queue
 *     more 0
 *
 * A row has a count, seconds, pid, uid, call, program and path. Calls that differ only in their process share the row of
 * the oldest. `more` counts the calls whose rows did not fit.
 *
 * The mount cannot list a call that waits in the kernel behind another one, as for the lock of a directory.
 *
 * The list is an attribute of the root, because a waiting change can keep that directory locked, so that `.quorumfs` cannot
 * be looked up. Only root gets the processes of other users. The format may change.
 */
#include "fs/mount/control/waits.h"

#include <errno.h>
#include <inttypes.h>
#include <linux/fuse.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/clock.h"
#include "common/base/text.h"
#include "fs/mount/base/handover.h"
#include "fs/mount/control/own.h"
#include "fs/mount/kernel/device.h"
#include "fs/mount/kernel/latency.h"
#include "fs/mount/locks/claim.h"

#define WAIT_MS_MIN   100u                     /* a shorter wait is ordinary work */
#define ROWS_BYTES    (WAITS_BYTES_MAX - 256u) /* the rest is for the other lines */
#define NUMBERS_BYTES 64u                      /* of a row, before its key */

struct row {
    UT_hash_handle hh;
    uint64_t count;
    uint64_t waited_ms;
    pid_t pid;
    char key[]; /* the line from the uid on */
};

struct list {
    uid_t asker;
    struct row *rows; /* by key, in the order of their first calls */
    size_t bytes;
    uint64_t more;
};

struct wait {
    pid_t pid;
    uid_t uid;
    const char *call;
    uint64_t waited_ms;
    const char *path; /* escaped */
};

static bool may_see(const struct list *list, uid_t uid)
{
    return list->asker == 0 || list->asker == uid;
}

static struct row *row_new(struct list *list, const struct buffer *key, const struct wait *wait)
{
    size_t bytes = list->bytes + NUMBERS_BYTES + key->len;
    if (bytes > ROWS_BYTES) {
        return NULL;
    }
    struct row *row = xmalloc(sizeof *row + key->len + 1);
    *row = (struct row){.waited_ms = wait->waited_ms, .pid = wait->pid};
    memcpy(row->key, key->data, key->len + 1);
    HASH_ADD_KEYPTR(hh, list->rows, row->key, key->len, row);
    list->bytes = bytes;
    return row;
}

static void add(struct list *list, const struct wait *wait)
{
    char program[PROGRAM_NAME_BYTES];
    struct buffer key = {0};
    struct row *row = NULL;

    process_name(wait->pid, program, sizeof program);
    buffer_printf(&key, "%u %s %s", wait->uid, wait->call, program[0] == '\0' ? "-" : "");
    text_escape(&key, program, strlen(program), /* blanks_too */ true);
    buffer_printf(&key, " %s", wait->path);
    HASH_FIND(hh, list->rows, key.data, key.len, row);
    if (row == NULL) {
        row = row_new(list, &key, wait);
    }
    if (row != NULL) {
        row->count++;
    } else {
        list->more++;
    }
    buffer_done(&key);
}

/* The supervisor pauses each strict job at the end of the lease, or else stops it (stop_plan.h). */
static void add_paused_jobs(struct list *list, struct mount *mount)
{
    const struct job_table *table = claims_table(mount);
    uint64_t now_ms = clock_boottime_ms();
    uint64_t until_ms = table != NULL ? table->lease_until_ms : now_ms;

    for (uint32_t i = 0; until_ms < now_ms && i < table->count; i++) {
        const struct job_slot *slot = &table->slots[i];
        const struct slot_status status = slot->status;
        const char *path = strstr(table->texts[i], " path=");
        if (status.state == SLOT_TAKEN && slot->is_strict && !slot->has_lost_session &&
            path != NULL && may_see(list, slot->user.uid)) {
            add(list,
                &(struct wait){.pid = slot->family.root != 0 ? slot->family.root : slot->group,
                               .uid = slot->user.uid,
                               .call = WAITS_PAUSED,
                               .waited_ms = now_ms - MAX(until_ms, slot->listed_ms),
                               .path = path + strlen(" path=")});
        }
    }
}

/* Users know the system calls, and not the requests of FUSE. */
static const char *call_of(const struct latency_request *request)
{
    static const char *const calls[LATENCY_KINDS] = {
        [FUSE_FLUSH] = "close",    [FUSE_RELEASE] = "close", [FUSE_SETLKW] = WAITS_FOR_LOCK,
        [FUSE_SETLK] = "trylock",  [FUSE_GETATTR] = "stat",  [FUSE_READDIRPLUS] = "readdir",
        [FUSE_FSYNCDIR] = "fsync",
    };

    return calls[request->kind] != NULL ? calls[request->kind] : latency_name(request->kind);
}

static void put_path(struct mount *mount, const struct latency_request *request, struct buffer *out)
{
    enum face face = FACE_FILE;
    struct buffer path = {0};

    if (inode_is_own(request->nodeid)) {
        buffer_printf(&path, "%s/" OWN_NAME, mount->options->mountpoint);
    } else {
        inode_path(mount, inode_of_nodeid(mount, request->nodeid, &face), &path);
    }
    if (request->name != NULL) {
        buffer_printf(&path, "/%s", request->name);
    }
    text_escape(out, path.data, path.len, /* blanks_too */ true);
    buffer_done(&path);
}

static void add_calls(struct list *list, struct mount *mount)
{
    uint64_t now_ns = uv_hrtime();

    for (const struct latency_request *request = device_latency(mount->device)->waiting;
         request != NULL; request = request->hh.next) {
        uint64_t waited_ms = (now_ns - request->since_ns) / 1000000;
        /* A reader of `events` or of a relay only waits for news. */
        bool is_idle = inode_is_own(request->nodeid) && request->kind == FUSE_READ;
        if (waited_ms < WAIT_MS_MIN || is_idle || !may_see(list, request->uid)) {
            continue;
        }
        struct buffer path = {0};
        put_path(mount, request, &path);
        buffer_append_u8(&path, '\0');
        add(list, &(struct wait){.pid = request->tid,
                                 .uid = request->uid,
                                 .call = call_of(request),
                                 .waited_ms = waited_ms,
                                 .path = (const char *)path.data});
        buffer_done(&path);
    }
}

/* Also frees the rows. */
static void put_rows(struct list *list, struct buffer *out)
{
    struct row *row = list->rows;

    HASH_CLEAR(hh, list->rows);
    while (row != NULL) {
        struct row *next = row->hh.next;
        pid_t tgid = process_tgid(row->pid);
        buffer_printf(out, "wait %" PRIu64 " %" PRIu64 " %d %s\n", row->count,
                      row->waited_ms / 1000, (int)(tgid != 0 ? tgid : row->pid), row->key);
        free(row);
        row = next;
    }
}

void waits_reply(fuse_req_t req, size_t size)
{
    struct mount *mount = task_mount(req);
    struct list list = {.asker = fuse_req_ctx(req)->uid};
    struct buffer text = {0};

    mount->requests--; /* A look at the mount is no load on it. */
    if (size == 0) {
        (void)fuse_reply_xattr(req,
                               WAITS_BYTES_MAX); /* The text may grow before the next request. */
        return;
    }
    add_paused_jobs(&list, mount);
    add_calls(&list, mount);
    buffer_printf(&text, "state %s\nlost_write_s %" PRId64 "\n", status_state(mount),
                  mount->handover->head->lost_close_ns / 1000000000);
    put_rows(&list, &text);
    buffer_printf(&text, "more %" PRIu64 "\n", list.more);
    if (text.len > size) {
        (void)fuse_reply_err(req, ERANGE);
    } else {
        (void)fuse_reply_buf(req, (const char *)text.data, text.len);
    }
    buffer_done(&text);
}
