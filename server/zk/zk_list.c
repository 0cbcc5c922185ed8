/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads that take more than one turn: large directories, large data, multiRead, getEphemerals and descendant counts. A
 * million names take seconds to read. Each turn therefore reads one page of one such read, while the tree keeps
 * changing and other clients are served.
 *
 * A getChildren answer is streamed, because it may exceed our memory and many clients may ask. A packet begins with its
 * length, so the names are counted first. The answer shows the state at the end of the count. At that moment the header
 * is sent and the watch is set. The names of that state follow in pages, as fast as the client reads them (zk_names.c).
 *
 * Usually the names of such a directory are cached, or are loaded now (zk_dir_cache.c), and need no count. The answer
 * then shows the state when the header is sent, regardless of later changes.
 *
 * A multiRead answer is "gathered" (built whole in memory), because its length is not known earlier. Each part shows
 * its own state, never older than that of the previous part. A multiRead may name one node any number of times. So its
 * answer has a maximum size, only one answer is gathered at a time, and none starts while LARGE_ANSWERS_BYTES_MAX bytes
 * are unsent.
 *
 * Answers to getEphemerals and to getData of a large node are gathered too. Gathered answers are sent in pages, because
 * copying a million paths takes more than a turn. A read of large data restarts if the node changes. After repeated
 * restarts, no entry is applied until the read ends (zk_blocks_apply).
 *
 * Invariant: a paged answer shows the state of one moment. From that moment until the answer ends, the client is sent
 * nothing else. Other packets for the client are held, and are lost with the rest of the answer if the connection ends.
 */
#include <stdlib.h>
#include <string.h>

#include "common/check.h"
#include "server/zk/zk_internal.h"

#define STAT_BYTES 68u

struct zk_listing {
    TAILQ_ENTRY(zk_listing) link;
    struct client *client;
    struct zk_call *call; /* the client's first call; NULL: answer in this turn or not at all */
    const uint8_t *body;  /* body of the call */
    size_t len;
    bool has_begun;
    struct buffer path;   /* buffer for the unescaped path */
    struct buffer packet; /* the answer; if is_leaving, the bytes to send next */
    size_t left;          /* budget of this turn, in names, nodes or KiB of data */
    enum err err;

    struct zk_names names;        /* names read from the tree */
    struct zk_packed_view packed; /* names from the cache, if is_packed */
    bool is_packed;
    uint64_t awaited;      /* directory whose names are being cached; 0: none */
    bool counts;           /* the names cannot be cached and are counted */
    bool is_leaving;       /* sending the answer has begun */
    size_t unsent;         /* bytes left up to the end of the names */
    size_t leaving_bytes;  /* size of a gathered answer that is being sent */
    struct buffer trailer; /* sent after the names: the Stat and held packets */

    size_t part_at;              /* multiRead: offset in `body` of the current or next part */
    size_t data_part_at;         /* multiRead: offset in `packet` of a part with long data */
    struct zk_descendants below; /* state of a getAllChildrenNumber */
    struct zk_owned owned;       /* state of a getEphemerals */
    struct node_attr node;       /* the node being read, as it was when the read began */
    unsigned begun;              /* attempts to read its data; 0: no data is being read */
};

/* True if the whole answer is built in memory before it is sent. */
static bool is_gathered(const struct zk_listing *listing)
{
    return listing->call->type == ZK_MULTI_READ || listing->call->type == ZK_GET_EPHEMERALS ||
           listing->call->type == ZK_GET_DATA;
}

/* Looks up the directory at `path` and checks that the client may list it. */
static enum err find_dir(struct replica *replica, const struct client *client,
                         const struct jute_bytes *path, struct node_attr *out)
{
    struct tree_identity who = zk_identity(zk_of(client));
    struct tree_address at = zk_address_of(path);
    bool is_end = false;

    return tree_children(replica->tree, &at, &who, /* after all names */ UINT64_MAX,
                         /* each */ NULL,
                         /* arg */ NULL, out, &is_end);
}

/* ---- getChildren, getChildren2 ---- */

