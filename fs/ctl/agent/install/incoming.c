/* SPDX-License-Identifier: Apache-2.0
 *
 * Gathers the facts for file_permissions.h and takeover.h, and carries their decisions out on private files. See incoming.h.
 *
 * Permissions are chosen twice: before the check, so that it sees them, and after it, because the check can add and
 * replace files, and the host can change meanwhile.
 */
#include "fs/ctl/agent/install/incoming.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <xxhash.h>

#include "common/base/disk.h"
#include "fs/ctl/agent/install/excludes.h"
#include "fs/ctl/agent/install/originals.h"
#include "fs/ctl/agent/template/template.h"

bool incoming_open(struct incoming *incoming)
{
    incoming->place_fd = files_open_root(incoming->root);
    incoming->source_fd =
        incoming->place_fd >= 0 || errno == ENOENT ? files_open_root(incoming->source) : -1;
    return incoming->source_fd >= 0;
}

void incoming_close(struct incoming *incoming)
{
    incoming->place_fd = disk_close(incoming->place_fd, -1);
    incoming->source_fd = disk_close(incoming->source_fd, -1);
}

bool incoming_excludes(const struct incoming *incoming, const char *path, uint64_t type)
{
    return incoming->top[0] == '\0' &&
           subtree_patterns_cover(incoming->rules->excludes, path, type == S_IFDIR);
}

/* ---- permissions ---- */

static bool get_present(const struct incoming *incoming, const char *path,
                        struct file_permissions *out)
{
    return files_get_permissions(path[0] == '\0' && incoming->is_root_new ? -1 : incoming->place_fd,
                                 path, out);
}

/* Gets the permissions that the directory of a name will have. */
static bool get_parent(const struct incoming *incoming, const char *path,
                       struct file_permissions *out)
{
    char parent[PATH_MAX];

    if (strcmp(path, incoming->top) != 0) {
        return files_format(parent, "%.*s", (int)files_parent_len(path), path) &&
               files_get_permissions(incoming->source_fd, parent, out);
    }
    size_t len = path[0] != '\0' ? strlen(incoming->root) : files_parent_len(incoming->root) + 1;
    (void)files_format(parent, "%.*s", (int)len, incoming->root);
    AUTO_CLOSE int dir = files_open_root(parent);
    if (dir < 0) {
        *out = (struct file_permissions){.access = {.uid = geteuid(), .gid = getegid()}};
        return errno == ENOENT || errno == EACCES;
    }
    return files_get_permissions(dir, "", out);
}

static enum walk_step stop_at_host_file(void *arg, const char *path, const struct stat *status)
{
    const struct manifest *const *installed = arg;
    (void)status;

    return manifest_owns(*installed, path) ? WALK_ON : WALK_FAIL;
}

/* A file that replaces a symlink of the host becomes no wider than the link's target. Returns false if there is none. */
static bool limit_to_target(const struct incoming *incoming, const char *path,
                            struct file_permissions *copy)
{
    char link[PATH_MAX];
    char real[PATH_MAX];
    struct file_permissions target;

    if (!files_format(link, "%s%s", incoming->root, path) || !files_resolve(link, real)) {
        return false;
    }
    AUTO_CLOSE int root = files_open_root("/");
    if (!files_get_permissions(root, real, &target)) {
        return false;
    }
    permissions_limit(copy, &target, (struct owner){geteuid(), getegid()});
    return true;
}

/* `permissions = host`. Replaces the permissions of the copy by the chosen ones. */
static bool follow_host(const struct incoming *incoming, struct manifest_entry *entry,
                        struct file_permissions *copy)
{
    const struct manifest *installed = incoming->installed;
    const char *path = entry->path;
    const struct manifest_entry *old = manifest_get(installed, path);
    struct file_permissions host;
    struct file_permissions parent;
    struct permissions_case name = {.type = copy->type,
                                    .tree_mode = entry->tree_mode,
                                    .host = &host,
                                    .parent = &parent,
                                    .share = old->share};

    if (!get_present(incoming, path, &host) || !get_parent(incoming, path, &parent)) {
        return false;
    }
    bool has_original =
        old->takeover.type != 0 || (host.type != 0 && old->ownership == OWNED_BY_HOST);
    /* Such a directory only surrounds the installed files. It may be /etc. */
    bool is_surrounding =
        S_ISDIR(host.type) && !old->share.is_created && (path[0] == '\0' || entry->is_rendered);
    name.owner = incoming->rules->has_owner && !is_surrounding ? &incoming->rules->owner : NULL;
    name.is_rendered_over_original = entry->is_rendered && has_original;
    name.holds_host_files =
        S_ISDIR(host.type) && old->share.is_created && old->share.is_closed &&
        !files_walk(incoming->root, path, stop_at_host_file, (void *)&installed);
    bool replaces_link = S_ISLNK(host.type) && S_ISREG(copy->type);
    if (host.type != copy->type &&
        !originals_recall(incoming->store, old->takeover.copy, path, copy->type, &host)) {
        return false;
    }
    entry->share = permissions_choose(&name, copy);
    entry->stays_closed = name.holds_host_files && !entry->share.is_closed &&
                          permissions_are_closed(copy->type, copy->access.mode);
    if (replaces_link && limit_to_target(incoming, path, copy)) {
        entry->share.is_created = false;
    }
    return true;
}

