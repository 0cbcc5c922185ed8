/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps the store's measurements of the disk. The store's threads measure, so the loop never waits for the disk. Any
 * thread may call these functions.
 */
#pragma once

#include "server/store/database.h"
#include "server/store/disk_use.h"

struct meter;

/* Takes the first measurement. The database must outlive the meter. */
struct meter *meter_new(const struct store_options *options, struct database *database);
void meter_free(struct meter *meter);

/* Measures again. Unless `is_thorough`, the directories are scanned only if their last scan is old. */
void meter_renew(struct meter *meter, bool is_thorough);

/* Records that the store has met a full disk, while a map of `waiting_bytes` was not yet in RocksDB. */
void meter_note_blocked(struct meter *meter, uint64_t waiting_bytes);

/* Returns the newest measurement. The fields about reclaiming are zero. */
struct disk_use meter_get(struct meter *meter);
