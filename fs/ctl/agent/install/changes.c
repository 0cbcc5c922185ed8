/* SPDX-License-Identifier: Apache-2.0
 *
 * Compares the private copy, the previous installation and the place. See changes.h.
 *
 * Invariant: without `delete`, the list has only names that are or were installed, and the directories above them.
 */
#include "fs/ctl/agent/install/changes.h"

#include <string.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "fs/ctl/agent/install/originals.h"
#include "fs/ctl/agent/install/replace.h"

#define DIFFERENCE_BYTES 128u
#define PERMISSIONS_HINT "; 'permissions = host' would keep the host's"

struct listing {
    const struct incoming *incoming;
    const struct manifest *ignored;
    struct manifest *list;
};

struct showing {
    const struct incoming *incoming;
    const struct manifest *list;
    struct buffer *out;
};

/* How the permissions of a name change. */
struct difference {
    char text[DIFFERENCE_BYTES]; /* each part begins with "; " */
    bool exposes;
};

/* ---- the names ---- */

static enum walk_step add_wanted(void *arg, const char *path, const struct stat *status)
{
    const struct listing *listing = arg;

    if (manifest_find(listing->ignored, path) != NULL ||
        incoming_excludes(listing->incoming, path, status->st_mode & S_IFMT)) {
        return WALK_SKIP;
    }
    struct manifest_entry *entry = manifest_add(listing->list, path, OWNED);
    return incoming_settle(listing->incoming, entry) ? WALK_ON : WALK_FAIL;
}

static void add_unless_listed(struct manifest *list, const char *path)
{
    if (manifest_find(list, path) == NULL) {
        manifest_add(list, path, OWNED_BY_HOST);
    }
}

static enum walk_step add_unwanted(void *arg, const char *path, const struct stat *status)
{
    const struct listing *listing = arg;

    if (strncmp(files_name(path), REPLACE_PREFIX, strlen(REPLACE_PREFIX)) == 0 ||
        incoming_excludes(listing->incoming, path, status->st_mode & S_IFMT)) {
        return WALK_SKIP;
    }
    add_unless_listed(listing->list, path);
    return WALK_ON;
}

/* Adds a name that is installed, or that was removed and still has an original. */
static bool add_dropped(const struct listing *listing, const struct manifest_entry *old)
{
    struct file_permissions now = {0};

    if (incoming_excludes(listing->incoming, old->path, old->after.type) ||
        (old->ownership == OWNED_BY_HOST && old->takeover.type == 0)) {
        return true;
    }
    if (old->ownership == OWNED_BY_HOST &&
        !files_get_permissions(listing->incoming->place_fd, old->path, &now)) {
        return false;
    }
    if (now.type == 0) {
        add_unless_listed(listing->list, old->path);
    }
    return true;
}

static bool add_names(struct listing *listing)
{
    const struct incoming *incoming = listing->incoming;

    if (!files_walk(incoming->source, incoming->top, add_wanted, listing)) {
        return false;
    }
    manifest_sort(listing->list);
    if (incoming->top[0] != '\0') {
        return true;
    }
    if (incoming->rules->deletes) {
        return incoming->place_fd < 0 || files_walk(incoming->root, "", add_unwanted, listing);
    }
    for (size_t i = 0; i < incoming->returning.count; i++) {
        add_unless_listed(listing->list, incoming->returning.entries[i].path);
    }
    manifest_sort(listing->list);
    for (size_t i = 0; i < incoming->installed->count; i++) {
        if (!add_dropped(listing, &incoming->installed->entries[i])) {
            return false;
        }
    }
    return true;
}

/* ---- what each name becomes ---- */

enum origin changes_origin(const struct incoming *incoming, const struct manifest_entry *entry)
{
    const struct manifest_entry *old = manifest_get(incoming->installed, entry->path);

    if (entry->before.type == 0 || (entry->path[0] == '\0' && incoming->is_root_new)) {
        return ORIGIN_NONE;
    }
    if (old->ownership == OWNED_BY_HOST) {
        return ORIGIN_HOST;
    }
    bool is_same =
        files_are_same(entry->before, old->after) ||
        (incoming->rules->keeps_permissions && entry->before.content == old->after.content);
    return is_same ? ORIGIN_TREE : ORIGIN_EDIT;
}

