/* SPDX-License-Identifier: Apache-2.0
 *
 * See preview.h. Borrowed files get the time 0, which shows later whether the check has written them.
 */
#include "fs/ctl/local/preview.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/disk.h"
#include "common/base/limits.h"
#include "fs/ctl/local/placeholder.h"

/* A file or directory of the host that exceeds this is mounted, not copied. It may be a folder of uploads. */
#define BORROWED_BYTES_MAX (4u * MIB)
#define NODE_BYTES         (4u * KIB) /* what each node counts beyond its data */

struct borrowing {
    struct preview *preview;
    int copy;
};

static bool leave_namespace(void)
{
    return unshare(CLONE_NEWNS) == 0 && mount("none", "/", NULL, MS_REC | MS_SLAVE, NULL) == 0;
}

bool preview_is_possible(void)
{
    int status = 0;
    pid_t child = fork();

    if (child == 0) {
        _exit(leave_namespace() ? 0 : 1);
    }
    /* If no process can start, the check cannot start either. */
    return child < 0 || TEMP_FAILURE_RETRY(waitpid(child, &status, 0)) < 0 || status == 0;
}

static enum walk_step weigh(void *arg, const char *path, const struct stat *status)
{
    uint64_t *bytes = arg;
    bool can_copy =
        S_ISREG(status->st_mode) || S_ISDIR(status->st_mode) || S_ISLNK(status->st_mode);
    (void)path;

    *bytes += NODE_BYTES + (uint64_t)status->st_size;
    return can_copy && *bytes <= BORROWED_BYTES_MAX ? WALK_ON : WALK_FAIL;
}

static bool make_mount_point(int dir, const char *name, bool is_dir)
{
    return (is_dir ? mkdirat(dir, name, 0755) : mknodat(dir, name, S_IFREG | 0600, 0)) == 0;
}

static bool clone_from(const char *folder, const char *path, int copy)
{
    int root = files_open_root(folder);

    return root >= 0 && disk_close(root, files_clone(root, /* labels */ root, path, copy, path + 1,
                                                     /* syncs */ false));
}

/* Clones a file or an empty directory of `folder` into the copy. With a NULL folder, makes a mount point. Borrows the
 * missing ancestors first. */
static bool borrow(const struct borrowing *from, const char *folder, const char *path, bool is_dir)
{
    static const struct timespec zero[2];
    struct preview *preview = from->preview;
    char parent[PATH_MAX];

    (void)files_format(parent, "%.*s", (int)files_parent_len(path), path);
    if (parent[0] != '\0' && faccessat(from->copy, parent + 1, F_OK, 0) != 0 &&
        !borrow(from, preview->install->place, parent, /* is_dir */ true)) {
        return false;
    }
    struct manifest_entry *entry = manifest_add(&preview->borrowed, path, OWNED_BY_HOST);
    if (entry == NULL) {
        return false;
    }
    bool is_made = false;
    if (folder == NULL) {
        /* A directory is installed with these rights if the check renders a file into it. */
        is_made = manifest_add(&preview->mounted, path, OWNED_BY_HOST) != NULL &&
                  make_mount_point(from->copy, path + 1, is_dir) &&
                  (!is_dir || clone_from(preview->install->place, path, from->copy) ||
                   fchmodat(from->copy, path + 1, S_IRWXU, 0) == 0);
    } else {
        is_made = clone_from(folder, path, from->copy);
    }
    return is_made && utimensat(from->copy, path + 1, zero, AT_SYMLINK_NOFOLLOW) == 0 &&
           files_fingerprint(from->copy, path, &entry->before);
}

/* True if the copy has a directory at this path. Otherwise sets errno, to EEXIST if it has something else. */
static bool has_dir(const struct borrowing *from, const char *path)
{
    struct stat status;

    errno = EEXIST;
    return path[0] == '\0' || (fstatat(from->copy, path + 1, &status, AT_SYMLINK_NOFOLLOW) == 0 &&
                               S_ISDIR(status.st_mode));
}

/* Never enters a directory that is something else in the copy, so no path leads through a link of the copy. */
static enum walk_step visit(void *arg, const char *path, const struct stat *status)
{
    const struct borrowing *from = arg;
    struct install *install = from->preview->install;
    const char *folder = install->place;
    uint64_t bytes = 0;

