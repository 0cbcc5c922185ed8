/* SPDX-License-Identifier: Apache-2.0
 *
 * Builds the answers to multiRead, getEphemerals, getAllChildrenNumber, and getData of a large node, one page per iteration.
 *
 * The tree can change between iterations. So the parts of a multiRead may show different states, but no part shows an older
 * state than the part before it. The size of a multiRead answer is limited, because a request could name the same large
 * node any number of times. A read of large data restarts if the node changes. After repeated restarts, no log entry is
 * applied until the read ends (zk_blocks_apply). If a descendant is created or removed during a count, the count might
 * include it or omit it.
 */
#include <string.h>
#include <sys/param.h>

#include "server/tree/nodes/guarded.h"
#include "server/zk/zk_list.h"

#define HEADER_BYTES      20u /* length prefix and ReplyHeader */
#define PART_HEADER_BYTES 9u
#define LENGTH_BYTES      4u
#define DATA_BYTES_PAGE   (1u * MIB)
/* Maximum number of attempts to read a node's data. No log entries are applied during the last attempt. */
#define DATA_ATTEMPTS_MAX 3u
#define EPHEMERALS_PAGE   200u /* nodes per iteration; each takes several lookups, perhaps on disk */
#define PARTS_AHEAD       200u /* parts of a multiRead whose sizes are looked up in one iteration */
#define DIR_COST          8u   /* finding a directory costs as much as reading this many names */

/* ---- getData ---- */

/* Starts reading the node's data, or restarts because the node has changed. */
static enum err begin_data(struct zk_listing *listing, const struct node_attr *node, size_t at)
{
    struct buffer *packet = &listing->packet;

    listing->node = *node;
    listing->attempts++;
    packet->len = at;
    if (node->data_bytes + LENGTH_BYTES + ZK_STAT_BYTES > packet->max - at) {
        return ERR_TOO_BIG;
    }
    buffer_append_be32(packet, 0);
    /* Reserve all space now, because copying the data into a larger buffer later would take too long for one iteration. */
    (void)buffer_reserve(packet, node->data_bytes + ZK_STAT_BYTES);
    return ERR_OK;
}

/* Appends the next page of a node's data to the packet. `at` is the offset of the data's length field. After the last
 * page, appends the Stat and sets *out_end. */
static enum err gather_data(struct replica *replica, struct zk_listing *listing,
                            const struct jute_bytes *path, size_t at, bool *out_end)
{
    struct tree_address address = zk_address_of(path);
    struct tree_identity who = zk_identity(zk_of(listing->client));
    struct buffer *packet = &listing->packet;
    struct jute_out out = {.buffer = packet};
    size_t data_at = at + LENGTH_BYTES;
    struct node_attr node;

    TRY(tree_try_lookup(replica->tree, &address, &who, &node, /* parent */ NULL));
    if (listing->attempts == 0 || node.ino != listing->node.ino ||
        node.azxid != listing->node.azxid) {
        TRY(begin_data(listing, &node, at));
    }
    TRY(tree_try_read(replica->tree, &address, &who, packet->len - data_at, DATA_BYTES_PAGE, &node,
                      packet));
    if (packet->len - data_at == node.data_bytes) {
        put_be32(packet->data + at, (uint32_t)node.data_bytes);
        zk_put_stat(replica->tree, &out, &listing->node);
        listing->attempts = 0;
        *out_end = true;
    }
    return out.err;
}

static enum err gather_node(struct zk_listing *listing, bool *out_end)
{
    struct jute_in in = listing->request;
    struct jute_bytes path = zk_path_unescaped(jute_bytes(&in), &listing->path);
    bool watches = jute_bool(&in);
    enum err err = gather_data(listing->replica, listing, &path, HEADER_BYTES, out_end);

    if (err == ERR_OK && *out_end && watches) {
        err = zk_watch_add(listing->replica, listing->client, &path, WATCH_DATA);
    }
    return err;
}

bool zk_blocks_apply(const struct zk *zk)
{
    return zk->gathered != NULL && zk->gathered->attempts >= DATA_ATTEMPTS_MAX;
}

/* ---- multiRead ---- */

