/* SPDX-License-Identifier: Apache-2.0
 *
 * See put_clone.h. git answers for one work tree at a time, so each clone inside the source gets questions of its own.
 *
 * `git check-ignore` searches the whole index for each name. So it gets only the names that are not tracked.
 */
#include "fs/ctl/copy/put/put_clone.h"

#include <string.h>

#include "fs/ctl/copy/put/git.h"
#include "fs/ctl/copy/put/put_modes.h"
#include "fs/ctl/core/secrets.h"

#define HEAD_BYTES 64u /* more than each placeholder's beginning */

#define LFS_REMEDY   "run 'git lfs pull'"
#define BEGINS(text) text, sizeof(text) - 1

static const struct {
    const char *head;
    size_t len;
    const char *what;
    const char *remedy;
} placeholders[] = {
    {BEGINS("version https://git-lfs.github.com/spec/v1"), "a pointer of git-lfs", LFS_REMEDY},
    {BEGINS("version https://hawser.github.com/spec/v1"), "a pointer of git-lfs", LFS_REMEDY},
    {BEGINS("\0GITCRYPT\0"), "encrypted by git-crypt", "run 'git-crypt unlock'"},
};

/* The part of the source that one clone answers for. */
struct part {
    struct local_tree *local;
    const struct subtree *today; /* only for removals */
    const char *top;             /* as subtree_node.path */
    struct git_dir dir;
    struct omap *index; /* see git_read_index; NULL until it is needed */
};

/* The names that a refusal is about. */
struct found {
    char first[2 * PATH_MAX];
    size_t count;
};

/* Fails as the functions of git.h do. */
typedef enum err part_check(struct part *part, struct found *found);

static void note(struct found *found, const char *path)
{
    if (found->count++ == 0) {
        (void)snprintf(found->first, sizeof found->first, "%s", path + 1);
    }
}

struct more {
    char text[48];
};

static struct more more_of(const struct found *found)
{
    struct more more = {""};

    if (found->count > 1) {
        (void)snprintf(more.text, sizeof more.text, " and %zu more file%s", found->count - 1,
                       found->count > 2 ? "s" : "");
    }
    return more;
}

/* True for a node that the deploy would give to other users or to hosts. */
static bool is_published(const struct subtree_node *node)
{
    return !subtree_is_dir(node) && !secrets_is_path(node->path);
}

/* ---- the clones of the source ---- */

static bool is_clone(const struct local_tree *local, const char *path)
{
    char whole[2 * PATH_MAX];

    (void)snprintf(whole, sizeof whole, "%s%s", local->real_top, path);
    return git_is_clone(whole);
}

static enum err read_index(struct part *part)
{
    if (part->index != NULL) {
        return ERR_OK;
    }
    part->index = omap_new();
    return git_read_index(&part->dir, part->index);
}

/* Returns the path relative to the part, or NULL if it is not below it. */
static const char *name_in(const struct part *part, const char *path)
{
    size_t len = strlen(part->top);

    return strncmp(path, part->top, len) == 0 && path[len] == '/' ? path + len + 1 : NULL;
}

/* Returns NULL if git does not track the name. */
static const struct git_entry *find_entry(const struct part *part, const char *name)
{
    const struct omap_entry *entry = omap_get(part->index, name, strlen(name) + 1);

    return entry != NULL ? (const struct git_entry *)entry->value : NULL;
}

static bool check_part(struct part *part, part_check *check, struct found *found)
{
    const struct subtree *source = &part->local->subtree;
    enum err err = check(part, found);

    if (err == ERR_IO) {
        (void)ctl_fail_because(source->ctl, part->dir.path, err,
                               "cannot tell which files git ignores: %s; let 'git status' work "
                               "there, and check out each .gitignore; nothing was changed",
                               ctl_quote((const char *)part->dir.problem.data));
    } else if (err != ERR_OK) {
        (void)ctl_fail(source->ctl, source->top, err);
    }
    omap_free(part->index);
    buffer_done(&part->dir.problem);
    return err == ERR_OK;
}

/* Runs the check for the clone that has the source, and for each clone inside the source. */
static bool check_parts(struct local_tree *local, const struct subtree *today, part_check *check,
                        struct found *found)
{
    const struct subtree *source = &local->subtree;
    char path[2 * PATH_MAX];
    char above[PATH_MAX];
    bool is_fine = true;

    for (size_t i = 0; is_fine && i < source->count; i++) {
        const struct subtree_node *node = &source->nodes[i];
        if (!subtree_is_dir(node)) {
            continue;
        }
        (void)snprintf(path, sizeof path, "%s%s", local->real_top, node->path);
        struct part part = {.local = local,
                            .today = today,
                            .top = node->path,
                            .dir = {.path = path, .clone = i == 0 ? above : path}};
        if (i == 0 ? git_find_clone(path, above) : git_is_clone(path)) {
            is_fine = check_part(&part, check, found);
        }
    }
    return is_fine;
}

