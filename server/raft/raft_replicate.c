/* SPDX-License-Identifier: Apache-2.0
 *
 * The leader: appends, heartbeats, commit index, leadership transfer. Messages are batched and sent once per iteration.
 *
 * Invariants of a leader:
 *   1. It never removes or rewrites an entry of its log.
 *   2. Only entries of its own term are committed by counting replicas (dissertation 3.6.2, figure 3.7). Older entries
 *      are committed with them.
 *   3. A peer's match is the last entry that the peer has acknowledged as durable and equal to ours. Only
 *      acknowledgements of this term and of the current connection count.
 *   4. Heartbeats carry no entries and are sent even if the peer's window of appends is full.
 */
#include "common/base/plant.h"
#include "server/raft/raft_internal.h"

#define NOOP_NS_MAX 1000000u /* maximum random increment of a no-op's timestamp */

static uint64_t match_of(const struct raft_progress *peer)
{
    return peer->match;
}

static uint64_t round_of(const struct raft_progress *peer)
{
    return peer->round_acked;
}

static uint64_t heard_of(const struct raft_progress *peer)
{
    return peer->heard_ms;
}

static void append(struct raft *raft, struct raft_entry *entry)
{
    entry->index = raft->log.last_index + 1;
    entry->term = raft->term;
    raft_log_append(&raft->log, entry);
    raft->uncommitted_bytes += raft_entry_bytes(entry);
    raft_members_appended(raft, entry);
}

void raft_leader_append(struct raft *raft, uint8_t type, const void *data, size_t len)
{
    struct raft_entry *entry = raft_entry_new(type, data, len);

    /* The core has no clock, so the new entry gets the time of the previous entry. */
    entry->time_ns = raft->log.last_time_ns;
    /* Add a random amount to the time of a no-op. After a restore, a new entry might get the same index and term as an
     * entry that the restore discarded. The random amount gives the two entries different times, so that clients can
     * distinguish them (server/native/restored.c). */
    if (type == RAFT_ENTRY_NOOP) {
        entry->time_ns += 1 + (int64_t)(raft_random(raft) % NOOP_NS_MAX);
    }
    append(raft, entry);
    raft_entry_unref(entry);
}

void raft_become_leader(struct raft *raft)
{
    CHECK(raft->may_win && raft_record_is_durable(raft));
    CHECK_OP(raft->log.durable_index, ==, raft->log.last_index);
    raft->role = RAFT_LEADER;
    raft->may_win = false;
    raft->campaign_waits = false;
    raft->leader_gone = false;
    raft->attempts = 0;
    raft->noop_index = raft->log.last_index + 1;
    raft->durable_announced = 0;
    raft->uncommitted_bytes = 0;
    raft->transfer_to = 0;
    raft->heartbeat_wanted = true;
    raft->heartbeat_deadline_ms = raft->now_ms + raft->config.heartbeat_ms;
    for (size_t i = 0; i < raft->peer_count; i++) {
        struct raft_progress *peer = &raft->peer[i];
        peer->state = RAFT_PROBE;
        peer->match = 0;
        peer->next = raft->noop_index;
        peer->round_acked = 0;
        peer->heard_ms = raft->now_ms;
        peer->fetch_after_ms = 0;
        raft_progress_probe(raft, peer);
    }
    raft_set_leader(raft, raft->config.id);
    raft_leader_append(raft, RAFT_ENTRY_NOOP, NULL, 0);
}

enum err raft_propose(struct raft *raft, struct raft_entry *entry, int64_t time_back_ns)
{
    int64_t last_ns = raft->log.last_time_ns;

    CHECK_OP(entry->type, ==, RAFT_ENTRY_COMMAND);
    CHECK_OP(entry->len, <=, APPEND_BYTES_MAX);
    if (raft->role != RAFT_LEADER) {
        return ERR_NOT_LEADER;
    }
    if (raft->transfer_to != 0 ||
        raft->uncommitted_bytes + raft_entry_bytes(entry) > UNCOMMITTED_BYTES_MAX) {
        return ERR_LIMIT;
    }
    if (entry->time_ns < last_ns &&
        (time_back_ns == 0 || entry->time_ns > last_ns - time_back_ns)) {
        entry->time_ns = last_ns;
    }
    append(raft, entry);
    return ERR_OK;
}