/* `permissions = tree`. Leaves the permissions of the copy alone, unless they would expose what the host has hidden. */
static bool follow_tree(const struct incoming *incoming, struct manifest_entry *entry,
                        struct file_permissions *copy)
{
    const struct manifest_entry *old = manifest_get(incoming->installed, entry->path);
    struct file_permissions original;

    if (!get_present(incoming, entry->path, &original)) {
        return false;
    }
    entry->share.is_created = original.type == 0 || old->share.is_created;
    if (!entry->is_rendered) {
        return true;
    }
    if (S_ISLNK(original.type)) {
        (void)limit_to_target(incoming, entry->path, copy);
    }
    /* A saved link says nothing, so the file that has replaced it stays the limit. */
    if ((original.type == 0 || old->ownership != OWNED_BY_HOST) && old->takeover.type != S_IFLNK &&
        !originals_get_permissions(incoming->store, old->takeover.copy, entry->path, &original)) {
        return false;
    }
    permissions_limit(copy, &original, (struct owner){geteuid(), getegid()});
    return true;
}

/* Users other than root must be able to fill and remove their private directories. */
static bool set_private(int root, const char *path, struct file_permissions *permissions)
{
    if (S_ISDIR(permissions->type) && geteuid() != 0) {
        permissions_chmod(&permissions->access, permissions->access.mode | S_IRWXU);
    }
    return files_set_permissions(root, path, permissions, /* syncs */ false);
}

/* Returns the mode that the tree, and then the check, ask for. The check can only narrow that of the tree. An ACL is left
 * out, because it names users by the numbers of another host. */
static uint32_t find_wanted_mode(const struct manifest_entry *in_tree,
                                 const struct file_permissions *copy)
{
    struct permissions plain = copy->access;

    permissions_drop_acl(&plain);
    if (in_tree->after.type != copy->type) {
        return plain.mode & ACCESSPERMS;
    }
    return copy->access.mode == in_tree->shown_mode ? in_tree->tree_mode
                                                    : in_tree->tree_mode & plain.mode;
}

/* entry->after must be the fingerprint of the copy, and stays so. */
static bool choose_permissions(const struct incoming *incoming, struct manifest_entry *entry)
{
    struct file_permissions copy;
    int source = incoming->source_fd;

    if (!files_get_permissions(source, entry->path, &copy)) {
        return false;
    }
    uint64_t stamp = permissions_stamp(&copy);
    uint32_t mode = copy.access.mode;
    entry->tree_mode = find_wanted_mode(manifest_get(&incoming->names, entry->path), &copy);
    bool is_chosen = incoming->rules->keeps_permissions ? follow_host(incoming, entry, &copy)
                                                        : follow_tree(incoming, entry, &copy);
    if (!is_chosen) {
        return false;
    }
    bool differs = permissions_stamp(&copy) != stamp || copy.access.mode != mode;
    if (differs && (!set_private(source, entry->path, &copy) ||
                    !files_get_permissions(source, entry->path, &copy) ||
                    !files_fingerprint(source, entry->path, &entry->after))) {
        return false;
    }
    entry->shown_mode = copy.access.mode;
    entry->share.stamp = permissions_stamp(&copy);
    return true;
}

bool incoming_settle(const struct incoming *incoming, struct manifest_entry *entry)
{
    if (!files_fingerprint(incoming->source_fd, entry->path, &entry->after)) {
        return false;
    }
    entry->is_rendered =
        entry->after.content != manifest_get(&incoming->names, entry->path)->after.content;
    return choose_permissions(incoming, entry);
}

/* ---- the tree's names ---- */

/* git keeps neither permissions nor empty directories, and `git revert` must give the same version. So must
 * other values of the host: a template counts in place of its result. */
static void add_to_version(struct incoming *incoming, const char *path, struct fingerprint file)
{
    if (file.type != S_IFDIR && manifest_find(&incoming->render.templates, path) == NULL) {
        incoming->version += XXH3_64bits_withSeed(path, strlen(path), file.content);
    }
}

