/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the verdict on differing digests, and of the feature level that all members know (docs/consensus.md,
 * "Digests" and "Feature levels").
 *
 * The replica under test is number 1 of an ensemble whose core does not run. The test sets its applied entries and
 * the messages of the others. Its tree is empty, so its own digest is OWN at every index; any other number is a
 * differing digest.
 */
#include "common/logging.h"
#include "common/version.h"
#include "server/base/state.h"
#include "server/ensemble/agreement.h"
#include "server/replica.h"
#include "tests/lib/kv_memory.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"

#define OTHER        77u
#define ANOTHER      78u
#define PEERS        4u
#define INCARNATION  100u /* incarnation of replica 1; each further replica has one more */
#define TIME_TO_TELL 1000u

struct fixture {
    uint64_t connected; /* the id of the one connected peer; 0: none */
    struct replica *replica;
    struct omap *rows;
    uint64_t own;      /* the replica's own digest */
    size_t fail_count; /* how often the replica said that it must stop */
    enum err fail_err;
    uint64_t diverged;              /* the entry at which it found its tree wrong; 0: none */
    size_t report_count[PEERS + 1]; /* messages with digests, by replica */
    uint64_t told_first;            /* first index in the last such message */
    size_t told_len;
    uint64_t now_ms;
};

/* ---- the environment ---- */

static void send_peer(void *context, uint64_t replica, const Wire__PeerMessage *message)
{
    struct fixture *fixture = context;

    assert_int_equal(message->body_case, WIRE__PEER_MESSAGE__BODY_STATE_DIGESTS);
    assert_int_equal(message->state_digests->n_index, message->state_digests->n_digest);
    assert_in_range(replica, 2, PEERS);
    fixture->report_count[replica]++;
    fixture->told_len = message->state_digests->n_index;
    fixture->told_first = message->state_digests->index[0];
}

static void dial(void *context, const struct raft_members *members)
{
    (void)context;
    (void)members;
}

static bool is_connected(void *context, uint64_t replica)
{
    return ((const struct fixture *)context)->connected == replica;
}

static void failed(void *context, enum err err, const char *what)
{
    struct fixture *fixture = context;

    (void)what;
    fixture->fail_count++;
    fixture->fail_err = err;
}

static void diverged(void *context, uint64_t index)
{
    ((struct fixture *)context)->diverged = index;
}

/* ---- the fixture ---- */

static void meet_as(struct fixture *fixture, uint64_t id, uint64_t incarnation, uint32_t level)
{
    struct replica_hello hello = {
        .id = id,
        .incarnation = incarnation,
        .ensemble_len = ENSEMBLE_ID_BYTES,
        .feature_level = level,
    };

    assert_int_equal(replica_peer_hello(fixture->replica, &hello, /* why */ NULL), ERR_OK);
}

static void meet(struct fixture *fixture, uint64_t id, uint32_t level)
{
    meet_as(fixture, id, INCARNATION + id - 1, level);
}

static struct replica *make_replica(struct fixture *fixture, size_t count, size_t voters,
                                    uint32_t level)
{
    struct kv kv = kv_memory(fixture->rows);
    struct replica_env env = {.context = fixture,
                              .peer_send = send_peer,
                              .peer_is_connected = is_connected,
                              .members = dial,
                              .diverged = diverged,
                              .fail = failed};
    struct replica_options options = {
        .identity = {.id = 1, .incarnation = INCARNATION, .formed = true},
        .feature_level = level,
    };

    for (size_t i = 0; i < count; i++) {
        options.identity.founders.member[options.identity.founders.count++] =
            (struct raft_member){.id = i + 1, .incarnation = INCARNATION + i, .voter = i < voters};
    }
    options.configured = options.identity.founders;
    return replica_new(&options, &env, &kv, 0);
}

