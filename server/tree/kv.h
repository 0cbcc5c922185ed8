/* SPDX-License-Identifier: Apache-2.0
 *
 * The storage interface of the tree: an ordered map of byte strings, as a struct of functions. The store's overlay
 * implements it; the simulator and the tests use a map in memory.
 *
 * Single-threaded.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buffer.h"
#include "common/base/omap.h"

struct kv {
    void *context;
    /* Points to a flag that a read sets if it meets damage. `get` has then found nothing, and a scan has ended early.
     * The reader clears the flag. NULL if reads never fail. */
    bool *has_failed;
    /* The tree calls this if it cannot do without a damaged row. Does not return. */
    void (*give_up)(void *context);
    /* Replaces the content of *out with the value. Returns false and empties *out if there is no such key. */
    bool (*get)(void *context, const void *key, size_t key_len, struct buffer *out);
    /* Like `get`, but reads the state that would survive a crash now. */
    bool (*get_durable)(void *context, const void *key, size_t key_len, struct buffer *out);
    /* Points to a flag that is true if a recent read needed a "cold" row. A row is cold if it is only on disk. While
     * the flag is false, there is no need to call is_cached(). NULL if rows are never cold. */
    const bool *has_cold_rows;
    /* True if `get` needs no disk access for this key. If prefix_len is not 0, tests the start of a `scan` instead. If
     * the result is false, the store starts fetching the rows. The store wakes the event loop when the rows are in
     * memory. */
    bool (*is_cached)(void *context, const void *key, size_t key_len, size_t prefix_len);
    void (*put)(void *context, const void *key, size_t key_len, const void *value,
                size_t value_len);
    void (*remove)(void *context, const void *key, size_t key_len);
    /* Moves all rows from `rows` into the kv, which leaves `rows` empty. A tombstone in `rows` removes its key from the
     * kv. */
    void (*take)(void *context, struct omap *rows);
    /* Calls each() for the rows in key order, starting at the key `from`. Only keys that begin with the first
     * prefix_len bytes of `from` are visited. Stops when each() returns false. The pointers are valid during the call.
     * each() must not write to the store. */
    void (*scan)(void *context, const void *from, size_t from_len, size_t prefix_len,
                 bool (*each)(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                              size_t value_len),
                 void *arg);
    /* Like `scan`, but stops at the key `last`, which has the same length as `from`. Use this function if many
     * tombstones might follow the range, because `scan` would have to skip them. NULL if the store has no
     * tombstones. */
    void (*scan_to)(void *context, const void *from, const void *last, size_t len,
                    bool (*each)(void *arg, const uint8_t *key, size_t key_len,
                                 const uint8_t *value, size_t value_len),
                    void *arg);
};