uint64_t raft_round_confirmed(const struct raft *raft)
{
    return raft_majority_value(raft, raft->round, round_of);
}

static void confirm_round(struct raft *raft)
{
    raft_reads_confirm(raft, raft_round_confirmed(raft));
}

void raft_leader_commit(struct raft *raft)
{
    struct raft_log *log = &raft->log;
    uint64_t index = raft_majority_value(raft, log->durable_index, match_of);

    if (index <= log->commit_index || PLANT(OLD_TERM_COMMIT, false, index < raft->noop_index)) {
        return;
    }
    CHECK_OP(index, <=, log->last_index);
    for (uint64_t i = log->commit_index + 1; i <= index; i++) {
        /* Subtract the entry from uncommitted_bytes, which counts only the entries of our own term. The lookup cannot
         * fail, because uncommitted entries are never dropped from memory. */
        if (i >= raft->noop_index) {
            raft->uncommitted_bytes -= raft_entry_bytes(raft_log_entry(log, i));
        }
    }
    log->commit_index = index;
    confirm_round(raft); /* complete the reads that waited for this commit */
    raft_change_finish(raft);
}

/* ---- sending ---- */

static uint64_t commit_for(const struct raft *raft, const struct raft_progress *peer)
{
    uint64_t known = PLANT(HEARTBEAT_COMMIT, UINT64_MAX, peer->match);

    return MIN(known, raft->log.commit_index);
}

bool raft_is_majority_with(const struct raft *raft, struct raft_progress *peer)
{
    uint64_t acked = peer->round_acked;

    /* Pretend for a moment that only this replica and the peer have answered a heartbeat round. If that confirms the
     * round, the two are a majority. */
    peer->round_acked = UINT64_MAX;
    bool is_majority = raft_majority_value(raft, UINT64_MAX, round_of) == UINT64_MAX;
    peer->round_acked = acked;
    return is_majority;
}

/* Sends a heartbeat. If `round` is 0, the peer need not answer. */
static void send_heartbeat(struct raft *raft, struct raft_progress *peer, uint64_t round)
{
    bool may_lack = PLANT(LOSS_NOT_TOLD, false, peer->stored_index > peer->match);

    peer->commit_sent = commit_for(raft, peer);
    if (raft_is_majority_with(raft, peer)) {
        peer->durable_sent = raft->log.durable_index;
        raft->durable_announced = raft->log.durable_index;
    } else {
        /* Announce only committed entries as durable. The two replicas are not a majority in our configuration, but
         * they might be one in the peer's older configuration. The peer would then commit all announced entries by
         * itself, and our reads would not wait for those entries. Still announce an index, because the peer needs it to
         * detect a later loss on our disk (raft_rollback.c). */
        peer->durable_sent = MIN(raft->log.durable_index, raft->log.commit_index);
    }
    raft_send(raft, (struct raft_message){
                        .type = RAFT_MSG_HEARTBEAT,
                        .to = peer->id,
                        .log_index = peer->durable_sent,
                        .commit = peer->commit_sent,
                        .context = round,
                        .hint_index = may_lack ? peer->stored_index : 0,
                        .hint_term = may_lack ? peer->stored_term : 0,
                    });
}

static void broadcast_heartbeat(struct raft *raft)
{
    raft->heartbeat_wanted = false;
    raft->round++;
    if (raft_leader_is_ready(raft)) {
        raft_reads_ask(raft, raft->round);
    }
    for (size_t i = 0; i < raft->peer_count; i++) {
        send_heartbeat(raft, &raft->peer[i], raft->round);
    }
    confirm_round(raft); /* a sole voter confirms at once */
}

/* Requests the peer's next entries from disk. If those entries are compacted, requests a snapshot instead. */
static void fetch(struct raft *raft, struct raft_progress *peer)
{
    if (raft->now_ms < peer->fetch_after_ms) {
        return;
    }
    if (peer->next < raft->log.disk_first) {
        raft_progress_snapshot(raft, peer);
        raft_send_snapshot(raft, peer->id);
        return;
    }
    peer->fetching = true;
    peer->fetch_index = peer->next;
    raft_send_fetch(raft, peer->id, peer->next);
}