static void send_names(struct replica *replica, struct zk_listing *listing)
{
    struct buffer *packet = &listing->packet;

    if (packet->len != 0) {
        CHECK_OP(listing->unsent, >=, packet->len);
        listing->unsent -= packet->len;
        client_send_bytes(replica, listing->client, packet->data, packet->len);
        buffer_clear(packet);
    }
}

/* The size of the Stat after the names, if the answer has one. */
static size_t stat_bytes(const struct zk_listing *listing)
{
    return listing->call->type == ZK_GET_CHILDREN2 ? STAT_BYTES : 0;
}

/* Makes the answer show the current state. Builds the bytes before and after the names, and sets the watch. */
static enum err begin_answer(struct replica *replica, struct zk_listing *listing,
                             const struct node_attr *dir, const struct jute_bytes *watched)
{
    struct jute_out out =
        zk_header_begin(&listing->packet, listing->call->xid, zk_applied(replica), ZK_OK);
    struct jute_out behind = {.buffer = &listing->trailer};

    jute_put_int(&out, (int32_t)dir->children);
    if (stat_bytes(listing) != 0) {
        zk_put_stat(replica->tree, &behind, dir);
    }
    if (out.err != ERR_OK || behind.err != ERR_OK) {
        return ERR_MEMORY;
    }
    listing->trailer.max = SEND_QUEUE_BYTES_MAX;
    return watched == NULL ? ERR_OK
                           : zk_watch_add(replica->zk->watches, &zk_of(listing->client)->watcher,
                                          watched->data, watched->len, WATCH_CHILD);
}

/* Sends the start of the answer, now that the size of the names is known. */
static enum err send_head(struct replica *replica, struct zk_listing *listing, size_t names_bytes)
{
    struct buffer *packet = &listing->packet;
    size_t bytes = packet->len + names_bytes + stat_bytes(listing);

    if (bytes - 4 > INT32_MAX) {
        return ERR_TOO_BIG;
    }
    put_be32(packet->data, (uint32_t)(bytes - 4));
    zk_count_sent(replica, listing->client, bytes);
    listing->unsent = packet->len + names_bytes;
    listing->is_leaving = true;
    send_names(replica, listing);
    return ERR_OK;
}

/* Counts one page of names. Sets *out_end after the last. */
static enum err count_names(struct replica *replica, struct zk_listing *listing,
                            const struct node_attr *dir, bool *out_end)
{
    if (dir->ino != listing->names.ino) {
        zk_names_count(&listing->names, dir->ino);
    }
    return zk_names_read(&listing->names, replica->tree, &listing->left, out_end);
}

/* Finds the size of the names, from the cache or by counting; sets *out_is_now once it is known. The path may lead to a
 * different directory in each turn. */
static enum err find_names(struct replica *replica, struct zk_listing *listing,
                           const struct node_attr *dir, size_t *out_bytes, bool *out_is_now)
{
    const struct zk_cached_dir *cached = NULL;
    enum err err = ERR_OK;

    if (!listing->counts) {
        /* Start loading a directory only once. If its list has left the cache while this listing waited, the list was
         * too large or memory ran out. */
        cached = zk_dir_cache_find(replica, dir, /* may_begin */ listing->awaited != dir->ino);
        listing->counts = cached == NULL;
        listing->awaited = dir->ino;
    }
    if (listing->counts) {
        err = count_names(replica, listing, dir, out_is_now);
        *out_bytes = listing->names.bytes;
    } else if (zk_cached_dir_is_complete(cached)) {
        err = zk_packed_view_open(&cached->packed, &listing->packed);
        *out_bytes = cached->packed.bytes;
        listing->is_packed = true;
        *out_is_now = true;
    }
    return err;
}

/* Finds the directory and, once the size of its names is known, starts the answer with the current state. */
static enum err find_moment(struct replica *replica, struct zk_listing *listing)
{
    struct jute_in in = jute_in(listing->body, listing->len);
    struct jute_bytes path = zk_path_unescaped(jute_bytes(&in), &listing->path);
    bool watches = jute_bool(&in);
    struct node_attr dir;
    size_t names_bytes = 0;
    bool is_now = false;
    enum err err = find_dir(replica, listing->client, &path, &dir);

