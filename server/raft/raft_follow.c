/* SPDX-License-Identifier: Apache-2.0
 *
 * The follower. It receives entries and the commit index from the leader, and acknowledges entries once they are
 * durable.
 *
 * Invariants of a follower:
 *   1. Entries up to the commit index are never removed.
 *   2. An entry is removed only if its term is known to differ from the leader's entry. An equal entry must
 *      never be removed, not even to be rewritten. The leader might already count it as durable here. The term of an
 *      entry from before this process started might be unknown. That term is first read from disk (raft_log_scanned).
 *   3. A follower acknowledges only entries that are both durable and verified. An entry is verified once a message
 *      from this term's leader has shown that it matches that leader's log. A message of an older leader is not enough.
 */
#include "common/base/plant.h"
#include "server/raft/raft_internal.h"

enum fit {
    FIT_YES,
    FIT_NO,
    FIT_UNKNOWN, /* the terms have to be read from disk */
    FIT_BROKEN,  /* the message contradicts committed entries */
};

static void commit_to(struct raft *raft, uint64_t index)
{
    if (index > raft->log.commit_index) {
        CHECK_OP(index, <=, raft->log.last_index);
        raft->log.commit_index = index;
    }
}

/* Advances the commit index on a follower without waiting for the leader to announce it. This is possible if this
 * follower and the leader form a majority. An entry is then committed once both replicas have it on disk. As on a
 * leader, the entry must be of the current term (dissertation 3.6.2).
 *
 * The majority is computed from our configuration, although the leader might already have a newer one. That is safe,
 * because the newer configuration follows these entries in the leader's log. So every replica with the newer
 * configuration has these entries too. */
void raft_follower_commit(struct raft *raft)
{
    const struct raft_log *log = &raft->log;
    struct raft_progress *leader = raft_progress_find(raft, raft->leader);
    uint64_t leader_durable = PLANT(COMMIT_ALONE, UINT64_MAX, raft->leader_durable);
    uint64_t index = MIN(log->durable_index, raft->verified);
    uint64_t term = 0;

    index = MIN(index, leader_durable);
    if (index > log->commit_index && leader != NULL && raft_is_majority_with(raft, leader) &&
        raft_log_term(log, index, &term) && term == raft->term) {
        commit_to(raft, index);
    }
}

/* Compares one (index, term) of the message with the local log. */
static enum fit entry_fits(const struct raft *raft, uint64_t index, uint64_t term)
{
    const struct raft_log *log = &raft->log;
    uint64_t known = 0;
    bool is_known = raft_log_term(log, index, &known);

    if (index <= log->commit_index) {
        return is_known && known != term ? FIT_BROKEN : FIT_YES;
    }
    if (index > log->last_index) {
        return FIT_NO;
    }
    if (is_known) {
        return known == term ? FIT_YES : FIT_NO;
    }
    return FIT_UNKNOWN;
}

/* True if the message agrees with our log at runs[0].index, the oldest entry whose term we know. All earlier entries
 * then agree too, by Raft's log matching property. So their terms need not be read from disk. */
static bool first_known_fits(const struct raft *raft, const struct raft_message *message)
{
    const struct raft_run *run = &raft->log.runs[0];

    return run->index > message->log_index &&
           run->index <= message->log_index + message->entry_count &&
           message->entries[run->index - message->log_index - 1]->term == run->term;
}

/* Compares an append message with the local log.
 *
 * *out_prev is true if the log matches at the index just before the message's first entry. If so, *out_count is the
 * number of leading entries of the message that the log already has; otherwise it is 0.
 *
 * Returns FIT_YES if the remaining entries can simply be appended. Returns FIT_NO if the log does not match before the
 * first entry, or if the first remaining entry conflicts with an entry of the log. */
static enum fit message_fits(const struct raft *raft, const struct raft_message *message,
                             bool *out_prev, size_t *out_count)
{
    bool unknown_fits = first_known_fits(raft, message);
    enum fit fit = entry_fits(raft, message->log_index, message->log_term);
    size_t count = 0;

    *out_count = 0;
    *out_prev = fit == FIT_YES || (fit == FIT_UNKNOWN && unknown_fits);
    if (!*out_prev) {
        return fit;
    }
    for (; count < message->entry_count; count++) {
        const struct raft_entry *entry = message->entries[count];
        if (entry->index > raft->log.last_index) {
            break;
        }
        fit = entry_fits(raft, entry->index, entry->term);
        if (fit != FIT_YES && !(fit == FIT_UNKNOWN && unknown_fits)) {
            *out_count = count;
            return fit;
        }
    }
    *out_count = count;
    return FIT_YES;
}

/* Rejects an append. The answer carries a hint: the last index at which our log might match the leader's log. The hint
 * is never below the commit index, because committed entries always match. */
static void reject(struct raft *raft, const struct raft_message *message)
{
    const struct raft_log *log = &raft->log;
    uint64_t hint = message->log_index;
    uint64_t hint_term = 0;

    raft_log_find_term(log, message->log_term, &hint, &hint_term);
    if (hint_term == 0 || hint < log->commit_index) {
        hint = log->commit_index;
        if (!raft_log_term(log, hint, &hint_term)) {
            hint_term = 0;
        }
    }
    raft_send(raft, (struct raft_message){
                        .type = RAFT_MSG_APPEND_ANSWER,
                        .to = message->from,
                        .reject = true,
                        .log_index = message->log_index,
                        .hint_index = hint,
                        .hint_term = hint_term,
                    });
}