/* Sends an append message with the `count` entries that raft_send_entry has just added. `bytes` is their total size. */
static void send_append(struct raft *raft, struct raft_progress *peer, uint64_t prev_term,
                        size_t count, size_t bytes)
{
    uint64_t prev = peer->next - 1;
    uint64_t end = prev + count;
    uint64_t commit = raft->log.commit_index;

    raft_send(raft, (struct raft_message){
                        .type = RAFT_MSG_APPEND,
                        .to = peer->id,
                        .log_index = prev,
                        .log_term = prev_term,
                        .commit = commit,
                        .entry_count = count,
                    });
    peer->commit_sent = MIN(end, commit);
    if (count > 0) {
        peer->sent_term = raft->out.pool[raft->out.pool_count - 1]->term;
    }
    raft_progress_sent(raft, peer, end, bytes);
}

/* Sends the next entries from memory. Returns false if they must first be fetched from disk. */
static bool send_next(struct raft *raft, struct raft_progress *peer)
{
    struct raft_log *log = &raft->log;
    uint64_t prev_term = 0;
    size_t count = 0;
    size_t bytes = 0;

    if (!raft_log_term(log, peer->next - 1, &prev_term) ||
        (!peer->probe_again && peer->next <= log->last_index &&
         raft_log_entry(log, peer->next) == NULL)) {
        fetch(raft, peer);
        return false;
    }
    while (!peer->probe_again && count < APPEND_ENTRIES_MAX &&
           peer->next + count <= log->last_index) {
        struct raft_entry *entry = raft_log_entry(log, peer->next + count);
        if (count > 0 && bytes + raft_entry_bytes(entry) > APPEND_BYTES_MAX) {
            break;
        }
        raft_send_entry(raft, entry);
        bytes += raft_entry_bytes(entry);
        count++;
    }
    send_append(raft, peer, prev_term, count, bytes);
    return true;
}

/* True if the peer could advance its commit index after one more heartbeat. */
static bool is_behind(const struct raft *raft, struct raft_progress *peer)
{
    bool commits = peer->commits && raft_is_majority_with(raft, peer);
    uint64_t known =
        commits && peer->durable_sent > peer->commit_sent ? peer->durable_sent : peer->commit_sent;
    return known < commit_for(raft, peer) ||
           (commits && peer->durable_sent < raft->log.durable_index);
}

/* True if the peer has not heard of a commit, because it has not saved the entry yet. Its reads wait only for the entries
 * that it knows of (raft_announced_index). */
static bool lacks_announcement(const struct raft *raft, const struct raft_progress *peer)
{
    uint64_t index = MIN(raft->log.commit_index, raft->log.durable_index);

    return MAX(peer->commit_sent, peer->durable_sent) < index;
}

static void replicate(struct raft *raft, struct raft_progress *peer)
{
    if (peer->state == RAFT_SNAPSHOT) {
        return;
    }
    if (peer->state == RAFT_PROBE) {
        if (!peer->probe_sent && !peer->fetching) {
            send_next(raft, peer);
        }
        return;
    }
    while (!peer->fetching && peer->next <= raft->log.last_index &&
           !raft_progress_window_is_full(peer)) {
        if (!send_next(raft, peer)) {
            break;
        }
    }
    if (is_behind(raft, peer) || lacks_announcement(raft, peer)) {
        send_heartbeat(raft, peer, 0 /* no round */);
    }
}

static void transfer_flush(struct raft *raft)
{
    if (raft->transfer_to == 0 || raft->transfer_sent) {
        return;
    }
    struct raft_progress *peer = raft_progress_find(raft, raft->transfer_to);
    if (peer != NULL && peer->match == raft->log.last_index) {
        raft->transfer_sent = true;
        raft_send(raft, (struct raft_message){.type = RAFT_MSG_TRANSFER, .to = peer->id});
    }
}

/* If the leader is no longer a voter, it steps down (dissertation 4.2.2). It first waits until the new configuration is
 * committed and announced. The most up-to-date voter takes over. */