static bool is_owned_file(const struct manifest_entry *entry)
{
    return entry->ownership != OWNED_BY_HOST && entry->after.type != S_IFDIR;
}

/* True if the list gives the agent a file that the host has written. If the version is the same, only a change of `exclude`
 * can have added a name. */
static bool takes_edit(const struct incoming *incoming, const struct manifest *list)
{
    bool is_new_version = list->versions.serial != incoming->installed->versions.serial;

    for (size_t i = 0; i < list->count; i++) {
        enum origin origin = changes_origin(incoming, &list->entries[i]);
        if (is_owned_file(&list->entries[i]) &&
            (origin == ORIGIN_EDIT || (origin == ORIGIN_HOST && is_new_version))) {
            return true;
        }
    }
    return false;
}

/* True if the version drops this installed file, and so removes it or gives its name other data. */
static bool drops(const struct incoming *incoming, const struct manifest *list,
                  const struct manifest_entry *old)
{
    const struct manifest_entry *next = manifest_get(list, old->path);

    return next->ownership == OWNED_BY_HOST && !files_are_same(next->after, old->after) &&
           !incoming_excludes(incoming, old->path, old->after.type);
}

bool changes_accept_edit(const struct incoming *incoming, const struct manifest *list)
{
    const struct manifest *installed = incoming->installed;
    bool has_installed = false;

    for (size_t i = 0; i < installed->count; i++) {
        const struct manifest_entry *old = &installed->entries[i];
        if (is_owned_file(old) && drops(incoming, list, old)) {
            return true;
        }
        has_installed = has_installed || is_owned_file(old);
    }
    return has_installed && takes_edit(incoming, list);
}

static bool stat_dir(int root, const char *path, struct stat *out)
{
    AUTO_CLOSE int dir = files_open_dir(root, path, strlen(path));

    return dir >= 0 && fstat(dir, out) == 0;
}

/* True for a directory whose permissions this user cannot change. */
static bool is_dir_of_other(int place, const char *path)
{
    struct stat status;

    return geteuid() != 0 && stat_dir(place, path, &status) && status.st_uid != geteuid();
}

static enum walk_step stop_at_unlisted(void *list, const char *path, const struct stat *status)
{
    (void)status;

    if (strncmp(files_name(path), REPLACE_PREFIX, strlen(REPLACE_PREFIX)) == 0) {
        return WALK_SKIP;
    }
    return manifest_find(list, path) != NULL ? WALK_ON : WALK_FAIL;
}

static bool holds_host_files(const struct listing *listing, const struct manifest_entry *entry)
{
    return entry->before.type == S_IFDIR &&
           !files_walk(listing->incoming->root, entry->path, stop_at_unlisted, listing->list);
}

static bool is_open_dir(int root, const char *path)
{
    struct stat status;

    return stat_dir(root, path, &status) && !permissions_are_closed(S_IFDIR, status.st_mode);
}

/* `dir` is an entry of incoming->returning. An original does not return if the check has rendered its name again. */
static bool gets_file_back(const struct listing *listing, const struct manifest_entry *dir)
{
    const struct manifest *returning = &listing->incoming->returning;
    size_t len = strlen(dir->path);

    for (const struct manifest_entry *next = dir + 1;
         next < returning->entries + returning->count && strncmp(next->path, dir->path, len) == 0;
         next++) {
        if (next->path[len] == '/' && !manifest_owns(listing->list, next->path)) {
            return true;
        }
    }
    return false;
}

/* True if the directory was closed when it was taken over. Unknown counts as closed. */
static bool was_private(const struct incoming *incoming, const char *path)
{
    const struct takeover *takeover = &manifest_get(incoming->installed, path)->takeover;
    struct file_permissions original;

    return takeover->type == S_IFDIR &&
           (!originals_recall(incoming->store, takeover->copy, path, S_IFDIR, &original) ||
            original.type != S_IFDIR || permissions_are_closed(S_IFDIR, original.access.mode));
}