    if (err == ERR_OK) {
        err = find_names(replica, listing, &dir, &names_bytes, &is_now);
    }
    if (err != ERR_OK || !is_now) {
        return err;
    }
    err = begin_answer(replica, listing, &dir, watches ? &path : NULL);
    if (err == ERR_OK) {
        err = send_head(replica, listing, names_bytes);
    }
    if (!listing->is_packed) {
        zk_names_take(&listing->names, replica->tree, &dir, &listing->packet);
    }
    return err;
}

static enum err list_children(struct replica *replica, struct zk_listing *listing, bool *out_end)
{
    enum err err = ERR_OK;

    if (!listing->is_leaving) {
        return find_moment(replica, listing);
    }
    err = zk_names_read(&listing->names, replica->tree, &listing->left, out_end);
    send_names(replica, listing);
    return err;
}

void zk_listings_changed(struct replica *replica, const struct tree_result *result)
{
    struct zk_listing *listing = NULL;

    TAILQ_FOREACH(listing, &replica->zk->listings, link)
    {
        for (size_t i = 0; i < result->change_count && listing->names.ino != UINT64_MAX; i++) {
            zk_names_changed(&listing->names, &result->changes[i]);
        }
        if (listing->is_leaving && !is_gathered(listing)) {
            send_names(replica, listing);
        }
    }
}

bool zk_list_defer(struct zk_client *client, const struct buffer *packet)
{
    struct zk_listing *listing = client->listing;

    if (listing == NULL || !listing->is_leaving) {
        return false;
    }
    if (listing->err == ERR_OK) {
        listing->err = buffer_append(&listing->trailer, packet->data, packet->len);
    }
    return true;
}

/* ---- sending in pages ---- */

#define LEAVE_BYTES_PAGE (256u * KIB)

/* Finishes a gathered answer. Sending starts in the next turn. */
static void begin_leaving(struct replica *replica, struct zk_listing *listing)
{
    struct buffer *packet = &listing->packet;

    put_be32(packet->data, (uint32_t)(packet->len - 4));
    put_be64(packet->data + ZK_HEADER_ZXID_AT, zk_applied(replica));
    zk_count_sent(replica, listing->client, packet->len);
    listing->trailer.max = SEND_QUEUE_BYTES_MAX;
    listing->unsent = packet->len;
    listing->is_leaving = true;
    listing->leaving_bytes = packet->len;
    replica->zk->leaving_bytes += packet->len;
    replica->zk->gathered = NULL;
}

/* Sends one page of cached names. */
static void leave_packed(struct replica *replica, struct zk_listing *listing, bool *out_end)
{
    const struct buffer *names = NULL;
    size_t sent = 0;

    while (sent < LEAVE_BYTES_PAGE && (names = zk_packed_next(&listing->packed)) != NULL) {
        client_send_bytes(replica, listing->client, names->data, names->len);
        sent += names->len;
    }
    listing->unsent -= sent;
    *out_end = names == NULL;
}

static void leave(struct replica *replica, struct zk_listing *listing, bool *out_end)
{
    const struct buffer *from = &listing->packet;
    size_t page = listing->unsent < LEAVE_BYTES_PAGE ? listing->unsent : LEAVE_BYTES_PAGE;

    client_send_bytes(replica, listing->client, from->data + from->len - listing->unsent, page);
    listing->unsent -= page;
    *out_end = listing->unsent == 0;
}

/* ---- data by pages ---- */

#define DATA_BYTES_PAGE (1u * MIB)
#define DATA_BEGUN_MAX  3u /* attempts; then applying pauses for the read */
#define LENGTH_BYTES    4u

/* Starts reading the node's data, or restarts because the node has changed. */
static enum err begin_data(struct zk_listing *listing, const struct node_attr *node, size_t at)
{
    struct buffer *packet = &listing->packet;
    enum err err = ERR_OK;

