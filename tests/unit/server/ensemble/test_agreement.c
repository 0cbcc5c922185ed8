/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the verdict on differing digests, and of the feature level that all members know
 * (docs/internals/consensus.md, "Digests" and "Feature levels").
 *
 * The replica under test is number 1 of an ensemble whose core does not run. The test sets its applied entries and
 * the messages of the others. Its tree is empty, so its own digest is world.own at every index; any other number is a
 * differing digest.
 */
#include "common/base/logging.h"
#include "common/base/version.h"
#include "server/base/state.h"
#include "server/ensemble/agreement.h"
#include "server/replica.h"
#include "tests/lib/asserts.h"
#include "tests/lib/kv_memory.h"
#include "tests/lib/messages.h"

#define OTHER         77u
#define ANOTHER       78u
#define PEERS         4u
#define INCARNATION   100u /* incarnation of replica 1; each further replica has one more */
#define SEND_EVERY_MS 1000u

static struct world {
    uint64_t connected; /* the id of the one connected peer; 0: none */
    struct replica *replica;
    struct omap *rows;
    uint64_t own;      /* the replica's own digest */
    size_t fail_count; /* how often the replica said that it must stop */
    enum err fail_err;
    uint64_t diverged;              /* the entry at which it found its tree wrong; 0: none */
    size_t report_count[PEERS + 1]; /* messages with digests, by replica */
    uint64_t sent_first;            /* first index in the last such message */
    size_t sent_len;
} world;

/* ---- the environment ---- */

static void send_peer(UNUSED void *context, uint64_t replica, const Wire__PeerMessage *message)
{
    assert_int_equal(message->body_case, WIRE__PEER_MESSAGE__BODY_STATE_DIGESTS);
    assert_int_equal(message->state_digests->n_index, message->state_digests->n_digest);
    assert_in_range(replica, 2, PEERS);
    world.report_count[replica]++;
    world.sent_len = message->state_digests->n_index;
    world.sent_first = message->state_digests->index[0];
}

static void dial(UNUSED void *context, UNUSED const struct raft_members *members)
{
}

static bool is_connected(UNUSED void *context, uint64_t replica)
{
    return world.connected == replica;
}

static void failed(UNUSED void *context, enum err err, UNUSED const char *what)
{
    world.fail_count++;
    world.fail_err = err;
}

static void diverged(UNUSED void *context, uint64_t index)
{
    world.diverged = index;
}

/* ---- the fixture ---- */

static void meet_as(uint64_t id, uint64_t incarnation, uint32_t level)
{
    struct replica_hello hello = {.id = id,
                                  .incarnation = incarnation,
                                  .ensemble_len = ENSEMBLE_ID_BYTES,
                                  .feature_level = level};

    assert_ok(replica_peer_hello(world.replica, &hello, /* why */ NULL));
}

static void meet(uint64_t id, uint32_t level)
{
    meet_as(id, INCARNATION + id - 1, level);
}

