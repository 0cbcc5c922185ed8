/* SPDX-License-Identifier: Apache-2.0
 *
 * See preview.h. Borrowed files get the time 0, which shows later whether the check has written them.
 */
#include "fs/ctl/agent/install/preview.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/statvfs.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/disk.h"
#include "common/base/limits.h"
#include "common/host/mounted.h"
#include "common/node/path.h"

/* A directory or an excluded file that exceeds this is mounted, not copied. It may have uploads, or be a log. */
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
    (void)path;

    *bytes += NODE_BYTES + (uint64_t)status->st_size;
    return *bytes <= BORROWED_BYTES_MAX ? WALK_ON : WALK_FAIL;
}

static bool can_copy(const struct install *install, const char *path, const struct stat *status)
{
    uint64_t bytes = 0;

    if (S_ISLNK(status->st_mode) ||
        (S_ISREG(status->st_mode) && !incoming_excludes(&install->incoming, path, S_IFREG))) {
        return true;
    }
    return (S_ISREG(status->st_mode) || S_ISDIR(status->st_mode)) &&
           files_walk(install->place, path, weigh, &bytes);
}

/* One call of visit_mounts. */
struct mount_search {
    char top[PATH_MAX];
    bool (*visit)(const char *mountpoint, const char *top);
};

static bool stops_at_mount(void *arg, const struct mounted *mounted)
{
    const struct mount_search *search = arg;

    return path_is_within(mounted->path, strlen(mounted->path), search->top, strlen(search->top)) &&
           !search->visit(mounted->path, search->top);
}

/* Calls `visit` for the mounts at and below a path, until it returns false. `top` is that path without links. Returns false
 * in that case, or if the mounts are unknown. */
static bool visit_mounts(const char *path, bool (*visit)(const char *mountpoint, const char *top))
{
    struct mount_search search = {.visit = visit};

    return files_resolve(path, search.top) && mounted_each(PROC_SELF, stops_at_mount, &search) == 0;
}

static bool is_top(const char *mountpoint, const char *top)
{
    return strcmp(mountpoint, top) == 0;
}

static bool is_not_top(const char *mountpoint, const char *top)
{
    return !is_top(mountpoint, top);
}

/* An overlay would hide the mounts below its directory. A file gets the overlay of its parent. */
static bool can_overlay(const char *place, const char *path, mode_t type)
{
    char full[PATH_MAX];

    return (type == S_IFDIR || type == S_IFREG) && files_format(full, "%s%s", place, path) &&
           visit_mounts(full, type == S_IFDIR ? is_top : is_not_top);
}

static bool clone_from(const char *dir, const char *path, int copy)
{
    AUTO_CLOSE int root = files_open_root(dir);

    return root >= 0 &&
           files_clone(root, /* labels */ root, path, copy, path + 1, /* syncs */ false);
}

/* Clones a file or an empty directory of `dir` into the copy. If `dir` is NULL, makes a mount point. Borrows the
 * missing ancestors first. */
static bool borrow(const struct borrowing *from, const char *dir, const char *path, mode_t type)
{
    static const struct timespec zero[2];
    bool is_dir = type == S_IFDIR;
    struct preview *preview = from->preview;
    char parent[PATH_MAX];

    (void)files_format(parent, "%.*s", (int)files_parent_len(path), path);
    if (parent[0] != '\0' && faccessat(from->copy, parent + 1, F_OK, 0) != 0 &&
        !borrow(from, preview->install->place, parent, S_IFDIR)) {
        return false;
    }
    struct manifest_entry *entry = manifest_add(&preview->borrowed, path, OWNED_BY_HOST);
    bool is_made = false;
    if (dir == NULL) {
        /* A directory is installed with these permissions if the check renders a file into it. */
        bool overlays = can_overlay(preview->install->place, path, type);
        manifest_add(&preview->mounted, path, overlays ? OWNED : OWNED_BY_HOST);
        is_made = files_make_mount_point(from->copy, path + 1, is_dir) &&
                  (!is_dir || clone_from(preview->install->place, path, from->copy) ||
                   fchmodat(from->copy, path + 1, S_IRWXU, 0) == 0);
    } else {
        is_made = clone_from(dir, path, from->copy);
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
    const char *dir = install->place;

    if (has_dir(from, path)) {
        return WALK_ON;
    }
    if (errno != ENOENT) {
        return WALK_SKIP;
    }
    if (!install_keeps(install, path, status->st_mode & S_IFMT)) {
        return WALK_ON;
    }
    errno = 0;
    bool copies = can_copy(install, path, status);
    if (!copies && errno == ENOENT) {
        return WALK_SKIP;
    }
    if (!borrow(from, copies ? dir : NULL, path, status->st_mode & S_IFMT)) {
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
            !borrow(from, incoming->returning_dir, entry->path, (mode_t)entry->after.type)) {
            return false;
        }
    }
    return true;
}