    listing->node = *node;
    listing->begun++;
    packet->len = at;
    if (node->data_bytes + LENGTH_BYTES + STAT_BYTES > packet->max - at) {
        return ERR_TOO_BIG;
    }
    err = buffer_append_be32(packet, 0);
    /* Reserve all space now: copying into a larger buffer later would take more than a turn. */
    return err == ERR_OK && buffer_reserve(packet, node->data_bytes + STAT_BYTES) == NULL
               ? ERR_MEMORY
               : err;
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
    enum err err = tree_lookup(replica->tree, &address, &who, &node, /* parent */ NULL);

    if (err == ERR_OK && (listing->begun == 0 || node.ino != listing->node.ino ||
                          node.azxid != listing->node.azxid)) {
        err = begin_data(listing, &node, at);
    }
    if (err == ERR_OK) {
        err = tree_read(replica->tree, &address, &who, packet->len - data_at, DATA_BYTES_PAGE,
                        &node, packet);
    }
    if (err == ERR_OK && packet->len - data_at == node.data_bytes) {
        put_be32(packet->data + at, (uint32_t)node.data_bytes);
        zk_put_stat(replica->tree, &out, &listing->node);
        listing->begun = 0;
        *out_end = true;
        err = out.err;
    }
    return err;
}

bool zk_blocks_apply(const struct zk *zk)
{
    return zk->gathered != NULL && zk->gathered->begun >= DATA_BEGUN_MAX;
}

/* ---- multiRead ---- */

/* Reads the header and path of the next part. Returns false at the end or if the packet is malformed. */
static bool next_part(struct jute_in *in, int32_t *out_type, struct jute_bytes *out_path)
{
    if (!zk_take_multi_header(in, out_type)) {
        return false;
    }
    *out_path = jute_bytes(in);
    (void)jute_bool(in); /* watch: ZooKeeper sets none here */
    return !in->bad;
}

static enum err check_parts(const struct zk_listing *listing)
{
    struct jute_in in = jute_in(listing->body, listing->len);
    struct jute_bytes path;
    int32_t type = 0;

    while (next_part(&in, &type, &path)) {
        if (type != ZK_GET_DATA && type != ZK_GET_CHILDREN) {
            return ERR_MALFORMED;
        }
    }
    return in.bad ? ERR_MALFORMED : ERR_OK;
}

#define PART_HEADER 9u /* bytes */

static bool is_long(struct replica *replica, const struct client *client,
                    const struct jute_bytes *path)
{
    struct tree_identity who = zk_identity(zk_of(client));
    struct tree_address at = zk_address_of(path);
    struct node_attr node;

    return !path->is_null &&
           tree_lookup(replica->tree, &at, &who, &node, /* parent */ NULL) == ERR_OK &&
           node.data_bytes > DATA_BYTES_PAGE;
}

static bool ends_answer(enum err err)
{
    return err == ERR_MEMORY || err == ERR_TOO_BIG;
}

/* Replaces the output of a part, from offset `before` on, with an error. */
static enum err fail_part(struct zk_listing *listing, size_t before, enum err err)
{
    struct jute_out out = {.buffer = &listing->packet};

    if (ends_answer(err)) {
        return err;
    }
    listing->packet.len = before;
    zk_put_multi_header(&out, ZK_ERROR, false, zk_code_of(err));
    jute_put_int(&out, zk_code_of(err));
    return out.err;
}

