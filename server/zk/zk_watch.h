/* SPDX-License-Identifier: Apache-2.0
 *
 * Watches of ZooKeeper clients. Include it through zk_internal.h.
 */
#pragma once

#include <sys/queue.h>

#include "common/wire/jute.h"
#include "server/base/state.h"

struct watched_path;
struct zk_watch;

/* The watch state of one client. */
struct zk_watcher {
    LIST_HEAD(, zk_watch) watches;
    size_t data_watches;
    size_t watches_bytes;  /* counted against ZK_WATCHES_BYTES_MAX */
    bool is_full;          /* a warning about a watch limit has been logged */
    struct client *client; /* NULL: disconnected */
    uint64_t stamp;        /* number of the newest event that matched a watch of the client */
};

enum zk_watch_bit {
    WATCH_DATA = 1, /* one-shot: the node is created or removed, or its data changes */
    WATCH_CHILD = 2,
    WATCH_DATA_PERSISTENT = 4,
    WATCH_CHILD_PERSISTENT = 8,
    WATCH_DATA_RECURSIVE = 16, /* persistent, includes descendants */
    WATCH_CHILD_RECURSIVE = 32,
    WATCH_ANY_DATA = WATCH_DATA | WATCH_DATA_PERSISTENT | WATCH_DATA_RECURSIVE,
};

enum zk_event {
    ZK_NODE_CREATED = 1,
    ZK_NODE_DELETED = 2,
    ZK_NODE_DATA_CHANGED = 3,
    ZK_NODE_CHILDREN_CHANGED = 4,
};

/* An iterator over all watches, or over one client's. It stays valid while watches are added and removed. */
struct zk_watch_cursor {
    LIST_ENTRY(zk_watch_cursor) link;
    const struct watched_path *path; /* NULL when iterating over one client */
    const struct zk_watch *watch;    /* the next watch to return */
    /* changes whenever the cursor moves to another path or client */
    uint64_t group;
};

/* A watch, as the iterator returns it. */
struct zk_watched {
    const struct zk_watcher *watcher;
    const uint8_t *path;
    size_t len;
    unsigned bits;
};

/* Totals of data watches, for the four-letter word wchs. As in ZooKeeper, child watches are not included. */
struct zk_watch_sums {
    size_t watchers;
    size_t paths;
    size_t watches;
};

/* The watches of all clients. A zeroed struct is empty. */
struct zk_watches {
    struct watched_path *paths;
    struct zk_watch *pairs; /* hash table keyed by path and watcher */
    size_t recursive;       /* number of recursive watches */
    uint64_t count;         /* data watches plus child watches */
    struct zk_watch_sums sums;
    uint64_t stamp; /* number of the newest event */
    size_t bytes;   /* sum of watches_bytes over all clients */
    size_t gone_at; /* search hint that zk_event_node.gone_at points to */
    LIST_HEAD(, zk_watch_cursor) cursors;
};

/* Adds a watch. Ignores a path that is longer than any node's path can be. Fails with ERR_LIMIT if the client has
 * reached ZK_WATCHES_BYTES_MAX, or if all clients together have reached ZK_WATCHES_ALL_BYTES_MAX. */
enum err zk_watch_add(struct replica *replica, struct client *client, const struct jute_bytes *path,
                      unsigned bits);
/* Like zk_watch_add, but restores a watch after the client has reconnected, perhaps from a different replica. The limit
 * for all clients together is doubled here, because an existing watch must not be lost. The limit per client stays the
 * same. */
enum err zk_watch_restore(struct replica *replica, struct client *client,
                          const struct jute_bytes *path, unsigned bits);
/* Clears `bits` in the client's watch on the path `name`. `bits` can be 0. Returns the previous bits of the watch. */
unsigned zk_watch_clear(struct replica *replica, struct client *client,
                        const struct jute_bytes *name, unsigned bits);
/* Drops at most `max` watches of a disconnected client. Returns true if none is left. */
bool zk_watches_drop(struct zk_watches *watches, struct zk_watcher *watcher, size_t max);
/* Starts iterating over all watches, grouped by path. The caller must LIST_REMOVE the cursor at the end. */
void zk_cursor_begin(struct zk_watches *watches, struct zk_watch_cursor *cursor);
/* Moves the iterator to the first watch of a client. */
void zk_cursor_move(struct zk_watch_cursor *cursor, const struct zk_watcher *watcher);
/* Stores the next watch in *out and advances. Returns false at the end. */
bool zk_cursor_next(struct zk_watch_cursor *cursor, struct zk_watched *out);
/* Sends a watch event to the client. `zxid` is the change's zxid as clients see it, or ZK_ZXID_UNKNOWN. */
void zk_event_send(struct replica *replica, struct client *client, enum zk_event event,
                   uint64_t zxid, const uint8_t *path, size_t len);
