/* SPDX-License-Identifier: Apache-2.0
 *
 * Damages sectors of a simulated disk while its node is down. The log finds the damage at its next start.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/check.h"
#include "tests/sim/sim.h"

#define PATH_BYTES       48u
#define SECTOR_BYTES     512u
#define LOST_SECTORS_MAX 64u

/* One of the files in the directory of the log. */
struct choice {
    struct sim *sim;
    uint64_t seen;
    char path[PATH_BYTES];
};

static bool is_segment(const char *name)
{
    const char *dot = strrchr(name, '.');
    return dot != NULL && strcmp(dot, ".log") == 0;
}

static void note_newest(void *arg, const char *name)
{
    struct choice *choice = arg;
    char path[PATH_BYTES];
    (void)snprintf(path, sizeof path, "%s/%s", SIM_LOG_DIR, name);
    if (is_segment(name) && strcmp(path, choice->path) > 0) {
        memcpy(choice->path, path, sizeof path);
    }
}

static void note_oldest(void *arg, const char *name)
{
    struct choice *choice = arg;
    char path[PATH_BYTES];
    (void)snprintf(path, sizeof path, "%s/%s", SIM_LOG_DIR, name);
    if (is_segment(name) && (choice->seen++ == 0 || strcmp(path, choice->path) < 0)) {
        memcpy(choice->path, path, sizeof path);
    }
}

/* Picks one of the visited files, each with the same probability. */
static void note_any(void *arg, const char *name)
{
    struct choice *choice = arg;
    if (sim_random(choice->sim, ++choice->seen) == 0) {
        (void)snprintf(choice->path, sizeof choice->path, "%s/%s", SIM_LOG_DIR, name);
    }
}

static struct choice choose(struct sim *sim, struct sim_disk *disk,
                            void (*note)(void *arg, const char *name))
{
    const struct log_io *io = sim_disk_io(disk);
    struct choice choice = {.sim = sim};
    CHECK(io->list(io->context, SIM_LOG_DIR, note, &choice) == 0);
    return choice;
}

/* Returns the number of sectors up to the last one that is not all zeros. */
static uint64_t written_sectors(const struct sim_disk *disk, const char *path)
{
    uint64_t len = 0;
    const uint8_t *bytes = sim_disk_bytes(disk, path, &len);
    len -= len % SECTOR_BYTES;
    while (len > 0 && bytes[len - 1] == 0) {
        len--;
    }
    return (len + SECTOR_BYTES - 1) / SECTOR_BYTES;
}

static void flip_in(struct sim *sim, struct sim_disk *disk, const char *path, uint64_t sector)
{
    uint64_t offset = sector * SECTOR_BYTES + sim_random(sim, SECTOR_BYTES);
    sim_disk_flip(disk, path, offset, (unsigned)sim_random(sim, 8));
}

void sim_sectors_spoil_one(struct sim_node *node)
{
    static const unsigned flips[] = {0, 1, 8 * SECTOR_BYTES}; /* zeros, one bit, random bytes */
    struct sim *sim = node->sim;
    struct choice file = choose(sim, node->disk, note_any);
    uint64_t len = 0;
    /* Favor the newest segment, because there are many old segments and they all fail in the same way. */
    if (sim_chance(sim, 500000)) {
        file = choose(sim, node->disk, note_newest);
    }
    if (sim_chance(sim, 300000)) {
        (void)snprintf(file.path, sizeof file.path, "%s/vote", SIM_LOG_DIR);
    }
    (void)sim_disk_bytes(node->disk, file.path, &len);
    uint64_t count = written_sectors(node->disk, file.path) + 1; /* plus one unwritten sector */
    count = count < len / SECTOR_BYTES ? count : len / SECTOR_BYTES;
    if (count == 0) {
        return;
    }
    uint64_t sector = sim_random(sim, count);
    unsigned flip_count = flips[sim_random(sim, sizeof flips / sizeof flips[0])];
    sim_trace(sim, "node %" PRIu64 ": sector %" PRIu64 " of %s is bad", node->id, sector,
              file.path);
    if (flip_count == 0) {
        sim_disk_zero(node->disk, file.path, sector * SECTOR_BYTES, SECTOR_BYTES);
    }
    for (unsigned i = 0; i < flip_count; i++) {
        flip_in(sim, node->disk, file.path, sector);
    }
}

