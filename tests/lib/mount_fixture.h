/* SPDX-License-Identifier: Apache-2.0
 *
 * A mount without kernel and replica, for the tests of fs/mount. It replaces libfuse, fs/client, device.c and inval.c.
 *
 * The fixture records each call to the replica and each reply as an event. A test answers the calls and compares the
 * events as one text, such as "write truncate 0:new; close -> OK":
 *
 *     write [truncate] [OFFSET:BYTES]... [+APPENDED] [if_version] [parts=N]    permissions MODE UID:GID, write ...
 *     part N [OFFSET:BYTES]...    chunk N FIRST_BYTE:SIZE    drop
 *     read [from=OFFSET]    create    rename    remove [owned] [tell_me]
 *     lock|share|unlock [flock] [owner=N]    cancel TICKET    query TICKET
 *     NAME -> RESULT              the reply to a FUSE request or to another waiter, which the test has named
 *
 * A call ends with ino=N unless it is for FILE_INO, and with fence=N and uid=N unless these are 0.
 */
#pragma once

#include "common/base/buffer.h"
#include "common/base/limits.h"
#include "fs/client/client.h"
#include "fs/mount/base/mount.h"
#include "fs/mount/files/handle.h"
#include "fs/mount/nodes/inode.h"
#include "fs/mount/publish/publish.h"
#include "fs/mount/tasks/task.h"
#include "tests/lib/test.h"

#define FIXTURE_CALLS_MAX  320u
#define FIXTURE_PUSHED_MAX 256u
#define ROOT_NODEID        1u
#define DIR_INO            8u
#define DIR_NODEID         (DIR_INO << 1 | 1u)
#define FILE_INO           9u
#define FILE_NODEID        (FILE_INO << 1)
#define USUAL_OWNER        5u /* Events name all lock owners except this one. */

/* A call to the replica. */
struct fixture_call {
    struct call_options options;
    struct buffer text;  /* its event */
    uint64_t upload;     /* of a WriteOp, UploadOp or ChunkOp */
    uint32_t chunk;      /* the number of a ChunkOp */
    uint64_t chunk_hash; /* XXH3 of its data, or 0 for other calls */
    uint64_t lock_start; /* the range of a LockOp */
    uint64_t lock_end;
    bool is_answered;
};

/* A FUSE request, or a waiter for a publish or a fetch. */
struct fixture_waiter {
    union {
        struct publish_waiter publish;
        struct fetch_waiter fetch;
    };
    const char *name;
    bool is_answered;
};

/* An invalidation that was sent to the kernel. */
struct fixture_pushed {
    uint64_t nodeid;
    bool attr_only;
    char name[NAME_BYTES_SHOWN + 1]; /* empty if an inode is invalidated */
};

struct mount_fixture {
    struct mount mount;
    struct mount_options options;
    uv_loop_t loop;
    struct buffer events;
    struct fixture_waiter waiters[FIXTURE_CALLS_MAX];
    size_t waiter_count;

    /* The kernel. */
    struct fixture_pushed pushed[FIXTURE_PUSHED_MAX];
    size_t pushed_count;
    uint64_t inodes_given;
    uint64_t inodes_done;
    uint64_t names_done;             /* 0 stands for a directory whose lock is never free */
    uint64_t name_found;             /* the invalidation that has found its dentry */
    uint64_t lasts_ms;               /* how long an invalidation of nodeid 4 has been running */
    size_t cuts;                     /* how often the FUSE connection was cut */
    size_t attr_drops;               /* calls of device_forget_attr */
    struct growth growth;            /* of the last inval_extend */
    fuse_interrupt_func_t interrupt; /* interrupt callback of the newest request */
    void *interrupt_arg;

    /* The replica. */
    struct fixture_call call[FIXTURE_CALLS_MAX];
    size_t call_count;
    /* if not ERR_OK, calls fail with this error */
    pid_t tid; /* the thread of requests; 0 for this process */
    enum err call_err;
    /* promises that the mount has returned; their `zxid` holds the grant */
    struct client_promise forgotten[FIXTURE_PUSHED_MAX];
    size_t forgotten_count;
    struct client_status status; /* a `lease_until_ms` of 0 means that the lease never ends */
    bool holds_lease;            /* the lease outlasts `lease_until_ms` */
    enum err reclaim_err;
    size_t reclaims;
    struct client_promise reclaimed[FIXTURE_CALLS_MAX];
    size_t reclaimed_count;
    void (*reclaim_done)(void *arg, enum err err);
    void *reclaim_arg;
};

