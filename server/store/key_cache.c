/* SPDX-License-Identifier: Apache-2.0
 *
 * The lists of live keys, by group.
 */
#include "server/store/key_cache.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/buffer.h"
#include "common/base/check.h"
#include "common/base/omap.h"
#include "common/base/table.h"

#define LENGTH_BYTES 2u
#define EXTRA_BYTES  80u /* of a group: the slack of two allocations, and its share of the buckets */

struct key_group {
    UT_hash_handle hh;
    uint8_t prefix[KEY_PREFIX_BYTES_MAX];
    uint8_t *bytes; /* owned; as in struct key_list */
    size_t len;
    size_t len_max;
};

/* ---- lists ---- */

static struct key_list_item item_at(const uint8_t *bytes, size_t at)
{
    return (struct key_list_item){.key = bytes + at + LENGTH_BYTES, .len = get_be16(bytes + at)};
}

static size_t item_end(const uint8_t *bytes, size_t at)
{
    return at + LENGTH_BYTES + item_at(bytes, at).len;
}

static int item_compare(const uint8_t *bytes, size_t at, const void *key, size_t len)
{
    const struct key_list_item item = item_at(bytes, at);

    return omap_compare(item.key, item.len, key, len);
}

static void item_write(uint8_t *to, const void *key, size_t len)
{
    put_be16(to, (uint16_t)len);
    if (len != 0) {
        memcpy(to + LENGTH_BYTES, key, len);
    }
}

void key_list_begin(struct key_list *list, const void *start, size_t len)
{
    list->len = 0;
    list->is_too_long = false;
    key_list_append(list, start, len);
}

void key_list_append(struct key_list *list, const void *key, size_t len)
{
    list->is_too_long = list->is_too_long || list->len + LENGTH_BYTES + len > KEY_LIST_BYTES_MAX;
    if (!list->is_too_long) {
        item_write(list->bytes + list->len, key, len);
        list->len += LENGTH_BYTES + len;
    }
}

bool key_list_next(const struct key_list *list, size_t *at, struct key_list_item *out)
{
    CHECK(!list->is_too_long);
    *at = item_end(list->bytes, *at);
    if (*at == list->len) {
        return false;
    }
    *out = item_at(list->bytes, *at);
    return true;
}

/* ---- groups ---- */

static struct key_group *group_of(const struct key_cache *cache, const void *prefix, size_t len)
{
    struct key_group *group = NULL;

    HASH_FIND(hh, cache->groups, prefix, len, group);
    return group;
}

/* Returns the group whose list would have this key, or NULL. */
static struct key_group *group_covering(const struct key_cache *cache, const void *key, size_t len,
                                        size_t prefix_len)
{
    struct key_group *group = group_of(cache, key, prefix_len);

    return group != NULL && item_compare(group->bytes, 0, key, len) <= 0 ? group : NULL;
}

/* Returns the offset of the first live key that is at least `key`, or the end of the list. */
static size_t seek(const struct key_group *group, const void *key, size_t len)
{
    size_t at = item_end(group->bytes, 0);

    while (at < group->len && item_compare(group->bytes, at, key, len) < 0) {
        at = item_end(group->bytes, at);
    }
    return at;
}

static void drop(struct key_cache *cache, struct key_group *group)
{
    CHECK(cache->groups != NULL);
    cache->bytes -= sizeof *group + EXTRA_BYTES + group->len;
    HASH_DEL(cache->groups, group);
    free(group->bytes);
    free(group);
}

static void shrink(struct key_cache *cache, size_t bytes_max)
{
    while (cache->bytes > bytes_max) {
        drop(cache, cache->groups);
    }
}

/* Replaces the bytes from `at` to `end` by a gap. Drops the group and returns false if its list cannot be kept. */
static bool make_gap(struct key_cache *cache, struct key_group *group, size_t at, size_t end,
                     size_t gap)
{
    size_t len = group->len - (end - at) + gap;
    if (len > group->len_max) {
        drop(cache, group);
        return false;
    }
    uint8_t *bytes = xmalloc(len);
    memcpy(bytes, group->bytes, at);
    memcpy(bytes + at + gap, group->bytes + end, group->len - end);
    free(group->bytes);
    cache->bytes = cache->bytes - group->len + len;
    group->bytes = bytes;
    group->len = len;
    return true;
}

static void update(struct key_cache *cache, struct key_group *group, const void *key, size_t len,
                   bool is_live)
{
    size_t at = seek(group, key, len);
    bool is_listed = at < group->len && item_compare(group->bytes, at, key, len) == 0;

    if (is_listed && !is_live) {
        (void)make_gap(cache, group, at, item_end(group->bytes, at), 0);
    } else if (!is_listed && is_live && make_gap(cache, group, at, at, LENGTH_BYTES + len)) {
        item_write(group->bytes + at, key, len);
    }
}

/* ---- the cache ---- */

void key_cache_done(struct key_cache *cache)
{
    shrink(cache, 0);
}

void key_cache_add(struct key_cache *cache, const struct key_list *list, size_t prefix_len,
                   size_t bytes_max)
{
    CHECK_OP(bytes_max, <=, KEY_LIST_BYTES_MAX);
    if (list->is_too_long || list->len > bytes_max || prefix_len == 0 ||
        prefix_len > KEY_PREFIX_BYTES_MAX) {
        return;
    }
    const struct key_list_item start = item_at(list->bytes, 0);
    CHECK_OP(start.len, >=, prefix_len);
    struct key_group *group = group_of(cache, start.key, prefix_len);
    if (group != NULL) {
        drop(cache, group);
    }
    group = xcalloc(1, sizeof *group);
    memcpy(group->prefix, start.key, prefix_len);
    HASH_ADD(hh, cache->groups, prefix, prefix_len, group);
    group->bytes = memcpy(xmalloc(list->len), list->bytes, list->len);
    group->len = list->len;
    group->len_max = bytes_max;
    cache->lengths[start.key[0]] |= 1u << prefix_len;
    cache->bytes += sizeof *group + EXTRA_BYTES + group->len;
    shrink(cache, KEY_CACHE_BYTES_MAX);
}

bool key_cache_get(const struct key_cache *cache, const void *from, size_t len, size_t prefix_len,
                   struct key_list *out)
{
    const struct key_group *group = group_covering(cache, from, len, prefix_len);

    if (group == NULL) {
        return false;
    }
    key_list_begin(out, from, len);
    for (size_t at = seek(group, from, len); at < group->len; at = item_end(group->bytes, at)) {
        const struct key_list_item item = item_at(group->bytes, at);
        key_list_append(out, item.key, item.len);
    }
    return !out->is_too_long;
}

void key_cache_update(struct key_cache *cache, const void *key, size_t len, bool is_live)
{
    uint32_t lengths = len != 0 ? cache->lengths[*(const uint8_t *)key] : 0;

    for (size_t prefix_len = 1; prefix_len <= len && lengths >> prefix_len != 0; prefix_len++) {
        bool is_used = (lengths >> prefix_len & 1u) != 0;
        struct key_group *group = is_used ? group_covering(cache, key, len, prefix_len) : NULL;
        if (group != NULL) {
            update(cache, group, key, len, is_live);
        }
    }
    shrink(cache, KEY_CACHE_BYTES_MAX);
}
