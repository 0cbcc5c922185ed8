/* SPDX-License-Identifier: Apache-2.0
 *
 * The calls that fill a copy. A call names its node by ino, because an event can remove the node at any time.
 *
 * Invariant: a node has is_fetched set while a call works on it, and while it is skipped, until fill->retry_ms.
 */
#include "fs/mount/mirror_copy/fill.h"

#include <stdlib.h>
#include <sys/param.h>
#include <utlist.h>

#include "fs/mount/mirror_copy/copy_change.h"
#include "fs/mount/nodes/listing.h"

#define PAGE_BYTES (128u * KIB)
/* Limits on the calls in flight. Pongs and the answers for programs share the connection, and wait behind theirs. */
#define CALLS_MAX      64u
#define CALL_BYTES_MAX (4u * MIB)
#define MISSES_MAX     8u    /* the copy then stands still, and nodes that miss are skipped */
#define RETRY_MS       5000u /* for a skipped node */

/* One request: for a page of a listing, a chunk of data, or the extended attributes. */
struct fill_call {
    struct fill_call *prev;
    struct fill_call *next;
    struct fill *fill; /* NULL once the call is canceled */
    struct call *call;
    uint64_t ino;
    Wire__Request__BodyCase kind;
    uint64_t position; /* the cookie or the offset */
    size_t bytes;
};

/* ---- requests ---- */

static void on_answer(void *arg, enum err err, const Wire__Answer *answer);

static uint64_t first_gap(const struct content *content)
{
    return content != NULL ? content_gap(content, (unsigned)__builtin_ctzll(content->missing)) : 0;
}

static void skip(struct fill *fill)
{
    fill->retry_ms = fill->retry_ms != 0 ? fill->retry_ms : uv_now(fill->mount->loop) + RETRY_MS;
}

static void send_call(struct fill *fill, struct copy_node *node, Wire__Request__BodyCase kind,
                      uint64_t position)
{
    Wire__Address *at = AT_INO(node->ino);
    bool is_listing = kind == WIRE__REQUEST__BODY_CHILDREN;
    bool is_data = kind == WIRE__REQUEST__BODY_DATA;
    uint64_t chunk_bytes = DATA_CHUNK_BYTES - position % DATA_CHUNK_BYTES;
    Wire__Request *request =
        is_listing ? REQUEST_CHILDREN(at, .cookie = position, .bytes_max = PAGE_BYTES,
                                      .data_from_zxid = fill->data_from_zxid)
        : is_data  ? REQUEST_DATA(at, .offset = position, .bytes_max = chunk_bytes,
                                  .wanted_mzxid = node->attr.mzxid)
                   : REQUEST_XATTRS(at);
    struct fill_call *call = xmalloc(sizeof *call);
    enum err err = ERR_OK;

    request->for_mirror = true;
    copy_set_fetched(fill->copy, node, true);
    *call = (struct fill_call){.fill = fill,
                               .ino = node->ino,
                               .kind = kind,
                               .position = position,
                               .bytes = is_data ? MIN(chunk_bytes, node->attr.data_bytes - position)
                                        : is_listing ? PAGE_BYTES
                                                     : 0};
    /* The call needs no deadline, because it is canceled when the connection breaks. */
    call->call = client_call(fill->mount->client, request,
                             &(struct call_options){.done = on_answer, .arg = call}, &err);
    bool is_sent = call->call != NULL;
    if (is_listing) {
        copy_set_needs_listing(fill->copy, node, !is_sent);
    }
    if (!is_sent) {
        free(call);
        skip(fill);
        return;
    }
    DL_APPEND(fill->calls, call);
    fill->call_count++;
    fill->call_bytes += call->bytes;
}

static void forget_call(struct fill *fill, struct fill_call *call)
{
    DL_DELETE(fill->calls, call);
    fill->call_count--;
    fill->call_bytes -= call->bytes;
    call->fill = NULL;
}

/* ---- answers ---- */

static bool page_fits(const struct copy *copy, const Wire__Answer *page)
{
    bool fits = listing_is_well_formed(page) && (page->n_entries > 0 || page->end) &&
                page->attr->azxid <= copy->zxid;
    for (size_t i = 0; fits && i < page->n_entries; i++) {
        fits = page->entries[i]->attr->azxid <= copy->zxid;
    }
    return fits;
}

/* True if the answer describes the node as it is in the copy's state. `answer` may be NULL. */
static bool fits(const struct copy *copy, const struct fill_call *call, const Wire__Answer *answer)
{
    const struct copy_node *node = copy_find(copy, call->ino);
    const Wire__Attr *attr = answer != NULL ? answer->attr : NULL;
    if (node == NULL || attr == NULL) {
        return node == NULL;
    }
    if (call->kind == WIRE__REQUEST__BODY_CHILDREN) {
        return page_fits(copy, answer);
    }
    if (call->kind == WIRE__REQUEST__BODY_XATTRS) {
        return !copy_attrs_differ(attr, &node->attr) &&
               (answer->n_xattrs > 0 || !copy_lacks_xattrs(node));
    }
    uint64_t end = MIN(attr->data_bytes, roundup(call->position + 1, DATA_CHUNK_BYTES));
    return attr->birth_ns == node->attr.birth_ns && attr->mzxid == node->attr.mzxid &&
           attr->data_bytes == node->attr.data_bytes && attr->data_bytes <= FILE_BYTES_LIMIT &&
           answer->data.len == end - MIN(end, call->position);
}

static void take_data(struct copy *copy, struct copy_node *node, uint64_t offset,
                      ProtobufCBinaryData bytes)
{
    struct content *content =
        node->content != NULL ? content_ref(node->content) : content_new_missing(&node->attr);
    if (content == NULL) {
        copy->has_failed = true;
        return;
    }
    content_fill(content, offset, bytes);
    copy_set_content(copy, node, content);
}