/* Reads the header and path of the next part. Returns false at the end or if the packet is malformed. */
static bool next_part(struct jute_in *in, int32_t *out_type, struct jute_bytes *out_path)
{
    if (!zk_take_multi_header(in, out_type)) {
        return false;
    }
    *out_path = jute_bytes(in);
    (void)jute_bool(in); /* the watch flag, which ZooKeeper ignores in a multiRead */
    return !in->bad;
}

static bool has_valid_parts(struct jute_in in)
{
    struct jute_bytes path;
    int32_t type = 0;

    while (next_part(&in, &type, &path)) {
        if (type != ZK_GET_DATA && type != ZK_GET_CHILDREN) {
            return false;
        }
    }
    return !in.bad;
}

/* Discards the output of a part, which starts at offset `before`. Writes an error instead. */
static enum err fail_part(struct zk_listing *listing, size_t before, enum err err)
{
    struct jute_out out = {.buffer = &listing->packet};

    if (err == ERR_TOO_BIG) {
        return err;
    }
    listing->packet.len = before;
    zk_put_multi_error(&out, err);
    return out.err;
}

/* Reserves space for this part and the next ones. Otherwise the next part would copy this one into a larger buffer,
 * which takes too long for one iteration. A part that exceeds the maximum reports that itself. */
static void reserve_parts(struct replica *replica, struct zk_listing *listing)
{
    struct buffer *packet = &listing->packet;
    struct jute_in in = listing->request;
    struct buffer unescaped = {0};
    struct jute_bytes path;
    struct node_attr node;
    int32_t type = 0;
    size_t bytes = PART_HEADER_BYTES; /* the end mark */

    for (size_t i = 0; i < PARTS_AHEAD && next_part(&in, &type, &path); i++) {
        path = zk_path_unescaped(path, &unescaped);
        if (type == ZK_GET_DATA && zk_look_up(replica, listing->client, &path, &node) == ERR_OK) {
            bytes += PART_HEADER_BYTES + LENGTH_BYTES + node.data_bytes + ZK_STAT_BYTES;
        }
    }
    buffer_done(&unescaped);
    (void)buffer_reserve(packet, MIN(bytes, packet->max - packet->len));
}

/* Writes the result of a getData part, in pages if the data is long. Clears *out_end if the part needs another iteration. */
static enum err put_data_part(struct replica *replica, struct zk_listing *listing,
                              const struct jute_bytes *path, bool *out_end)
{
    struct jute_out out = {.buffer = &listing->packet};
    size_t before = listing->attempts != 0 ? listing->data_part_at : listing->packet.len;
    struct node_attr node;
    bool is_by_pages =
        listing->attempts != 0 || (zk_look_up(replica, listing->client, path, &node) == ERR_OK &&
                                   node.data_bytes > DATA_BYTES_PAGE);
    enum err err = ERR_OK;

    if (is_by_pages) {
        *out_end = false;
        listing->left = 0;
    }
    if (is_by_pages && listing->call == NULL) {
        /* Return unfinished, because zk_gather_at_once cannot read in pages. The read then becomes a listing. */
        return ERR_OK;
    }
    if (is_by_pages && listing->attempts == 0) {
        reserve_parts(replica, listing);
    }
    if (listing->attempts == 0) {
        zk_put_multi_header(&out, ZK_GET_DATA, false, ZK_OK);
        TRY(out.err);
    }
    if (is_by_pages) {
        listing->data_part_at = before;
        err = gather_data(replica, listing, path, before + PART_HEADER_BYTES, out_end);
    } else {
        err = zk_put_data(replica, listing->client, path, &out);
        zk_spend(&listing->left, 1 + (listing->packet.len - before) / KIB);
    }
    err = out.err != ERR_OK ? out.err : err;
    if (err == ERR_OK) {
        return ERR_OK;
    }
    listing->attempts = 0;
    *out_end = true;
    zk_log_failed_read(replica, listing->client, path, err);
    return fail_part(listing, before, err);
}

/* Writes a getChildren part. The result lists the names that existed when the part was started. Sets *out_end after the
 * last name. */
