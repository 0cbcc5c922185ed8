/* SPDX-License-Identifier: Apache-2.0
 *
 * The output side of the core. While raft_step runs, this file collects messages, fetch requests and read results.
 * It then builds the effects of the iteration. Appends, heartbeats, acknowledgements and saves are computed here, once for
 * all events of the iteration.
 */
#include "common/base/array.h"
#include "common/base/plant.h"
#include "server/raft/raft_internal.h"

#include <stdlib.h>
#include <string.h>

#define DEADLINE_MS_MAX 1000u /* the longest time between two ticks */
#define DEFERRED_MAX    1024u /* messages that wait for a hanging disk; later ones are dropped */

/* ---- outbox ---- */

void raft_outbox_clear(struct raft_outbox *outbox)
{
    for (size_t i = 0; i < outbox->pool_count; i++) {
        raft_entry_unref(outbox->pool[i]);
    }
    outbox->pool_count = 0;
    outbox->count = 0;
}

void raft_outbox_done(struct raft_outbox *outbox)
{
    raft_outbox_clear(outbox);
    free(outbox->messages);
    free(outbox->pool);
}

void raft_outbox_add(struct raft_outbox *outbox, const struct raft_message *message)
{
    CHECK_OP(message->entry_count, <=, outbox->pool_count);
    ARRAY_GROW(outbox->messages, outbox->capacity, outbox->count + 1);
    outbox->messages[outbox->count++] = *message;
}

void raft_send_entry(struct raft *raft, struct raft_entry *entry)
{
    struct raft_outbox *out = &raft->out;

    ARRAY_GROW(out->pool, out->pool_capacity, out->pool_count + 1);
    out->pool[out->pool_count++] = raft_entry_ref(entry);
}

void raft_send(struct raft *raft, struct raft_message message)
{
    CHECK(message.to != 0 && message.to != raft->config.id);
    message.from = raft->config.id;
    if (message.term == 0) {
        message.term = raft->term;
    }
    /* A vote request promises nothing. It leaves at once, so that candidate and voters save at the same time. */
    if (PLANT(VOTE_EARLY, true, raft_record_is_durable(raft)) || message.type == RAFT_MSG_VOTE) {
        raft_outbox_add(&raft->out, &message);
    } else if (raft->deferred.count < DEFERRED_MAX) {
        /* A deferred message never has entries. Only a leader sends entries, and a leader's term and vote are already
         * durable. */
        CHECK(message.entry_count == 0);
        raft_outbox_add(&raft->deferred, &message);
    }
}

void raft_send_snapshot(struct raft *raft, uint64_t peer)
{
    for (size_t i = 0; i < raft->snapshot_count; i++) {
        if (raft->snapshots[i] == peer) {
            return;
        }
    }
    CHECK_OP(raft->snapshot_count, <, MEMBERS_MAX);
    raft->snapshots[raft->snapshot_count++] = peer;
}

void raft_send_fetch(struct raft *raft, uint64_t peer, uint64_t index)
{
    for (size_t i = 0; i < raft->fetch_count; i++) {
        if (raft->fetches[i].peer == peer) {
            raft->fetches[i].index = index;
            return;
        }
    }
    CHECK_OP(raft->fetch_count, <, MEMBERS_MAX + 1);
    raft->fetches[raft->fetch_count++] = (struct raft_fetch){
        .peer = peer,
        .index = index,
        .bytes_max = APPEND_BYTES_MAX,
    };
}

/* ---- effects ---- */

static void effects_save(struct raft *raft)
{
    struct raft_effects *effects = &raft->effects;
    struct raft_log *log = &raft->log;
    size_t count = raft_log_save_count(log);

    effects->save_term = !raft->record_in_flight && !raft_record_is_durable(raft);
    effects->term = raft->term;
    effects->vote = raft->vote;
    ARRAY_GROW(raft->save, raft->save_capacity, count);
    for (size_t i = 0; i < count; i++) {
        raft->save[i] = raft_log_entry(log, log->save_next + i);
        CHECK(raft->save[i] != NULL);
    }
    effects->truncate = log->truncate && count > 0;
    effects->truncate_index = log->truncate_index;
    effects->save = raft->save;
    effects->save_count = count;
    if (raft->loss_is_unsaved) {
        effects->lost_index = log->lost_index;
        effects->lost_term = log->lost_term;
    }
}

/* Sets the `entries` pointer of each message. This is done late, because the pool might move after a message is
 * queued. */
