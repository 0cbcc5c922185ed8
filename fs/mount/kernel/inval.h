/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells the kernel to forget what it has cached, from two threads of its own: one for data and
 * attributes, one for names. fuse_lowlevel.h forbids these calls within an operation; and that of
 * names takes the lock of the directory, so that data must never stand behind it.
 *
 * All functions from the thread of the loop; none waits for the kernel.
 */
#ifndef QUORUMFS_INVAL_H
#define QUORUMFS_INVAL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <uv.h>

#include "common/err.h"

struct fuse_session;
struct inval;

/* `progress` comes on the loop when some invalidations have finished, and now and then while one lasts.
 * ERR_MEMORY. */
enum err inval_new(uv_loop_t *loop, struct fuse_session *session, void (*progress)(void *arg),
                   void *arg, struct inval **out);

/* Ends both threads: what is queued is dropped. The session must not answer any more or the mount
 * be gone, else this may wait for the kernel. `closed` is called from the loop afterwards. */
void inval_close(struct inval *inval, void (*closed)(void *arg), void *arg);

/* Data and attributes, or attributes only, of one nodeid. ERR_MEMORY. */
enum err inval_inode(struct inval *inval, uint64_t nodeid, bool attr_only);

/* Data and attributes; then the last byte of the file is stored in the kernel, which raises its length. ERR_MEMORY. */
enum err inval_longer(struct inval *inval, uint64_t nodeid, uint64_t bytes, uint8_t last_byte);
/* The kernel does not hold this nodeid any more: it is looked for no longer. */
void inval_inode_forget(struct inval *inval, uint64_t nodeid);

/* A name in a directory. ERR_LIMIT: too many wait; ERR_MEMORY. */
enum err inval_name(struct inval *inval, uint64_t parent_nodeid, const void *name, size_t len);

/* Everything handed to inval_inode until now has the number inval_inodes_given(); all up to
 * inval_inodes_done() have taken effect. */
uint64_t inval_inodes_given(const struct inval *inval);
uint64_t inval_inodes_done(struct inval *inval);

/* Some invalidation of this nodeid counts there, and has not taken effect. */
bool inval_inode_waits(struct inval *inval, uint64_t nodeid);

/* How long the kernel has been working on the invalidation of an inode, and on which; 0: it is not. */
uint64_t inval_lasts_ms(struct inval *inval, uint64_t *out_nodeid);

/* Since the last call, the kernel did not know some of them yet: a program has not taken our answer that
 * names it, and will bring old attributes with that name. */
bool inval_inodes_missed(struct inval *inval);

/* Whether some names have not taken effect; drops those that are not being worked on. */
bool inval_names_wait(struct inval *inval);
void inval_names_drop(struct inval *inval);
/* The directory in which a name is being invalidated, for which the kernel locks it; 0: none. */
uint64_t inval_names_dir(struct inval *inval);
/* No further name is invalidated before this time (clock_monotonic_ms); 0 ends that. */
void inval_names_hold(struct inval *inval, uint64_t until_ms);

#endif