static void take_answer(struct fill *fill, const struct fill_call *call, struct copy_node *node,
                        const Wire__Answer *answer)
{
    struct copy *copy = fill->copy;
    copy_set_fetched(copy, node, false);
    if (call->kind == WIRE__REQUEST__BODY_CHILDREN) {
        copy_apply_page(copy, node, call->position, answer);
        if (!answer->end && !node->needs_listing) {
            send_call(fill, node, call->kind, answer->entries[answer->n_entries - 1]->cookie);
        }
        copy_sweep(copy, NULL, NULL);
    } else if (call->kind == WIRE__REQUEST__BODY_DATA && copy_lacks_data(node)) {
        take_data(copy, node, call->position, answer->data);
    } else if (call->kind == WIRE__REQUEST__BODY_XATTRS && copy_lacks_xattrs(node)) {
        copy_set_xattrs(copy, node, answer->xattrs, answer->n_xattrs);
    }
}

/* Wants the node again, at once or after a pause. */
static void take_miss(struct fill *fill, const struct fill_call *call, struct copy_node *node)
{
    if (call->kind == WIRE__REQUEST__BODY_CHILDREN) {
        copy_set_needs_listing(fill->copy, node, true);
    }
    if (fill->misses < MISSES_MAX) {
        copy_set_fetched(fill->copy, node, false);
    } else {
        skip(fill);
    }
}

/* Brings the copy to the state in which the replica has answered. */
static void move_on(struct fill *fill, const struct fill_call *call, const Wire__Answer *answer)
{
    (void)backlog_apply(fill->backlog, fill->copy, fill->is_verified);
    if (answer != NULL && call->kind == WIRE__REQUEST__BODY_CHILDREN) {
        /* No event reports the changes in a directory that was never listed. */
        fill->copy->zxid = MAX(fill->copy->zxid, answer->zxid);
    }
}

static void handle_answer(struct fill *fill, const struct fill_call *call,
                          const Wire__Answer *answer)
{
    if (!fill->is_verified) {
        move_on(fill, call, answer);
    }
    if (!fits(fill->copy, call, answer) && fill->misses < MISSES_MAX) {
        fill->misses++;
        move_on(fill, call, answer);
    }
    struct copy_node *node = copy_find(fill->copy, call->ino);
    if (node != NULL && answer != NULL && fits(fill->copy, call, answer)) {
        take_answer(fill, call, node, answer);
    } else if (node != NULL) {
        take_miss(fill, call, node);
    }
}

static void on_answer(void *arg, enum err err, const Wire__Answer *answer)
{
    struct fill_call *call = arg;
    struct fill *fill = call->fill;
    if (fill != NULL) {
        forget_call(fill, call);
        backlog_note_zxid(fill->backlog, answer != NULL ? answer->zxid : 0);
        handle_answer(fill, call, err == ERR_OK ? answer : NULL);
        fill->progress(fill->arg);
    }
    free(call);
}

/* ---- the iteration ---- */

/* Makes all nodes wanted again that lack something and have no call. */
static void retry_all(struct fill *fill)
{
    struct copy *copy = fill->copy;
    for (struct copy_node *node = copy->nodes; node != NULL; node = node->hh.next) {
        if (node->is_fetched) {
            copy_set_fetched(copy, node, false);
        }
    }
    for (const struct fill_call *call = fill->calls; call != NULL; call = call->next) {
        struct copy_node *node = copy_find(copy, call->ino);
        if (node != NULL) {
            copy_set_fetched(copy, node, true);
        }
    }
    fill->retry_ms = 0;
}

void fill_iteration(struct fill *fill)
{
    struct copy *copy = fill->copy;
    if (copy == NULL) {
        return;
    }
    /* A retry must not prolong the wait for which the node was skipped. */
    if (fill->retry_ms != 0 && uv_now(fill->mount->loop) >= fill->retry_ms &&
        (fill->misses < MISSES_MAX || !fill_is_busy(fill))) {
        fill->misses = 0;
        retry_all(fill);
    }
    while (copy->wanted != NULL && fill->call_count < CALLS_MAX &&
           fill->call_bytes < CALL_BYTES_MAX) {
        struct copy_node *node = copy->wanted;
        if (node->needs_listing) {
            send_call(fill, node, WIRE__REQUEST__BODY_CHILDREN, 0);
        } else if (copy_lacks_xattrs(node)) {
            send_call(fill, node, WIRE__REQUEST__BODY_XATTRS, 0);
        } else {
            send_call(fill, node, WIRE__REQUEST__BODY_DATA, first_gap(node->content));
        }
    }
}

void fill_start(struct fill *fill, struct copy *copy)
{
    fill->copy = copy;
    fill->misses = 0;
    fill->data_from_zxid = copy->zxid;
    retry_all(fill);
}

void fill_stop(struct fill *fill)
{
    while (fill->calls != NULL) {
        client_cancel(fill->mount->client, fill->calls->call);
        forget_call(fill, fill->calls);
    }
    fill->copy = NULL;
    fill->is_verified = false;
}

bool fill_is_listing(const struct fill *fill)
{
    for (const struct fill_call *call = fill->calls; call != NULL; call = call->next) {
        if (call->kind == WIRE__REQUEST__BODY_CHILDREN) {
            return true;
        }
    }
    return fill->copy != NULL && fill->copy->wanted != NULL && fill->copy->wanted->needs_listing;
}

bool fill_is_busy(const struct fill *fill)
{
    return fill->calls != NULL || (fill->copy != NULL && fill->copy->wanted != NULL);
}