static enum walk_step stop_at_newer(void *arg, const char *path, const struct stat *status)
{
    const struct listing *listing = arg;
    enum walk_step step = stop_at_unlisted(listing->list, path, status);
    bool is_older = clock_date_ns(&status->st_ctim) < listing->incoming->taken_back_ns;

    return step == WALK_FAIL && is_older ? WALK_ON : step;
}

/* A bad version that closes a directory can shut the service out, so its rollback must open it. That exposes nothing if
 * the host has not touched its own files there since the directory was open. */
static bool takes_back_closing(const struct listing *listing, const struct manifest_entry *entry)
{
    struct listing walk = *listing;

    return listing->incoming->taken_back_ns != 0 &&
           files_walk(listing->incoming->root, entry->path, stop_at_newer, &walk);
}

/* True if the tree's permissions would let all users into a private directory that has files of the host, or gets them
 * back. git stores no permissions for a directory, so the tree's are often nobody's choice. */
static bool would_expose(const struct listing *listing, const struct manifest_entry *entry)
{
    const struct incoming *incoming = listing->incoming;
    const struct manifest_entry *back = manifest_get(&incoming->returning, entry->path);
    enum origin origin = changes_origin(incoming, entry);

    if (incoming->rules->keeps_permissions || entry->after.type != S_IFDIR ||
        !is_open_dir(incoming->source_fd, entry->path)) {
        return false;
    }
    if (origin == ORIGIN_TREE && !was_private(incoming, entry->path) &&
        takes_back_closing(listing, entry)) {
        return false;
    }
    if (back->share.is_closed && gets_file_back(listing, back)) {
        return true;
    }
    return !is_open_dir(incoming->place_fd, entry->path) && holds_host_files(listing, entry);
}

/* Returns the entry of the name's directory, or NULL at the top. */
static struct manifest_entry *find_parent(const struct manifest *list, const char *path)
{
    char parent[PATH_MAX];

    (void)files_format(parent, "%.*s", (int)files_parent_len(path), path);
    return path[0] != '\0' ? manifest_find(list, parent) : NULL;
}

static void own(const struct listing *listing, struct manifest_entry *entry)
{
    const struct incoming *incoming = listing->incoming;
    struct takeover *takeover = &entry->takeover;

    *takeover = manifest_get(incoming->installed, entry->path)->takeover;
    if (changes_origin(incoming, entry) == ORIGIN_HOST) {
        *takeover = (struct takeover){.type = entry->before.type,
                                      .serial = listing->list->versions.serial,
                                      .is_by_check = true};
        /* The original may return, and relies on these directories as they are. */
        for (struct manifest_entry *dir = entry;
             (dir = find_parent(listing->list, dir->path)) != NULL;) {
            dir->share.is_created = false;
        }
    }
    takeover->is_by_check = takeover->type != 0 &&
                            manifest_find(&incoming->names, entry->path) == NULL &&
                            (takeover->is_by_check || incoming->installed->versions.count == 0);
}

/* Gives the name back to the host, leaves it as it is, or removes it. */
static void release(const struct listing *listing, struct manifest_entry *entry)
{
    const struct incoming *incoming = listing->incoming;
    const struct manifest_entry *back = manifest_find(&incoming->returning, entry->path);
    const struct manifest_entry *parent = find_parent(listing->list, entry->path);
    bool is_hosts = changes_origin(incoming, entry) == ORIGIN_HOST && !incoming->rules->deletes;
    bool returns = back != NULL && (parent == NULL || parent->after.type == S_IFDIR);

    *entry = (struct manifest_entry){
        .path = entry->path, .ownership = OWNED_BY_HOST, .before = entry->before};
    if (returns && back->ownership == OWNED && !is_hosts) {
        entry->after = back->after;
    } else if (returns || is_hosts || holds_host_files(listing, entry)) {
        entry->after = entry->before;
    } else {
        entry->takeover = manifest_get(incoming->installed, entry->path)->takeover;
    }
}

/* Format 1 does not name its version. If no file changes, it is the one that is now being installed. */
static void continue_imported(struct manifest *list)
{
    for (size_t i = 0; i < list->count; i++) {
        if (list->entries[i].before.content != list->entries[i].after.content) {
            return;
        }
    }
    for (size_t i = 0; i < list->count; i++) {
        if (list->entries[i].takeover.serial == SERIAL_IMPORTED) {
            list->entries[i].takeover.serial = list->versions.serial;
        }
    }
}

