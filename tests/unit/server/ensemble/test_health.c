/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the health summary with reports that replicas of this release do not send, and over long times.
 * The replica under test is number 1 of five; its core does not run, and the test says that member 2 leads.
 */
#include "common/base/logging.h"
#include "common/base/text.h"
#include "server/ensemble/health.h"
#include "server/ensemble/reports.h"
#include "server/ensemble/space.h"
#include "server/replica.h"
#include "tests/lib/asserts.h"
#include "tests/lib/kv_memory.h"

#define VOTERS   5u
#define BEGIN_MS 1000u
#define BEGIN_S  INT64_C(1798011960) /* 2026-12-23 07:46:00 UTC */
#define GIB      (UINT64_C(1024) * MIB)

static struct world {
    struct omap *rows;
    struct replica *replica;
    bool is_unreachable[VOTERS + 1];
    struct health health;
} world;

static void send_peer(UNUSED void *context, uint64_t replica, const Wire__PeerMessage *message)
{
    assert_in_range(replica, 2, VOTERS);
    assert_int_equal(message->body_case, WIRE__PEER_MESSAGE__BODY_REPORT);
}

static void dial(UNUSED void *context, UNUSED const struct raft_members *members)
{
}

static bool is_connected(UNUSED void *context, uint64_t replica)
{
    return !world.is_unreachable[replica];
}

static void disk_use(UNUSED void *context, struct disk_use *out)
{
    *out = (struct disk_use){.total = 100 * GIB, .free = 50 * GIB, .usable = 50 * GIB};
}

static enum err report(uint64_t from, Wire__Report *body)
{
    return replica_peer_message(world.replica, from, WIRE_TO_PEER(REPORT, .report = body));
}

static void report_disk(uint64_t from, uint64_t total_bytes, uint64_t free_bytes)
{
    Wire__Report *body = WIRE(Report, report, .version = wire_bytes("1.0", 3),
                              .disk_bytes = total_bytes, .disk_free_bytes = free_bytes);
    assert_ok(report(from, body));
}

/* Runs an iteration this many seconds after the start, with a report from the leader. */
static void iteration_at(uint64_t seconds)
{
    (void)replica_iteration(world.replica, BEGIN_MS + seconds * 1000,
                            (BEGIN_S + (int64_t)seconds) * 1000000000);
    report_disk(2, GIB, GIB);
}

static const char *summary(void)
{
    health_evaluate(world.replica, &world.health);
    return world.health.summary;
}

static void begin(bool is_formed)
{
    struct replica_env env = {.peer_send = send_peer,
                              .peer_is_connected = is_connected,
                              .members = dial,
                              .disk_use = disk_use};
    struct replica_options options = {.identity = {.id = 1, .formed = is_formed}};

    logging_set_level(LOG_LEVEL_ERROR);
    for (uint64_t id = 1; id <= VOTERS; id++) {
        struct raft_member *member = &options.configured.member[options.configured.count++];
        *member = (struct raft_member){.id = id, .voter = true};
        (void)snprintf(member->address, sizeof member->address, "host%u:%u", (unsigned)id,
                       id == VOTERS ? 3888u : 2888u);
    }
    options.identity.founders = options.configured;
    world = (struct world){.rows = omap_new()};
    struct kv kv = kv_memory(world.rows);
    world.replica = replica_new(&options, &env, &kv, BEGIN_MS);
    assert_non_null(world.replica);
    world.replica->leader = is_formed ? 2 : 0;
    world.replica->serving = is_formed;
    iteration_at(0);
}

static int teardown(UNUSED void **state)
{
    replica_free(world.replica);
    omap_free(world.rows);
    return 0;
}

static int setup(UNUSED void **state)
{
    begin(/* is_formed */ true);
    return 0;
}

FIXTURE(void, setup, teardown);

