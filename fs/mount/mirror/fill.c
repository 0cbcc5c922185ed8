/* SPDX-License-Identifier: Apache-2.0
 *
 * The calls that fill a copy. A call names its node by ino, because an event can remove the node at any time.
 *
 * Invariant: a node has is_fetched set while a call works on it, and from a failed call until fill->retry_ms.
 */
#include "fs/mount/mirror/fill.h"

#include <string.h>

#include "fs/mount/mirror/copy_change.h"
#include "fs/mount/nodes/listing.h"

#define PAGE_BYTES (128u * KIB)
/* The pause after a failed fetch. The usual cause is a large file that has changed between two parts. */
#define RETRY_MS 1000u

static void on_answer(void *arg, enum err err, const Wire__Answer *answer);

static enum err send_request(struct fill_call *slot)
{
    struct fill *fill = slot->fill;
    Wire__Address *at = AT_INO(slot->ino);
    Wire__Request *request =
        slot->kind == WIRE__REQUEST__BODY_CHILDREN
            ? REQUEST_CHILDREN(at, .cookie = slot->position, .bytes_max = PAGE_BYTES,
                               .data_from_zxid = fill->data_from_zxid)
        : slot->kind == WIRE__REQUEST__BODY_DATA
            ? REQUEST_DATA(at, .offset = slot->position, .bytes_max = FILE_BYTES_MAX)
            : REQUEST_XATTRS(at);
    enum err err = ERR_OK;
    request->for_mirror = true;
    /* The call needs no deadline, because it is canceled when the connection breaks. */
    slot->call = client_call(fill->mount->client, request,
                             &(struct call_options){.done = on_answer, .arg = slot}, &err);
    return err;
}

/* Frees the slot. `node` is NULL if it has left the copy. */
static void end_fetch(struct fill_call *slot, struct copy_node *node, enum err err)
{
    struct fill *fill = slot->fill;
    content_unref(slot->content);
    slot->content = NULL;
    /* A failed listing is not repeated here. The digests then differ, which leads to the directory again. */
    if (node != NULL && (err == ERR_OK || slot->kind == WIRE__REQUEST__BODY_CHILDREN)) {
        copy_set_fetched(fill->copy, node, false);
    } else if (node != NULL && fill->retry_ms == 0) {
        fill->retry_ms = uv_now(fill->mount->loop) + RETRY_MS;
    }
}

/* ---- answers; each function returns ERR_BUSY if another part follows ---- */

static enum err take_page(struct fill_call *slot, struct copy_node *dir, const Wire__Answer *answer)
{
    if (!listing_is_well_formed(answer) || (answer->n_entries == 0 && !answer->end)) {
        return ERR_MALFORMED;
    }
    copy_apply_page(slot->fill->copy, dir, slot->position, answer);
    if (answer->end) {
        return ERR_OK;
    }
    slot->position = answer->entries[answer->n_entries - 1]->cookie;
    return ERR_BUSY;
}

static enum err take_data(struct fill_call *slot, struct copy_node *node,
                          const Wire__Answer *answer)
{
    const Wire__Attr *attr = answer->attr;
    if (!copy_lacks_data(node)) {
        return ERR_OK; /* An event has brought the data meanwhile. */
    }
    bool fits = slot->content != NULL
                    ? slot->content->mzxid == attr->mzxid && slot->content->len == attr->data_bytes
                    : slot->position == 0;
    if (!fits || attr->mzxid != node->attr.mzxid || attr->data_bytes != node->attr.data_bytes) {
        node->missed_fetches++;
        return ERR_BAD_VERSION;
    }
    if (answer->data.len == 0 || answer->data.len > attr->data_bytes - slot->position) {
        return ERR_MALFORMED;
    }
    if (slot->content == NULL &&
        (slot->content = content_new(NULL, attr->data_bytes, attr->mzxid)) == NULL) {
        return ERR_MEMORY;
    }
    memcpy(slot->content->data + slot->position, answer->data.data, answer->data.len);
    slot->position += answer->data.len;
    if (slot->position < attr->data_bytes) {
        return ERR_BUSY;
    }
    copy_set_content(slot->fill->copy, node, content_ref(slot->content));
    return ERR_OK;
}

static enum err take_answer(struct fill_call *slot, struct copy_node *node,
                            const Wire__Answer *answer)
{
    if (answer->attr == NULL) {
        return ERR_MALFORMED;
    }
    if (slot->kind == WIRE__REQUEST__BODY_CHILDREN) {
        return take_page(slot, node, answer);
    }
    if (slot->kind == WIRE__REQUEST__BODY_DATA) {
        return take_data(slot, node, answer);
    }
    if (copy_lacks_xattrs(node)) {
        copy_set_xattrs(slot->fill->copy, node, answer->xattrs, answer->n_xattrs);
    }
    return copy_lacks_xattrs(node) ? ERR_BAD_VERSION : ERR_OK;
}

