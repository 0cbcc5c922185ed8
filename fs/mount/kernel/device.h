/* SPDX-License-Identifier: Apache-2.0
 *
 * The connection with the kernel: /dev/fuse on the loop, and what libfuse 3.14 does not know.
 */
#ifndef QUORUMFS_DEVICE_H
#define QUORUMFS_DEVICE_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "common/buffer.h"
#include "common/err.h"
#include "fs/mount/base/mount.h"

struct device;
struct fuse_lowlevel_ops;
struct fuse_session;
struct latency;

/* TMPFILE, which libfuse 3.14 does not know, comes as a CREATE of this name, which nothing can have. */
#define TMPFILE_NAME "/"

/* Whom the device tells. */
struct device_users {
    const struct fuse_lowlevel_ops *operations; /* userdata is the mount */
    /* The time of birth of what has this nodeid; 0: unknown. */
    int64_t (*birth_ns)(struct mount *mount, uint64_t nodeid);
    void (*serving)(void *arg); /* the kernel has said hello: programs may come */
    void (*ended)(void *arg);   /* the kernel has let go of the mount */
    void *arg;
    int descriptor; /* of a connection that an earlier program had, see device_go_on; -1: none */
};

/* Makes mount->device and mounts it; requests are served when the loop runs. `error` gets a sentence.
 * ERR_INVALID: the earlier program was too different, its connection has to end. */
enum err device_open(struct mount *mount, const struct device_users *users, struct buffer *error);

/* Begins to serve a connection of an earlier program, also what that one had not answered. ERR_IO. */
enum err device_go_on(struct device *device);

/* For the next program; -1: the kernel cannot repeat requests (before Linux 6.9). */
int device_descriptor(const struct device *device);

/* Nothing is under way that the next program would have to answer with ETIMEDOUT. */
bool device_is_idle(const struct device *device);

/* That of the mounted file system. */
dev_t device_number(const struct device *device);

/* Asks the kernel to unmount; `ended` tells when it has. Fails quietly while programs use the
 * mount, unless `force`: then all that they have open is cut off. Does not wait. */
void device_detach(struct device *device, bool force);

/* Cuts the connection with the kernel, if that can be done: all requests end, and a dead mount stays. */
void device_abort(const struct device *device);

/* Takes no requests any more, as if the kernel had unmounted: `ended` is called. */
void device_cut(struct device *device);

/* Ends the session, unmounts if that has not happened; `closed` comes from the loop. */
void device_close(struct device *device, void (*closed)(void *arg), void *arg);

/* How long the kernel waits for answers. */
const struct latency *device_latency(const struct device *device);

struct fuse_session *device_session(struct device *device);

/* Sends FUSE_NOTIFY_INC_EPOCH. */
void device_epoch(struct device *device);

/* Invalidates the attributes of a kinode. That takes no lock which an operation could hold, so it may be done within one. */
void device_forget_attr(struct device *device, uint64_t nodeid);

/* The file that is opened by the request handled just now is a stream: reading and writing have no
 * place in it, so that one may wait beside the other. */
void device_mark_stream(struct device *device);

/* Of the request that is handled just now: the kernel asks to clear suid and sgid. */
bool device_kills_privilege(const struct device *device);

#endif