extern struct mount_fixture env;
extern struct inode *root; /* ino 1, last changed at zxid 1 */
extern struct inode *dir;  /* DIR_INO, at zxid 2 */
extern struct inode *file; /* FILE_INO, at zxid 3 */
static struct mount *const mount = &env.mount;

/* cmocka's setup and teardown. A leader and a replica are up. Depending on the setup, the mount knows no node, only
 * `file`, or `root`, `dir` and `file`. */
int mount_setup_empty(void **state);
int mount_setup_file(void **state);
int mount_setup_tree(void **state);
int mount_teardown(void **state);

/* Waits for an event or a timer, and handles it. UV_RUN_ONCE would go on waiting after a timer that was already due. */
void fixture_run_once(void);

/* Runs the loop until the condition holds. */
#define RUN_UNTIL(condition) \
    while (!(condition)) {   \
        fixture_run_once();  \
    }

/* ---- Events ---- */

/* Compares the events since the last comparison, separated by "; ". */
#define expect_events(text) fixture_expect_events(text, __FILE__, __LINE__)
void fixture_expect_events(const char *text, const char *source, int line);

/* Records the reply to a waiter, which must be its first one. */
void fixture_reply(struct fixture_waiter *waiter, const char *result);

/* Return a new waiter and a new FUSE request. Their replies have this name. */
struct fixture_waiter *fixture_waiter(const char *name);
fuse_req_t fixture_request(const char *name);

/* ---- Nodes ---- */

/* The attributes of a node in the root that was last changed at `zxid`. Further arguments set other fields. */
#define ATTR(kind_, ino_, zxid, ...)                                                         \
    WIRE(Attr, attr, .kind = WIRE__KIND__KIND_##kind_, .ino = (ino_), .parent = (ino_) != 1, \
         .mode = 0644, .azxid = (zxid), .mzxid = (zxid), .pzxid = (zxid), __VA_ARGS__)

#define EVENT(kind_, ...) WIRE(Event, event, .kind = WIRE__EVENT_KIND__EVENT_##kind_, __VA_ARGS__)

/* Make an inode that the kernel references and for which the mount has a promise. */
struct inode *fixture_file(uint64_t ino, uint64_t zxid);
struct inode *fixture_dir(uint64_t ino, uint64_t zxid);

/* Returns a page with up to 5 files: "n0", "n1"... with inos from 10 and cookies from 16. Valid until the next call. */
Wire__Answer *fixture_page(size_t count, uint64_t grant, bool end);

/* Counts the invalidations of this name that were sent to the kernel; name NULL: of the inode. */
size_t fixture_invalidations(uint64_t nodeid, const char *name);

/* ---- The node `file` ---- */

/* Caches this content as the current one. */
void file_cache(const char *text);

/* Opens the file as the process `pid`. The teardown closes the handles that are left. */
struct handle *file_open(int flags, pid_t pid);

void file_write(uint64_t offset, const char *text);

/* Starts a publish, whose waiter has this name. Returns the waiter, or NULL if it has nothing to wait for. */
struct publish_waiter *file_publish(const char *name);

/* Checks the content and the length that programs see. */
void file_expect(const char *text);

/* ---- The replica ---- */

/* Returns the oldest unanswered call whose event begins with `prefix`. */
struct fixture_call *fixture_call(const char *prefix);

void fixture_answer(struct fixture_call *call, enum err err, const Wire__Answer *answer);

/* Answer fixture_call(prefix): with an error, or with an Answer that has these fields. */
#define answer_error(prefix, err) fixture_answer(fixture_call(prefix), err, NULL)
#define answer_ok(prefix, ...) \
    fixture_answer(fixture_call(prefix), ERR_OK, WIRE(Answer, answer, __VA_ARGS__))
