/* SPDX-License-Identifier: Apache-2.0
 *
 * The core's view of the log. It holds the newest entries and the terms of some older ones, and tracks saves.
 *
 * Layout:
 *
 *     1 ... runs[0].index ... tail_first ... durable_index ... save_next ... last_index
 *     |on disk, term unknown |term known   |in memory .............................. |
 *                                          |durable       |submitted    |not yet     |
 *
 * The report of a finished save names only the index and term of its last entry. But an entry can be saved, truncated
 * and saved again with the same index and term. The first report could then be mistaken for the second. To prevent
 * this, a truncation is submitted only when no save is in flight (invariant 4 of struct raft_log).
 */
#include "server/raft/raft_internal.h"

#include <stdlib.h>
#include <string.h>

#define RING_CAPACITY_MIN 256u

struct raft_entry *raft_entry_new(uint8_t type, const void *data, size_t len)
{
    CHECK_OP(len, <=, UINT32_MAX);
    struct raft_entry *entry = xmalloc(sizeof(*entry) + len);

    *entry = (struct raft_entry){.references = 1, .len = (uint32_t)len, .type = type};
    if (data != NULL) {
        memcpy(entry->data, data, len);
    }
    return entry;
}

struct raft_entry *raft_entry_ref(struct raft_entry *entry)
{
    CHECK(entry->references > 0 && entry->references < UINT32_MAX);
    entry->references++;
    return entry;
}

void raft_entry_unref(struct raft_entry *entry)
{
    if (entry == NULL) {
        return;
    }
    CHECK(entry->references > 0);
    entry->references--;
    if (entry->references == 0) {
        free(entry);
    }
}

void raft_log_init(struct raft_log *log, const struct raft_start *start)
{
    log->tail_first = start->last_index + 1;
    log->last_index = start->last_index;
    log->last_term = start->last_term;
    log->last_time_ns = start->last_time_ns;
    log->commit_index = start->applied_index;
    log->applied_index = start->applied_index;
    log->durable_index = start->last_index;
    log->durable_term = start->last_term;
    log->lost_index = start->lost_index;
    log->lost_term = start->lost_term;
    log->save_next = start->last_index + 1;
    log->disk_last = start->last_index;
    log->disk_first = start->first_index;
    log->runs[0] = (struct raft_run){.index = start->last_index, .term = start->last_term};
    log->run_count = 1;
}

static struct raft_entry **slot(const struct raft_log *log, uint64_t index)
{
    return &log->ring[index & (log->ring_capacity - 1)];
}

void raft_log_done(struct raft_log *log)
{
    for (uint64_t i = log->tail_first; i <= log->last_index; i++) {
        raft_entry_unref(*slot(log, i));
    }
    free(log->ring);
}

struct raft_entry *raft_log_entry(const struct raft_log *log, uint64_t index)
{
    if (index < log->tail_first || index > log->last_index) {
        return NULL;
    }
    return *slot(log, index);
}

/* Returns the run that holds `index`, whose term must be known. This is almost always the last run. */
static size_t run_find(const struct raft_log *log, uint64_t index)
{
    size_t i = log->run_count - 1;

    CHECK(log->run_count > 0);
    CHECK(index >= log->runs[0].index);
    while (log->runs[i].index > index) {
        i--;
    }
    return i;
}

bool raft_log_term(const struct raft_log *log, uint64_t index, uint64_t *out_term)
{
    if (index < log->runs[0].index || index > log->last_index) {
        return false;
    }
    *out_term = log->runs[run_find(log, index)].term;
    return true;
}

/* Appends a run to log->runs or log->scan. If the table is full, the oldest run is dropped. */
static void run_add(struct raft_run *runs, size_t *count, uint64_t index, uint64_t term)
{
    if (*count > 0 && runs[*count - 1].term == term) {
        return;
    }
    if (*count == RAFT_RUNS_MAX) {
        memmove(runs, runs + 1, (RAFT_RUNS_MAX - 1) * sizeof(*runs));
        *count -= 1;
    }
    runs[*count] = (struct raft_run){.index = index, .term = term};
    *count += 1;
}