static enum err put_names_part(struct replica *replica, struct zk_listing *listing,
                               const struct jute_bytes *path, bool *out_end)
{
    struct jute_out out = {.buffer = &listing->packet};
    struct node_attr dir;

    if (listing->names.ino == UINT64_MAX) {
        listing->left--;
        enum err err = zk_find_dir(replica, listing->client, path, &dir);
        if (err != ERR_OK) {
            zk_log_failed_read(replica, listing->client, path, err);
            return fail_part(listing, listing->packet.len, err);
        }
        zk_put_multi_header(&out, ZK_GET_CHILDREN, false, ZK_OK);
        jute_put_int(&out, (int32_t)dir.children);
        zk_names_write(&listing->names, replica->tree, &dir, &listing->packet);
    }
    return out.err != ERR_OK
               ? out.err
               : zk_names_read(&listing->names, replica->tree, &listing->left, out_end);
}

static enum err gather_parts(struct zk_listing *listing, bool *out_end)
{
    struct jute_out out = {.buffer = &listing->packet};
    enum err err = listing->has_begun || has_valid_parts(listing->request) ? ERR_OK : ERR_MALFORMED;

    while (err == ERR_OK && listing->left > 0) {
        struct jute_in in = listing->request;
        struct jute_bytes path;
        int32_t type = 0;
        bool is_whole = true;

        if (!next_part(&in, &type, &path)) {
            zk_put_multi_header(&out, -1, true, -1);
            *out_end = true;
            return out.err;
        }
        path = zk_path_unescaped(path, &listing->path);
        err = type == ZK_GET_DATA ? put_data_part(listing->replica, listing, &path, &is_whole)
                                  : put_names_part(listing->replica, listing, &path, &is_whole);
        listing->request = is_whole ? in : listing->request;
    }
    return err;
}

/* ---- getEphemerals ---- */

struct ephemerals_page {
    struct zk_listing *listing;
    struct jute_out out;
    struct jute_bytes prefix;
    struct buffer path;
    size_t left;
};

