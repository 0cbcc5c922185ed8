/* SPDX-License-Identifier: Apache-2.0
 *
 * See replace.h. All new files are written and synced before the first name changes. So a full disk changes nothing
 * (except with `may_move`), and the directory is a mix of two states only during the renames.
 *
 * A new file waits below its deepest existing ancestor, which is on the right filesystem. It waits in a private directory,
 * because its future directory may be all that protects it.
 */
#include "fs/ctl/agent/install/replace.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/disk.h"

struct run {
    int root;
    const char *staging;
    struct replacement *list;
    size_t count;
    char name[24]; /* the name of the current entry in its staging directory */
};

static bool is_prepared(const struct replacement *entry)
{
    return entry->new_type != 0 && entry->new_type != S_IFDIR;
}

/* Closes `dir`, which may be -1. */
static int enter(int dir, const char *name)
{
    return dir < 0 ? -1
                   : disk_close(dir,
                                openat(dir, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
}

static int open_parent(const struct run *run, const struct replacement *entry)
{
    return files_open_dir(run->root, entry->path, files_parent_len(entry->path));
}

static bool stage(const struct run *run, struct replacement *entry)
{
    entry->staging_len = files_parent_len(entry->path);
    int dir = files_open_deepest(run->root, entry->path, &entry->staging_len);
    if (dir >= 0 && mkdirat(dir, run->staging, S_IRWXU) != 0 && errno != EEXIST) {
        return disk_close(dir, false);
    }
    dir = enter(dir, run->staging);
    return dir >= 0 &&
           disk_close(dir, files_clone(entry->source, entry->labels, entry->path, dir, run->name,
                                       /* syncs */ true));
}

static bool prepare(const struct run *run, struct replacement *entry)
{
    if (!is_prepared(entry) || stage(run, entry)) {
        return true;
    }
    entry->moves = entry->may_move && (errno == ENOSPC || errno == EDQUOT);
    return entry->moves;
}

/* A rename needs no free space, but works only within a filesystem. */
static bool move_source(const struct replacement *entry, int dir)
{
    const char *name = files_name(entry->path);
    int from = files_open_dir(entry->source, entry->path, files_parent_len(entry->path));
    bool is_done = from >= 0 && utimensat(from, name, NULL, AT_SYMLINK_NOFOLLOW) == 0 &&
                   renameat(from, name, dir, name) == 0;

    if (!is_done && errno == EXDEV) {
        errno = ENOSPC;
    }
    return disk_close(from, is_done);
}

static bool remove_old(const struct run *run, struct replacement *entry)
{
    bool was_dir = entry->old_type == S_IFDIR;

    if (entry->old_type == 0 || (entry->new_type != 0 && was_dir == (entry->new_type == S_IFDIR))) {
        return true;
    }
    int dir = open_parent(run, entry);
    if (dir >= 0 &&
        disk_close(dir, unlinkat(dir, files_name(entry->path), was_dir ? AT_REMOVEDIR : 0)) == 0) {
        return true;
    }
    return errno == ENOENT ||
           (was_dir && entry->new_type == 0 && (errno == ENOTEMPTY || errno == EBUSY));
}

static bool put_new(const struct run *run, struct replacement *entry)
{
    const char *name = files_name(entry->path);

    if (entry->new_type == 0) {
        return true;
    }
    int dir = open_parent(run, entry);
    if (dir < 0) {
        return false;
    }
    if (!is_prepared(entry)) {
        return disk_close(dir, files_clone(entry->source, entry->labels, entry->path, dir, name,
                                           /* syncs */ true));
    }
    if (entry->moves) {
        return disk_close(dir, move_source(entry, dir));
    }
    int from = enter(files_open_dir(run->root, entry->path, entry->staging_len), run->staging);
    return disk_close(dir,
                      from >= 0 && disk_close(from, renameat(from, run->name, dir, name)) == 0);
}

static bool clean(const struct run *run, struct replacement *entry)
{
    replace_clean(run->root, run->staging, entry->path, entry->staging_len);
    return true;
}

static bool sync_parent(const struct run *run, struct replacement *entry)
{
    size_t len = files_parent_len(entry->path);

    if (entry != run->list && files_parent_len(entry[-1].path) == len &&
        memcmp(entry[-1].path, entry->path, len) == 0) {
        return true;
    }
    int dir = open_parent(run, entry);
    return dir >= 0 ? disk_close(dir, fsync(dir)) == 0 : errno == ENOENT;
}

/* Returns the entry for which the step has failed, or NULL. */
static const struct replacement *for_each(struct run *run,
                                          bool (*step)(const struct run *, struct replacement *))
{
    for (size_t i = 0; i < run->count; i++) {
        size_t index = step == remove_old ? run->count - 1 - i : i;
        (void)snprintf(run->name, sizeof run->name, "%zu", index);
        if (!step(run, &run->list[index])) {
            return &run->list[index];
        }
    }
    return NULL;
}

const struct replacement *replace_all(int root, const char *staging, struct replacement *list,
                                      size_t count)
{
    struct run run = {.root = root, .staging = staging, .list = list, .count = count};
    const struct replacement *failed = for_each(&run, prepare);

    if (failed == NULL) {
        failed = for_each(&run, remove_old);
    }
    if (failed == NULL) {
        failed = for_each(&run, put_new);
    }
    (void)for_each(&run, clean);
    return failed != NULL ? failed : for_each(&run, sync_parent);
}

void replace_clean(int root, const char *staging, const char *path, size_t len)
{
    int error = errno;
    int parent = files_open_dir(root, path, len);
    int fd = parent >= 0 ? enter(fcntl(parent, F_DUPFD_CLOEXEC, 0), staging) : -1;
    DIR *dir = fd >= 0 ? fdopendir(fd) : NULL;

    if (dir != NULL) {
        for (const struct dirent *entry = NULL; (entry = readdir(dir)) != NULL;) {
            (void)unlinkat(fd, entry->d_name, 0);
        }
        (void)closedir(dir);
        (void)unlinkat(parent, staging, AT_REMOVEDIR);
    } else {
        (void)disk_close(fd, 0);
    }
    (void)disk_close(parent, 0);
    errno = error;
}
