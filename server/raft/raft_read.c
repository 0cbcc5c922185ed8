/* SPDX-License-Identifier: Apache-2.0
 *
 * Linearizable reads without a log entry (ReadIndex, dissertation 6.4).
 *
 * The leader assigns a read index and a heartbeat round to each waiting read. The read completes on two conditions:
 *   - The leader must have committed the read index. This index is normally the commit index. It is higher if a
 *     follower might have committed entries before the leader did (raft_follow.c).
 *   - A majority must have answered the round or a later one. This proves that no newer leader had committed anything
 *     when the read arrived. Round numbers only grow, so a late answer cannot confirm a newer read (etcd-io/raft #397).
 * A new leader assigns read indexes only after its no-op is committed. Until then, its commit index might lack writes
 * that an earlier leader has already answered.
 *
 * A follower sends one numbered request to the leader for all its waiting reads. The answer completes the reads of that
 * request and of all earlier ones. The numbers start at a random value. So an answer from before a restart does no
 * harm. An answer with too low a number completes no read, and an answer with too high a number is ignored.
 *
 * A follower's request also serves as a heartbeat answer: it proves that the follower was still in the leader's term
 * after its reads arrived. So if these two replicas form a majority, as in an ensemble of three, the leader can answer
 * without a round of heartbeats. The proof covers only the reads of that request, because other reads can arrive
 * after the request was sent.
 *
 * Invariant: the first `asked` reads have a round, in ascending order; the others have none.
 */
#include "common/base/array.h"
#include "common/base/plant.h"
#include "server/raft/raft_internal.h"

#include <stdlib.h>

#define CAPACITY_MIN      64u
#define RESEND_HEARTBEATS 2u /* heartbeats until an unanswered request is resent */
/* How long a read waits at most while a leader exists, counted in election timeouts. The read may need a commit on
 * slow disks. */
#define TIMEOUT_ELECTIONS 20u

static struct raft_waiting_read *read_at(const struct raft_reads *reads, size_t i)
{
    return &reads->ring[(reads->first + i) & (reads->capacity - 1)];
}

static void grow(struct raft_reads *reads)
{
    size_t capacity = reads->capacity != 0 ? reads->capacity * 2 : CAPACITY_MIN;

    if (reads->count < reads->capacity) {
        return;
    }
    struct raft_waiting_read *ring = xmalloc(capacity * sizeof(*ring));
    for (size_t i = 0; i < reads->count; i++) {
        ring[i] = *read_at(reads, i);
    }
    free(reads->ring);
    reads->ring = ring;
    reads->capacity = capacity;
    reads->first = 0;
}

enum err raft_reads_add(struct raft *raft, uint64_t context, uint64_t from)
{
    struct raft_reads *reads = &raft->reads;

    if (reads->count >= READS_WAITING_MAX) {
        return ERR_LIMIT;
    }
    grow(reads);
    *read_at(reads, reads->count) = (struct raft_waiting_read){
        .context = context,
        .from = from,
        .arrived_ms = raft->now_ms,
    };
    reads->count++;
    return ERR_OK;
}

/* Completes a read that this replica itself requested. */
static void finish(struct raft *raft, uint64_t context, uint64_t index, enum err err)
{
    ARRAY_GROW(raft->done_reads, raft->done_read_capacity, raft->done_read_count + 1);
    raft->done_reads[raft->done_read_count++] =
        (struct raft_read){.context = context, .index = index, .err = err};
}

static struct raft_waiting_read pop(struct raft_reads *reads)
{
    struct raft_waiting_read read = *read_at(reads, 0);

    CHECK(reads->count > 0);
    reads->first = (reads->first + 1) & (reads->capacity - 1);
    reads->count--;
    if (reads->asked > 0) {
        reads->asked--;
    }
    return read;
}

/* Returns the highest index that any replica might have committed. A follower is allowed to commit every entry that
 * this leader has announced as durable. */
static uint64_t committed_anywhere(const struct raft *raft)
{
    uint64_t announced = PLANT(READ_BEHIND_FOLLOWER, 0, raft->durable_announced);

    return MAX(announced, raft->log.commit_index);
}

void raft_reads_ask(struct raft *raft, uint64_t round)
{
    struct raft_reads *reads = &raft->reads;
    uint64_t index = committed_anywhere(raft);

    for (; reads->asked < reads->count; reads->asked++) {
        struct raft_waiting_read *read = read_at(reads, reads->asked);
        read->round = round;
        read->index = index;
    }
}

