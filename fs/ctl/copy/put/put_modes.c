/* SPDX-License-Identifier: Apache-2.0
 *
 * Chooses the modes of a copy, and collects its warnings. See put_modes.h.
 *
 * git stores only the x bit of a file, and so do many archives. All other bits come from the umask of whoever has cloned or
 * unpacked them, so they must not open a name that exists. An earlier version must not either, because the next deploy would
 * put its password into the open file.
 *
 * So one clone with the umask 027 would close every name for good. Its top shows that umask, and so does that of `mktemp -d`.
 * But a name in such a source may also be closed on purpose. A deploy cannot tell which, so it fails.
 *
 * A --private that matches no file is an error if it is empty, has a comma, or nearly matches a file that would become
 * public, as `*.kye` does. Any other one gives a warning.
 */
#include "fs/ctl/copy/put/put_modes.h"

#include <ctype.h>
#include <errno.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/ctl/copy/put/backup_name.h"
#include "fs/ctl/core/secrets.h"

#define EXECUTE        (S_IXUSR | S_IXGRP | S_IXOTH)
#define READ           (S_IRUSR | S_IRGRP | S_IROTH)
#define WARNINGS_SHOWN 10u /* of each kind */

static void __attribute__((format(printf, 4, 5)))
warn(struct put_modes *modes, enum put_warning kind, const char *path, const char *format, ...)
{
    char text[256];
    va_list arguments;

    if (++modes->counts[kind] > WARNINGS_SHOWN) {
        return;
    }
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    buffer_printf(&modes->warnings, "%s: %s%c",
                  ctl_quote(path[0] != '\0' ? path + 1 : modes->local->top), text, '\0');
}

/* ---- modes ---- */

bool put_modes_is_work_tree(const char *path)
{
    AUTO_FREE char *local = realpath(path, NULL);
    struct stat status;

    if (local == NULL && errno == ENOMEM) {
        memory_exhausted();
    }
    for (char *end = local != NULL ? strchr(local, '\0') : NULL; end != NULL;
         end = strrchr(local, '/')) {
        *end = '\0';
        /* In a submodule or a second work tree, .git is a file. */
        AUTO_FREE char *name = xprintf("%s/.git", local);
        if (lstat(name, &status) == 0) {
            return true;
        }
    }
    return false;
}

static bool is_private(const char *const *patterns, const char *path, bool is_dir)
{
    return !is_dir && subtree_patterns_cover(patterns, path, /* is_dir */ false);
}

/* A single file has no path below the top, so a pattern gets its name. */
bool put_modes_match(const struct subtree *subtree, const char *const *patterns, const char *path)
{
    char name[PATH_BYTES_MAX + 2];

    if (path[0] != '\0') {
        return is_private(patterns, path, /* is_dir */ false);
    }
    (void)snprintf(name, sizeof name, "/%s", basename(subtree->top));
    return is_private(patterns, name, /* is_dir */ false);
}

bool put_modes_selects_by_name(const char *pattern, const char *path)
{
    const char *name = basename(pattern);
    const struct subtree matcher = {.excludes = (const char *const[]){pattern, NULL}};

    return name[strspn(name, "*")] != '\0' && subtree_excludes(&matcher, path, /* is_dir */ false);
}

static bool is_private_file(const struct put_modes *modes, const char *path)
{
    return put_modes_match(modes->local, modes->privates, path) || secrets_is_path(path) ||
           (path[0] == '\0' && modes->is_secrets);
}

/* True if others shall not read the file with this path. `put --exclude` says nothing about that. */
static bool is_confidential(const void *arg, const char *path)
{
    const struct put_modes *modes = arg;

    return is_private_file(modes, path) ||
           (modes->withheld != NULL && omap_get(modes->withheld, path, strlen(path)) != NULL) ||
           (modes->is_deploy && subtree_excludes(modes->local, path, /* is_dir */ false));
}

struct opening {
    const struct put_modes *modes;
    const char *pattern; /* of --public */
};