static void leave_if_removed(struct raft *raft)
{
    const struct raft_progress *best = NULL;

    if (raft_self_votes(raft) || raft->members_index > raft->log.commit_index) {
        return;
    }
    for (size_t i = 0; i < raft->peer_count; i++) {
        const struct raft_progress *peer = &raft->peer[i];
        if (peer->voter && !peer->closed && (best == NULL || peer->match > best->match)) {
            best = peer;
        }
    }
    if (best != NULL) {
        raft_send(raft, (struct raft_message){.type = RAFT_MSG_TRANSFER, .to = best->id});
    }
    raft_become_follower(raft, raft->term, 0 /* no leader */);
}

void raft_leader_flush(struct raft *raft)
{
    if (raft->reads.asked == 0 && raft->reads.count > 0 && raft_leader_is_ready(raft)) {
        raft->heartbeat_wanted = true; /* one round for all reads that wait */
    }
    if (raft->heartbeat_wanted) {
        broadcast_heartbeat(raft);
    }
    for (size_t i = 0; i < raft->peer_count; i++) {
        replicate(raft, &raft->peer[i]);
    }
    transfer_flush(raft);
    leave_if_removed(raft);
}

/* ---- time ---- */

/* Finds out whether unanswered appends were lost. They are not simply sent again: they may be waiting for a slow link
 * or disk, and copies would clog the link. An empty append follows them instead. The peer rejects it if they were lost,
 * and repeats its acknowledgement if that was lost. */
static void ask_if_lost(struct raft *raft, struct raft_progress *peer)
{
    if (peer->state != RAFT_REPLICATE || peer->inflight_count == 0 ||
        raft->now_ms - peer->moved_ms < raft->config.election_max_ms) {
        return;
    }
    peer->moved_ms = raft->now_ms;
    PLANT(APPENDS_REPEATED, raft_progress_probe(raft, peer),
          raft_send(raft, (struct raft_message){.type = RAFT_MSG_APPEND,
                                                .to = peer->id,
                                                .log_index = peer->next - 1,
                                                .log_term = peer->sent_term,
                                                .commit = raft->log.commit_index}));
}

void raft_leader_tick(struct raft *raft)
{
    uint64_t heard_ms = raft_majority_value(raft, raft->now_ms, heard_of);

    if (raft->now_ms - heard_ms >= raft->config.election_max_ms) {
        raft_become_follower(raft, raft->term, 0 /* no leader: CheckQuorum */);
        return;
    }
    if (raft->log.commit_index < raft->log.last_index) {
        /* The successor gets as much time to save the last entries as the majority needs. */
        raft->transfer_deadline_ms = raft->now_ms + raft->config.election_max_ms;
    }
    if (raft->transfer_to != 0 && raft->now_ms >= raft->transfer_deadline_ms) {
        raft->transfer_to = 0; /* the transfer timed out: keep leading */
    }
    for (size_t i = 0; i < raft->peer_count; i++) {
        ask_if_lost(raft, &raft->peer[i]);
    }
    if (raft->now_ms >= raft->heartbeat_deadline_ms) {
        raft->heartbeat_wanted = true;
        raft->heartbeat_deadline_ms = raft->now_ms + raft->config.heartbeat_ms;
    }
}

/* ---- answers ---- */

static void on_reject(struct raft *raft, struct raft_progress *peer,
                      const struct raft_message *message)
{
    uint64_t hint = message->hint_index;
    uint64_t next = message->log_index;
    uint64_t term = 0;

    if (message->log_index <= peer->match) {
        return; /* stale rejection: the peer has since acknowledged this index */
    }
    if (peer->state == RAFT_REPLICATE) {
        raft_progress_probe(raft, peer);
        return;
    }
    if (peer->state == RAFT_SNAPSHOT || message->log_index != peer->next - 1) {
        return; /* the answer to an earlier probe */
    }
    if (message->hint_term != 0) {
        raft_log_find_term(&raft->log, message->hint_term, &hint, &term);
    }
    if (hint < next) {
        next = hint + 1;
    }
    peer->next = MAX(next, peer->match + 1);
    raft_progress_probe(raft, peer);
}

enum err raft_on_append_answer(struct raft *raft, const struct raft_message *message)
{
    struct raft_progress *peer = raft_progress_find(raft, message->from);

