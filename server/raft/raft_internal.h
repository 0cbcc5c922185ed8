/* SPDX-License-Identifier: Apache-2.0
 *
 * Functions shared between the files of the core. Outsiders include raft.h only.
 */
#pragma once

#include <sys/param.h>

#include "common/base/check.h"
#include "server/raft/raft_state.h"

/* Returns the memory size of an entry. Callers use it to enforce limits. */
static inline size_t raft_entry_bytes(const struct raft_entry *entry)
{
    return sizeof(*entry) + entry->len;
}

/* ---- raft.c ---- */

bool raft_record_is_durable(const struct raft *raft);
bool raft_leader_is_ready(const struct raft *raft);

/* ---- raft_effects.c ---- */

void raft_outbox_add(struct raft_outbox *outbox, const struct raft_message *message);
/* Drops all messages. */
void raft_outbox_clear(struct raft_outbox *outbox);
void raft_outbox_done(struct raft_outbox *outbox);
/* Queues a message. Sets message.from, and also message.term if the term is 0. The message carries the last entry_count
 * entries that raft_send_entry has added. Only a vote request is sent before the {term, vote} record is durable. */
void raft_send(struct raft *raft, struct raft_message message);
void raft_send_entry(struct raft *raft, struct raft_entry *entry);
/* Tells the caller of the core that a peer needs a snapshot. */
void raft_send_snapshot(struct raft *raft, uint64_t peer);
/* Asks the caller of the core for entries from disk. */
void raft_send_fetch(struct raft *raft, uint64_t peer, uint64_t index);

/* ---- raft_log.c ---- */

void raft_log_init(struct raft_log *log, const struct raft_start *start);
void raft_log_done(struct raft_log *log);
struct raft_entry *raft_log_entry(const struct raft_log *log, uint64_t index);
bool raft_log_term(const struct raft_log *log, uint64_t index, uint64_t *out_term);
/* Appends an entry, whose index must be last_index + 1, and takes a reference to it. */
void raft_log_append(struct raft_log *log, struct raft_entry *entry);
/* Removes all entries >= index; `term_before` is the term of index - 1. */
void raft_log_truncate(struct raft_log *log, uint64_t index, uint64_t term_before);
/* Returns how many entries can be submitted now, starting at save_next. */
size_t raft_log_save_count(const struct raft_log *log);
void raft_log_submitted(struct raft_log *log, size_t count);
/* Records a completed save. True if durable_index moved. */
bool raft_log_saved(struct raft_log *log, uint64_t index, uint64_t term);
/* True if the disk has lost entries, and the durable log is still behind the last lost entry. */
bool raft_log_has_loss(const struct raft_log *log);
/* Handles a peer's report that our disk once had this entry. Returns true if the report reveals a new loss. */
bool raft_log_note_stored(struct raft_log *log, uint64_t index, uint64_t term);
/* Drops the oldest entries from memory. Only durable and committed entries are dropped. The entries up to `done_index`
 * are dropped while memory holds more than RAFT_TAIL_BYTES_MIN. The entries after `done_index` might still be needed.
 * They are dropped only while memory holds more than `bytes_max`. */
void raft_log_trim(struct raft_log *log, uint64_t done_index, size_t bytes_max);
/* Searches backward from *index for the newest entry whose term is at most `term`. Stores its index in *index and its
 * term in *out_term. If the search reaches an entry whose term is unknown, it stops there and sets *out_term to 0. */
void raft_log_find_term(const struct raft_log *log, uint64_t term, uint64_t *index,
                        uint64_t *out_term);
/* True if these fetched entries match the known terms of the log. A mismatch is possible, because the log might have
 * changed while the entries were read from disk. */
bool raft_log_fits(const struct raft_log *log, uint64_t term_before,
                   struct raft_entry *const *entries, size_t count);
/* Records the terms of entries that were read from the local disk. Returns true if the scan must continue at
 * scan_next. */
bool raft_log_scanned(struct raft_log *log, uint64_t term_before, struct raft_entry *const *entries,
                      size_t count);

/* ---- raft_members.c ---- */

/* Returns the highest value that a majority of the `count` values reaches. Returns 0 if `count` is 0. Sorts the
 * array. */
uint64_t raft_quorum(uint64_t *values, size_t count);
/* True if `wanted` is a valid target. It must not be joint, and must have at least one voter. Every voter must have a
 * known incarnation. The incarnation of a current or future voter must not change. */
bool raft_members_can_follow(const struct raft_members *now, const struct raft_members *wanted);
/* Computes the next configuration on the way from `now` to `wanted`. If the voters stay the same and no member leaves,
 * the result is `wanted` itself. Otherwise it is a joint configuration. */
enum err raft_members_between(const struct raft_members *now, const struct raft_members *wanted,
                              struct raft_members *out);
/* Returns the configuration that follows a joint one. */
struct raft_members raft_members_final(const struct raft_members *joint);

/* ---- raft_progress.c ---- */

struct raft_progress *raft_progress_find(struct raft *raft, uint64_t id);
/* Rebuilds the peers from the members. Peers that stay keep their progress. */
void raft_progress_update(struct raft *raft);
bool raft_may_campaign(const struct raft *raft);
/* True if this replica, or the peer, is a voter in the old or the new configuration. */
bool raft_self_votes(const struct raft *raft);
bool raft_peer_votes(const struct raft_progress *peer);
/* Returns the value that a majority of the voters has reached (both the old and the new voters, if joint). `self`
 * is this replica's value. */