static struct replica *make_replica(size_t count, size_t voters, uint32_t level)
{
    struct kv kv = kv_memory(world.rows);
    struct replica_env env = {.peer_send = send_peer,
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
static void start(size_t count, size_t voters)
{
    logging_set_level(LOG_LEVEL_ERROR);
    world = (struct world){.rows = omap_new()};
    assert_non_null(world.rows);
    world.replica = make_replica(count, voters, FEATURE_LEVEL_MAX);
    assert_non_null(world.replica);
    world.own = tree_digest(world.replica->tree);
    assert_true(world.own != OTHER && world.own != ANOTHER);
    for (uint64_t id = 2; id <= count; id++) {
        meet(id, FEATURE_LEVEL_MAX);
    }
}

static int teardown(UNUSED void **state)
{
    replica_free(world.replica);
    omap_free(world.rows);
    return 0;
}

FIXTURE(void, NULL, teardown);

static void apply(uint64_t index)
{
    world.replica->applied_index = index;
    agreement_applied(world.replica);
}

/* Like start; the replica then applies the first entry that has a digest. */
static void start_with_digest(size_t count, size_t voters)
{
    start(count, voters);
    apply(DIGEST_EVERY);
}

static enum err report_many(uint64_t id, uint64_t *index, size_t index_count, uint64_t *digest,
                            size_t digest_count)
{
    Wire__StateDigests *digests = WIRE(StateDigests, state_digests, .n_index = index_count,
                                       .index = index, .n_digest = digest_count, .digest = digest);
    return agreement_take_digests(world.replica, peers_find(world.replica->peers, id), digests);
}

static void report_at(uint64_t id, uint64_t index, uint64_t digest)
{
    assert_ok(report_many(id, &index, 1, &digest, 1));
}

/* Reports the digest of the first entry that has one. */
static void report(uint64_t id, uint64_t digest)
{
    report_at(id, DIGEST_EVERY, digest);
}

/* Returns the conclusions of the replica, such as "1 stops; 3 differs; ". Peers that agree are left out. */
static const char *verdict(void)
{
    const char *text = world.fail_count > 0 ? "1 stops; " : "";

    for (unsigned id = 2; id <= PEERS; id++) {
        const struct peer *peer = peers_find(world.replica->peers, id);
        if (peer != NULL && peer->alarm != PEER_AGREES) {
            text = formatted("%s%u %s; ", text, id,
                             peer->alarm == PEER_DIFFERS ? "differs" : "diverged");
        }
    }
    return text;
}

/* ---- digests: the verdict ---- */

TEST_F(a_replica_that_differs_from_the_majority_stops)
{
    start_with_digest(3, 3);
    report(2, OTHER);
    assert_int_equal(world.fail_count, 0); /* One digest against one is no verdict. */
    report(3, OTHER);
    assert_true(world.fail_count > 0);
    assert_int_equal(world.fail_err, ERR_CORRUPT);
    assert_int_equal(world.diverged, DIGEST_EVERY);
}

TEST_F(a_replica_that_reaches_the_entry_after_the_majority_stops_there)
{
    start(3, 3);
    report(2, OTHER);
    report(3, OTHER);
    apply(DIGEST_EVERY - 1);
    assert_int_equal(world.fail_count, 0);
    apply(DIGEST_EVERY);
    assert_true(world.fail_count > 0);
}

TEST_F(replicas_that_agree_raise_no_alarm)
{
    start(3, 3);
    report(2, world.own);
    apply(DIGEST_EVERY);
    report(3, world.own);
    assert_string_equal(verdict(), "");
}

TEST_F(digests_of_different_entries_are_not_compared)
{
    start_with_digest(3, 3);
    report_at(2, 2u * DIGEST_EVERY, OTHER);
    report_at(3, 3u * DIGEST_EVERY, OTHER);
    /* This index has the same slot in the ring as the replica's own. */
    report_at(2, (uint64_t)(DIGEST_NOTES + 1) * DIGEST_EVERY, OTHER);
    report_at(3, (uint64_t)(DIGEST_NOTES + 1) * DIGEST_EVERY, OTHER);
    assert_string_equal(verdict(), "");
}

TEST_F(neither_of_two_differing_replicas_stops)
{
    start_with_digest(2, 2);
    report(2, OTHER);
    assert_string_equal(verdict(), "2 differs; ");
}

TEST_F(none_of_three_differing_replicas_stops)
{
    start_with_digest(3, 3);
    report(2, OTHER);
    report(3, ANOTHER);
    assert_string_equal(verdict(), "2 differs; 3 differs; ");
}

TEST_F(two_of_four_replicas_are_no_majority)
{
    start_with_digest(4, 4);
    report(2, OTHER);
    report(3, OTHER);
    assert_int_equal(world.fail_count, 0);
    report(4, OTHER);
    assert_true(world.fail_count > 0);
}

TEST_F(the_differing_replica_is_named_when_it_reports_last)
{
    start_with_digest(3, 3);
    report(3, world.own);
    report(2, OTHER);
    assert_string_equal(verdict(), "2 diverged; ");
}

/* No verdict is possible before the third replica reports; after that the verdict must come. */
TEST_F(the_differing_replica_is_named_when_it_reports_first)
{
    start_with_digest(3, 3);
    report(2, OTHER);
    assert_string_equal(verdict(), "2 differs; ");
    report(3, world.own);
    assert_string_equal(verdict(), "2 diverged; ");
}

TEST_F(a_learner_that_differs_makes_no_majority)
{
    start_with_digest(4, 2);
    report(3, OTHER);
    report(4, OTHER);
    assert_int_equal(world.fail_count, 0);
    report(2, world.own);
    assert_string_equal(verdict(), "3 diverged; 4 diverged; ");
}

TEST_F(the_digest_of_a_replica_that_is_no_member_is_ignored)
{
    start_with_digest(3, 3);
    meet_as(2, 999, FEATURE_LEVEL_MAX);
    meet_as(3, 998, FEATURE_LEVEL_MAX);
    report(2, OTHER);
    report(3, OTHER);
    assert_int_equal(world.fail_count, 0);
}

/* A digest belongs to the incarnation that reported it. */
TEST_F(digests_of_an_earlier_incarnation_are_forgotten)
{
    start_with_digest(3, 3);
    report(2, OTHER);
    meet_as(2, 999, FEATURE_LEVEL_MAX);
    assert_string_equal(verdict(), "");
    report(3, OTHER);
    assert_int_equal(world.fail_count, 0);
}

TEST_F(a_reconnect_keeps_the_reported_digests)
{
    start_with_digest(3, 3);
    report(2, OTHER);
    meet(2, FEATURE_LEVEL_MAX);
    report(3, OTHER);
    assert_true(world.fail_count > 0);
}

TEST_F(impossible_digests_are_malformed)
{
    uint64_t index[DIGEST_NOTES + 1];
    uint64_t digest[DIGEST_NOTES + 1];

    start(3, 3);
    for (size_t i = 0; i < DIGEST_NOTES + 1; i++) {
        index[i] = (i + 1) * DIGEST_EVERY;
        digest[i] = world.own;
    }
    assert_ok(report_many(2, index, DIGEST_NOTES, digest, DIGEST_NOTES));
    assert_int_equal(report_many(2, index, DIGEST_NOTES + 1, digest, DIGEST_NOTES + 1),
                     ERR_MALFORMED);
    assert_int_equal(report_many(2, index, 2, digest, 1), ERR_MALFORMED);
    index[0] = DIGEST_EVERY + 1;
    assert_int_equal(report_many(2, index, 1, digest, 1), ERR_MALFORMED);
}

/* Index 0 marks an empty slot in the ring of digests. If a report for index 0 were accepted, it would differ from the
 * empty slot and look like a divergence. */
TEST_F(a_digest_of_entry_0_is_malformed_and_no_verdict)
{
    uint64_t index = 0;
    uint64_t digest = OTHER;

    start(3, 3);
    assert_int_equal(report_many(2, &index, 1, &digest, 1), ERR_MALFORMED);
    assert_int_equal(report_many(3, &index, 1, &digest, 1), ERR_MALFORMED);
    assert_string_equal(verdict(), "");
}

/* ---- digests: the receivers ---- */

static void raise_tree(uint32_t level)
{
    struct buffer bytes = {0};
    struct tree_entry entry = {.index = 1, .term = 1, .time_ns = 1, .command = true};
    struct tree_result result;

    Wire__Command *command = WIRE(Command, command,
                                  .op = OP(FEATURE_LEVEL, feature_level,
                                           WIRE(FeatureLevelOp, feature_level_op, .level = level)));
    assert_ok(wire_pack(&command->base, &bytes));
    entry.data = bytes.data;
    entry.len = bytes.len;
    assert_true(tree_apply(world.replica->tree, &entry, &result));
    assert_ok(result.err);
    buffer_done(&bytes);
}

static void pass(uint64_t ms)
{
    world.replica->now_ms += ms;
    agreement_iteration(world.replica);
}

TEST_F(a_digest_is_sent_once_to_each_other_replica)
{
    start_with_digest(3, 3);
    pass(SEND_EVERY_MS);
    pass(SEND_EVERY_MS);
    assert_int_equal(world.report_count[2], 1);
    assert_int_equal(world.report_count[3], 1);
    apply(2u * DIGEST_EVERY);
    pass(SEND_EVERY_MS - 1);
    assert_int_equal(world.report_count[2], 1);
    pass(1);
    assert_int_equal(world.report_count[2], 2);
    assert_int_equal(world.sent_len, 1);
    assert_int_equal(world.sent_first, 2u * DIGEST_EVERY);
}

/* ---- levels ---- */

/* Starts as a later release would, so that there is a level between the floor and the highest one. */
static void start_with_newer_level(size_t count, size_t voters)
{
    start(count, voters);
    world.replica->options.feature_level = FEATURE_LEVEL_MAX + 1;
    for (uint64_t id = 2; id <= count; id++) {
        meet(id, FEATURE_LEVEL_MAX + 1);
    }
}

TEST_F(the_common_level_is_the_lowest_level_of_any_member)
{
    start_with_newer_level(3, 3);
    assert_int_equal(agreement_common_level(world.replica), FEATURE_LEVEL_MAX + 1);
    meet(2, FEATURE_LEVEL_MIN);
    assert_int_equal(agreement_common_level(world.replica), FEATURE_LEVEL_MIN);
    meet(2, FEATURE_LEVEL_MAX + 5);
    assert_int_equal(agreement_common_level(world.replica), FEATURE_LEVEL_MAX + 1);
    world.replica->options.feature_level = FEATURE_LEVEL_MIN; /* Held back by its configuration. */
    assert_int_equal(agreement_common_level(world.replica), FEATURE_LEVEL_MIN);
}

TEST_F(a_replica_below_the_floor_is_refused_and_told_to_upgrade)
{
    static const uint32_t levels[] = {0, FEATURE_LEVEL_MIN - 1};

    start(3, 3);
    for (size_t i = 0; i < COUNT(levels); i++) {
        const struct replica_hello hello = {.id = 3,
                                            .incarnation = INCARNATION + 2,
                                            .ensemble_len = ENSEMBLE_ID_BYTES,
                                            .feature_level = levels[i]};
        const char *why = NULL;
        assert_int_equal(replica_peer_hello(world.replica, &hello, &why), ERR_STRANGER);
        assert_contains(why, "older than " QUORUMFS_RELEASE_MIN);
    }
}

TEST_F(a_learner_holds_the_level_back_too)
{
    start_with_newer_level(4, 3);
    meet(4, FEATURE_LEVEL_MIN);
    assert_int_equal(agreement_common_level(world.replica), FEATURE_LEVEL_MIN);
}

TEST_F(a_member_that_has_never_connected_holds_the_level_back)
{
    start(3, 3);
    peers_find(world.replica->peers, 3)->known = false;
    assert_int_equal(agreement_common_level(world.replica), 0);
}

TEST_F(a_stranger_under_the_id_of_a_member_does_not_speak_for_it)
{
    start(3, 3);
    meet_as(3, 999, FEATURE_LEVEL_MAX);
    assert_int_equal(agreement_common_level(world.replica), 0);
}

/* A host with a copied configuration, for example, would otherwise push the member out. */
TEST_F(a_second_connection_does_not_replace_a_connected_member)
{
    const struct replica_hello hello = {
        .id = 3, .incarnation = 999, .feature_level = FEATURE_LEVEL_MAX};
    const char *why = NULL;

    start(3, 3);
    world.connected = 3;
    assert_int_equal(replica_peer_hello(world.replica, &hello, &why), ERR_STRANGER);
    assert_contains(why, "a replica with this id is already running");
    assert_int_equal(agreement_common_level(world.replica), FEATURE_LEVEL_MAX);
    world.connected = 0;
    assert_ok(replica_peer_hello(world.replica, &hello, &why));
}

TEST_F(a_replica_that_does_not_know_the_level_of_its_tree_does_not_start)
{
    struct log_state log_state = {.first_index = 1, .last_index = 1, .last_term = 1};

    start(3, 3);
    raise_tree(FEATURE_FILES);
    assert_true(agreement_knows_level(world.replica));
    replica_free(world.replica);
    world.replica = make_replica(3, 3, FEATURE_BASE);
    assert_non_null(world.replica);
    assert_int_equal(replica_start(world.replica, &log_state, 0), ERR_UNSUPPORTED);
}
