/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads a local directory. See local_tree.h.
 *
 * Invariants:
 *   1. An entry that cannot be read is an error. If it were left out, `put --delete` would remove it from the tree.
 *   2. All names and data are those of one moment. Each node is examined again after the walk, and each file whenever its
 *      data is read. Sizes and mtimes alone would not do, because reproducible builds give all files the same mtime.
 */
#include "fs/ctl/copy/plan/local_tree.h"

#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include <xxhash.h>

#include "common/base/clock.h"
#include "common/base/disk.h"
#include "common/base/limits.h"
#include "common/node/kind.h"
#include "fs/ctl/core/permissions.h"

#define FIRST_INO      (UINT64_C(1) << 63)
#define KEY_FILE_BYTES (64u * KIB) /* more than a key file has */
#define CHANGED        "it changed while it was read: try again"

static enum err fail(struct local_tree *local, const char *why)
{
    local->why = why;
    return ERR_IO;
}

/* A directory counts as the same while names come and go in it. */
static uint64_t stamp_of(const struct stat *status)
{
    bool is_dir = S_ISDIR(status->st_mode);
    const uint64_t fields[] = {status->st_dev, status->st_ino,
                               is_dir ? 0 : (uint64_t)status->st_size,
                               is_dir ? 0 : (uint64_t)clock_date_ns(&status->st_mtim),
                               is_dir ? 0 : (uint64_t)clock_date_ns(&status->st_ctim)};

    return XXH3_64bits(fields, sizeof fields);
}

/* ---- names ---- */

static enum err read_target(struct local_tree *local, const char *path, struct subtree_node *node)
{
    char target[SHORT_PATH_BYTES_MAX];
    ssize_t len = readlink(path, target, sizeof target);

    if (len < 0) {
        return fail(local, strerror(errno));
    }
    node->attr.data_bytes = (uint64_t)len;
    node->target = xstrndup(target, (size_t)len);
    return ERR_OK;
}

static enum err add_entry(struct local_tree *local, FTSENT *entry)
{
    struct subtree *subtree = &local->subtree;
    const struct stat *status = entry->fts_statp;
    bool is_top = entry->fts_level == FTS_ROOTLEVEL;
    size_t dir = is_top ? 0 : (size_t)entry->fts_parent->fts_number;
    Wire__Attr attr =
        *WIRE(Attr, attr, .ino = FIRST_INO + subtree->count, .kind = kind_of_mode(status->st_mode),
              .mode = status->st_mode & ALLPERMS, .uid = status->st_uid, .gid = status->st_gid,
              .rdev = (uint32_t)status->st_rdev);

    if (!is_top && S_ISREG(status->st_mode) && strcmp(entry->fts_name, SUBTREE_DATA_NAME) == 0) {
        subtree->nodes[dir].attr.data_bytes = (uint64_t)status->st_size;
        subtree->nodes[dir].data_stamp = stamp_of(status);
        return ERR_OK;
    }
    if (!is_top && (strcmp(entry->fts_name, SUBTREE_DATA_NAME) == 0 ||
                    strcmp(entry->fts_name, ".quorumfs") == 0)) {
        return fail(local, "mounts reserve this name: rename or remove it");
    }
    if (S_ISREG(status->st_mode)) {
        attr.data_bytes = (uint64_t)status->st_size;
    }
    char *path = is_top ? xstrdup("") : xprintf("%s/%s", subtree->nodes[dir].path, entry->fts_name);
    entry->fts_number = (long)subtree->count;
    TRY(subtree_add(subtree, path, &attr));
    struct subtree_node *node = &subtree->nodes[subtree->count - 1];
    node->stamp = stamp_of(status);
    node->data_stamp = node->stamp;
    if (S_ISLNK(status->st_mode)) {
        return read_target(local, entry->fts_accpath, node);
    }
    if (!permissions_read_local(entry->fts_accpath, &node->acl)) {
        return fail(local, strerror(errno));
    }
    return ERR_OK;
}

/* Returns the path of an entry in the form of subtree_node.path. */
static const char *path_below(const struct local_tree *local, const FTSENT *entry)
{
    size_t top_len = strcmp(local->real_top, "/") != 0 ? strlen(local->real_top) : 0;

    return entry->fts_level != FTS_ROOTLEVEL ? entry->fts_path + top_len : "";
}

static bool is_left_out(const struct local_tree *local, const FTSENT *entry)
{
    const char *path = path_below(local, entry);
    bool is_dir = entry->fts_info == FTS_D;

    return subtree_excludes(&(struct subtree){.excludes = local->left_out}, path, is_dir) ||
           subtree_excludes(&local->subtree, path, is_dir);
}

static bool read_small(const char *name, size_t len, char out[static KEY_FILE_BYTES])
{
    int fd = open(name, O_RDONLY | O_CLOEXEC | O_NONBLOCK);

    return fd >= 0 && disk_close(fd, read(fd, out, KEY_FILE_BYTES) == (ssize_t)len);
}

