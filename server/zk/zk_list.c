/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads that take more than one iteration: large directories, large data, multiRead, getEphemerals and descendant counts. A
 * million names take seconds to read. Each iteration therefore reads one page of one such read, while the tree keeps
 * changing and other clients are served.
 *
 * A getChildren answer is streamed rather than built in memory, because it can be huge and many clients may ask at
 * once. But a packet begins with its length, so a first pass counts the names. The answer shows the state at the end of
 * the count. At that moment the header is sent and the watch is set. The names of that state follow in pages, as fast
 * as the client reads them (zk_names.c).
 *
 * The counting pass is needed only if the directory cannot be cached. Usually its names are in the cache, or are first
 * loaded into it (zk_dir_cache.c). The answer is then sent from a snapshot of the cache, taken together with the
 * header.
 *
 * The other answers are "gathered": built whole in memory (zk_gather.c), because their length is not known earlier.
 * Only one answer is gathered at a time. No gathering starts while the gathered answers in transmission exceed
 * LARGE_ANSWERS_BYTES_MAX in total. Gathered answers are sent in pages, because copying a million paths takes more than
 * an iteration.
 *
 * Invariant: while an answer is being sent in pages, the client is sent nothing else, because the answer is a single
 * packet. Other packets, such as watch events, are deferred until its end. If the connection ends first, the deferred
 * packets are lost with the rest of the answer.
 */
#include <stdlib.h>

#include "common/base/check.h"
#include "server/zk/zk_list.h"

/* True if the whole answer is built in memory before it is sent. */
static bool is_gathered(const struct zk_listing *listing)
{
    return listing->type == ZK_MULTI_READ || listing->type == ZK_GET_EPHEMERALS ||
           listing->type == ZK_GET_DATA;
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
    return listing->type == ZK_GET_CHILDREN2 ? ZK_STAT_BYTES : 0;
}

/* Builds the bytes before and after the names, from the current state. */
static void begin_answer(struct replica *replica, struct zk_listing *listing,
                         const struct node_attr *dir)
{
    struct jute_out head = zk_header_begin(&listing->packet, listing->call->xid,
                                           zk_shown(replica, listing->client), ZK_OK);
    struct jute_out trailer = {.buffer = &listing->trailer};

    jute_put_int(&head, (int32_t)dir->children);
    if (stat_bytes(listing) != 0) {
        zk_put_stat(replica->tree, &trailer, dir);
    }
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
    listing->is_sending = true;
    send_names(replica, listing);
    return ERR_OK;
}

/* Determines the total size of the directory's names, from the cache or by counting. Sets *out_is_known when done.
 * `dir` may be a different directory in each iteration, because the path is resolved again. */
static enum err find_names(struct replica *replica, struct zk_listing *listing,
                           const struct node_attr *dir, size_t *out_bytes, bool *out_is_known)
{
    const struct zk_cached_dir *cached = NULL;

    if (!listing->counts) {
        /* Ask the cache to load the directory, but only on the first attempt. If the cache has no entry for it, count
         * the names in the tree. The cache drops an entry if the directory is too large or the cache is full. */
        cached = zk_dir_cache_find(replica, dir, /* may_begin */ listing->awaited != dir->ino);
        listing->counts = cached == NULL;
        listing->awaited = dir->ino;
    }
    if (listing->counts) {
        if (dir->ino != listing->names.ino) {
            listing->names = (struct zk_names){.ino = dir->ino};
        }
        TRY(zk_names_read(&listing->names, replica->tree, &listing->left, out_is_known));
        *out_bytes = listing->names.bytes;
    } else if (zk_cached_dir_is_complete(cached)) {
        zk_packed_view_open(&cached->packed, &listing->packed);
        *out_bytes = cached->packed.bytes;
        listing->is_packed = true;
        *out_is_known = true;
    }
    return ERR_OK;
}

/* Finds the directory and determines the size of its names. Once the size is known, starts the answer from the
 * directory's current state. */
static enum err begin_children(struct replica *replica, struct zk_listing *listing)
{
    struct jute_in in = listing->request;
    struct jute_bytes path = zk_path_unescaped(jute_bytes(&in), &listing->path);
    bool watches = jute_bool(&in);
    struct node_attr dir;
    size_t names_bytes = 0;
    bool is_known = false;