void sim_sectors_spoil_oldest(struct sim_node *node)
{
    struct sim *sim = node->sim;
    struct choice file = choose(sim, node->disk, note_oldest);
    uint64_t sector = sim_random(sim, written_sectors(node->disk, file.path));
    sim_trace(sim, "node %" PRIu64 ": a bit flips in sector %" PRIu64 " of %s", node->id, sector,
              file.path);
    flip_in(sim, node->disk, file.path, sector);
    node->has_bad_entry = true;
}

void sim_sectors_lose_end(struct sim_node *node)
{
    struct sim *sim = node->sim;
    struct choice file = choose(sim, node->disk, note_newest);
    uint64_t count = written_sectors(node->disk, file.path);
    uint64_t lost = 1 + sim_random(sim, LOST_SECTORS_MAX);
    uint64_t kept = lost < count ? count - lost : 1; /* at least the header */
    sim_trace(sim, "node %" PRIu64 ": %s keeps %" PRIu64 " of %" PRIu64 " sectors", node->id,
              file.path, kept, count);
    if (sim_chance(sim, 700000)) {
        sim_disk_zero(node->disk, file.path, kept * SECTOR_BYTES, (count - kept) * SECTOR_BYTES);
    } else {
        sim_disk_cut(node->disk, file.path, kept * SECTOR_BYTES);
    }
}

void sim_sectors_check_last_group(struct sim_node *node)
{
    struct sim *sim = node->sim;
    struct sim_disk *disk = sim_disk_copy(node->disk);
    struct log_options options = {
        .dir = SIM_LOG_DIR, .io = sim_disk_io(disk), .segment_bytes = sim->rates.segment_bytes};
    struct log_state state;
    struct log *log = NULL;
    /* The first start drops the torn end of the log. */
    CHECK(log_open(&options, &log, &state, NULL) == ERR_OK);
    log_close(log);
    struct choice file = choose(sim, disk, note_newest);
    flip_in(sim, disk, file.path, written_sectors(disk, file.path) - 1);
    if (log_open(&options, &log, &state, NULL) != ERR_CORRUPT) {
        sim_failed(sim, "a changed bit in the last group was not seen", node->id, state.last_index);
    }
    sim_disk_free(disk);
}

/* Checks, on a copy of the disk, that the vote of this term survives the zeroing of any one sector. */
static void check_vote_copies(struct sim_node *node, struct sim_disk *original, uint64_t term,
                              uint64_t len)
{
    for (uint64_t at = 0; at < len; at += SECTOR_BYTES) {
        struct sim_disk *disk = sim_disk_copy(original);
        struct log_options options = {.dir = SIM_LOG_DIR,
                                      .io = sim_disk_io(disk),
                                      .segment_bytes = node->sim->rates.segment_bytes};
        struct log_state state;
        struct log *log = NULL;
        sim_disk_zero(disk, SIM_LOG_DIR "/vote", at, SECTOR_BYTES);
        CHECK(log_open(&options, &log, &state, NULL) == ERR_OK);
        if (state.vote_is_lost || state.term != term) {
            sim_failed(node->sim, "a bad sector took a vote", node->id, term);
        }
        log_close(log);
        sim_disk_free(disk);
    }
}

void sim_sectors_check_vote(struct sim_node *node)
{
    static const char path[] = SIM_LOG_DIR "/vote";
    struct sim_disk *disk = sim_disk_copy(node->disk);
    struct log_options options = {.dir = SIM_LOG_DIR,
                                  .io = sim_disk_io(disk),
                                  .segment_bytes = node->sim->rates.segment_bytes};
    struct log_state old;
    struct log_state state;
    struct log *log = NULL;
    struct buffer before = {0};
    uint64_t len = 0;
    CHECK(log_open(&options, &log, &old, NULL) == ERR_OK);
    const uint8_t *bytes = sim_disk_bytes(disk, path, &len);
    buffer_append(&before, bytes, len);
    CHECK(log_save_term(log, old.term + 1, node->id) == ERR_OK);
    log_close(log);
    check_vote_copies(node, disk, old.term + 1, len);
    for (uint64_t at = 0; at < len; at += SECTOR_BYTES) {
        if (memcmp(before.data + at, sim_disk_bytes(disk, path, &len) + at, SECTOR_BYTES) != 0) {
            flip_in(node->sim, disk, path, at / SECTOR_BYTES);
        }
    }
    CHECK(log_open(&options, &log, &state, NULL) == ERR_OK);
    if (state.vote_is_lost || state.term != old.term || state.vote != old.vote) {
        sim_failed(node->sim, "a torn vote took the previous one", node->id, old.term);
    }
    log_close(log);
    buffer_done(&before);
    sim_disk_free(disk);
}
