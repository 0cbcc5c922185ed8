/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of a replica with a peer. Commands that are forwarded to a full leader stay in order, clients learn which
 * replica leads, and a removed replica stays as long as the other one needs it.
 */
#include "server/base/state.h"
#include "server/clients/proposal.h"
#include "server/ensemble/members.h"
#include "server/native/native.h"
#include "tests/lib/replica_fixture.h"

#define OTHER 2u /* the other replica's id */

/* ---- the leader ---- */

REPLICA_FIXTURE(0);

/* Delivers `count` forwarded commands from the other replica. That replica is not a member, but the module under test
 * does not check membership. */
static void forward(struct replica_fixture *fixture, uint64_t round, uint64_t first, size_t count,
                    size_t bytes)
{
    struct replica *replica = fixture->replica;
    ProtobufCBinaryData commands[UNCOMMITTED_BYTES_MAX / MIB + 1];
    uint8_t *command = calloc(1, bytes);
    assert_non_null(command);
    for (size_t i = 0; i < count; i++) {
        commands[i] = wire_bytes(command, bytes);
    }
    Wire__PeerMessage *message =
        WIRE_TO_PEER(FORWARD, .forward = WIRE(Forward, forward, .round = round, .first = first,
                                              .commands = commands, .n_commands = count));
    replica->peers->peer[0].id = OTHER;
    replica->peers->count = 1;
    assert_ok(replica_peer_message(replica, OTHER, message));
    replica->peers->count = 0;
    free(command);
    replica_fixture_iteration(fixture);
}

TEST_F(a_full_leader_takes_no_command_after_one_that_it_refused)
{
    size_t count = UNCOMMITTED_BYTES_MAX / MIB + 1;
    uint64_t before = fixture->last;
    fixture->delays_saves = true; /* Nothing becomes durable. */
    forward(fixture, 3, 100, count, MIB - KIB);
    size_t taken = fixture->last - before;
    assert_in_range(taken, 1, count - 1);
    assert_int_equal(fixture->refused_count, 1);
    assert_int_equal(fixture->refused_round, 3);
    assert_int_equal(fixture->refused_first, 100 + taken);
    /* This command is small enough, but it was sent after the refused ones. */
    forward(fixture, 3, 100 + count, 1, 1);
    assert_int_equal(fixture->last, before + taken);
    assert_int_equal(fixture->refused_count, 2);
    assert_int_equal(fixture->refused_first, 100 + taken);
    forward(fixture, 4, 101 + count, 1, 1);
    assert_int_equal(fixture->last, before + taken + 1);
    assert_int_equal(fixture->refused_count, 2);
}

/* The leader of a term in between may have removed command 100. The follower has heard of neither election. */
TEST_F(a_reelected_leader_takes_no_command_until_the_earlier_ones_are_offered_again)
{
    struct replica *replica = fixture->replica;
    uint64_t term = replica->term;

    forward(fixture, 3, 100, 1, 1);
    const struct raft_message heartbeat = {
        .type = RAFT_MSG_HEARTBEAT, .from = OTHER, .to = replica->identity.id, .term = term + 1};
    assert_ok(replica_step(replica,
                           &(struct raft_event){.type = RAFT_EV_MESSAGE, .message = &heartbeat}));
    replica_fixture_iteration(fixture);
    for (unsigned i = 0; i < 50 && replica->role != RAFT_LEADER; i++) {
        replica_fixture_pass_time(fixture, 200);
    }
    assert_true(replica->role == RAFT_LEADER && replica->term > term);
    uint64_t before = fixture->last;
    forward(fixture, 3, 101, 1, 1);
    forward(fixture, 3, 102, 1, 1);
    assert_int_equal(fixture->last, before);
    assert_int_equal(fixture->refused_round, 3);
    assert_int_equal(fixture->refused_first, 0);
    forward(fixture, 4, 103, 3, 1);
    assert_int_equal(fixture->last, before + 3);
}

static void set_leader(struct replica_fixture *fixture, uint64_t leader)
{
    fixture->replica->leader = leader;
    native_leader_changed(fixture->replica);
}