/* Makes `count` members, of which the first `voters` vote. All have met and know all feature levels. */
static void start(struct fixture *fixture, size_t count, size_t voters)
{
    logging_set_level(LOG_LEVEL_ERROR);
    fixture->rows = omap_new();
    assert_non_null(fixture->rows);
    fixture->replica = make_replica(fixture, count, voters, FEATURE_LEVEL_MAX);
    assert_non_null(fixture->replica);
    fixture->own = tree_digest(fixture->replica->tree);
    assert_true(fixture->own != OTHER && fixture->own != ANOTHER);
    for (uint64_t id = 2; id <= count; id++) {
        meet(fixture, id, FEATURE_LEVEL_MAX);
    }
}

static int setup(void **state)
{
    *state = calloc(1, sizeof(struct fixture));
    return *state != NULL ? 0 : -1;
}

static int teardown(void **state)
{
    struct fixture *fixture = *state;

    replica_free(fixture->replica);
    omap_free(fixture->rows);
    free(fixture);
    return 0;
}

FIXTURE(struct fixture, setup, teardown);

static void apply(struct fixture *fixture, uint64_t index)
{
    fixture->replica->applied_index = index;
    agreement_applied(fixture->replica);
}

static enum err tell_many(struct fixture *fixture, uint64_t id, uint64_t *index, size_t index_count,
                          uint64_t *digest, size_t digest_count)
{
    Wire__StateDigests *digests = WIRE(StateDigests, state_digests, .n_index = index_count,
                                       .index = index, .n_digest = digest_count, .digest = digest);
    return agreement_take_digests(fixture->replica, peers_find(fixture->replica->peers, id),
                                  digests);
}

static void tell(struct fixture *fixture, uint64_t id, uint64_t index, uint64_t digest)
{
    assert_int_equal(tell_many(fixture, id, &index, 1, &digest, 1), ERR_OK);
}

static enum peer_alarm alarm_of(struct fixture *fixture, uint64_t id)
{
    return peers_find(fixture->replica->peers, id)->alarm;
}

/* ---- digests: the verdict ---- */

TEST_F(a_replica_that_differs_from_the_majority_stops)
{
    start(fixture, 3, 3);

    apply(fixture, DIGEST_EVERY);
    tell(fixture, 2, DIGEST_EVERY, OTHER);
    assert_int_equal(fixture->fail_count, 0); /* One digest against one is no verdict. */
    tell(fixture, 3, DIGEST_EVERY, OTHER);
    assert_true(fixture->fail_count > 0);
    assert_int_equal(fixture->fail_err, ERR_CORRUPT);
    assert_int_equal(fixture->diverged, DIGEST_EVERY);
}

TEST_F(a_replica_that_reaches_the_entry_after_the_majority_stops_there)
{
    start(fixture, 3, 3);

    tell(fixture, 2, DIGEST_EVERY, OTHER);
    tell(fixture, 3, DIGEST_EVERY, OTHER);
    apply(fixture, DIGEST_EVERY - 1);
    assert_int_equal(fixture->fail_count, 0);
    apply(fixture, DIGEST_EVERY);
    assert_true(fixture->fail_count > 0);
}

TEST_F(replicas_that_agree_say_nothing)
{
    start(fixture, 3, 3);

    tell(fixture, 2, DIGEST_EVERY, fixture->own);
    apply(fixture, DIGEST_EVERY);
    tell(fixture, 3, DIGEST_EVERY, fixture->own);
    assert_int_equal(fixture->fail_count, 0);
    assert_int_equal(alarm_of(fixture, 2), PEER_AGREES);
    assert_int_equal(alarm_of(fixture, 3), PEER_AGREES);
}

