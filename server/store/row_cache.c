/* SPDX-License-Identifier: Apache-2.0
 *
 * A cache of recently read rows.
 *
 * A page has its slots at the start, oldest first. The rows grow down from the end:
 *
 *     count, row_bytes | slot 0 | slot 1 | ... free ... | row 1 | row 0 |
 */
#include "server/store/row_cache.h"

#include <string.h>
#include <sys/mman.h>

/* Inline xxHash: keys are short, so a function call would cost as much as the hash itself. */
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "common/base/check.h"
#include "common/base/limits.h"
#include "common/base/memory.h"

#define PAGE_BYTES         8192u
#define CACHE_BYTES_MIN    (1u * MIB)
#define DIRECTORY_PER_PAGE 8u /* directory entries per page */
#define AT_MASK            0x7fffu

struct slot {
    uint16_t tag; /* hash bits: lets a search skip most slots without comparing keys */
    uint16_t at : 15;
    uint16_t is_read : 1; /* read since it was added or since the clock hand last passed */
};

struct page {
    uint16_t count;
    uint16_t row_bytes; /* total size of all rows */
    uint16_t depth;     /* all rows share this many low hash bits */
    uint16_t hand;      /* the clock hand: the next candidate for eviction */
    struct slot slots[];
};

/* A row header, followed by the key and the value. */
struct row {
    uint16_t key_len;
    uint16_t value_len;
    uint8_t bytes[];
};

#define SLOTS_BYTES (PAGE_BYTES - sizeof(struct page))

_Static_assert(ROW_CACHE_ROW_BYTES + sizeof(struct row) + sizeof(struct slot) <= SLOTS_BYTES / 4,
               "a page has room for several rows");

/* ---- one page ---- */

static struct row *row_at(struct page *page, size_t i)
{
    return (struct row *)(void *)((uint8_t *)page + page->slots[i].at);
}

/* Rounded up to an even size, so that the next row is aligned. */
static size_t bytes_of(size_t key_len, size_t value_len)
{
    return (sizeof(struct row) + key_len + value_len + 1) & ~(size_t)1;
}

static bool has_room(const struct page *page, size_t key_len, size_t value_len)
{
    return page->row_bytes + bytes_of(key_len, value_len) +
               (page->count + 1) * sizeof(struct slot) <=
           SLOTS_BYTES;
}

static uint16_t tag_of(uint64_t hash)
{
    return (uint16_t)(hash >> 48);
}

/* Returns the slot of this key, or page->count if it is absent. */
static size_t find(struct page *page, uint64_t hash, const void *key, size_t key_len)
{
    uint16_t tag = tag_of(hash);
    size_t i = 0;

    for (; i < page->count; i++) {
        if (page->slots[i].tag == tag) {
            const struct row *row = row_at(page, i);
            if (row->key_len == key_len && memcmp(row->bytes, key, key_len) == 0) {
                break;
            }
        }
    }
    return i;
}

/* Removes row i and closes the gap. */
static void drop(struct page *page, size_t i)
{
    const struct row *row = row_at(page, i);
    size_t bytes = bytes_of(row->key_len, row->value_len);
    uint8_t *lowest = (uint8_t *)page + PAGE_BYTES - page->row_bytes;

    memmove(lowest + bytes, lowest, (size_t)((const uint8_t *)row - lowest));
    page->count--;
    for (; i < page->count; i++) {
        page->slots[i] = page->slots[i + 1];
        page->slots[i].at = (page->slots[i].at + (unsigned)bytes) & AT_MASK;
    }
    page->row_bytes = (uint16_t)(page->row_bytes - bytes);
}

/* Evicts a row that has not been read since the clock hand last passed it. */
static void evict(struct page *page)
{
    CHECK_OP(page->count, >, 0);
    for (;; page->hand++) {
        page->hand = page->hand < page->count ? page->hand : 0;
        if (!page->slots[page->hand].is_read) {
            drop(page, page->hand);
            return;
        }
        page->slots[page->hand].is_read = 0;
    }
}

/* Appends a row. Its key must not be in the page. */
static struct row *add(struct page *page, uint64_t hash, size_t key_len, size_t value_len)
{
    size_t bytes = bytes_of(key_len, value_len);

    CHECK(has_room(page, key_len, value_len));
    page->row_bytes = (uint16_t)(page->row_bytes + bytes);
    page->slots[page->count] =
        (struct slot){.tag = tag_of(hash), .at = (PAGE_BYTES - page->row_bytes) & AT_MASK};
    struct row *row = row_at(page, page->count);
    row->key_len = (uint16_t)key_len;
    row->value_len = (uint16_t)value_len;
    page->count++;
    return row;
}

/* ---- all pages ---- */

static struct page *page_at(const struct row_cache *cache, size_t i)
{
    return (struct page *)(void *)(cache->pages + i * PAGE_BYTES);
}

static struct page *page_of(const struct row_cache *cache, uint64_t hash)
{
    return page_at(cache, cache->directory[hash & (((uint64_t)1 << cache->depth) - 1)]);
}