TEST_F(clients_are_notified_once_when_the_leader_is_lost_or_back)
{
    struct client_conn *conn = conn_greet(conn_new(&admin_origin));

    set_leader(fixture, OTHER);
    assert_int_equal(conn->pong_count, 0);
    set_leader(fixture, 0);
    set_leader(fixture, 0);
    assert_int_equal(conn->pong_count, 1);
    assert_int_equal(conn->leader, 0);
    set_leader(fixture, OTHER);
    assert_int_equal(conn->pong_count, 2);
    assert_int_equal(conn->leader, OTHER);
}

/* ---- the follower ---- */

struct follower {
    struct replica replica;
    struct peers peers;
    struct client client;
    char sent[16]; /* commands are letters */
    uint64_t round;
    uint64_t first;
};

static void note_forward(void *context, uint64_t to, const Wire__PeerMessage *message)
{
    struct follower *follower = context;
    assert_int_equal(to, OTHER);
    assert_int_equal(message->body_case, WIRE__PEER_MESSAGE__BODY_FORWARD);
    const Wire__Forward *forward = message->forward;
    assert_in_range(forward->n_commands, 1, sizeof follower->sent - 1);
    memset(follower->sent, 0, sizeof follower->sent);
    for (size_t i = 0; i < forward->n_commands; i++) {
        follower->sent[i] = (char)forward->commands[i].data[0];
    }
    follower->round = forward->round;
    follower->first = forward->first;
}

static bool is_leader(UNUSED void *context, uint64_t replica)
{
    return replica == OTHER;
}

static void admit(struct follower *follower, char letter)
{
    struct proposal proposal = {
        .key = {.kind = PROPOSAL_COMMAND, .a = 1, .b = (uint64_t)letter},
        .client = &follower->client,
        .entry = raft_entry_new(RAFT_ENTRY_COMMAND, &letter, 1),
    };
    assert_non_null(proposal.entry);
    proposals_add(follower->replica.proposals, &proposal);
    raft_entry_unref(proposal.entry);
}

static void expect_sent(struct follower *follower, const char *letters)
{
    memset(follower->sent, 0, sizeof follower->sent);
    (void)proposals_iteration(&follower->replica);
    assert_string_equal(follower->sent, letters);
}

static void refuse(struct follower *follower, uint64_t round, uint64_t first)
{
    Wire__PeerMessage *message =
        WIRE_TO_PEER(FORWARD_REFUSED, .forward_refused = WIRE(ForwardRefused, forward_refused,
                                                              .round = round, .first = first));
    assert_ok(replica_peer_message(&follower->replica, OTHER, message));
}

TEST(a_follower_offers_the_refused_command_and_all_later_ones_again)
{
    struct follower *follower = calloc(1, sizeof *follower);
    assert_non_null(follower);
    struct replica *replica = &follower->replica;
    replica->env = (struct replica_env){.context = follower,
                                        .peer_send = note_forward,
                                        .peer_is_connected = is_leader,
                                        .peer_has_room = is_leader};
    replica->raft = (struct raft *)(void *)follower; /* never dereferenced */
    replica->identity = (struct replica_identity){.id = 1, .formed = true};
    replica->peers = &follower->peers;
    replica->peers->peer[0].id = OTHER;
    replica->peers->count = 1;
    replica->leader = OTHER;
    replica->role = RAFT_FOLLOWER;
    replica->now_ms = 1000;
    replica->proposals = proposals_new(/* seed */ 1);
    assert_non_null(replica->proposals);

    admit(follower, 'a');
    admit(follower, 'b');
    admit(follower, 'c');
    expect_sent(follower, "abc");
    uint64_t round = follower->round;
    uint64_t first = follower->first;
    admit(follower, 'd');
    expect_sent(follower, "d");
    assert_int_equal(follower->first, first + 3);
    refuse(follower, round, first + 1);
    admit(follower, 'e');
    expect_sent(follower, ""); /* After a refusal, the follower pauses before it sends again. */
    replica->now_ms += 50;
    expect_sent(follower, "bcde");
    assert_int_not_equal(follower->round, round);
    /* The leader sends a refusal for each command that was in flight. */
    refuse(follower, round, first + 1);
    replica->now_ms += 50;
    expect_sent(follower, "");

    proposals_drop_client(replica->proposals, &follower->client);
    proposals_free(replica->proposals);
    free(follower);
}

