/* SPDX-License-Identifier: Apache-2.0
 *
 * See manifest.h. The file has MAGIC and the root, and then for each entry its path and NUMBERS big-endian numbers. Each
 * text ends with a zero byte.
 */
#include "fs/ctl/local/manifest.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/disk.h"

#define MAGIC   "quorumfs manifest 1"
#define NUMBERS 5u

struct manifest_entry *manifest_add(struct manifest *manifest, const char *path,
                                    enum ownership ownership)
{
    if (manifest->count == manifest->capacity) {
        size_t capacity = 2 * manifest->capacity + 16;
        struct manifest_entry *entries = reallocarray(manifest->entries, capacity, sizeof *entries);
        if (entries == NULL) {
            return NULL;
        }
        manifest->entries = entries;
        manifest->capacity = capacity;
    }
    char *copy = strdup(path);
    if (copy == NULL) {
        return NULL;
    }
    manifest->entries[manifest->count] =
        (struct manifest_entry){.path = copy, .ownership = ownership};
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

const struct manifest_entry *manifest_find(const struct manifest *manifest, const char *path)
{
    if (manifest->sorted == 0) {
        return NULL;
    }
    return bsearch(path, manifest->entries, manifest->sorted, sizeof *manifest->entries,
                   compare_with_entry);
}

bool manifest_owns(const struct manifest *manifest, const char *path)
{
    const struct manifest_entry *entry = manifest_find(manifest, path);

    return entry != NULL && entry->ownership != OWNED_BY_HOST;
}

static bool append_text(struct buffer *out, const char *text)
{
    return buffer_append(out, text, strlen(text) + 1) == ERR_OK;
}

static bool encode(const struct manifest *manifest, struct buffer *out)
{
    bool is_done = append_text(out, MAGIC) && append_text(out, manifest->root);

    for (size_t i = 0; is_done && i < manifest->count; i++) {
        const struct manifest_entry *entry = &manifest->entries[i];
        const uint64_t numbers[NUMBERS] = {entry->ownership, entry->before.type, entry->before.hash,
                                           entry->after.type, entry->after.hash};
        is_done = append_text(out, entry->path);
        for (size_t k = 0; is_done && k < NUMBERS; k++) {
            is_done = buffer_append_be64(out, numbers[k]) == ERR_OK;
        }
    }
    return is_done;
}

bool manifest_save(const struct manifest *manifest, const char *file)
{
    char temporary[PATH_MAX];
    struct buffer bytes = {0};
    int fd = files_format(temporary, "%s.new", file) && encode(manifest, &bytes)
                 ? open(temporary, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600)
                 : -1;
    bool is_done = fd >= 0 && disk_write_and_close(fd, bytes.data, bytes.len) == 0 &&
                   rename(temporary, file) == 0;

    buffer_done(&bytes);
    return is_done;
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

bool manifest_parse(const uint8_t *bytes, size_t len, struct manifest *out)
{
    size_t at = 0;
    const char *magic = take_text(bytes, len, &at);
    const char *root = take_text(bytes, len, &at);

    if (magic == NULL || root == NULL || strcmp(magic, MAGIC) != 0 ||
        !files_format(out->root, "%s", root)) {
        errno = EBADMSG;
        return false;
    }
    for (; at < len; at += NUMBERS * sizeof(uint64_t)) {
        const char *path = take_text(bytes, len, &at);
        const uint8_t *numbers = bytes + at;
        if (path == NULL || !is_below_root(path) || len - at < NUMBERS * sizeof(uint64_t) ||
            get_be64(numbers) > OWNED_NEWLY) {
            errno = EBADMSG;
            return false;
        }
        struct manifest_entry *entry = manifest_add(out, path, (enum ownership)get_be64(numbers));
        if (entry == NULL) {
            return false;
        }
        entry->before = (struct fingerprint){get_be64(numbers + 8), get_be64(numbers + 16)};
        entry->after = (struct fingerprint){get_be64(numbers + 24), get_be64(numbers + 32)};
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
