/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of forwarding commands to a leader that has no room for all of them: they stay in order. Clients learn which
 * replica leads.
 */
#include "common/version.h"
#include "server/base/state.h"
#include "server/clients/proposal.h"
#include "server/ensemble/members.h"
#include "server/native/native.h"
#include "server/replica.h"
#include "tests/lib/replica_fixture.h"
#include "tests/lib/test.h"

#define OTHER 2u /* the other replica's id */

/* ---- the leader ---- */

static int begin(void **state)
{
    return replica_fixture_begin(state, (struct replica_settings){.feature_level = FEATURE_BASE});
}

FIXTURE(struct replica_fixture, begin, replica_fixture_teardown);

/* The other replica is no member, but this module does not check that. */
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
        WIRE(PeerMessage, peer_message, .body_case = WIRE__PEER_MESSAGE__BODY_FORWARD,
             .forward = WIRE(Forward, forward, .round = round, .first = first, .commands = commands,
                             .n_commands = count));
    replica->peers->peer[0].id = OTHER;
    replica->peers->count = 1;
    assert_int_equal(replica_peer_message(replica, OTHER, message), ERR_OK);
    replica->peers->count = 0;
    free(command);
    replica_fixture_turn(fixture);
}

TEST_F(a_full_leader_takes_no_command_after_one_that_it_refused)
{
    size_t count = UNCOMMITTED_BYTES_MAX / MIB + 1;
    uint64_t before = fixture->last;
    fixture->holding = true; /* Nothing becomes durable. */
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
    fixture->holding = false;
}

static uint64_t told_leader;
static size_t report_count;

static void note_pong(struct replica_fixture *fixture, const struct client_conn *conn,
                      const Wire__ToClient *message)
{
    (void)fixture;
    (void)conn;
    if (message->body_case == WIRE__TO_CLIENT__BODY_PONG) {
        told_leader = message->pong->leader;
        report_count++;
    }
}

static void set_leader(struct replica_fixture *fixture, uint64_t leader)
{
    fixture->replica->leader = leader;
    native_leader_changed(fixture->replica);
}

TEST_F(clients_are_told_once_that_there_is_no_leader_or_one_again)
{
    replica_fixture_connect(fixture, &fixture->conn[0]);
    report_count = 0;
    fixture->told = note_pong;
    set_leader(fixture, OTHER);
    assert_int_equal(report_count, 0);
    set_leader(fixture, 0);
    set_leader(fixture, 0);
    assert_int_equal(report_count, 1);
    assert_int_equal(told_leader, 0);
    set_leader(fixture, OTHER);
    assert_int_equal(report_count, 2);
    assert_int_equal(told_leader, OTHER);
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

static bool is_there(void *context, uint64_t replica)
{
    (void)context;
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
    assert_int_equal(proposals_add(follower->replica.proposals, &proposal), ERR_OK);
    raft_entry_unref(proposal.entry);
}

static void expect_sent(struct follower *follower, const char *letters)
{
    memset(follower->sent, 0, sizeof follower->sent);
    (void)proposals_turn(&follower->replica);
    assert_string_equal(follower->sent, letters);
}

static void refuse(struct follower *follower, uint64_t round, uint64_t first)
{
    Wire__PeerMessage *message = WIRE(
        PeerMessage, peer_message, .body_case = WIRE__PEER_MESSAGE__BODY_FORWARD_REFUSED,
        .forward_refused = WIRE(ForwardRefused, forward_refused, .round = round, .first = first));
    assert_int_equal(replica_peer_message(&follower->replica, OTHER, message), ERR_OK);
}

TEST(a_follower_offers_the_refused_command_and_all_later_ones_again)
{
    struct follower *follower = calloc(1, sizeof *follower);
    assert_non_null(follower);
    struct replica *replica = &follower->replica;
    replica->env = (struct replica_env){.context = follower,
                                        .peer_send = note_forward,
                                        .peer_is_connected = is_there,
                                        .peer_has_room = is_there};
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
    expect_sent(follower, ""); /* The leader needs a moment. */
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
