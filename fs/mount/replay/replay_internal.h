/* SPDX-License-Identifier: Apache-2.0
 *
 * What the files of replay share: replay.c the queue, replay_worker.c the processes, replay_event.c
 * from events to operations. Included by fs/mount/replay*.c only.
 */
#ifndef QUORUMFS_REPLAY_INTERNAL_H
#define QUORUMFS_REPLAY_INTERNAL_H

#include "common/table.h"
#include "fs/mount/base/process.h"
#include "fs/mount/replay/replay.h"

#define REPLAY_WORKERS      2u
#define REPLAY_QUEUE_MAX    4096u /* operations that wait; above, events are lost */
#define REPLAY_GIVEN_UP_MAX 64u   /* workers that were killed and have not gone yet */
#define REPLAY_TRIES        3u    /* of one operation */
/* Further tries if the kernel could not move its name of a directory, as a program has found it at the same time. */
#define REPLAY_COLLISIONS_MAX 100u

struct lost;
struct pending;

/* A worker process and the socket to it; freed when the poll handle is closed.
 *
 *   started --pidfd--> greeting --its request--> known: takes operations
 *
 * The number by which requests name their caller depends on the namespaces of processes that the mount, this
 * daemon and the worker are in. So it is learnt from a request, and holds as long as the process lives. */
struct worker {
    struct replay *replay;
    struct process
        process; /* pidfd -1: has not told it yet; tgid 0: has not been heard on the mount */
    int fd;
    uv_poll_t poll;
    struct replay_op *op;
    struct replay_order order; /* of op */
    uint64_t greeting;         /* the number in the name that it looks up; 0: was not asked to */
    bool greets;               /* is under way */
    uint64_t since_ms;         /* of op or greeting */
};

struct replay {
    struct mount *mount;
    int control;
    dev_t device; /* 0: not mounted */
    uv_poll_t poll;
    uv_timer_t timer;
    struct worker *worker[REPLAY_WORKERS]; /* NULL: none */
    struct process given_up[REPLAY_GIVEN_UP_MAX];
    size_t given_up_count;
    struct replay_op *queue;
    struct pending *pending; /* names of the queue */
    struct lost *lost;       /* replay_lost.c: inodes whose watchers have missed events */
    uint64_t last_moved;     /* of stand-ins: names, and directories */
    uint64_t held_until_ms;  /* see replay_hold */
    size_t moves;            /* renames of directories in the queue */
    struct inode **kept;     /* replay_resync.c: with a reference each, or NULL */
    size_t kept_count;
    unsigned listings; /* under way */
    bool reclaiming;
    struct replay_figures figures;
    bool is_closing;
    unsigned handles; /* of libuv, not yet closed */
    void (*closed)(void *arg);
    void *closed_arg;
};

/* ---- replay.c ---- */

/* Takes over; starts it when its turn has come. */
void replay_queue(struct replay *replay, struct replay_op *op);
/* The first operation that may start now, or NULL. */
struct replay_op *replay_next(const struct replay *replay);
/* A worker has done it; an errno or 0. */
void replay_answered(struct replay *replay, struct replay_op *op, int error);
void replay_op_free(struct replay *replay, struct replay_op *op);
/* It waits in the queue, and nobody will be told. */
void replay_op_drop(struct replay *replay, struct replay_op *op, const char *reason);
/* A handle of libuv is closed: the last one ends the closing. */
void replay_handle_closed(struct replay *replay);

static inline bool replay_has_two_places(enum replay_kind kind)
{
    return kind == REPLAY_RENAME || kind == REPLAY_EXCHANGE;
}

static inline bool replay_makes_node(enum replay_kind kind)
{
    return kind == REPLAY_CREATE || kind == REPLAY_NODE || kind == REPLAY_DIR ||
           kind == REPLAY_SYMLINK;
}

/* Whether the operation is about the name itself, not the node behind it. */
static inline bool replay_changes_names(enum replay_kind kind)
{
    return kind != REPLAY_WRITE && kind != REPLAY_ATTR && kind != REPLAY_TOUCH &&
           kind != REPLAY_CLOSE;
}

/* Whether it moves a directory: that changes all paths through it. */
static inline bool replay_moves_dir(const struct replay_op *op)
{
    return replay_has_two_places(op->what.kind) && S_ISDIR(op->what.mode);
}

/* ---- replay_place.c ---- */

/* The path of a directory below the mount point, as far as it is known. */
void replay_path(const struct replay *replay, uint64_t ino, char *path, size_t path_bytes);
/* The order for an operation that starts now. */
void replay_order_fill(struct replay *replay, const struct replay_op *op,
                       struct replay_order *order);
/* The kernel may forget the names by which the worker has reached its places. */
void replay_order_ended(struct replay *replay, const struct replay_order *order);

/* ---- replay_event.c ---- */

/* What is to be replayed about one name. */
struct replay_subject {
    uint64_t parent;
    const void *name;
    size_t name_len;
    struct inode *node;
    enum face face;
};

bool replay_is_held_dir(struct mount *mount, uint64_t ino);
/* Queues the operation, unless nobody can watch it; the second joins it to one that waits already. */
void replay_queue_one(struct replay *replay, enum replay_kind kind,
                      const struct replay_subject *subject);
void replay_queue_change(struct replay *replay, enum replay_kind kind,
                         const struct replay_subject *subject);
/* A rename of from->node; the name of a directory that the kernel does not hold means nothing. */
void replay_queue_move(struct replay *replay, const struct replay_subject *from,
                       const struct replay_subject *to);
/* If a node is shown with another face now than it was, what was there is removed and the other made. */
void replay_face_change(struct replay *replay, uint64_t ino, enum face was);
/* How a node of this kind is made. */
enum replay_kind replay_making_of(const struct inode *inode);

/* Queues ATTRIB for the node itself. */
void replay_queue_catch_up(struct replay *replay, struct inode *node, enum face face);

/* ---- replay_lost.c ---- */

/* An event about this name of the node is lost, for a reason of one word. */
void replay_note_lost(struct replay *replay, const struct replay_name *name, struct inode *node,
                      const char *reason);
/* Queues the events that make up for lost ones; when the replay is closing, only frees them. */
void replay_catch_up(struct replay *replay);

/* ---- replay_resync.c ---- */

/* Lets go of the nodes that are kept. */
void replay_resync_done(struct replay *replay);

/* ---- replay_worker.c ---- */

void replay_workers_open(struct replay *replay);
/* Gives each free worker what may start. */
void replay_workers_start(struct replay *replay);
void replay_workers_close(struct replay *replay);

#endif
