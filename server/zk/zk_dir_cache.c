/* SPDX-License-Identifier: Apache-2.0
 *
 * Caches the names of directories with at least ZK_DIR_CACHE_NAMES_MIN children. Caching starts when a client lists
 * such a directory, or when a directory reaches that size while ZooKeeper clients are connected. The names are loaded
 * once, one page per iteration, and zk_names_apply_change then applies each change. A directory is evicted after long disuse
 * or when memory is needed.
 *
 * Invariant: after each applied log entry, cached->packed holds exactly those names of the directory whose cookies are
 * at most cached->cookie.
 */
#include "server/zk/zk_dir_cache.h"

#include <stdlib.h>

#include "common/base/check.h"
#include "server/tree/nodes/guarded.h"
#include "server/zk/zk_internal.h"

static struct zk_cached_dir *find(const struct zk_dir_cache *dir_cache, uint64_t ino)
{
    struct zk_cached_dir *cached = NULL;

    HASH_FIND(hh, dir_cache->by_ino, &ino, sizeof(ino), cached);
    return cached;
}

bool zk_cached_dir_is_complete(const struct zk_cached_dir *cached)
{
    return cached->cookie == UINT64_MAX;
}

static struct zk_cached_dir_list *list_of(struct zk_dir_cache *dir_cache,
                                          const struct zk_cached_dir *cached)
{
    return zk_cached_dir_is_complete(cached) ? &dir_cache->complete : &dir_cache->loading;
}

static void drop(struct zk_dir_cache *dir_cache, struct zk_cached_dir *cached)
{
    CHECK(dir_cache->by_ino != NULL);
    TAILQ_REMOVE(list_of(dir_cache, cached), cached, link);
    HASH_DEL(dir_cache->by_ino, cached);
    zk_packed_done(&cached->packed);
    free(cached);
}

/* Adds an empty cache entry for the directory. */
static struct zk_cached_dir *begin(struct replica *replica, const struct node_attr *dir)
{
    struct zk_dir_cache *dir_cache = &replica->zk->dir_cache;
    struct zk_cached_dir *cached = xcalloc(1, sizeof(*cached));

    cached->ino = dir->ino;
    cached->expected = dir->children;
    cached->used_ms = replica->now_ms;
    HASH_ADD(hh, dir_cache->by_ino, ino, sizeof(cached->ino), cached);
    zk_packed_init(&cached->packed, &dir_cache->memory);
    TAILQ_INSERT_TAIL(&dir_cache->loading, cached, link);
    return cached;
}

/* ---- loading ---- */

struct page {
    struct zk_cached_dir *cached;
    size_t left;
    enum err err;
};

static bool load_name(void *arg, struct node_name name, uint64_t cookie)
{
    struct page *page = arg;
    struct zk_cached_dir *cached = page->cached;

    /* Names with the same cookie must be read in the same page, because the next page starts after that cookie. */
    if (page->left == 0 && cookie != cached->cookie) {
        return false;
    }
    zk_spend(&page->left, 1);
    cached->cookie = cookie;
    page->err = zk_packed_add(&cached->packed, cookie, name.bytes, name.len);
    return page->err == ERR_OK;
}

/* True if the complete list would be too large to cache. The size is extrapolated from the loaded names. These names
 * are a fair sample, because a directory is sorted by hash. */
static bool is_too_long(const struct zk_cached_dir *cached)
{
    uint64_t count = cached->packed.count;

    return count != 0 && cached->packed.bytes / count * cached->expected > ZK_DIR_CACHE_BYTES_MAX;
}

/* Loads the next page. Returns false if the list cannot be kept and was freed. */
static bool load_page(struct replica *replica, struct zk_cached_dir *cached, size_t names)
{
    struct zk_dir_cache *dir_cache = &replica->zk->dir_cache;
    struct page page = {.cached = cached, .left = names};
    bool is_end = false;
    enum err err =
        tree_try_child_names(replica->tree, cached->ino, cached->cookie, load_name, &page, &is_end);

    if (err != ERR_OK || page.err != ERR_OK || (!is_end && is_too_long(cached))) {
        drop(dir_cache, cached);
        return false;
    }
    if (is_end) {
        TAILQ_REMOVE(&dir_cache->loading, cached, link);
        cached->cookie = UINT64_MAX;
        TAILQ_INSERT_TAIL(&dir_cache->complete, cached, link);
    }
    return true;
}