    if (has_dir(from, path)) {
        return WALK_ON;
    }
    if (errno != ENOENT) {
        return WALK_SKIP;
    }
    if (!install_keeps(install, path, status->st_mode & S_IFMT)) {
        return WALK_ON;
    }
    bool copies = files_walk(folder, path, weigh, &bytes);
    if (!copies && errno == ENOENT && bytes == 0) {
        return WALK_SKIP;
    }
    if (!borrow(from, copies ? folder : NULL, path, S_ISDIR(status->st_mode))) {
        return errno == ENOENT ? WALK_SKIP : WALK_FAIL;
    }
    return copies && has_dir(from, path) ? WALK_ON : WALK_SKIP;
}

static bool borrow_originals(const struct borrowing *from)
{
    const struct incoming *incoming = &from->preview->install->incoming;

    for (size_t i = 0; i < incoming->returning.count; i++) {
        const struct manifest_entry *entry = &incoming->returning.entries[i];
        if (!has_dir(from, entry->path) && errno == ENOENT &&
            !borrow(from, incoming->returning_dir, entry->path, entry->after.type == S_IFDIR)) {
            return false;
        }
    }
    return true;
}

bool preview_begin(void *arg)
{
    struct preview *preview = arg;
    const struct install *install = preview->install;

    if (access(install->place, F_OK) != 0 && !placeholder_make(install->place, !install->is_file)) {
        return false;
    }
    if (install->is_file) {
        return true;
    }
    struct borrowing from = {.preview = preview, .copy = files_open_root(preview->copy)};
    return from.copy >= 0 &&
           disk_close(from.copy,
                      borrow_originals(&from) && files_walk(install->place, "", visit, &from));
}

bool preview_enter(void *arg)
{
    const struct preview *preview = arg;
    const char *place = preview->install->place;
    char copy[PATH_MAX];
    char cwd[PATH_MAX];
    char target[PATH_MAX];

    if (getcwd(cwd, sizeof cwd) == NULL) {
        (void)files_format(cwd, "/");
    }
    /* The working directory keeps the host's files within reach after the mount has covered them. */
    bool is_done = leave_namespace() &&
                   files_format(copy, "%s/%s", preview->copy[0] == '/' ? "" : cwd, preview->copy) &&
                   (preview->install->is_file || chdir(place) == 0) &&
                   mount(copy, place, NULL, MS_BIND, NULL) == 0;
    for (size_t i = 0; is_done && i < preview->mounted.count; i++) {
        const char *path = preview->mounted.entries[i].path;
        is_done = files_format(target, "%s%s", place, path) &&
                  mount(path + 1, target, NULL, MS_BIND | MS_REC, NULL) == 0;
    }
    return is_done && (chdir(cwd) == 0 || chdir("/") == 0);
}

/* A directory stays if the check has put a file into it. */
static void give_back(int copy, const char *path)
{
    struct stat status;
    int dir = files_open_dir(copy, path, files_parent_len(path));

    if (dir >= 0 && fstatat(dir, files_name(path), &status, AT_SYMLINK_NOFOLLOW) == 0 &&
        (S_ISDIR(status.st_mode) || status.st_mtime == 0)) {
        (void)unlinkat(dir, files_name(path), S_ISDIR(status.st_mode) ? AT_REMOVEDIR : 0);
    }
    (void)disk_close(dir, 0);
}

/* `sed -i` writes even the files in which it finds nothing. If the watch took such a file over, the next change would
 * remove it. The file stays in the copy, because --exec may expect it there. */
static bool ignore_if_unchanged(int copy, const struct manifest_entry *entry,
                                struct manifest *ignored)
{
    struct fingerprint now;

    if (!files_fingerprint(copy, entry->path, &now)) {
        return false;
    }
    return now.type == 0 || now.type == S_IFDIR || now.hash != entry->before.hash ||
           manifest_add(ignored, entry->path, OWNED_BY_HOST) != NULL;
}

bool preview_end(void *arg)
{
    struct preview *preview = arg;
    struct manifest *ignored = &preview->install->ignored;
    int copy = files_open_root(preview->copy);
    bool is_done = copy >= 0 || preview->borrowed.count == 0;

    manifest_done(ignored);
    for (size_t i = preview->borrowed.count; is_done && i-- > 0;) {
        give_back(copy, preview->borrowed.entries[i].path);
        is_done = ignore_if_unchanged(copy, &preview->borrowed.entries[i], ignored);
    }
    manifest_sort(ignored);
    placeholder_remove(preview->install->place);
    manifest_done(&preview->borrowed);
    manifest_done(&preview->mounted);
    return disk_close(copy, is_done);
}