static bool is_confidential_despite(const void *arg, const char *path)
{
    const struct opening *opening = arg;

    return is_confidential(opening->modes, path) &&
           put_modes_selects_by_name(opening->pattern, path);
}

/* A backup has the secrets of its original. It is closed rather than left out, because its name is only a hint. */
static bool is_closed_backup(const struct put_modes *modes, const char *path)
{
    if (path[0] == '\0' || !backup_name_is_of(path, is_confidential, modes)) {
        return false;
    }
    for (size_t i = 0; modes->publics != NULL && modes->publics[i] != NULL; i++) {
        /* A pattern such as `.env*` does not open the original, so it does not mean the backup either. */
        const struct opening opening = {modes, modes->publics[i]};
        if (put_modes_selects_by_name(opening.pattern, path) &&
            !backup_name_is_of(path, is_confidential_despite, &opening)) {
            return false;
        }
    }
    return true;
}

static bool gets_mode_600(const struct put_modes *modes, const char *path, bool is_dir)
{
    return !is_dir && (is_private_file(modes, path) || is_closed_backup(modes, path));
}

/* Returns the permission bits that a name may have if it has had these. Whoever may read a file may also execute it. */
static uint32_t allowed_after(uint32_t bits, bool was_dir, bool is_dir)
{
    return was_dir && is_dir ? bits : bits | (bits & READ) >> 2;
}

/* The umask of a clone often gives its group write permission, which is not worth a line. */
static void note_closed(struct put_modes *modes, const char *path, bool is_dir, uint32_t asked,
                        uint32_t kept)
{
    uint32_t noted = modes->is_from_git ? READ | (is_dir ? EXECUTE : 0) : ACCESSPERMS;

    if ((asked & ~kept & noted) != 0 && !gets_mode_600(modes, path, is_dir)) {
        warn(modes, PUT_STAYS_CLOSED, path,
             "it stays closed, with the mode %03o instead of %03o; only --modes opens it",
             kept & ACCESSPERMS, asked & ACCESSPERMS);
    }
}

static bool opens_further(const struct permissions *wanted, const struct permissions *old,
                          bool is_dir)
{
    return permissions_withdraws(wanted, old, R_OK | W_OK | (is_dir ? X_OK : 0));
}

/* Returns the bits with which the group and others read a name. */
static uint32_t reading_bits(bool is_dir)
{
    return (READ | (is_dir ? EXECUTE : 0)) & ~(uint32_t)S_IRWXU;
}

static bool is_closed(uint32_t mode, bool is_dir)
{
    return (~mode & reading_bits(is_dir) & S_IRWXO) != 0;
}

/* The top never closes, because a pipeline often stages its files in a directory of `mktemp -d`. */
void put_modes_repair_top(struct put_modes *modes, uint32_t local_mode,
                          struct permissions *permissions)
{
    uint32_t reading = reading_bits(/* is_dir */ true);

    if (modes->is_limited) {
        return;
    }
    if ((local_mode & ~permissions->mode & reading) != 0) {
        permissions_chmod(permissions, permissions->mode | (local_mode & reading));
    }
    if ((permissions->mode & ~local_mode & reading) != 0) {
        warn(modes, PUT_STAYS_OPEN, "",
             "the target stays open, with the mode %03o instead of %03o; only chmod in a mount "
             "closes it",
             permissions->mode & ACCESSPERMS, local_mode & ACCESSPERMS);
    }
}

static void note_kept_owner(struct put_modes *modes, const char *path,
                            const struct permissions *old, const struct permissions *permissions)
{
    warn(modes, PUT_STAYS_CLOSED, path,
         "it stays closed, with the owner %u:%u instead of %u:%u; only --modes opens it", old->uid,
         old->gid, permissions->uid, permissions->gid);
}

/* Another owner or group would be a new reader, and a service that reads a closed name as its owner would lose it. */
void put_modes_limit_owners(struct put_modes *modes, const char *path, bool is_dir,
                            const struct permissions *old, struct permissions *permissions)
{
    if (!modes->is_limited || old == NULL ||
        (permissions->uid == old->uid && permissions->gid == old->gid) ||
        !permissions_withdraws(permissions, old, R_OK | (is_dir ? X_OK : 0))) {
        return;
    }
    note_kept_owner(modes, path, old, permissions);
    (void)permissions_change_group(permissions, old->gid);
    permissions->uid = old->uid;
}

