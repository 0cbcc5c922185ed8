/* SPDX-License-Identifier: Apache-2.0
 *
 * See put_secrets.h. The guard compares keys, not files: a public file may get another key, and a public key may move to
 * another file.
 *
 * A --public that covers files which git ignores may be meant only for those, so it admits a key only if it selects by the
 * key's own name, as `*.pem` does. A deploy also fails if it would let others into an excluded directory, whose files it has
 * not listed, unless --public names that directory.
 */
#include "fs/ctl/copy/put/put_secrets.h"

#include <string.h>
#include <sys/stat.h>

#include "fs/ctl/copy/put/pem.h"
#include "fs/ctl/copy/put/put_modes.h"

/* One call of put_secrets_check_keys. */
struct search {
    const struct plan *plan;
    const char *const *publics;
    const struct omap *watched;
    struct buffer data;
    struct omap *public_keys; /* those that others can read today; NULL until a file has a key */
};

/* ---- who can read a node ---- */

/* Returns the mode that a directory has in `state`, which is plan->current or plan->wanted. A directory that the latter lacks
 * or skips keeps its mode. */
static uint32_t dir_mode(const struct subtree *state, const struct subtree *subtree, size_t index)
{
    const struct subtree_node *dir = &subtree->nodes[index];
    size_t found =
        state != subtree && !dir->is_unrecorded ? subtree_find(state, dir->path) : SUBTREE_NONE;

    return subtree_shown_mode(found != SUBTREE_NONE ? &state->nodes[found] : dir);
}

/* True if others can get to a node of `subtree` in `state`, in the tree or on a host. A host gets no directory above the
 * path that it watches. */
static bool is_reachable(const struct search *search, const struct subtree *state,
                         const struct subtree *subtree, size_t index)
{
    for (size_t i = index; subtree->nodes[i].parent != SUBTREE_NONE; i = subtree->nodes[i].parent) {
        const struct subtree_node *node = &subtree->nodes[i];
        if (omap_get(search->watched, node->path, strlen(node->path)) != NULL) {
            return true;
        }
        if ((dir_mode(state, subtree, node->parent) & S_IXOTH) == 0) {
            return false;
        }
    }
    return true;
}

/* True for a file that others may read, or a directory that they may search. */
static bool is_open(const struct subtree_node *node)
{
    return node->target == NULL &&
           (subtree_shown_mode(node) & (subtree_is_dir(node) ? S_IXOTH : S_IROTH)) != 0;
}

/* `index` may be SUBTREE_NONE. */
static bool is_public_file(const struct search *search, const struct subtree *subtree, size_t index)
{
    return index != SUBTREE_NONE && !subtree_is_dir(&subtree->nodes[index]) &&
           is_open(&subtree->nodes[index]) && is_reachable(search, subtree, subtree, index);
}

/* True if others can read a local file afterwards, and cannot read this data in it today. */
static bool becomes_public(const struct search *search, size_t index)
{
    const struct plan *plan = search->plan;
    const struct subtree_node *node = &plan->wanted->nodes[index];
    size_t old = subtree_find(plan->current, node->path);

    return is_public_file(search, plan->wanted, index) &&
           !(is_public_file(search, plan->current, old) &&
             subtree_is_same_version(node, &plan->current->nodes[old]));
}

/* True if the plan leaves a current node alone, but lets others get to it by opening a directory above it. */
static bool is_uncovered(const struct search *search, size_t index)
{
    const struct subtree *today = search->plan->current;

    return today->nodes[index].is_unrecorded && is_open(&today->nodes[index]) &&
           !is_reachable(search, today, today, index) &&
           is_reachable(search, search->plan->wanted, today, index);
}

/* ---- keys ---- */

static enum err read_public_keys(struct search *search)
{
    struct subtree *today = search->plan->current;

    search->public_keys = omap_new();
    for (size_t i = 0; i < today->count; i++) {
        if (is_public_file(search, today, i)) {
            subtree_expect(today, &today->nodes[i], SUBTREE_DATA);
        }
    }
    for (size_t i = 0; i < today->count; i++) {
        if (!is_public_file(search, today, i) || today->nodes[i].attr.data_bytes == 0) {
            continue;
        }
        enum err err = subtree_data(today, &today->nodes[i], &search->data);
        if (err == ERR_OK) {
            pem_find_private_keys(&search->data, search->public_keys);
        } else if (err != ERR_ACCESS && err != ERR_NO_NODE) {
            return err;
        }
    }
    return ERR_OK;
}

static void keys_free(struct omap *const *keys)
{
    omap_free(*keys);
}

/* Looks in search->data, and overwrites it. */
static enum err find_new_key(struct search *search, bool *out)
{
    AUTO(keys_free) struct omap *keys = omap_new();

