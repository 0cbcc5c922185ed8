/* SPDX-License-Identifier: Apache-2.0
 *
 * A minimal libfuse file system with the same caching as a quorumfs mount: the kernel caches attributes, listings and
 * data, but no names. It is the baseline for mount.sh. It keeps its data in memory and has one thread.
 * `floor_fs MOUNTPOINT` runs in the foreground until it is unmounted. Removed nodes are never freed, because programs
 * may still have them open.
 */
#define FUSE_USE_VERSION 314
#include <errno.h>
#include <fuse_lowlevel.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include "common/base/check.h"
#include "common/base/table.h"

#define NODES_MAX     (1u << 17)
#define NAME_BYTES    256u
#define CACHE_SECONDS 1e6

/* The parent and name of a node; the rest of the name is zeros. */
struct place {
    fuse_ino_t parent; /* 0: removed */
    char name[NAME_BYTES];
};

/* A node. Its FUSE nodeid is its index in the node array; the root is 1. */
struct node {
    UT_hash_handle hh;
    struct place at;
    mode_t mode;
    struct timespec mtime;
    char *data; /* file content, or the target of a symlink */
    size_t len;
};

static struct node nodes[NODES_MAX] = {[FUSE_ROOT_ID] = {.mode = S_IFDIR | 0755}};
static fuse_ino_t last = FUSE_ROOT_ID;
static struct node *names;

static struct place place_of(fuse_ino_t parent, const char *name)
{
    struct place place = {.parent = parent};
    (void)snprintf(place.name, sizeof place.name, "%s", name);
    return place;
}

static fuse_ino_t find(fuse_ino_t parent, const char *name)
{
    const struct place place = place_of(parent, name);
    const struct node *node = NULL;
    HASH_FIND(hh, names, &place, sizeof place, node);
    return node != NULL ? (fuse_ino_t)(node - nodes) : 0;
}

static void put(struct node *node, fuse_ino_t parent, const char *name)
{
    node->at = place_of(parent, name);
    HASH_ADD(hh, names, at, sizeof node->at, node);
    CHECK(node->hh.tbl != NULL);
}

static void take_away(fuse_ino_t nodeid)
{
    CHECK(names != NULL);
    HASH_DEL(names, &nodes[nodeid]);
    nodes[nodeid].at.parent = 0;
}

static fuse_ino_t make(fuse_ino_t parent, const char *name, mode_t mode)
{
    CHECK_OP(last + 1, <, NODES_MAX);
    nodes[++last].mode = mode;
    (void)clock_gettime(CLOCK_REALTIME, &nodes[last].mtime);
    put(&nodes[last], parent, name);
    return last;
}

static void fill_stat(fuse_ino_t nodeid, struct stat *out)
{
    *out = (struct stat){.st_ino = nodeid, .st_mode = nodes[nodeid].mode, .st_nlink = 1};
    out->st_size = (off_t)nodes[nodeid].len;
    out->st_mtim = nodes[nodeid].mtime;
}

static struct fuse_entry_param entry_of(fuse_ino_t nodeid)
{
    struct fuse_entry_param entry = {.ino = nodeid, .attr_timeout = CACHE_SECONDS};
    if (nodeid != 0) {
        fill_stat(nodeid, &entry.attr);
    }
    return entry;
}

static void floor_init(void *userdata, struct fuse_conn_info *conn)
{
    (void)userdata;
    conn->want |= conn->capable & (FUSE_CAP_ATOMIC_O_TRUNC | FUSE_CAP_NO_OPENDIR_SUPPORT |
                                   FUSE_CAP_PARALLEL_DIROPS | FUSE_CAP_AUTO_INVAL_DATA);
}

static void floor_lookup(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    struct fuse_entry_param entry = entry_of(find(parent, name));
    (void)fuse_reply_entry(req, &entry);
}

static void floor_getattr(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi)
{
    struct stat attr;
    (void)fi;
    fill_stat(nodeid, &attr);
    (void)fuse_reply_attr(req, &attr, CACHE_SECONDS);
}

static void set_length(struct node *node, size_t len)
{
    if (len > node->len) {
        node->data = realloc(node->data, len);
        CHECK(node->data != NULL);
        memset(node->data + node->len, 0, len - node->len);
    }
    node->len = len;
}

static void floor_setattr(fuse_req_t req, fuse_ino_t nodeid, struct stat *attr, int valid,
                          struct fuse_file_info *fi)
{
    struct node *node = &nodes[nodeid];
    if ((valid & FUSE_SET_ATTR_MODE) != 0) {
        node->mode = (node->mode & S_IFMT) | (attr->st_mode & 07777u);
    }
    if ((valid & FUSE_SET_ATTR_SIZE) != 0) {
        set_length(node, (size_t)attr->st_size);
    }
    if ((valid & FUSE_SET_ATTR_MTIME) != 0) {
        node->mtime = attr->st_mtim;
    }
    floor_getattr(req, nodeid, fi);
}

static void floor_opendir(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi)
{
    (void)nodeid;
    (void)fi;
    (void)fuse_reply_err(req, ENOSYS);
}

