/* SPDX-License-Identifier: Apache-2.0
 *
 * Builds the local view of a file with unpublished changes: the committed data, then the patch in flight, then the
 * pending patch.
 *
 * A conditional change may still fail, if another writer commits first. So until the change is committed, it is visible
 * only through the open file that made it.
 */
#include "fs/mount/publish/publish_internal.h"

#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "common/base/clock.h"
#include "fs/mount/files/handle.h"

/* A program that replaces the content of a file is assumed to finish within this time. */
#define REPLACING_NS 500000000u

static const struct patch empty_patch;

/* The patches that one viewer sees on top of the committed data. */
struct layers {
    const struct patch *in_flight;
    const struct patch *pending;
};

/* `viewer` is an open file, or NULL for access by path. */
static const struct patch *visible_patch(const struct change *change, const struct handle *viewer)
{
    bool is_writer = viewer != NULL && change->precondition.handle_id == viewer->id;
    return !change->precondition.is_set || is_writer ? &change->patch : &empty_patch;
}

/* Leaves out the appends at the end. Their offset is certain only when they are committed. */
static struct layers settled(struct layers layers)
{
    if (patch_is_append_only(layers.pending) || patch_is_empty(layers.pending)) {
        layers.pending = &empty_patch;
        layers.in_flight = patch_is_append_only(layers.in_flight) ? &empty_patch : layers.in_flight;
    }
    return layers;
}

static struct layers layers_of(const struct inode *inode, const struct handle *viewer)
{
    if (inode->publish == NULL) {
        return (struct layers){.in_flight = &empty_patch, .pending = &empty_patch};
    }
    const struct layers layers = {.in_flight = visible_patch(&inode->publish->sent, viewer),
                                  .pending = visible_patch(&inode->publish->pending, viewer)};
    return inode->publish->hides_appends ? settled(layers) : layers;
}

static uint64_t length_of(struct layers layers, uint64_t base_bytes)
{
    return patch_length(layers.pending, patch_length(layers.in_flight, base_bytes));
}

static bool needs_base(struct layers layers)
{
    return patch_needs_base(layers.pending) && patch_needs_base(layers.in_flight);
}

/* The committed data that the layers apply to; empty if it is not loaded or not needed. */
static const struct content *base_of(const struct inode *inode, struct layers layers)
{
    static const struct content empty_content;
    return inode->content != NULL && needs_base(layers) ? inode->content : &empty_content;
}

static void read_range(const struct content *base, struct layers layers, uint64_t offset,
                       uint8_t *bytes, size_t len)
{
    size_t copied = offset < base->len ? (size_t)MIN(base->len - offset, len) : 0;
    if (copied > 0) {
        memcpy(bytes, base->data + offset, copied);
    }
    memset(bytes + copied, 0, len - copied);
    patch_apply_range(layers.in_flight, base->len, offset, bytes, len);
    patch_apply_range(layers.pending, patch_length(layers.in_flight, base->len), offset, bytes,
                      len);
}

/* Returns NULL if memory runs out. */
static struct content *make_content(const struct inode *inode, struct layers layers)
{
    const struct content *base = base_of(inode, layers);
    struct content *content =
        content_new(NULL, (size_t)length_of(layers, base->len), 0 /* not committed */);
    if (content != NULL) {
        read_range(base, layers, 0, content->data, content->len);
    }
    return content;
}

static const struct handle *conditional_writer(const struct inode *inode,
                                               const struct change *change)
{
    const struct precondition *precondition = &change->precondition;
    return precondition->is_set ? handle_find_changer(inode, precondition->handle_id) : NULL;
}

const struct handle *publish_conditional_writer(const struct inode *inode)
{
    const struct publish *publish = inode->publish;
    if (publish == NULL) {
        return NULL;
    }
    const struct handle *writer = conditional_writer(inode, &publish->pending);
    return writer != NULL ? writer : conditional_writer(inode, &publish->sent);
}

bool publish_is_pending(const struct inode *inode)
{
    return inode->publish != NULL && !patch_is_empty(&inode->publish->pending.patch);
}

bool publish_is_in_flight(const struct inode *inode)
{
    return inode->publish != NULL && inode->publish->in_flight;
}

bool publish_is_in_flight_for(const struct inode *inode, const struct handle *handle)
{
    return publish_is_in_flight(inode) &&
           (!inode->publish->sent.precondition.is_set ||
            conditional_writer(inode, &inode->publish->sent) == handle);
}

uint64_t publish_base_length(const struct inode *inode)
{
    const struct publish *publish = inode->publish;
    uint64_t bytes = inode->attr.data_bytes;
    return publish != NULL ? patch_length(&publish->sent.patch, bytes) : bytes;
}

uint64_t publish_length(const struct inode *inode, const struct handle *viewer)
{
    uint64_t bytes = inode->attr.data_bytes;
    return inode->publish != NULL ? length_of(layers_of(inode, viewer), bytes) : bytes;
}

static uint32_t cleared_mode(const struct patch *patch, uint32_t mode)
{
    if (!patch->kill_suid_sgid) {
        return 0;
    }
    return patch->by_group_member && (mode & S_IXGRP) == 0 ? S_ISUID : S_ISUID | S_ISGID;
}

