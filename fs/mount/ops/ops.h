/* SPDX-License-Identifier: Apache-2.0
 *
 * The operations of the kernel, by file: dispatch.c decides who answers; ops_lookup.c lookup, forget and
 * listing, ops_moved.c lookups of moved directories; ops_make.c, ops_name.c and ops_link.c what changes names, ops_unnamed.c files without one; ops_open.c,
 * ops_file.c, ops_allocate.c, ops_copy.c and ops_close.c open files; ops_attr.c attributes; ops_statfs.c statfs;
 * ops_data.c the name `.znode-data`; ops_xattr.c extended attributes; ops_lock.c locks; ops_version.c the versions
 * of readers; ops_replay.c the workers that replay changes.
 *
 * Every function here is called by libfuse on the thread of the loop and answers its request
 * exactly once, now or later. userdata is the struct mount.
 */
#ifndef QUORUMFS_OPS_H
#define QUORUMFS_OPS_H

#define FUSE_USE_VERSION 314
#include <fuse_lowlevel.h>

#include "fs/mount/files/rights.h"
#include "fs/mount/replay/replayer.h"
#include "fs/mount/tasks/task.h"

/* The targets of dispatch.c. All but `ops_tree` have only the operations that differ. */
extern const struct fuse_lowlevel_ops ops_tree;
extern const struct fuse_lowlevel_ops ops_unnamed;
extern const struct fuse_lowlevel_ops ops_replayer;

/* An operation on a name in a directory. */
struct named_task {
    struct task task;
    struct inode *parent; /* one reference */
    size_t name_len;
    char name[NAME_BYTES_SHOWN + 1];
    unsigned pauses;                         /* ops_moved.c */
    bool no_node;                            /* the name is surely not there */
    bool is_data;                            /* the name is DATA_NAME, and task.inode == parent */
    void (*known)(struct named_task *named); /* ops_data.c: the attributes of the directory are */
};

struct rename_task {
    struct named_task from;
    struct inode *to_parent; /* one reference */
    size_t to_name_len;
    char to_name[NAME_BYTES_SHOWN + 1];
    unsigned flags;
};

/* The inode of a request; NULL: it has been answered with ESTALE (unknown) or EPERM (one of the
 * mount's own files). */
struct inode *ops_inode(fuse_req_t req, fuse_ino_t nodeid, enum face *out_face);

/* Answers with the entry task->inode (held once more then), in the shape of the reply of LOOKUP,
 * MKDIR, MKNOD, SYMLINK. Ends the task, a struct named_task. */
void ops_reply_entry(struct task *task);

/* The entry of task.inode for this nodeid, which counts as held once more. */
void ops_fill_entry(struct named_task *named, uint64_t nodeid, struct fuse_entry_param *out);

/* The nodeid that a name of this face leads to. */
uint64_t ops_nodeid_of_name(struct mount *mount, struct inode *inode, enum face face,
                            enum purpose purpose);
/* Fills in nodeid and attributes of an entry, which counts as held once more. False: the name must not be cached. */
bool ops_hold_entry(struct mount *mount, struct inode *inode, uint64_t nodeid,
                    struct fuse_entry_param *out);

/* An operation of this host has changed the file through one kinode. The others show that and report it to their
 * watchers. */
void ops_tell_other_kinodes(struct mount *mount, struct inode *inode, enum replay_kind kind,
                            uint64_t nodeid);

/* The name is not too long. Else answered with ENAMETOOLONG. */
bool ops_name_fits(fuse_req_t req, const char *name);

/* The name is not one of those that mean something of their own: `.znode-data`, `.quorumfs`. Else
 * answered with EINVAL. */
bool ops_name_is_free(fuse_req_t req, const char *name);

/* The mount may change the tree; else answered with EROFS. Asked by dispatch.c, and by OPEN. */
bool ops_may_change(fuse_req_t req);

/* Begins a request about a name in a directory, in a struct of this size that begins with a struct named_task.
 * NULL: it has been answered. One with an `ended` of its own calls ops_name_ended in it. */
void *ops_name_task(fuse_req_t req, fuse_ino_t parent, const char *name, size_t bytes);
void ops_name_ended(struct task *task);

/* Answers CREATE, a struct named_task, with a handle on task->inode, which is new. */
void ops_create_open(struct task *task);
/* Answers CREATE so that the kernel looks up the name again and opens the file that it finds. */
void ops_create_again(struct task *task);

/* ops_lookup.c */
void ops_lookup(fuse_req_t req, fuse_ino_t parent, const char *name);
void ops_forget(fuse_req_t req, fuse_ino_t nodeid, uint64_t count);
void ops_forget_multi(fuse_req_t req, size_t count, struct fuse_forget_data *forgets);
void ops_opendir(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi);
void ops_readdir(fuse_req_t req, fuse_ino_t nodeid, size_t size, off_t offset,
                 struct fuse_file_info *fi);
void ops_readdirplus(fuse_req_t req, fuse_ino_t nodeid, size_t size, off_t offset,
                     struct fuse_file_info *fi);
void ops_readlink(fuse_req_t req, fuse_ino_t nodeid);

/* ops_moved.c: as ops_reply_entry, for LOOKUP. */
void ops_reply_found(struct task *task);
/* Keeps workers and invalidations from taking locks during the second try of the caller, for which the kernel may hold the
 * lock of `dir` (or NULL). True: one of them has a lock already, and the task is to wait. */