/* ---- a replica that is being removed ----
 * It is one of two voters, so the other voter needs its vote until the new membership is committed. */

#define JOINT 2u /* index of the entry that begins the removal */

static void meet(struct replica_fixture *fixture, uint64_t members_index, bool names_us)
{
    struct replica_hello hello = {.id = OTHER,
                                  .incarnation = OTHER_INCARNATION,
                                  .ensemble_len = ENSEMBLE_ID_BYTES,
                                  .feature_level = FEATURE_LEVEL_MAX,
                                  .members_index = members_index,
                                  .member_count = names_us ? 2 : 1,
                                  .member = {OTHER, 1}};
    assert_ok(replica_peer_hello(fixture->replica, &hello, /* why */ NULL));
    replica_fixture_iteration(fixture);
}

static int setup_leaving(void **state)
{
    (void)replica_fixture_begin(state, (struct replica_settings){.leaving = true});
    meet(*state, JOINT, true /* names us */);
    return 0;
}

#define TEST_LEAVING(name) TEST_WITH(name, setup_leaving, replica_fixture_teardown)

static void receive(struct replica_fixture *fixture, struct raft_message message)
{
    message.from = OTHER;
    message.to = 1;
    assert_ok(replica_peer_raft(fixture->replica, &message));
    replica_fixture_iteration(fixture);
}

#define RECEIVE(...) receive(fixture, (struct raft_message){__VA_ARGS__})

/* Makes this replica the leader: the other voter grants its vote and accepts the first entry of the term. */
static void lead(struct replica_fixture *fixture)
{
    fixture->raft_sent.type = RAFT_MSG_HEARTBEAT;
    for (size_t i = 0; i < 100 && fixture->raft_sent.type != RAFT_MSG_PREVOTE; i++) {
        replica_fixture_pass_time(fixture, 10);
    }
    assert_int_equal(fixture->raft_sent.type, RAFT_MSG_PREVOTE);
    uint64_t term = fixture->raft_sent.term;
    RECEIVE(.type = RAFT_MSG_PREVOTE_ANSWER, .term = term);
    assert_int_equal(fixture->raft_sent.type, RAFT_MSG_VOTE);
    RECEIVE(.type = RAFT_MSG_VOTE_ANSWER, .term = term);
    assert_int_equal(fixture->replica->role, RAFT_LEADER);
    RECEIVE(.type = RAFT_MSG_APPEND_ANSWER, .term = term, .log_index = fixture->last);
}

TEST_LEAVING(a_removed_replica_votes_until_the_members_without_it_are_committed)
{
    struct raft_message append = {
        .type = RAFT_MSG_APPEND, .term = 2, .log_index = JOINT, .log_term = 1, .commit = JOINT};
    receive(fixture, append);
    receive(fixture, append); /* The first append only made the replica read its log. */
    assert_int_equal(fixture->replica->applied_index, JOINT);
    RECEIVE(.type = RAFT_MSG_VOTE, .term = 3, .log_index = JOINT, .log_term = 1, .force = true);
    assert_int_equal(fixture->raft_sent.type, RAFT_MSG_VOTE_ANSWER);
    assert_int_equal(fixture->raft_sent.term, 3);
    assert_false(fixture->raft_sent.reject);
    meet(fixture, JOINT + 2, false /* names us */);
    assert_true(members_has_left(fixture->replica));
}

TEST_LEAVING(a_removed_leader_leaves_when_the_removal_is_committed)
{
    lead(fixture);
    assert_int_equal(fixture->replica->applied_index, JOINT + 1);
    /* The last entry has the members without this replica. */
    assert_int_equal(fixture->last, JOINT + 2);
    /* The replica is deposed before the other voter has that entry. */
    RECEIVE(.type = RAFT_MSG_APPEND_ANSWER, .term = fixture->raft_sent.term + 1, .reject = true);
    assert_int_equal(fixture->replica->role, RAFT_FOLLOWER);
    assert_false(members_has_left(fixture->replica));
    lead(fixture);
    assert_int_equal(fixture->raft_sent.type, RAFT_MSG_TRANSFER);
    replica_fixture_iteration(fixture);
    assert_true(members_has_left(fixture->replica));
}
