/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of proposals: they are offered in order, offered again after a change of leader, and dropped with their
 * client.
 */
#include "common/limits.h"
#include "server/clients/client.h"
#include "server/clients/proposal.h"
#include "server/raft/raft.h"
#include "tests/lib/test.h"

static struct client first;
static struct client second;

struct taken {
    size_t count;
    size_t max;
    uint64_t sequence[8];
};

static bool take(void *arg, const struct proposal *proposal)
{
    struct taken *taken = arg;
    if (taken->count == taken->max) {
        return false;
    }
    taken->sequence[taken->count++] = proposal->key.b;
    return true;
}

static void add(struct proposals *proposals, uint64_t sequence, struct client *client)
{
    struct proposal proposal = {
        .key = {.kind = PROPOSAL_COMMAND, .a = 1, .b = sequence},
        .client = client,
        .call = sequence,
        .entry = raft_entry_new(RAFT_ENTRY_COMMAND, "x", 1),
    };
    assert_non_null(proposal.entry);
    assert_int_equal(proposals_add(proposals, &proposal), ERR_OK);
    raft_entry_unref(proposal.entry);
}

static void end(struct proposals *proposals)
{
    proposals_drop_client(proposals, &first);
    proposals_drop_client(proposals, &second);
    proposals_free(proposals);
}

TEST(each_proposal_is_offered_once_in_order_of_admission)
{
    struct proposals *proposals = proposals_new(/* seed */ 1);
    add(proposals, 3, &first);
    add(proposals, 1, &first);
    add(proposals, 2, &first);
    struct taken taken = {.max = 8};
    proposals_offer(proposals, 100, 1000, take, &taken);
    assert_int_equal(taken.count, 3);
    assert_int_equal(taken.sequence[0], 3);
    assert_int_equal(taken.sequence[2], 2);
    proposals_offer(proposals, 101, 1000, take, &taken);
    assert_int_equal(taken.count, 3);
    end(proposals);
}

TEST(a_proposal_that_the_leader_had_no_room_for_is_offered_in_the_next_turn)
{
    struct proposals *proposals = proposals_new(/* seed */ 1);
    add(proposals, 1, &first);
    add(proposals, 2, &first);
    struct taken taken = {.max = 1};
    proposals_offer(proposals, 100, 1000, take, &taken);
    assert_int_equal(taken.count, 1);
    taken.max = 8;
    proposals_offer(proposals, 100, 1000, take, &taken);
    assert_int_equal(taken.count, 2);
    assert_int_equal(taken.sequence[1], 2);
    end(proposals);
}

TEST(after_a_change_of_leader_and_after_a_while_all_are_offered_again)
{
    struct proposals *proposals = proposals_new(/* seed */ 1);
    add(proposals, 1, &first);
    struct taken taken = {.max = 8};
    proposals_offer(proposals, 100, 1000, take, &taken);
    proposals_unsend(proposals, 0);
    proposals_offer(proposals, 101, 1000, take, &taken);
    assert_int_equal(taken.count, 2);
    proposals_offer(proposals, 1101, 1000, take, &taken);
    assert_int_equal(taken.count, 3);
    end(proposals);
}

TEST(proposals_end_with_their_client_and_a_resend_replaces_the_original)
{
    struct proposals *proposals = proposals_new(/* seed */ 1);
    add(proposals, 1, &second);
    add(proposals, 1, &second);
    add(proposals, 2, &first);
    assert_int_equal(proposals_count(proposals), 2);
    proposals_drop_client(proposals, &second);
    assert_int_equal(proposals_count(proposals), 1);
    struct proposal_key key = {.kind = PROPOSAL_COMMAND, .a = 1, .b = 2};
    proposals_remove(proposals, proposals_find(proposals, &key));
    assert_null(proposals_find(proposals, &key));
    end(proposals);
}

/* This would take minutes if the end of each client visited all proposals. */
TEST(the_end_of_a_client_does_not_look_at_the_writes_of_others)
{
    struct proposals *proposals = proposals_new(/* seed */ 1);
    for (uint64_t i = 1; i <= PROPOSALS_MAX; i++) {
        add(proposals, i, &first);
    }
    for (size_t i = 0; i < 300000; i++) {
        proposals_drop_client(proposals, &second);
    }
    assert_int_equal(proposals_count(proposals), PROPOSALS_MAX);
    add(proposals, 7, &second); /* another connection repeats the command */
    proposals_drop_client(proposals, &first);
    assert_int_equal(proposals_count(proposals), 1);
    proposals_drop_client(proposals, &second);
    assert_int_equal(proposals_count(proposals), 0);
    end(proposals);
}

TEST(bytes_are_counted_and_a_removed_proposal_is_not_offered)
{
    struct proposals *proposals = proposals_new(/* seed */ 1);
    struct proposal_key key = {.kind = PROPOSAL_COMMAND, .a = 1, .b = 2};
    struct taken taken = {.max = 1};
    for (uint64_t i = 1; i <= 4; i++) {
        add(proposals, i, &first);
    }
    add(proposals, 4, &first); /* a repeated command counts once */
    assert_int_equal(proposals_bytes(proposals), 4);
    proposals_offer(proposals, 100, 1000, take, &taken);
    proposals_remove(proposals, proposals_find(proposals, &key)); /* the next to be offered */
    assert_int_equal(proposals_bytes(proposals), 3);
    taken.max = 8;
    proposals_offer(proposals, 100, 1000, take, &taken);
    assert_int_equal(taken.count, 3);
    assert_int_equal(taken.sequence[1], 3);
    assert_int_equal(taken.sequence[2], 4);
    add(proposals, 3, &first); /* already offered: only this one is offered again */
    proposals_offer(proposals, 101, 1000, take, &taken);
    assert_int_equal(taken.count, 4);
    assert_int_equal(taken.sequence[3], 3);
    end(proposals);
}