static void link_entries(struct raft_outbox *out)
{
    size_t at = 0;

    for (size_t i = 0; i < out->count; i++) {
        if (out->messages[i].entry_count > 0) {
            out->messages[i].entries = &out->pool[at];
            at += out->messages[i].entry_count;
        }
    }
    CHECK_OP(at, <=, out->pool_count);
}

static uint64_t next_deadline(const struct raft *raft)
{
    uint64_t deadline_ms = MIN(raft->now_ms + DEADLINE_MS_MAX, raft_reads_deadline(raft));

    if (raft->role == RAFT_LEADER) {
        return MIN(deadline_ms, raft->heartbeat_deadline_ms);
    }
    return raft_may_campaign(raft) ? MIN(deadline_ms, raft->election_deadline_ms) : deadline_ms;
}

/* Returns the index of the last entry that is applied. On a leader, every peer must also have stored that entry. */
static uint64_t done_index(const struct raft *raft)
{
    uint64_t index = raft->log.applied_index;

    for (size_t i = 0; raft->role == RAFT_LEADER && i < raft->peer_count; i++) {
        index = MIN(index, raft->peer[i].match);
    }
    return index;
}

const struct raft_effects *raft_effects(struct raft *raft)
{
    struct raft_effects *effects = &raft->effects;
    struct raft_log *log = &raft->log;

    raft_log_trim(log, done_index(raft), raft->config.tail_bytes_max);
    if (raft->role == RAFT_LEADER) {
        raft_leader_flush(raft);
    } else {
        raft_follower_flush(raft);
        raft_reads_flush(raft);
    }
    link_entries(&raft->out);
    *effects = (struct raft_effects){
        .messages = raft->out.messages,
        .message_count = raft->out.count,
        .fetches = raft->fetches,
        .fetch_count = raft->fetch_count,
        .snapshots = raft->snapshots,
        .snapshot_count = raft->snapshot_count,
        .reads = raft->done_reads,
        .read_count = raft->done_read_count,
        .apply_index =
            PLANT(APPLY_UNSYNCED, log->commit_index, MIN(log->commit_index, log->durable_index)),
        .role_changed = raft->role != raft->known.role || raft->leader != raft->known.leader ||
                        raft->term != raft->known.term,
        .deadline_ms = next_deadline(raft),
    };
    effects_save(raft);
    raft->reported = (struct raft_reported){
        .is_open = true,
        .pool_count = raft->out.pool_count,
        .truncations = log->truncations,
        .view = {.role = raft->role, .leader = raft->leader, .term = raft->term},
    };
    return effects;
}

/* Removes the first `reported` elements of an array. Elements added since raft_effects stay for the next iteration. */
static void drop_first(void *array, size_t *count, size_t reported, size_t size)
{
    *count -= reported;
    if (*count > 0) {
        memmove(array, (uint8_t *)array + reported * size, *count * size);
    }
}

void raft_effects_done(struct raft *raft)
{
    const struct raft_effects *effects = &raft->effects;
    struct raft_outbox *out = &raft->out;

    if (!raft->reported.is_open) {
        return;
    }
    raft->reported.is_open = false;
    if (effects->save_term) {
        raft->record_in_flight = true;
        raft->record_term = effects->term;
        raft->record_vote = effects->vote;
    }
    raft->loss_is_unsaved = raft->loss_is_unsaved && effects->lost_index == 0;
    if (effects->save_count > 0) {
        /* The log cannot have been truncated since raft_effects: events that truncate it must wait for
         * raft_effects_done. */
        CHECK_OP(raft->reported.truncations, ==, raft->log.truncations);
        raft_log_submitted(&raft->log, effects->save_count);
    }
    for (size_t i = 0; i < raft->reported.pool_count; i++) {
        raft_entry_unref(out->pool[i]);
    }
    drop_first(out->pool, &out->pool_count, raft->reported.pool_count, sizeof(*out->pool));
    drop_first(out->messages, &out->count, effects->message_count, sizeof(*out->messages));
    drop_first(raft->fetches, &raft->fetch_count, effects->fetch_count, sizeof(*raft->fetches));
    drop_first(raft->done_reads, &raft->done_read_count, effects->read_count,
               sizeof(*raft->done_reads));
    /* Clear all snapshot requests. Only raft_effects adds such requests, so the caller has seen them all. */
    raft->snapshot_count = 0;
    raft->known = raft->reported.view;
}