TEST_F(digests_of_different_entries_are_not_compared)
{
    start(fixture, 3, 3);

    apply(fixture, DIGEST_EVERY);
    tell(fixture, 2, 2u * DIGEST_EVERY, OTHER);
    tell(fixture, 3, 3u * DIGEST_EVERY, OTHER);
    /* This index has the same slot in the ring as the replica's own. */
    tell(fixture, 2, (uint64_t)(DIGEST_NOTES + 1) * DIGEST_EVERY, OTHER);
    tell(fixture, 3, (uint64_t)(DIGEST_NOTES + 1) * DIGEST_EVERY, OTHER);
    assert_int_equal(fixture->fail_count, 0);
    assert_int_equal(alarm_of(fixture, 2), PEER_AGREES);
}

TEST_F(neither_of_two_differing_replicas_stops)
{
    start(fixture, 2, 2);

    apply(fixture, DIGEST_EVERY);
    tell(fixture, 2, DIGEST_EVERY, OTHER);
    assert_int_equal(fixture->fail_count, 0);
    assert_int_equal(alarm_of(fixture, 2), PEER_DIFFERS);
}

TEST_F(none_of_three_differing_replicas_stops)
{
    start(fixture, 3, 3);

    apply(fixture, DIGEST_EVERY);
    tell(fixture, 2, DIGEST_EVERY, OTHER);
    tell(fixture, 3, DIGEST_EVERY, ANOTHER);
    assert_int_equal(fixture->fail_count, 0);
    assert_int_equal(alarm_of(fixture, 2), PEER_DIFFERS);
    assert_int_equal(alarm_of(fixture, 3), PEER_DIFFERS);
}

TEST_F(two_of_four_replicas_are_no_majority)
{
    start(fixture, 4, 4);

    apply(fixture, DIGEST_EVERY);
    tell(fixture, 2, DIGEST_EVERY, OTHER);
    tell(fixture, 3, DIGEST_EVERY, OTHER);
    assert_int_equal(fixture->fail_count, 0);
    tell(fixture, 4, DIGEST_EVERY, OTHER);
    assert_true(fixture->fail_count > 0);
}

TEST_F(the_differing_replica_is_named_when_it_reports_last)
{
    start(fixture, 3, 3);

    apply(fixture, DIGEST_EVERY);
    tell(fixture, 3, DIGEST_EVERY, fixture->own);
    tell(fixture, 2, DIGEST_EVERY, OTHER);
    assert_int_equal(alarm_of(fixture, 2), PEER_DIVERGED);
    assert_int_equal(alarm_of(fixture, 3), PEER_AGREES);
    assert_int_equal(fixture->fail_count, 0);
}

/* No verdict is possible before the third replica reports; after that the verdict must come. */
TEST_F(the_differing_replica_is_named_when_it_reports_first)
{
    start(fixture, 3, 3);

    apply(fixture, DIGEST_EVERY);
    tell(fixture, 2, DIGEST_EVERY, OTHER);
    assert_int_equal(alarm_of(fixture, 2), PEER_DIFFERS);
    tell(fixture, 3, DIGEST_EVERY, fixture->own);
    assert_int_equal(alarm_of(fixture, 2), PEER_DIVERGED);
    assert_int_equal(fixture->fail_count, 0);
}

TEST_F(a_learner_that_differs_makes_no_majority)
{
    start(fixture, 4, 2);

    apply(fixture, DIGEST_EVERY);
    tell(fixture, 3, DIGEST_EVERY, OTHER);
    tell(fixture, 4, DIGEST_EVERY, OTHER);
    assert_int_equal(fixture->fail_count, 0);
    tell(fixture, 2, DIGEST_EVERY, fixture->own);
    assert_int_equal(alarm_of(fixture, 3), PEER_DIVERGED);
    assert_int_equal(alarm_of(fixture, 4), PEER_DIVERGED);
}

TEST_F(the_digest_of_a_replica_that_is_no_member_is_ignored)
{
    start(fixture, 3, 3);

    apply(fixture, DIGEST_EVERY);
    meet_as(fixture, 2, 999, FEATURE_LEVEL_MAX);
    meet_as(fixture, 3, 998, FEATURE_LEVEL_MAX);
    tell(fixture, 2, DIGEST_EVERY, OTHER);
    tell(fixture, 3, DIGEST_EVERY, OTHER);
    assert_int_equal(fixture->fail_count, 0);
}

