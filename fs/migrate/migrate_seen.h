/* SPDX-License-Identifier: Apache-2.0
 *
 * The set of copied nodes, as 64-bit hashes. With a million nodes, one import in 10^7 has a collision.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct migrate_node;

/* A hash table with linear probing. The capacity is a power of two, and half of it stays free. A zeroed struct is an
 * empty set; the owner frees `slots`. */
struct migrate_seen {
    size_t count;
    size_t capacity;
    uint64_t *slots;
};

/* Adds a hash to the set. Returns false if memory runs out. */
bool migrate_seen_add(struct migrate_seen *seen, uint64_t hash);
bool migrate_seen_has(const struct migrate_seen *seen, uint64_t hash);
void migrate_seen_drop(struct migrate_seen *seen, uint64_t hash);
/* These functions hash a node's path, the state of its data and ACL, and the state of its list of children. */
uint64_t migrate_hash_path(const char *path, size_t len);
uint64_t migrate_hash_node(const char *path, const struct migrate_node *node);
uint64_t migrate_hash_names(const char *path, const struct migrate_node *node);
