/* SPDX-License-Identifier: Apache-2.0
 *
 * The tree stores the names that a host's own values set, for deploys.
 */
#include "server/tree/nodes/history.h"
#include "server/tree/rollout/rollout.h"
#include "tests/lib/tree_steps.h"

static void prepare(void)
{
    make_dir("/config");
    assert_ok(
        history_with("/config", .action = WIRE__HISTORY_ACTION__HISTORY_KEEP, .keep_ms = 1000000));
}

TREE_FIXTURE(prepare);

TEST_F(only_a_deploy_that_asks_gets_the_own_names_of_a_host)
{
    const struct tree_rollout_reader reader = {.who.trusted = true};
    static const char long_names[OWN_NAMES_BYTES_MAX + 1] = "a ";
    Wire__ReportOp *op = WIRE(ReportOp, report_op, .at = AT("/config"), .host = wire_text("a"),
                              .zxid = last_zxid(), .refused = true, .output = wire_text("why"),
                              .kind = WIRE__AGENT_KIND__AGENT_KIND_RENDERS, .lists_names = true,
                              .own_names = wire_text("port password "));

    assert_ok(apply(REQUEST_OP(REPORT, report, op)));
    for (unsigned asks = 0; asks < 4; asks++) {
        Wire__RolloutRead *read =
            WIRE(RolloutRead, rollout_read, .at = AT("/config"), .all_reports = true,
                 .for_deploy = (asks & 1) != 0, .with_names = (asks & 2) != 0);
        struct tree_rollout_page *page = NULL;
        assert_ok(tree_rollout_read(tested->tree, read, &reader, &page));
        const Wire__HostReport *listed = page->reports[0];
        assert_int_equal(listed->lists_names, asks == 3);
        assert_int_equal(listed->own_names.len, asks == 3 ? op->own_names.len : 0);
        assert_true(asks != 3 ||
                    memcmp(listed->own_names.data, op->own_names.data, op->own_names.len) == 0);
        assert_int_equal(listed->output.len, 3);
        assert_memory_equal(listed->output.data, "why", 3);
        tree_rollout_page_free(page);
    }
    op->own_names = wire_bytes(long_names, sizeof long_names);
    assert_err(apply(REQUEST_OP(REPORT, report, op)), ERR_MALFORMED);
}

TEST_F(a_dry_run_with_a_read_only_key_gets_the_kind_of_an_agent_but_no_names)
{
    const struct tree_rollout_reader reader = {.who.trusted = true, .is_read_only = true};
    Wire__ReportOp *op = WIRE(ReportOp, report_op, .at = AT("/config"), .host = wire_text("a"),
                              .zxid = last_zxid(), .kind = WIRE__AGENT_KIND__AGENT_KIND_RENDERS,
                              .lists_names = true, .own_names = wire_text("password "));
    Wire__RolloutRead *read = WIRE(RolloutRead, rollout_read, .at = AT("/config"),
                                   .all_reports = true, .for_deploy = true, .with_names = true);
    struct tree_rollout_page *page = NULL;

    assert_ok(apply(REQUEST_OP(REPORT, report, op)));
    assert_ok(tree_rollout_read(tested->tree, read, &reader, &page));
    assert_int_equal(page->reports[0]->kind, WIRE__AGENT_KIND__AGENT_KIND_RENDERS);
    assert_false(page->reports[0]->lists_names);
    assert_int_equal(page->reports[0]->own_names.len, 0);
    tree_rollout_page_free(page);
}

TEST_F(a_deploy_gets_the_failed_step_and_the_closed_directory_beside_the_output)
{
    const struct tree_rollout_reader reader = {.who.trusted = true};
    static const char long_dir[CLOSED_DIR_BYTES_MAX + 1] = "/";
    Wire__ReportOp *op = WIRE(
        ReportOp, report_op, .at = AT("/config"), .host = wire_text("a"), .zxid = last_zxid(),
        .refused = true, .output = wire_text("why"), .kind = WIRE__AGENT_KIND__AGENT_KIND_RENDERS,
        .own_names = wire_text("port "), .failed_step = WIRE__FAILED_STEP__FAILED_STEP_CHECK,
        .reads_escapes = true, .closed_dir = wire_text("/etc/ssl"));
    Wire__RolloutRead *read =
        WIRE(RolloutRead, rollout_read, .at = AT("/config"), .for_deploy = true);
    struct tree_rollout_page *page = NULL;

    assert_ok(apply(REQUEST_OP(REPORT, report, op)));
    assert_ok(tree_rollout_read(tested->tree, read, &reader, &page));
    const Wire__HostReport *listed = page->reports[0];
    assert_int_equal(listed->kind, op->kind);
    assert_int_equal(listed->failed_step, op->failed_step);
    assert_false(listed->is_busy);
    assert_int_equal(listed->closed_dir.len, 8);
    assert_memory_equal(listed->closed_dir.data, "/etc/ssl", 8);
    assert_memory_equal(listed->output.data, "why", 3);
    tree_rollout_page_free(page);
    op->closed_dir = wire_bytes(long_dir, sizeof long_dir);
    assert_err(apply(REQUEST_OP(REPORT, report, op)), ERR_MALFORMED);
}
