/* SPDX-License-Identifier: Apache-2.0
 *
 * See relayed.h.
 */
#include "server/tree/nodes/relayed.h"

#include "server/tree/nodes/guarded.h"
#include "server/tree/tree_internal.h"

struct relayed {
    struct tree *tree;
    Wire__Request__BodyCase kind;
    const struct tree_address *at;
    const struct tree_identity *who;
};

/* A mount shows the past below the history's directory, so today's mode of that directory counts. */
static enum err check_history(const struct relayed *read)
{
    struct place *place = &read->tree->scratch.at;
    struct history *history = NULL;
    size_t dir_len = 0;

    if ((read->at->zxid == 0 && read->kind != WIRE__REQUEST__BODY_LOG) ||
        history_find(read->tree, read->at, read->who, place, &history, &dir_len) != ERR_OK) {
        return ERR_OK;
    }
    CHECK(place_load(read->tree, history->state.ino, place));
    return access_check_search(read->tree, &place->node->attr, read->who);
}

static enum err check_node(const struct relayed *read)
{
    struct place *place = &read->tree->scratch.at;
    bool is_data = read->kind == WIRE__REQUEST__BODY_DATA;

    if ((!is_data && read->kind != WIRE__REQUEST__BODY_XATTRS) ||
        place_find(read->tree, read->at, read->who, place) != ERR_OK) {
        return ERR_OK;
    }
    const struct node_attr *attr = &place->node->attr;
    if (is_data && node_may_have_children(attr)) {
        return access_check_search(read->tree, attr, read->who);
    }
    if (!is_data && attr->kind != NODE_SYMLINK) {
        return access_check_node(read->tree, attr, read->who, ACCESS_READ, ACL_READ);
    }
    return ERR_OK;
}

static enum err check_all(void *arg)
{
    enum err err = check_history(arg);

    if (err != ERR_OK) {
        return err;
    }
    return check_node(arg);
}

enum err tree_check_relayed(struct tree *tree, Wire__Request__BodyCase kind,
                            const struct tree_address *at, const struct tree_identity *who)
{
    return tree_try(tree, check_all,
                    &(struct relayed){.tree = tree, .kind = kind, .at = at, .who = who});
}
