/* SPDX-License-Identifier: Apache-2.0
 *
 * See stand_in.h. For the missing place /etc/app/conf:
 *
 *     dir/passwd, dir/ssh, ...   mount points for the entries of /etc; a link is copied
 *     dir/app/conf               the way to the place, and its mount point
 */
#include "fs/ctl/agent/install/stand_in.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <unistd.h>

#include "common/base/disk.h"

/* The two open directories. */
struct pair {
    struct stand_in *stand_in;
    int ancestor;
    int dir;
};

static bool open_pair(struct stand_in *stand_in, struct pair *out)
{
    *out = (struct pair){.stand_in = stand_in, .dir = -1};
    out->ancestor = files_open_root(stand_in->ancestor[0] != '\0' ? stand_in->ancestor : "/");
    if (out->ancestor >= 0) {
        out->dir = files_open_root(stand_in->dir);
    }
    return out->dir >= 0;
}

static void close_pair(const struct pair *pair)
{
    (void)disk_close(pair->ancestor, 0);
    (void)disk_close(pair->dir, 0);
}

/* True for the place and the directories above it. */
static bool is_on_way(const struct stand_in *stand_in, const char *path)
{
    size_t len = strlen(path);

    return strncmp(stand_in->way, path, len) == 0 &&
           (stand_in->way[len] == '\0' || stand_in->way[len] == '/');
}

/* ---- before the check ---- */

static bool find_ancestor(struct stand_in *stand_in, const char *place)
{
    char path[PATH_MAX];

    (void)files_format(path, "%s", place);
    do {
        path[files_parent_len(path)] = '\0';
    } while (path[0] != '\0' && access(path, F_OK) != 0);
    stand_in->way = place + strlen(path);
    if (!files_resolve(path[0] != '\0' ? path : "/", stand_in->ancestor)) {
        return false;
    }
    if (strcmp(stand_in->ancestor, "/") == 0) {
        stand_in->ancestor[0] = '\0';
    }
    return true;
}

/* An entry may be the mount point of a filesystem that hangs, so the type comes from the listing if it can. */
static bool add_entry(const struct pair *pair, const struct dirent *listed)
{
    const char *name = listed->d_name;
    char path[PATH_MAX];
    struct stat status = {.st_mode = DTTOIF((mode_t)listed->d_type)};

    (void)files_format(path, "/%s", name);
    if (strcmp(name, ".") == 0 || strcmp(name, "..") == 0 || is_on_way(pair->stand_in, path)) {
        return true;
    }
    if (status.st_mode == 0 && fstatat(pair->ancestor, name, &status, AT_SYMLINK_NOFOLLOW) != 0) {
        return errno == ENOENT;
    }
    manifest_add(&pair->stand_in->entries, path, OWNED_BY_HOST)->before.type =
        status.st_mode & S_IFMT;
    if (S_ISLNK(status.st_mode)) {
        return files_clone(pair->ancestor, /* labels */ -1, path, pair->dir, name,
                           /* syncs */ false) ||
               errno == ENOENT;
    }
    return files_make_mount_point(pair->dir, name, S_ISDIR(status.st_mode));
}

