/* SPDX-License-Identifier: Apache-2.0
 *
 * Writes and reads the records of a mirror's file.
 *
 * Invariant: after a save, the file holds no bytes of any node but those of its saved state. Without with_private, these
 * include no data of a private node.
 */
#include "fs/mount/mirror_copy/copy_file.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/array.h"
#include "common/wire/frame.h"

#define RECORD_NAMES_MAX 512u        /* with the longest names, half a MiB */
#define PIECE_BYTES      (64u * KIB) /* the unit in which changed data is written; part of the format */
/* The file is replaced at twice the size of its live parts plus this. */
#define SLACK_BYTES          (64u * KIB)
#define FORMAT_WITHOUT_PARTS 1u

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

enum err copy_file_find_public(const struct copy_file *file, struct copy *copy)
{
    ARRAY(struct copy_node *) dirs = {0}; /* the directories that everybody can reach */
    for (struct copy_node *node = copy->nodes; node != NULL; node = node->hh.next) {
        node->is_public = false;
        if (digest_has_children(&node->attr) && copy_child_count(node) != node->attr.children) {
            return ERR_BUSY;
        }
    }
    if (file->is_private) {
        return ERR_OK;
    }
    copy->root->is_public = everybody_may(copy->root, MAY_READ);
    enum err err = ERR_OK;
    ARRAY_APPEND(&dirs, copy->root);
    for (size_t at = 0; at < dirs.count && err == ERR_OK; at++) {
        const struct copy_node *dir = dirs.items[at];
        size_t count = everybody_may(dir, MAY_SEARCH) ? copy_child_count(dir) : 0;
        /* Without its ACL a node counts as private. That guess must not remove a whole directory's data. */
        if (copy_lacks_xattrs(dir) && (dir->attr.mode & (MAY_READ | MAY_SEARCH)) != 0) {
            err = ERR_BUSY;
        }
        for (size_t i = 0; i < count && err == ERR_OK; i++) {
            struct copy_node *child = copy_child_at(dir, i)->node;
            child->is_public = everybody_may(child, MAY_READ);
            if (copy_child_count(child) > 0) {
                ARRAY_APPEND(&dirs, child);
            }
        }
    }
    ARRAY_DONE(&dirs);
    return err;
}

static bool is_saved_whole(const struct copy_file *file, const struct copy_node *node)
{
    return node->is_public || file->with_private;
}

bool copy_file_withholds(const struct copy_file *file, const struct copy_node *node)
{
    bool has_secrets = node->attr.data_bytes > 0 ||
                       (node->attr.has_xattrs && (node->xattrs == NULL || !node->has_only_acls));
    return has_secrets && !is_saved_whole(file, node) && !digest_is_border(&node->attr);
}

/* ---- writing ---- */

/* The file's record of one node. */
struct saved_node {
    uint64_t ino;
    UT_hash_handle hh;
    uint64_t azxid;
    int64_t ctime_ns;
    bool has_xattrs;
    struct content *content;              /* one reference, or NULL */
    ARRAY(struct mirror_dir_range) parts; /* where the content of each part is */
};

struct writer {
    struct copy_file *file;
    struct mirror_dir_change *change;
    struct buffer part; /* the frames of the part that is being built */
};

static size_t part_count(const struct saved_node *saved)
{
    return saved->parts.count;
}

static struct mirror_dir_range *part_at(const struct saved_node *saved, size_t number)
{
    return &saved->parts.items[number];
}

static void saved_free(struct copy_file *file, struct saved_node *saved)
{
    HASH_DEL(file->nodes, saved); // NOLINT(clang-analyzer-core.NullDereference): uthash
    content_unref(saved->content);
    ARRAY_DONE(&saved->parts);
    free(saved);
}

void copy_file_done(struct copy_file *file)
{
    while (file->nodes != NULL) {
        saved_free(file, file->nodes);
    }
    file->bytes = 0;
    file->obsolete_bytes = 0;
}

/* Finds or adds the entry of a node. */
static struct saved_node *saved_of(struct copy_file *file, uint64_t ino)
{
    struct saved_node *saved = NULL;
    HASH_FIND(hh, file->nodes, &ino, sizeof ino, saved);
    if (saved == NULL) {
        saved = xcalloc(1, sizeof *saved);
        saved->ino = ino;
        HASH_ADD(hh, file->nodes, ino, sizeof saved->ino, saved);
    }
    return saved;
}

static void erase(struct writer *writer, const struct mirror_dir_range *range)
{
    writer->file->obsolete_bytes += range->len;
    ARRAY_APPEND(&writer->change->erased, *range);
}

/* Erases the parts from this number on. */
static void erase_from(struct writer *writer, struct saved_node *saved, size_t number)
{
    while (part_count(saved) > number) {
        erase(writer, part_at(saved, part_count(saved) - 1));
        saved->parts.count--;
    }
}

