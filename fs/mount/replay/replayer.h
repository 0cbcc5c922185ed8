/* SPDX-License-Identifier: Apache-2.0
 *
 * The processes that do again what other hosts have done, so that the kernel tells the watchers of
 * this host (docs/filesystem.md, "Watching files"). A zygote is forked before the mount and forks
 * the workers: none of them ever holds the FUSE device, and a thread of the daemon would hang for
 * ever in its own mount when the daemon is killed. They live as long as the daemon.
 */
#ifndef QUORUMFS_REPLAYER_H
#define QUORUMFS_REPLAYER_H

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "common/limits.h"

enum replay_kind {
    REPLAY_GREETING, /* looks up a name in the mount's own folder, by which the daemon knows who asks */
    REPLAY_WRITE,  /* MODIFY; with an open and a close where that is possible */
    REPLAY_ATTR,   /* ATTRIB */
    REPLAY_TOUCH,  /* ATTRIB, between an open for writing and its close */
    REPLAY_CLOSE,  /* such an open and close alone */
    REPLAY_CREATE, /* a regular file */
    REPLAY_NODE,   /* fifo, socket, device */
    REPLAY_DIR,
    REPLAY_SYMLINK,
    REPLAY_UNLINK,
    REPLAY_RMDIR,
    REPLAY_RENAME,
    REPLAY_EXCHANGE,
};

/* Whether the worker opens the file for writing. */
static inline bool replay_opens(enum replay_kind kind)
{
    return kind == REPLAY_WRITE || kind == REPLAY_TOUCH || kind == REPLAY_CLOSE ||
           kind == REPLAY_CREATE;
}

/* A place: a directory below the mount point, without a slash at either end, and a name in it. */
struct replay_place {
    uint64_t nodeid; /* of the directory: what is found there must be this */
    char path[PATH_MAX];
    char name[NAME_BYTES_SHOWN + 1];
};

/* What is to be done, and with which node. */
struct replay_what {
    enum replay_kind kind;
    uint64_t nodeid;
    uint64_t size;
    int64_t mtime_ns;
    int64_t atime_ns;
    mode_t mode; /* with its type */
    dev_t rdev;
};

/* One operation, as it goes to a worker. */
struct replay_order {
    struct replay_what what;
    dev_t device;    /* of the mount: what is found must lie on it */
    bool is_running; /* the file must not be opened for writing: execve(2) would fail */
    struct replay_place at;
    struct replay_place to; /* RENAME, EXCHANGE */
};

/* What comes back from a worker. */
struct replay_result {
    int error; /* an errno, or 0 */
};

/* Forks the zygote, which will work on this absolute mount point. Before there are threads and
 * before the mount. The control descriptor, or -1. `map_root`: the daemon is not root and the kernel
 * checks modes: workers act as root of a namespace of their own that knows only the daemon's user. */
int replayer_start(const char *mountpoint, bool map_root);

/* Sends a descriptor over such a socket. Given one end of a socket of whole messages, the zygote forks a
 * worker that takes orders there: it first sends a pidfd of itself, then a replay_result for each
 * replay_order. False: the other side is gone. */
bool replayer_send(int socket, int descriptor);

/* The next descriptor; waits for it. -1: the other side is gone, or the message had none. */
int replayer_receive(int socket);

#endif
