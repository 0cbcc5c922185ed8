/* SPDX-License-Identifier: Apache-2.0
 *
 * The {term, vote} record: a file of four slots of 512 bytes each. A save writes three of them, with one fdatasync.
 *
 *     | every record | even records | odd records | every record |
 *     slot: magic number, counter, term, vote, zeros, checksum (struct log_slot)
 *
 * Invariants:
 *   1. The intact slot with the highest counter is the record.
 *   2. A vote is sent only after three slots have it, so two bad slots never lose it. The slots share one block of
 *      4 KiB, which a disk can lose as a whole; that is detected. A crash that ruins all slots of a save leaves the
 *      previous record (docs/internals/consensus.md, "Terms and votes").
 *   3. At start the record is rewritten before it is trusted, because an earlier failed sync may have left it in the
 *      page cache only.
 *   4. If no slot is intact, the file is left untouched until there is a new vote. Repairing it would hide the loss
 *      from the next start.
 *   5. The first slot always has the newest record, because releases up to feature level 14 read only two slots.
 */
#include <fcntl.h>
#include <string.h>

#include "common/base/plant.h"
#include "server/log/log_internal.h"

#define VOTE_NAME     "vote"
#define VOTE_TMP_NAME "vote.tmp"
#define VOTE_MAGIC    UINT64_C(0x51464c4f47564f54) /* "QFLOGVOT" */
#define SLOTS         4u

/* Sets of slots. */
#define SLOT_BIT(slot) (1u << (slot))
#define OUTER_SLOTS    (SLOT_BIT(0) | SLOT_BIT(SLOTS - 1))
#define ALL_SLOTS      (SLOT_BIT(SLOTS) - 1)

static void encode(uint8_t sector[static LOG_SECTOR_BYTES], const struct log_vote *record)
{
    log_slot_encode(sector, VOTE_MAGIC,
                    (struct log_slot){{record->counter, record->term, record->vote}});
}

/* Reads the newest intact slot. *out_whole is true if there is one. */
static enum err read_record(struct log_file *file, struct log_vote *out, bool *out_whole)
{
    uint64_t size = 0;
    enum err err = log_file_size(file, &size);

    for (size_t i = 0; i < SLOTS && i < size / LOG_SECTOR_BYTES && err == ERR_OK; i++) {
        uint8_t sector[LOG_SECTOR_BYTES];
        struct log_slot slot;
        err = log_file_read(file, sector, sizeof(sector), i * LOG_SECTOR_BYTES);
        if (err == ERR_IO) {
            err = ERR_OK; /* a sector that cannot be read is a damaged one */
        } else if (err == ERR_OK && log_slot_decode(sector, VOTE_MAGIC, &slot) &&
                   (!*out_whole || slot.word[0] > out->counter)) {
            *out = (struct log_vote){slot.word[0], slot.word[1], slot.word[2]};
            *out_whole = true;
        }
    }
    return err;
}

/* Writes the record to a set of slots, and syncs the file. */
static enum err write_slots(struct log *log, const struct log_vote *record, unsigned slots)
{
    uint8_t sector[LOG_SECTOR_BYTES];
    enum err err = ERR_OK;

    encode(sector, record);
    for (size_t i = 0; i < SLOTS && err == ERR_OK; i++) {
        if ((slots & SLOT_BIT(i)) != 0) {
            err = log_file_write(&log->vote_file, sector, sizeof(sector), i * LOG_SECTOR_BYTES);
        }
    }
    if (err == ERR_OK) {
        err = log_file_sync(&log->vote_file);
    }
    if (err == ERR_OK) {
        log->vote = *record;
    }
    return err;
}

static unsigned slots_of(const struct log_vote *record)
{
    unsigned slots =
        PLANT(VOTE_ALL_SLOTS, ALL_SLOTS, OUTER_SLOTS | SLOT_BIT(1 + record->counter % 2));

    return PLANT(VOTE_ONE_SLOT, SLOT_BIT(0), slots);
}