void put_modes_limit(struct put_modes *modes, const char *path, bool is_dir,
                     const struct permissions *old, struct permissions *permissions)
{
    if (!modes->is_limited) {
        return;
    }
    if (old == NULL) {
        if (modes->is_from_git) {
            permissions_chmod(permissions, permissions->mode & ~(uint32_t)(S_IWGRP | S_IWOTH));
        }
        return;
    }
    uint32_t asked = permissions_class_bits(permissions);
    uint32_t bits = asked & allowed_after(permissions_class_bits(old), is_dir, is_dir);
    /* A directory that loses its sticky bit lets more users remove names. */
    uint32_t special = old->mode & ~(uint32_t)ACCESSPERMS & (is_dir ? ALLPERMS : permissions->mode);
    struct permissions copied = *permissions;

    copied.uid = old->uid;
    copied.gid = old->gid;
    bool has_own_acl = permissions_has_acl(permissions) && !modes->is_from_git;
    if (has_own_acl && bits == asked && !opens_further(&copied, old, is_dir)) {
        permissions->mode = (permissions->mode & ACCESSPERMS) | special;
        return;
    }
    if (has_own_acl) {
        warn(modes, PUT_STAYS_CLOSED, path,
             "it stays closed, without the ACL of the source; only --modes opens it");
    } else {
        note_closed(modes, path, is_dir, asked, bits);
    }
    permissions_set_mode(permissions, bits | special);
}

/* Returns the node that has this name in the version, unless it is a link or no part of the version. Else returns NULL. */
static const struct subtree_node *find_namesake(const struct subtree *version, const char *path)
{
    size_t index = version != NULL ? subtree_find(version, path) : SUBTREE_NONE;
    const struct subtree_node *node = index != SUBTREE_NONE ? &version->nodes[index] : NULL;

    return node != NULL && node->target == NULL && !node->is_unrecorded ? node : NULL;
}

/* Takes from the group and from others what `namesake` denies them. That may be NULL. */
static void close_like(struct put_modes *modes, const struct subtree_node *namesake, bool is_dir,
                       struct permissions *permissions)
{
    if (namesake == NULL) {
        return;
    }
    uint32_t allowed =
        S_IRWXU | allowed_after(subtree_shown_mode(namesake), subtree_is_dir(namesake), is_dir);
    note_closed(modes, namesake->path, is_dir, permissions->mode, permissions->mode & allowed);
    permissions_chmod(permissions, permissions->mode & allowed);
}

void put_modes_keep_closed(struct put_modes *modes, const struct subtree *today, const char *path,
                           bool is_dir, struct permissions *permissions)
{
    if (!modes->is_limited) {
        return;
    }
    const struct subtree_node *replaced = find_namesake(today, path);
    if (replaced != NULL && subtree_is_dir(replaced) != is_dir) {
        close_like(modes, replaced, is_dir, permissions);
    }
    close_like(modes, find_namesake(modes->unfinished, path), is_dir, permissions);
}

void put_modes_hide(struct put_modes *modes, const char *path, bool is_dir,
                    struct permissions *permissions)
{
    if (!gets_mode_600(modes, path, is_dir)) {
        return;
    }
    permissions_set_mode(permissions, S_IRUSR | S_IWUSR);
    if (!is_private_file(modes, path)) {
        warn(modes, PUT_CLOSES_BACKUP, path,
             "it gets the mode 600, because it is named like a backup of a private or excluded "
             "file; %s",
             modes->is_deploy ? "remove it, or name it with --exclude, --private or --public"
                              : "remove it from the source, or name it with --exclude");
    }
}

/* ---- warnings ---- */