/* A version stays the same when the patterns change. */
static enum walk_step take_excluded(void *arg, const char *path, const struct stat *status)
{
    struct incoming *incoming = arg;
    struct fingerprint file;
    (void)status;

    if (!files_fingerprint(incoming->source_fd, path, &file)) {
        return WALK_FAIL;
    }
    add_to_version(incoming, path, file);
    return WALK_ON;
}

static enum walk_step take_name(void *arg, const char *path, const struct stat *status)
{
    struct incoming *incoming = arg;
    char whole[PATH_MAX];

    if (incoming_excludes(incoming, path, status->st_mode & S_IFMT)) {
        if (!files_walk(incoming->source, path, take_excluded, incoming) ||
            !files_format(whole, "%s%s", incoming->source, path)) {
            return WALK_FAIL;
        }
        files_remove_all(whole);
        return WALK_SKIP;
    }
    struct manifest_entry *entry = manifest_add(&incoming->names, path, OWNED);
    if (!files_fingerprint(incoming->source_fd, path, &entry->after) ||
        (incoming->rules->keeps_permissions && !choose_permissions(incoming, entry))) {
        return WALK_FAIL;
    }
    add_to_version(incoming, path, entry->after);
    if (!S_ISDIR(status->st_mode) && files_name(path)[0] != '.') {
        incoming->is_empty = false;
    }
    return WALK_ON;
}

/* ---- what returns ---- */

static bool gets_original(const struct incoming *incoming, const struct manifest_entry *old)
{
    return takeover_ends(&old->takeover, &incoming->installed->versions, incoming->version);
}

/* Chooses the permissions of a directory that returns, or has returning content. */
static bool choose_for_dir(const struct incoming *incoming, const char *path,
                           const struct file_permissions *now, struct file_permissions *out)
{
    const struct manifest_entry *old = manifest_get(incoming->installed, path);

    if (!originals_recall(incoming->store, old->takeover.copy, path, S_IFDIR, out)) {
        return false;
    }
    if (!S_ISDIR(now->type)) {
        return true;
    }
    /* With `permissions = tree`, the tree may have opened the directory while no file of the host was in it. */
    bool is_restored =
        !incoming->rules->keeps_permissions && old->ownership == OWNED && S_ISDIR(out->type) &&
        old->takeover.type == S_IFDIR &&
        (old->share.stamp == 0 || old->share.stamp == permissions_stamp(now)) &&
        (gets_original(incoming, old) || permissions_are_closed(S_IFDIR, out->access.mode));
    if (!is_restored) {
        *out = *now;
        (void)permissions_of_host(out, old->share);
    }
    return true;
}

/* Sets *out if neither the version, the host nor another original has a file at the path or above it. */
static bool find_room(const struct incoming *incoming, int returning, const char *path, bool *out)
{
    char name[PATH_MAX];
    struct file_permissions now;
    struct file_permissions other;

    *out = files_format(name, "%s", path);
    for (; *out && name[0] != '\0'; name[files_parent_len(name)] = '\0') {
        if (!files_get_permissions(incoming->place_fd, name, &now) ||
            !files_get_permissions(returning, name, &other)) {
            return false;
        }
        uint64_t in_tree = manifest_get(&incoming->names, name)->after.type;
        bool is_free = now.type == 0 || manifest_owns(incoming->installed, name) ||
                       (S_ISDIR(now.type) && strcmp(name, path) != 0);
        *out = is_free && (in_tree == 0 || in_tree == S_IFDIR) &&
               (other.type == 0 || S_ISDIR(other.type));
    }
    return true;
}

/* Puts what the host gets back for this name, if anything, into returning_dir. */
static bool collect(const struct incoming *incoming, int returning,
                    const struct manifest_entry *old)
{
    char name[PATH_MAX];
    bool is_original = gets_original(incoming, old);
    uint64_t type = is_original ? old->takeover.type : old->after.type;
    const struct manifest *installed = incoming->installed;
    bool has_room = false;

    if (manifest_find(&incoming->names, old->path) != NULL ||
        incoming_excludes(incoming, old->path, type)) {
        return true;
    }
    /* A directory that stays for the host's files is no longer closed by the tree. */
    bool reopens = type == S_IFDIR && old->share.is_closed && old->share.withheld != 0 &&
                   !files_walk(incoming->root, old->path, stop_at_host_file, (void *)&installed);
    if ((is_original || reopens) && !find_room(incoming, returning, old->path, &has_room)) {
        return false;
    }
    if (!has_room) {
        return true;
    }
    if (type == S_IFDIR) {
        AUTO_CLOSE int dir =
            files_make_parent(incoming->returning_dir, old->path, /* syncs */ false);
        return dir >= 0 && mkdirat(dir, files_name(old->path), S_IRWXU) == 0;
    }
    AUTO_CLOSE int root =
        originals_locate(incoming->store, old->takeover.copy, name) ? files_open_root(name) : -1;
    /* The operator may have removed the copy. */
    return (root >= 0 && files_copy(root, old->path, incoming->returning_dir, /* syncs */ false)) ||
           errno == ENOENT;
}

