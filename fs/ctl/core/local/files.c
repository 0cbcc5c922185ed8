/* SPDX-License-Identifier: Apache-2.0
 *
 * Works on local files through descriptors, because another user may own a directory and swap its names. See files.h.
 */
#include "fs/ctl/core/local/files.h"

#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <xxhash.h>

#include "common/base/disk.h"
#include "common/base/disk_read.h"
#include "common/base/limits.h"
#include "common/node/posix_acl.h"

#define BLOCK_BYTES (64u * KIB)
#define OPEN_DIR    (O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)

static const char *const acl_names[] = {POSIX_ACL_ACCESS, POSIX_ACL_DEFAULT};

/* A file that is being read. */
struct source {
    struct stat status;
    int fd;                /* -1 unless it is a regular file or a directory */
    char target[PATH_MAX]; /* of a symbolic link */
};

/* ---- paths ---- */

bool files_format(char out[static PATH_MAX], const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    int len = vsnprintf(out, PATH_MAX, format, arguments);
    va_end(arguments);
    if (len >= PATH_MAX) {
        out[0] = '\0';
        errno = ENAMETOOLONG;
    }
    return len < PATH_MAX;
}

bool files_resolve(const char *path, char out[static PATH_MAX])
{
    if (realpath(path, out) != NULL) {
        return true;
    }
    if (errno == ENOMEM) {
        memory_exhausted();
    }
    return false;
}