static bool put_ephemeral(void *arg, uint64_t ino)
{
    struct ephemerals_page *page = arg;
    size_t len = page->prefix.len;

    if (page->left == 0) {
        return false;
    }
    page->left--;
    page->listing->after = ino;
    if (tree_path(page->listing->replica->tree, ino, &page->path) == ERR_OK &&
        page->path.len >= len &&
        (len == 0 || memcmp(page->path.data, page->prefix.data, len) == 0)) {
        zk_path_put(&page->out, page->path.data, page->path.len);
        page->listing->count++;
    }
    return page->out.err == ERR_OK;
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

static enum err gather_ephemerals(struct zk_listing *listing, bool *out_end)
{
    struct jute_in in = listing->request;
    struct ephemerals_page page = {.listing = listing,
                                   .out = {.buffer = &listing->packet},
                                   .prefix = zk_path_unescaped(jute_bytes(&in), &listing->path),
                                   .left = EPHEMERALS_PAGE};

    if (in.bad) {
        return ERR_MALFORMED;
    }
    if (!listing->has_begun) {
        jute_put_int(&page.out, 0); /* replaced by the count */
    }
    page.prefix.len = is_any_path(&page.prefix) ? 0 : page.prefix.len;
    *out_end = tree_ephemerals(listing->replica->tree, listing->client->session, listing->after,
                               put_ephemeral, &page);
    buffer_done(&page.path);
    if (page.out.err == ERR_OK) {
        put_be32(listing->packet.data + HEADER_BYTES, (uint32_t)listing->count);
    }
    return page.out.err;
}

/* ---- getAllChildrenNumber ---- */

/* A directory on the stack listing->dirs. The count reads one page of names at a time. It descends into the non-empty
 * subdirectories of a page before reading the next page. So the stack holds at most one page of directories per level
 * of depth. */
struct dir {
    uint64_t ino;
    uint64_t cookie; /* cookie of the last name counted; UINT64_MAX: all are counted */
};

struct names_page {
    struct zk_listing *listing;
    uint64_t cookie;
    size_t count;
};

static void push_dir(struct zk_listing *listing, const struct node_attr *attr)
{
    struct dir dir = {.ino = attr->ino};

    if (attr->children != 0) {
        buffer_append(&listing->dirs, &dir, sizeof dir);
    }
}

static bool count_child(void *arg, const uint8_t *name, size_t name_len, uint64_t cookie, bool same,
                        const struct node_attr *attr)
{
    struct names_page *page = arg;

    (void)name;
    (void)name_len;
    if (page->count >= page->listing->left && !same) {
        return false;
    }
    page->count++;
    page->cookie = cookie;
    push_dir(page->listing, attr);
    return true;
}

/* Counts names of the directory on top of the stack. */
static void count_page(struct zk_listing *listing)
{
    size_t top = listing->dirs.len - sizeof(struct dir);
    struct names_page page = {.listing = listing};
    struct dir dir;
    struct node_attr attr;
    bool is_end = false;

    memcpy(&dir, listing->dirs.data + top, sizeof dir);
    if (dir.cookie == UINT64_MAX) {
        listing->dirs.len = top;
        return;
    }
    enum err err = tree_children(listing->replica->tree, &(struct tree_address){.ino = dir.ino},
                                 &zk_trusted, dir.cookie, count_child, &page, &attr, &is_end);
    /* An error means that the directory has been removed or has become a file. In both cases no names are left to
     * count. */
    dir.cookie = err != ERR_OK || is_end ? UINT64_MAX : page.cookie;
    memcpy(listing->dirs.data + top, &dir, sizeof dir);
    listing->count += page.count;
    zk_spend(&listing->left, page.count + DIR_COST);
}

static enum err begin_count(struct zk_listing *listing)
{
    struct jute_in in = listing->request;
    struct jute_bytes path = zk_path_unescaped(jute_bytes(&in), &listing->path);
    struct node_attr attr;

    if (in.bad) {
        return ERR_MALFORMED;
    }
    TRY(zk_look_up(listing->replica, listing->client, &path, &attr));
    TRY(zk_check_acl(listing->replica, listing->client, &attr, ACL_READ));
    if (attr.ino == ROOT_INO) {
        /* As in ZooKeeper, the path "/" does not count the root itself, but the empty path does. */
        listing->count = tree_node_count(listing->replica->tree) - (path.len != 0 ? 1 : 0);
    } else {
        push_dir(listing, &attr);
    }
    return ERR_OK;
}

static enum err count_descendants(struct zk_listing *listing, bool *out_end)
{
    if (!listing->has_begun) {
        TRY(begin_count(listing));
    }
    while (listing->left > 0 && listing->dirs.len != 0) {
        count_page(listing);
    }
    *out_end = listing->dirs.len == 0;
    if (*out_end) {
        buffer_append_be32(&listing->packet, (uint32_t)listing->count);
    }
    return ERR_OK;
}

/* ---- dispatch ---- */

enum err zk_gather(struct zk_listing *listing, bool *out_end)
{
    switch (listing->type) {
    case ZK_MULTI_READ:
        return gather_parts(listing, out_end);
    case ZK_GET_EPHEMERALS:
        return gather_ephemerals(listing, out_end);
    case ZK_GET_ALL_CHILDREN_NUMBER:
        return count_descendants(listing, out_end);
    default:
        return gather_node(listing, out_end);
    }
}

enum err zk_gather_at_once(struct replica *replica, struct client *client, int32_t type,
                           const struct jute_in *request, struct jute_out *out, bool *out_is_long)
{
    struct zk_listing listing = {.replica = replica,
                                 .client = client,
                                 .type = type,
                                 .request = *request,
                                 .packet = *out->buffer,
                                 .left = ZK_LISTING_PAGE,
                                 .names.ino = UINT64_MAX};
    bool is_end = false;

    listing.packet.max = type == ZK_MULTI_READ ? ZK_MULTI_READ_BYTES_MAX : out->buffer->max;
    enum err err = out->err != ERR_OK ? out->err : zk_gather(&listing, &is_end);
    listing.packet.max = out->buffer->max;
    *out->buffer = listing.packet;
    *out_is_long = err == ERR_OK && !is_end;
    buffer_done(&listing.path);
    buffer_done(&listing.dirs);
    return err;
}