static enum walk_step list_returning(void *list, const char *path, const struct stat *status)
{
    manifest_add(list, path, OWNED)->after.type = status->st_mode & S_IFMT;
    return WALK_ON;
}

/* A directory whose permissions are forgotten stays private. */
static bool settle_returning(const struct incoming *incoming, int returning,
                             struct manifest_entry *entry)
{
    struct file_permissions now;
    struct file_permissions chosen;

    if (entry->after.type == S_IFDIR) {
        if (!get_present(incoming, entry->path, &now) ||
            !choose_for_dir(incoming, entry->path, &now, &chosen)) {
            return false;
        }
        if (S_ISDIR(now.type) && permissions_stamp(&now) == permissions_stamp(&chosen)) {
            entry->ownership = OWNED_BY_HOST;
        }
        if (S_ISDIR(chosen.type) && !set_private(returning, entry->path, &chosen)) {
            return false;
        }
        entry->share.is_closed =
            S_ISDIR(chosen.type) && permissions_are_closed(S_IFDIR, chosen.access.mode);
    }
    return files_fingerprint(returning, entry->path, &entry->after);
}

static bool collect_all(struct incoming *incoming)
{
    struct manifest *list = &incoming->returning;

    if (mkdir(incoming->returning_dir, S_IRWXU) != 0) {
        return false;
    }
    AUTO_CLOSE int root = files_open_root(incoming->returning_dir);
    if (root < 0) {
        return false;
    }
    for (size_t i = 0; i < incoming->installed->count; i++) {
        if (!collect(incoming, root, &incoming->installed->entries[i])) {
            return false;
        }
    }
    if (rmdir(incoming->returning_dir) == 0) {
        return true;
    }
    if (!files_walk(incoming->returning_dir, "", list_returning, list)) {
        return false;
    }
    manifest_sort(list);
    for (size_t i = 0; i < list->count; i++) {
        if (!settle_returning(incoming, root, &list->entries[i])) {
            return false;
        }
    }
    return true;
}

static bool is_regular(int root, const char *path)
{
    struct stat status;

    return fstatat(root, path + 1, &status, AT_SYMLINK_NOFOLLOW) == 0 && S_ISREG(status.st_mode);
}

static bool check_single_template(const struct incoming *incoming)
{
    char template[PATH_MAX];

    if (is_regular(incoming->source_fd, incoming->top) ||
        (files_format(template, "%s" TEMPLATE_SUFFIX, incoming->top) &&
         is_regular(incoming->source_fd, template))) {
        return true;
    }
    buffer_printf(incoming->render.problem,
                  "the version has no regular file %s; deploy it, or correct 'path'",
                  incoming->rules->template_name);
    errno = EINVAL;
    return false;
}

static bool render_and_check_excludes(struct incoming *incoming)
{
    static const char *const no_excludes[] = {NULL};
    const struct host_rules *rules = incoming->rules;
    struct render *render = &incoming->render;
    bool is_single = rules->template_name != NULL;

    render->host = rules->host;
    render->values_file = rules->values_file;
    render->excludes = is_single ? no_excludes : rules->excludes;
    render->template_name = rules->template_name;
    render->copy = incoming->source;
    render->copy_fd = incoming->source_fd;
    render->place_fd = incoming->place_fd;
    render->installed = incoming->installed;
    if ((is_single && !check_single_template(incoming)) || !render_copy(render)) {
        return false;
    }
    incoming->version = render->version;
    if (!excludes_check(render->excludes, incoming->source, incoming->root, render->problem)) {
        errno = EINVAL;
        return false;
    }
    return true;
}

bool incoming_prepare(struct incoming *incoming)
{
    bool is_dir = incoming->top[0] == '\0';

    incoming->is_root_new = incoming->place_fd < 0;
    incoming->is_empty = is_dir;
    files_remove_all(incoming->returning_dir);
    bool renders = is_dir || incoming->rules->template_name != NULL;
    if ((renders && !render_and_check_excludes(incoming)) ||
        !files_walk(incoming->source, incoming->top, take_name, incoming)) {
        return false;
    }
    manifest_sort(&incoming->names);
    return !is_dir || incoming->rules->deletes || collect_all(incoming);
}

void incoming_done(struct incoming *incoming)
{
    render_done(&incoming->render);
    manifest_done(&incoming->names);
    manifest_done(&incoming->returning);
}
