/* SPDX-License-Identifier: Apache-2.0
 *
 * Matches wanted names with current nodes; see plan_match.h. There are four passes: directories, nodes that have not
 * moved, nodes that have moved, and the rest.
 *
 * Directories come first, because a directory might have been renamed. Its wanted children must then be looked up in the
 * matching current directory, not under their old paths. The roots of the two subtrees are matched only with each
 * other, because the plan must not change anything outside the subtrees.
 */
#include "fs/ctl/copy/plan/plan_match.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/omap.h"

struct matching {
    const struct subtree *wanted;
    const struct subtree *current;
    const struct plan_user *user;
    const size_t *pins; /* for each wanted name: the directory that stays there, or SUBTREE_NONE */
    struct plan_match *matches;
    size_t *namesakes; /* for each wanted name: index of the node that has this name now */
    bool *is_used; /* for each current node: whether it is matched already, or is to be replaced */
    /* keys are be64(ino) be64(index), for all current nodes except the subtree's root */
    struct omap *current_ino;
    struct omap *wanted_ino; /* like current_ino, for the wanted nodes */
    /* keys are be64(ino) be64(index), for the first matched name of each wanted node */
    struct omap *firsts;
};

/* ---- indexes by inode number ---- */

static void index_add(struct omap *map, uint64_t ino, size_t index)
{
    uint8_t key[16];

    put_be64(key, ino);
    put_be64(key + 8, index);
    omap_put(map, key, sizeof key, "", 0);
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

static void index_all(struct omap *map, const struct subtree *subtree)
{
    for (size_t i = 1; i < subtree->count; i++) {
        if (!subtree->nodes[i].is_unrecorded) {
            index_add(map, subtree->nodes[i].attr.ino, i);
        }
    }
}

/* ---- candidates ---- */

static bool may_have_children(const struct subtree_node *node)
{
    return node->attr.kind == WIRE__KIND__KIND_DIR || node->attr.kind == WIRE__KIND__KIND_PLAIN;
}

/* Searches the current subtree for the wanted node's inode number. Names that are already matched are skipped. */
static size_t find_moved(const struct matching *matching, size_t index)
{
    const Wire__Attr *attr = &matching->wanted->nodes[index].attr;
    size_t found = index != 0 ? index_find(matching->current_ino, attr->ino, 0) : SUBTREE_NONE;

    while (found != SUBTREE_NONE &&
           (matching->is_used[found] || matching->current->nodes[found].attr.kind != attr->kind)) {
        found = index_find(matching->current_ino, attr->ino, found + 1);
    }
    return found;
}

/* True if the current node can be changed in place to match the wanted node. Symlink targets and device numbers cannot be
 * changed. */
static bool is_alike(const struct subtree_node *wanted, const struct subtree_node *current)
{
    Wire__Kind kind = wanted->attr.kind;

    if (kind == current->attr.kind) {
        return wanted->attr.rdev == current->attr.rdev &&
               (kind != WIRE__KIND__KIND_SYMLINK || wanted->attr.ino == current->attr.ino ||
                strcmp(wanted->target, current->target) == 0);
    }
    return kind <= WIRE__KIND__KIND_DIR && current->attr.kind <= WIRE__KIND__KIND_DIR &&
           subtree_is_dir(wanted) == subtree_is_dir(current) &&
           (may_have_children(current) || wanted->attr.children == 0);
}

/* True if every name (hard link) of the current node was also a name of the wanted node. */
static bool has_no_other_names(const struct matching *matching, size_t index,
                               const Wire__Attr *current)
{
    uint64_t ino = matching->wanted->nodes[index].attr.ino;
    uint64_t shared = 0;

    for (size_t i = index; current->links > 1 && i != SUBTREE_NONE;
         i = index_find(matching->wanted_ino, ino, i + 1)) {
        size_t namesake = matching->namesakes[i];
        shared += namesake != SUBTREE_NONE && !matching->is_used[namesake] &&
                  matching->current->nodes[namesake].attr.ino == current->ino;
    }
    return current->links <= 1 || shared == current->links;
}

/* True if the plan can reuse a different node instead of the original. The candidate is the node that has the wanted
 * node's name now. */
static bool is_substitute(const struct matching *matching, size_t index)
{
    const struct plan_user *user = matching->user;
    const struct subtree_node *wanted = &matching->wanted->nodes[index];
    size_t namesake = matching->namesakes[index];

    if (namesake == SUBTREE_NONE || matching->is_used[namesake]) {
        return false;
    }
    const struct subtree_node *current = &matching->current->nodes[namesake];
    /* Do not reuse a file that belongs to somebody else now if the wanted file belonged to the user. The user could not
     * change the owner back. This rule does not apply to root. */
    bool is_foreign = !user->is_root && !subtree_is_dir(wanted) && wanted->attr.uid == user->uid &&
                      current->attr.uid != user->uid;
    bool is_needed_elsewhere =
        index != 0 && may_have_children(current) &&
        index_find(matching->wanted_ino, current->attr.ino, 0) != SUBTREE_NONE;
    return is_alike(wanted, current) && !is_foreign && !is_needed_elsewhere &&
           has_no_other_names(matching, index, &current->attr);
}

/* Matches a wanted name with one of the current nodes, or with none. */
static void record_match(struct matching *matching, size_t index, size_t current)
{
    uint64_t ino = matching->wanted->nodes[index].attr.ino;
    size_t first = index_find(matching->firsts, ino, 0);

    matching->matches[index].current = current;
    matching->matches[index].first = first != SUBTREE_NONE ? first : index;
    if (current != SUBTREE_NONE) {
        matching->is_used[current] = true;
    }
    if (first == SUBTREE_NONE) {
        index_add(matching->firsts, ino, index);
    }
}

/* ---- the passes ---- */

static void find_namesake(struct matching *matching, size_t index)
{
    const struct subtree_node *wanted = &matching->wanted->nodes[index];
    struct plan_match *match = &matching->matches[index];
    size_t *namesake = &matching->namesakes[index];

    *match = (struct plan_match){.current = SUBTREE_NONE, .first = SUBTREE_NONE};
    *namesake = index == 0 && matching->current->count != 0 ? 0 : SUBTREE_NONE;
    if (index != 0) {
        const struct plan_match *dir = &matching->matches[wanted->parent];
        match->is_skipped = dir->is_skipped;
        *namesake = plan_match_child(matching->current, dir->current, wanted);
    }
    if (*namesake != SUBTREE_NONE && matching->current->nodes[*namesake].is_unrecorded) {
        match->is_skipped = true;
    }
}

static void match_directory(struct matching *matching, size_t index)
{
    find_namesake(matching, index);
    if (matching->matches[index].is_skipped ||
        !may_have_children(&matching->wanted->nodes[index])) {
        return;
    }
    if (matching->pins[index] != SUBTREE_NONE) {
        record_match(matching, index, matching->pins[index]);
        return;
    }
    size_t current = find_moved(matching, index);
    if (current == SUBTREE_NONE && is_substitute(matching, index)) {
        current = matching->namesakes[index];
    }
    record_match(matching, index, current);
}

static void match_unmoved(struct matching *matching, size_t index)
{
    size_t namesake = matching->namesakes[index];
    bool is_unmoved =
        namesake != SUBTREE_NONE && !matching->is_used[namesake] &&
        matching->current->nodes[namesake].attr.ino == matching->wanted->nodes[index].attr.ino;

    if (is_unmoved) {
        record_match(matching, index, namesake);
    }
}

static void match_moved(struct matching *matching, size_t index)
{
    size_t current = find_moved(matching, index);

    if (current != SUBTREE_NONE) {
        record_match(matching, index, current);
    }
}

static void match_rest(struct matching *matching, size_t index)
{
    uint64_t ino = matching->wanted->nodes[index].attr.ino;
    size_t first = index_find(matching->firsts, ino, 0);
    size_t namesake = matching->namesakes[index];

    if (first == SUBTREE_NONE) {
        record_match(matching, index, is_substitute(matching, index) ? namesake : SUBTREE_NONE);
        return;
    }
    const struct subtree_node *nodes = matching->current->nodes;
    size_t node = matching->matches[first].current;
    bool is_linked = namesake != SUBTREE_NONE && node != SUBTREE_NONE &&
                     !matching->is_used[namesake] &&
                     nodes[namesake].attr.ino == nodes[node].attr.ino;
    record_match(matching, index, is_linked ? namesake : SUBTREE_NONE);
}

static void run_passes(struct matching *matching)
{
    void (*const passes[])(struct matching *, size_t) = {match_unmoved, match_moved, match_rest};
    const struct plan_match *matches = matching->matches;

    index_all(matching->current_ino, matching->current);
    for (size_t i = 0; i < matching->current->count; i++) {
        matching->is_used[i] = matching->current->nodes[i].is_replaced;
    }
    for (size_t i = 0; i < matching->wanted->count; i++) {
        if (matching->pins[i] != SUBTREE_NONE) {
            matching->is_used[matching->pins[i]] = true;
        }
    }
    index_all(matching->wanted_ino, matching->wanted);
    for (size_t i = 0; i < matching->wanted->count; i++) {
        match_directory(matching, i);
    }
    for (size_t pass = 0; pass < sizeof passes / sizeof passes[0]; pass++) {
        for (size_t i = 0; i < matching->wanted->count; i++) {
            if (matches[i].first == SUBTREE_NONE && !matches[i].is_skipped) {
                passes[pass](matching, i);
            }
        }
    }
}

static void match_all(const struct subtree *wanted, const struct subtree *current,
                      const struct plan_user *user, const size_t *pins, struct plan_match *out)
{
    struct matching matching = {
        .wanted = wanted,
        .current = current,
        .user = user,
        .pins = pins,
        .matches = out,
        .namesakes = xcalloc(wanted->count + 1, sizeof(size_t)),
        .is_used = xcalloc(current->count + 1, sizeof(bool)),
        .current_ino = omap_new(),
        .wanted_ino = omap_new(),
        .firsts = omap_new(),
    };

    run_passes(&matching);
    free(matching.namesakes);
    free(matching.is_used);
    omap_free(matching.current_ino);
    omap_free(matching.wanted_ino);
    omap_free(matching.firsts);
}

/* ---- directories that stay ---- */

/* Moving a directory away would tell ZooKeeper clients that its files are deleted. So a directory stays if the plan only
 * edits a file below it, and the files move instead. */

bool plan_match_is_edit(const struct subtree_node *wanted, const struct subtree_node *old)
{
    return !old->is_unrecorded && !subtree_is_dir(wanted) && wanted->attr.children == 0 &&
           old->attr.children == 0 &&
           (!subtree_is_dir(old) || (subtree_is_blank(old) && old->is_replaced));
}

/* Collects the directories that hold unrecorded nodes. Those move only together with their directory. */
static void index_holders(const struct subtree *current, struct omap *out)
{
    for (size_t i = 0; i < current->count; i++) {
        size_t at = current->nodes[i].is_unrecorded ? current->nodes[i].parent : SUBTREE_NONE;
        while (at != SUBTREE_NONE &&
               index_find(out, current->nodes[at].attr.ino, 0) == SUBTREE_NONE) {
            index_add(out, current->nodes[at].attr.ino, at);
            at = current->nodes[at].parent;
        }
    }
}

static bool may_stay(const struct subtree_node *wanted, const struct subtree_node *dir,
                     const struct plan_user *user, const struct omap *holders)
{
    if (dir->is_unrecorded || !subtree_is_dir(wanted) || !subtree_is_dir(dir)) {
        return false;
    }
    return wanted->attr.ino == dir->attr.ino ||
           ((user->is_root || (dir->attr.uid == user->uid && wanted->attr.uid == user->uid)) &&
            index_find(holders, wanted->attr.ino, 0) == SUBTREE_NONE &&
            index_find(holders, dir->attr.ino, 0) == SUBTREE_NONE);
}

/* Sets the elements of `pins` for the directories that stay. */
static void find_pins(const struct subtree *wanted, const struct subtree *current,
                      const struct plan_user *user, size_t *pins)
{
    AUTO_FREE size_t *candidates = xcalloc(wanted->count + 1, sizeof(size_t));
    struct omap *holders = omap_new();

    index_holders(current, holders);
    for (size_t i = 1; i < wanted->count; i++) {
        const struct subtree_node *node = &wanted->nodes[i];
        size_t found = candidates[node->parent] != SUBTREE_NONE ? subtree_find(current, node->path)
                                                                : SUBTREE_NONE;
        candidates[i] = SUBTREE_NONE;
        if (found != SUBTREE_NONE && may_stay(node, &current->nodes[found], user, holders)) {
            candidates[i] = found;
        } else if (found != SUBTREE_NONE && plan_match_is_edit(node, &current->nodes[found])) {
            for (size_t at = node->parent; at != 0; at = wanted->nodes[at].parent) {
                pins[at] = candidates[at];
            }
        }
    }
    omap_free(holders);
}

/* ---- files that somebody might have open ---- */

/* True if somebody loses access to a file, or to the contents of a directory, when `current` gets the permissions of `wanted`. */
static bool withdraws_access(const struct subtree_node *wanted, const struct subtree_node *current,
                             const struct plan_user *user)
{
    struct permissions before;
    struct permissions after;

    permissions_init(&before, current);
    permissions_init(&after, wanted);
    if (!user->is_root) {
        after.uid = before.uid;
    }
    return (user->is_root || before.uid == user->uid) &&
           permissions_withdraws(&before, &after, subtree_is_dir(wanted) ? X_OK : R_OK | W_OK);
}

static bool gets_data(const struct subtree_node *wanted, const struct subtree_node *current)
{
    return wanted->attr.kind <= WIRE__KIND__KIND_FILE && !subtree_is_dir(wanted) &&
           current->attr.children == 0 && wanted->attr.data_bytes != 0 &&
           !subtree_is_same_version(wanted, current);
}

/* Sets is_replaced on the matched files that must not take the wanted data. Returns true if there are such files. */
static bool mark_exposed(const struct subtree *wanted, struct subtree *current,
                         const struct plan_user *user, const struct plan_match *matches)
{
    /* at a wanted name or above it */
    AUTO_FREE bool *is_withdrawn = xcalloc(wanted->count + 1, sizeof(bool));
    bool is_any = false;

    for (size_t i = 0; i < wanted->count; i++) {
        const struct subtree_node *node = &wanted->nodes[i];
        struct subtree_node *reused =
            matches[i].current != SUBTREE_NONE ? &current->nodes[matches[i].current] : NULL;
        is_withdrawn[i] = (i != 0 && is_withdrawn[node->parent]) ||
                          (reused != NULL && withdraws_access(node, reused, user));
        if (is_withdrawn[i] && reused != NULL && gets_data(node, reused)) {
            reused->is_replaced = true;
            is_any = true;
        }
    }
    return is_any;
}

void plan_match(const struct subtree *wanted, struct subtree *current, const struct plan_user *user,
                bool edits, struct plan_match *out)
{
    AUTO_FREE size_t *pins = xcalloc(wanted->count + 1, sizeof(size_t));

    for (size_t i = 0; i < wanted->count; i++) {
        pins[i] = SUBTREE_NONE;
    }
    if (edits) {
        find_pins(wanted, current, user, pins);
    }
    /* Each further round has fewer nodes to choose from. */
    do {
        match_all(wanted, current, user, pins, out);
    } while (mark_exposed(wanted, current, user, out));
}

struct plan_state plan_match_state(const Wire__Attr *attr)
{
    return (struct plan_state){{attr->ino, attr->mzxid, attr->mode, attr->uid, attr->gid}};
}

/* `firsts` maps a state to the index of its first name. */
static size_t find_first(struct omap *firsts, const Wire__Attr *attr, size_t index)
{
    const struct plan_state state = plan_match_state(attr);
    const struct omap_entry *found = omap_get(firsts, &state, sizeof state);

    if (attr->links <= 1) {
        return index;
    }
    if (found == NULL) {
        omap_put(firsts, &state, sizeof state, &index, sizeof index);
    } else {
        memcpy(&index, found->value, sizeof index);
    }
    return index;
}

void plan_match_missing(const struct subtree *wanted, const struct subtree *current,
                        struct plan_match *out)
{
    struct omap *firsts = omap_new();

    for (size_t i = 0; i < wanted->count; i++) {
        const struct subtree_node *node = &wanted->nodes[i];
        size_t found = current->count != 0 ? subtree_find(current, node->path) : SUBTREE_NONE;
        out[i] = (struct plan_match){.current = SUBTREE_NONE, .first = SUBTREE_NONE};
        if (found == SUBTREE_NONE && (i == 0 || !out[node->parent].is_skipped)) {
            out[i].first = find_first(firsts, &node->attr, i);
        } else if (found != SUBTREE_NONE && subtree_is_dir(node) &&
                   subtree_is_dir(&current->nodes[found]) && !current->nodes[found].is_unrecorded) {
            out[i].current = found;
        } else {
            out[i].is_skipped = true;
        }
    }
    omap_free(firsts);
}

size_t plan_match_child(const struct subtree *current, size_t dir,
                        const struct subtree_node *wanted)
{
    if (dir >= current->count) {
        return SUBTREE_NONE;
    }
    AUTO_FREE char *path = xprintf("%s%s", current->nodes[dir].path, strrchr(wanted->path, '/'));
    return subtree_find(current, path);
}