/* Makes room for one more entry. Entry i stays in slot i modulo the capacity, so the entries move when the ring
 * grows. */
static void ring_grow(struct raft_log *log)
{
    size_t used = (size_t)(log->last_index + 1 - log->tail_first);
    size_t capacity = log->ring_capacity != 0 ? log->ring_capacity * 2 : RING_CAPACITY_MIN;

    if (used < log->ring_capacity) {
        return;
    }
    struct raft_entry **ring = xcalloc(capacity, sizeof(*ring));
    for (uint64_t i = log->tail_first; i <= log->last_index; i++) {
        ring[i & (capacity - 1)] = *slot(log, i);
    }
    free(log->ring);
    log->ring = ring;
    log->ring_capacity = capacity;
}

void raft_log_append(struct raft_log *log, struct raft_entry *entry)
{
    ring_grow(log);
    CHECK_OP(entry->index, ==, log->last_index + 1);
    CHECK_OP(entry->term, >=, log->last_term);
    log->last_index = entry->index;
    log->last_term = entry->term;
    log->last_time_ns = entry->time_ns;
    *slot(log, entry->index) = raft_entry_ref(entry);
    log->tail_bytes += raft_entry_bytes(entry);
    run_add(log->runs, &log->run_count, entry->index, entry->term);
}

void raft_log_truncate(struct raft_log *log, uint64_t index, uint64_t term_before)
{
    CHECK_OP(index, >, log->commit_index);
    CHECK_OP(index, <=, log->last_index);
    for (uint64_t i = log->last_index; i >= index && i >= log->tail_first; i--) {
        struct raft_entry *entry = *slot(log, i);
        log->tail_bytes -= raft_entry_bytes(entry);
        raft_entry_unref(entry);
    }
    log->truncations++;
    log->last_index = index - 1;
    log->last_term = term_before;
    log->tail_first = MIN(log->tail_first, index);
    while (log->run_count > 0 && log->runs[log->run_count - 1].index >= index) {
        log->run_count--;
    }
    run_add(log->runs, &log->run_count, index - 1, term_before);
    if (log->durable_index >= index) {
        log->durable_index = index - 1;
        log->durable_term = term_before;
    }
    if (index < log->save_next) {
        log->save_next = index;
        /* The new truncation replaces any pending truncation. That is safe, because the new truncation starts at a
         * lower index. So it removes at least the same entries. */
        log->truncate = true;
        log->truncate_index = index;
    }
}

size_t raft_log_save_count(const struct raft_log *log)
{
    if (log->truncate && log->in_flight) {
        return 0;
    }
    return (size_t)(log->last_index + 1 - log->save_next);
}

void raft_log_submitted(struct raft_log *log, size_t count)
{
    CHECK(count > 0);
    CHECK(!(log->truncate && log->in_flight));
    log->save_next += count;
    log->disk_last = log->save_next - 1;
    log->in_flight = true;
    log->truncate = false;
    CHECK_OP(log->disk_last, <=, log->last_index);
}

bool raft_log_saved(struct raft_log *log, uint64_t index, uint64_t term)
{
    bool replaced = log->truncate && index >= log->truncate_index;
    uint64_t known = 0;

    if (!log->in_flight || index > log->disk_last) {
        return false;
    }
    if (!replaced && (!raft_log_term(log, index, &known) || known != term)) {
        return false;
    }
    if (index == log->disk_last) {
        log->in_flight = false;
    }
    if (replaced) {
        /* Some of the saved entries were truncated meanwhile. Only the entries before the truncation point count as
         * durable. */
        index = log->truncate_index - 1;
    }
    if (index <= log->durable_index) {
        return false;
    }
    CHECK(raft_log_term(log, index, &log->durable_term));
    log->durable_index = index;
    return true;
}