struct zk_cached_dir *zk_dir_cache_find(struct replica *replica, const struct node_attr *dir,
                                        bool may_begin)
{
    struct zk_dir_cache *dir_cache = &replica->zk->dir_cache;
    struct zk_cached_dir *cached = find(dir_cache, dir->ino);

    if (cached == NULL && may_begin && dir->children >= ZK_DIR_CACHE_NAMES_MIN &&
        dir_cache->memory < ZK_DIR_CACHE_BYTES_MAX) {
        cached = begin(replica, dir);
    }
    if (cached != NULL && !zk_cached_dir_is_complete(cached)) {
        /* A client needs this list now, so load it first. */
        TAILQ_REMOVE(&dir_cache->loading, cached, link);
        TAILQ_INSERT_HEAD(&dir_cache->loading, cached, link);
        if (dir->children <= ZK_LISTING_PAGE && !load_page(replica, cached, SIZE_MAX)) {
            return NULL;
        }
    }
    if (cached != NULL && zk_cached_dir_is_complete(cached)) {
        CHECK_OP(cached->packed.count, ==, dir->children);
        cached->used_ms = replica->now_ms;
        TAILQ_REMOVE(&dir_cache->complete, cached, link);
        TAILQ_INSERT_TAIL(&dir_cache->complete, cached, link);
    }
    return cached;
}

bool zk_dir_cache_is_loading(const struct zk_dir_cache *dir_cache, uint64_t ino)
{
    const struct zk_cached_dir *cached = find(dir_cache, ino);

    return cached != NULL && !zk_cached_dir_is_complete(cached);
}

bool zk_dir_cache_iteration(struct replica *replica)
{
    struct zk_dir_cache *dir_cache = &replica->zk->dir_cache;
    struct zk_cached_dir *oldest = TAILQ_FIRST(&dir_cache->complete);

    if (oldest != NULL && replica->now_ms - oldest->used_ms >= ZK_DIR_CACHE_IDLE_MS) {
        drop(dir_cache, oldest);
    }
    if (!TAILQ_EMPTY(&dir_cache->loading)) {
        (void)load_page(replica, TAILQ_FIRST(&dir_cache->loading), ZK_DIR_CACHE_PAGE);
    }
    while (dir_cache->memory > ZK_DIR_CACHE_BYTES_MAX && dir_cache->by_ino != NULL) {
        oldest = TAILQ_FIRST(&dir_cache->complete);
        drop(dir_cache, oldest != NULL ? oldest : TAILQ_FIRST(&dir_cache->loading));
    }
    return !TAILQ_EMPTY(&dir_cache->loading);
}

/* ---- changes ---- */

static void apply_step(struct zk_dir_cache *dir_cache, const struct zk_name_step *step)
{
    struct zk_cached_dir *cached = find(dir_cache, step->dir);
    uint64_t cookie = cached != NULL ? tree_cookie(step->name) : 0;

    if (cached == NULL || cookie > cached->cookie) {
        return; /* The directory is not cached, or loading has not reached this name yet. */
    }
    if (!step->is_added) {
        zk_packed_remove(&cached->packed, cookie, step->name.bytes, step->name.len);
    } else if (zk_packed_add(&cached->packed, cookie, step->name.bytes, step->name.len) != ERR_OK) {
        drop(dir_cache, cached);
        return;
    }
    if (cached->packed.count == 0 && zk_cached_dir_is_complete(cached)) {
        drop(dir_cache, cached);
    }
}

void zk_names_apply_change(struct replica *replica, const struct tree_change *change)
{
    struct zk_dir_cache *dir_cache = &replica->zk->dir_cache;
    struct zk_name_step steps[ZK_NAME_STEPS_MAX];
    size_t count = dir_cache->by_ino != NULL ? zk_name_steps(change, steps) : 0;

    for (size_t i = 0; i < count; i++) {
        apply_step(dir_cache, &steps[i]);
    }
    if (change->kind == CHANGE_CREATED && change->parent_attr.children == ZK_DIR_CACHE_NAMES_MIN &&
        !LIST_EMPTY(&replica->zk->clients) && dir_cache->memory < ZK_DIR_CACHE_BYTES_MAX &&
        find(dir_cache, change->parent) == NULL) {
        (void)begin(replica, &change->parent_attr);
    }
}

void zk_dir_cache_done(struct zk_dir_cache *dir_cache)
{
    while (!TAILQ_EMPTY(&dir_cache->complete)) {
        drop(dir_cache, TAILQ_FIRST(&dir_cache->complete));
    }
    while (!TAILQ_EMPTY(&dir_cache->loading)) {
        drop(dir_cache, TAILQ_FIRST(&dir_cache->loading));
    }
    CHECK_OP(dir_cache->memory, ==, 0u);
}
