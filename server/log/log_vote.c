/* SPDX-License-Identifier: Apache-2.0
 *
 * The {term, vote} record: a file of two slots of one sector each.
 *
 *     slot: magic number, counter, term, vote, zeros, checksum (struct log_slot)
 *
 * Invariants:
 *   1. The intact slot with the higher counter is the record.
 *   2. A vote is answered only after both slots have it, each with an fdatasync of its own
 *      (docs/consensus.md, "Terms and votes"). So a crash leaves one intact slot, and one bad sector never loses a
 *      vote that was sent.
 *   3. At start the record is rewritten before it is trusted, because an earlier failed sync may have left it in the
 *      page cache only.
 *   4. A record with no intact slot is left untouched until there is a new vote, so the next start sees the loss
 *      too.
 */
#include <fcntl.h>
#include <string.h>
#include <xxhash.h>

#include "common/check.h"
#include "common/plant.h"
#include "server/log/log_records.h"

#define VOTE_NAME     "vote"
#define VOTE_TMP_NAME "vote.tmp"
#define VOTE_MAGIC    UINT64_C(0x51464c4f47564f54) /* "QFLOGVOT" */
#define SLOTS         2u
#define CHECKSUM_AT   (LOG_SECTOR_BYTES - 8u)

struct record {
    uint64_t counter;
    uint64_t term;
    uint64_t vote;
};

void log_slot_encode(uint8_t sector[static LOG_SECTOR_BYTES], const struct log_slot *slot)
{
    memset(sector, 0, LOG_SECTOR_BYTES);
    put_be64(sector, slot->magic);
    for (size_t i = 0; i < 3; i++) {
        put_be64(sector + 8 + 8 * i, slot->word[i]);
    }
    put_be64(sector + CHECKSUM_AT, XXH3_64bits(sector, CHECKSUM_AT));
}

bool log_slot_decode(const uint8_t sector[static LOG_SECTOR_BYTES], struct log_slot *slot)
{
    if (get_be64(sector) != slot->magic ||
        get_be64(sector + CHECKSUM_AT) != XXH3_64bits(sector, CHECKSUM_AT)) {
        return false;
    }
    for (size_t i = 0; i < 3; i++) {
        slot->word[i] = get_be64(sector + 8 + 8 * i);
    }
    return true;
}

static void encode(uint8_t slot[static LOG_SECTOR_BYTES], const struct record *record)
{
    log_slot_encode(slot,
                    &(struct log_slot){.magic = VOTE_MAGIC,
                                       .word = {record->counter, record->term, record->vote}});
}

static bool decode(const uint8_t bytes[static LOG_SECTOR_BYTES], struct record *out)
{
    struct log_slot slot = {.magic = VOTE_MAGIC};
    bool is_whole = log_slot_decode(bytes, &slot);

    *out = (struct record){slot.word[0], slot.word[1], slot.word[2]};
    return is_whole;
}

/* Reads the newer intact slot. *out_whole is true if there is one. */
static enum err read_record(struct log *log, struct record *out, bool *out_whole)
{
    uint64_t size = 0;
    enum err err = log_disk_size(&log->disk, log->vote_fd, VOTE_NAME, &size);

    for (size_t i = 0; i < SLOTS && err == ERR_OK; i++) {
        uint8_t slot[LOG_SECTOR_BYTES];
        struct record record = {0};
        if ((i + 1) * LOG_SECTOR_BYTES > size) {
            break;
        }
        err = log_disk_read(&log->disk, log->vote_fd, VOTE_NAME, slot, LOG_SECTOR_BYTES,
                            i * LOG_SECTOR_BYTES);
        if (err == ERR_IO) {
            err = ERR_OK; /* a sector that cannot be read is a damaged one */
        } else if (err == ERR_OK && decode(slot, &record) &&
                   (!*out_whole || record.counter > out->counter)) {
            *out = record;
            *out_whole = true;
        }
    }
    return err;
}

/* Writes the record to both slots, the older one first. While one slot is being written the other is intact, and it
 * keeps the previous record until the new one is durable. */
static enum err write_slots(struct log *log, const struct record *record)
{
    enum err err = ERR_OK;
    size_t count = PLANT(VOTE_ONE_SLOT, 1, SLOTS);

