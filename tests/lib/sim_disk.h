/* SPDX-License-Identifier: Apache-2.0
 *
 * A disk in memory that implements struct log_io, for the tests of the log and for the simulator. It has these faults
 * of real disks:
 *   - A crash keeps a random subset of the sectors that were written since the last fdatasync of their file, and may
 *     or may not keep the file's new size. It also keeps a random subset of the changes to a directory since the directory's
 *     last sync. A rename is one change.
 *   - After a failed fdatasync, pages read as written but never reach the disk (ATC'20, Rebello et al.).
 *   - The N-th call can be made to fail. A failed write may have written its first bytes.
 *   - The disk can run out of space.
 * The same seed and the same calls give the same outcome. The disk has no lock, so threads must not use it at once.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "server/log/log.h"

struct sim_disk;

/* Returns NULL if out of memory; a later lack of memory ends the program. Directories need not be created. */
struct sim_disk *sim_disk_new(uint64_t seed);
/* Copies the files, durable or not, and the random state. The copy has no open descriptors and no faults. */
struct sim_disk *sim_disk_copy(const struct sim_disk *disk);
void sim_disk_free(struct sim_disk *disk);

/* The result is valid until the disk is freed. */
const struct log_io *sim_disk_io(struct sim_disk *disk);

/* Simulates a power loss. All descriptors become invalid, and a failure set by sim_disk_fail_at is cancelled. */
void sim_disk_crash(struct sim_disk *disk);
/* Power loss of the worst kind: nothing unsynced is kept. */
void sim_disk_lose_unsynced(struct sim_disk *disk);

/* ---- faults ---- */

/* Makes the nth call from now fail once with this errno. 1 means the next call, and 0 means no call. Calls of close are
 * not counted. */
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
/* Returns the file's visible bytes, valid until the next write or crash, or NULL if there is no such file. */
const uint8_t *sim_disk_bytes(const struct sim_disk *disk, const char *path, uint64_t *out_len);
