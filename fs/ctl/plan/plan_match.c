/* SPDX-License-Identifier: Apache-2.0
 *
 * Matches past names with current nodes; see plan_match.h. There are four passes: directories, nodes that have not
 * moved, nodes that have moved, and the rest.
 *
 * Directories come first, because a directory might have been renamed. Its past children must then be looked up in the
 * matching current directory, not under their old paths. The roots of the two subtrees are matched only with each
 * other, because the restore must not change anything outside the subtrees.
 */
#include "fs/ctl/plan/plan_match.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/omap.h"

struct matching {
    const struct subtree *past;
    const struct subtree *today;
    const struct restore_user *user;
    struct restore_match *matches;
    size_t *namesakes; /* for each past name: index of the node that has this name today */
    bool *is_used; /* for each current node: whether it is matched already, or is to be replaced */
    /* keys are be64(ino) be64(index), for all current nodes except the subtree's root */
    struct omap *today_ino;
    struct omap *past_ino; /* like today_ino, for the past nodes */
    /* keys are be64(ino) be64(index), for the first matched name of each past node */
    struct omap *firsts;
};

/* ---- indexes by inode number ---- */

static enum err index_add(struct omap *map, uint64_t ino, size_t index)
{
    uint8_t key[16];

    put_be64(key, ino);
    put_be64(key + 8, index);
    return omap_put(map, key, sizeof key, "", 0);
}

/* Returns the lowest index that is stored for `ino` and is at least `from`, or SUBTREE_NONE. */
static size_t index_find(const struct omap *map, uint64_t ino, size_t from)
{
    uint8_t key[16];

    put_be64(key, ino);
    put_be64(key + 8, from);
    const struct omap_entry *entry = omap_seek(map, key, sizeof key);
    return entry != NULL && get_be64(entry->key) == ino ? get_be64(entry->key + 8) : SUBTREE_NONE;
}

static enum err index_all(struct omap *map, const struct subtree *subtree)
{
    enum err err = ERR_OK;

    for (size_t i = 1; err == ERR_OK && i < subtree->count; i++) {
        if (!subtree->nodes[i].is_unrecorded) {
            err = index_add(map, subtree->nodes[i].attr.ino, i);
        }
    }
    return err;
}

/* ---- candidates ---- */

static bool may_have_children(const struct subtree_node *node)
{
    return node->attr.kind == WIRE__KIND__KIND_DIR || node->attr.kind == WIRE__KIND__KIND_PLAIN;
}

/* Searches today's subtree for the past node's inode number. Names that are already matched are skipped. */
static size_t find_moved(const struct matching *matching, size_t index)
{
    const Wire__Attr *attr = &matching->past->nodes[index].attr;
    size_t found = index != 0 ? index_find(matching->today_ino, attr->ino, 0) : SUBTREE_NONE;

    while (found != SUBTREE_NONE &&
           (matching->is_used[found] || matching->today->nodes[found].attr.kind != attr->kind)) {
        found = index_find(matching->today_ino, attr->ino, found + 1);
    }
    return found;
}

/* True if the current node can be changed in place to match the past node. Symlink targets and device numbers cannot be
 * changed. */
static bool is_alike(const struct subtree_node *past, const struct subtree_node *today)
{
    Wire__Kind kind = past->attr.kind;

    if (kind == today->attr.kind) {
        return past->attr.rdev == today->attr.rdev &&
               (kind != WIRE__KIND__KIND_SYMLINK || past->attr.ino == today->attr.ino ||
                strcmp(past->target, today->target) == 0);
    }
    return kind <= WIRE__KIND__KIND_DIR && today->attr.kind <= WIRE__KIND__KIND_DIR &&
           subtree_is_dir(past) == subtree_is_dir(today) &&
           (may_have_children(today) || past->attr.children == 0);
}

/* True if every name (hard link) of the current node was also a name of the past node. */
static bool has_no_other_names(const struct matching *matching, size_t index,
                               const Wire__Attr *today)
{
    uint64_t ino = matching->past->nodes[index].attr.ino;
    uint64_t shared = 0;

    for (size_t i = index; today->links > 1 && i != SUBTREE_NONE;
         i = index_find(matching->past_ino, ino, i + 1)) {
        size_t namesake = matching->namesakes[i];
        shared += namesake != SUBTREE_NONE && !matching->is_used[namesake] &&
                  matching->today->nodes[namesake].attr.ino == today->ino;
    }
    return today->links <= 1 || shared == today->links;
}

/* True if the restore can reuse a different node instead of the original. The candidate is the node that has the past
 * node's name today. */