    if (raft->role != RAFT_LEADER || peer == NULL) {
        return ERR_OK;
    }
    if (message->log_index > raft->log.last_index) {
        return ERR_MALFORMED;
    }
    if (message->reject) {
        on_reject(raft, peer, message);
        return ERR_OK;
    }
    peer->commits = message->commit > 0;
    raft_loss_note(raft, peer, message->log_index, message->log_term);
    bool moved = raft_progress_matched(raft, peer, message->log_index);
    if (peer->state == RAFT_SNAPSHOT && peer->next >= raft->log.disk_first) {
        raft_progress_probe(raft, peer); /* the peer no longer needs a snapshot */
    }
    if (peer->state == RAFT_PROBE) {
        raft_progress_replicate(raft, peer);
    }
    if (moved) {
        raft_leader_commit(raft); /* must come last: a commit can change members and peers */
    }
    return ERR_OK;
}

void raft_on_heartbeat_answer(struct raft *raft, const struct raft_message *message)
{
    struct raft_progress *peer = raft_progress_find(raft, message->from);

    if (raft->role != RAFT_LEADER || peer == NULL || message->context > raft->round) {
        return;
    }
    if (message->context > peer->round_acked) {
        peer->round_acked = message->context;
        confirm_round(raft);
    }
    if (peer->state == RAFT_PROBE && peer->probe_sent &&
        raft->now_ms - peer->moved_ms >= raft->config.heartbeat_ms) {
        /* Allow another probe. The last probe or its answer was lost, or the peer's disk is slow. */
        peer->probe_sent = false;
        peer->probe_again = true;
    }
}

/* Backs off because the entries or the snapshot for the peer are unavailable. */
static void wait_and_probe(struct raft *raft, struct raft_progress *peer)
{
    raft_progress_probe(raft, peer);
    peer->fetch_after_ms = raft->now_ms + raft->config.election_max_ms;
}

void raft_on_snapshot_ended(struct raft *raft, uint64_t id, uint64_t index)
{
    struct raft_progress *peer = raft_progress_find(raft, id);

    if (raft->role != RAFT_LEADER || peer == NULL || peer->state != RAFT_SNAPSHOT) {
        return;
    }
    wait_and_probe(raft, peer);
    if (index > peer->match && index <= raft->log.last_index) {
        peer->next = index + 1;
        peer->fetch_after_ms = 0;
    }
}

enum err raft_on_fetched(struct raft *raft, const struct raft_event *event)
{
    struct raft_progress *peer = raft_progress_find(raft, event->peer);
    size_t count = 0;
    size_t bytes = 0;

    if (raft->role != RAFT_LEADER || peer == NULL || !peer->fetching) {
        return ERR_OK;
    }
    if (event->entry_count == 0) {
        wait_and_probe(raft, peer);
        return ERR_OK;
    }
    if (event->entries[0]->index != peer->fetch_index) {
        return ERR_OK; /* the result of an earlier fetch */
    }
    peer->fetching = false;
    if (peer->next != peer->fetch_index || raft_progress_window_is_full(peer) ||
        (peer->state == RAFT_PROBE && peer->probe_sent) ||
        !raft_log_fits(&raft->log, event->log_term, event->entries, event->entry_count)) {
        return ERR_OK;
    }
    for (; !peer->probe_again && count < MIN(event->entry_count, APPEND_ENTRIES_MAX); count++) {
        raft_send_entry(raft, event->entries[count]);
        bytes += raft_entry_bytes(event->entries[count]);
    }
    send_append(raft, peer, event->log_term, count, bytes);
    return ERR_OK;
}

enum err raft_transfer(struct raft *raft, uint64_t id)
{
    const struct raft_progress *peer = raft_progress_find(raft, id);

    if (raft->role != RAFT_LEADER) {
        return ERR_NOT_LEADER;
    }
    if (peer == NULL || !raft_peer_votes(peer)) {
        return ERR_INVALID;
    }
    raft->transfer_to = id;
    raft->transfer_sent = false;
    raft->transfer_deadline_ms = raft->now_ms + raft->config.election_max_ms;
    return ERR_OK;
}