static void examine_mode(struct put_modes *modes, const char *path, bool is_dir,
                         const struct permissions *old, const struct permissions *wanted)
{
    uint32_t before = old->mode & ACCESSPERMS;
    uint32_t after = wanted->mode & ACCESSPERMS;
    /* git stores whether a file is a program. */
    uint32_t meant = !is_dir && (after & S_IXUSR) == 0 ? EXECUTE : 0;

    if (!modes->is_limited || gets_mode_600(modes, path, is_dir)) {
        return;
    }
    if ((before & ~after & ~meant) != 0) {
        warn(modes, PUT_NARROWS, path,
             "its mode narrows from %03o to %03o; only --modes widens it again", before, after);
    }
}

/* Notes a name that the umask of a closed source may have closed. A single file that begins closed, such as a key, was named on
 * purpose, and no directory tells of a umask. */
static void examine_closing(struct put_modes *modes, const char *path, bool is_dir,
                            uint32_t local_mode, const struct permissions *old,
                            const struct permissions *wanted)
{
    bool has_dir = modes->top.kind == WIRE__KIND__KIND_DIR;
    bool is_meant =
        gets_mode_600(modes, path, is_dir) || subtree_patterns_cover(modes->privates, path, is_dir);
    bool closes = old != NULL && (old->mode & ~wanted->mode & reading_bits(is_dir)) != 0;
    bool begins_closed = old == NULL && has_dir && is_closed(local_mode, is_dir);

    if (!modes->is_limited || is_meant || !is_closed(modes->top.mode, has_dir)) {
        return;
    }
    if ((closes || begins_closed) && modes->closed_count++ == 0) {
        modes->first_closed = path;
    }
}

/* The owner of the whole directory says only who has made it. */
static void examine_owners(struct put_modes *modes, const char *path, const Wire__Attr *local,
                           const struct permissions *wanted)
{
    const Wire__Attr *top = &modes->top;
    uint32_t others = wanted->mode & S_IRWXO;

    if (local->gid != wanted->gid && (wanted->mode >> 3 & S_IRWXO & ~others) != 0) {
        warn(modes, PUT_DROPS_GROUP, path,
             "the local file gives access to the group %u, but the deployed file gets the group "
             "%u; set 'owner = USER:GROUP' in the hosts' watch files, or with 'permissions = tree' "
             "use chgrp in a mount",
             local->gid, wanted->gid);
    }
    if (local->uid != wanted->uid && (others & S_IROTH) == 0 && local->uid != top->uid) {
        warn(modes, PUT_DROPS_OWNER, path,
             "the local file belongs to the user %u, but the deployed file gets the owner %u; set "
             "'owner = USER' in the hosts' watch files, or with 'permissions = tree' use chown in "
             "a mount",
             local->uid, wanted->uid);
    }
}

/* True if the relative target of the link at `path` leads above the top. */
static bool leaves_top(const char *path, const char *target)
{
    size_t depth = 0; /* of the link's directory */

    for (const char *slash = strchr(path, '/');
         slash != NULL && (slash = strchr(slash + 1, '/')) != NULL;) {
        depth++;
    }
    for (const char *name = target; target[0] != '/' && *name != '\0'; name += strspn(name, "/")) {
        size_t len = strcspn(name, "/");
        bool goes_up = len == 2 && strncmp(name, "..", len) == 0;
        if (goes_up && depth == 0) {
            return true;
        }
        if (goes_up) {
            depth--;
        } else if (len != 1 || name[0] != '.') {
            depth++;
        }
        name += len;
    }
    return false;
}

void put_modes_examine(struct put_modes *modes, const struct subtree_node *node,
                       const Wire__Attr *local, const struct permissions *old,
                       const struct permissions *wanted)
{
    if (node->target != NULL) {
        if (modes->is_deploy && leaves_top(node->path, node->target)) {
            warn(modes, PUT_LINK_LEAVES, node->path,
                 "this relative link leaves the directory, so the hosts might lack its target");
        }
        return;
    }
    if (old != NULL) {
        examine_mode(modes, node->path, subtree_is_dir(node), old, wanted);
    }
    if (!modes->is_deploy) {
        return;
    }
    if (node->path[0] == '\0') {
        modes->top = *local;
    }
    examine_closing(modes, node->path, subtree_is_dir(node), local->mode, old, wanted);
    /* A node that exists keeps its owner and group, so nobody loses anything. */
    if (old == NULL) {
        examine_owners(modes, node->path, local, wanted);
    }
}