/* A digest belongs to the incarnation that reported it. */
TEST_F(digests_of_an_earlier_incarnation_are_forgotten)
{
    start(fixture, 3, 3);

    apply(fixture, DIGEST_EVERY);
    tell(fixture, 2, DIGEST_EVERY, OTHER);
    meet_as(fixture, 2, 999, FEATURE_LEVEL_MAX);
    assert_int_equal(alarm_of(fixture, 2), PEER_AGREES);
    tell(fixture, 3, DIGEST_EVERY, OTHER);
    assert_int_equal(fixture->fail_count, 0);
}

TEST_F(a_reconnect_keeps_the_reported_digests)
{
    start(fixture, 3, 3);

    apply(fixture, DIGEST_EVERY);
    tell(fixture, 2, DIGEST_EVERY, OTHER);
    meet(fixture, 2, FEATURE_LEVEL_MAX);
    tell(fixture, 3, DIGEST_EVERY, OTHER);
    assert_true(fixture->fail_count > 0);
}

TEST_F(impossible_digests_are_malformed)
{
    start(fixture, 3, 3);
    uint64_t index[DIGEST_NOTES + 1];
    uint64_t digest[DIGEST_NOTES + 1];

    for (size_t i = 0; i < DIGEST_NOTES + 1; i++) {
        index[i] = (i + 1) * DIGEST_EVERY;
        digest[i] = fixture->own;
    }
    assert_int_equal(tell_many(fixture, 2, index, DIGEST_NOTES, digest, DIGEST_NOTES), ERR_OK);
    assert_int_equal(tell_many(fixture, 2, index, DIGEST_NOTES + 1, digest, DIGEST_NOTES + 1),
                     ERR_MALFORMED);
    assert_int_equal(tell_many(fixture, 2, index, 2, digest, 1), ERR_MALFORMED);
    index[0] = DIGEST_EVERY + 1;
    assert_int_equal(tell_many(fixture, 2, index, 1, digest, 1), ERR_MALFORMED);
}

/* Index 0 marks an empty slot of the ring: a reported digest for it would differ from our empty one. */
TEST_F(a_digest_of_entry_0_is_malformed_and_no_verdict)
{
    start(fixture, 3, 3);
    uint64_t index = 0;
    uint64_t digest = OTHER;

    assert_int_equal(tell_many(fixture, 2, &index, 1, &digest, 1), ERR_MALFORMED);
    assert_int_equal(tell_many(fixture, 3, &index, 1, &digest, 1), ERR_MALFORMED);
    assert_int_equal(fixture->fail_count, 0);
    assert_int_equal(alarm_of(fixture, 2), PEER_AGREES);
}

/* ---- digests: the receivers ---- */

static void raise_tree(struct fixture *fixture, uint32_t level)
{
    struct buffer bytes = {0};
    struct tree_entry entry = {.index = 1, .term = 1, .time_ns = 1, .command = true};
    struct tree_result result;

    Wire__Command *command = WIRE(Command, command,
                                  .op = OP(FEATURE_LEVEL, feature_level,
                                           WIRE(FeatureLevelOp, feature_level_op, .level = level)));
    assert_int_equal(wire_pack(&command->base, &bytes), ERR_OK);
    entry.data = bytes.data;
    entry.len = bytes.len;
    assert_true(tree_apply(fixture->replica->tree, &entry, &result));
    assert_int_equal(result.err, ERR_OK);
    buffer_done(&bytes);
}

static void pass(struct fixture *fixture, uint64_t ms)
{
    fixture->now_ms += ms;
    fixture->replica->now_ms = fixture->now_ms;
    agreement_turn(fixture->replica);
}