bool changes_list(const struct incoming *incoming, const struct manifest *ignored,
                  struct manifest *out, const char **out_failed)
{
    struct listing listing = {.incoming = incoming, .ignored = ignored, .list = out};

    out->versions = incoming->installed->versions;
    takeover_note_version(&out->versions, incoming->version);
    if (!add_names(&listing)) {
        return false;
    }
    manifest_sort(out);
    for (size_t i = 0; i < out->count; i++) {
        struct manifest_entry *entry = &out->entries[i];
        if (!files_fingerprint(incoming->place_fd, entry->path, &entry->before)) {
            *out_failed = entry->path;
            return false;
        }
        bool is_wanted = entry->ownership == OWNED;
        if (is_wanted && !would_expose(&listing, entry)) {
            own(&listing, entry);
        } else {
            release(&listing, entry);
            entry->stays_closed = is_wanted;
        }
        if (entry->after.type == S_IFDIR && is_dir_of_other(incoming->place_fd, entry->path)) {
            entry->after = entry->before;
        }
    }
    if (incoming->installed->versions.count == 0) {
        continue_imported(out);
    }
    return true;
}

/* ---- words ---- */

static void describe(const struct file_permissions *before, const struct file_permissions *after,
                     struct difference *out)
{
    const struct permissions *from = &before->access;
    const struct permissions *to = &after->access;
    uint32_t bits = S_ISDIR(after->type) ? ACCESSPERMS : ALLPERMS;
    char mode[32] = "";
    char owner[64] = "";

    if (before->type != after->type) {
        (void)snprintf(out->text, sizeof out->text, "; mode %03o; owner %u:%u", to->mode, to->uid,
                       to->gid);
        return;
    }
    if (((from->mode ^ to->mode) & bits) != 0) {
        (void)snprintf(mode, sizeof mode, "; mode %03o -> %03o", from->mode & bits,
                       to->mode & bits);
    }
    if (from->uid != to->uid || from->gid != to->gid) {
        (void)snprintf(owner, sizeof owner, "; owner %u:%u -> %u:%u", from->uid, from->gid, to->uid,
                       to->gid);
    }
    bool has_same_acls =
        permissions_has_same_acl(from, to) && before->default_acl_len == after->default_acl_len &&
        memcmp(before->default_acl, after->default_acl, after->default_acl_len) == 0;
    (void)snprintf(out->text, sizeof out->text, "%s%s%s", mode, owner,
                   has_same_acls ? "" : "; another ACL");
    out->exposes = owner[0] != '\0' || permissions_widen(before, after);
}

static bool compare(const struct incoming *incoming, const struct manifest_entry *entry,
                    struct difference *out)
{
    struct file_permissions before;
    struct file_permissions after;

    *out = (struct difference){.exposes = false};
    if (entry->after.type == 0 || files_are_same(entry->before, entry->after)) {
        return true;
    }
    AUTO_CLOSE int root =
        files_open_root(entry->ownership == OWNED ? incoming->source : incoming->returning_dir);
    if (root < 0 || !files_get_permissions(root, entry->path, &after) ||
        !files_get_permissions(incoming->place_fd, entry->path, &before)) {
        return false;
    }
    describe(&before, &after, out);
    return true;
}

/* Appends a text and its NUL. */
__attribute__((format(printf, 2, 3))) static void add_line(struct buffer *out, const char *format,
                                                           ...)
{
    va_list arguments;

    va_start(arguments, format);
    AUTO_FREE char *line = xvprintf(format, arguments);
    va_end(arguments);
    buffer_append(out, line, strlen(line) + 1);
}

static bool log_copy(const struct incoming *incoming, const struct manifest_entry *entry,
                     const char *what, uint64_t copy, struct buffer *out)
{
    char saved[PATH_MAX];

    if (copy == 0) {
        return true;
    }
    if (!originals_locate(incoming->store, copy, saved)) {
        return false;
    }
    add_line(out, "%s %s%s; the host's %s is saved as %s%s",
             entry->after.type != 0 ? "replaced" : "removed", incoming->root, entry->path, what,
             saved, entry->path);
    return true;
}

