/* SPDX-License-Identifier: Apache-2.0
 *
 * The two records stored beside the segments: the vote, and a second record of where the log ends.
 */
#pragma once

#include "server/log/log_internal.h"

/* ---- the record format, and the vote (log_vote.c) ---- */

/* One sector: a magic number, three numbers, zeros and a checksum. */
struct log_slot {
    uint64_t magic;
    uint64_t word[3];
};

void log_slot_encode(uint8_t sector[static LOG_SECTOR_BYTES], const struct log_slot *slot);
/* False if the sector is damaged or its magic number differs from slot->magic. */
bool log_slot_decode(const uint8_t sector[static LOG_SECTOR_BYTES], struct log_slot *slot);

/* Reads the vote and rewrites it to a new file before trusting it. A lost record is left untouched. */
enum err log_vote_open(struct log *log, struct log_state *state);

/* ---- the file `end` (log_end.c) ---- */

/* Reads the file `end`, or makes it. */
enum err log_end_open(struct log *log);
/* True if the file `end` names entries that the log lacks. */
bool log_end_is_ahead(const struct log *log);
/* True if the log has lost entries, and one of them may have changed the members. */
bool log_end_has_lost_members(const struct log *log);
/* Notes that this entry may change the members. The next write of the file `end` records this. */
void log_end_note_members(struct log *log, uint64_t index);
/* Like log_end_note, but called after recovery. The file may lag behind the log after a power failure, or if an older
 * release wrote the log. */
enum err log_end_catch_up(struct log *log);
/* Records that the log is durable up to log->last. */
enum err log_end_note(struct log *log);
/* Call before removing all entries after `before`. ERR_NO_SPACE: try again. */
enum err log_end_cut(struct log *log, const struct log_position *before);
