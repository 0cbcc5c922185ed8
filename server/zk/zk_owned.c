/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads one page of the ephemeral nodes that a session owns.
 */
#include <string.h>

#include "server/zk/zk_internal.h"

/* Paths that are being written. */
struct page {
    struct tree *tree;
    struct zk_owned *owned;
    struct jute_out *out;
    struct jute_bytes prefix;
    struct buffer path;
    size_t left;
};

static bool put_owned(void *arg, uint64_t ino)
{
    struct page *page = arg;
    size_t len = page->prefix.len;

    if (page->left == 0) {
        return false;
    }
    page->left--;
    page->owned->ino = ino;
    if (tree_path(page->tree, ino, &page->path) == ERR_OK && page->path.len >= len &&
        (len == 0 || memcmp(page->path.data, page->prefix.data, len) == 0)) {
        zk_path_put(page->out, page->path.data, page->path.len);
        page->owned->count++;
    }
    return page->out->err == ERR_OK;
}

/* True if the prefix matches every path: it is empty or "/" after Java's String.trim. */
static bool is_any_path(const struct jute_bytes *prefix)
{
    size_t blanks = 0;
    size_t slashes = 0;

    for (size_t i = 0; i < prefix->len; i++) {
        blanks += prefix->data[i] <= ' ' ? 1 : 0;
        slashes += prefix->data[i] == '/' ? 1 : 0;
    }
    return blanks == prefix->len || (slashes == 1 && blanks + 1 == prefix->len);
}

enum err zk_owned_read(struct replica *replica, const struct client *client, const uint8_t *body,
                       size_t len, struct zk_owned *owned, struct jute_out *out, bool *out_end)
{
    struct jute_in in = jute_in(body, len);
    struct buffer memory = {0};
    struct page page = {.tree = replica->tree,
                        .owned = owned,
                        .out = out,
                        .prefix = zk_path_unescaped(jute_bytes(&in), &memory),
                        .left = ZK_OWNED_PAGE};

    if (in.bad) {
        return ERR_MALFORMED;
    }
    page.prefix.len = is_any_path(&page.prefix) ? 0 : page.prefix.len;
    *out_end = tree_ephemerals(replica->tree, client->session, owned->ino, put_owned, &page);
    buffer_done(&page.path);
    buffer_done(&memory);
    return out->err;
}