bool ops_clear_way(const struct task *task, const struct inode *dir);

/* ops_make.c */
void ops_mknod(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode, dev_t rdev);
void ops_mkdir(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode);
void ops_symlink(fuse_req_t req, const char *target, fuse_ino_t parent, const char *name);
void ops_create(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode,
                struct fuse_file_info *fi);

/* ops_name.c */
void ops_unlink(fuse_req_t req, fuse_ino_t parent, const char *name);
void ops_rmdir(fuse_req_t req, fuse_ino_t parent, const char *name);
void ops_rename(fuse_req_t req, fuse_ino_t parent, const char *name, fuse_ino_t to_parent,
                const char *to_name, unsigned int flags);

/* ops_link.c */
void ops_link(fuse_req_t req, fuse_ino_t nodeid, fuse_ino_t parent, const char *name);

/* ops_unnamed.c: O_TMPFILE; and LINK of such a file, which is task.inode. */
void ops_tmpfile(fuse_req_t req, fuse_ino_t parent, mode_t mode, struct fuse_file_info *fi);
void ops_unnamed_link(struct named_task *named);

/* An operation of this host has changed what this name means. */
void ops_name_changed(struct mount *mount, struct inode *parent, const char *name, size_t len);

/* ops_data.c: operations on the name DATA_NAME in a directory, which is its data as a file. */
bool ops_data_is_name(const char *name);
void ops_data_lookup(fuse_req_t req, fuse_ino_t parent);
void ops_data_create(fuse_req_t req, fuse_ino_t parent, struct fuse_file_info *fi);
void ops_data_unlink(fuse_req_t req, fuse_ino_t parent);
/* A rename from or to DATA_NAME. */
void ops_data_rename(struct rename_task *rename);

/* ops_file.c */
void ops_open(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi);
void ops_read(fuse_req_t req, fuse_ino_t nodeid, size_t size, off_t offset,
              struct fuse_file_info *fi);
void ops_write(fuse_req_t req, fuse_ino_t nodeid, const char *bytes, size_t size, off_t offset,
               struct fuse_file_info *fi);

/* ops_allocate.c */
void ops_fallocate(fuse_req_t req, fuse_ino_t nodeid, int mode, off_t offset, off_t length,
                   struct fuse_file_info *fi);

/* ops_copy.c */
void ops_copy_file_range(fuse_req_t req, fuse_ino_t nodeid_from, off_t offset_from,
                         struct fuse_file_info *fi_from, fuse_ino_t nodeid_to, off_t offset_to,
                         struct fuse_file_info *fi_to, size_t len, int flags);

/* ops_close.c */
void ops_flush(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi);
void ops_release(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi);
void ops_poll(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi,
              struct fuse_pollhandle *handle);
void ops_fsync(fuse_req_t req, fuse_ino_t nodeid, int datasync, struct fuse_file_info *fi);
void ops_fsyncdir(fuse_req_t req, fuse_ino_t nodeid, int datasync, struct fuse_file_info *fi);

/* ops_open.c: fetches what the program that opens task->inode with task->fi is to see. */
void ops_open_fetch(struct task *task, void (*done)(struct task *task, enum err err));

enum purpose ops_open_purpose(const struct task *task);
/* Makes the open file, whose handle is in task->fi then. Errors: ERR_MEMORY and those of a truncate. */
enum err ops_file_open(struct task *task, bool created);

/* ops_version.c: GETATTR of a kinode whose version is not current, and READ of a version. */
void ops_version_getattr(fuse_req_t req, struct inode *inode, uint64_t nodeid,
                         const struct fuse_file_info *fi);
void ops_version_read(fuse_req_t req, size_t size, off_t offset, const struct fuse_file_info *fi);

/* ops_lock.c */
void ops_flock(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi, int operation);
void ops_setlk(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi, struct flock *lock,
               int sleep);
void ops_getlk(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi, struct flock *lock);

/* ops_xattr.c */
void ops_getxattr(fuse_req_t req, fuse_ino_t nodeid, const char *name, size_t size);
void ops_listxattr(fuse_req_t req, fuse_ino_t nodeid, size_t size);
void ops_setxattr(fuse_req_t req, fuse_ino_t nodeid, const char *name, const char *value,
                  size_t size, int flags);
void ops_removexattr(fuse_req_t req, fuse_ino_t nodeid, const char *name);

/* ops_replay.c: what a worker looks up. False: nothing has been answered, the usual answer will do. */
bool ops_replay_lookup(fuse_req_t req, fuse_ino_t parent, const char *name);

/* ops_attr.c */
void ops_getattr(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi);
void ops_setattr(fuse_req_t req, fuse_ino_t nodeid, struct stat *attr, int valid,
                 struct fuse_file_info *fi);

/* ops_statfs.c: answered from mount->figures, which are asked for now and then, and at the start. */
void ops_statfs(fuse_req_t req, fuse_ino_t nodeid);
void ops_refresh_statfs(struct mount *mount);
enum err figures_new(struct mount *mount); /* ERR_MEMORY */
void figures_free(struct figures *figures);

/* ops_attr.c: the caller sets these rights; true: they go with the content of the file (rights.h). */
bool ops_rights_wait(struct task *task, const struct rights *wanted);

/* ops_unnamed.c: true if the ensemble is known to have this feature level. Else it is asked again, at most once a second: its
 * replicas may have been upgraded. */
bool ops_has_level(struct mount *mount, uint32_t level);

#endif
