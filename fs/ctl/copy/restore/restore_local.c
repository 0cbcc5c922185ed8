/* SPDX-License-Identifier: Apache-2.0
 *
 * See restore_local.h. Directories are filled parents first, and get their metadata children first.
 *
 * Invariant: each node is created exclusively, and is closed to other users until it has its metadata. Paths begin at a
 * descriptor of the target, in which no other user can rename what root has created. So no path that root writes leads
 * through a symbolic link, whether that comes from the snapshot or from another user.
 */
#include "fs/ctl/copy/restore/restore_local.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "common/base/array.h"
#include "common/base/clock.h"
#include "common/base/disk.h"
#include "common/base/limits.h"
#include "common/node/kind.h"
#include "fs/ctl/copy/restore/snapshot_nodes.h"
#include "fs/ctl/core/permissions.h"

static const struct tree_identity everything = {.trusted = true};

struct local_dir {
    char *path; /* owned */
    struct node_attr attr;
};

struct local {
    struct tree *tree;
    const char *target; /* as the user named it */
    char top[sizeof "/proc/self/fd/2147483647"];
    ARRAY(struct local_dir) dirs;
    const char *parent;  /* the directory that is being filled */
    struct omap *linked; /* maps the ino of a file with hard links to its first path */
    struct buffer data;
    struct restore_copy_counts counts;
    uint64_t
        incomplete;    /* owners, attributes and devices that this user or filesystem cannot make */
    bool has_reported; /* the error is printed */
};

/* Reports errno. `path` begins with `local->top`. */
static enum err fail(struct local *local, const char *path)
{
    int error = errno;
    enum err err = error == EEXIST ? ERR_EXISTS : err_from_errno(error);

    local->has_reported = true;
    (void)message_fail(NULL, err, "cannot write '%s%s': %s%s", ctl_quote(local->target),
                       ctl_quote(path + strlen(local->top)), strerror(error),
                       error == EEXIST ? "; choose another directory" : "");
    return err;
}

/* ---- metadata ---- */

struct attributes {
    struct local *local;
    const char *path;
    bool is_file;
    bool lacks_acl;
};

static void set_attribute(void *arg, const uint8_t *name, size_t name_len, const uint8_t *value,
                          size_t value_len)
{
    struct attributes *to = arg;
    char text[XATTR_NAME_MAX + 1];

    (void)snprintf(text, sizeof text, "%.*s", (int)name_len, (const char *)name);
    if (to->is_file && strcmp(text, POSIX_ACL_DEFAULT) == 0) {
        return; /* This is the data of a directory. */
    }
    if (lsetxattr(to->path, text, value, value_len, 0) != 0) {
        to->local->incomplete++;
        to->lacks_acl = to->lacks_acl || strcmp(text, POSIX_ACL_ACCESS) == 0;
    }
}

/* The owner comes first, because a chown clears set-user-ID and capabilities. */
static enum err set_metadata(struct local *local, const char *path, const struct node_attr *attr)
{
    const struct tree_address from = {.ino = attr->ino};
    const struct timespec times[] = {
        timespec_of(attr->atime_ns),
        timespec_of(saved_is_dir(attr) ? attr->children_mtime_ns : attr->mtime_ns)};
    struct attributes to = {.local = local, .path = path, .is_file = !saved_is_dir(attr)};
    uint32_t mode = saved_shown_mode(attr);
    struct node_attr unused;

    if (lchown(path, attr->uid, attr->gid) != 0) {
        local->incomplete++;
        mode &= ~(uint32_t)(S_ISUID | S_ISGID);
    }
    TRY(tree_xattrs(local->tree, &from, &everything, set_attribute, &to, &unused, &local->data));
    if (to.lacks_acl) { /* The mode alone would let in users whom the ACL keeps out. */
        mode &= ~(uint32_t)(S_IRWXG | S_IRWXO);
    }
    if ((attr->kind != NODE_SYMLINK && chmod(path, mode) != 0) ||
        utimensat(AT_FDCWD, path, times, AT_SYMLINK_NOFOLLOW) != 0) {
        return fail(local, path);
    }
    return ERR_OK;
}

/* ---- nodes ---- */

static enum err read_data(struct local *local, const struct node_attr *attr, uint64_t offset)
{
    const struct tree_address from = {.ino = attr->ino};
    struct node_attr unused;

    buffer_clear(&local->data);
    return tree_read(local->tree, &from, &everything, offset, FILE_BYTES_MAX, &unused,
                     &local->data);
}

static enum err write_data(struct local *local, const char *path, int fd,
                           const struct node_attr *attr)
{
    for (uint64_t done = 0; done < attr->data_bytes; done += FILE_BYTES_MAX) {
        TRY(read_data(local, attr, done));
        if (disk_write_all(fd, local->data.data, local->data.len) != 0) {
            return fail(local, path);
        }
    }
    return ERR_OK;
}

static enum err write_file(struct local *local, const char *path, const struct node_attr *attr)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);

    if (fd < 0) {
        return fail(local, path);
    }
    enum err err = write_data(local, path, fd, attr);
    if (close(fd) != 0 && err == ERR_OK) {
        err = fail(local, path);
    }
    if (err != ERR_OK) {
        (void)unlink(path); /* Half a file could be mistaken for the whole. */
    }
    return err;
}

static enum err write_link(struct local *local, const char *path, const struct node_attr *attr)
{
    TRY(read_data(local, attr, 0));
    buffer_append_u8(&local->data, 0);
    if (symlink((const char *)local->data.data, path) != 0) {
        return fail(local, path);
    }
    return ERR_OK;
}