bool put_modes_check_closings(const struct put_modes *modes)
{
    const struct subtree *source = modes->local;
    char others[48] = "";

    if (modes->closed_count == 0) {
        return true;
    }
    if (modes->closed_count > 1) {
        (void)snprintf(others, sizeof others, " and %zu more name%s", modes->closed_count - 1,
                       modes->closed_count > 2 ? "s" : "");
    }
    (void)ctl_fail_because(
        source->ctl, source->top, ERR_INVALID,
        "the source is closed to others (mode %03o), as after a umask or mktemp, so %s%s would be "
        "closed "
        "on all hosts; open with chmod what all may read, and give --private PATTERN for "
        "secrets, or give --modes to copy the modes as they are; nothing was changed",
        modes->top.mode & ACCESSPERMS,
        ctl_quote(modes->first_closed[0] != '\0' ? modes->first_closed + 1 : "the path itself"),
        others);
    return false;
}

static bool hides_a_file(const struct subtree *local, const char *pattern)
{
    const char *const patterns[] = {pattern, NULL};

    for (size_t i = 0; i < local->count; i++) {
        if (!subtree_is_dir(&local->nodes[i]) &&
            put_modes_match(local, patterns, local->nodes[i].path)) {
            return true;
        }
    }
    return false;
}

bool put_modes_check_privates(const struct put_modes *modes)
{
    for (size_t i = 0; modes->privates != NULL && modes->privates[i] != NULL; i++) {
        const char *pattern = modes->privates[i];
        if (pattern[0] == '\0') {
            (void)ctl_fail_because(
                modes->local->ctl, modes->local->top, ERR_INVALID,
                "--private has an empty pattern, which protects no file; is a variable unset?");
            return false;
        }
        if (strchr(pattern, ',') != NULL && !hides_a_file(modes->local, pattern)) {
            (void)ctl_fail_because(modes->local->ctl, modes->local->top, ERR_INVALID,
                                   "--private '%s' matches no file; a comma separates nothing, so "
                                   "give --private once for each pattern",
                                   ctl_quote(pattern));
            return false;
        }
    }
    return true;
}

const char *put_modes_find_unmatched(const struct subtree *wanted, const char *const *privates)
{
    for (size_t i = 0; privates != NULL && privates[i] != NULL; i++) {
        if (!hides_a_file(wanted, privates[i])) {
            return privates[i];
        }
    }
    return NULL;
}

/* ---- mistyped patterns ---- */

/* Sets `out` to the text in lower case, and without quotes, which a variable of a pipeline passes on. */
static void simplify(const char *text, char out[static PATH_BYTES_MAX + 1])
{
    size_t len = 0;

    for (; *text != '\0' && len < PATH_BYTES_MAX; text++) {
        if (strchr("'\"", *text) == NULL) {
            out[len++] = (char)tolower((unsigned char)*text);
        }
    }
    out[len] = '\0';
}

/* True if one text is the other with one more letter. */
static bool differ_by_a_letter(const char *a, size_t a_len, const char *b, size_t b_len)
{
    const char *longer = a_len > b_len ? a : b;
    const char *shorter = a_len > b_len ? b : a;
    size_t len = MIN(a_len, b_len);
    size_t same = 0;

    while (same < len && longer[same] == shorter[same]) {
        same++;
    }
    return MAX(a_len, b_len) == len + 1 && isalpha((unsigned char)longer[same]) &&
           memcmp(longer + same + 1, shorter + same, len - same) == 0;
}

/* True if the pattern has no wildcard, and names `path` or a directory above it, except for one missing or added letter. */
static bool is_misspelt(const char *pattern, const char *path)
{
    pattern += strspn(pattern, "/");
    path += strspn(path, "/");
    size_t len = strlen(pattern);
    len -= len != 0 && pattern[len - 1] == '/';
    for (size_t end = strlen(path); end != 0 && strpbrk(pattern, "*?[") == NULL; end--) {
        if ((path[end] == '\0' || path[end] == '/') &&
            differ_by_a_letter(pattern, len, path, end)) {
            return true;
        }
    }
    return false;
}

