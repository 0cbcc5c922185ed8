/* SPDX-License-Identifier: Apache-2.0
 *
 * The mount's own files. They are in the directory OWN_NAME in the mount's root (quorumfs(8), "The mount's own files").
 *
 * Some things have no system call: the state of the connection, a transaction, a stream of all changes. A socket or an
 * ioctl(2) could offer them, but a shell can use neither, and a container that has only the mount could not reach the
 * socket. So they are files, which the mount serves itself. For example, `cat .quorumfs/status` gets a nodeid that
 * names no node of the tree. dispatch.c routes its OPEN here, and status_text builds the text from memory, even in an
 * outage.
 *
 * The directory does not appear in listings, so that `cp -r` and `grep -r` do not block on an endless stream.
 */
#pragma once

#include "fs/client/relay_socket.h"
#include "fs/mount/tasks/task.h"

/* mount->own. */
struct own {
    struct stream *streams; /* the open `events` files */
    struct relay *relays;   /* the open relay files */
    struct relay_session *relay_sessions;
};

/* The operations on the nodeids that satisfy inode_is_own(). An operation is looked up in two tables. The first is the
 * nodeid's own table, which own_operations returns. The second is own_files, which all files share. An operation that
 * is in neither table is refused. */
const struct fuse_lowlevel_ops *own_operations(fuse_ino_t nodeid);
extern const struct fuse_lowlevel_ops own_files;

/* The nodeid of an own file says which file it is, and can carry an extra number. Returns that number, or 0 if there is
 * none. For `events?since=ZXID` it is ZXID + 1, and for a relay its directory's ino + 1. For `ctl` and stand-in
 * directories it only tells inodes apart. */
uint64_t own_number(fuse_ino_t nodeid);

/* Returns the nodeid of an empty stand-in directory that `number` identifies (inject.h). `number` must not be 0. */
fuse_ino_t own_dir(uint64_t number);

/* Replies to the LOOKUP of RELAY_NAME in a directory of the tree. */
void own_lookup_relay(fuse_req_t req, fuse_ino_t parent);

/* Replies to the OPEN of a text file with this text, or with the error. Takes ownership of the text. */
void own_reply_text(struct task *task, struct buffer *text, enum err err);

/* Replies to the OPEN of a file that has no offsets. Returns false if the open was interrupted, in which case no
 * RELEASE follows. With `flushes`, each close sends a FLUSH. */
bool own_reply_stream(fuse_req_t req, struct fuse_file_info *fi, void *handle, bool flushes);

/* own_reply_poll answers a POLL, and keeps its handle in *poller. own_wake notifies that poller, if there is one. */
void own_reply_poll(fuse_req_t req, struct fuse_pollhandle *handle, bool is_ready,
                    struct fuse_pollhandle **poller);
void own_wake(struct fuse_pollhandle **poller);

/* ---- the files ---- */

/* Each of these functions replies to the OPEN with own_reply_text. Only members_text sends a request to the replica.
 * The other two work even if the ensemble is down. */
void status_text(struct task *task);
void metrics_text(struct task *task);
void members_text(struct task *task);

/* Returns the line `state` of the status. */
const char *status_state(struct mount *mount);

/* Returns the number of files whose content has not reached any replica yet. */
uint64_t status_unpublished(const struct mount *mount);

extern const struct fuse_lowlevel_ops ctl_operations;
extern const struct fuse_lowlevel_ops relay_operations;
extern const struct fuse_lowlevel_ops stream_operations;
extern const struct fuse_lowlevel_ops text_operations; /* status, metrics and members */

/* Ends the watches of all streams. Readers that are waiting are failed separately, by task_fail_all. Call after
 * client_close and before its `done` callback. */
void stream_end_all(struct mount *mount);

/* Ends the connections of all relays. Call when the mount leaves its replica, so that their callers follow it, and
 * after client_close. */
void relay_end_all(struct mount *mount);
