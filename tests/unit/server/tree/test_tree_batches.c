/* SPDX-License-Identifier: Apache-2.0
 *
 * A pin with batches holds each host by its last report, and the history keeps the cause of a stop.
 */
#include "server/tree/nodes/history.h"
#include "server/tree/rollout/rollout.h"
#include "tests/lib/tree_steps.h"

#define APP "/config/app"

#define deploy_op(...) \
    apply(REQUEST_OP(ROLLOUT, rollout, WIRE(RolloutOp, rollout_op, .at = AT(APP), __VA_ARGS__)))
#define report(...)                                                                                \
    assert_ok(apply(REQUEST_OP(REPORT, report,                                                     \
                               WIRE(ReportOp, report_op, .at = AT(APP), .host = wire_text("web1"), \
                                    .kind = WIRE__AGENT_KIND__AGENT_KIND_RENDERS, __VA_ARGS__))))

static uint64_t lock_zxid;
static uint64_t change_zxid;

/* Leaves a deploy that admits all hosts to its change. */
static void prepare(void)
{
    make_dir("/config");
    assert_ok(history_with("/config", .action = WIRE__HISTORY_ACTION__HISTORY_KEEP));
    make_file(APP, "1");
    assert_ok(deploy_op(.only = wire_text("*"), .deployer = wire_text("ci"),
                        .stage = WIRE(Stage, stage, .count = 1, .batch = 2)));
    lock_zxid = last_zxid();
    assert_ok(write_text(APP, "2"));
    change_zxid = last_zxid();
}

TREE_FIXTURE(prepare);

static enum err stop(uint64_t zxid, const char *cause)
{
    return deploy_op(.only = wire_text(","), .lock_zxid = lock_zxid, .stopped_zxid = zxid,
                     .stop_cause = wire_text(cause));
}

static void expect_limits(uint64_t allowed_zxid, uint64_t fallback_zxid)
{
    const struct tree_rollout_reader reader = {.who.trusted = true};
    struct tree_rollout_page *page = NULL;

    assert_ok(tree_rollout_read(
        TREE, WIRE(RolloutRead, rollout_read, .at = AT(APP), .host = wire_text("web1")), &reader,
        &page));
    assert_int_equal(page->allowed_zxid, allowed_zxid);
    assert_int_equal(page->fallback_zxid, fallback_zxid);
    tree_rollout_page_free(page);
}

TEST_F(a_stopped_service_is_held_and_an_unhealthy_one_is_not)
{
    assert_ok(stop(0, ""));
    expect_limits(lock_zxid, lock_zxid);
    report(.running_zxid = change_zxid, .health = WIRE__SERVICE_HEALTH__SERVICE_STOPPED);
    expect_limits(change_zxid, lock_zxid);
    report(.running_zxid = change_zxid, .health = WIRE__SERVICE_HEALTH__SERVICE_UNHEALTHY);
    expect_limits(lock_zxid, lock_zxid);
}

TEST_F(a_busy_host_may_keep_the_change_but_gets_nothing_from_after_the_stop)
{
    assert_ok(stop(0, ""));
    assert_ok(write_text(APP, "3"));
    report(.is_busy = true);
    expect_limits(change_zxid, lock_zxid);
}

TEST_F(a_pin_by_hand_above_a_left_one_leaves_the_agent_no_choice)
{
    report(.running_zxid = change_zxid);
    assert_ok(fixture_close(tested, tested->session, tested->epoch));
    expect_limits(change_zxid, lock_zxid);
    assert_ok(open_numbered_session(77, /* in_order */ false));
    tested->session = RESULT.session;
    assert_ok(apply(
        REQUEST_OP(ROLLOUT, rollout,
                   WIRE(RolloutOp, rollout_op, .at = AT("/config"), .only = wire_text("db1")))));
    expect_limits(change_zxid, 0);
}

static bool print_cause(void *arg, const struct tree_logged *change)
{
    buffer_append(arg, change->stop_cause.bytes, change->stop_cause.len);
    return true;
}

TEST_F(only_a_change_of_the_deploy_gets_a_cause_and_only_once)
{
    struct tree_log_cursor cursor = {.zxid = UINT64_MAX};
    struct tree_history history;
    struct buffer causes = {0};

    make_file("/config/other", "1");
    assert_ok(stop(last_zxid(), "beside"));
    assert_ok(stop(lock_zxid - 1, "before"));
    assert_ok(stop(UINT64_MAX, "future"));
    assert_ok(stop(change_zxid, "first"));
    assert_ok(stop(change_zxid, "second"));
    assert_true(tree_history_next(TREE, 0, &history));
    assert_true(tree_history_log(TREE, &history, (struct node_name){.bytes = (const uint8_t *)""},
                                 &cursor, print_cause, &causes));
    buffer_printf(&causes, ".");
    assert_string_equal((const char *)causes.data, "first.");
    buffer_done(&causes);
}
