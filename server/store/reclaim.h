/* SPDX-License-Identifier: Apache-2.0
 *
 * Gives the space of removed and overwritten rows back to the disk. The work runs on a thread of its own, beside reads
 * and writes. Call the functions from the loop.
 */
#pragma once

#include "server/store/meter.h"

struct reclaim;

/* The database and the meter must outlive the result. */
struct reclaim *reclaim_new(struct database *database, struct meter *meter);

/* Stops the work and waits for its thread. `reclaim` may be NULL. */
void reclaim_free(struct reclaim *reclaim);

/* Starts the work, unless it is running. It covers the rows that have been written to the database. */
void reclaim_begin(struct reclaim *reclaim, const struct reclaim_request *request);

bool reclaim_is_running(const struct reclaim *reclaim);

/* Sets the fields of `use` that are about reclaiming. */
void reclaim_report(struct reclaim *reclaim, struct disk_use *use);