/* Compares the content, so that a copy of the key stays behind too. */
static bool is_key_in_use(const struct local_tree *local, const FTSENT *entry)
{
    char key[KEY_FILE_BYTES];
    char data[KEY_FILE_BYTES];
    size_t len = local->key_bytes;

    if (len == 0 || entry->fts_info != FTS_F || entry->fts_level == FTS_ROOTLEVEL ||
        (size_t)entry->fts_statp->st_size != len) {
        return false;
    }
    bool is_key = read_small(local->key_file, len, key) &&
                  read_small(entry->fts_accpath, len, data) && memcmp(key, data, len) == 0;
    explicit_bzero(key, sizeof key);
    explicit_bzero(data, sizeof data);
    return is_key;
}

static bool is_extra(const struct local_tree *local, const char *path)
{
    return local->extra.path != NULL && strcmp(path, local->extra.path) == 0;
}

static bool has_extra_data(const struct local_tree *local, const FTSENT *entry)
{
    const struct buffer *data = local->extra.original;

    if (local->extra.path == NULL || entry->fts_info != FTS_F ||
        (size_t)entry->fts_statp->st_size != data->len) {
        return false;
    }
    AUTO_FREE uint8_t *found = xmalloc(data->len + 1);
    AUTO_CLOSE int fd = open(entry->fts_accpath, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    return fd >= 0 && read(fd, found, data->len + 1) == (ssize_t)data->len &&
           memcmp(found, data->data, data->len) == 0;
}

/* Returns true if the entry gives way to local->extra. */
static bool warn_of_extra(const struct local_tree *local, const FTSENT *entry)
{
    const struct subtree *subtree = &local->subtree;
    bool has_name = is_extra(local, path_below(local, entry));
    bool has_data = has_extra_data(local, entry);

    if (has_name != has_data) {
        message_warn("%s is not copied, because %s %s", ESCAPED(subtree->path), local->extra.option,
                     has_name ? "replaces it" : "has the same content");
    }
    return has_name || has_data;
}

static enum err add_extra(struct local_tree *local)
{
    struct subtree *subtree = &local->subtree;

    if (local->extra.path == NULL || subtree->nodes[0].attr.kind != WIRE__KIND__KIND_DIR) {
        return ERR_OK;
    }
    const Wire__Attr *top = &subtree->nodes[0].attr;
    return subtree_add(subtree, xstrdup(local->extra.path),
                       WIRE(Attr, attr, .ino = FIRST_INO + subtree->count,
                            .kind = WIRE__KIND__KIND_FILE, .mode = S_IRUSR | S_IWUSR,
                            .uid = top->uid, .gid = top->gid,
                            .data_bytes = local->extra.data->len));
}

static enum err take_entry(struct local_tree *local, FTS *walk, FTSENT *entry)
{
    struct subtree *subtree = &local->subtree;

    if (is_left_out(local, entry)) {
        (void)fts_set(walk, entry, FTS_SKIP);
        return ERR_OK;
    }
    const char *path = path_below(local, entry);
    subtree_join(subtree->top, path, &subtree->path);
    if (is_key_in_use(local, entry)) {
        message_warn("%s is not copied, because it is the key in use", ESCAPED(subtree->path));
        omap_put(local->withheld, path, strlen(path), "", 0);
        return ERR_OK;
    }
    if (entry->fts_level != FTS_ROOTLEVEL && entry->fts_info != FTS_DP &&
        warn_of_extra(local, entry)) {
        omap_put(local->withheld, path, strlen(path), "", 0);
        (void)fts_set(walk, entry, FTS_SKIP);
        return ERR_OK;
    }
    switch (entry->fts_info) {
    case FTS_DP:
        return ERR_OK;
    case FTS_DNR:
    case FTS_ERR:
    case FTS_NS:
        return fail(local, strerror(entry->fts_errno));
    case FTS_DC:
        return fail(local, strerror(ELOOP));
    case FTS_SLNONE:
        return fail(local, strerror(ENOENT));
    default:
        return add_entry(local, entry);
    }
}

/* Returns the real path of a node, or of the file with its data, which the caller frees. Sets subtree.path to the path for
 * messages. */
static char *locate(struct local_tree *local, const struct subtree_node *node, bool of_data)
{
    const char *name = of_data && subtree_is_dir(node) ? "/" SUBTREE_DATA_NAME : "";

    subtree_join(local->subtree.top, node->path, &local->subtree.path);
    buffer_printf(&local->subtree.path, "%s", name);
    return xprintf("%s%s%s", local->real_top, node->path, name);
}

static enum err examine_again(struct local_tree *local)
{
    struct stat status;

    for (size_t i = 0; i < local->subtree.count; i++) {
        const struct subtree_node *node = &local->subtree.nodes[i];
        if (is_extra(local, node->path)) {
            continue;
        }
        AUTO_FREE char *path = locate(local, node, /* of_data */ false);
        if (fstatat(AT_FDCWD, path, &status, i != 0 ? AT_SYMLINK_NOFOLLOW : 0) != 0 ||
            stamp_of(&status) != node->stamp) {
            return fail(local, CHANGED);
        }
    }
    return ERR_OK;
}

static enum err take_entries(struct local_tree *local, FTS *walk)
{
    for (;;) {
        errno = 0;
        FTSENT *entry = fts_read(walk);
        if (entry == NULL) {
            break;
        }
        TRY(take_entry(local, walk, entry));
    }
    if (errno != 0) {
        return fail(local, strerror(errno));
    }
    return add_extra(local);
}

enum err local_tree_read(struct local_tree *local)
{
    struct subtree *subtree = &local->subtree;
    struct stat status;

    local->withheld = omap_new();
    subtree_join(subtree->top, "", &subtree->path);
    if (local->key_file != NULL && stat(local->key_file, &status) == 0 && S_ISREG(status.st_mode)) {
        local->key_bytes = (size_t)status.st_size;
    }
    /* A file needs no real path, and one behind /dev/stdin might have none. */
    bool is_dir = stat(subtree->top, &status) == 0 && S_ISDIR(status.st_mode);
    local->real_top = is_dir ? realpath(subtree->top, NULL) : xstrdup(subtree->top);
    char *tops[] = {local->real_top, NULL};
    FTS *walk =
        tops[0] != NULL ? fts_open(tops, FTS_PHYSICAL | FTS_COMFOLLOW | FTS_NOCHDIR, NULL) : NULL;
    if (walk == NULL) {
        return fail(local, strerror(errno));
    }
    enum err err = take_entries(local, walk);
    (void)fts_close(walk);
    TRY(err);
    TRY(subtree_arrange(subtree));
    return examine_again(local);
}

void local_tree_done(struct local_tree *local)
{
    subtree_done(&local->subtree);
    free(local->real_top);
    local->real_top = NULL;
    omap_free(local->withheld);
    local->withheld = NULL;
}

/* ---- data ---- */

static enum err read_open_file(struct local_tree *local, int fd, const struct subtree_node *node,
                               uint64_t at, size_t len, struct buffer *out)
{
    struct stat status;
    ssize_t count = 1;
    uint8_t *to = buffer_reserve(out, len);

    while (count > 0 && out->len < len) {
        count = pread(fd, to + out->len, len - out->len, (off_t)(at + out->len));
        out->len += count > 0 ? (size_t)count : 0;
    }
    if (count < 0 || fstat(fd, &status) != 0) {
        return fail(local, strerror(errno));
    }
    if (out->len != len || stamp_of(&status) != node->data_stamp) {
        return fail(local, CHANGED);
    }
    return ERR_OK;
}

static enum err read_range(struct local_tree *local, const struct subtree_node *node, uint64_t at,
                           size_t bytes_max, struct buffer *out)
{
    size_t len = MIN(node->attr.data_bytes - at, bytes_max);

    buffer_clear(out);
    if (is_extra(local, node->path)) {
        buffer_append(out, local->extra.data->data + at, len);
        return ERR_OK;
    }
    AUTO_FREE char *path = locate(local, node, /* of_data */ true);
    /* O_NONBLOCK, in case a fifo has replaced the file. */
    AUTO_CLOSE int fd =
        open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | (node->path[0] != '\0' ? O_NOFOLLOW : 0));
    if (fd < 0) {
        return fail(local, strerror(errno));
    }
    return read_open_file(local, fd, node, at, len, out);
}

enum err local_tree_chunk(struct local_tree *local, const struct subtree_node *node,
                          uint32_t number, struct buffer *out)
{
    return read_range(local, node, (uint64_t)number * DATA_CHUNK_BYTES, DATA_CHUNK_BYTES, out);
}

enum err local_tree_head(struct local_tree *local, const struct subtree_node *node,
                         size_t bytes_max, struct buffer *out)
{
    return read_range(local, node, 0, bytes_max, out);
}

enum err local_tree_data(struct local_tree *local, const struct subtree_node *node,
                         struct buffer *out)
{
    AUTO(buffer_done) struct buffer chunk = {0};

    buffer_clear(out);
    if (node->attr.data_bytes > FILE_BYTES_LIMIT) {
        return ERR_FILE_TOO_BIG;
    }
    for (uint32_t i = 0; (uint64_t)i * DATA_CHUNK_BYTES < node->attr.data_bytes; i++) {
        TRY(local_tree_chunk(local, node, i, &chunk));
        buffer_append(out, chunk.data, chunk.len);
    }
    return ERR_OK;
}