static void on_answer(void *arg, enum err err, const Wire__Answer *answer)
{
    struct fill_call *slot = arg;
    struct fill *fill = slot->fill;
    struct copy_node *node = slot->is_canceled ? NULL : copy_find(fill->copy, slot->ino);
    slot->call = NULL;
    if (node != NULL && err == ERR_OK) {
        err = take_answer(slot, node, answer);
        err = err == ERR_BUSY ? send_request(slot) : err;
    }
    if (slot->call == NULL) {
        end_fetch(slot, node, err);
    }
    fill->progress(fill->arg);
}

void fill_note_event(struct fill *fill, const Wire__Event *event)
{
    if (event->appended_to == 0 || event->attr == NULL) {
        return;
    }
    for (struct fill_call *slot = fill->calls; slot < fill->calls + FILL_CALLS_MAX; slot++) {
        if (slot->content != NULL && slot->ino == event->ino &&
            slot->content->mzxid == event->appended_to) {
            slot->content = content_after_event(slot->content, event);
        }
    }
}

/* ---- the turn ---- */

/* Takes the data from the mount's cache, which has it after a write by this host. */
static void take_cached(struct fill *fill, struct copy_node *node)
{
    struct inode *inode = inode_find(fill->mount, node->ino);
    struct content *content = inode != NULL && !inode->gone ? content_current(inode) : NULL;
    if (content != NULL && copy_lacks_data(node) && !copy_attrs_differ(&inode->attr, &node->attr) &&
        content->len == node->attr.data_bytes) {
        copy_set_content(fill->copy, node, content_ref(content));
    }
}

static void start_fetch(struct fill *fill, struct fill_call *slot, struct copy_node *node)
{
    *slot = (struct fill_call){.fill = fill,
                               .ino = node->ino,
                               .kind = node->needs_listing     ? WIRE__REQUEST__BODY_CHILDREN
                                       : copy_lacks_data(node) ? WIRE__REQUEST__BODY_DATA
                                                               : WIRE__REQUEST__BODY_XATTRS};
    copy_set_fetched(fill->copy, node, true);
    copy_set_needs_listing(fill->copy, node, false);
    enum err err = send_request(slot);
    if (err != ERR_OK) {
        end_fetch(slot, node, err);
    }
}

static bool is_at_work(const struct fill_call *slot)
{
    return slot->call != NULL && !slot->is_canceled;
}

/* Makes all nodes wanted again that lack something and have no call. */
static void retry_all(struct fill *fill)
{
    struct copy *copy = fill->copy;
    for (struct copy_node *node = copy->nodes; node != NULL; node = node->hh.next) {
        if (node->is_fetched) {
            copy_set_fetched(copy, node, false);
        }
    }
    for (const struct fill_call *slot = fill->calls; slot < fill->calls + FILL_CALLS_MAX; slot++) {
        struct copy_node *node = is_at_work(slot) ? copy_find(copy, slot->ino) : NULL;
        if (node != NULL) {
            copy_set_fetched(copy, node, true);
        }
    }
    fill->retry_ms = 0;
}

void fill_turn(struct fill *fill)
{
    struct copy *copy = fill->copy;
    if (copy == NULL) {
        return;
    }
    if (fill->retry_ms != 0 && uv_now(fill->mount->loop) >= fill->retry_ms) {
        retry_all(fill);
    }
    for (struct fill_call *slot = fill->calls; slot < fill->calls + FILL_CALLS_MAX; slot++) {
        while (slot->call == NULL && copy->wanted != NULL) {
            struct copy_node *node = copy->wanted;
            take_cached(fill, node);
            if (node == copy->wanted) {
                start_fetch(fill, slot, node);
            }
        }
    }
}

void fill_start(struct fill *fill, struct copy *copy)
{
    fill->copy = copy;
    fill->data_from_zxid = copy->zxid;
    retry_all(fill);
}

void fill_stop(struct fill *fill)
{
    for (struct fill_call *slot = fill->calls; slot < fill->calls + FILL_CALLS_MAX; slot++) {
        if (is_at_work(slot)) {
            slot->is_canceled = true;
            client_cancel(fill->mount->client, slot->call);
        }
    }
    fill->copy = NULL;
}

bool fill_is_listing(const struct fill *fill)
{
    for (const struct fill_call *slot = fill->calls; slot < fill->calls + FILL_CALLS_MAX; slot++) {
        if (is_at_work(slot) && slot->kind == WIRE__REQUEST__BODY_CHILDREN) {
            return true;
        }
    }
    return fill->copy != NULL && fill->copy->unlisted > 0;
}

bool fill_is_busy(const struct fill *fill)
{
    for (const struct fill_call *slot = fill->calls; slot < fill->calls + FILL_CALLS_MAX; slot++) {
        if (is_at_work(slot)) {
            return true;
        }
    }
    return fill->copy != NULL && fill->copy->wanted != NULL;
}
