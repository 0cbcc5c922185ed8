/* SPDX-License-Identifier: Apache-2.0
 *
 * Chowns files to the service's user. Symlinks inside the data directory are never followed, because root does not trust
 * the user who owns that directory.
 */
#include "server/host/owner.h"

#include <dirent.h>
#include <errno.h>
#include <ftw.h>
#include <inttypes.h>
#include <libgen.h>
#include <limits.h>
#include <pwd.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "server/host/identity.h"

#define DIRS_OPEN_MAX 16
#define PACKAGE_DATA  "/var/lib/quorumfs"

/* The names that a replica creates in its data directory. A file with any other name might belong to an unrelated
 * program. */
static const char *const replica_names[] = {"identity",    "identity.new", "lock",
                                            "log",         "diverged",     "store",
                                            "store.old",   "incoming",     "incoming.complete",
                                            "checkpoint",  "saving",       "saved",
                                            "last-damage", "last-scrub",   "last-snapshot",
                                            "lineage",     "lineage.new"};

/* The state is global because the callback of nftw gets no argument. */
static struct {
    const struct passwd *user;
    struct buffer *error;
    dev_t device; /* device of the path where the walk began */
} walk;

/* Chowns `name`. `path` is used only in the error message. */
static bool chown_one(const char *path, const char *name, const struct stat *found)
{
    if (found->st_uid == walk.user->pw_uid ||
        lchown(name, walk.user->pw_uid, walk.user->pw_gid) == 0 || errno == ENOENT) {
        return true;
    }
    buffer_printf(walk.error, "cannot change the owner of %s to the user %s: %s", path,
                  walk.user->pw_name, strerror(errno));
    return false;
}

static int chown_entry(const char *path, const struct stat *found, int kind, struct FTW *place)
{
    if (place->level == 0) {
        walk.device = found->st_dev;
    }
    /* Do not descend into a different filesystem. Compare the devices of directories only: on overlayfs, a file and its
     * directory have different devices. For the same reason, FTW_MOUNT cannot be used. */
    if (kind == FTW_D && found->st_dev != walk.device) {
        return FTW_SKIP_SUBTREE;
    }
    /* Chown the last component only, relative to the directory that nftw has entered. The full path would be unsafe,
     * because the running replica could replace one of its directories with a symlink. */
    return chown_one(path, path + place->base, found) ? FTW_CONTINUE : FTW_STOP;
}

/* True if this directory entry shows that the data directory has been used. lost+found does not count, because every new
 * disk has it. The lock file and the log directory do not count, because a failed start leaves them behind. */
static bool is_foreign(const struct dirent *entry)
{
    static const char *const names[] = {".", "..", "lost+found", "lock", "log"};

    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        if (strcmp(entry->d_name, names[i]) == 0) {
            return false;
        }
    }
    return true;
}

static bool is_unused(const char *dir_path)
{
    DIR *dir = opendir(dir_path);
    const struct dirent *entry = NULL;

    if (dir == NULL) {
        return false;
    }
    do {
        entry = readdir(dir);
    } while (entry != NULL && !is_foreign(entry));
    bool has_nothing = entry == NULL;
    (void)closedir(dir);
    return has_nothing;
}

static bool real_dir_of(const char *path, char out[PATH_MAX])
{
    char copy[PATH_MAX];

    (void)snprintf(copy, sizeof(copy), "%s", path);
    if (realpath(dirname(copy), out) != NULL) {
        return true;
    }
    if (errno == ENOMEM) {
        memory_exhausted(); /* The caller would take the directory for missing. */
    }
    return false;
}

static enum err chown_tree(const char *path)
{
    if (nftw(path, chown_entry, DIRS_OPEN_MAX, FTW_PHYS | FTW_CHDIR | FTW_ACTIONRETVAL) == 0 ||
        errno == ENOENT) {
        return ERR_OK;
    }
    if (walk.error->len == 0) {
        buffer_printf(walk.error, "cannot read %s: %s", path, strerror(errno));
    }
    return ERR_IO;
}

/* Fails if a replica is running on the directory as a different user, because after the chown it would lose access to its
 * files and exit. This applies to root too, because a replica from `make install` runs as root without capabilities. */
static enum err refuse_running(const struct config *config)
{
    struct identity_found found;
    struct buffer ignored = {0};
    struct stat process;
    char path[32];