TEST_F(a_member_of_an_older_release_has_no_figures_and_may_be_silent)
{
    iteration_at(60);
    assert_string_equal(summary(), "works");
    assert_null(world.health.member[2].version);
    assert_false(world.health.member[2].has_clock);
    assert_ok(report(3, WIRE(Report, report, .low = true)));
    assert_string_equal(summary(), "at risk: the disk of member 3 is nearly full");
}

TEST_F(two_addresses_that_keep_displacing_each_other_are_a_risk_but_moves_are_not)
{
    for (uint64_t seconds = 0; seconds <= 60; seconds += 20) {
        iteration_at(seconds);
        replica_peer_displaced(world.replica, 3, "a", "b");
        replica_peer_displaced(world.replica, 3, "b", "a");
        assert_string_equal(summary(), "works");
    }
    replica_peer_displaced(world.replica, 3, "a", "b");
    assert_contains(summary(), "at risk: two machines act as member 3, at a and b");
    iteration_at(70);
    assert_string_equal(summary(), "works");
}

TEST_F(a_replica_learns_of_its_own_clone_from_a_recent_report)
{
    assert_ok(report(
        3, WIRE(Report, report, .cloned_member = 1, .clone_addresses = wire_text("a and b"))));
    assert_contains(summary(), "at risk: two machines act as member 1, at a and b");
    iteration_at(10);
    assert_string_equal(summary(), "works");
}

TEST_F(a_certificate_is_a_risk_before_it_begins_and_from_30_days_before_its_end)
{
    const uint32_t day_s = 86400;
    Wire__Report *dates =
        WIRE(Report, report, .certificates_from_s = BEGIN_S + 60,
             .certificates_until_s = BEGIN_S + 31 * day_s, .authority_ends_first = true);

    assert_ok(report(3, dates));
    assert_string_equal(
        summary(),
        "at risk: a certificate in tls_cert of member 3 is not valid before 2026-12-23 07:47 UTC");
    iteration_at(day_s - 1);
    assert_string_equal(summary(), "works");
    iteration_at(day_s);
    assert_string_equal(
        summary(), "at risk: a certificate in tls_ca of member 3 expires on 2027-01-23 07:46 UTC");
    iteration_at(31 * day_s + 1);
    assert_contains(summary(), "member 3 expired on 2027-01-23 07:46 UTC");
}

static void report_capacity(uint64_t from, uint64_t capacity, bool is_own_disk)
{
    assert_ok(report(from, WIRE(Report, report, .capacity = capacity, .own_disk = is_own_disk)));
    (void)space_iteration(world.replica, 0);
}

static void assert_room(uint64_t bytes)
{
    assert_in_range(space_room(world.replica), bytes - MIB, bytes);
}

TEST_F(the_tree_must_fit_on_a_majority_and_on_every_disk_that_is_a_voters_own)
{
    report_capacity(4, 3 * GIB, false); /* member 5 is silent */
    report_capacity(2, 2 * GIB, false);
    report_capacity(3, GIB, false);
    assert_room(2 * GIB);
    report_capacity(3, GIB, true);
    assert_room(GIB);
    report_capacity(3, 1, false);
    assert_string_equal(summary(), "at risk: the disk of member 3 is nearly full");
    assert_room(2 * GIB);
    report_capacity(2, 0, false); /* an older release */
    assert_room(3 * GIB);
    report_capacity(2, 1, false);
    assert_contains(summary(), "no changes: the disks have no room for a larger tree");
}

TEST_F(a_voter_that_has_fallen_silent_neither_limits_the_tree_nor_makes_writes_wait)
{
    assert_ok(
        report(3, WIRE(Report, report, .capacity = 1, .own_disk = true, .wants_pause = true)));
    (void)space_iteration(world.replica, 0);
    assert_true(space_must_wait(world.replica) && space_room(world.replica) == 0);
    iteration_at(6);
    (void)space_iteration(world.replica, 0);
    assert_false(space_must_wait(world.replica));
    assert_true(space_room(world.replica) == SPACE_UNLIMITED);
}

