/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps a history from showing data that the present still has, and has closed to the caller since. See history_rows.h.
 */
#include "server/tree/nodes/data.h"
#include "server/tree/tree_internal.h"

/* True if the present data begins with the past data, as after an append. Only the first chunk is compared, so that each
 * read of a large file stays cheap. */
static bool begins_with(struct tree *tree, const struct node *present, const struct node *past)
{
    size_t len = MIN(past->attr.data_bytes, DATA_CHUNK_BYTES);
    struct buffer both = {0};

    if (present->attr.data_bytes < past->attr.data_bytes) {
        return false;
    }
    CHECK(data_read(tree, present, 0, len, &both) == ERR_OK &&
          data_read(tree, past, 0, len, &both) == ERR_OK);
    bool is_same = memcmp(both.data, both.data + len, len) == 0;
    buffer_done(&both);
    return is_same;
}

static bool is_private_now(struct tree *tree, const struct node *past,
                           const struct tree_address *now, const struct tree_identity *who)
{
    static const struct tree_identity trusted = {.trusted = true};
    struct place place = {.has_node = false};
    enum err err = place_find(tree, now, who, &place);

    if (err == ERR_OK) {
        err = access_check_node(tree, &place.node->attr, who, ACCESS_READ, ACL_READ);
    }
    bool is_private = err == ERR_ACCESS && place_find(tree, now, &trusted, &place) == ERR_OK &&
                      begins_with(tree, place.node, past);
    buffer_done(&place.slots[0].row);
    buffer_done(&place.slots[1].row);
    return is_private;
}

enum err past_check_present(struct tree *tree, const struct node *past,
                            const struct tree_address *at, const struct tree_identity *who)
{
    const struct tree_address same_node = {.ino = past->attr.ino};
    const struct tree_address same_path = {.path = at->path, .path_len = at->path_len};

    if (at->zxid == 0 || who->trusted || past->attr.data_bytes == 0) {
        return ERR_OK;
    }
    return is_private_now(tree, past, &same_node, who) ||
                   is_private_now(tree, past, &same_path, who)
               ? ERR_ACCESS_NOW
               : ERR_OK;
}

enum err past_check_source(const struct apply *apply, const struct node *node,
                           const Wire__Address *at)
{
    const struct tree_address address = address_from_wire(at);
    enum err err = access_check_node(apply->tree, &node->attr, &apply->who, ACCESS_READ, ACL_READ);

    if (err != ERR_OK || apply->tree->feature_level < FEATURE_ROLLOUTS) {
        return err;
    }
    return past_check_present(apply->tree, node, &address, &apply->who);
}