static bool is_substitute(const struct matching *matching, size_t index)
{
    const struct restore_user *user = matching->user;
    const struct subtree_node *past = &matching->past->nodes[index];
    size_t namesake = matching->namesakes[index];

    if (namesake == SUBTREE_NONE || matching->is_used[namesake]) {
        return false;
    }
    const struct subtree_node *today = &matching->today->nodes[namesake];
    /* Do not reuse a file that belongs to somebody else now if the past file belonged to the user. The user could not
     * change the owner back. This rule does not apply to root. */
    bool is_foreign = !user->is_root && !subtree_is_dir(past) && past->attr.uid == user->uid &&
                      today->attr.uid != user->uid;
    bool is_needed_elsewhere = index != 0 && may_have_children(today) &&
                               index_find(matching->past_ino, today->attr.ino, 0) != SUBTREE_NONE;
    return is_alike(past, today) && !is_foreign && !is_needed_elsewhere &&
           has_no_other_names(matching, index, &today->attr);
}

/* Matches a past name with one of today's nodes, or with none. */
static enum err record_match(struct matching *matching, size_t index, size_t today)
{
    uint64_t ino = matching->past->nodes[index].attr.ino;
    size_t first = index_find(matching->firsts, ino, 0);

    matching->matches[index].today = today;
    matching->matches[index].first = first != SUBTREE_NONE ? first : index;
    if (today != SUBTREE_NONE) {
        matching->is_used[today] = true;
    }
    return first == SUBTREE_NONE ? index_add(matching->firsts, ino, index) : ERR_OK;
}

/* ---- the passes ---- */

static enum err find_namesake(struct matching *matching, size_t index)
{
    const struct subtree_node *past = &matching->past->nodes[index];
    struct restore_match *match = &matching->matches[index];
    size_t *namesake = &matching->namesakes[index];
    enum err err = ERR_OK;

    *match = (struct restore_match){.today = SUBTREE_NONE, .first = SUBTREE_NONE};
    *namesake = index == 0 && matching->today->count != 0 ? 0 : SUBTREE_NONE;
    if (index != 0) {
        const struct restore_match *dir = &matching->matches[past->parent];
        match->is_skipped = dir->is_skipped;
        err = restore_match_child(matching->today, dir->today, past, namesake);
    }
    if (*namesake != SUBTREE_NONE && matching->today->nodes[*namesake].is_unrecorded) {
        match->is_skipped = true;
    }
    return err;
}

static enum err match_directory(struct matching *matching, size_t index)
{
    enum err err = find_namesake(matching, index);

    if (err != ERR_OK || matching->matches[index].is_skipped ||
        !may_have_children(&matching->past->nodes[index])) {
        return err;
    }
    size_t today = find_moved(matching, index);
    if (today == SUBTREE_NONE && is_substitute(matching, index)) {
        today = matching->namesakes[index];
    }
    return record_match(matching, index, today);
}

static enum err match_unmoved(struct matching *matching, size_t index)
{
    size_t namesake = matching->namesakes[index];
    bool is_unmoved =
        namesake != SUBTREE_NONE && !matching->is_used[namesake] &&
        matching->today->nodes[namesake].attr.ino == matching->past->nodes[index].attr.ino;

    return is_unmoved ? record_match(matching, index, namesake) : ERR_OK;
}

static enum err match_moved(struct matching *matching, size_t index)
{
    size_t today = find_moved(matching, index);

    return today != SUBTREE_NONE ? record_match(matching, index, today) : ERR_OK;
}

static enum err match_rest(struct matching *matching, size_t index)
{
    uint64_t ino = matching->past->nodes[index].attr.ino;
    size_t first = index_find(matching->firsts, ino, 0);
    size_t namesake = matching->namesakes[index];

    if (first == SUBTREE_NONE) {
        return record_match(matching, index,
                            is_substitute(matching, index) ? namesake : SUBTREE_NONE);
    }
    const struct subtree_node *nodes = matching->today->nodes;
    size_t node = matching->matches[first].today;
    bool is_linked = namesake != SUBTREE_NONE && node != SUBTREE_NONE &&
                     !matching->is_used[namesake] &&
                     nodes[namesake].attr.ino == nodes[node].attr.ino;
    return record_match(matching, index, is_linked ? namesake : SUBTREE_NONE);
}

static enum err run_passes(struct matching *matching)
{
    enum err (*const passes[])(struct matching *, size_t) = {match_unmoved, match_moved,
                                                             match_rest};
    const struct restore_match *matches = matching->matches;
    enum err err = index_all(matching->today_ino, matching->today);

