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

/* `wake` is called, on any thread, when a row has been read. The worker threads start at the first request. */
struct fetch *fetch_new(struct database *database, void (*wake)(void *arg), void *wake_arg);

/* Waits for running reads, and frees `fetch`, which may be NULL. */
void fetch_free(struct fetch *fetch);

/* Requests a row that is not in memory. If prefix_len is not 0, requests a page of rows instead (database_read_page).
 * Returns false if the caller should ask again after `wake`. Returns true if the caller should read the row now: either
 * it is in memory, or no thread can fetch it and the read has to block. */
bool fetch_row(struct fetch *fetch, const void *key, size_t key_len, size_t prefix_len);