static bool add_entries(const struct pair *pair)
{
    int fd = openat(pair->ancestor, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *listing = fd >= 0 ? fdopendir(fd) : NULL;
    bool is_done = true;

    if (listing == NULL) {
        return disk_close(fd, false);
    }
    while (is_done) {
        errno = 0;
        const struct dirent *listed = readdir(listing);
        if (listed == NULL) {
            break;
        }
        is_done = add_entry(pair, listed);
    }
    int error = errno;
    (void)closedir(listing);
    manifest_sort(&pair->stand_in->entries);
    errno = error;
    return is_done && error == 0;
}

static bool make_way(const struct pair *pair, bool is_dir)
{
    const char *way = pair->stand_in->way;
    char parent[PATH_MAX];

    return files_format(parent, "%s%.*s", pair->stand_in->dir, (int)files_parent_len(way), way) &&
           files_make_root(parent, 0755) && files_make_mount_point(pair->dir, way + 1, is_dir);
}

bool stand_in_make(struct stand_in *stand_in, const char *place, bool is_dir, const char *dir)
{
    AUTO(close_pair) struct pair pair = {.ancestor = -1, .dir = -1};

    if (access(place, F_OK) == 0) {
        return true;
    }
    if (!find_ancestor(stand_in, place) || mkdir(dir, S_IRWXU) != 0 ||
        !files_format(stand_in->dir, "%s", dir)) {
        return false;
    }
    return open_pair(stand_in, &pair) && add_entries(&pair) && make_way(&pair, is_dir) &&
           files_clone(pair.ancestor, /* labels */ -1, "", pair.dir, ".", /* syncs */ false);
}

/* ---- in the namespace ---- */

static bool mount_entry(const struct stand_in *stand_in, const char *path)
{
    char source[PATH_MAX];

    /* The entry may be gone by now, or be a mount that is dead or closed to this user. */
    return (files_format(source, "%s%s", stand_in->ancestor, path) &&
            mount(source, path + 1, NULL, MS_BIND | MS_REC, NULL) == 0) ||
           errno == ENOENT || errno == ENOTCONN || errno == ESTALE || errno == EACCES;
}

bool stand_in_enter(const struct stand_in *stand_in)
{
    const char *dir = stand_in->dir;
    bool is_root = stand_in->ancestor[0] == '\0';

    if (dir[0] == '\0') {
        return true;
    }
    /* One entry may contain the stand-in. Its mount must not repeat all the others. */
    if (mount(dir, dir, NULL, MS_BIND, NULL) != 0 ||
        mount("none", dir, NULL, MS_UNBINDABLE, NULL) != 0 || chdir(dir) != 0) {
        return false;
    }
    for (size_t i = 0; i < stand_in->entries.count; i++) {
        const struct manifest_entry *entry = &stand_in->entries.entries[i];
        if (entry->before.type != S_IFLNK && !mount_entry(stand_in, entry->path)) {
            return false;
        }
    }
    /* A process does not see a mount over its own root. */
    return mount("none", ".", NULL, MS_PRIVATE, NULL) == 0 &&
           mount(".", is_root ? "/" : stand_in->ancestor, NULL, MS_MOVE, NULL) == 0 &&
           (!is_root || chroot(".") == 0);
}

/* ---- after the check ---- */

static enum walk_step carry_over(void *arg, const char *path, const struct stat *status)
{
    const struct pair *pair = arg;
    const struct stand_in *stand_in = pair->stand_in;
    char parent[PATH_MAX];
    (void)status;

    if (manifest_find(&stand_in->entries, path) != NULL || strcmp(path, stand_in->way) == 0) {
        return WALK_SKIP;
    }
    if (is_on_way(stand_in, path)) {
        return WALK_ON;
    }
    if (!files_format(parent, "%s%.*s/", stand_in->ancestor, (int)files_parent_len(path), path) ||
        !files_make_root(parent, 0755)) {
        return WALK_FAIL;
    }
    AUTO_CLOSE int dir = files_open_root(parent);
    bool is_done = dir >= 0 && files_clone(pair->dir, /* labels */ -1, path, dir, files_name(path),
                                           /* syncs */ false);
    return is_done || errno == EEXIST ? WALK_ON : WALK_FAIL;
}

bool stand_in_end(struct stand_in *stand_in)
{
    AUTO(close_pair) struct pair pair = {.ancestor = -1, .dir = -1};
    bool is_done = stand_in->dir[0] == '\0' ||
                   (open_pair(stand_in, &pair) && files_walk(stand_in->dir, "", carry_over, &pair));

    manifest_done(&stand_in->entries);
    return is_done;
}