    TRY(zk_find_dir(replica, listing->client, &path, &dir));
    TRY(find_names(replica, listing, &dir, &names_bytes, &is_known));
    if (!is_known) {
        return ERR_OK;
    }
    begin_answer(replica, listing, &dir);
    if (watches) {
        TRY(zk_watch_add(replica, listing->client, &path, WATCH_CHILD));
    }
    TRY(send_head(replica, listing, names_bytes));
    if (!listing->is_packed) {
        zk_names_write(&listing->names, replica->tree, &dir, &listing->packet);
    }
    return ERR_OK;
}

void zk_listings_changed(struct replica *replica, const struct tree_result *result)
{
    struct zk_listing *listing = NULL;

    TAILQ_FOREACH(listing, &replica->zk->listings, link)
    {
        for (size_t i = 0; i < result->change_count && listing->names.ino != UINT64_MAX; i++) {
            zk_names_changed(&listing->names, &result->changes[i]);
        }
        if (listing->is_sending && !is_gathered(listing)) {
            send_names(replica, listing);
        }
    }
}

bool zk_list_defer(struct zk_client *client, const struct buffer *packet)
{
    struct zk_listing *listing = client->listing;

    if (listing == NULL || !listing->is_sending) {
        return false;
    }
    if (listing->err == ERR_OK) {
        buffer_append(&listing->trailer, packet->data, packet->len);
        listing->err = listing->trailer.err;
        listing->client->deferred_bytes = listing->trailer.len;
    }
    return true;
}

/* ---- sending in pages ---- */

#define SEND_BYTES_PAGE (256u * KIB)

/* Finishes a gathered answer. Sending starts in the next iteration. */
static void begin_sending(struct replica *replica, struct zk_listing *listing)
{
    struct buffer *packet = &listing->packet;

    put_be32(packet->data, (uint32_t)(packet->len - 4));
    put_be64(packet->data + ZK_HEADER_ZXID_AT, zk_shown(replica, listing->client));
    zk_count_sent(replica, listing->client, packet->len);
    listing->unsent = packet->len;
    listing->is_sending = true;
    listing->sending_bytes = packet->len;
    replica->zk->sending_bytes += packet->len;
    replica->zk->gathered = NULL;
}

/* Sends one page of cached names. */
static void send_packed_page(struct replica *replica, struct zk_listing *listing, bool *out_end)
{
    const struct buffer *names = NULL;
    size_t sent = 0;

    while (sent < SEND_BYTES_PAGE && (names = zk_packed_next(&listing->packed)) != NULL) {
        client_send_bytes(replica, listing->client, names->data, names->len);
        sent += names->len;
    }
    listing->unsent -= sent;
    *out_end = names == NULL;
}

static void send_gathered_page(struct replica *replica, struct zk_listing *listing, bool *out_end)
{
    const struct buffer *from = &listing->packet;
    size_t page = listing->unsent < SEND_BYTES_PAGE ? listing->unsent : SEND_BYTES_PAGE;

    client_send_bytes(replica, listing->client, from->data + from->len - listing->unsent, page);
    listing->unsent -= page;
    *out_end = listing->unsent == 0;
}

/* ---- scheduling ---- */

static void free_listing(struct zk *zk, struct zk_listing *listing)
{
    TAILQ_REMOVE(&zk->listings, listing, link);
    zk_of(listing->client)->listing = NULL;
    zk->gathered = zk->gathered == listing ? NULL : zk->gathered;
    zk->sending_bytes -= listing->sending_bytes;
    zk_packed_view_done(&listing->packed);
    buffer_done(&listing->dirs);
    buffer_done(&listing->path);
    buffer_done(&listing->packet);
    listing->client->deferred_bytes = 0;
    buffer_done(&listing->trailer);
    free(listing);
}

/* Sends the bytes of the answer that follow the names. Then sends the deferred packets. Each packet is sent separately,
 * because ZooKeeper's C client overlooks a second packet in the same TLS record (common/net/stream_write.c). */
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
        put_be64(listing->packet.data + ZK_HEADER_ZXID_AT, zk_shown(replica, listing->client));
    } else if (err == ERR_TOO_BIG) {
        out.err = err;
    } else {
        zk_log_failed_read(replica, listing->client, /* path */ NULL, err);
        out = zk_header_begin(&listing->packet, listing->call->xid,
                              zk_shown(replica, listing->client), zk_code_of(err));
    }
    zk_answer_send(replica, listing->client, &out);
}

