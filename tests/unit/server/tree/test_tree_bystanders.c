/* SPDX-License-Identifier: Apache-2.0
 *
 * The tree notes which reports do not count in a deploy.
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

static void refuse_as(Wire__AgentKind kind)
{
    assert_ok(apply(REQUEST_OP(REPORT, report,
                               WIRE(ReportOp, report_op, .at = AT("/config"),
                                    .host = wire_text("a"), .zxid = last_zxid(), .refused = true,
                                    .output = wire_text("why"), .kind = kind))));
}

static void expect_reports(bool without_bystanders, size_t count, Wire__AgentKind kind)
{
    const struct tree_rollout_reader reader = {.who.trusted = true};
    Wire__RolloutRead *read = WIRE(RolloutRead, rollout_read, .at = AT("/config"),
                                   .for_deploy = true, .without_bystanders = without_bystanders);
    struct tree_rollout_page *page = NULL;

    assert_ok(tree_rollout_read(tested->tree, read, &reader, &page));
    assert_int_equal(page->report_count, count);
    if (count != 0) {
        assert_int_equal(page->reports[0]->kind, kind);
        assert_int_equal(page->reports[0]->output.len, 3);
        assert_memory_equal(page->reports[0]->output.data, "why", 3);
    }
    tree_rollout_page_free(page);
}

TEST_AT_LEVEL(a_reader_is_a_bystander_only_from_that_level_on_whatever_kind_it_reports,
              FEATURE_BYSTANDERS - 1)
{
    const Wire__AgentKind kinds[] = {WIRE__AGENT_KIND__AGENT_KIND_RENDERS,
                                     WIRE__AGENT_KIND__AGENT_KIND_UNKNOWN};

    become_user(1000);
    refuse_as(kinds[0]);
    raise_level(FEATURE_BYSTANDERS);
    expect_reports(/* without_bystanders */ true, 1, kinds[0]);
    for (size_t i = 0; i < COUNT(kinds); i++) {
        refuse_as(kinds[i]);
        expect_reports(/* without_bystanders */ true, 0, kinds[i]);
        expect_reports(/* without_bystanders */ false, 1, kinds[i]);
    }
}