    for (size_t i = 0; i < count && err == ERR_OK; i++) {
        struct record next = {record->counter + i, record->term, record->vote};
        uint8_t slot[LOG_SECTOR_BYTES];
        encode(slot, &next);
        err = log_disk_write(&log->disk, log->vote_fd, VOTE_NAME, slot, sizeof(slot),
                             next.counter % SLOTS * LOG_SECTOR_BYTES);
        if (err == ERR_OK) {
            err = log_disk_sync(&log->disk, log->vote_fd, VOTE_NAME);
        }
    }
    if (err == ERR_OK) {
        log->vote_counter = record->counter + count - 1;
    }
    return err;
}

/* Writes both slots to a new file and renames it durably. */
static enum err rewrite_file(struct log *log, const struct record *record)
{
    uint8_t slots[SLOTS][LOG_SECTOR_BYTES];
    struct record next = *record;
    enum err err =
        log_disk_open(&log->disk, VOTE_TMP_NAME, O_RDWR | O_CREAT | O_TRUNC, &log->vote_fd);

    CHECK_OP(record->counter % SLOTS, ==, 0);
    encode(slots[0], &next);
    next.counter++;
    encode(slots[1], &next);
    if (err == ERR_OK) {
        err = log_disk_write(&log->disk, log->vote_fd, VOTE_TMP_NAME, slots, sizeof(slots), 0);
    }
    if (err == ERR_OK) {
        err = log_disk_sync(&log->disk, log->vote_fd, VOTE_TMP_NAME);
    }
    if (err == ERR_OK) {
        err = log_disk_rename(&log->disk, VOTE_TMP_NAME, VOTE_NAME);
    }
    if (err != ERR_OK) {
        log_disk_close(&log->disk, &log->vote_fd);
    }
    log->vote_counter = next.counter;
    return err;
}

/* The fallback when there is no space for a new file. */
static enum err write_in_place(struct log *log, const struct record *record)
{
    enum err err = log_disk_open(&log->disk, VOTE_NAME, O_RDWR, &log->vote_fd);

    if (err != ERR_OK) {
        return err;
    }
    return write_slots(log, record);
}

struct found {
    bool vote;
    bool segment;
};

static void note_name(void *arg, const char *name)
{
    struct found *found = arg;
    uint64_t first_index = 0;

    found->vote = found->vote || strcmp(name, VOTE_NAME) == 0;
    found->segment = found->segment || log_segment_parse_name(name, &first_index);
}

/* Writes the record again as it is, under new counters. */
static enum err renew(struct log *log, const struct record *record, bool has_file)
{
    struct record next = *record;
    enum err err = ERR_OK;

    next.counter += has_file ? SLOTS - record->counter % SLOTS : 0;
    do {
        err = rewrite_file(log, &next);
    } while (log_make_room(log, &err));
    next.counter = record->counter + 1;
    return err == ERR_NO_SPACE && has_file ? write_in_place(log, &next) : err;
}

enum err log_vote_open(struct log *log, struct log_state *state)
{
    struct record record = {0};
    struct found found = {0};
    bool is_whole = false;
    enum err err = log_disk_list(&log->disk, note_name, &found);

    if (err == ERR_OK && found.vote) {
        err = log_disk_open(&log->disk, VOTE_NAME, O_RDONLY, &log->vote_fd);
        if (err == ERR_OK) {
            err = read_record(log, &record, &is_whole);
        }
        log_disk_close(&log->disk, &log->vote_fd);
    }
    state->term = record.term;
    state->vote = record.vote;
    state->vote_is_lost = !is_whole && (found.vote || found.segment);
    return err == ERR_OK && !state->vote_is_lost ? renew(log, &record, found.vote) : err;
}

enum err log_save_term(struct log *log, uint64_t term, uint64_t vote)
{
    struct record record = {log->vote_counter + 1, term, vote};
    enum err err = ERR_OK;

    if (log->failed) {
        return ERR_IO;
    }
    do {
        err = log->vote_fd >= 0 ? write_slots(log, &record)
                                : rewrite_file(log, &(struct record){0, term, vote});
    } while (log_make_room(log, &err));
    log->failed = err != ERR_OK && err != ERR_NO_SPACE;
    return err;
}
