/* SPDX-License-Identifier: Apache-2.0
 *
 * See manifest.h. The file has texts, which end with a zero byte, and big-endian numbers of 64 bits:
 *
 *     MAGIC, root, watched, serial, count, count * (hash, serial), and for each entry: path, FIELDS numbers
 *
 * Format 1 has nothing between the root and the entries, and only FIELDS_1 numbers in each.
 */
#include "fs/ctl/agent/install/manifest.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/array.h"
#include "common/base/disk.h"

#define MAGIC   "quorumfs manifest 2"
#define MAGIC_1 "quorumfs manifest 1"

enum entry_field {
    FIELD_OWNERSHIP,
    FIELD_BEFORE_TYPE,
    FIELD_BEFORE_HASH,
    FIELD_AFTER_TYPE,
    FIELD_AFTER_HASH,
    FIELDS_1,
    FIELD_AFTER_CONTENT = FIELDS_1,
    FIELD_ORIGINAL_TYPE,
    FIELD_ORIGINAL_COPY,
    FIELD_TAKEN_SERIAL,
    FIELD_IS_BY_CHECK,
    FIELD_STAMP,
    FIELD_WITHHELD,
    FIELD_IS_CLOSED,
    FIELD_IS_CREATED,
    FIELD_IS_RENDERED,
    FIELD_TREE_MODE,
    FIELDS,
};

struct manifest_entry *manifest_add(struct manifest *manifest, const char *path,
                                    enum ownership ownership)
{
    ARRAY_GROW(manifest->entries, manifest->capacity, manifest->count + 1);
    manifest->entries[manifest->count] =
        (struct manifest_entry){.path = xstrdup(path), .ownership = ownership};
    return &manifest->entries[manifest->count++];
}

static int compare_with_entry(const void *path, const void *entry)
{
    return strcmp(path, ((const struct manifest_entry *)entry)->path);
}

static int compare_entries(const void *a, const void *b)
{
    return compare_with_entry(((const struct manifest_entry *)a)->path, b);
}

void manifest_sort(struct manifest *manifest)
{
    if (manifest->count != 0) {
        qsort(manifest->entries, manifest->count, sizeof *manifest->entries, compare_entries);
    }
    manifest->sorted = manifest->count;
}

struct manifest_entry *manifest_find(const struct manifest *manifest, const char *path)
{
    if (manifest->sorted == 0) {
        return NULL;
    }
    return bsearch(path, manifest->entries, manifest->sorted, sizeof *manifest->entries,
                   compare_with_entry);
}

const struct manifest_entry *manifest_get(const struct manifest *manifest, const char *path)
{
    static const struct manifest_entry missing = {.ownership = OWNED_BY_HOST};
    const struct manifest_entry *entry = manifest_find(manifest, path);

    return entry != NULL ? entry : &missing;
}

bool manifest_owns(const struct manifest *manifest, const char *path)
{
    return manifest_get(manifest, path)->ownership != OWNED_BY_HOST;
}

static void to_fields(const struct manifest_entry *entry, uint64_t out[static FIELDS])
{
    out[FIELD_OWNERSHIP] = entry->ownership;
    out[FIELD_BEFORE_TYPE] = entry->before.type;
    out[FIELD_BEFORE_HASH] = entry->before.hash;
    out[FIELD_AFTER_TYPE] = entry->after.type;
    out[FIELD_AFTER_HASH] = entry->after.hash;
    out[FIELD_AFTER_CONTENT] = entry->after.content;
    out[FIELD_ORIGINAL_TYPE] = entry->takeover.type;
    out[FIELD_ORIGINAL_COPY] = entry->takeover.copy;
    out[FIELD_TAKEN_SERIAL] = entry->takeover.serial;
    out[FIELD_IS_BY_CHECK] = entry->takeover.is_by_check;
    out[FIELD_STAMP] = entry->share.stamp;
    out[FIELD_WITHHELD] = entry->share.withheld;
    out[FIELD_IS_CLOSED] = entry->share.is_closed;
    out[FIELD_IS_CREATED] = entry->share.is_created;
    out[FIELD_IS_RENDERED] = entry->is_rendered;
    out[FIELD_TREE_MODE] = entry->tree_mode;
}

static void from_fields(const uint64_t fields[static FIELDS], struct manifest_entry *out)
{
    out->before.type = fields[FIELD_BEFORE_TYPE];
    out->before.hash = fields[FIELD_BEFORE_HASH];
    out->after.type = fields[FIELD_AFTER_TYPE];
    out->after.hash = fields[FIELD_AFTER_HASH];
    out->after.content = fields[FIELD_AFTER_CONTENT];
    out->takeover.type = fields[FIELD_ORIGINAL_TYPE];
    out->takeover.copy = fields[FIELD_ORIGINAL_COPY];
    out->takeover.serial = fields[FIELD_TAKEN_SERIAL];
    out->takeover.is_by_check = fields[FIELD_IS_BY_CHECK] != 0;
    out->share.stamp = fields[FIELD_STAMP];
    out->share.withheld = fields[FIELD_WITHHELD] & ACCESSPERMS;
    out->share.is_closed = fields[FIELD_IS_CLOSED] != 0;
    out->share.is_created = fields[FIELD_IS_CREATED] != 0;
    out->is_rendered = fields[FIELD_IS_RENDERED] != 0;
    out->tree_mode = fields[FIELD_TREE_MODE] & ACCESSPERMS;
}

