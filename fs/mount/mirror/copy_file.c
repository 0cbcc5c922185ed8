/* SPDX-License-Identifier: Apache-2.0
 *
 * Writes and reads the records of a mirror's file.
 *
 * A node is public if every user of the host can read it under at least one of its names. All other nodes are private.
 *
 * Invariant: without with_private, no save leaves data of a private node in the file. With it, no save leaves an
 * earlier version of such data. In both cases the save replaces the whole file if necessary.
 */
#include "fs/mount/mirror/copy_file.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/frame.h"

#define RECORD_NAMES_MAX 512u /* with the longest names, half a MiB */
#define RECORD_DATA_MAX  (1u * MIB)
/* The file is replaced at twice the size of its live records plus this. */
#define SLACK_BYTES (64u * KIB)
/* After so many attempts a save leaves out the data of a file that never rests. Otherwise that file would keep all
 * other changes from the disk. */
#define MISSED_FETCHES_MAX 8u

#define MAY_READ   04u
#define MAY_SEARCH 01u

#define RECORD(kind, ...) \
    WIRE(MirrorRecord, mirror_record, .body_case = WIRE__MIRROR_RECORD__BODY_##kind, __VA_ARGS__)

/* ---- private nodes ---- */

static bool everybody_may(const struct copy_node *node, uint32_t perm)
{
    uint32_t mode = node->attr.mode;
    if (node->attr.kind == WIRE__KIND__KIND_PLAIN && perm == MAY_SEARCH) {
        perm = MAY_READ; /* The mount shows such a directory as searchable where it is readable. */
    }
    return (mode >> 3 & mode & perm) != 0 &&
           (!node->attr.has_xattrs || (node->xattrs != NULL && (node->acl_perms & perm) != 0));
}

/* Sets is_public of all nodes. Fails with ERR_MEMORY. */
static enum err find_public(const struct copy_file *file, struct copy *copy)
{
    struct buffer dirs = {0}; /* struct copy_node *: the directories that everybody can reach */
    for (struct copy_node *node = copy->nodes; node != NULL; node = node->hh.next) {
        node->is_public = false;
    }
    if (file->is_private) {
        return ERR_OK;
    }
    copy->root->is_public = everybody_may(copy->root, MAY_READ);
    enum err err = buffer_append(&dirs, &copy->root, sizeof copy->root);
    for (size_t at = 0; at < dirs.len && err == ERR_OK; at += sizeof copy->root) {
        const struct copy_node *dir = *(struct copy_node **)(void *)(dirs.data + at);
        size_t count = everybody_may(dir, MAY_SEARCH) ? copy_child_count(dir) : 0;
        for (size_t i = 0; i < count && err == ERR_OK; i++) {
            struct copy_node *child = copy_child_at(dir, i)->node;
            child->is_public = everybody_may(child, MAY_READ);
            if (copy_child_count(child) > 0) {
                err = buffer_append(&dirs, &child, sizeof child);
            }
        }
    }
    buffer_done(&dirs);
    return err;
}

static bool is_saved_whole(const struct copy_file *file, const struct copy_node *node)
{
    return node->is_public || file->with_private;
}

/* ---- writing ---- */

/* Decides what to write. Returns ERR_BUSY if something is missing. */
static enum err plan_save(const struct copy_file *file, struct copy *copy, bool *out_is_whole)
{
    size_t live_bytes = 0;
    size_t secrets = 0;
    bool reveals = false;
    for (struct copy_node *node = copy->nodes; node != NULL; node = node->hh.next) {
        /* Without its ACL a node counts as private. That guess must not remove a whole directory's data from the
         * file. */
        bool may_be_public = (node->attr.mode & (MAY_READ | MAY_SEARCH)) != 0;
        bool lacks = is_saved_whole(file, node) ? copy_lacks_data(node) || copy_lacks_xattrs(node)
                                                : may_be_public && copy_lacks_xattrs(node);
        if (lacks && node->missed_fetches < MISSED_FETCHES_MAX) {
            return ERR_BUSY;
        }
        live_bytes += node->saved_bytes;
        secrets += node->is_saved && node->is_secret_saved && !node->was_public ? 1 : 0;
        reveals = reveals || (node->is_secret_saved && node->was_public && !node->is_public);
    }
    *out_is_whole = file->bytes == 0 || file->bytes > 2 * live_bytes + SLACK_BYTES || reveals ||
                    secrets < file->secrets;
    return ERR_OK;
}

/* Appends `record` with the next names and the next data of the node. */
static enum err write_part(const struct copy_node *node, Wire__MirrorNode *record, size_t first,
                           ProtobufCBinaryData data, struct buffer *out)
{
    Wire__MirrorNode__Name names[RECORD_NAMES_MAX];
    Wire__MirrorNode__Name *pointers[RECORD_NAMES_MAX];
    Wire__MirrorNode part = *record;
    for (size_t i = first; i < copy_child_count(node) && part.n_names < RECORD_NAMES_MAX; i++) {
        const struct copy_name *name = copy_child_at(node, i);
        names[part.n_names] =
            *WIRE(MirrorNode__Name, mirror_node__name, .cookie = name->cookie,
                  .name = wire_bytes(name->text, name->len), .ino = name->node->ino);
        pointers[part.n_names] = &names[part.n_names];
        part.n_names++;
    }
    part.names = pointers;
    return wire_frame(&RECORD(NODE, .node = &part)->base, data.data, data.len, out);
}

static enum err write_node(const struct copy_file *file, struct copy_node *node, struct buffer *out)
{
    bool is_whole = is_saved_whole(file, node);
    /* The kernel needs the ACLs even to refuse an access. They are no more secret than the mode. */
    bool has_xattrs = node->xattrs != NULL && (is_whole || node->has_only_acls);
    Wire__MirrorNode *xattrs = has_xattrs ? copy_xattrs(node) : NULL;
    size_t data_bytes = is_whole && node->content != NULL ? node->content->len : 0;
    Wire__MirrorNode record =
        *WIRE(MirrorNode, mirror_node, .attr = &node->attr, .has_data = data_bytes > 0);
    size_t start = out->len;
    size_t names = 0;
    size_t offset = 0;
    enum err err = has_xattrs && xattrs == NULL ? ERR_MEMORY : ERR_OK;
    if (xattrs != NULL) {
        record.xattrs = xattrs->xattrs;
        record.n_xattrs = xattrs->n_xattrs;
    }
    while (err == ERR_OK &&
           (record.attr != NULL || names < copy_child_count(node) || offset < data_bytes)) {
        size_t len = MIN(data_bytes - offset, RECORD_DATA_MAX);
        err = write_part(node, &record, names,
                         wire_bytes(len > 0 ? node->content->data + offset : NULL, len), out);
        record = *WIRE(MirrorNode, mirror_node, );
        names += RECORD_NAMES_MAX;
        offset += len;
    }
    wire_free((ProtobufCMessage *)xattrs);
    node->is_secret_saved |= data_bytes > 0 || (has_xattrs && !node->has_only_acls);
    node->is_saved = true;
    node->saved_bytes = out->len - start;
    return err;
}

enum err copy_file_encode(struct copy_file *file, struct copy *copy, const Wire__MirrorHead *head,
                          int64_t time_ns, struct buffer *out, bool *out_is_whole)
{
    enum err err = find_public(file, copy);
    if (err == ERR_OK) {
        err = plan_save(file, copy, out_is_whole);
    }
    if (err != ERR_OK) {
        return err;
    }
    if (*out_is_whole) {
        Wire__MirrorHead own = *head;
        own.format = COPY_FILE_FORMAT;
        own.with_private = file->with_private;
        file->bytes = 0;
        err = wire_frame(&RECORD(HEAD, .head = &own)->base, NULL, 0, out);
    }
    file->secrets = 0;
    for (struct copy_node *node = copy->nodes; node != NULL && err == ERR_OK;
         node = node->hh.next) {
        node->is_secret_saved = node->is_secret_saved && !*out_is_whole;
        if (*out_is_whole || !node->is_saved || node->is_public != node->was_public) {
            err = write_node(file, node, out);
        }
        node->was_public = node->is_public;
        file->secrets += node->is_secret_saved && !node->is_public ? 1 : 0;
    }
    Wire__MirrorCommit *commit =
        WIRE(MirrorCommit, mirror_commit, .zxid = copy->zxid, .time_ns = time_ns,
             .root = copy->root->ino, .digest = copy->root->digest);
    if (err == ERR_OK) {
        err = wire_frame(&RECORD(COMMIT, .commit = commit)->base, NULL, 0, out);
    }
    file->bytes = err == ERR_OK ? file->bytes + out->len : 0;
    return err;
}

/* ---- reading ---- */

/* Where the first record of a node begins. */
struct place {
    uint64_t ino;
    size_t offset;
};

struct reader {
    const uint8_t *bytes;
    size_t len;           /* up to the end of the last commit, once that is known */
    struct buffer places; /* struct place */
    struct buffer queue;  /* struct copy_node *: nodes whose records are still to be read */
    Wire__MirrorCommit commit;
    struct copy *copy;
};

/* Reads the record at *offset, and advances the offset. Returns NULL at the end or at a damaged frame. */
static Wire__MirrorRecord *read_record(const struct reader *reader, size_t *offset,
                                       struct frame *out_frame)
{
    ProtobufCMessage *message = NULL;
    if (*offset >= reader->len ||
        frame_parse(reader->bytes + *offset, reader->len - *offset, out_frame) != FRAME_WHOLE ||
        wire_unpack(&wire__mirror_record__descriptor, out_frame->message, out_frame->message_len,
                    &message) != ERR_OK) {
        return NULL;
    }
    *offset += out_frame->total_len;
    return (Wire__MirrorRecord *)message;
}

/* Orders by ino, and the newest record of a node first. */
static int compare_places(const void *left, const void *right)
{
    const struct place *a = left;
    const struct place *b = right;
    if (a->ino != b->ino) {
        return a->ino < b->ino ? -1 : 1;
    }
    return a->offset > b->offset ? -1 : a->offset < b->offset;
}

/* Finds the last commit, and the records of the nodes before it. */
static enum err index_records(struct reader *reader, size_t offset)
{
    size_t committed_len = 0;
    size_t committed_places = 0;
    struct frame frame;
    enum err err = ERR_OK;
    while (err == ERR_OK) {
        struct place place = {.offset = offset};
        Wire__MirrorRecord *record = read_record(reader, &offset, &frame);
        if (record == NULL) {
            break;
        }
        if (record->body_case == WIRE__MIRROR_RECORD__BODY_COMMIT) {
            reader->commit = *record->commit;
            committed_len = offset;
            committed_places = reader->places.len;
        } else if (record->body_case == WIRE__MIRROR_RECORD__BODY_NODE &&
                   record->node->attr != NULL) {
            place.ino = record->node->attr->ino;
            err = buffer_append(&reader->places, &place, sizeof place);
        }
        wire_free(&record->base);
    }
    if (err != ERR_OK || committed_places == 0) {
        return err != ERR_OK ? err : ERR_CORRUPT;
    }
    reader->len = committed_len;
    reader->places.len = committed_places;
    qsort(reader->places.data, committed_places / sizeof(struct place), sizeof(struct place),
          compare_places);
    return ERR_OK;
}

/* Reads the first part of the newest record of a node. Returns NULL if the file has none. */
static Wire__MirrorRecord *read_newest(const struct reader *reader, uint64_t ino,
                                       size_t *out_offset, struct frame *out_frame)
{
    const struct place *places = (const void *)reader->places.data;
    size_t count = reader->places.len / sizeof *places;
    size_t low = 0;
    for (size_t high = count; low < high;) {
        size_t middle = low + (high - low) / 2;
        if (places[middle].ino < ino) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    if (low == count || places[low].ino != ino) {
        return NULL;
    }
    *out_offset = places[low].offset;
    return read_record(reader, out_offset, out_frame);
}

/* Adds a node with its attributes to the copy, and queues it for read_node. The first node becomes the root. */
static struct copy_node *add_node(struct reader *reader, uint64_t ino)
{
    struct frame frame;
    size_t offset = 0;
    Wire__MirrorRecord *record = read_newest(reader, ino, &offset, &frame);
    struct copy_node *node = NULL;
    if (record == NULL) {
        return NULL;
    }
    if (reader->copy != NULL) {
        node = copy_put(reader->copy, record->node->attr);
    } else if ((reader->copy = copy_new(record->node->attr)) != NULL) {
        node = reader->copy->root;
    }
    wire_free(&record->base);
    return node != NULL && buffer_append(&reader->queue, &node, sizeof node) == ERR_OK ? node
                                                                                       : NULL;
}

static bool read_names(struct reader *reader, struct copy_node *dir, const Wire__MirrorNode *part)
{
    for (size_t i = 0; i < part->n_names; i++) {
        const Wire__MirrorNode__Name *name = part->names[i];
        struct copy_node *node = copy_find(reader->copy, name->ino);
        if (node != NULL && inode_may_be_dir(&node->attr)) {
            return false; /* A directory has one name. */
        }
        node = node != NULL ? node : add_node(reader, name->ino);
        if (node == NULL || !copy_link(reader->copy, dir, name->cookie, name->name, node)) {
            return false;
        }
    }
    return true;
}

/* Reads the names, the data and the extended attributes of a node. Returns false if they do not fit its attributes. */
static bool read_node(struct reader *reader, struct copy_node *node)
{
    struct frame frame;
    size_t offset = 0;
    size_t filled = 0;
    Wire__MirrorRecord *record = read_newest(reader, node->ino, &offset, &frame);
    bool is_good = record != NULL;
    if (is_good && record->node->has_data) {
        is_good =
            copy_lacks_data(node) && node->attr.data_bytes <= reader->len - offset + frame.raw_len;
        copy_set_content(reader->copy, node,
                         is_good ? content_new(NULL, node->attr.data_bytes, node->attr.mzxid)
                                 : NULL);
    }
    if (is_good && copy_lacks_xattrs(node)) {
        copy_set_xattrs(reader->copy, node, record->node->xattrs, record->node->n_xattrs);
    }
    size_t data_bytes = node->content != NULL ? node->content->len : 0;
    for (bool continues = is_good; continues;) {
        is_good = frame.raw_len <= data_bytes - filled && read_names(reader, node, record->node);
        if (is_good && frame.raw_len > 0) {
            memcpy(node->content->data + filled, frame.raw, frame.raw_len);
            filled += frame.raw_len;
        }
        wire_free(&record->base);
        bool lacks_parts = filled < data_bytes || (digest_has_children(&node->attr) &&
                                                   copy_child_count(node) < node->attr.children);
        record = is_good && lacks_parts ? read_record(reader, &offset, &frame) : NULL;
        continues = record != NULL && record->body_case == WIRE__MIRROR_RECORD__BODY_NODE &&
                    record->node->attr == NULL;
        is_good = is_good && (continues || !lacks_parts);
    }
    wire_free((ProtobufCMessage *)record);
    copy_set_needs_listing(reader->copy, node, false);
    return is_good;
}

/* Builds the copy from the root down, so that the records of removed nodes are never read. */
static enum err read_nodes(struct reader *reader)
{
    const struct copy_node *root = add_node(reader, reader->commit.root);
    bool is_good = root != NULL && inode_face(&root->attr) == FACE_DIR;
    for (size_t at = 0; is_good && at < reader->queue.len; at += sizeof(struct copy_node *)) {
        is_good = read_node(reader, *(struct copy_node **)(void *)(reader->queue.data + at));
    }
    if (reader->copy != NULL && reader->copy->has_failed) {
        return ERR_MEMORY;
    }
    return is_good && root->digest == reader->commit.digest ? ERR_OK : ERR_CORRUPT;
}

enum err copy_file_decode(const uint8_t *bytes, size_t len, struct copy_loaded *out)
{
    struct reader reader = {.bytes = bytes, .len = len};
    struct frame frame;
    size_t offset = 0;
    Wire__MirrorRecord *head = read_record(&reader, &offset, &frame);
    enum err err = ERR_CORRUPT;
    if (head != NULL && head->body_case == WIRE__MIRROR_RECORD__BODY_HEAD) {
        err = head->head->format == COPY_FILE_FORMAT ? index_records(&reader, offset)
                                                     : ERR_UNSUPPORTED;
    }
    if (err == ERR_OK) {
        err = read_nodes(&reader);
    }
    buffer_done(&reader.places);
    buffer_done(&reader.queue);
    if (err != ERR_OK) {
        wire_free((ProtobufCMessage *)head);
        copy_free(reader.copy);
        *out = (struct copy_loaded){0};
        return err;
    }
    copy_sweep(reader.copy, NULL, NULL);
    reader.copy->zxid = reader.commit.zxid;
    *out = (struct copy_loaded){.head = head,
                                .copy = reader.copy,
                                .time_ns = reader.commit.time_ns,
                                .good_bytes = reader.len};
    return ERR_OK;
}