/* Only case, quotes, two swapped letters, missing leading directories and is_misspelt count. A pattern with another letter may
 * be meant, as *.crt beside ca.crl. */
static bool nearly_matches(const char *given_pattern, const char *given_path)
{
    char pattern[PATH_BYTES_MAX + 1];
    char path[PATH_BYTES_MAX + 1];
    const char *const patterns[] = {pattern, NULL};

    simplify(given_pattern, pattern);
    simplify(given_path, path);
    bool is_found = false;
    for (const char *rest = path; !is_found && rest != NULL; rest = strchr(rest + 1, '/')) {
        is_found = is_private(patterns, rest, /* is_dir */ false) || is_misspelt(pattern, rest);
    }
    for (char *at = pattern; !is_found && *at != '\0'; at++) {
        const char pair[] = {at[0], at[1]};
        if (isalpha((unsigned char)pair[0]) && isalpha((unsigned char)pair[1])) {
            at[0] = pair[1];
            at[1] = pair[0];
            is_found = is_private(patterns, path, /* is_dir */ false);
            memcpy(at, pair, sizeof pair);
        }
    }
    return is_found;
}

bool put_modes_is_public_file(const struct subtree *subtree, size_t index)
{
    if (index == SUBTREE_NONE) {
        return false;
    }
    const struct subtree_node *node = &subtree->nodes[index];
    for (size_t i = node->parent; i != SUBTREE_NONE; i = subtree->nodes[i].parent) {
        if ((subtree_shown_mode(&subtree->nodes[i]) & S_IXOTH) == 0) {
            return false;
        }
    }
    return !subtree_is_dir(node) && node->target == NULL && (node->attr.mode & S_IROTH) != 0;
}

/* Returns the name of a file that becomes public, and that the pattern nearly matches, or NULL. */
static const char *find_missed(const struct subtree *wanted, const struct subtree *today,
                               const char *pattern)
{
    char slashed[PATH_BYTES_MAX + 2];

    for (size_t i = 0; i < wanted->count; i++) {
        const char *path = wanted->nodes[i].path;
        if (!put_modes_is_public_file(wanted, i) ||
            put_modes_is_public_file(today, subtree_find(today, path))) {
            continue;
        }
        const char *name = i != 0 ? path + 1 : basename(wanted->top);
        (void)snprintf(slashed, sizeof slashed, "/%s", name);
        if (nearly_matches(pattern, slashed)) {
            return name;
        }
    }
    return NULL;
}

bool put_modes_check_typos(const struct put_modes *modes, const struct subtree *today)
{
    const struct subtree *wanted = modes->local;

    for (size_t i = 0; modes->privates != NULL && modes->privates[i] != NULL; i++) {
        const char *pattern = modes->privates[i];
        const char *missed =
            hides_a_file(wanted, pattern) ? NULL : find_missed(wanted, today, pattern);
        if (missed != NULL) {
            (void)ctl_fail_because(wanted->ctl, wanted->top, ERR_INVALID,
                                   "--private '%s' matches no file, but nearly matches %s, which "
                                   "all could then read; correct or remove the pattern",
                                   ctl_quote(pattern), ctl_quote(missed));
            return false;
        }
    }
    return true;
}

/* ---- the output ---- */

