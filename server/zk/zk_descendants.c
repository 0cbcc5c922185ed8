/* SPDX-License-Identifier: Apache-2.0
 *
 * Counts the descendants of a path (getAllChildrenNumber), a page of names at a time, so the subtree may have any size.
 * Nodes that are created or removed during the count may or may not be counted.
 *
 * Memory: for each level of the descent, the non-empty subdirectories found in one page of names.
 */
#include <string.h>

#include "server/zk/zk_internal.h"

#define DIR_COST 8u /* finding a directory costs as much as reading this many names */

/* A directory still to count, starting after the name with this cookie. */
struct place {
    uint64_t ino;
    uint64_t cookie; /* UINT64_MAX: it is done */
};

/* Names that are counted in one go. */
struct page {
    struct zk_descendants *below;
    uint64_t cookie; /* cookie of the last name counted */
    size_t count;
    size_t max;
    enum err err;
};

static enum err push(struct zk_descendants *below, uint64_t ino)
{
    struct place place = {.ino = ino};

    return buffer_append(&below->places, &place, sizeof place);
}

static bool count_child(void *arg, const uint8_t *name, size_t name_len, uint64_t cookie, bool same,
                        const struct node_attr *attr)
{
    struct page *page = arg;

    (void)name;
    (void)name_len;
    if (page->count >= page->max && !same) {
        return false;
    }
    page->count++;
    page->cookie = cookie;
    if (attr->children != 0) {
        page->err = push(page->below, attr->ino);
    }
    return page->err == ERR_OK;
}

enum err zk_descendants_begin(struct replica *replica, struct client *client, const uint8_t *body,
                              size_t len, struct zk_descendants *out)
{
    struct jute_in in = jute_in(body, len);
    struct buffer memory = {0};
    struct jute_bytes path = zk_path_unescaped(jute_bytes(&in), &memory);
    struct tree_address at = zk_address_of(&path);
    struct tree_identity who = zk_identity(zk_of(client));
    struct node_attr attr;
    enum err err = in.bad || path.is_null ? ERR_MALFORMED : ERR_OK;

    *out = (struct zk_descendants){.total = 0};
    if (err == ERR_OK) {
        err = tree_lookup(replica->tree, &at, &who, &attr, /* parent */ NULL);
    }
    if (err == ERR_OK) {
        err = tree_acl_check(replica->tree, &attr, &who, ACL_READ);
    }
    if (err == ERR_OK && attr.ino == ROOT_INO) {
        /* For the empty path, ZooKeeper counts the root itself too. */
        out->total = tree_node_count(replica->tree) - (path.len != 0 ? 1 : 0);
    } else if (err == ERR_OK && attr.children != 0) {
        err = push(out, attr.ino);
    }
    buffer_done(&memory);
    return err;
}

/* Counts names of the directory on top of the stack. *left is the remaining budget, in names. */
static enum err count_page(struct tree *tree, struct zk_descendants *below, size_t *left)
{
    static const struct tree_identity trusted = {.trusted = true};
    size_t place_at = below->places.len - sizeof(struct place);
    struct place place;
    struct page page = {.below = below, .max = *left};
    struct tree_address at;
    struct node_attr attr;
    bool is_end = false;
    enum err err = ERR_OK;

    memcpy(&place, below->places.data + place_at, sizeof place);
    if (place.cookie == UINT64_MAX) {
        below->places.len = place_at;
        return ERR_OK;
    }
    at = (struct tree_address){.ino = place.ino};
    err = tree_children(tree, &at, &trusted, place.cookie, count_child, &page, &attr, &is_end);
    /* The directory may have been removed meanwhile, or be a file now. */
    place.cookie = err != ERR_OK || is_end ? UINT64_MAX : page.cookie;
    memcpy(below->places.data + place_at, &place, sizeof place);
    below->total += page.count;
    *left -= page.count + DIR_COST < *left ? page.count + DIR_COST : *left;
    return page.err;
}

enum err zk_descendants_continue(struct tree *tree, struct zk_descendants *below, bool *out_end)
{
    size_t left = ZK_LISTING_PAGE;
    enum err err = ERR_OK;

    while (err == ERR_OK && left > 0 && below->places.len != 0) {
        err = count_page(tree, below, &left);
    }
    *out_end = err == ERR_OK && below->places.len == 0;
    return err;
}

void zk_descendants_done(struct zk_descendants *below)
{
    buffer_done(&below->places);
}