/* Enough for the record before a part and for a commit after it, so that neither makes the large buffer grow. */
#define FRAMES_BYTES 1024u

/* Appends writer->part, in the place of the part with this number or after the last one. */
static enum err end_part(struct writer *writer, struct saved_node *saved, size_t number)
{
    struct buffer *out = &writer->change->bytes;
    Wire__MirrorPart *part = WIRE(MirrorPart, mirror_part, .ino = saved->ino,
                                  .number = (uint32_t)number, .bytes = writer->part.len);
    size_t start = out->len;
    if (!buffer_try_reserve(out, writer->part.len + FRAMES_BYTES)) {
        return ERR_MEMORY;
    }
    TRY(wire_frame(&RECORD(PART, .part = part)->base, NULL, 0, out));
    const struct mirror_dir_range range = {writer->file->bytes + out->len, writer->part.len};
    if (number < part_count(saved)) {
        writer->file->obsolete_bytes += out->len - start;
        erase(writer, part_at(saved, number));
        *part_at(saved, number) = range;
    } else {
        ARRAY_APPEND(&saved->parts, range);
    }
    buffer_append(out, writer->part.data, writer->part.len);
    buffer_clear(&writer->part);
    return ERR_OK;
}

/* `content` may be NULL. The result is empty beyond its end. */
static ProtobufCBinaryData piece_of(const struct content *content, size_t number)
{
    size_t at = number * PIECE_BYTES;
    return content != NULL && at < content->len
               ? wire_bytes(content->data + at, MIN(content->len - at, PIECE_BYTES))
               : wire_bytes(NULL, 0);
}

