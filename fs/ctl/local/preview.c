/* SPDX-License-Identifier: Apache-2.0
 *
 * See preview.h. Borrowed files get the time 0, which shows later whether the check has written them.
 */
#include "fs/ctl/local/preview.h"

#include <errno.h>
#include <fcntl.h>
#include <mntent.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/disk.h"
#include "common/base/limits.h"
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

/* An overlay would hide the filesystems that are mounted below its directory. */
static bool can_overlay(const char *place, const char *path)
{
    char dir[PATH_MAX];
    char real[PATH_MAX];
    char line[4 * PATH_MAX];
    struct mntent entry;
    FILE *mounts = files_format(dir, "%s%s", place, path) && realpath(dir, real) != NULL
                       ? setmntent("/proc/self/mounts", "re")
                       : NULL;
    bool has_mount = false;

    if (mounts == NULL) {
        return false;
    }
    while (!has_mount && getmntent_r(mounts, &entry, line, sizeof line) != NULL) {
        has_mount = strcmp(entry.mnt_dir, real) != 0 &&
                    path_is_within(entry.mnt_dir, strlen(entry.mnt_dir), real, strlen(real));
    }
    (void)endmntent(mounts);
    return !has_mount;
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
        bool overlays = is_dir && can_overlay(preview->install->place, path);
        is_made = manifest_add(&preview->mounted, path, overlays ? OWNED : OWNED_BY_HOST) != NULL &&
                  files_make_mount_point(from->copy, path + 1, is_dir) &&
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

/* It lies beside the copy, because an overlay needs its work directory on the same filesystem. */
static bool make_scratch(struct preview *preview)
{
    char name[PATH_MAX];

    return files_format(name, "%s/quorumctl-XXXXXX",
                        workdir_temporary(preview->install->workdir)) &&
           mkdtemp(name) != NULL && realpath(name, preview->scratch) != NULL;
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
    struct borrowing from = {.preview = preview, .copy = files_open_root(preview->copy)};
    return from.copy >= 0 &&
           disk_close(from.copy,
                      borrow_originals(&from) && (preview->stand_in.way != NULL ||
                                                  files_walk(install->place, "", visit, &from)));
}

/* Shows the host's directory at `target`, and sends the check's writes to the copy. Descriptors name the layers, because a
 * comma or a colon in a path would split the options. */
static bool mount_overlay(const struct preview *preview, int copy, size_t index, const char *target)
{
    const char *name = preview->mounted.entries[index].path + 1;
    char text[PATH_MAX];

    if (!files_format(text, "%s/%zu", preview->scratch, index) || mkdir(text, S_IRWXU) != 0) {
        return false;
    }
    int work = files_open_root(text);
    int lower = files_open_root(name);
    int upper = openat(copy, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    (void)files_format(
        text,
        "lowerdir=/proc/self/fd/%d,upperdir=/proc/self/fd/%d,workdir=/proc/self/fd/%d,"
        "metacopy=off,redirect_dir=off,index=off",
        lower, upper, work);
    bool is_done = mount("overlay", target, "overlay", 0, text) == 0;
    return disk_close(work, disk_close(lower, disk_close(upper, is_done)));
}

/* The working directory keeps the host's files within reach after the copy has covered them. */
static bool mount_large(const struct preview *preview, const char *copy)
{
    char target[PATH_MAX];
    int root = files_open_root(copy);
    bool is_done = root >= 0;

    for (size_t i = 0; is_done && i < preview->mounted.count; i++) {
        const struct manifest_entry *entry = &preview->mounted.entries[i];
        is_done = files_format(target, "%s%s", preview->install->place, entry->path) &&
                  ((entry->ownership == OWNED && mount_overlay(preview, root, i, target)) ||
                   mount(entry->path + 1, target, NULL, MS_BIND | MS_REC, NULL) == 0);
    }
    return disk_close(root, is_done);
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

/* An overlay leaves a device for each removed name, and a copy of each file that was opened for writing. */
static enum walk_step sort_out_overlay(void *arg, const char *path, const struct stat *status)
{
    const struct borrowing *from = arg;
    struct fingerprint live;
    struct fingerprint now;
    int place = files_open_root(from->preview->install->place);

    if (!disk_close(place, files_fingerprint(place, path, &live)) ||
        !files_fingerprint(from->copy, path, &now)) {
        return WALK_FAIL;
    }
    if (S_ISDIR(status->st_mode)) {
        bool is_done = live.type != S_IFDIR ||
                       manifest_add(&from->preview->borrowed, path, OWNED_BY_HOST) != NULL;
        return is_done ? WALK_ON : WALK_FAIL;
    }
    bool stays = !S_ISCHR(status->st_mode) && !files_are_same(live, now);
    return stays || unlinkat(from->copy, path + 1, 0) == 0 ? WALK_ON : WALK_FAIL;
}

static bool sort_out_overlays(struct preview *preview, int copy)
{
    struct borrowing from = {.preview = preview, .copy = copy};

    for (size_t i = 0; i < preview->mounted.count; i++) {
        const struct manifest_entry *entry = &preview->mounted.entries[i];
        if (entry->ownership == OWNED &&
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
    int copy = files_open_root(preview->copy);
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
    return disk_close(copy, is_done);
}