/* True if git can be asked about this path, which is below the part. No directory on its way is another clone, or is no
 * directory in the source. */
static bool is_untracked(const struct part *part, const char *path)
{
    const struct subtree *source = &part->local->subtree;
    size_t top_len = strlen(part->top);
    char dir[PATH_MAX];

    if (find_entry(part, path + top_len + 1) != NULL) {
        return false;
    }
    (void)snprintf(dir, sizeof dir, "%s", path);
    for (char *slash = NULL; (slash = strrchr(dir + top_len + 1, '/')) != NULL;) {
        *slash = '\0';
        const struct git_entry *entry = find_entry(part, dir + top_len + 1);
        size_t index = subtree_find(source, dir);
        if ((entry != NULL && entry->is_submodule) || is_clone(part->local, dir) ||
            (index != SUBTREE_NONE && !subtree_is_dir(&source->nodes[index]))) {
            return false;
        }
    }
    return true;
}

static bool is_file_or_clone(const struct part *part, size_t index)
{
    const struct subtree_node *node = &part->local->subtree.nodes[index];

    return subtree_is_dir(node) ? is_clone(part->local, node->path) : is_published(node);
}

/* Adds the untracked names of `subtree` that `is_asked` selects to a list of git_add_name. */
static enum err list_untracked(struct part *part, const struct subtree *subtree,
                               bool (*is_asked)(const struct part *part, size_t index),
                               struct buffer *names)
{
    for (size_t i = 1; i < subtree->count; i++) {
        const char *name = name_in(part, subtree->nodes[i].path);
        if (name == NULL || !is_asked(part, i)) {
            continue;
        }
        TRY(read_index(part));
        if (is_untracked(part, subtree->nodes[i].path)) {
            git_add_name(names, name);
        }
    }
    return ERR_OK;
}

/* Sets *out if git ignores the part as a whole. A rule for all names in the directory, such as a "*" in its own
 * .gitignore, may have exceptions. So it counts only if git tracks nothing there, and ignores each file. */
static enum err ask_if_whole(struct part *part, bool *out)
{
    AUTO(buffer_done) struct buffer names = {0};

    TRY(git_ignores_dir(&part->dir, out));
    if (*out || strcmp(part->dir.path, part->dir.clone) == 0 ||
        omap_seek(part->index, "", 0) != NULL) {
        return ERR_OK;
    }
    git_add_name(&names, ".");
    TRY(list_untracked(part, &part->local->subtree, is_file_or_clone, &names));
    return git_ignores_all(&part->dir, &names, out);
}

/* Calls `take` for each node of `subtree` that `is_asked` selects, and that git ignores.
 * A source that is ignored as a whole, such as build/, was named on purpose, so nothing in it counts. */
static enum err find_ignored(struct part *part, const struct subtree *subtree,
                             bool (*is_asked)(const struct part *part, size_t index),
                             void (*take)(struct part *part, size_t index, struct found *found),
                             struct found *found)
{
    AUTO(buffer_done) struct buffer names = {0};
    AUTO(buffer_done) struct buffer ignored = {0};
    char path[2 * PATH_MAX];
    bool is_whole = false;

    TRY(list_untracked(part, subtree, is_asked, &names));
    if (names.len != 0) {
        TRY(ask_if_whole(part, &is_whole));
    }
    if (!is_whole) {
        TRY(git_list_ignored(&part->dir, &names, &ignored));
    }
    for (size_t at = 0; at < ignored.len;) {
        const char *name = (const char *)ignored.data + at;
        (void)snprintf(path, sizeof path, "%s%s", part->top, name + strcspn(name, "/"));
        size_t index = subtree_find(subtree, path);
        if (index != SUBTREE_NONE) {
            take(part, index, found);
        }
        at += strlen(name) + 1;
    }
    return ERR_OK;
}

/* ---- the source ---- */

/* Marks the node, and everything below it. */
static void mark_ignored(struct part *part, size_t top, struct found *found)
{
    struct subtree *source = &part->local->subtree;
    (void)found;

    for (size_t i = top; i == top || (i < source->count && source->nodes[i].parent >= top); i++) {
        source->nodes[i].is_ignored = is_published(&source->nodes[i]);
    }
}

static bool is_left_out(const struct local_tree *local, const char *path, bool is_dir)
{
    return subtree_patterns_cover(local->subtree.excludes, path, is_dir) ||
           subtree_patterns_cover(local->left_out, path, is_dir);
}

/* Finds the names that a sparse checkout lacks, and marks the ignored files. */
static enum err examine_source(struct part *part, struct found *found)
{
    const struct local_tree *local = part->local;
    char path[2 * PATH_MAX];