TEST_F(a_digest_is_sent_once_to_each_other_replica)
{
    start(fixture, 3, 3);

    apply(fixture, DIGEST_EVERY);
    pass(fixture, TIME_TO_TELL);
    pass(fixture, TIME_TO_TELL);
    assert_int_equal(fixture->report_count[2], 1);
    assert_int_equal(fixture->report_count[3], 1);
    apply(fixture, 2u * DIGEST_EVERY);
    pass(fixture, TIME_TO_TELL - 1);
    assert_int_equal(fixture->report_count[2], 1);
    pass(fixture, 1);
    assert_int_equal(fixture->report_count[2], 2);
    assert_int_equal(fixture->told_len, 1);
    assert_int_equal(fixture->told_first, 2u * DIGEST_EVERY);
}

/* ---- levels ---- */

TEST_F(the_common_level_is_the_lowest_level_of_any_member)
{
    start(fixture, 3, 3);

    assert_int_equal(agreement_common_level(fixture->replica), FEATURE_LEVEL_MAX);
    meet(fixture, 2, FEATURE_BASE);
    assert_int_equal(agreement_common_level(fixture->replica), FEATURE_BASE);
    meet(fixture, 2, FEATURE_LEVEL_MAX + 5); /* A level of a future release. */
    assert_int_equal(agreement_common_level(fixture->replica), FEATURE_LEVEL_MAX);
    fixture->replica->options.feature_level = FEATURE_BASE; /* Held back by its configuration. */
    assert_int_equal(agreement_common_level(fixture->replica), FEATURE_BASE);
}

TEST_F(a_replica_that_reports_no_level_knows_only_the_first)
{
    start(fixture, 3, 3);

    meet(fixture, 3, 0);
    assert_true(agreement_common_level(fixture->replica) <= FEATURE_BASE);
}

TEST_F(a_learner_holds_the_level_back_too)
{
    start(fixture, 4, 3);

    meet(fixture, 4, FEATURE_BASE);
    assert_int_equal(agreement_common_level(fixture->replica), FEATURE_BASE);
}

TEST_F(a_member_that_has_never_connected_holds_the_level_back)
{
    start(fixture, 3, 3);

    peers_find(fixture->replica->peers, 3)->known = false;
    assert_int_equal(agreement_common_level(fixture->replica), 0);
}

TEST_F(a_stranger_under_the_id_of_a_member_does_not_speak_for_it)
{
    start(fixture, 3, 3);

    meet_as(fixture, 3, 999, FEATURE_LEVEL_MAX);
    assert_int_equal(agreement_common_level(fixture->replica), 0);
}

/* A host with a copied configuration, for example, would otherwise push the member out. */
TEST_F(a_second_connection_does_not_replace_a_connected_member)
{
    start(fixture, 3, 3);
    const struct replica_hello hello = {.id = 3, .incarnation = 999};
    const char *why = NULL;

    fixture->connected = 3;
    assert_int_equal(replica_peer_hello(fixture->replica, &hello, &why), ERR_STRANGER);
    assert_non_null(strstr(why, "a replica with this id is already running"));
    assert_int_equal(agreement_common_level(fixture->replica), FEATURE_LEVEL_MAX);
    fixture->connected = 0;
    assert_int_equal(replica_peer_hello(fixture->replica, &hello, &why), ERR_OK);
}

TEST_F(a_replica_that_does_not_know_the_level_of_its_tree_does_not_start)
{
    start(fixture, 3, 3);
    struct log_state log_state = {.first_index = 1, .last_index = 1, .last_term = 1};

    raise_tree(fixture, FEATURE_FILES);
    assert_true(agreement_knows_level(fixture->replica));
    replica_free(fixture->replica);
    logging_set_level(LOG_LEVEL_ERROR);
    fixture->replica = make_replica(fixture, 3, 3, FEATURE_BASE);
    assert_non_null(fixture->replica);
    assert_int_equal(replica_start(fixture->replica, &log_state, 0), ERR_UNSUPPORTED);
}