    for (size_t i = 0; i < matching->today->count; i++) {
        matching->is_used[i] = matching->today->nodes[i].is_replaced;
    }
    if (err == ERR_OK) {
        err = index_all(matching->past_ino, matching->past);
    }
    for (size_t i = 0; err == ERR_OK && i < matching->past->count; i++) {
        err = match_directory(matching, i);
    }
    for (size_t pass = 0; pass < sizeof passes / sizeof passes[0]; pass++) {
        for (size_t i = 0; err == ERR_OK && i < matching->past->count; i++) {
            if (matches[i].first == SUBTREE_NONE && !matches[i].is_skipped) {
                err = passes[pass](matching, i);
            }
        }
    }
    return err;
}

static enum err match_all(const struct subtree *past, const struct subtree *today,
                          const struct restore_user *user, struct restore_match *out)
{
    struct matching matching = {
        .past = past,
        .today = today,
        .user = user,
        .matches = out,
        .namesakes = calloc(past->count + 1, sizeof(size_t)),
        .is_used = calloc(today->count + 1, sizeof(bool)),
        .today_ino = omap_new(),
        .past_ino = omap_new(),
        .firsts = omap_new(),
    };
    enum err err = ERR_MEMORY;

    if (matching.namesakes != NULL && matching.is_used != NULL && matching.today_ino != NULL &&
        matching.past_ino != NULL && matching.firsts != NULL) {
        err = run_passes(&matching);
    }
    free(matching.namesakes);
    free(matching.is_used);
    omap_free(matching.today_ino);
    omap_free(matching.past_ino);
    omap_free(matching.firsts);
    return err;
}

/* ---- files that somebody might have open ---- */

/* True if somebody loses access to a file, or to the contents of a directory, when `today` gets the permissions of `past`. */
static bool withdraws_access(const struct subtree_node *past, const struct subtree_node *today,
                             const struct restore_user *user)
{
    struct permissions before;
    struct permissions after;

    permissions_init(&before, today);
    permissions_init(&after, past);
    if (!user->is_root) {
        after.uid = before.uid;
    }
    return (user->is_root || before.uid == user->uid) &&
           permissions_withdraws(&before, &after, subtree_is_dir(past) ? X_OK : R_OK | W_OK);
}

static bool gets_data(const struct subtree_node *past, const struct subtree_node *today)
{
    return past->attr.kind <= WIRE__KIND__KIND_FILE && !subtree_is_dir(past) &&
           today->attr.children == 0 && past->attr.data_bytes != 0 &&
           !subtree_is_same_version(past, today);
}

/* Sets is_replaced on the matched files that must not take the past data. Sets *out_is_any if there are such files. */
static enum err mark_exposed(const struct subtree *past, struct subtree *today,
                             const struct restore_user *user, const struct restore_match *matches,
                             bool *out_is_any)
{
    bool *is_withdrawn = calloc(past->count + 1, sizeof(bool)); /* at a past name or above it */

    *out_is_any = false;
    if (is_withdrawn == NULL) {
        return ERR_MEMORY;
    }
    for (size_t i = 0; i < past->count; i++) {
        const struct subtree_node *node = &past->nodes[i];
        struct subtree_node *reused =
            matches[i].today != SUBTREE_NONE ? &today->nodes[matches[i].today] : NULL;
        is_withdrawn[i] = (i != 0 && is_withdrawn[node->parent]) ||
                          (reused != NULL && withdraws_access(node, reused, user));
        if (is_withdrawn[i] && reused != NULL && gets_data(node, reused)) {
            reused->is_replaced = true;
            *out_is_any = true;
        }
    }
    free(is_withdrawn);
    return ERR_OK;
}

enum err restore_match(const struct subtree *past, struct subtree *today,
                       const struct restore_user *user, struct restore_match *out)
{
    enum err err = ERR_OK;

    /* Each further round has fewer nodes to choose from. */
    for (bool is_any = true; err == ERR_OK && is_any;) {
        err = match_all(past, today, user, out);
        if (err == ERR_OK) {
            err = mark_exposed(past, today, user, out, &is_any);
        }
    }
    return err;
}

enum err restore_match_child(const struct subtree *today, size_t dir,
                             const struct subtree_node *past, size_t *out)
{
    char *path = NULL;

    *out = SUBTREE_NONE;
    if (dir >= today->count) {
        return ERR_OK;
    }
    if (asprintf(&path, "%s%s", today->nodes[dir].path, strrchr(past->path, '/')) < 0) {
        return ERR_MEMORY;
    }
    *out = subtree_find(today, path);
    free(path);
    return ERR_OK;
}