/* It lies beside the copy, because an overlay needs its work directory on the same filesystem. */
static bool make_scratch(struct preview *preview)
{
    char name[PATH_MAX];

    return files_format(name, "%s/quorumctl-XXXXXX",
                        workdir_temporary(preview->install->workdir)) &&
           mkdtemp(name) != NULL && files_resolve(name, preview->scratch);
}

bool preview_begin(void *arg)
{
    struct preview *preview = arg;
    const struct install *install = preview->install;
    char dir[PATH_MAX];

    if (!make_scratch(preview) || !files_format(dir, "%s/stand-in", preview->scratch) ||
        !stand_in_make(&preview->stand_in, install->place, !install->is_file, dir)) {
        return false;
    }
    if (install->is_file) {
        return true;
    }
    AUTO_CLOSE int copy = files_open_root(preview->copy);
    struct borrowing from = {.preview = preview, .copy = copy};
    if (copy < 0 || !borrow_originals(&from)) {
        return false;
    }
    return preview->stand_in.way != NULL || files_walk(install->place, "", visit, &from);
}

/* Descriptors name the layers, because a comma or a colon in a path would split the options. Closes them. */
static bool mount_overlay(int lower, int upper, int work, const char *target)
{
    char options[PATH_MAX];

    (void)files_format(
        options,
        "lowerdir=/proc/self/fd/%d,upperdir=/proc/self/fd/%d,workdir=/proc/self/fd/%d,"
        "metacopy=off,redirect_dir=off,index=off",
        lower, upper, work);
    bool is_done = mount("overlay", target, "overlay", 0, options) == 0;
    return disk_close(work, disk_close(lower, disk_close(upper, is_done)));
}

/* Creates and opens a directory in the scratch directory. Returns -1 on failure. */
static int open_layer(const struct preview *preview, const char *role, size_t index)
{
    char path[PATH_MAX];

    return files_format(path, "%s/%s-%zu", preview->scratch, role, index) &&
                   mkdir(path, S_IRWXU) == 0
               ? files_open_root(path)
               : -1;
}

/* Shows the host's directory at `target`, and sends the check's writes to the copy. */
static bool overlay_dir(const struct preview *preview, int copy, size_t index, const char *target)
{
    const char *name = preview->mounted.entries[index].path + 1;

    return mount_overlay(files_open_root(name),
                         openat(copy, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC),
                         open_layer(preview, "work", index), target);
}

/* Shows the host's excluded file at `target`, and discards the check's writes. A read-only mount would fail each check that
 * only opens a log, as `nginx -t` does. */
static bool overlay_file(const struct preview *preview, size_t index, const char *target)
{
    const char *path = preview->mounted.entries[index].path;
    char parent[PATH_MAX];
    char merged[PATH_MAX];
    char file[PATH_MAX];

    return files_format(parent, ".%.*s", (int)files_parent_len(path), path) &&
           files_format(merged, "%s/merged-%zu", preview->scratch, index) &&
           files_format(file, "%s/%s", merged, files_name(path)) && mkdir(merged, S_IRWXU) == 0 &&
           mount_overlay(files_open_root(parent), open_layer(preview, "upper", index),
                         open_layer(preview, "work", index), merged) &&
           mount(file, target, NULL, MS_BIND, NULL) == 0;
}

/* The table also lists mounts that others have covered. Their paths lead nowhere, or to no mount point. */
static bool make_read_only(const char *mountpoint, const char *top)
{
    struct statvfs status;
    (void)top;

    if (statvfs(mountpoint, &status) != 0) {
        return errno == ENOENT || errno == ENOTCONN || errno == ESTALE || errno == EACCES;
    }
    unsigned long kept = status.f_flag & (MS_NOSUID | MS_NODEV | MS_NOEXEC);
    return mount("none", mountpoint, NULL, MS_REMOUNT | MS_BIND | MS_RDONLY | kept, NULL) == 0 ||
           errno == EINVAL;
}

static bool mount_entry(const struct preview *preview, int copy, size_t index, const char *target)
{
    const struct manifest_entry *entry = &preview->mounted.entries[index];
    struct stat status;

    if (lstat(entry->path + 1, &status) != 0) {
        return false;
    }
    if (entry->ownership == OWNED &&
        (S_ISDIR(status.st_mode) ? overlay_dir(preview, copy, index, target)
                                 : overlay_file(preview, index, target))) {
        return true;
    }
    /* Devices, FIFOs and sockets work on a read-only mount too. */
    return mount(entry->path + 1, target, NULL, MS_BIND | MS_REC, NULL) == 0 &&
           visit_mounts(target, make_read_only);
}