static void move_rows(const struct row_cache *cache, struct page *from, struct page *to)
{
    size_t i = 0;

    while (i < from->count) {
        const struct row *row = row_at(from, i);
        uint64_t hash = XXH3_64bits(row->bytes, row->key_len);
        if (page_of(cache, hash) == from) {
            i++;
            continue;
        }
        struct row *copy = add(to, hash, row->key_len, row->value_len);
        memcpy(copy->bytes, row->bytes, (size_t)row->key_len + row->value_len);
        drop(from, i);
    }
}

/* Moves half of the page's hash range to a new page. False if the page cannot be split. */
static bool split(struct row_cache *cache, struct page *page, uint64_t hash)
{
    size_t len = (size_t)1 << cache->depth;
    size_t bit = (size_t)1 << page->depth;

    /* Limit the size of the directory. Otherwise rows whose hashes share many bits would make it grow without bound. */
    if (cache->pages_used == cache->pages_max || bit == cache->directory_len_max ||
        bit > DIRECTORY_PER_PAGE * cache->pages_used) {
        return false;
    }
    if (bit == len) {
        memcpy(cache->directory + len, cache->directory, len * sizeof(*cache->directory));
        cache->depth++;
        len *= 2;
    }
    struct page *fresh = page_at(cache, cache->pages_used);
    page->depth++;
    fresh->depth = page->depth;
    for (size_t i = (hash & (bit - 1)) + bit; i < len; i += 2 * bit) {
        cache->directory[i] = (uint32_t)cache->pages_used;
    }
    cache->pages_used++;
    move_rows(cache, page, fresh);
    return true;
}

/* Returns the maximum length of the hash directory. The length is several times the number of pages, because the split
 * of a single page can double the directory. */
static size_t directory_len_for(size_t pages_max)
{
    size_t len = DIRECTORY_PER_PAGE;

    while (len < DIRECTORY_PER_PAGE * pages_max) {
        len *= 2;
    }
    return len;
}

static size_t bytes_for(size_t pages_max)
{
    return pages_max * PAGE_BYTES + directory_len_for(pages_max) * sizeof(uint32_t);
}

void row_cache_init(struct row_cache *cache, size_t bytes_max)
{
    size_t pages_max = (bytes_max < CACHE_BYTES_MIN ? CACHE_BYTES_MIN : bytes_max) / PAGE_BYTES;
    void *pages = MAP_FAILED;

    while (pages == MAP_FAILED && pages_max > 0) {
        pages = mmap(NULL, bytes_for(pages_max), PROT_READ | PROT_WRITE,
                     MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
        pages_max /= pages == MAP_FAILED ? 2 : 1;
    }
    if (pages == MAP_FAILED) {
        memory_exhausted();
    }
    *cache = (struct row_cache){.pages = pages,
                                .pages_used = 1,
                                .pages_max = pages_max,
                                .directory_len_max = directory_len_for(pages_max)};
    cache->directory = (uint32_t *)(void *)(cache->pages + pages_max * PAGE_BYTES);
}

void row_cache_done(struct row_cache *cache)
{
    if (cache->pages != NULL) {
        CHECK_OP(munmap(cache->pages, bytes_for(cache->pages_max)), ==, 0);
    }
}

const uint8_t *row_cache_get(struct row_cache *cache, const void *key, size_t key_len,
                             size_t *out_len)
{
    uint64_t hash = XXH3_64bits(key, key_len);
    struct page *page = page_of(cache, hash);
    size_t i = find(page, hash, key, key_len);

    if (i == page->count) {
        return NULL;
    }
    page->slots[i].is_read = 1;
    const struct row *row = row_at(page, i);
    *out_len = row->value_len;
    return row->bytes + key_len;
}

void row_cache_put(struct row_cache *cache, const void *key, size_t key_len, const void *value,
                   size_t value_len)
{
    uint64_t hash = XXH3_64bits(key, key_len);
    struct page *page = page_of(cache, hash);
    size_t i = find(page, hash, key, key_len);

    if (i < page->count) {
        drop(page, i);
    }
    if (key_len > ROW_CACHE_ROW_BYTES || value_len > ROW_CACHE_ROW_BYTES - key_len) {
        return;
    }
    while (!has_room(page, key_len, value_len)) {
        if (split(cache, page, hash)) {
            page = page_of(cache, hash);
        } else {
            evict(page);
        }
    }
    struct row *row = add(page, hash, key_len, value_len);
    memcpy(row->bytes, key, key_len);
    if (value_len > 0) {
        memcpy(row->bytes + key_len, value, value_len);
    }
}

void row_cache_update(struct row_cache *cache, const void *key, size_t key_len, const void *value,
                      size_t value_len)
{
    uint64_t hash = XXH3_64bits(key, key_len);
    struct page *page = page_of(cache, hash);
    size_t i = find(page, hash, key, key_len);

    if (i == page->count) {
        return;
    }
    struct row *row = row_at(page, i);
    if (row->value_len != value_len) {
        row_cache_put(cache, key, key_len, value, value_len);
    } else if (value_len > 0) {
        memcpy(row->bytes + key_len, value, value_len);
    }
}

void row_cache_forget(struct row_cache *cache, const void *key, size_t key_len)
{
    uint64_t hash = XXH3_64bits(key, key_len);
    struct page *page = page_of(cache, hash);
    size_t i = find(page, hash, key, key_len);

    if (i < page->count) {
        drop(page, i);
    }
}