/* Writes a getData part, in pages if the data is long. *out_end stays true if the part is complete. */
static enum err put_data_part(struct replica *replica, struct zk_listing *listing,
                              const struct jute_bytes *path, bool *out_end)
{
    struct jute_out out = {.buffer = &listing->packet};
    size_t before = listing->begun != 0 ? listing->data_part_at : listing->packet.len;
    bool is_by_pages = listing->begun != 0 || is_long(replica, listing->client, path);
    size_t cost = 1;
    enum err err = ERR_OK;

    if (is_by_pages) {
        *out_end = false;
        listing->left = 0;
    }
    if (is_by_pages && listing->call == NULL) {
        return ERR_OK; /* The part needs another turn. */
    }
    if (listing->begun == 0) {
        zk_put_multi_header(&out, ZK_GET_DATA, false, ZK_OK);
    }
    if (is_by_pages) {
        listing->data_part_at = before;
        err = gather_data(replica, listing, path, before + PART_HEADER, out_end);
    } else {
        err = zk_put_data(replica, listing->client, path, &out);
        cost += (listing->packet.len - before) / KIB;
        listing->left -= cost < listing->left ? cost : listing->left;
    }
    err = out.err != ERR_OK ? out.err : err;
    if (err == ERR_OK) {
        return ERR_OK;
    }
    listing->begun = 0;
    *out_end = true;
    return fail_part(listing, before, err);
}

/* Writes a getChildren part, with the names as of the part's start. Sets *out_end after the last name. */
static enum err put_names_part(struct replica *replica, struct zk_listing *listing,
                               const struct jute_bytes *path, bool *out_end)
{
    struct jute_out out = {.buffer = &listing->packet};
    struct node_attr dir;
    enum err err = path->is_null ? ERR_MALFORMED : ERR_OK;

    if (listing->names.ino == UINT64_MAX) {
        listing->left--;
        if (err == ERR_OK) {
            err = find_dir(replica, listing->client, path, &dir);
        }
        if (err != ERR_OK) {
            return fail_part(listing, listing->packet.len, err);
        }
        zk_put_multi_header(&out, ZK_GET_CHILDREN, false, ZK_OK);
        jute_put_int(&out, (int32_t)dir.children);
        zk_names_take(&listing->names, replica->tree, &dir, &listing->packet);
    }
    return out.err != ERR_OK
               ? out.err
               : zk_names_read(&listing->names, replica->tree, &listing->left, out_end);
}

static enum err read_parts(struct replica *replica, struct zk_listing *listing, bool *out_end)
{
    struct jute_out out = {.buffer = &listing->packet};
    enum err err = listing->has_begun ? ERR_OK : check_parts(listing);

    while (err == ERR_OK && listing->left > 0) {
        struct jute_in in =
            jute_in(listing->body + listing->part_at, listing->len - listing->part_at);
        struct jute_bytes path;
        int32_t type = 0;
        bool is_whole = true;

        if (!next_part(&in, &type, &path)) {
            zk_put_multi_header(&out, -1, true, -1);
            *out_end = true;
            return out.err;
        }
        path = zk_path_unescaped(path, &listing->path);
        err = type == ZK_GET_DATA ? put_data_part(replica, listing, &path, &is_whole)
                                  : put_names_part(replica, listing, &path, &is_whole);
        listing->part_at = is_whole ? listing->len - in.left : listing->part_at;
    }
    return err;
}

static enum err list_parts(struct replica *replica, struct zk_listing *listing)
{
    bool is_end = false;
    enum err err = read_parts(replica, listing, &is_end);

    if (err == ERR_OK && is_end) {
        begin_leaving(replica, listing);
    }
    return err;
}

enum err zk_multi_read(struct replica *replica, struct client *client, const uint8_t *body,
                       size_t len, struct jute_out *out, bool *out_end)
{
    struct zk_listing now = {.client = client,
                             .body = body,
                             .len = len,
                             .packet = *out->buffer,
                             .left = ZK_LISTING_PAGE,
                             .names = {.ino = UINT64_MAX}};
    enum err err = ERR_OK;

    now.packet.max = ZK_MULTI_READ_BYTES_MAX;
    err = read_parts(replica, &now, out_end);
    now.packet.max = out->buffer->max;
    *out->buffer = now.packet;
    buffer_done(&now.path);
    return err;
}

/* ---- getAllChildrenNumber ---- */

static enum err count_below(struct replica *replica, struct zk_listing *listing, bool *out_end)
{
    struct jute_out out = {.buffer = &listing->packet};
    enum err err = ERR_OK;

