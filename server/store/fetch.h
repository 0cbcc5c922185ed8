/* SPDX-License-Identifier: Apache-2.0
 *
 * Prefetches rows that are only on disk. Worker threads read them, so that they are in memory when the loop asks
 * again.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "server/store/database.h"

struct fetch;

/* `wake` is called on any thread when a row has been read. The threads start at the first request. NULL: no memory. */
struct fetch *fetch_new(const struct database *database, void (*wake)(void *arg), void *wake_arg);

/* Waits for reads under way. NULL is fine. */
void fetch_free(struct fetch *fetch);

/* Requests a row that is not in memory or, with a prefix_len, a page of rows (database_read_page). True: the row
 * has been read, or cannot be fetched; read it now, even if that blocks. False: ask again after `wake`. */
bool fetch_row(struct fetch *fetch, const void *key, size_t key_len, size_t prefix_len);
