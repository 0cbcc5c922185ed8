/* SPDX-License-Identifier: Apache-2.0
 *
 * Cache of the names in large directories, kept up to date and shared by all listings. A "roll" is the cache entry of
 * one directory. Include it through zk_internal.h.
 */
#ifndef QUORUMFS_ZK_ROLL_H
#define QUORUMFS_ZK_ROLL_H

#include <sys/queue.h>

#include "common/table.h"
#include "server/zk/zk_names.h"
#include "server/zk/zk_packed.h"

struct replica;
struct zk;

struct zk_roll {
    UT_hash_handle hh;
    TAILQ_ENTRY(zk_roll) link;
    uint64_t ino;            /* of the directory */
    uint64_t cookie;         /* names up to this cookie are loaded; UINT64_MAX: all */
    uint64_t expected;       /* number of names when loading began */
    uint64_t used_ms;        /* time of the last listing, or when loading began */
    struct zk_packed packed; /* the names in wire format */
};

TAILQ_HEAD(zk_roll_list, zk_roll);

struct zk_rolls {
    struct zk_roll *by_ino;
    struct zk_roll_list whole;  /* fully loaded; least recently used first */
    struct zk_roll_list unread; /* incomplete; the first is being loaded */
    size_t memory;              /* bytes of all parts, including those that only views still use */
};

void zk_rolls_init(struct zk_rolls *rolls);
void zk_rolls_done(struct zk_rolls *rolls);

/* Returns the roll of the directory whose current attributes are `dir`. NULL: it is not cached, and the caller must
 * read the tree. A roll that is not whole is still loading. Starts loading only if `may_begin`. */
struct zk_roll *zk_roll_find(struct replica *replica, const struct node_attr *dir, bool may_begin);
bool zk_roll_is_whole(const struct zk_roll *roll);
/* True if the directory's names are being loaded. */
bool zk_roll_is_awaited(const struct zk_rolls *rolls, uint64_t ino);

/* Call once a turn: loads one page. Returns true if more work is ready. */
bool zk_rolls_turn(struct replica *replica);

#endif