int64_t publish_shown_ctime_ns(const struct publish *publish, const struct change *change)
{
    return MAX(change->ctime_ns, publish->inode->attr.ctime_ns);
}

struct publish_view publish_view(const struct inode *inode)
{
    const Wire__Attr *attr = &inode->attr;
    struct publish *publish = inode->publish;
    struct layers layers = layers_of(inode, NULL);
    if (publish == NULL || (patch_is_empty(layers.pending) && patch_is_empty(layers.in_flight))) {
        return (struct publish_view){.bytes = attr->data_bytes,
                                     .atime_ns = attr->atime_ns,
                                     .mtime_ns = attr->mtime_ns,
                                     .ctime_ns = attr->ctime_ns};
    }
    struct change *newest = patch_is_empty(layers.pending) ? &publish->sent : &publish->pending;
    newest->are_times_seen = true;
    return (struct publish_view){
        .bytes = length_of(layers, attr->data_bytes),
        .atime_ns = newest->patch.set_atime ? newest->patch.atime_ns : attr->atime_ns,
        .mtime_ns = newest->patch.set_mtime ? newest->patch.mtime_ns : newest->mtime_ns,
        .ctime_ns = publish_shown_ctime_ns(publish, newest),
        .cleared_mode =
            cleared_mode(layers.pending, attr->mode) | cleared_mode(layers.in_flight, attr->mode),
    };
}

bool publish_needs_base(const struct inode *inode, const struct handle *viewer)
{
    return needs_base(layers_of(inode, viewer));
}

bool publish_is_readable(struct inode *inode, const struct handle *viewer)
{
    return !publish_needs_base(inode, viewer) || content_current(inode) != NULL;
}

struct growth publish_growth(struct inode *inode, uint64_t from)
{
    struct layers layers = settled(layers_of(inode, NULL));
    uint64_t committed = inode->attr.data_bytes;
    uint64_t sent = patch_length(layers.in_flight, committed);
    struct growth growth = {.from = from, .bytes = length_of(layers, committed)};
    if (growth.bytes == 0 || patch_last_byte(layers.pending, sent, &growth.last_byte) ||
        (growth.bytes == sent && patch_last_byte(layers.in_flight, committed, &growth.last_byte))) {
        return growth;
    }
    if (publish_is_readable(inode, NULL)) {
        read_range(base_of(inode, layers), layers, growth.bytes - 1, &growth.last_byte, 1);
        return growth;
    }
    growth.last_byte = inode->last_byte;
    bool is_known = growth.bytes == committed && inode->last_byte_mzxid == inode->attr.mzxid;
    return is_known ? growth : (struct growth){0};
}

bool publish_has_appends(const struct inode *inode)
{
    struct layers layers = layers_of(inode, NULL);
    return length_of(layers, inode->attr.data_bytes) > publish_settled_length(inode);
}

uint64_t publish_settled_length(const struct inode *inode)
{
    return length_of(settled(layers_of(inode, NULL)), inode->attr.data_bytes);
}

void publish_hide_appends(struct inode *inode)
{
    if (inode->publish != NULL) {
        inode->publish->hides_appends = true;
    }
    for (struct kinode *kinode = &inode->kinode; kinode != NULL; kinode = kinode->next) {
        kinode->told_bytes = 0; /* The next reply shortens the file. */
    }
}

bool publish_hides_appends(const struct inode *inode)
{
    return inode->publish != NULL && inode->publish->hides_appends;
}

struct content *publish_patched_content(const struct publish *publish, const struct patch *pending)
{
    return make_content(publish->inode,
                        (struct layers){.in_flight = &publish->sent.patch,
                                        .pending = pending != NULL ? pending : &empty_patch});
}

struct content *publish_content(const struct inode *inode)
{
    return inode->publish != NULL ? make_content(inode, layers_of(inode, NULL))
                                  : content_ref(inode->content);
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
    return since_ns != 0 &&
           clock_monotonic_ns() - MAX(since_ns, inode->publish->pending.refills_ns) < REPLACING_NS;
}

bool publish_is_only_emptied(const struct inode *inode)
{
    if (publish_replaces_since_ns(inode) == 0) {
        return false;
    }
    FOR_EACH_CHANGER(inode, handle)
    {
        if (handle->unsent == UNSENT_WRITES) {
            return false;
        }
    }
    return true;
}

struct content *publish_replaced_content(const struct inode *inode)
{
    struct layers layers = layers_of(inode, NULL);
    layers.pending = &empty_patch;
    return patch_is_empty(layers.in_flight) ? content_ref(inode->content)
                                            : make_content(inode, layers);
}

enum err publish_read(const struct inode *inode, const struct handle *viewer, uint64_t offset,
                      size_t size, struct buffer *out)
{
    struct layers layers = layers_of(inode, viewer);
    const struct content *base = base_of(inode, layers);
    uint64_t length = length_of(layers, base->len);
    buffer_clear(out);
    if (offset >= length) {
        return ERR_OK;
    }
    size_t len = (size_t)MIN(size, length - offset);
    if (!buffer_try_reserve(out, len)) {
        return ERR_MEMORY;
    }
    read_range(base, layers, offset, out->data, len);
    out->len = len;
    return ERR_OK;
}
