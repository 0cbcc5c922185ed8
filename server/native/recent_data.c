/* SPDX-License-Identifier: Apache-2.0
 *
 * The table of recent versions.
 *
 * Invariant: the table iterates in the order of insertion, so its first version is the oldest.
 */
#include "server/native/recent_data.h"

#include <stdlib.h>

#include "common/base/limits.h"
#include "common/base/table.h"
#include "server/tree/nodes/cached.h"
#include "server/tree/nodes/guarded.h"

struct key {
    uint64_t ino;
    uint64_t mzxid;
};

struct version {
    struct key key;
    UT_hash_handle hh;
    uint64_t kept_ms;
    struct node_attr attr;
    struct buffer data;
};

struct recent_data {
    struct version *versions;
    uint64_t bytes;
};

struct recent_data *recent_data_new(void)
{
    return xcalloc(1, sizeof(struct recent_data));
}

static void version_free(struct version *version)
{
    buffer_done(&version->data);
    free(version);
}

static void drop_oldest(struct recent_data *recent)
{
    struct version *oldest = recent->versions;

    HASH_DEL(recent->versions, oldest); // NOLINT(clang-analyzer-core.NullDereference): uthash
    recent->bytes -= oldest->attr.data_bytes;
    version_free(oldest);
}

void recent_data_free(struct recent_data *recent)
{
    while (recent != NULL && recent->versions != NULL) {
        drop_oldest(recent);
    }
    free(recent);
}

/* A later part of the same transaction can have changed the data again, without a new mzxid. */
static bool read_version(struct tree *tree, struct version *version)
{
    const struct node_attr *attr = &version->attr;
    const struct tree_address at = {.ino = attr->ino};
    const struct tree_identity trusted = {.trusted = true};
    struct node_attr now;

    return tree_is_cached(tree, &at, &(struct tree_extra_rows){.bytes = attr->data_bytes}) &&
           tree_try_read(tree, &at, &trusted, 0, attr->data_bytes, &now, &version->data) ==
               ERR_OK &&
           now.mzxid == attr->mzxid && now.version == attr->version &&
           now.data_bytes == attr->data_bytes;
}

void recent_data_keep(struct recent_data *recent, struct tree *tree, const struct node_attr *attr,
                      uint64_t now_ms)
{
    const uint8_t *known = NULL;

    if (attr->data_bytes <= SMALL_DATA_BYTES_MAX || attr->data_bytes > DATA_CHUNK_BYTES ||
        recent_data_find(recent, attr->ino, attr->mzxid, &known) != NULL) {
        return;
    }
    struct version *version = xmalloc(sizeof *version);
    *version = (struct version){.key = {attr->ino, attr->mzxid}, .kept_ms = now_ms, .attr = *attr};
    if (!read_version(tree, version)) {
        version_free(version);
        return;
    }
    HASH_ADD(hh, recent->versions, key, sizeof version->key, version);
    recent->bytes += attr->data_bytes;
    while (recent->versions != NULL && recent->bytes > RECENT_DATA_BYTES_MAX) {
        drop_oldest(recent);
    }
}

void recent_data_expire(struct recent_data *recent, uint64_t now_ms)
{
    while (recent->versions != NULL && now_ms - recent->versions->kept_ms >= RECENT_DATA_KEEP_MS) {
        drop_oldest(recent);
    }
}

const struct node_attr *recent_data_find(const struct recent_data *recent, uint64_t ino,
                                         uint64_t mzxid, const uint8_t **out_data)
{
    const struct key key = {ino, mzxid};
    struct version *version = NULL;

    HASH_FIND(hh, recent->versions, &key, sizeof key, version);
    if (version == NULL) {
        return NULL;
    }
    *out_data = version->data.data;
    return &version->attr;
}
