/* SPDX-License-Identifier: Apache-2.0
 *
 * The set of copied nodes. Each node is stored as three 64-bit hashes. With a million nodes, about one import in four
 * million has a collision.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct migrate_node;

/* A hash table with linear probing. The capacity is a power of two, and at least half of the slots stay free. A zeroed
 * struct is an empty set. The owner frees `slots`. */
struct migrate_seen {
    size_t count;
    size_t capacity;
    uint64_t *slots;
};

/* Adds a hash to the set. */
void migrate_seen_add(struct migrate_seen *seen, uint64_t hash);
bool migrate_seen_has(const struct migrate_seen *seen, uint64_t hash);
void migrate_seen_drop(struct migrate_seen *seen, uint64_t hash);
/* The three hashes of a node. migrate_hash_path covers only the path. migrate_hash_node also changes with the data or
 * the ACL. migrate_hash_names changes with the list of children. */
uint64_t migrate_hash_path(const char *path, size_t len);
uint64_t migrate_hash_node(const char *path, const struct migrate_node *node);
uint64_t migrate_hash_names(const char *path, const struct migrate_node *node);
