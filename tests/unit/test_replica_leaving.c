/* SPDX-License-Identifier: Apache-2.0
 *
 * A replica that is being removed: one of two voters, so that the other one needs its vote until the
 * members without it are committed.
 */
#include "common/version.h"
#include "server/base/state.h"
#include "server/ensemble/members.h"
#include "server/replica.h"
#include "tests/lib/replica_fixture.h"
#include "tests/lib/test.h"

#define OTHER 2u
#define JOINT 2u /* index of the entry that begins the removal */

static void meet(struct replica_fixture *fixture, uint64_t members_index, bool names_us)
{
    struct replica_hello hello = {.id = OTHER,
                                  .incarnation = OTHER_INCARNATION,
                                  .ensemble_len = ENSEMBLE_ID_BYTES,
                                  .feature_level = FEATURE_BASE,
                                  .members_index = members_index,
                                  .member_count = names_us ? 2 : 1,
                                  .member = {OTHER, 1}};
    assert_int_equal(replica_peer_hello(fixture->replica, &hello, /* why */ NULL), ERR_OK);
    replica_fixture_turn(fixture);
}

static int setup(void **state)
{
    (void)replica_fixture_begin(
        state, (struct replica_settings){.feature_level = FEATURE_BASE, .leaving = true});
    meet(*state, JOINT, true /* names us */);
    return 0;
}

FIXTURE(struct replica_fixture, setup, replica_fixture_teardown);

static void hear(struct replica_fixture *fixture, struct raft_message message)
{
    message.from = OTHER;
    message.to = 1;
    assert_int_equal(replica_peer_raft(fixture->replica, &message), ERR_OK);
    replica_fixture_turn(fixture);
}

/* Makes this replica the leader: the other voter grants its vote and accepts the first entry of the term. */
static void lead(struct replica_fixture *fixture)
{
    uint64_t term = 0;
    fixture->said.type = RAFT_MSG_HEARTBEAT;
    for (size_t i = 0; i < 100 && fixture->said.type != RAFT_MSG_PREVOTE; i++) {
        replica_fixture_pass_time(fixture, 10);
    }
    assert_int_equal(fixture->said.type, RAFT_MSG_PREVOTE);
    term = fixture->said.term;
    hear(fixture, (struct raft_message){.type = RAFT_MSG_PREVOTE_ANSWER, .term = term});
    assert_int_equal(fixture->said.type, RAFT_MSG_VOTE);
    hear(fixture, (struct raft_message){.type = RAFT_MSG_VOTE_ANSWER, .term = term});
    assert_int_equal(fixture->replica->role, RAFT_LEADER);
    hear(fixture, (struct raft_message){
                      .type = RAFT_MSG_APPEND_ANSWER, .term = term, .log_index = fixture->last});
}

/* ---- tests ---- */

TEST_F(a_removed_replica_votes_until_the_members_without_it_are_committed)
{
    struct raft_message append = {
        .type = RAFT_MSG_APPEND, .term = 2, .log_index = JOINT, .log_term = 1, .commit = JOINT};
    hear(fixture, append);
    hear(fixture, append); /* The first append only made the replica read its log. */
    assert_int_equal(fixture->replica->applied_index, JOINT);
    hear(fixture,
         (struct raft_message){
             .type = RAFT_MSG_VOTE, .term = 3, .log_index = JOINT, .log_term = 1, .force = true});
    assert_int_equal(fixture->said.type, RAFT_MSG_VOTE_ANSWER);
    assert_int_equal(fixture->said.term, 3);
    assert_false(fixture->said.reject);
    meet(fixture, JOINT + 2, false /* names us */);
    assert_true(members_has_left(fixture->replica));
}

TEST_F(a_removed_leader_leaves_when_the_removal_is_committed)
{
    lead(fixture);
    assert_int_equal(fixture->replica->applied_index, JOINT + 1);
    /* The last entry has the members without this replica. */
    assert_int_equal(fixture->last, JOINT + 2);
    /* The replica is deposed before the other voter has that entry. */
    hear(fixture, (struct raft_message){.type = RAFT_MSG_APPEND_ANSWER,
                                        .term = fixture->said.term + 1,
                                        .reject = true});
    assert_int_equal(fixture->replica->role, RAFT_FOLLOWER);
    assert_false(members_has_left(fixture->replica));
    lead(fixture);
    assert_int_equal(fixture->said.type, RAFT_MSG_TRANSFER);
    replica_fixture_turn(fixture);
    assert_true(members_has_left(fixture->replica));
}