/* Writes all slots to a new file and renames it durably. */
static enum err rewrite_file(struct log *log, const struct log_vote *record)
{
    uint8_t slots[SLOTS][LOG_SECTOR_BYTES];
    enum err err =
        log_file_open(&log->disk, VOTE_TMP_NAME, O_RDWR | O_CREAT | O_TRUNC, &log->vote_file);

    for (size_t i = 0; i < SLOTS; i++) {
        encode(slots[i], record);
    }
    if (err == ERR_OK) {
        err = log_file_write(&log->vote_file, slots, sizeof(slots), 0);
    }
    if (err == ERR_OK) {
        err = log_file_publish(&log->vote_file, VOTE_NAME);
    }
    if (err != ERR_OK) {
        log_file_close(&log->vote_file);
    }
    log->vote = *record;
    return err;
}

/* Rewrites the slots in place. Each has its own sync, because it is unknown which of the others are durable. */
static enum err rewrite_slots(struct log *log, const struct log_vote *record)
{
    enum err err = log_file_open(&log->disk, VOTE_NAME, O_RDWR, &log->vote_file);

    for (unsigned i = 0; i < SLOTS && err == ERR_OK; i++) {
        err = write_slots(log, record, SLOT_BIT(i));
    }
    return err;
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

/* Rewrites the record with the same term and vote, but a new counter. */
static enum err renew(struct log *log, const struct log_vote *record, bool has_file)
{
    const struct log_vote next = {record->counter + 1, record->term, record->vote};
    enum err err = ERR_OK;

    do {
        err = rewrite_file(log, &next);
    } while (log_make_room(log, &err));
    return err == ERR_NO_SPACE && has_file ? rewrite_slots(log, &next) : err;
}

enum err log_vote_open(struct log *log, struct log_state *state)
{
    struct log_vote record = {0};
    struct found found = {0};
    bool is_whole = false;
    enum err err = log_disk_list(&log->disk, note_name, &found);

    if (err == ERR_OK && found.vote) {
        err = log_file_open(&log->disk, VOTE_NAME, O_RDONLY, &log->vote_file);
        if (err == ERR_OK) {
            err = read_record(&log->vote_file, &record, &is_whole);
        }
        log_file_close(&log->vote_file);
    }
    state->term = record.term;
    state->vote = record.vote;
    state->vote_is_lost = !is_whole && (found.vote || found.segment);
    return err == ERR_OK && !state->vote_is_lost ? renew(log, &record, found.vote) : err;
}

enum err log_save_term(struct log *log, uint64_t term, uint64_t vote)
{
    struct log_vote record = {log->vote.counter + 1, term, vote};
    enum err err = ERR_OK;

    if (log->failed) {
        return ERR_IO;
    }
    do {
        err = log->vote_file.disk != NULL ? write_slots(log, &record, slots_of(&record))
                                          : rewrite_file(log, &record);
    } while (log_make_room(log, &err));
    log->failed = err != ERR_OK && err != ERR_NO_SPACE;
    return err;
}

static bool is_slot_damaged(struct log_file *file, size_t number)
{
    uint8_t sector[LOG_SECTOR_BYTES];
    struct log_slot slot;

    if (log_file_read(file, sector, sizeof(sector), number * LOG_SECTOR_BYTES) != ERR_OK) {
        return log_disk_has_lost_data(file->disk);
    }
    return !log_slot_decode(sector, VOTE_MAGIC, &slot);
}

bool log_vote_is_damaged(struct log_disk *disk)
{
    struct log_file file = {.disk = NULL};
    bool is_damaged = false;

    if (log_file_open(disk, VOTE_NAME, O_RDONLY, &file) != ERR_OK) {
        return log_disk_has_lost_data(disk);
    }
    for (size_t i = 0; i < SLOTS && !is_damaged; i++) {
        if (is_slot_damaged(&file, i)) {
            is_damaged = is_slot_damaged(&file, i); /* The first read may have met a write. */
        }
    }
    log_file_close(&file);
    return is_damaged;
}

enum err log_renew_vote(struct log *log)
{
    if (log->vote_file.disk == NULL) { /* invariant 4 */
        return ERR_OK;
    }
    log_file_close(&log->vote_file);
    return renew(log, &log->vote, /* has_file */ true);
}