/* True if the entry puts the tree's permissions in the place of the host's own. */
static bool overrides_permissions(const struct incoming *incoming,
                                  const struct manifest_entry *entry)
{
    return !incoming->rules->keeps_permissions && entry->after.type != 0 &&
           entry->ownership != OWNED_BY_HOST &&
           (entry->takeover.type != 0 || changes_origin(incoming, entry) == ORIGIN_EDIT);
}

bool changes_log(const struct incoming *incoming, const struct manifest_entry *entry, uint64_t copy,
                 struct buffer *out)
{
    enum origin origin = changes_origin(incoming, entry);
    struct difference difference;

    if (!log_copy(incoming, entry, origin == ORIGIN_EDIT ? "edit" : "original", copy, out)) {
        return false;
    }
    if (entry->after.type == 0) {
        return log_copy(incoming, entry, "original", entry->takeover.copy, out);
    }
    if (entry->ownership == OWNED_BY_HOST) {
        add_line(out, "restored the host's own %s%s", incoming->root, entry->path);
        return true;
    }
    if (!overrides_permissions(incoming, entry)) {
        return true;
    }
    if (!compare(incoming, entry, &difference)) {
        return false;
    }
    if (difference.exposes) {
        add_line(out, "warning: %s%s gets the permissions of the tree%s" PERMISSIONS_HINT,
                 incoming->root, entry->path, difference.text);
    }
    return true;
}

static const char *name_action(const struct manifest_entry *entry)
{
    if (files_are_same(entry->before, entry->after)) {
        return entry->ownership == OWNED ? "same" : "leave";
    }
    if (entry->ownership == OWNED_BY_HOST) {
        return entry->after.type != 0 ? "restore" : "remove";
    }
    if (entry->before.type == 0) {
        return "create";
    }
    return entry->before.content != entry->after.content ? "replace" : "change";
}

static bool show_entry(const struct incoming *incoming, const struct manifest_entry *entry,
                       bool has_check, struct buffer *out)
{
    static const char *const origins[] = {[ORIGIN_NONE] = "",
                                          [ORIGIN_TREE] = "",
                                          [ORIGIN_EDIT] = "; edited on this host",
                                          [ORIGIN_HOST] = "; the host's own"};
    const char *origin = origins[changes_origin(incoming, entry)];
    struct difference difference;

    if (entry->before.type == 0 && entry->after.type == 0) {
        return true;
    }
    if (has_check && manifest_get(incoming->installed, entry->path)->is_rendered) {
        add_line(out, "%-7s %s%s%s; the check decides", "render", incoming->root, entry->path,
                 origin);
        return true;
    }
    if (!compare(incoming, entry, &difference)) {
        return false;
    }
    bool warns = difference.exposes && overrides_permissions(incoming, entry);
    add_line(out, "%-7s %s%s%s%s%s", name_action(entry), incoming->root, entry->path,
             files_are_same(entry->before, entry->after) ? "" : origin, difference.text,
             warns ? PERMISSIONS_HINT : "");
    return true;
}

static enum walk_step show_unlisted(void *arg, const char *path, const struct stat *status)
{
    const struct showing *showing = arg;
    const struct incoming *incoming = showing->incoming;

    if (manifest_find(showing->list, path) != NULL) {
        return WALK_ON;
    }
    const char *why =
        incoming_excludes(incoming, path, status->st_mode & S_IFMT) ? "; excluded" : "";
    add_line(showing->out, "%-7s %s%s%s", "leave", incoming->root, path, why);
    return WALK_SKIP;
}

bool changes_show(const struct incoming *incoming, const struct manifest *list, bool has_check,
                  struct buffer *out)
{
    struct showing showing = {.incoming = incoming, .list = list, .out = out};

    for (size_t i = 0; i < list->count; i++) {
        if (!show_entry(incoming, &list->entries[i], has_check, out)) {
            return false;
        }
    }
    return incoming->top[0] != '\0' || incoming->place_fd < 0 ||
           files_walk(incoming->root, "", show_unlisted, &showing);
}
