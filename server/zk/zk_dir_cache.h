/* SPDX-License-Identifier: Apache-2.0
 *
 * Cache of the names in large directories, kept up to date and shared by all listings.
 * Include it through zk_internal.h.
 */
#pragma once

#include <sys/queue.h>

#include "common/base/table.h"
#include "server/zk/zk_names.h"
#include "server/zk/zk_packed.h"

struct replica;
struct zk;

struct zk_cached_dir {
    UT_hash_handle hh;
    TAILQ_ENTRY(zk_cached_dir) link;
    uint64_t ino;            /* the directory */
    uint64_t cookie;         /* names up to this cookie are loaded; UINT64_MAX: all */
    uint64_t expected;       /* number of names when loading began */
    uint64_t used_ms;        /* time of the last listing, or when loading began */
    struct zk_packed packed; /* the names in wire format */
};

TAILQ_HEAD(zk_cached_dir_list, zk_cached_dir);

struct zk_dir_cache {
    struct zk_cached_dir *by_ino;
    struct zk_cached_dir_list complete; /* fully loaded; least recently used first */
    struct zk_cached_dir_list loading;  /* incomplete; the first is being loaded */
    size_t memory; /* bytes of all cached names, including old copies that views still use */
};

void zk_dir_cache_done(struct zk_dir_cache *dir_cache);

/* Returns the cache entry of a directory. `dir` holds the directory's current attributes. The cache entry might still
 * be loading. Returns NULL if the directory is not cached; the caller must then read the tree. If `may_begin` is set, a
 * large uncached directory is added to the cache. */
struct zk_cached_dir *zk_dir_cache_find(struct replica *replica, const struct node_attr *dir,
                                        bool may_begin);
bool zk_cached_dir_is_complete(const struct zk_cached_dir *cached);
/* True if the directory's names are being loaded. */
bool zk_dir_cache_is_loading(const struct zk_dir_cache *dir_cache, uint64_t ino);

/* Call once an iteration: loads one page. Returns true if more work is ready. */
bool zk_dir_cache_iteration(struct replica *replica);