uint64_t raft_majority_value(const struct raft *raft, uint64_t self,
                             uint64_t (*value_of)(const struct raft_progress *peer));
void raft_progress_snapshot(struct raft *raft, struct raft_progress *peer);
void raft_progress_probe(struct raft *raft, struct raft_progress *peer);
void raft_progress_replicate(struct raft *raft, struct raft_progress *peer);
bool raft_progress_window_is_full(const struct raft_progress *peer);
void raft_progress_sent(struct raft *raft, struct raft_progress *peer, uint64_t last_index,
                        size_t bytes);
/* Raises match to at least `index`. True if it moved. */
bool raft_progress_matched(struct raft *raft, struct raft_progress *peer, uint64_t index);

/* ---- raft_rollback.c ---- */

/* Records that the peer has durably stored the entry `index` of the current leader's log. The caller passes the entry's
 * `term` from the peer's report, or 0. Our own log cannot always supply this term, because the entry might be older
 * than this process. */
void raft_loss_note(const struct raft *raft, struct raft_progress *peer, uint64_t index,
                    uint64_t term);
/* Call when a term begins. Lowers each peer's `stored_index` to the commit index. The reason is that the new leader may
 * truncate a peer's uncommitted entries, and that must not be mistaken for a loss. */
void raft_loss_enter_term(struct raft *raft);
/* Checks whether the message names entries that the local disk has lost. Ignores messages of an older term. */
void raft_loss_on_message(struct raft *raft, const struct raft_message *message);

/* ---- raft_election.c ---- */

uint64_t raft_random(struct raft *raft);
void raft_become_follower(struct raft *raft, uint64_t term, uint64_t leader);
/* Sets the leader (0: none). Reads that wait for the previous leader fail. */
void raft_set_leader(struct raft *raft, uint64_t leader);
/* Call on each message from the leader of this term. */
void raft_leader_heard(struct raft *raft, uint64_t leader);
void raft_election_reset(struct raft *raft);
void raft_election_tick(struct raft *raft);
void raft_election_on_log_durable(struct raft *raft);
void raft_election_on_record_durable(struct raft *raft);
void raft_election_on_peer_closed(struct raft *raft, uint64_t id);
void raft_election_on_peer_connected(struct raft *raft, uint64_t id);
bool raft_election_is_sticky(const struct raft *raft);
void raft_on_prevote(struct raft *raft, const struct raft_message *message);
void raft_on_vote(struct raft *raft, const struct raft_message *message);
void raft_on_vote_answer(struct raft *raft, const struct raft_message *message);
void raft_on_transfer(struct raft *raft, const struct raft_message *message);

/* ---- raft_replicate.c: leader; raft_follow.c: follower ---- */

void raft_become_leader(struct raft *raft);
enum err raft_propose(struct raft *raft, struct raft_entry *entry, int64_t time_back_ns);
/* Leader: creates an entry and appends it in the current term. */
void raft_leader_append(struct raft *raft, uint8_t type, const void *data, size_t len);
void raft_on_snapshot_ended(struct raft *raft, uint64_t id, uint64_t index);
uint64_t raft_round_confirmed(const struct raft *raft);
void raft_leader_tick(struct raft *raft);
/* True if this peer and this replica together are a majority, as in an ensemble of three. */
bool raft_is_majority_with(const struct raft *raft, struct raft_progress *peer);
void raft_leader_flush(struct raft *raft);
void raft_leader_commit(struct raft *raft);
enum err raft_on_append_answer(struct raft *raft, const struct raft_message *message);
void raft_on_heartbeat_answer(struct raft *raft, const struct raft_message *message);
enum err raft_on_fetched(struct raft *raft, const struct raft_event *event);
enum err raft_transfer(struct raft *raft, uint64_t id);

enum err raft_on_append(struct raft *raft, const struct raft_message *message);
void raft_on_heartbeat(struct raft *raft, const struct raft_message *message);
/* Call when a part of a message from the leader has arrived. */
void raft_on_leader_sending(struct raft *raft);
void raft_on_scanned(struct raft *raft, const struct raft_event *event);
void raft_follower_commit(struct raft *raft);
void raft_follower_flush(struct raft *raft);

/* ---- raft_change.c ---- */

/* Call after an append: a new configuration takes effect at once. */
void raft_members_appended(struct raft *raft, const struct raft_entry *entry);
/* Call after a truncation has removed all log entries >= index. */
void raft_members_truncated(struct raft *raft, uint64_t index);
enum err raft_change(struct raft *raft, const struct raft_members *wanted);
bool raft_change_is_ready(const struct raft *raft);
/* Appends the final configuration once the joint one is committed. Call whenever the leader's commit index advances. */
void raft_change_finish(struct raft *raft);

/* ---- raft_read.c ---- */

enum err raft_reads_add(struct raft *raft, uint64_t context, uint64_t from);
/* Leader: handles a follower's request. */
void raft_on_read_index(struct raft *raft, const struct raft_message *message);
/* Leader: assigns this round to the waiting reads that have none. */
void raft_reads_ask(struct raft *raft, uint64_t round);
/* Leader: completes the reads up to this confirmed round. */
void raft_reads_confirm(struct raft *raft, uint64_t round);
/* Follower: handles the leader's answer. */
void raft_on_read_index_answer(struct raft *raft, const struct raft_message *message);
/* Fails all reads with ERR_NO_LEADER, after a change of leader. */
void raft_reads_fail(struct raft *raft);
void raft_reads_tick(struct raft *raft);
void raft_reads_flush(struct raft *raft);
uint64_t raft_reads_deadline(const struct raft *raft);