/* Appends `record` with the next names of the node, and with `data`. */
static enum err write_record(const struct copy_node *node, Wire__MirrorNode *record, size_t first,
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

/* Builds part 0: the attributes, the names, and the first piece of `content`. */
static enum err write_records(const struct copy_node *node, const struct content *content,
                              bool has_xattrs, struct buffer *out)
{
    Wire__MirrorNode *xattrs = has_xattrs ? copy_xattrs(node) : NULL;
    Wire__Attr attr = node->attr;
    Wire__MirrorNode record =
        *WIRE(MirrorNode, mirror_node, .attr = &attr, .has_data = content != NULL,
              .xattrs = xattrs != NULL ? xattrs->xattrs : NULL,
              .n_xattrs = xattrs != NULL ? xattrs->n_xattrs : 0);
    enum err err = write_record(node, &record, 0, piece_of(content, 0), out);
    wire_free((ProtobufCMessage *)xattrs);
    for (size_t at = RECORD_NAMES_MAX; at < copy_child_count(node) && err == ERR_OK;
         at += RECORD_NAMES_MAX) {
        err = write_record(node, WIRE(MirrorNode, mirror_node, ), at, wire_bytes(NULL, 0), out);
    }
    return err;
}

/* Writes the further pieces of `content` that the file does not have yet. */
static enum err write_pieces(struct writer *writer, struct saved_node *saved,
                             struct content *content)
{
    size_t count = content != NULL ? howmany(content->len, PIECE_BYTES) : 1;
    enum err err = ERR_OK;
    erase_from(writer, saved, count);
    for (size_t number = 1; number < count && err == ERR_OK; number++) {
        const ProtobufCBinaryData piece = piece_of(content, number);
        const ProtobufCBinaryData old = piece_of(saved->content, number);
        if (old.len == piece.len &&
            (old.data == piece.data || memcmp(old.data, piece.data, piece.len) == 0)) {
            continue;
        }
        err = wire_frame(&RECORD(NODE, .node = WIRE(MirrorNode, mirror_node, ))->base, piece.data,
                         piece.len, &writer->part);
        if (err == ERR_OK) {
            err = end_part(writer, saved, number);
        }
    }
    content_unref(saved->content);
    saved->content = content != NULL ? content_ref(content) : NULL;
    return err;
}

static enum err write_node(struct writer *writer, const struct copy_node *node)
{
    struct saved_node *saved = saved_of(writer->file, node->ino);
    bool is_whole = is_saved_whole(writer->file, node);
    /* The kernel needs the ACLs even to refuse an access. They are no more secret than the mode. */
    bool has_xattrs = node->xattrs != NULL && (is_whole || node->has_only_acls);
    bool has_data = is_whole && node->attr.data_bytes > 0 && !copy_lacks_data(node);
    struct content *content = has_data ? node->content : NULL;
    if (part_count(saved) > 0 && saved->azxid == node->attr.azxid &&
        saved->ctime_ns == node->attr.ctime_ns && saved->has_xattrs == has_xattrs &&
        saved->content == content) {
        return ERR_OK;
    }
    saved->azxid = node->attr.azxid;
    saved->ctime_ns = node->attr.ctime_ns;
    saved->has_xattrs = has_xattrs;
    TRY(write_records(node, content, has_xattrs, &writer->part));
    TRY(end_part(writer, saved, 0));
    return write_pieces(writer, saved, content);
}

static enum err write_nodes(struct writer *writer, const struct copy *copy)
{
    struct saved_node *saved = NULL;
    struct saved_node *next = NULL;
    HASH_ITER(hh, writer->file->nodes, saved, next)
    {
        if (copy_find(copy, saved->ino) == NULL) {
            erase_from(writer, saved, 0);
            saved_free(writer->file, saved);
        }
    }
    for (const struct copy_node *node = copy->nodes; node != NULL; node = node->hh.next) {
        TRY(write_node(writer, node));
    }
    return ERR_OK;
}

enum err copy_file_encode(struct copy_file *file, struct copy *copy, const Wire__MirrorHead *head,
                          int64_t time_ns, struct mirror_dir_change *out)
{
    struct writer writer = {.file = file, .change = out};
    enum err err = copy_file_find_public(file, copy);
    if (err != ERR_OK) {
        return err;
    }
    out->is_whole = file->bytes == 0 || 2 * file->obsolete_bytes > file->bytes + SLACK_BYTES;
    if (out->is_whole) {
        Wire__MirrorHead own = *head;
        own.format = COPY_FILE_FORMAT;
        own.with_private = file->with_private;
        copy_file_done(file);
        err = wire_frame(&RECORD(HEAD, .head = &own)->base, NULL, 0, &out->bytes);
    }
    if (err == ERR_OK) {
        err = write_nodes(&writer, copy);
    }
    Wire__MirrorCommit *commit =
        WIRE(MirrorCommit, mirror_commit, .zxid = copy->zxid, .time_ns = time_ns,
             .root = copy->root->ino, .digest = copy->root->digest);
    size_t start = out->bytes.len;
    if (err == ERR_OK) {
        err = wire_frame(&RECORD(COMMIT, .commit = commit)->base, NULL, 0, &out->bytes);
    }
    file->obsolete_bytes += out->bytes.len - start;
    file->bytes = err == ERR_OK ? file->bytes + out->bytes.len : 0;
    buffer_done(&writer.part);
    return err;
}

/* ---- reading ---- */

/* Where the first record of a part begins. */
struct place {
    uint64_t ino;
    size_t number;
    size_t offset;
};

struct reader {
    const uint8_t *bytes;
    size_t len; /* up to the end of the last commit, once that is known */
    ARRAY(struct place) places;
    ARRAY(struct copy_node *) queue; /* nodes whose records are still to be read */
    Wire__MirrorCommit commit;
    size_t previous_len; /* up to the end of the commit before that one, or 0 */
    bool has_parts;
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

/* Orders by ino and number, and the newest part first. */
static int compare_places(const void *left, const void *right)
{
    const struct place *a = left;
    const struct place *b = right;
    if (a->ino != b->ino) {
        return a->ino < b->ino ? -1 : 1;
    }
    if (a->number != b->number) {
        return a->number < b->number ? -1 : 1;
    }
    return a->offset > b->offset ? -1 : a->offset < b->offset;
}

/* Finds the last commit, and the parts before it. */
static enum err index_records(struct reader *reader, size_t offset)
{
    size_t committed_len = 0;
    size_t committed_places = 0;
    struct frame frame;
    for (;;) {
        struct place place = {.offset = offset};
        Wire__MirrorRecord *record = read_record(reader, &offset, &frame);
        if (record == NULL) {
            break;
        }
        if (record->body_case == WIRE__MIRROR_RECORD__BODY_COMMIT) {
            reader->commit = *record->commit;
            reader->previous_len = committed_len;
            committed_len = offset;
            committed_places = reader->places.count;
        } else if (record->body_case == WIRE__MIRROR_RECORD__BODY_PART) {
            place = (struct place){record->part->ino, record->part->number, offset};
            offset += MIN(record->part->bytes, reader->len - offset);
            ARRAY_APPEND(&reader->places, place);
        } else if (record->body_case == WIRE__MIRROR_RECORD__BODY_NODE &&
                   record->node->attr != NULL) {
            place.ino = record->node->attr->ino;
            ARRAY_APPEND(&reader->places, place);
        }
        wire_free(&record->base);
    }
    if (committed_places == 0) {
        return ERR_CORRUPT;
    }
    reader->len = committed_len;
    reader->places.count = committed_places;
    qsort(reader->places.items, committed_places, sizeof(struct place), compare_places);
    return ERR_OK;
}

/* Like read_record, for a record of a node. Only the first one of a node has attributes. */
static Wire__MirrorRecord *read_node_record(const struct reader *reader, uint64_t ino,
                                            bool is_first, size_t *offset, struct frame *out_frame)
{
    Wire__MirrorRecord *record = read_record(reader, offset, out_frame);
    if (record != NULL && record->body_case == WIRE__MIRROR_RECORD__BODY_NODE &&
        (record->node->attr != NULL ? is_first && record->node->attr->ino == ino : !is_first)) {
        return record;
    }
    wire_free((ProtobufCMessage *)record);
    return NULL;
}

/* Reads the first record of the newest part with this number. Returns NULL if the file has none. */
static Wire__MirrorRecord *read_newest(const struct reader *reader, uint64_t ino, size_t number,
                                       size_t *out_offset, struct frame *out_frame)
{
    const struct place *places = reader->places.items;
    size_t count = reader->places.count;
    size_t low = 0;
    for (size_t high = count; low < high;) {
        size_t middle = low + (high - low) / 2;
        if (compare_places(&places[middle], &(struct place){ino, number, SIZE_MAX}) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    if (low == count || places[low].ino != ino || places[low].number != number) {
        return NULL;
    }
    *out_offset = places[low].offset;
    return read_node_record(reader, ino, number == 0, out_offset, out_frame);
}

/* Adds a node with its attributes to the copy, and queues it for read_node. The first node becomes the root. */
static struct copy_node *add_node(struct reader *reader, uint64_t ino)
{
    struct frame frame;
    size_t offset = 0;
    Wire__MirrorRecord *record = read_newest(reader, ino, 0, &offset, &frame);
    struct copy_node *node = NULL;
    if (record == NULL) {
        return NULL;
    }
    if (reader->copy != NULL) {
        node = copy_put(reader->copy, record->node->attr);
    } else {
        reader->copy = copy_new(record->node->attr);
        node = reader->copy->root;
    }
    wire_free(&record->base);
    ARRAY_APPEND(&reader->queue, node);
    return node;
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
    size_t pieces = 0;
    Wire__MirrorRecord *record = read_newest(reader, node->ino, 0, &offset, &frame);
    bool is_good = record != NULL;
    if (is_good && record->node->has_data) {
        is_good = copy_lacks_data(node) && node->attr.data_bytes <= reader->len;
        copy_set_content(reader->copy, node,
                         is_good ? content_new(NULL, node->attr.data_bytes, node->attr.mzxid)
                                 : NULL);
        reader->copy->has_failed |= is_good && node->content == NULL;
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
        bool lacks_names =
            digest_has_children(&node->attr) && copy_child_count(node) < node->attr.children;
        continues = is_good && (lacks_names || filled < data_bytes);
        if (!continues) {
            record = NULL;
        } else if (lacks_names || !reader->has_parts) {
            record = read_node_record(reader, node->ino, false /* is_first */, &offset, &frame);
        } else {
            record = filled == ++pieces * PIECE_BYTES
                         ? read_newest(reader, node->ino, pieces, &offset, &frame)
                         : NULL;
        }
        is_good = is_good && (!continues || record != NULL);
        continues = continues && is_good;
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
    for (size_t at = 0; is_good && at < reader->queue.count; at++) {
        is_good = read_node(reader, reader->queue.items[at]);
    }
    if (reader->copy != NULL && reader->copy->has_failed) {
        return ERR_MEMORY;
    }
    return is_good && root->digest == reader->commit.digest ? ERR_OK : ERR_CORRUPT;
}

/* Builds the state of the last commit between `offset` and reader->len. */
static enum err read_state(struct reader *reader, size_t offset)
{
    enum err err = index_records(reader, offset);
    if (err == ERR_OK) {
        err = read_nodes(reader);
    }
    ARRAY_DONE(&reader->places);
    ARRAY_DONE(&reader->queue);
    return err;
}

enum err copy_file_decode(const uint8_t *bytes, size_t len, struct copy_loaded *out)
{
    struct reader reader = {.bytes = bytes, .len = len};
    struct frame frame;
    size_t offset = 0;
    Wire__MirrorRecord *head = read_record(&reader, &offset, &frame);
    enum err err = ERR_CORRUPT;
    if (head != NULL && head->body_case == WIRE__MIRROR_RECORD__BODY_HEAD) {
        reader.has_parts = head->head->format == COPY_FILE_FORMAT;
        err = reader.has_parts || head->head->format == FORMAT_WITHOUT_PARTS
                  ? read_state(&reader, offset)
                  : ERR_UNSUPPORTED;
    }
    /* A crash can leave a commit on the disk without all of its parts. The state before it is not erased yet then. */
    if (err == ERR_CORRUPT && reader.previous_len != 0) {
        copy_free(reader.copy);
        reader = (struct reader){
            .bytes = bytes, .len = reader.previous_len, .has_parts = reader.has_parts};
        err = read_state(&reader, offset);
    }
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