    TRY(read_index(part));
    for (const struct omap_entry *each = omap_seek(part->index, "", 0); each != NULL;
         each = omap_next(part->index, each)) {
        const struct git_entry *entry = (const struct git_entry *)each->value;
        (void)snprintf(path, sizeof path, "%s/%s", part->top, (const char *)each->key);
        if (entry->is_sparse && subtree_find(&local->subtree, path) == SUBTREE_NONE &&
            !is_left_out(local, path, entry->is_submodule)) {
            note(found, path);
        }
    }
    if (found->count != 0) {
        return ERR_OK;
    }
    return find_ignored(part, &local->subtree, is_file_or_clone, mark_ignored, found);
}

bool put_clone_check_source(struct local_tree *local, const char *const *privates,
                            const char *const *publics)
{
    const struct subtree *source = &local->subtree;
    struct found found = {.count = 0};

    if (!check_parts(local, /* today */ NULL, examine_source, &found)) {
        return false;
    }
    if (found.count != 0) {
        (void)ctl_fail_because(
            source->ctl, source->top, ERR_INVALID,
            "this sparse checkout lacks %s%s; run 'git sparse-checkout disable', "
            "or give --exclude PATTERN to leave such files as they are; nothing was changed",
            ctl_quote(found.first), more_of(&found).text);
        return false;
    }
    for (size_t i = 1; i < source->count; i++) {
        const char *path = source->nodes[i].path;
        if (source->nodes[i].is_ignored &&
            !subtree_patterns_cover(privates, path, /* is_dir */ false) &&
            !subtree_patterns_cover(publics, path, /* is_dir */ false)) {
            note(&found, path);
        }
    }
    if (found.count != 0) {
        (void)ctl_fail_because(
            source->ctl, source->top, ERR_INVALID,
            "git ignores %s%s; give --exclude PATTERN to leave such files out, or "
            "--private or --public PATTERN to deploy them; nothing was changed",
            ctl_quote(found.first), more_of(&found).text);
    }
    return found.count == 0;
}

/* ---- removals ---- */

static bool is_private_and_removed(const struct part *part, size_t index)
{
    const struct subtree_node *node = &part->today->nodes[index];

    return is_published(node) && !node->is_unrecorded && node->target == NULL &&
           !put_modes_is_public_file(part->today, index) &&
           subtree_find(&part->local->subtree, node->path) == SUBTREE_NONE &&
           !is_left_out(part->local, node->path, /* is_dir */ false);
}

static void note_removal(struct part *part, size_t index, struct found *found)
{
    note(found, part->today->nodes[index].path);
}

static enum err examine_removals(struct part *part, struct found *found)
{
    return find_ignored(part, part->today, is_private_and_removed, note_removal, found);
}

bool put_clone_check_removals(struct local_tree *local, const struct subtree *today)
{
    struct found found = {.count = 0};

    if (!check_parts(local, today, examine_removals, &found)) {
        return false;
    }
    if (found.count != 0) {
        (void)ctl_fail_because(today->ctl, local->subtree.top, ERR_INVALID,
                               "all hosts would lose the private file %s%s, which git ignores and "
                               "this clone lacks; give "
                               "--exclude PATTERN to keep such a file, or retire it with "
                               "'quorumctl rm'; nothing was changed",
                               ctl_quote(found.first), more_of(&found).text);
    }
    return found.count == 0;
}

/* ---- placeholders ---- */

static bool check_head(const struct subtree *source, const struct subtree_node *node,
                       const struct buffer *head)
{
    for (size_t i = 0; i < sizeof placeholders / sizeof placeholders[0]; i++) {
        if (head->len >= placeholders[i].len &&
            memcmp(head->data, placeholders[i].head, placeholders[i].len) == 0) {
            (void)ctl_fail_because(
                source->ctl, source->top, ERR_INVALID,
                "%s is %s, so the hosts would not get its content; %s, or give "
                "--exclude PATTERN to leave such files as they are; nothing was changed",
                node->path[0] != '\0' ? ctl_quote(node->path + 1) : "this file",
                placeholders[i].what, placeholders[i].remedy);
            return false;
        }
    }
    return true;
}

bool put_clone_check_placeholders(struct local_tree *local)
{
    const struct subtree *source = &local->subtree;
    struct buffer head = {0};
    bool is_fine = true;

    for (size_t i = 0; is_fine && i < source->count; i++) {
        const struct subtree_node *node = &source->nodes[i];
        /* The deploy reports a file that it cannot read when it needs the data. */
        if (node->attr.kind == WIRE__KIND__KIND_FILE && node->attr.data_bytes != 0 &&
            local_tree_head(local, node, HEAD_BYTES, &head) == ERR_OK) {
            is_fine = check_head(source, node, &head);
        }
    }
    local->why = NULL;
    buffer_done(&head);
    return is_fine;
}