static void floor_readdir(fuse_req_t req, fuse_ino_t nodeid, size_t size, off_t offset,
                          struct fuse_file_info *fi)
{
    static const char *const dots[] = {".", ".."};
    char *bytes = malloc(size);
    size_t len = 0;
    (void)fi;
    CHECK(bytes != NULL);
    for (fuse_ino_t i = (fuse_ino_t)offset; i <= last; i++) {
        const char *name = i < 2 ? dots[i] : nodes[i].at.name;
        struct stat attr = {.st_ino = i + 1, .st_mode = i < 2 ? S_IFDIR : nodes[i].mode};
        if (i >= 2 && nodes[i].at.parent != nodeid) {
            continue;
        }
        size_t need = fuse_add_direntry(req, bytes + len, size - len, name, &attr, (off_t)(i + 1));
        if (need > size - len) {
            break;
        }
        len += need;
    }
    (void)fuse_reply_buf(req, bytes, len);
    free(bytes);
}

static void floor_mkdir(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode)
{
    struct fuse_entry_param entry = entry_of(make(parent, name, S_IFDIR | mode));
    (void)fuse_reply_entry(req, &entry);
}

static void remove_name(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    fuse_ino_t nodeid = find(parent, name);
    if (nodeid != 0) {
        take_away(nodeid);
    }
    (void)fuse_reply_err(req, nodeid != 0 ? 0 : ENOENT);
}

static void floor_rename(fuse_req_t req, fuse_ino_t parent, const char *name, fuse_ino_t to_parent,
                         const char *to_name, unsigned int flags)
{
    fuse_ino_t nodeid = find(parent, name);
    fuse_ino_t replaced = find(to_parent, to_name);
    if (nodeid == 0 || flags != 0) {
        (void)fuse_reply_err(req, nodeid == 0 ? ENOENT : EINVAL);
        return;
    }
    if (replaced != 0) {
        take_away(replaced);
    }
    take_away(nodeid);
    put(&nodes[nodeid], to_parent, to_name);
    (void)fuse_reply_err(req, 0);
}

static void floor_symlink(fuse_req_t req, const char *target, fuse_ino_t parent, const char *name)
{
    fuse_ino_t nodeid = make(parent, name, S_IFLNK | 0777);
    nodes[nodeid].data = strdup(target);
    nodes[nodeid].len = strlen(target);
    struct fuse_entry_param entry = entry_of(nodeid);
    (void)fuse_reply_entry(req, &entry);
}

static void floor_readlink(fuse_req_t req, fuse_ino_t nodeid)
{
    (void)fuse_reply_readlink(req, nodes[nodeid].data);
}

static void floor_open(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi)
{
    bool reads = (fi->flags & O_ACCMODE) == O_RDONLY;
    if ((fi->flags & O_TRUNC) != 0) {
        nodes[nodeid].len = 0;
    }
    fi->keep_cache = 1;
    fi->noflush = reads;
    (void)fuse_reply_open(req, fi);
}

static void floor_create(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode,
                         struct fuse_file_info *fi)
{
    struct fuse_entry_param entry = entry_of(make(parent, name, S_IFREG | mode));
    fi->keep_cache = 1;
    (void)fuse_reply_create(req, &entry, fi);
}

static void floor_read(fuse_req_t req, fuse_ino_t nodeid, size_t size, off_t offset,
                       struct fuse_file_info *fi)
{
    const struct node *node = &nodes[nodeid];
    size_t from = (size_t)offset < node->len ? (size_t)offset : node->len;
    size_t rest = node->len - from;
    (void)fi;
    (void)fuse_reply_buf(req, node->data + from, rest < size ? rest : size);
}

static void floor_write(fuse_req_t req, fuse_ino_t nodeid, const char *bytes, size_t size,
                        off_t offset, struct fuse_file_info *fi)
{
    struct node *node = &nodes[nodeid];
    size_t end = (size_t)offset + size;
    (void)fi;
    if (end > node->len) {
        set_length(node, end);
    }
    memcpy(node->data + offset, bytes, size);
    (void)fuse_reply_write(req, size);
}

static void reply_ok(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi)
{
    (void)nodeid;
    (void)fi;
    (void)fuse_reply_err(req, 0);
}

int main(int argc, char **argv)
{
    static const struct fuse_lowlevel_ops operations = {
        .init = floor_init,
        .lookup = floor_lookup,
        .getattr = floor_getattr,
        .setattr = floor_setattr,
        .symlink = floor_symlink,
        .readlink = floor_readlink,
        .rename = floor_rename,
        .opendir = floor_opendir,
        .readdir = floor_readdir,
        .mkdir = floor_mkdir,
        .unlink = remove_name,
        .rmdir = remove_name,
        .open = floor_open,
        .create = floor_create,
        .read = floor_read,
        .write = floor_write,
        .flush = reply_ok,
        .release = reply_ok,
    };
    struct fuse_args args = FUSE_ARGS_INIT(1, argv);
    if (argc != 2) {
        (void)fputs("usage: floor_fs MOUNTPOINT\n", stderr);
        return 2;
    }
    struct fuse_session *session = fuse_session_new(&args, &operations, sizeof operations, NULL);
    CHECK(session != NULL && fuse_session_mount(session, argv[1]) == 0);
    int result = fuse_session_loop(session);
    fuse_session_unmount(session);
    fuse_session_destroy(session);
    return result == 0 ? 0 : 1;
}