TEST_F(a_member_that_goes_back_to_an_older_release_may_be_silent_again)
{
    report_disk(3, GIB, GIB);
    iteration_at(60);
    assert_contains(summary(), "member 3 has been unreachable");
    replica_peer_closed(world.replica, 3);
    iteration_at(61);
    assert_string_equal(summary(), "works");
}

TEST_F(the_summary_counts_spare_voters_and_names_the_day_of_an_old_failure)
{
    world.is_unreachable[3] = true;
    iteration_at(120);
    assert_string_equal(
        summary(), "at risk: member 3 has been unreachable since 07:46 UTC: 1 more voter may fail");
    iteration_at(86400);
    world.is_unreachable[4] = true;
    assert_string_equal(
        summary(),
        "at risk: member 3 has been unreachable since 2026-12-23 07:46 UTC; member 4 has been "
        "unreachable since 07:46 UTC: one more failure stops all changes");
}

TEST_F(a_member_that_only_the_leader_misses_is_unreachable)
{
    Wire__Progress row =
        *WIRE(Progress, progress, .id = 4, .unreachable = true, .silent_ms = 300000);
    Wire__Progress *rows[MEMBERS_MAX + 1] = {&row};

    iteration_at(600);
    Wire__Report *body = WIRE(Report, report, .progress = rows, .n_progress = 1);
    assert_ok(report(3, body));
    assert_string_equal(summary(), "works");
    assert_ok(report(2, body));
    assert_contains(summary(), "member 4 has been unreachable since 07:51 UTC");
    row.silent_ms = 3600000; /* longer than this machine has been running */
    assert_ok(report(2, body));
    assert_contains(summary(), "member 4 has been unreachable since 06:56 UTC");
    body->n_progress = MEMBERS_MAX + 1;
    assert_int_equal(report(2, body), ERR_MALFORMED);
}

TEST_F(a_disk_is_a_risk_below_a_tenth_within_bounds)
{
    static const struct {
        uint64_t total_bytes;
        uint64_t enough_bytes;
    } disks[] = {{100 * MIB, 32 * MIB}, {1000 * MIB, 100 * MIB}, {4000 * GIB, GIB}};

    for (size_t i = 0; i < COUNT(disks); i++) {
        report_disk(3, disks[i].total_bytes, disks[i].enough_bytes);
        assert_string_equal(summary(), "works");
        report_disk(3, disks[i].total_bytes, disks[i].enough_bytes - 1);
        assert_contains(summary(), "the disk of member 3 is nearly full");
    }
}

TEST_F(a_version_cannot_break_out_of_a_label)
{
    char text[200];

    memset(text, 'x', sizeof text);
    memcpy(text, "1\"\n\\\xff", sizeof "1\"\n\\\xff");
    Wire__Report *body = WIRE(Report, report, .version = wire_bytes(text, sizeof text));
    assert_ok(report(3, body));
    (void)summary();
    assert_memory_equal(world.health.member[2].version, "1?????x", 7);
    assert_int_equal(strlen(world.health.member[2].version), VERSION_BYTES - 1);
}

TEST_WITH(the_first_start_names_hosts_and_unusual_ports, NULL, teardown)
{
    begin(/* is_formed */ false);
    world.is_unreachable[3] = true;
    world.is_unreachable[5] = true;
    assert_non_null(
        strstr(summary(), "waiting for host3, host5:3888 to start or become reachable;"));
}

TEST(figures_are_rounded_for_people)
{
    assert_string_equal(text_of_bytes(0).text, "0 KiB");
    assert_string_equal(text_of_bytes(20000000).text, "19 MiB");
    assert_string_equal(text_of_bytes(3 * GIB / 2).text, "1.5 GiB");
    assert_string_equal(text_of_bytes(UINT64_MAX).text, "16 EiB");
    assert_string_equal(text_of_ms(0).text, "0 ms");
    assert_string_equal(text_of_ms(3599990).text, "60 min");
    assert_string_equal(text_of_ms(UINT64_C(365) * 86400000).text, "365 days");
}