/* The working directory keeps the host's files within reach after the copy has covered them. */
static bool mount_large(const struct preview *preview, const char *copy)
{
    char target[PATH_MAX];
    AUTO_CLOSE int root = files_open_root(copy);

    if (root < 0) {
        return false;
    }
    for (size_t i = 0; i < preview->mounted.count; i++) {
        const struct manifest_entry *entry = &preview->mounted.entries[i];
        if (!files_format(target, "%s%s", preview->install->place, entry->path) ||
            !mount_entry(preview, root, i, target)) {
            return false;
        }
    }
    return true;
}

bool preview_enter(void *arg)
{
    const struct preview *preview = arg;
    const char *place = preview->install->place;
    char copy[PATH_MAX];
    char cwd[PATH_MAX];

    if (getcwd(cwd, sizeof cwd) == NULL) {
        (void)files_format(cwd, "/");
    }
    bool is_done = leave_namespace() && stand_in_enter(&preview->stand_in) &&
                   files_format(copy, "%s/%s", preview->copy[0] == '/' ? "" : cwd, preview->copy) &&
                   (preview->install->is_file || chdir(place) == 0) &&
                   mount(copy, place, NULL, MS_BIND, NULL) == 0;
    return is_done && (preview->mounted.count == 0 || mount_large(preview, copy)) &&
           (chdir(cwd) == 0 || chdir("/") == 0);
}

/* A directory stays if the check has put a file into it. */
static void give_back(int copy, const char *path)
{
    struct stat status;
    AUTO_CLOSE int dir = files_open_dir(copy, path, files_parent_len(path));

    if (dir >= 0 && fstatat(dir, files_name(path), &status, AT_SYMLINK_NOFOLLOW) == 0 &&
        (S_ISDIR(status.st_mode) || status.st_mtime == 0)) {
        (void)unlinkat(dir, files_name(path), S_ISDIR(status.st_mode) ? AT_REMOVEDIR : 0);
    }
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
    if (now.type != 0 && now.type != S_IFDIR && now.hash == entry->before.hash) {
        manifest_add(ignored, entry->path, OWNED_BY_HOST);
    }
    return true;
}

/* An overlay leaves a device for each removed name, and a copy of each file that was opened for writing. */
static enum walk_step sort_out_overlay(void *arg, const char *path, const struct stat *status)
{
    const struct borrowing *from = arg;
    struct fingerprint live;
    struct fingerprint now;
    AUTO_CLOSE int place = files_open_root(from->preview->install->place);

    if (!files_fingerprint(place, path, &live) || !files_fingerprint(from->copy, path, &now)) {
        return WALK_FAIL;
    }
    if (S_ISDIR(status->st_mode)) {
        if (live.type == S_IFDIR) {
            manifest_add(&from->preview->borrowed, path, OWNED_BY_HOST);
        }
        return WALK_ON;
    }
    bool stays = !S_ISCHR(status->st_mode) && !files_are_same(live, now);
    return stays || unlinkat(from->copy, path + 1, 0) == 0 ? WALK_ON : WALK_FAIL;
}

static bool sort_out_overlays(struct preview *preview, int copy)
{
    struct borrowing from = {.preview = preview, .copy = copy};

    for (size_t i = 0; i < preview->mounted.count; i++) {
        const struct manifest_entry *entry = &preview->mounted.entries[i];
        struct stat status;
        bool is_dir = fstatat(copy, entry->path + 1, &status, AT_SYMLINK_NOFOLLOW) == 0 &&
                      S_ISDIR(status.st_mode);
        if (entry->ownership == OWNED && is_dir &&
            !files_walk(preview->copy, entry->path, sort_out_overlay, &from) && errno != ENOENT) {
            return false;
        }
    }
    return true;
}

bool preview_end(void *arg)
{
    struct preview *preview = arg;
    struct manifest *ignored = &preview->install->ignored;
    AUTO_CLOSE int copy = files_open_root(preview->copy);
    bool is_done = (copy >= 0 || preview->borrowed.count == 0) && sort_out_overlays(preview, copy);

    manifest_done(ignored);
    for (size_t i = preview->borrowed.count; is_done && i-- > 0;) {
        give_back(copy, preview->borrowed.entries[i].path);
        is_done = ignore_if_unchanged(copy, &preview->borrowed.entries[i], ignored);
    }
    manifest_sort(ignored);
    is_done = stand_in_end(&preview->stand_in) && is_done;
    if (preview->scratch[0] != '\0') {
        files_remove_all(preview->scratch);
    }
    manifest_done(&preview->borrowed);
    manifest_done(&preview->mounted);
    return is_done;
}
