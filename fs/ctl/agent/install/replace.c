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

static int open_parent(const struct run *run, const struct replacement *entry)
{
    return files_open_dir(run->root, entry->path, files_parent_len(entry->path));
}

/* `dir` may be the -1 of a failed open, whose errno then stays. */
static int open_staging(int dir, const char *name)
{
    return dir >= 0 ? openat(dir, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC) : -1;
}

static bool stage(const struct run *run, struct replacement *entry)
{
    entry->staging_len = files_parent_len(entry->path);
    AUTO_CLOSE int dir = files_open_deepest(run->root, entry->path, &entry->staging_len);
    if (dir < 0 || (mkdirat(dir, run->staging, S_IRWXU) != 0 && errno != EEXIST)) {
        return false;
    }
    AUTO_CLOSE int staging = open_staging(dir, run->staging);
    return staging >= 0 && files_clone(entry->source, entry->labels, entry->path, staging,
                                       run->name, /* syncs */ true);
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
    AUTO_CLOSE int from = files_open_dir(entry->source, entry->path, files_parent_len(entry->path));
    bool is_done = from >= 0 && utimensat(from, name, NULL, AT_SYMLINK_NOFOLLOW) == 0 &&
                   renameat(from, name, dir, name) == 0;

    if (!is_done && errno == EXDEV) {
        errno = ENOSPC;
    }
    return is_done;
}

static bool remove_old(const struct run *run, struct replacement *entry)
{
    bool was_dir = entry->old_type == S_IFDIR;

    if (entry->old_type == 0 || (entry->new_type != 0 && was_dir == (entry->new_type == S_IFDIR))) {
        return true;
    }
    AUTO_CLOSE int dir = open_parent(run, entry);
    if (dir >= 0 && unlinkat(dir, files_name(entry->path), was_dir ? AT_REMOVEDIR : 0) == 0) {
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
    AUTO_CLOSE int dir = open_parent(run, entry);
    if (dir < 0) {
        return false;
    }
    if (!is_prepared(entry)) {
        return files_clone(entry->source, entry->labels, entry->path, dir, name, /* syncs */ true);
    }
    if (entry->moves) {
        return move_source(entry, dir);
    }
    AUTO_CLOSE int ancestor = files_open_dir(run->root, entry->path, entry->staging_len);
    AUTO_CLOSE int staging = open_staging(ancestor, run->staging);
    return staging >= 0 && renameat(staging, run->name, dir, name) == 0;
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
    AUTO_CLOSE int dir = open_parent(run, entry);
    return dir >= 0 ? fsync(dir) == 0 : errno == ENOENT;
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
    AUTO_CLOSE int parent = files_open_dir(root, path, len);
    int fd = open_staging(parent, staging);
    DIR *dir = fd >= 0 ? fdopendir(fd) : NULL;

    if (dir == NULL && errno == ENOMEM) {
        memory_exhausted();
    }
    if (dir != NULL) {
        for (const struct dirent *entry = NULL; (entry = readdir(dir)) != NULL;) {
            (void)unlinkat(fd, entry->d_name, 0);
        }
        (void)closedir(dir);
        (void)unlinkat(parent, staging, AT_REMOVEDIR);
    } else {
        (void)disk_close(fd, 0);
    }
    errno = error;
}
