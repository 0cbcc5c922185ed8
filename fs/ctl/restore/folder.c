/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads a local directory. See folder.h.
 *
 * Invariant: an entry that cannot be read is an error. If it were left out, `put --delete` would remove it from the tree.
 */
#include "fs/ctl/restore/folder.h"

#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/limits.h"
#include "fs/ctl/core/rights.h"

#define FIRST_INO (UINT64_C(1) << 63)

static enum err fail(struct folder *folder, const char *why)
{
    folder->why = why;
    return ERR_IO;
}

/* ---- names ---- */

static Wire__Kind kind_of(mode_t mode)
{
    switch (mode & S_IFMT) {
    case S_IFDIR:
        return WIRE__KIND__KIND_DIR;
    case S_IFLNK:
        return WIRE__KIND__KIND_SYMLINK;
    case S_IFIFO:
        return WIRE__KIND__KIND_FIFO;
    case S_IFSOCK:
        return WIRE__KIND__KIND_SOCKET;
    case S_IFCHR:
        return WIRE__KIND__KIND_CHAR_DEVICE;
    case S_IFBLK:
        return WIRE__KIND__KIND_BLOCK_DEVICE;
    default:
        return WIRE__KIND__KIND_FILE;
    }
}

static enum err read_target(struct folder *folder, const char *path, struct subtree_node *node)
{
    char target[PATH_BYTES_MAX];
    ssize_t len = readlink(path, target, sizeof target);

    if (len < 0) {
        return fail(folder, strerror(errno));
    }
    node->attr.data_bytes = (uint64_t)len;
    node->target = strndup(target, (size_t)len);
    return node->target != NULL ? ERR_OK : ERR_MEMORY;
}

/* Notes the length of a node's data, and the mtime by which folder_chunk notices a change. */
static void note_data(const struct stat *status, Wire__Attr *attr)
{
    attr->data_bytes = (uint64_t)status->st_size;
    attr->mtime_ns = clock_date_ns(&status->st_mtim);
}

static enum err add_entry(struct folder *folder, FTSENT *entry)
{
    struct subtree *subtree = &folder->subtree;
    const struct stat *status = entry->fts_statp;
    bool is_top = entry->fts_level == FTS_ROOTLEVEL;
    size_t dir = is_top ? 0 : (size_t)entry->fts_parent->fts_number;
    Wire__Attr attr =
        *WIRE(Attr, attr, .ino = FIRST_INO + subtree->count, .kind = kind_of(status->st_mode),
              .mode = status->st_mode & ALLPERMS, .uid = status->st_uid, .gid = status->st_gid,
              .rdev = (uint32_t)status->st_rdev);
    char *path = NULL;

    if (!is_top && S_ISREG(status->st_mode) && strcmp(entry->fts_name, SUBTREE_DATA_NAME) == 0) {
        note_data(status, &subtree->nodes[dir].attr);
        return ERR_OK;
    }
    if (!is_top && (strcmp(entry->fts_name, SUBTREE_DATA_NAME) == 0 ||
                    strcmp(entry->fts_name, ".quorumfs") == 0)) {
        return fail(folder, "mounts reserve this name: rename or remove it");
    }
    if (S_ISREG(status->st_mode)) {
        note_data(status, &attr);
    }
    if (is_top) {
        path = strdup("");
    } else if (asprintf(&path, "%s/%s", subtree->nodes[dir].path, entry->fts_name) < 0) {
        return ERR_MEMORY;
    }
    entry->fts_number = (long)subtree->count;
    enum err err = subtree_add(subtree, path, &attr);
    if (err != ERR_OK) {
        return err;
    }
    struct subtree_node *node = &subtree->nodes[subtree->count - 1];
    if (S_ISLNK(status->st_mode)) {
        return read_target(folder, entry->fts_accpath, node);
    }
    return rights_read_local(entry->fts_accpath, &node->acl) ? ERR_OK
                                                             : fail(folder, strerror(errno));
}

static enum err take_entry(struct folder *folder, FTSENT *entry)
{
    if (subtree_join(entry->fts_path, "", &folder->subtree.path) != ERR_OK) {
        return ERR_MEMORY;
    }
    switch (entry->fts_info) {
    case FTS_DP:
        return ERR_OK;
    case FTS_DNR:
    case FTS_ERR:
    case FTS_NS:
        return fail(folder, strerror(entry->fts_errno));
    case FTS_DC:
        return fail(folder, strerror(ELOOP));
    case FTS_SLNONE:
        return fail(folder, strerror(ENOENT));
    default:
        return add_entry(folder, entry);
    }
}

enum err folder_read(struct folder *folder)
{
    struct subtree *subtree = &folder->subtree;
    enum err err = subtree_join(subtree->top, "", &subtree->path);

    if (err != ERR_OK) {
        return err;
    }
    char *tops[] = {(char *)subtree->path.data, NULL};
    FTS *walk = fts_open(tops, FTS_PHYSICAL | FTS_COMFOLLOW | FTS_NOCHDIR, NULL);
    if (walk == NULL) {
        return fail(folder, strerror(errno));
    }
    for (FTSENT *entry = NULL; err == ERR_OK;) {
        errno = 0;
        if ((entry = fts_read(walk)) == NULL) {
            err = errno != 0 ? fail(folder, strerror(errno)) : subtree_arrange(subtree);
            break;
        }
        err = take_entry(folder, entry);
    }
    (void)fts_close(walk);
    return err;
}

/* ---- data ---- */

static enum err read_open_file(struct folder *folder, int fd, const Wire__Attr *attr, uint64_t at,
                               struct buffer *out)
{
    size_t len = MIN(attr->data_bytes - at, DATA_CHUNK_BYTES);
    struct stat status;
    ssize_t count = 1;

    if (buffer_reserve(out, len) == NULL) {
        return ERR_MEMORY;
    }
    while (count > 0 && out->len < len) {
        count = pread(fd, out->data + out->len, len - out->len, (off_t)(at + out->len));
        out->len += count > 0 ? (size_t)count : 0;
    }
    if (count < 0 || fstat(fd, &status) != 0) {
        return fail(folder, strerror(errno));
    }
    bool is_same = out->len == len && (uint64_t)status.st_size == attr->data_bytes &&
                   clock_date_ns(&status.st_mtim) == attr->mtime_ns;
    return is_same ? ERR_OK : fail(folder, "it changed while it was read: try again");
}

enum err folder_chunk(struct folder *folder, const struct subtree_node *node, uint32_t number,
                      struct buffer *out)
{
    struct buffer *path = &folder->subtree.path;
    enum err err = subtree_join(folder->subtree.top, node->path, path);

    buffer_clear(out);
    if (err == ERR_OK && subtree_is_dir(node)) {
        err = buffer_printf(path, "/%s", SUBTREE_DATA_NAME);
    }
    if (err != ERR_OK) {
        return err;
    }
    /* O_NONBLOCK, in case a fifo has replaced the file. */
    int fd = open((const char *)path->data,
                  O_RDONLY | O_CLOEXEC | O_NONBLOCK | (node->path[0] != '\0' ? O_NOFOLLOW : 0));
    if (fd < 0) {
        return fail(folder, strerror(errno));
    }
    err = read_open_file(folder, fd, &node->attr, (uint64_t)number * DATA_CHUNK_BYTES, out);
    (void)close(fd);
    return err;
}
