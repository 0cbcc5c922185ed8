/* SPDX-License-Identifier: Apache-2.0
 *
 * Builds the local view of a file with unpublished changes: the committed data, then the patch in flight, then the
 * pending patch.
 *
 * A conditional change may still fail, if another writer commits first. So until the change is committed, it is visible
 * only through the open file that made it.
 */
#include <string.h>

#include "fs/mount/files/publish_internal.h"

#include "common/clock.h"
#include "fs/mount/files/handle.h"

/* A program that replaces the content of a file finishes within this time. */
#define REPLACING_NS 500000000u

static const struct patch nothing;

/* The patches that are seen through an open file (NULL: by path). */
struct layers {
    const struct patch *in_flight;
    const struct patch *pending;
};

static const struct patch *layer(const struct patch *patch, const struct precondition *precondition,
                                 const struct handle *viewer)
{
    return !precondition->is_set || (precondition->by != NULL && precondition->by == viewer)
               ? patch
               : &nothing;
}

static struct layers layers_of(const struct publish *publish, const struct handle *viewer)
{
    return (struct layers){
        .in_flight = layer(&publish->sent.patch, &publish->sent.precondition, viewer),
        .pending = layer(&publish->pending.patch, &publish->pending.precondition, viewer),
    };
}

const struct handle *publish_conditional_writer(const struct inode *inode)
{
    const struct publish *publish = inode->publish;
    if (publish == NULL) {
        return NULL;
    }
    return publish->pending.precondition.by != NULL ? publish->pending.precondition.by
                                                    : publish->sent.precondition.by;
}

bool publish_is_in_flight_for(const struct inode *inode, const struct handle *handle)
{
    return publish_is_in_flight(inode) && (!inode->publish->sent.precondition.is_set ||
                                           inode->publish->sent.precondition.by == handle);
}

uint64_t publish_length_below(const struct inode *inode)
{
    const struct publish *publish = inode->publish;
    uint64_t bytes = inode->attr.data_bytes;
    return publish != NULL ? patch_length(&publish->sent.patch, bytes) : bytes;
}

uint64_t publish_length_for(const struct inode *inode, const struct handle *viewer)
{
    uint64_t bytes = inode->attr.data_bytes;
    if (inode->publish == NULL) {
        return bytes;
    }
    struct layers layers = layers_of(inode->publish, viewer);
    return patch_length(layers.pending, patch_length(layers.in_flight, bytes));
}

void publish_view_for(const struct inode *inode, const struct handle *viewer,
                      struct publish_view *view)
{
    const struct publish *publish = inode->publish;
    if (publish == NULL) {
        return;
    }
    struct layers layers = layers_of(publish, viewer);
    const struct patch *newest = patch_is_empty(layers.pending) ? layers.in_flight : layers.pending;
    if (patch_is_empty(newest)) {
        return;
    }
    view->bytes = publish_length_for(inode, viewer);
    view->mtime_ns = newest->set_mtime ? newest->mtime_ns : publish->changed_ns;
    view->atime_ns = newest->set_atime ? newest->atime_ns : view->atime_ns;
    view->ctime_ns = publish->changed_ns;
    view->kills_suid_sgid = layers.pending->kill_suid_sgid || layers.in_flight->kill_suid_sgid;
}

bool publish_needs_base_for(const struct inode *inode, const struct handle *viewer)
{
    if (inode->publish == NULL) {
        return true;
    }
    struct layers layers = layers_of(inode->publish, viewer);
    return patch_needs_base(layers.pending) && patch_needs_base(layers.in_flight);
}

enum err publish_data_below(const struct publish *publish, struct buffer *out)
{
    const struct content *base = publish->inode->content;
    return patch_apply(&publish->sent.patch, base != NULL ? base->data : NULL,
                       base != NULL ? base->len : 0, out);
}

static struct content *make_content(const struct publish *publish, const struct layers *layers)
{
    const struct content *base = publish->inode->content;
    struct content *content = NULL;
    struct buffer below = {0};
    struct buffer whole = {0};
    enum err err = patch_apply(layers->in_flight, base != NULL ? base->data : NULL,
                               base != NULL ? base->len : 0, &below);
    if (err == ERR_OK) {
        err = patch_apply(layers->pending, below.data, below.len, &whole);
    }
    if (err == ERR_OK) {
        content = content_new(whole.data, whole.len, 0 /* not committed */);
    }
    buffer_done(&below);
    buffer_done(&whole);
    return content;
}

struct content *publish_content_for(struct inode *inode, const struct handle *viewer)
{
    struct publish *publish = inode->publish;
    if (publish == NULL) {
        return content_ref(inode->content);
    }
    struct layers layers = layers_of(publish, viewer);
    if (publish->sent.precondition.is_set || publish->pending.precondition.is_set) {
        return make_content(publish, &layers); /* Not cached: the content depends on the viewer. */
    }
    if (publish->view_of != inode->content_number) {
        publish_view_drop(publish);
    }
    if (publish->view == NULL) {
        publish->view = make_content(publish, &layers);
        publish->view_of = inode->content_number;
    }
    return publish->view != NULL ? content_ref(publish->view) : NULL;
}

uint64_t publish_replaces_since_ns(const struct inode *inode)
{
    const struct publish *publish = inode->publish;
    bool is_visible = publish != NULL && !publish->pending.precondition.is_set && !publish->wanted;
    return is_visible ? publish->pending.replaces_ns : 0;
}

bool publish_is_being_replaced(const struct inode *inode)
{
    uint64_t since_ns = publish_replaces_since_ns(inode);
    return since_ns != 0 && clock_monotonic_ns() - since_ns < REPLACING_NS;
}

bool publish_is_only_emptied(const struct inode *inode)
{
    if (publish_replaces_since_ns(inode) == 0) {
        return false;
    }
    const struct handle *handle = inode->handles;
    while (handle != NULL && !handle->written) {
        handle = handle->next;
    }
    return handle == NULL;
}

struct content *publish_replaced_content(struct inode *inode)
{
    struct layers layers = layers_of(inode->publish, NULL);
    layers.pending = &nothing;
    return patch_is_empty(layers.in_flight) ? content_ref(inode->content)
                                            : make_content(inode->publish, &layers);
}

void publish_view_drop(struct publish *publish)
{
    content_unref(publish->view);
    publish->view = NULL;
}

enum err publish_read(const struct inode *inode, const struct handle *viewer, uint64_t offset,
                      size_t size, struct buffer *out)
{
    struct layers layers = layers_of(inode->publish, viewer);
    const struct content *base = inode->content;
    uint64_t base_bytes = base != NULL ? base->len : 0;
    uint64_t below = patch_length(layers.in_flight, base_bytes);
    uint64_t length = patch_length(layers.pending, below);
    buffer_clear(out);
    if (offset >= length) {
        return ERR_OK;
    }
    size_t len = size < length - offset ? size : (size_t)(length - offset);
    uint8_t *bytes = buffer_reserve(out, len);
    if (bytes == NULL) {
        return ERR_MEMORY;
    }
    size_t from_base = offset < base_bytes ? (size_t)(base_bytes - offset) : 0;
    from_base = from_base < len ? from_base : len;
    if (from_base > 0) {
        memcpy(bytes, base->data + offset, from_base);
    }
    memset(bytes + from_base, 0, len - from_base);
    patch_apply_range(layers.in_flight, base_bytes, offset, bytes, len);
    patch_apply_range(layers.pending, below, offset, bytes, len);
    out->len = len;
    return ERR_OK;
}