    if (!listing->has_begun) {
        err = zk_descendants_begin(replica, listing->client, listing->body, listing->len,
                                   &listing->below);
    }
    if (err == ERR_OK) {
        err = zk_descendants_continue(replica->tree, &listing->below, out_end);
    }
    if (err == ERR_OK && *out_end) {
        jute_put_int(&out, (int32_t)listing->below.total);
        err = out.err;
    }
    return err;
}

/* ---- getData of a large node ---- */

#define DATA_LENGTH_AT 20u /* offset of the data's length, after the header */

static enum err list_data(struct replica *replica, struct zk_listing *listing)
{
    struct jute_in in = jute_in(listing->body, listing->len);
    struct jute_bytes path = zk_path_unescaped(jute_bytes(&in), &listing->path);
    bool watches = jute_bool(&in);
    bool is_end = false;
    enum err err = ERR_OK;

    err = gather_data(replica, listing, &path, DATA_LENGTH_AT, &is_end);
    if (err == ERR_OK && is_end && watches) {
        err = zk_watch_add(replica->zk->watches, &zk_of(listing->client)->watcher, path.data,
                           path.len, WATCH_DATA);
    }
    if (err == ERR_OK && is_end) {
        begin_leaving(replica, listing);
    }
    return err;
}

/* ---- getEphemerals ---- */

#define OWNED_COUNT_AT 20u /* offset of the count of paths, after the header */

static enum err list_owned(struct replica *replica, struct zk_listing *listing)
{
    struct jute_out out = {.buffer = &listing->packet};
    bool is_end = false;
    enum err err = ERR_OK;

    if (!listing->has_begun) {
        jute_put_int(&out, 0);
    }
    err = zk_owned_read(replica, listing->client, listing->body, listing->len, &listing->owned,
                        &out, &is_end);
    if (err == ERR_OK && is_end) {
        put_be32(listing->packet.data + OWNED_COUNT_AT, listing->owned.count);
        begin_leaving(replica, listing);
    }
    return err;
}

/* ---- all ---- */

static void free_listing(struct zk *zk, struct zk_listing *listing)
{
    TAILQ_REMOVE(&zk->listings, listing, link);
    zk_of(listing->client)->listing = NULL;
    zk->gathered = zk->gathered == listing ? NULL : zk->gathered;
    zk->leaving_bytes -= listing->leaving_bytes;
    zk_packed_view_done(&listing->packed);
    zk_descendants_done(&listing->below);
    buffer_done(&listing->path);
    buffer_done(&listing->packet);
    buffer_done(&listing->trailer);
    free(listing);
}

/* After the names, sends the end of the answer and then each held packet separately. ZooKeeper's C client overlooks a
 * second packet in the same TLS record (net/stream_write.c). */
static void send_trailer(struct replica *replica, struct zk_listing *listing)
{
    const struct buffer *trailer = &listing->trailer;
    size_t len = stat_bytes(listing);

    CHECK_OP(listing->unsent, ==, 0u);
    for (size_t at = 0; at < trailer->len; at += len) {
        if (at > 0 || len == 0) {
            len = 4 + get_be32(trailer->data + at);
        }
        client_send_bytes(replica, listing->client, trailer->data + at, len);
    }
}

static void answer(struct replica *replica, struct zk_listing *listing, enum err err)
{
    struct jute_out out = {.buffer = &listing->packet};

    if (err == ERR_OK) {
        put_be64(listing->packet.data + ZK_HEADER_ZXID_AT, zk_applied(replica));
    } else if (ends_answer(err)) {
        out.err = err;
    } else {
        out = zk_header_begin(&listing->packet, listing->call->xid, zk_applied(replica),
                              zk_code_of(err));
    }
    zk_answer_send(replica, listing->client, &out);
}

/* Ends a listing and completes its call. */
static void end(struct replica *replica, struct zk_listing *listing, enum err err)
{
    struct client *client = listing->client;

    if (err == ERR_OK && listing->is_leaving) {
        send_trailer(replica, listing);
    } else {
        answer(replica, listing, err);
    }
    free_listing(replica->zk, listing);
    zk_first_answered(replica, client);
}