/* Ends a listing and completes its call. */
static void end(struct replica *replica, struct zk_listing *listing, enum err err)
{
    struct client *client = listing->client;

    if (err == ERR_OK && listing->is_sending) {
        send_trailer(replica, listing);
    } else {
        answer(replica, listing, err);
    }
    free_listing(replica->zk, listing);
    zk_first_answered(replica, client);
}

void zk_list_begin(struct replica *replica, struct client *client, struct zk_call *call)
{
    struct zk_listing *listing = xmalloc(sizeof *listing);

    *listing = (struct zk_listing){
        .replica = replica,
        .client = client,
        .call = call,
        .type = call->type,
        .request = jute_in(call->body, call->len),
        .packet.max = call->type == ZK_MULTI_READ ? ZK_MULTI_READ_BYTES_MAX : INT32_MAX,
        .trailer.max = SEND_QUEUE_BYTES_MAX,
        .names.ino = UINT64_MAX};
    (void)zk_header_begin(&listing->packet, call->xid, /* zxid */ 0, ZK_OK);
    zk_of(client)->listing = listing;
    TAILQ_INSERT_TAIL(&replica->zk->listings, listing, link);
}

void zk_list_drop(struct zk *zk, struct zk_client *client)
{
    if (client->listing != NULL) {
        free_listing(zk, client->listing);
    }
}

static bool needs_gathering(const struct zk_listing *listing)
{
    return is_gathered(listing) && !listing->is_sending;
}

/* True if the listing can make progress. It pauses while its client does not read the answer. */
static bool can_continue(struct replica *replica, const struct zk_listing *listing)
{
    const struct zk *zk = replica->zk;
    bool is_full = zk->gathered != NULL || zk->sending_bytes > LARGE_ANSWERS_BYTES_MAX;

    if (listing->err != ERR_OK || listing == zk->gathered) {
        return true;
    }
    if (listing->awaited != 0 && !listing->is_sending && !listing->counts &&
        zk_dir_cache_is_loading(&zk->dir_cache, listing->awaited)) {
        return false;
    }
    return !(needs_gathering(listing) && is_full) &&
           zk_can_send(replica, listing->client,
                       /* for_large */ needs_gathering(listing));
}

/* Returns the least recently served listing that can make progress, or NULL if there is none. */
static struct zk_listing *pick(struct replica *replica)
{
    struct zk *zk = replica->zk;
    struct zk_listing *listing = TAILQ_FIRST(&zk->listings);

    while (listing != NULL && !can_continue(replica, listing)) {
        listing = TAILQ_NEXT(listing, link);
    }
    if (listing != NULL) {
        TAILQ_REMOVE(&zk->listings, listing, link);
        TAILQ_INSERT_TAIL(&zk->listings, listing, link);
        zk->gathered = needs_gathering(listing) ? listing : zk->gathered;
    }
    return listing;
}

static enum err read_or_send_page(struct replica *replica, struct zk_listing *listing,
                                  bool *out_end)
{
    enum err err = ERR_OK;
    bool is_whole = false;

    if (listing->type == ZK_GET_ALL_CHILDREN_NUMBER) {
        err = zk_gather(listing, out_end); /* The answer is one number, so it needs no pages. */
    } else if (needs_gathering(listing)) {
        err = zk_gather(listing, &is_whole);
        if (err == ERR_OK && is_whole) {
            begin_sending(replica, listing);
        }
    } else if (is_gathered(listing)) {
        send_gathered_page(replica, listing, out_end);
    } else if (!listing->is_sending) {
        err = begin_children(replica, listing);
    } else if (listing->is_packed) {
        send_packed_page(replica, listing, out_end);
    } else {
        err = zk_names_read(&listing->names, replica->tree, &listing->left, out_end);
        send_names(replica, listing);
    }
    return err;
}

bool zk_listings_iteration(struct replica *replica)
{
    bool is_reading = zk_dir_cache_iteration(replica);
    struct zk_listing *listing = pick(replica);
    bool is_end = false;

    if (listing == NULL) {
        return is_reading;
    }
    listing->left = ZK_LISTING_PAGE;
    enum err err =
        listing->err == ERR_OK ? read_or_send_page(replica, listing, &is_end) : listing->err;
    listing->has_begun = true;
    if (err != ERR_OK || is_end) {
        end(replica, listing, err);
    }
    return is_reading || !TAILQ_EMPTY(&replica->zk->listings);
}