    /* Errors are ignored here, because the replica reports a damaged directory when it starts. */
    (void)identity_inspect(config->data, config->id, &found, &ignored);
    buffer_done(&ignored);
    (void)snprintf(path, sizeof(path), "/proc/%" PRIu64, found.pid);
    if (!found.is_used || stat(path, &process) != 0 || process.st_uid == walk.user->pw_uid) {
        return ERR_OK;
    }
    return EXPLAIN(walk.error, ERR_BUSY,
                   "the replica on %s (pid %" PRIu64
                   ") does not run as the user %s yet: stop or restart it first",
                   config->data, found.pid, walk.user->pw_name);
}

/* Refuses a data directory that does not exist. The directory might be on a disk that is not mounted. With a new directory in
 * its place, the replica would assume a lost disk or form an empty ensemble. */
static enum err refuse_missing(const char *data)
{
    char parent[PATH_MAX];
    struct stat found;

    if (real_dir_of(data, parent) && stat(parent, &found) == 0 &&
        found.st_uid == walk.user->pw_uid) {
        return ERR_OK; /* The replica can create the directory itself. */
    }
    return EXPLAIN(walk.error, ERR_NO_NODE,
                   "the data directory %s does not exist: mount its disk, or create it", data);
}

static enum err chown_data(const char *data)
{
    char real[PATH_MAX];
    struct stat found;

    if (owner_makes_dir(data) && mkdir(data, 0700) != 0 && errno != EEXIST) {
        return EXPLAIN(walk.error, ERR_IO, "cannot make %s: %s", data, strerror(errno));
    }
    /* Resolve the path first, because the directory may be a symlink to another disk. */
    if (realpath(data, real) == NULL || lstat(real, &found) != 0) {
        if (errno == ENOENT) {
            return refuse_missing(data);
        }
        return EXPLAIN(walk.error, ERR_IO, "cannot read %s: %s", data, strerror(errno));
    }
    if (!owner_gives_dir(real)) {
        return ERR_OK;
    }
    enum err err = chown_one(real, real, &found) ? ERR_OK : ERR_IO;
    for (size_t i = 0; i < sizeof(replica_names) / sizeof(replica_names[0]) && err == ERR_OK; i++) {
        char path[PATH_MAX + NAME_MAX + 1];
        (void)snprintf(path, sizeof(path), "%s/%s", real, replica_names[i]);
        err = chown_tree(path);
    }
    return err;
}

size_t owner_list_files(const struct config *config, struct owner_file out[OWNER_FILES])
{
    const struct owner_file all[OWNER_FILES] = {{"key_file", config->key_file},
                                                {"old_key_file", config->old_key_file},
                                                {"tls_cert", config->tls_cert},
                                                {"tls_key", config->tls_key},
                                                {"tls_ca", config->tls_ca},
                                                {"zk_sasl_users", config->sasl_users},
                                                {"zk_sasl_keytab", config->sasl_keytab}};
    size_t count = 0;

    for (size_t i = 0; i < OWNER_FILES; i++) {
        if (all[i].path[0] != '\0') {
            out[count++] = all[i];
        }
    }
    return count;
}

bool owner_gives_file(const char *path, const char *config_path)
{
    char ours[PATH_MAX];
    char other[PATH_MAX];
    struct stat found;

    if (lstat(path, &found) != 0 || !S_ISREG(found.st_mode) || !real_dir_of(config_path, ours) ||
        !real_dir_of(path, other) || strncmp(other, ours, strlen(ours)) != 0) {
        return false;
    }
    char next = other[strlen(ours)];
    return next == '\0' || (next == '/' && strcmp(basename(ours), "quorumfs") == 0);
}

bool owner_gives_dir(const char *data)
{
    char path[PATH_MAX + sizeof("/identity")];

    (void)snprintf(path, sizeof(path), "%s/identity", data);
    return access(path, F_OK) == 0 || is_unused(data);
}

bool owner_makes_dir(const char *data)
{
    return strcmp(data, PACKAGE_DATA) == 0 || strcmp(data, PACKAGE_DATA "/") == 0;
}

enum err owner_give(const struct config *config, const char *config_path, const char *user,
                    struct buffer *error)
{
    struct owner_file files[OWNER_FILES];
    size_t count = owner_list_files(config, files);

    walk.error = error;
    walk.user = getpwnam(user);
    if (walk.user == NULL) {
        return EXPLAIN(error, ERR_CONFIG, "--give-to: there is no user '%s'", user);
    }
    enum err err = refuse_running(config);
    for (size_t i = 0; i < count && err == ERR_OK; i++) {
        err = owner_gives_file(files[i].path, config_path) ? chown_tree(files[i].path) : ERR_OK;
    }
    if (err != ERR_OK) {
        return err;
    }
    return chown_data(config->data);
}