static void answer(struct raft *raft, uint64_t to, uint64_t context, uint64_t index)
{
    raft_send(raft, (struct raft_message){
                        .type = RAFT_MSG_READ_INDEX_ANSWER,
                        .to = to,
                        .context = context,
                        .commit = index,
                    });
}

void raft_reads_confirm(struct raft *raft, uint64_t round)
{
    struct raft_reads *reads = &raft->reads;

    while (reads->asked > 0 && PLANT(READ_NO_ROUND, true, read_at(reads, 0)->round <= round) &&
           read_at(reads, 0)->index <= raft->log.commit_index) {
        struct raft_waiting_read read = pop(reads);
        if (read.from == 0) {
            finish(raft, read.context, read.index, ERR_OK);
        } else {
            answer(raft, read.from, read.context, read.index);
        }
    }
}

void raft_on_read_index(struct raft *raft, const struct raft_message *message)
{
    struct raft_progress *peer = raft_progress_find(raft, message->from);

    if (raft->role != RAFT_LEADER || peer == NULL) {
        return;
    }
    if (raft_leader_is_ready(raft) && committed_anywhere(raft) == raft->log.commit_index &&
        raft_is_majority_with(raft, peer)) {
        answer(raft, message->from, message->context, raft->log.commit_index);
    } else {
        /* At READS_WAITING_MAX the request is dropped. That is harmless, because the follower sends it again. */
        (void)raft_reads_add(raft, message->context, message->from);
    }
}

void raft_on_read_index_answer(struct raft *raft, const struct raft_message *message)
{
    struct raft_reads *reads = &raft->reads;

    /* Ignore an answer if we have not sent its request number yet. Such an answer belongs to a request from before our
     * restart. Its read index might be too old. */
    if (raft->role != RAFT_FOLLOWER || raft->leader != message->from ||
        message->context > reads->request) {
        return;
    }
    while (reads->asked > 0 && read_at(reads, 0)->round <= message->context) {
        finish(raft, pop(reads).context, message->commit, ERR_OK);
    }
}

/* Fails the oldest read. If a follower requested the read, just drops it, because the follower has its own timeout. */
static void give_up(struct raft *raft)
{
    struct raft_waiting_read read = pop(&raft->reads);

    if (read.from == 0) {
        finish(raft, read.context, 0, ERR_NO_LEADER);
    }
}

void raft_reads_fail(struct raft *raft)
{
    while (raft->reads.count > 0) {
        give_up(raft);
    }
}

/* Returns the deadline of the oldest read. The timeout is shorter while there is no leader. Losing the leader shortens
 * no existing deadline, because all waiting reads fail at that moment. */
static uint64_t timeout_at(const struct raft *raft)
{
    uint64_t elections = raft->leader == 0 ? 1 : TIMEOUT_ELECTIONS;

    if (raft->reads.count == 0) {
        return RAFT_NEVER;
    }
    return read_at(&raft->reads, 0)->arrived_ms + elections * raft->config.election_max_ms;
}

void raft_reads_tick(struct raft *raft)
{
    while (raft->now_ms >= timeout_at(raft)) {
        give_up(raft);
    }
}

void raft_reads_flush(struct raft *raft)
{
    struct raft_reads *reads = &raft->reads;

    if (raft->role != RAFT_FOLLOWER || raft->leader == 0 || reads->count == 0) {
        return;
    }
    if (reads->asked == 0) {
        reads->request++;
        raft_reads_ask(raft, reads->request);
    } else if (raft->now_ms < reads->resend_ms) {
        return;
    }
    reads->resend_ms = raft->now_ms + (uint64_t)RESEND_HEARTBEATS * raft->config.heartbeat_ms;
    raft_send(raft, (struct raft_message){
                        .type = RAFT_MSG_READ_INDEX,
                        .to = raft->leader,
                        .context = reads->request,
                    });
}

uint64_t raft_reads_deadline(const struct raft *raft)
{
    uint64_t deadline_ms = timeout_at(raft);

    if (raft->role == RAFT_FOLLOWER && raft->leader != 0 && raft->reads.asked > 0 &&
        raft->reads.resend_ms < deadline_ms) {
        deadline_ms = raft->reads.resend_ms;
    }
    return deadline_ms;
}