int files_open_root(const char *root_path)
{
    return open(root_path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

bool files_make_root(const char *root_path, mode_t mode)
{
    char part[PATH_MAX];

    for (size_t len = 0; root_path[len] != '\0';) {
        len += strcspn(root_path + len, "/");
        len += strspn(root_path + len, "/");
        if (!files_format(part, "%.*s", (int)len, root_path)) {
            return false;
        }
        bool is_new = mkdir(part, root_path[len] == '\0' ? mode : 0755) == 0;
        if (is_new ? disk_sync_parent(part) != 0 : errno != EEXIST) {
            return false;
        }
    }
    return true;
}

bool files_make_mount_point(int dir, const char *name, bool is_dir)
{
    return (is_dir ? mkdirat(dir, name, S_IRWXU) : mknodat(dir, name, S_IFREG | 0600, 0)) == 0;
}

int files_open_deepest(int root, const char *path, size_t *len)
{
    char name[PATH_MAX];
    int dir = openat(root, ".", OPEN_DIR);
    size_t at = 0;

    while (dir >= 0 && at < *len) {
        size_t name_len = strcspn(path + at + 1, "/");
        int next = files_format(name, "%.*s", (int)name_len, path + at + 1)
                       ? openat(dir, name, OPEN_DIR)
                       : -1;
        if (next < 0 && (errno == ENOENT || errno == ENOTDIR || errno == ELOOP)) {
            break;
        }
        dir = disk_close(dir, next);
        at += 1 + name_len;
    }
    *len = at;
    return dir;
}

int files_open_dir(int root, const char *path, size_t len)
{
    size_t found = len;
    int dir = files_open_deepest(root, path, &found);

    if (dir >= 0 && found != len) {
        errno = ENOENT;
        return disk_close(dir, -1);
    }
    return dir;
}

size_t files_parent_len(const char *path)
{
    const char *slash = strrchr(path, '/');

    return slash != NULL ? (size_t)(slash - path) : 0;
}

const char *files_name(const char *path)
{
    return path[0] != '\0' ? path + files_parent_len(path) + 1 : ".";
}

/* ---- one file ---- */

static void source_close(const struct source *source)
{
    (void)disk_close(source->fd, 0);
}

/* Call source_close in any case. */
static bool source_open(int root, const char *path, struct source *out)
{
    const char *name = files_name(path);
    AUTO_CLOSE int dir = files_open_dir(root, path, files_parent_len(path));

    *out = (struct source){.fd = -1};
    if (dir < 0 || fstatat(dir, name, &out->status, AT_SYMLINK_NOFOLLOW) != 0) {
        return false;
    }
    if (S_ISLNK(out->status.st_mode)) {
        return readlinkat(dir, name, out->target, sizeof out->target - 1) >= 0;
    }
    if (!S_ISREG(out->status.st_mode) && !S_ISDIR(out->status.st_mode)) {
        return true;
    }
    out->fd = openat(dir, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    return out->fd >= 0 && fstat(out->fd, &out->status) == 0;
}

static size_t count_acls(const struct source *source)
{
    return S_ISDIR(source->status.st_mode) ? 2 : source->fd >= 0;
}

static bool means_no_acl(int error)
{
    return error == ENODATA || error == ENOTSUP;
}

bool files_fingerprint(int root, const char *path, struct fingerprint *out)
{
    AUTO(source_close) struct source source = {.fd = -1};
    uint8_t bytes[BLOCK_BYTES];
    ssize_t len = 0;

    *out = (struct fingerprint){0};
    if (root < 0 || !source_open(root, path, &source)) {
        return root < 0 || errno == ENOENT;
    }
    mode_t mode = source.status.st_mode;
    /* A directory keeps its set-ID and sticky bits, so they make no difference. */
    const uint64_t fields[] = {S_ISDIR(mode) ? mode & ACCESSPERMS : mode, source.status.st_uid,
                               source.status.st_gid};
    uint64_t hash = XXH3_64bits_withSeed(source.target, strlen(source.target),
                                         XXH3_64bits(fields, sizeof fields));
    for (size_t i = 0; i < count_acls(&source); i++) {
        ssize_t acl_len = fgetxattr(source.fd, acl_names[i], bytes, POSIX_ACL_BYTES_MAX);
        hash = XXH3_64bits_withSeed(bytes, acl_len > 0 ? (size_t)acl_len : 0, hash);
    }
    uint64_t content = XXH3_64bits_withSeed(source.target, strlen(source.target), mode & S_IFMT);
    while (S_ISREG(mode) && (len = read(source.fd, bytes, sizeof bytes)) > 0) {
        content = XXH3_64bits_withSeed(bytes, (size_t)len, content);
        hash = XXH3_64bits_withSeed(bytes, (size_t)len, hash);
    }
    *out = (struct fingerprint){.type = mode & S_IFMT, .hash = hash, .content = content};
    return len == 0;
}

bool files_are_same(struct fingerprint a, struct fingerprint b)
{
    return a.type == b.type && a.hash == b.hash;
}

/* ---- permissions ---- */

/* Leaves its outputs alone if there is no such ACL. */
static bool read_acl(int fd, const char *name, uint8_t *out, size_t *out_len)
{
    ssize_t len = fgetxattr(fd, name, out, POSIX_ACL_BYTES_MAX);

    if (len > 0) {
        *out_len = (size_t)len;
    }
    return len >= 0 || means_no_acl(errno);
}

static bool read_permissions(const struct source *source, struct file_permissions *out)
{
    const struct stat *status = &source->status;

    *out = (struct file_permissions){.type = status->st_mode & S_IFMT,
                                     .access = {.uid = status->st_uid, .gid = status->st_gid}};
    permissions_set_mode(&out->access, status->st_mode & ALLPERMS);
    return (source->fd < 0 ||
            read_acl(source->fd, POSIX_ACL_ACCESS, out->access.acl, &out->access.acl_len)) &&
           (!S_ISDIR(out->type) ||
            read_acl(source->fd, POSIX_ACL_DEFAULT, out->default_acl, &out->default_acl_len));
}

bool files_get_permissions(int root, const char *path, struct file_permissions *out)
{
    AUTO(source_close) struct source source = {.fd = -1};

    if (root < 0 || !source_open(root, path, &source)) {
        *out = (struct file_permissions){0};
        return root < 0 || errno == ENOENT;
    }
    return read_permissions(&source, out);
}

/* Only root may give a file away, and only to ids that its user namespace knows. */
static bool is_tolerable(int chown_result)
{
    return chown_result == 0 || errno == EPERM || errno == EINVAL;
}

static bool write_acl(int to, const char *name, const uint8_t *acl, size_t len)
{
    if (len != 0) {
        return fsetxattr(to, name, acl, len, 0) == 0;
    }
    return fremovexattr(to, name) == 0 || means_no_acl(errno);
}

/* The owner comes late, because root without CAP_FOWNER can change only its own files. */
static bool write_permissions(int to, const struct file_permissions *permissions)
{
    const struct permissions *wanted = &permissions->access;
    mode_t mode = wanted->mode;
    struct stat now;

    if (!is_tolerable(fchown(to, (uid_t)-1, wanted->gid)) || fstat(to, &now) != 0 ||
        !write_acl(to, POSIX_ACL_ACCESS, wanted->acl,
                   permissions_has_acl(wanted) ? wanted->acl_len : 0)) {
        return false;
    }
    if (S_ISDIR(now.st_mode) &&
        !write_acl(to, POSIX_ACL_DEFAULT, permissions->default_acl, permissions->default_acl_len)) {
        return false;
    }
    if (now.st_gid != wanted->gid) {
        mode_t shared = mode & mode >> 3 & S_IRWXO;
        mode = (mode & S_IRWXU) | shared << 3 | shared;
    }
    if (fchmod(to, (mode & ACCESSPERMS) | (now.st_mode & (S_ISGID | S_ISVTX))) != 0) {
        return false;
    }
    if (fchown(to, wanted->uid, (gid_t)-1) != 0) {
        return is_tolerable(-1);
    }
    return mode <= ACCESSPERMS || fchmod(to, mode) == 0;
}

bool files_set_permissions(int root, const char *path, const struct file_permissions *permissions,
                           bool syncs)
{
    AUTO(source_close) struct source file = {.fd = -1};

    if (!source_open(root, path, &file)) {
        return false;
    }
    if (file.fd < 0) {
        return is_tolerable(fchownat(root, path + 1, permissions->access.uid,
                                     permissions->access.gid, AT_SYMLINK_NOFOLLOW));
    }
    return is_tolerable(fchown(file.fd, geteuid(), (gid_t)-1)) &&
           write_permissions(file.fd, permissions) && (!syncs || fsync(file.fd) == 0);
}

/* ---- copies ---- */

/* Other attributes, such as capabilities and signatures, vouch for the old content. */
static bool is_label(const char *name)
{
    return strcmp(name, "security.selinux") == 0 || strncmp(name, "user.", strlen("user.")) == 0;
}

/* As with `cp -a`, it is no error if the filesystem or the policy does not allow the attribute. */
static bool copy_label(int from, int to, const char *name)
{
    uint8_t value[XATTR_SIZE_MAX];
    ssize_t len = fgetxattr(from, name, value, sizeof value);

    return (len >= 0 && fsetxattr(to, name, value, (size_t)len, 0) == 0) || errno == ENODATA ||
           errno == ENOTSUP || errno == EPERM || errno == EACCES || errno == EINVAL;
}

static bool copy_labels(int from, int to)
{
    char names[XATTR_LIST_MAX];
    ssize_t len = from >= 0 ? flistxattr(from, names, sizeof names) : 0;

    for (ssize_t at = 0; at < len; at += (ssize_t)strlen(names + at) + 1) {
        if (is_label(names + at) && !copy_label(from, to, names + at)) {
            return false;
        }
    }
    return len >= 0 || errno == ENOTSUP;
}

bool files_copy_data(int from, int to)
{
    uint8_t bytes[BLOCK_BYTES];
    ssize_t len = 0;

    do {
        len = read(from, bytes, sizeof bytes);
    } while (len > 0 && disk_write_all(to, bytes, (size_t)len) == 0);
    return len == 0;
}

static bool clone_source(const struct source *source, int labelled, int to, const char *name,
                         bool syncs)
{
    struct file_permissions permissions;
    const struct stat *status = &source->status;
    bool is_dir = S_ISDIR(status->st_mode);

    if (source->fd < 0) {
        int result = S_ISLNK(status->st_mode) ? symlinkat(source->target, to, name)
                                              : mknodat(to, name, status->st_mode, status->st_rdev);
        return result == 0 && is_tolerable(fchownat(to, name, status->st_uid, status->st_gid,
                                                    AT_SYMLINK_NOFOLLOW));
    }
    if (is_dir && mkdirat(to, name, S_IRWXU) != 0 && errno != EEXIST) {
        return false;
    }
    AUTO_CLOSE int fd =
        openat(to, name, is_dir ? OPEN_DIR : O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    return fd >= 0 && (is_dir || files_copy_data(source->fd, fd)) && copy_labels(labelled, fd) &&
           read_permissions(source, &permissions) && write_permissions(fd, &permissions) &&
           (!syncs || fsync(fd) == 0);
}

bool files_clone(int root, int labels, const char *path, int to, const char *name, bool syncs)
{
    AUTO(source_close) struct source source = {.fd = -1};
    AUTO(source_close) struct source labelled = {.fd = -1};

    if (labels >= 0 && !source_open(labels, path, &labelled) && errno != ENOENT) {
        return false;
    }
    return source_open(root, path, &source) && clone_source(&source, labelled.fd, to, name, syncs);
}

int files_make_parent(const char *root_path, const char *path, bool syncs)
{
    char name[PATH_MAX];
    size_t len = files_parent_len(path);
    size_t at = len;

    if (mkdir(root_path, S_IRWXU) == 0 ? syncs && disk_sync_parent(root_path) != 0
                                       : errno != EEXIST) {
        return -1;
    }
    int root = files_open_root(root_path);
    int dir = root >= 0 ? disk_close(root, files_open_deepest(root, path, &at)) : -1;
    for (; dir >= 0 && at < len; at += 1 + strlen(name)) {
        (void)files_format(name, "%.*s", (int)strcspn(path + at + 1, "/"), path + at + 1);
        (void)unlinkat(dir, name, 0);
        bool is_made = mkdirat(dir, name, S_IRWXU) == 0 && (!syncs || fsync(dir) == 0);
        dir = disk_close(dir, is_made ? openat(dir, name, OPEN_DIR) : -1);
    }
    return dir;
}

bool files_copy(int root, const char *path, const char *root_path, bool syncs)
{
    AUTO(source_close) struct source source = {.fd = -1};
    char whole[PATH_MAX];

    if (!files_format(whole, "%s%s", root_path, path) || !source_open(root, path, &source)) {
        return false;
    }
    AUTO_CLOSE int dir = files_make_parent(root_path, path, syncs);
    if (dir < 0) {
        return false;
    }
    if (unlink(whole) != 0 && errno == EISDIR && !S_ISDIR(source.status.st_mode)) {
        files_remove_all(whole);
    }
    return clone_source(&source, source.fd, dir, files_name(path), syncs) &&
           (!syncs || fsync(dir) == 0);
}

/* ---- directories ---- */

static int by_name(const FTSENT **a, const FTSENT **b)
{
    return strcmp((*a)->fts_name, (*b)->fts_name);
}

/* Like fts_open, for one path. */
static FTS *walk_open(const char *top, int options,
                      int (*compare)(const FTSENT **, const FTSENT **))
{
    char *tops[] = {(char *)(uintptr_t)top, NULL};
    FTS *walk = fts_open(tops, FTS_PHYSICAL | FTS_NOCHDIR | options, compare);

    if (walk == NULL && errno == ENOMEM) {
        memory_exhausted();
    }
    return walk;
}

/* Like fts_read. Callers take a failed walk for an answer, such as "this directory has files of the host". */
static FTSENT *walk_next(FTS *walk)
{
    FTSENT *entry = fts_read(walk);

    if ((entry != NULL ? entry->fts_errno : errno) == ENOMEM) {
        memory_exhausted();
    }
    return entry;
}

bool files_walk(const char *root_path, const char *path,
                enum walk_step (*visit)(void *arg, const char *path, const struct stat *status),
                void *arg)
{
    char top[PATH_MAX];
    size_t root_len = strlen(root_path) + strlen("/.");
    enum walk_step step = WALK_ON;

    if (!files_format(top, "%s/.%s", root_path, path)) {
        return false;
    }
    FTS *walk = walk_open(top, /* options */ 0, by_name);
    if (walk == NULL) {
        return false;
    }
    for (FTSENT *entry = NULL; step != WALK_FAIL && (entry = walk_next(walk)) != NULL;) {
        if (entry->fts_info == FTS_NS || entry->fts_info == FTS_DNR || entry->fts_info == FTS_ERR) {
            errno = entry->fts_errno;
            step = errno == ENOENT && entry->fts_level != 0 ? WALK_ON : WALK_FAIL;
        } else if (entry->fts_info != FTS_DP) {
            step = visit(arg, entry->fts_path + root_len, entry->fts_statp);
            (void)fts_set(walk, entry, step == WALK_SKIP ? FTS_SKIP : FTS_NOINSTR);
        }
    }
    int error = errno; /* fts_read clears it at the end */
    (void)fts_close(walk);
    errno = error;
    return step != WALK_FAIL && error == 0;
}

struct whole {
    int root;
    const char *to;
    bool (*skips)(const void *arg, const char *path, bool is_dir);
    const void *arg;
    uint64_t hash;
};

static enum walk_step copy_one(void *arg, const char *path, const struct stat *status)
{
    const struct whole *whole = arg;
    (void)status;

    return files_copy(whole->root, path, whole->to, /* syncs */ false) ? WALK_ON : WALK_FAIL;
}

bool files_copy_all(const char *from, const char *to)
{
    AUTO_CLOSE int root = files_open_root(from);

    return root >= 0 && files_walk(from, "", copy_one, &(struct whole){.root = root, .to = to});
}

static enum walk_step hash_one(void *arg, const char *path, const struct stat *status)
{
    struct whole *whole = arg;
    struct fingerprint print;

    if (whole->skips != NULL && whole->skips(whole->arg, path, S_ISDIR(status->st_mode))) {
        return WALK_SKIP;
    }
    if (!files_fingerprint(whole->root, path, &print)) {
        return WALK_FAIL;
    }
    /* State directories keep this hash across upgrades. */
    const uint64_t fields[] = {print.type, print.hash};
    whole->hash = XXH3_64bits_withSeed(fields, sizeof fields, whole->hash);
    whole->hash = XXH3_64bits_withSeed(path, strlen(path), whole->hash);
    return WALK_ON;
}

uint64_t files_hash_all(const char *root_path)
{
    return files_hash_some(root_path, /* skips */ NULL, /* arg */ NULL);
}

uint64_t files_hash_some(const char *root_path,
                         bool (*skips)(const void *arg, const char *path, bool is_dir),
                         const void *arg)
{
    AUTO_CLOSE int root = files_open_root(root_path);
    struct whole whole = {.root = root, .skips = skips, .arg = arg};

    return root >= 0 && files_walk(root_path, "", hash_one, &whole) ? whole.hash | 1u : 0;
}

void files_remove_all(const char *name)
{
    int error = errno;
    FTS *walk = walk_open(name, FTS_XDEV, /* compare */ NULL);

    if (walk != NULL) {
        for (const FTSENT *entry = NULL; (entry = walk_next(walk)) != NULL;) {
            if (entry->fts_info != FTS_D) {
                (void)remove(entry->fts_path);
            }
        }
        (void)fts_close(walk);
    }
    errno = error;
}

/* ---- whole files ---- */

bool files_read_whole(const char *name, size_t bytes_max, struct buffer *out)
{
    AUTO_CLOSE int fd = open(name, O_RDONLY | O_CLOEXEC);
    size_t from = out->len;

    if (disk_read_all(fd, from + bytes_max, out) != 0) {
        return false;
    }
    if (out->len - from > bytes_max) {
        out->len = from;
        errno = EFBIG;
        return false;
    }
    return true;
}

bool files_write_checked(const char *name, const void *bytes, size_t len)
{
    uint8_t sum[sizeof(uint64_t)];
    AUTO_CLOSE int fd = open(name, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600);

    put_be64(sum, XXH3_64bits(bytes, len));
    return fd >= 0 && disk_write_all(fd, bytes, len) == 0 &&
           disk_write_all(fd, sum, sizeof sum) == 0;
}

bool files_read_checked(const char *name, size_t bytes_max, struct buffer *out)
{
    size_t from = out->len;

    if (!files_read_whole(name, bytes_max + sizeof(uint64_t), out) && errno != EFBIG) {
        return false;
    }
    if (out->len >= from + sizeof(uint64_t)) {
        out->len -= sizeof(uint64_t);
        if (get_be64(out->data + out->len) == XXH3_64bits(out->data + from, out->len - from)) {
            return true;
        }
    }
    (void)unlink(name);
    errno = EBADMSG;
    return false;
}
