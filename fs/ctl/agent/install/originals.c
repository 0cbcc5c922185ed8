/* SPDX-License-Identifier: Apache-2.0
 *
 * See originals.h. Each number has a directory of its own, because one name can be a file at one time, and the parent of
 * saved files at another.
 */
#include "fs/ctl/agent/install/originals.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include <xxhash.h>

#include "common/base/scope.h"

#define REPLACED    "/replaced"
#define PERMISSIONS "/permissions"
#define UNFINISHED  "/replaced.new" /* a full disk or a crash must not leave half a copy */

bool originals_locate(const char *store, uint64_t copy, char out[static PATH_MAX])
{
    return copy == 1 ? files_format(out, "%s" REPLACED, store)
                     : files_format(out, "%s" REPLACED "/~%" PRIu64, store, copy);
}

/* These two get a path below the store. */
static bool name_copy(uint64_t copy, const char *path, char out[static PATH_MAX])
{
    char top[PATH_MAX];

    return originals_locate("", copy, top) && files_format(out, "%s%s", top, path);
}

static void name_permissions(const char *path, uint32_t type, char out[static PATH_MAX])
{
    XXH128_hash_t hash = XXH3_128bits_withSeed(path, strlen(path), type);

    (void)files_format(out, PERMISSIONS "/%016" PRIx64 "%016" PRIx64, hash.high64, hash.low64);
}

/* Gets the fingerprint of what is at the path, or else of the file that is in the way of its directories. */
static bool find_occupant(int root, const char *path, struct fingerprint *out, bool *out_is_at_path)
{
    char first[PATH_MAX];
    size_t len = files_parent_len(path);
    AUTO_CLOSE int dir = files_open_deepest(root, path, &len);

    if (dir < 0) {
        return false;
    }
    len += 1 + strcspn(path + len + 1, "/");
    *out_is_at_path = path[len] == '\0';
    return files_format(first, "%.*s", (int)len, path) && files_fingerprint(root, first, out);
}

/* Gives the file UNFINISHED the first number that is free, or has an equal copy. */
static bool number_copy(const char *store, int root, const char *path, uint64_t *out_copy)
{
    char name[PATH_MAX];
    struct fingerprint file;
    struct fingerprint occupant = {0};
    bool is_at_path = false;

    if (!files_fingerprint(root, UNFINISHED, &file)) {
        return false;
    }
    *out_copy = 0;
    do {
        if (!name_copy(++*out_copy, path, name) ||
            !find_occupant(root, name, &occupant, &is_at_path)) {
            return false;
        }
    } while (occupant.type != 0 && !(is_at_path && files_are_same(occupant, file)));
    AUTO_CLOSE int dir = files_make_parent(store, name, /* syncs */ true);
    if (dir < 0) {
        return false;
    }
    bool is_there =
        occupant.type != 0 || renameat(root, files_name(UNFINISHED), dir, files_name(name)) == 0;
    return is_there && fsync(dir) == 0;
}

bool originals_save(const char *store, int place, const char *path, uint64_t *out_copy)
{
    char unfinished[PATH_MAX];
    AUTO_CLOSE int root =
        files_format(unfinished, "%s" UNFINISHED, store) ? files_open_root(store) : -1;

    if (root < 0) {
        return false;
    }
    files_remove_all(unfinished);
    bool is_done = files_clone(place, /* labels */ place, path, root, files_name(UNFINISHED),
                               /* syncs */ true) &&
                   number_copy(store, root, path, out_copy);
    files_remove_all(unfinished);
    return is_done;
}

static bool get_permissions(const char *store, const char *name, struct file_permissions *out)
{
    AUTO_CLOSE int root = files_open_root(store);

    return (root >= 0 || errno == ENOENT) && files_get_permissions(root, name, out);
}

bool originals_get_permissions(const char *store, uint64_t copy, const char *path,
                               struct file_permissions *out)
{
    char name[PATH_MAX];

    out->type = 0;
    return copy == 0 || (name_copy(copy, path, name) && get_permissions(store, name, out));
}

bool originals_remember(const char *store, const char *path,
                        const struct file_permissions *permissions)
{
    char name[PATH_MAX];

    if (!S_ISREG(permissions->type) && !S_ISDIR(permissions->type)) {
        return true;
    }
    name_permissions(path, permissions->type, name);
    AUTO_CLOSE int dir = files_make_parent(store, name, /* syncs */ true);
    if (dir < 0) {
        return false;
    }
    int result = S_ISDIR(permissions->type) ? mkdirat(dir, files_name(name), S_IRWXU)
                                            : mknodat(dir, files_name(name), S_IFREG | S_IRUSR, 0);
    return (result == 0 || errno == EEXIST) &&
           files_set_permissions(dir, name + strlen(PERMISSIONS), permissions,
                                 /* syncs */ true) &&
           fsync(dir) == 0;
}

bool originals_recall(const char *store, uint64_t copy, const char *path, uint32_t type,
                      struct file_permissions *out)
{
    char name[PATH_MAX];

    name_permissions(path, type, name);
    return get_permissions(store, name, out) &&
           (out->type != 0 || originals_get_permissions(store, copy, path, out));
}

bool originals_import(const char *store, struct manifest *manifest)
{
    struct file_permissions saved;

    manifest->versions.serial = SERIAL_IMPORTED;
    for (size_t i = 0; i < manifest->count; i++) {
        struct manifest_entry *entry = &manifest->entries[i];
        bool is_recent = entry->ownership == OWNED_NEWLY;
        if (entry->ownership == OWNED_BY_HOST) {
            continue;
        }
        if (!originals_get_permissions(store, 1, entry->path, &saved)) {
            return false;
        }
        entry->ownership = OWNED;
        /* Any other directory may be there only as the parent of a copy. */
        if (saved.type != 0 && (is_recent || !S_ISDIR(saved.type))) {
            entry->takeover = (struct takeover){
                .type = saved.type, .copy = 1, .serial = is_recent ? SERIAL_IMPORTED : 0};
        }
    }
    return true;
}