enum err zk_list_begin(struct zk *zk, struct client *client, struct zk_call *call)
{
    struct zk_listing *listing = calloc(1, sizeof *listing);
    struct jute_out out;

    if (listing == NULL) {
        return ERR_MEMORY;
    }
    out = zk_header_begin(&listing->packet, call->xid, /* zxid */ 0, ZK_OK);
    if (out.err != ERR_OK) {
        buffer_done(&listing->packet);
        free(listing);
        return out.err;
    }
    listing->packet.max = call->type == ZK_MULTI_READ ? ZK_MULTI_READ_BYTES_MAX : INT32_MAX;
    listing->client = client;
    listing->call = call;
    listing->body = call->body;
    listing->len = call->len;
    listing->names.ino = UINT64_MAX;
    zk_of(client)->listing = listing;
    TAILQ_INSERT_TAIL(&zk->listings, listing, link);
    return ERR_OK;
}

void zk_list_drop(struct zk *zk, struct zk_client *client)
{
    if (client->listing != NULL) {
        free_listing(zk, client->listing);
    }
}

static bool is_to_gather(const struct zk_listing *listing)
{
    return is_gathered(listing) && !listing->is_leaving;
}

/* True if the listing can make progress. It pauses while its client does not read the answer. */
static bool may_go_on(struct replica *replica, const struct zk_listing *listing)
{
    const struct zk *zk = replica->zk;
    bool is_full = zk->gathered != NULL || zk->leaving_bytes > LARGE_ANSWERS_BYTES_MAX;

    if (listing->err != ERR_OK || listing == zk->gathered) {
        return true;
    }
    if (listing->awaited != 0 && !listing->is_leaving && !listing->counts &&
        zk_dir_cache_is_loading(&zk->dir_cache, listing->awaited)) {
        return false;
    }
    return !(is_to_gather(listing) && is_full) &&
           replica->env.client_has_room(replica->env.context, listing->client->conn,
                                        /* for_large */ is_to_gather(listing));
}

/* Picks the least recently served listing that can make progress. NULL: none. */
static struct zk_listing *pick(struct replica *replica)
{
    struct zk *zk = replica->zk;
    struct zk_listing *listing = TAILQ_FIRST(&zk->listings);

    while (listing != NULL && !may_go_on(replica, listing)) {
        listing = TAILQ_NEXT(listing, link);
    }
    if (listing != NULL) {
        TAILQ_REMOVE(&zk->listings, listing, link);
        TAILQ_INSERT_TAIL(&zk->listings, listing, link);
        zk->gathered = is_to_gather(listing) ? listing : zk->gathered;
    }
    return listing;
}

static enum err go_on(struct replica *replica, struct zk_listing *listing, bool *out_end)
{
    if (listing->is_leaving && listing->is_packed) {
        leave_packed(replica, listing, out_end);
        return ERR_OK;
    }
    if (listing->is_leaving && is_gathered(listing)) {
        leave(replica, listing, out_end);
        return ERR_OK;
    }
    switch (listing->call->type) {
    case ZK_MULTI_READ:
        return list_parts(replica, listing);
    case ZK_GET_ALL_CHILDREN_NUMBER:
        return count_below(replica, listing, out_end);
    case ZK_GET_EPHEMERALS:
        return list_owned(replica, listing);
    case ZK_GET_DATA:
        return list_data(replica, listing);
    default:
        return list_children(replica, listing, out_end);
    }
}

bool zk_listings_turn(struct replica *replica)
{
    bool is_reading = zk_dir_cache_turn(replica);
    struct zk_listing *listing = pick(replica);
    bool is_end = false;
    enum err err = ERR_OK;

    if (listing == NULL) {
        return is_reading;
    }
    listing->left = ZK_LISTING_PAGE;
    err = listing->err == ERR_OK ? go_on(replica, listing, &is_end) : listing->err;
    listing->has_begun = true;
    if (err != ERR_OK || is_end) {
        end(replica, listing, err);
    }
    return is_reading || !TAILQ_EMPTY(&replica->zk->listings);
}