/* Starts a scan of the log on disk. The scan finds the terms of the entries from before this process started. We need
 * those terms to check an append message. That message is dropped for now, and the leader will send it again. */
static void scan_start(struct raft *raft)
{
    struct raft_log *log = &raft->log;

    if (log->scanning) {
        return;
    }
    log->scanning = true;
    log->scan_next = log->commit_index + 1;
    log->scan_count = 0;
    raft_send_fetch(raft, raft->config.id, log->scan_next);
}

void raft_on_scanned(struct raft *raft, const struct raft_event *event)
{
    struct raft_log *log = &raft->log;

    if (log->scanning &&
        raft_log_scanned(log, event->log_term, event->entries, event->entry_count)) {
        raft_send_fetch(raft, raft->config.id, log->scan_next);
    }
}

/* Appends the entries of the message, except the first `count`. Truncates conflicting entries of the log first. */
static void take_entries(struct raft *raft, const struct raft_message *message, size_t count)
{
    uint64_t index = message->log_index + count + 1;
    uint64_t term_before = count > 0 ? message->entries[count - 1]->term : message->log_term;

    if (count == message->entry_count) {
        return;
    }
    if (index <= raft->log.last_index) {
        CHECK_OP(index, >, raft->verified);
        raft_log_truncate(&raft->log, index, term_before);
        raft_members_truncated(raft, index);
    }
    for (size_t i = count; i < message->entry_count; i++) {
        raft_log_append(&raft->log, message->entries[i]);
        raft_members_appended(raft, message->entries[i]);
    }
}

enum err raft_on_append(struct raft *raft, const struct raft_message *message)
{
    uint64_t end = message->log_index + message->entry_count;
    bool prev_fits = false;
    size_t count = 0;

    raft_leader_heard(raft, message->from);
    enum fit fit = message_fits(raft, message, &prev_fits, &count);
    if (fit == FIT_BROKEN) {
        return ERR_MALFORMED;
    }
    if (fit == FIT_UNKNOWN) {
        scan_start(raft);
        return ERR_OK;
    }
    if (!prev_fits) {
        reject(raft, message);
        return ERR_OK;
    }
    if (count < message->entry_count && message->log_index + count < raft->verified) {
        return ERR_MALFORMED; /* in one term, a leader never contradicts its earlier messages */
    }
    take_entries(raft, message, count);
    commit_to(raft, MIN(message->commit, end));
    /* Our log now matches the leader's log up to the end of the message. The logs also match up to our commit index,
     * because every leader has all committed entries. */
    raft->verified = MAX(raft->verified, MAX(end, raft->log.commit_index));
    raft_follower_commit(raft); /* more of our durable entries might now be verified */
    if (end <= raft->log.durable_index) {
        raft->ack_wanted = true; /* acknowledge now, because no save will follow */
    }
    return ERR_OK;
}

void raft_on_heartbeat(struct raft *raft, const struct raft_message *message)
{
    const struct raft_log *log = &raft->log;
    struct raft_progress *leader = raft_progress_find(raft, message->from);

    raft_leader_heard(raft, message->from);
    commit_to(raft, MIN(message->commit, log->last_index));
    if (message->log_index > raft->leader_durable) {
        raft->leader_durable = message->log_index;
        raft_follower_commit(raft);
    }
    if (leader != NULL) {
        raft_loss_note(raft, leader, MIN(raft->leader_durable, raft->verified),
                       0 /* term unknown */);
    }
    if (message->context != 0) {
        raft_send(raft, (struct raft_message){
                            .type = RAFT_MSG_HEARTBEAT_ANSWER,
                            .to = message->from,
                            .context = message->context,
                        });
    }
}

/* Heartbeats may be waiting behind the message. So this follower gives the sign of life that they would ask for. */
void raft_on_leader_sending(struct raft *raft)
{
    if (!raft->leader_gone && raft->now_ms - raft->heard_ms >= raft->config.heartbeat_ms) {
        raft_leader_heard(raft, raft->leader);
        raft_send(raft,
                  (struct raft_message){.type = RAFT_MSG_HEARTBEAT_ANSWER, .to = raft->leader});
    }
}

void raft_follower_flush(struct raft *raft)
{
    const struct raft_log *log = &raft->log;
    uint64_t verified = PLANT(ACK_UNVERIFIED, UINT64_MAX, raft->verified);
    uint64_t match = MIN(log->durable_index, verified);
    uint64_t term = 0;

    if (raft->role != RAFT_FOLLOWER || raft->leader == 0 ||
        (match <= raft->acked && !raft->ack_wanted)) {
        return;
    }
    raft->ack_wanted = false;
    raft->acked = match;
    (void)raft_log_term(log, match, &term);
    raft_send(raft, (struct raft_message){
                        .type = RAFT_MSG_APPEND_ANSWER,
                        .to = raft->leader,
                        .log_index = match,
                        .log_term = term,
                        .commit = log->commit_index,
                    });
}
