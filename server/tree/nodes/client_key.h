/* SPDX-License-Identifier: Apache-2.0
 *
 * The keys that identify clients on other hosts, and the scope of each key. Include it through tree.h.
 *
 * A key is not a node of the tree. A key can be bound to a directory. A client with such a key cannot read, change or
 * lock anything outside that directory, by any name. The key stores the directory's path, which is resolved on every
 * use. So the key applies to whichever directory currently has that path.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/base/limits.h"
#include "common/wire/wire.h"

struct tree;
struct tree_address;

struct tree_secrets {
    uint8_t current[KEY_SECRET_BYTES];
    bool has_next; /* the key is being replaced, and `next` works too */
    uint8_t next[KEY_SECRET_BYTES];
    uint64_t zxid; /* the entry that has last changed them */
};

struct tree_client_key {
    uint64_t id; /* zxid of the entry that added the key; never reused */
    char name[KEY_NAME_BYTES_MAX + 1];
    struct tree_secrets secrets;
    int64_t added_ns;
    bool read_only;
    bool no_root; /* requests of root run as the user nobody */
    bool admin;   /* may manage members, keys, sessions and zxids */
    size_t path_len;
    char path[SHORT_PATH_BYTES_MAX + 1]; /* the key's directory, or "/" if it is not bound */
};

/* Look up a key by id or by name. Both functions return false if the key does not exist or was removed. */
bool tree_client_key_get(struct tree *tree, uint64_t id, struct tree_client_key *out);
bool tree_client_key_find(struct tree *tree, const char *name, struct tree_client_key *out);
/* Calls each() for the keys with an id above `after`, ascending, until it returns false. each() must not call into the
 * tree. */
void tree_client_keys(struct tree *tree, uint64_t after,
                      bool (*each)(void *arg, const struct tree_client_key *key), void *arg);

/* Checks that the key may read the node at this address. Key 0 means no key and always passes. Fails with
 * ERR_KEY_REMOVED if the key is gone. Fails with ERR_ACCESS for a path outside the key's directory. Fails with
 * ERR_STALE for an ino that is outside the directory or does not exist. So the error does not reveal whether an outside
 * node exists. */
enum err tree_scope_check(struct tree *tree, uint64_t key, const struct tree_address *at);
/* Like tree_scope_check, for all address fields of a message. */
enum err tree_scope_check_all(struct tree *tree, uint64_t key, const ProtobufCMessage *message);
/* True if the key may read the node `ino`. */
bool tree_scope_has(struct tree *tree, uint64_t key, uint64_t ino);
/* True if `ino` is the key's directory. A client with the key must not see its ancestors. */
bool tree_scope_is_top(struct tree *tree, uint64_t key, uint64_t ino);

/* Adapts the path of a change for a client with this key. The client must not learn of anything outside the key's
 * directory. A path at or below that directory is left unchanged. If the path names an ancestor of the directory, *path
 * is set to the directory's own path. That string is valid until the next log entry or the next call with a different
 * key. Returns false for any other path, because such a change does not concern the client. */
bool tree_scope_cut(struct tree *tree, uint64_t key, const uint8_t **path, size_t *len);