/* Fails with ERR_PERM, and prints nothing, for a device that the user may not create. */
static enum err write_special(struct local *local, const char *path, const struct node_attr *attr)
{
    if (mknod(path, kind_special_type((Wire__Kind)attr->kind) | 0600, attr->rdev) == 0) {
        return ERR_OK;
    }
    return errno == EPERM ? ERR_PERM : fail(local, path);
}

static enum err write_leaf(struct local *local, const char *path, const struct node_attr *attr)
{
    enum err err = ERR_OK;

    if (attr->kind == NODE_SYMLINK) {
        err = write_link(local, path, attr);
    } else if (attr->kind <= NODE_DIR) {
        err = write_file(local, path, attr);
    } else {
        err = write_special(local, path, attr);
    }
    if (err == ERR_PERM && !local->has_reported) {
        local->incomplete++;
        return ERR_OK;
    }
    TRY(err);
    if (attr->links > 1) {
        omap_put(local->linked, &attr->ino, sizeof attr->ino, path, strlen(path) + 1);
    }
    return set_metadata(local, path, attr);
}

static enum err write_dir(struct local *local, const char *path, const struct node_attr *attr)
{
    if (mkdir(path, 0700) != 0) {
        return fail(local, path);
    }
    const struct local_dir dir = {.path = xstrdup(path), .attr = *attr};
    ARRAY_APPEND(&local->dirs, dir);
    if (attr->data_bytes == 0) {
        return ERR_OK;
    }
    AUTO_FREE char *data_path = xprintf("%s/" SUBTREE_DATA_NAME, path);
    struct node_attr of_data = *attr;
    of_data.kind = NODE_FILE;
    of_data.face = FACE_BY_CONTENT;
    of_data.mode &= DEFFILEMODE;
    TRY(write_file(local, data_path, attr));
    return set_metadata(local, data_path, &of_data);
}

static enum err write_node(struct local *local, const char *path, const struct node_attr *attr)
{
    const struct omap_entry *first = omap_get(local->linked, &attr->ino, sizeof attr->ino);

    if (saved_is_ephemeral(attr)) {
        local->counts.ephemerals++;
        return ERR_OK;
    }
    if (first != NULL) {
        return link((const char *)first->value, path) == 0 ? ERR_OK : fail(local, path);
    }
    local->counts.nodes++;
    local->counts.bytes += attr->data_bytes;
    if (saved_is_dir(attr)) {
        return write_dir(local, path, attr);
    }
    return write_leaf(local, path, attr);
}

static enum err write_child(void *arg, const char *name, const struct node_attr *attr)
{
    struct local *local = arg;
    AUTO_FREE char *path = xprintf("%s/%s", local->parent, name);

    return write_node(local, path, attr);
}

/* ---- the whole copy ---- */

static enum err write_all(struct local *local, const struct node_attr *from, const char *name)
{
    local->parent = local->top;
    if (name[0] != '\0') {
        TRY(write_child(local, name, from));
    } else {
        TRY(saved_each_child(local->tree, from->ino, write_child, local));
    }
    for (size_t i = 0; i < local->dirs.count; i++) {
        local->parent = local->dirs.items[i].path;
        TRY(saved_each_child(local->tree, local->dirs.items[i].attr.ino, write_child, local));
    }
    for (size_t i = local->dirs.count; i-- > 0;) {
        TRY(set_metadata(local, local->dirs.items[i].path, &local->dirs.items[i].attr));
    }
    return ERR_OK;
}

static enum err check_target(struct local *local, int fd)
{
    struct stat st;

    if (fstat(fd, &st) != 0) {
        return fail(local, local->top);
    }
    if (geteuid() != 0 || (st.st_uid == 0 && (st.st_mode & (S_IWGRP | S_IWOTH)) == 0)) {
        return ERR_OK;
    }
    local->has_reported = true;
    (void)message_fail(NULL, ERR_PERM,
                       "other users can write to '%s', and could redirect what root writes there; "
                       "name a new directory",
                       ctl_quote(local->target));
    return ERR_PERM;
}

static enum err write_target(struct local *local, const struct node_attr *from, const char *name)
{
    /* The directories above `from` may have kept other users out. */
    if (mkdir(local->target, 0700) != 0 && errno != EEXIST) {
        return fail(local, local->top);
    }
    AUTO_CLOSE int fd = open(local->target, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return fail(local, local->top);
    }
    (void)snprintf(local->top, sizeof local->top, "/proc/self/fd/%d", fd);
    TRY(check_target(local, fd));
    TRY(write_all(local, from, name));
    if (syncfs(fd) != 0) {
        return fail(local, local->top);
    }
    return ERR_OK;
}

static void local_done(struct local *local)
{
    for (size_t i = 0; i < local->dirs.count; i++) {
        free(local->dirs.items[i].path);
    }
    ARRAY_DONE(&local->dirs);
    buffer_done(&local->data);
    omap_free(local->linked);
}

enum ctl_exit restore_local(struct ctl *ctl, struct tree *tree, const struct node_attr *from,
                            const char *name, const char *directory)
{
    AUTO(local_done) struct local local = {.tree = tree, .target = directory, .linked = omap_new()};
    enum err err = write_target(&local, from, name);

    ctl_progress_end();
    if (err != ERR_OK) {
        if (!local.has_reported) {
            (void)ctl_fail(ctl, directory, err);
        }
        if (local.counts.nodes > 1) {
            message_warn("the copy in '%s' is incomplete", ctl_quote(directory));
        }
        return CTL_FAILED;
    }
    restore_copy_print(ctl, &local.counts);
    if (local.incomplete != 0) {
        message_warn("left out %" PRIu64
                     " owners, attributes or devices: they need root, or another filesystem",
                     local.incomplete);
    }
    return CTL_OK;
}