    *out = false;
    pem_find_private_keys(&search->data, keys);
    if (omap_count(keys) != 0 && search->public_keys == NULL) {
        TRY(read_public_keys(search));
    }
    for (const struct omap_entry *key = omap_seek(keys, "", 0); key != NULL && !*out;
         key = omap_next(keys, key)) {
        *out = omap_get(search->public_keys, key->key, key->key_len) == NULL;
    }
    return ERR_OK;
}

static bool covers_ignored_file(const struct subtree *wanted, const char *const *patterns)
{
    for (size_t i = 1; i < wanted->count; i++) {
        if (wanted->nodes[i].is_ignored &&
            subtree_patterns_cover(patterns, wanted->nodes[i].path, /* is_dir */ false)) {
            return true;
        }
    }
    return false;
}

/* True if --public allows a key in this node. A directory with ignored files may be named only for their sake. */
static bool may_publish_key(const struct search *search, const struct subtree_node *node)
{
    const struct subtree *wanted = search->plan->wanted;

    if (node->path[0] == '\0') {
        return put_modes_match(wanted, search->publics, node->path);
    }
    for (size_t i = 0; search->publics[i] != NULL; i++) {
        const char *const pattern[] = {search->publics[i], NULL};
        if (subtree_patterns_cover(pattern, node->path, subtree_is_dir(node)) &&
            (put_modes_selects_by_name(pattern[0], node->path) ||
             !covers_ignored_file(wanted, pattern))) {
            return true;
        }
    }
    return false;
}

static void refuse_keys(const struct subtree *wanted, const char *first, size_t count)
{
    char others[48] = "";

    if (count > 1) {
        (void)snprintf(others, sizeof others, " and in %zu more file%s", count - 1,
                       count > 2 ? "s" : "");
    }
    (void)ctl_fail_because(wanted->ctl, wanted->top, ERR_INVALID,
                           "all users could read the private key in %s%s; give --private PATTERN, "
                           "or --public with the file's name if that is meant; nothing was changed",
                           ctl_quote(first[0] != '\0' ? first + 1 : wanted->top), others);
}

static bool check_local_files(struct search *search)
{
    const struct plan *plan = search->plan;
    const struct subtree *wanted = plan->wanted;
    const char *first = NULL;
    size_t count = 0;
    enum err err = ERR_OK;

    for (size_t i = 0; err == ERR_OK && i < wanted->count; i++) {
        const struct subtree_node *node = &wanted->nodes[i];
        bool has_key = false;
        if (!becomes_public(search, i)) {
            continue;
        }
        err = local_tree_data(plan->local, node, &search->data);
        if (err == ERR_OK) {
            err = find_new_key(search, &has_key);
        }
        if (has_key && !may_publish_key(search, node) && count++ == 0) {
            first = node->path;
        }
    }
    if (err != ERR_OK) {
        (void)plan_fail(plan, plan->current->top, err);
    } else if (first != NULL) {
        refuse_keys(wanted, first, count);
    }
    return err == ERR_OK && first == NULL;
}

/* The files of a directory that the plan leaves alone were not listed, so any of them may have a key. */
static bool check_uncovered(struct search *search, const struct subtree_node *node)
{
    const struct plan *plan = search->plan;
    bool is_dir = subtree_is_dir(node);
    bool may_have_key = is_dir;
    enum err err = is_dir ? ERR_OK : subtree_data(plan->current, node, &search->data);

    if (err == ERR_OK && !is_dir) {
        err = find_new_key(search, &may_have_key);
    }
    if (err != ERR_OK && err != ERR_NO_NODE) {
        (void)subtree_fail(plan->current, err);
        return false;
    }
    if (may_have_key) {
        (void)ctl_fail_because(
            plan->current->ctl, plan->wanted->top, ERR_INVALID,
            "all users could read %s private key in %s, which stays in the tree while this deploy "
            "widens the mode of a directory above it; run chmod o-rwx on that local directory or, "
            "in a mount, on the named path, or allow it with --public PATTERN; nothing was changed",
            is_dir ? "any" : "the", ctl_quote(node->path + 1));
    }
    return !may_have_key;
}

bool put_secrets_check_keys(const struct plan *plan, const char *const *publics,
                            const struct omap *watched)
{
    struct search search = {.plan = plan, .publics = publics, .watched = watched};
    bool is_fine = check_local_files(&search);

    for (size_t i = 1; is_fine && i < plan->current->count; i++) {
        if (is_uncovered(&search, i) && !subtree_is_dir(&plan->current->nodes[i])) {
            subtree_expect(plan->current, &plan->current->nodes[i], SUBTREE_DATA);
        }
    }
    for (size_t i = 1; is_fine && i < plan->current->count; i++) {
        const struct subtree_node *node = &plan->current->nodes[i];
        if (is_uncovered(&search, i) && !may_publish_key(&search, node)) {
            is_fine = check_uncovered(&search, node);
        }
    }
    buffer_done(&search.data);
    omap_free(search.public_keys);
    return is_fine;
}
