/* SPDX-License-Identifier: Apache-2.0
 *
 * A disk in memory behind struct log_io, for the tests of the log and for the simulator. It behaves
 * as badly as a real one may:
 *   - a crash keeps a random subset of the sectors written since the last fdatasync of their file,
 *     keeps or forgets its new size, and keeps a random subset of the changes of a folder since its
 *     last sync (a rename is one change);
 *   - a failed fdatasync leaves pages that look written and never will be (ATC'20, Rebello et al.);
 *   - the N-th call fails, a failed write may have written its front part; the space may end.
 * Same seed and calls, same outcome. One thread at a time, unless the caller locks.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "server/log/log.h"

struct sim_disk;

/* Returns NULL if out of memory; a later lack of memory ends the program. Folders need not be created. */
struct sim_disk *sim_disk_new(uint64_t seed);
/* Copies the files, durable or not, and the random state. The copy has no open descriptors and no faults. */
struct sim_disk *sim_disk_copy(const struct sim_disk *disk);
void sim_disk_free(struct sim_disk *disk);

/* The result is valid until the disk is freed. */
const struct log_io *sim_disk_io(struct sim_disk *disk);

/* Power loss. All descriptors become invalid, fail_at is cleared. */
void sim_disk_crash(struct sim_disk *disk);
/* Power loss of the worst kind: nothing unsynced is kept. */
void sim_disk_lose_unsynced(struct sim_disk *disk);

/* ---- faults ---- */

/* The nth call from now (1: the next; close is not counted) fails once; 0: none does. */
void sim_disk_fail_at(struct sim_disk *disk, uint64_t nth, int errno_value);
/* True if the failure set by sim_disk_fail_at has not happened yet. */
bool sim_disk_will_fail(const struct sim_disk *disk);
/* Limits the total size of all files; writes beyond it fail with ENOSPC. 0: no limit. */
void sim_disk_set_space(struct sim_disk *disk, uint64_t bytes);
/* Flips one bit of a file, visibly and durably. */
void sim_disk_flip(struct sim_disk *disk, const char *path, uint64_t offset, unsigned bit);
/* Zeroes these bytes, visibly and durably, as a torn write does. */
void sim_disk_zero(struct sim_disk *disk, const char *path, uint64_t offset, size_t len);
/* Truncates a file to `len` bytes, visibly and durably. */
void sim_disk_cut(struct sim_disk *disk, const char *path, uint64_t len);

/* ---- inspection ---- */

uint64_t sim_disk_calls(const struct sim_disk *disk); /* counted calls so far */
size_t sim_disk_open_count(const struct sim_disk *disk);
uint64_t sim_disk_sync_count(const struct sim_disk *disk); /* fdatasync calls so far */
/* The visible bytes, valid until the next write or crash; NULL: no such file. */
const uint8_t *sim_disk_bytes(const struct sim_disk *disk, const char *path, uint64_t *out_len);