bool manifest_has_same_result(const struct manifest_entry *a, const struct manifest_entry *b)
{
    uint64_t of_a[FIELDS];
    uint64_t of_b[FIELDS];

    to_fields(a, of_a);
    to_fields(b, of_b);
    of_a[FIELD_BEFORE_TYPE] = b->before.type;
    of_a[FIELD_BEFORE_HASH] = b->before.hash;
    return memcmp(of_a, of_b, sizeof of_a) == 0;
}

static void append_text(struct buffer *out, const char *text)
{
    buffer_append(out, text, strlen(text) + 1);
}

static void encode(const struct manifest *manifest, struct buffer *out)
{
    const struct versions *versions = &manifest->versions;
    uint64_t fields[FIELDS];

    append_text(out, MAGIC);
    append_text(out, manifest->root);
    buffer_append_be64(out, manifest->watched);
    buffer_append_be64(out, versions->serial);
    buffer_append_be64(out, versions->count);
    for (size_t i = 0; i < versions->count; i++) {
        buffer_append_be64(out, versions->known[i].hash);
        buffer_append_be64(out, versions->known[i].serial);
    }
    for (size_t i = 0; i < manifest->count; i++) {
        to_fields(&manifest->entries[i], fields);
        append_text(out, manifest->entries[i].path);
        for (size_t k = 0; k < FIELDS; k++) {
            buffer_append_be64(out, fields[k]);
        }
    }
}

bool manifest_save(const struct manifest *manifest, const char *file)
{
    AUTO(buffer_done) struct buffer bytes = {.max = MANIFEST_BYTES_MAX};

    encode(manifest, &bytes);
    if (bytes.err != ERR_OK) {
        errno = EFBIG;
        return false;
    }
    return disk_replace(file, bytes.data, bytes.len) == 0;
}

/* Returns the text at *at and advances behind it, or returns NULL. */
static const char *take_text(const uint8_t *bytes, size_t len, size_t *at)
{
    if (*at >= len || memchr(bytes + *at, '\0', len - *at) == NULL) {
        return NULL;
    }
    const char *text = (const char *)bytes + *at;
    *at += strlen(text) + 1;
    return text;
}

static bool take_number(const uint8_t *bytes, size_t len, size_t *at, uint64_t *out)
{
    if (len - *at < sizeof *out) {
        return false;
    }
    *out = get_be64(bytes + *at);
    *at += sizeof *out;
    return true;
}

static bool take_versions(const uint8_t *bytes, size_t len, size_t *at, struct versions *out)
{
    uint64_t count = 0;
    bool is_valid = take_number(bytes, len, at, &out->serial) &&
                    take_number(bytes, len, at, &count) && count <= VERSIONS_MAX;

    for (; is_valid && out->count < count; out->count++) {
        is_valid = take_number(bytes, len, at, &out->known[out->count].hash) &&
                   take_number(bytes, len, at, &out->known[out->count].serial);
    }
    return is_valid;
}

static bool is_below_root(const char *path)
{
    while (*path == '/') {
        size_t len = strcspn(++path, "/");
        if (len <= 2 && strspn(path, ".") == len) {
            return false;
        }
        path += len;
    }
    return *path == '\0';
}

static bool take_entry(const uint8_t *bytes, size_t len, size_t *at, size_t field_count,
                       struct manifest *out)
{
    uint64_t fields[FIELDS] = {0};
    const char *path = take_text(bytes, len, at);
    bool is_valid = path != NULL && is_below_root(path);

    for (size_t i = 0; is_valid && i < field_count; i++) {
        is_valid = take_number(bytes, len, at, &fields[i]);
    }
    if (!is_valid || fields[FIELD_OWNERSHIP] > OWNED_NEWLY) {
        errno = EBADMSG;
        return false;
    }
    from_fields(fields, manifest_add(out, path, (enum ownership)fields[FIELD_OWNERSHIP]));
    return true;
}

bool manifest_parse(const uint8_t *bytes, size_t len, struct manifest *out)
{
    size_t at = 0;
    const char *magic = take_text(bytes, len, &at);
    const char *root = take_text(bytes, len, &at);
    bool is_valid = magic != NULL && root != NULL && files_format(out->root, "%s", root);
    size_t field_count = FIELDS_1;

    if (is_valid && strcmp(magic, MAGIC_1) != 0) {
        field_count = FIELDS;
        is_valid = strcmp(magic, MAGIC) == 0 && take_number(bytes, len, &at, &out->watched) &&
                   take_versions(bytes, len, &at, &out->versions);
    }
    if (!is_valid) {
        errno = EBADMSG;
        return false;
    }
    while (at < len) {
        if (!take_entry(bytes, len, &at, field_count, out)) {
            return false;
        }
    }
    manifest_sort(out);
    return true;
}

void manifest_done(struct manifest *manifest)
{
    for (size_t i = 0; i < manifest->count; i++) {
        free(manifest->entries[i].path);
    }
    free(manifest->entries);
    *manifest = (struct manifest){0};
}