void put_modes_print(const struct put_modes *modes)
{
    static const char *const kinds[PUT_WARNINGS] = {[PUT_STAYS_CLOSED] = "names stay closed",
                                                    [PUT_STAYS_OPEN] = "names stay open",
                                                    [PUT_NARROWS] = "modes narrow",
                                                    [PUT_CLOSES_BACKUP] = "backups are closed",
                                                    [PUT_DROPS_GROUP] = "files lose their group",
                                                    [PUT_DROPS_OWNER] = "files lose their owner",
                                                    [PUT_LINK_LEAVES] =
                                                        "links leave the directory"};

    for (size_t at = 0; at < modes->warnings.len;) {
        const char *text = (const char *)modes->warnings.data + at;
        message_warn("%s", text);
        at += strlen(text) + 1;
    }
    for (size_t i = 0; i < PUT_WARNINGS; i++) {
        if (modes->counts[i] > WARNINGS_SHOWN) {
            message_warn("%zu more %s", modes->counts[i] - WARNINGS_SHOWN, kinds[i]);
        }
    }
    for (size_t i = 0; modes->privates != NULL && modes->privates[i] != NULL; i++) {
        if (!hides_a_file(modes->local, modes->privates[i])) {
            message_warn("--private '%s' matches no file", ctl_quote(modes->privates[i]));
        }
    }
}

void put_modes_clear(struct put_modes *modes)
{
    modes->closed_count = 0;
    memset(modes->counts, 0, sizeof modes->counts);
    buffer_done(&modes->warnings);
    modes->warnings = (struct buffer){0};
}

/* ---- an earlier version ---- */

/* The hard links of a file share its permissions, and a plan takes those from any of them. */
static void set_earlier(struct subtree *earlier, size_t index,
                        const struct permissions *permissions)
{
    const Wire__Attr *attr = &earlier->nodes[index].attr;
    bool has_links = attr->links > 1 && !subtree_is_dir(&earlier->nodes[index]);
    size_t end = has_links ? earlier->count : index + 1;
    size_t acl_len = permissions_has_acl(permissions) ? permissions->acl_len : 0;

    for (size_t i = has_links ? 0 : index; i < end; i++) {
        struct subtree_node *node = &earlier->nodes[i];
        if (node->attr.ino == attr->ino) {
            node->attr.mode = permissions->mode;
            node->attr.uid = permissions->uid;
            node->attr.gid = permissions->gid;
            buffer_clear(&node->acl);
            buffer_append(&node->acl, permissions->acl, acl_len);
        }
    }
}

/* An earlier owner or group could open the name as well as an earlier mode, so it then keeps those of today. */
static void limit_by_current(struct put_modes *modes, const struct subtree_node *current,
                             struct permissions *then)
{
    const struct buffer no_acl = {0};
    bool is_dir = subtree_is_dir(current);
    struct permissions now;

    permissions_init(&now, current);
    bool has_other_owner = then->uid != now.uid || then->gid != now.gid;
    if (has_other_owner && opens_further(then, &now, is_dir)) {
        note_kept_owner(modes, current->path, &now, then);
        then->uid = now.uid;
        then->gid = now.gid;
    }
    put_modes_limit(modes, current->path, is_dir, &now, then);
    if (opens_further(then, &now, is_dir)) { /* Today's ACL shuts somebody out. */
        put_modes_note_kept(modes, current->path, "ACL");
        permissions_merge(then, &now, &no_acl);
    }
}

void put_modes_choose_earlier(struct put_modes *modes, struct subtree *earlier,
                              const struct subtree *today)
{
    struct permissions then;
    struct permissions chosen;

    for (size_t i = 0; i < earlier->count; i++) {
        const struct subtree_node *node = &earlier->nodes[i];
        const struct subtree_node *current = find_namesake(today, node->path);
        bool is_dir = subtree_is_dir(node);
        if (node->target != NULL) {
            continue;
        }
        permissions_init(&then, node);
        chosen = then;
        if (modes->is_limited && current != NULL && subtree_is_dir(current) == is_dir) {
            limit_by_current(modes, current, &chosen);
        }
        put_modes_keep_closed(modes, today, node->path, is_dir, &chosen);
        put_modes_hide(modes, node->path, is_dir, &chosen);
        if (chosen.mode != then.mode || chosen.uid != then.uid || chosen.gid != then.gid ||
            !permissions_has_same_acl(&chosen, &then)) {
            set_earlier(earlier, i, &chosen);
        }
    }
}

void put_modes_note_kept(struct put_modes *modes, const char *path, const char *acl)
{
    warn(modes, PUT_STAYS_CLOSED, path, "it stays closed, with its %s; only --modes opens it", acl);
}