/* True if a log with the given end is behind (index, term). Elections use the same comparison. */
static bool is_behind(uint64_t end_index, uint64_t end_term, uint64_t index, uint64_t term)
{
    return end_term != term ? end_term < term : end_index < index;
}

bool raft_log_has_loss(const struct raft_log *log)
{
    return is_behind(log->durable_index, log->durable_term, log->lost_index, log->lost_term);
}

bool raft_log_note_stored(struct raft_log *log, uint64_t index, uint64_t term)
{
    if (!is_behind(log->durable_index, log->durable_term, index, term) ||
        !is_behind(log->lost_index, log->lost_term, index, term)) {
        return false;
    }
    log->lost_index = index;
    log->lost_term = term;
    return true;
}

void raft_log_trim(struct raft_log *log, uint64_t done_index, size_t bytes_max)
{
    size_t bytes_min = MIN(RAFT_TAIL_BYTES_MIN, bytes_max);

    while (log->tail_bytes > (log->tail_first <= done_index ? bytes_min : bytes_max) &&
           log->tail_first <= log->durable_index && log->tail_first <= log->commit_index) {
        struct raft_entry *entry = *slot(log, log->tail_first);
        log->tail_bytes -= raft_entry_bytes(entry);
        log->tail_first++;
        raft_entry_unref(entry);
    }
}

void raft_log_find_term(const struct raft_log *log, uint64_t term, uint64_t *index,
                        uint64_t *out_term)
{
    *out_term = 0;
    *index = MIN(*index, log->last_index);
    if (*index < log->runs[0].index) {
        return;
    }
    for (size_t i = run_find(log, *index) + 1; i > 0; i--) {
        const struct raft_run *run = &log->runs[i - 1];
        if (run->term <= term) {
            *out_term = run->term;
            return;
        }
        if (run->index == 0) {
            break; /* reached only if index 0 has a non-zero term */
        }
        *index = run->index - 1;
    }
}

bool raft_log_fits(const struct raft_log *log, uint64_t term_before,
                   struct raft_entry *const *entries, size_t count)
{
    uint64_t known = 0;

    CHECK(count > 0);
    if (entries[count - 1]->index > log->last_index) {
        return false;
    }
    if (raft_log_term(log, entries[0]->index - 1, &known) && known != term_before) {
        return false;
    }
    for (size_t i = 0; i < count; i++) {
        if (raft_log_term(log, entries[i]->index, &known) && known != entries[i]->term) {
            return false;
        }
    }
    return true;
}

/* Prepends the runs that were read from disk (log->scan) to log->runs. */
static void runs_join(struct raft_log *log)
{
    struct raft_run known[RAFT_RUNS_MAX];
    size_t known_count = log->run_count;

    memcpy(known, log->runs, known_count * sizeof(*known));
    memcpy(log->runs, log->scan, log->scan_count * sizeof(*log->scan));
    log->run_count = log->scan_count;
    for (size_t i = 0; i < known_count; i++) {
        run_add(log->runs, &log->run_count, known[i].index, known[i].term);
    }
}

bool raft_log_scanned(struct raft_log *log, uint64_t term_before, struct raft_entry *const *entries,
                      size_t count)
{
    if (count == 0 || entries[0]->index != log->scan_next || log->scan_next >= log->runs[0].index) {
        log->scanning = false;
        return false;
    }
    if (log->scan_count == 0) {
        run_add(log->scan, &log->scan_count, log->scan_next - 1, term_before);
    }
    for (size_t i = 0; i < count && log->scan_next < log->runs[0].index; i++) {
        run_add(log->scan, &log->scan_count, entries[i]->index, entries[i]->term);
        log->scan_next++;
    }
    if (log->scan_next < log->runs[0].index) {
        return true;
    }
    runs_join(log);
    log->scanning = false;
    return false;
}
