/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the agent's state machine. A script lists the expected actions, each with its result after a colon unless that
 * is a success. A star repeats an entry for as long as the machine repeats the action.
 */
#include "fs/ctl/agent/machine/agent.h"
#include "tests/lib/test.h"

#define STEPS_MAX 1000u

#define CHECKED     "probe prepare check await install "
#define APPLIED     CHECKED "reload probe commit report "
#define ROLLED_BACK "restore current previous reload "

struct host {
    struct agent agent;
    struct agent_action action; /* under way */
    uint64_t rollback_zxid;     /* if not 0, the next changes are pinned and have this mark */
    bool has_batches;           /* of the next changes */
    struct agent_event world;   /* the base of each event */
};

static const char *const names[] = {
    [AGENT_DO_WAIT] = "wait",
    [AGENT_DO_FETCH] = "fetch",
    [AGENT_DO_PREPARE] = "prepare",
    [AGENT_DO_CHECK] = "check",
    [AGENT_DO_CHECK_IN_PLACE] = "recheck",
    [AGENT_DO_CHECK_CURRENT] = "current",
    [AGENT_DO_AWAIT_UNIT] = "await",
    [AGENT_DO_INSTALL] = "install",
    [AGENT_DO_REINSTALL] = "reinstall",
    [AGENT_DO_RELOAD] = "reload",
    [AGENT_DO_RESTART] = "restart",
    [AGENT_DO_PROBE] = "probe",
    [AGENT_DO_COMMIT] = "commit",
    [AGENT_DO_RESTORE] = "restore",
    [AGENT_DO_PREPARE_PREVIOUS] = "previous",
    [AGENT_DO_ABORT] = "abort",
    [AGENT_DO_REPORT] = "report",
    [AGENT_DO_REPORT_HEALTH] = "health",
    [AGENT_DO_RELEASE] = "release",
    [AGENT_DO_EXIT] = "exit",
};

static void answer(struct host *host, const char *result)
{
    enum agent_do kind = host->action.kind;

    if (kind == AGENT_DO_WAIT || kind == AGENT_DO_PROBE || kind == AGENT_DO_AWAIT_UNIT) {
        host->world.now_ms = host->action.at_ms;
    }
    if (kind == AGENT_DO_INSTALL || kind == AGENT_DO_COMMIT || kind == AGENT_DO_ABORT) {
        host->world.has_transaction = kind == AGENT_DO_INSTALL;
    }
    struct agent_event event = host->world;
    if (strcmp(result, "fails") == 0) {
        event.result = AGENT_FAILED;
        event.probe = PROBE_FAILED;
        event.status = 1;
    } else if (strcmp(result, "full") == 0) {
        event.result = AGENT_TRANSIENT;
    } else if (strcmp(result, "cramped") == 0) {
        event.result = AGENT_FAILED;
        event.is_disk_full = true;
    } else if (strcmp(result, "killed") == 0) {
        event.result = AGENT_CANCELED;
    } else if (strcmp(result, "dead") == 0) {
        event.probe = PROBE_DEAD;
    } else if (strcmp(result, "exited") == 0) {
        event.probe = PROBE_EXITED;
    } else if (strcmp(result, "changing") == 0) {
        event.probe = PROBE_UNDECIDED;
    } else if (strcmp(result, "young") == 0) {
        event.result = host->action.young_ms != 0 ? AGENT_TOO_EARLY : AGENT_OK;
    } else if (strcmp(result, "ready") == 0) {
        event.is_healthy = true;
    } else {
        assert_string_equal(result, "");
    }
    host->action = agent_step(&host->agent, &event);
}

static void follow(struct host *host, const char *script)
{
    char word[32];

    for (int len = 0; sscanf(script, "%31s%n", word, &len) == 1; script += len) {
        bool repeats = word[0] == '*';
        char *result = repeats ? word + 1 : word;
        const char *name = strsep(&result, ":");
        unsigned steps = 0;
        do {
            assert_string_equal(names[host->action.kind], name);
            assert_true(steps++ < STEPS_MAX);
            answer(host, result != NULL ? result : "");
        } while (repeats && strcmp(names[host->action.kind], name) == 0);
    }
}

/* Gives the tree this content, and follows the script after the fetch. */
static void change(struct host *host, uint64_t content, const char *script)
{
    uint64_t zxid = host->world.version.zxid + 1;

    host->world.version = (struct agent_version){.zxid = zxid,
                                                 .content = content,
                                                 .id = zxid,
                                                 .rollback_zxid = host->rollback_zxid,
                                                 .has_history = true,
                                                 .has_batches = host->has_batches,
                                                 .is_pinned = host->rollback_zxid != 0};
    agent_on_change(&host->agent, zxid, host->world.now_ms);
    host->action = agent_step(&host->agent, &host->world);
    follow(host, "fetch");
    follow(host, script);
}

static void init(struct host *host)
{
    *host = (struct host){.world = {.now_ms = 1}};
    agent_init(&host->agent, &(struct agent_config){.installs = true,
                                                    .has_check = true,
                                                    .has_unit = true,
                                                    .has_health_check = true,
                                                    .rolls_back = true,
                                                    .health_interval_ms = 3600000});
}

/* The host then runs the content 1. */
static void begin(struct host *host)
{
    init(host);
    change(host, 1, APPLIED "release");
}

TEST(a_failed_check_installs_nothing_and_its_rollback_needs_no_reload)
{
    struct host host;

    begin(&host);
    change(&host, 2, "probe prepare check:fails current report release");
    assert_true(host.agent.report.is_refused);
    change(&host, 1, "probe report release");
    assert_false(host.agent.report.is_refused);
    assert_int_equal(host.agent.report.running_zxid, 3);
}

TEST(a_check_that_fails_on_a_full_disk_is_refused_and_repeated_until_the_disk_is_not_the_cause)
{
    struct host host;

    begin(&host);
    change(&host, 2, "probe prepare check:cramped current report release");
    assert_true(host.agent.report.is_refused);
    follow(&host,
           "wait fetch:full release wait fetch probe prepare check:cramped current report release");
    follow(&host, "wait fetch " APPLIED "release");
    assert_false(host.agent.report.is_refused);
    assert_true(schedule_due_ms(&host.agent.schedule) == NEVER_MS);

    change(&host, 3, "probe prepare check:cramped current report release");
    follow(&host, "wait fetch probe prepare check:fails current report release");
    assert_true(schedule_due_ms(&host.agent.schedule) == NEVER_MS);

    change(&host, 4, "probe prepare check:cramped current report release");
    change(&host, 2, "probe report release");
    assert_true(schedule_due_ms(&host.agent.schedule) == NEVER_MS);
}

TEST(the_probe_after_a_reload_gives_the_service_a_second_to_handle_its_signal)
{
    struct host host;

    begin(&host);
    change(&host, 2, CHECKED "reload");
    assert_int_equal(host.action.kind, AGENT_DO_PROBE);
    assert_int_equal(host.action.at_ms, host.world.now_ms + 1000);
}

TEST(a_service_that_comes_up_just_before_a_rollback_gets_the_version_at_a_boot)
{
    for (int installs = 0; installs <= 1; installs++) {
        struct host host = {.world = {.now_ms = 1}};
        const char *fails = "prepare await install reload:fails restore previous";

        agent_init(&host.agent, &(struct agent_config){.installs = installs != 0,
                                                       .has_exec = true,
                                                       .rolls_back = true,
                                                       .is_daemon = true,
                                                       .health_interval_ms = 3600000});
        change(&host, 1, fails);
        follow(&host, "reload:fails abort report release wait fetch");
        follow(&host, fails);
        follow(&host, "reload abort report release wait fetch");
        /* This failure follows a rollback that has worked, so it is the fault of the version. */
        follow(&host, fails);
        follow(&host, "reload abort report release");
        assert_int_equal(host.agent.again_ms, NEVER_MS);
    }
}

static void boot(struct host *host, bool has_batches)
{
    init(host);
    host->agent.config.is_daemon = true;
    host->has_batches = has_batches;
}

/* A change of the pin makes the host read its refused version again. Returns true if the host then plans another try. */
static bool retries_after_pin(struct host *host, bool has_batches)
{
    host->world.version.has_batches = has_batches;
    agent_on_change(&host->agent, ++host->world.version.zxid, host->world.now_ms);
    host->action = agent_step(&host->agent, &host->world);
    follow(host, "fetch report release");
    return host->agent.again_ms != NEVER_MS;
}

TEST(neither_a_batch_nor_the_end_of_its_deploy_resumes_the_tries_of_a_boot)
{
    for (int has_batches = 0; has_batches <= 1; has_batches++) {
        struct host host;

        boot(&host, has_batches != 0);
        change(&host, 1, CHECKED "reload *probe:fails " ROLLED_BACK "probe abort report release");
        assert_false(retries_after_pin(&host, /* has_batches */ true));
        assert_false(retries_after_pin(&host, /* has_batches */ false));
    }
}

TEST(a_slow_recovery_at_a_boot_gets_another_try_only_without_batches)
{
    for (int has_batches = 0; has_batches <= 1; has_batches++) {
        struct host host;

        boot(&host, has_batches != 0);
        change(&host, 1,
               CHECKED "reload *probe:fails " ROLLED_BACK "*probe:fails abort report release");
        assert_int_equal(host.agent.again_ms == NEVER_MS, has_batches);
    }
}

TEST(a_host_whose_commands_do_not_work_yet_keeps_its_tries_in_a_batch)
{
    struct host host;

    boot(&host, /* has_batches */ true);
    change(&host, 1, "probe prepare check:fails current report release wait fetch");
    follow(&host,
           CHECKED "reload:fails restore current previous reload:fails abort report release");
    follow(&host, "wait fetch " APPLIED);
}

TEST(a_host_that_was_never_healthy_keeps_its_tries_in_a_batch)
{
    struct host host;

    boot(&host, /* has_batches */ true);
    change(&host, 1,
           "probe:changing prepare check await install reload *probe:fails " ROLLED_BACK
           "*probe:fails abort report release");
    assert_int_not_equal(host.agent.again_ms, NEVER_MS);
}

/* A pin with batches gives the host this version, behind a link that each version has switched. */
static void pin_to(struct host *host, uint64_t zxid, bool is_held)
{
    host->world.version = (struct agent_version){.zxid = zxid,
                                                 .content = zxid,
                                                 .id = zxid,
                                                 .rollback_zxid = zxid,
                                                 .has_history = true,
                                                 .has_batches = true,
                                                 .is_pinned = true,
                                                 .is_held = is_held,
                                                 .is_fallback = !is_held,
                                                 .has_moved = true};
}

#define FALLING_BACK "fetch *probe:fails prepare check await install "
#define GONE_FORWARD ROLLED_BACK "*probe:fails abort report release"

/* The host runs 3, and is about to fetch the pinned version 1. */
static void begin_fallback(struct host *host)
{
    init(host);
    for (uint64_t content = 1; content <= 3; content++) {
        change(host, content, APPLIED "release");
    }
    pin_to(host, 1, /* is_held */ false);
    agent_on_change(&host->agent, UINT32_MAX, host->world.now_ms);
    host->action = agent_step(&host->agent, &host->world);
}

TEST(a_held_host_undoes_a_fallback_that_does_not_cure_it_and_needs_no_reload_afterwards)
{
    static const char *const failures[] = {"reload:fails", "reload:dead", "reload *probe:fails"};
    struct host host;

    for (size_t i = 0; i < sizeof failures / sizeof *failures; i++) {
        begin_fallback(&host);
        follow(&host, FALLING_BACK);
        follow(&host, failures[i]);
        follow(&host, GONE_FORWARD);
        assert_int_equal(host.agent.again, AGENT_AGAIN_NEVER);
        assert_int_equal(agent_choose_zxid(&host.agent, 1), 3);
        pin_to(&host, 3, /* is_held */ true);
        follow(&host, "fetch report release wait");
        assert_false(host.agent.report.is_refused);
    }
}

/* No round comes between the tries, as if the ensemble were away during each pause. */
TEST(the_pause_between_fallbacks_doubles_and_is_longest_after_a_dead_unit)
{
    struct host host;

    begin_fallback(&host);
    for (uint64_t pause_ms = 30000; pause_ms <= 120000; pause_ms *= 2) {
        follow(&host, FALLING_BACK "reload *probe:fails " GONE_FORWARD);
        assert_int_equal(host.agent.host.fallback_pause_ms, pause_ms);
        host.world.now_ms = host.agent.host.fallback_ms;
    }
    follow(&host, FALLING_BACK "reload:dead " GONE_FORWARD);
    assert_int_equal(host.agent.host.fallback_pause_ms, 480000);
}

TEST(a_version_that_made_the_host_unhealthy_is_not_tried_after_a_slow_recovery)
{
    struct host host;

    begin(&host);
    change(&host, 2,
           CHECKED "reload *probe:fails " ROLLED_BACK "*probe:fails abort report release");
    follow(&host, "wait probe health wait probe");
    assert_true(host.agent.report.is_refused);
}

TEST(an_unhealthy_host_keeps_a_version_that_only_fails_the_health_check)
{
    struct host host;

    begin(&host);
    change(&host, 2,
           "*probe:fails prepare check await install reload *probe:fails commit report release");
    assert_true(host.agent.report.is_unproven && !host.agent.report.is_refused);
    follow(&host, "wait probe health");
    assert_false(host.agent.report.is_unproven);
}

TEST(an_unhealthy_host_rolls_back_a_version_that_kills_its_unit)
{
    struct host host;

    begin(&host);
    change(&host, 2, "*probe:fails prepare check await install reload:dead " ROLLED_BACK);
}

TEST(a_rollback_stays_if_an_outage_begins_while_the_host_applies_it)
{
    struct host host;

    begin(&host);
    change(&host, 2, APPLIED "release");
    change(&host, 1, CHECKED "reload *probe:fails commit report");
    assert_int_equal(host.agent.host.running_content, 1);
}

TEST(a_restarted_agent_still_recognises_a_rollback_in_an_outage)
{
    struct host host;

    begin(&host);
    struct agent_config config = host.agent.config;
    config.commits = host.agent.host.commits;
    init(&host);
    agent_init(&host.agent, &config);
    change(&host, 2, APPLIED "release");
    change(&host, 1, CHECKED "reload *probe:fails commit report");
    assert_int_equal(host.agent.host.running_content, 1);
}

TEST(a_rollback_restarts_the_unit_after_a_failed_reload_or_a_crash)
{
    static const char *const failures[] = {"reload:fails", "reload:dead", "reload probe:dead"};
    struct host host;

    for (size_t i = 0; i < sizeof failures / sizeof *failures; i++) {
        begin(&host);
        change(&host, 2, APPLIED "release");
        change(&host, 1, CHECKED);
        follow(&host, failures[i]);
        follow(&host, "restart probe commit report release");
        assert_false(host.agent.report.is_refused);
    }
}

TEST(a_version_that_was_rolled_back_is_a_change_like_any_other)
{
    struct host host;

    begin(&host);
    change(&host, 2, APPLIED "release");
    change(&host, 1, APPLIED "release");
    change(&host, 2, CHECKED "reload:fails " ROLLED_BACK);
}

TEST(a_rollback_that_kills_the_unit_twice_stays_only_if_a_pin_marks_it)
{
    struct host host;

    for (uint64_t mark = 0; mark <= 1; mark++) {
        begin(&host);
        change(&host, 2, APPLIED "release");
        host.rollback_zxid = mark;
        change(&host, 1, CHECKED "reload probe:dead restart probe:dead");
        follow(&host, mark != 0 ? "commit report" : ROLLED_BACK);
    }
}

TEST(a_rollback_to_files_that_the_host_has_never_run_causes_no_restart)
{
    struct host host;

    begin(&host);
    change(&host, 2, APPLIED "release");
    host.rollback_zxid = 1;
    change(&host, 3, CHECKED "reload:fails commit report release");
    assert_true(host.agent.report.is_refused);
}

TEST(a_rollback_that_fails_the_check_changes_nothing)
{
    struct host host;

    begin(&host);
    change(&host, 2, APPLIED "release");
    host.rollback_zxid = 1;
    change(&host, 1, "probe prepare check:fails current report release");
}

TEST(the_report_on_a_running_version_follows_a_probe_that_has_decided)
{
    struct host host;

    begin(&host);
    change(&host, 1, "probe:changing release wait fetch probe:fails probe:fails report release");
    assert_int_equal(host.agent.health.verdict, VERDICT_FAILING);
    change(&host, 1, "probe:dead report release");
    change(&host, 1, "report release");
    assert_int_equal(host.agent.health.verdict, VERDICT_DEAD);
}

TEST(a_fix_waits_ten_seconds_for_a_young_unit_and_no_longer)
{
    struct host host;

    begin(&host);
    change(&host, 2, "*probe:fails prepare check");
    uint64_t begin_ms = host.world.now_ms;
    follow(&host, "*await:young install reload:young probe commit report");
    assert_in_range(host.world.now_ms - begin_ms, 10000, 11500);
}

TEST(a_service_that_was_only_slow_to_start_excuses_no_bad_version)
{
    struct host host;

    begin(&host);
    change(&host, 2,
           "*probe:fails prepare check await:young await:ready install reload "
           "*probe:fails " ROLLED_BACK);
}

TEST(exec_runs_once_a_unit_that_had_exited_is_back)
{
    struct host host;

    begin(&host);
    host.agent.config.has_exec = true;
    change(&host, 2, "probe:exited prepare check await:exited install");
    assert_false(host.action.starts_exited);
    follow(&host, "reload:exited probe:exited commit");
    assert_int_equal(host.agent.health.verdict, VERDICT_STOPPED);
    assert_true(host.agent.report.is_unproven);
    follow(&host, "report release wait probe:exited health wait probe health fetch");
}

TEST(the_fix_for_a_dead_service_without_a_unit_stays_while_its_signal_is_repeated)
{
    struct host host;

    begin(&host);
    host.agent.config.has_unit = false;
    change(&host, 2,
           "*probe:fails prepare check await install reload:fails release wait fetch restore "
           "prepare check await install reload probe commit report");
}

TEST(an_unhealthy_host_keeps_the_files_of_a_rollback_whose_reload_fails)
{
    struct host host;

    begin(&host);
    change(&host, 2, APPLIED "release");
    change(
        &host, 1,
        "probe:dead prepare check await install reload:fails restart:fails commit report release");
    assert_true(host.agent.report.is_refused);
    follow(&host, "wait probe health fetch " APPLIED);
    assert_false(host.agent.report.is_refused);
}

TEST(one_crash_or_two_failed_health_checks_make_a_host_unhealthy)
{
    struct host host;

    begin(&host);
    follow(&host, "wait probe:dead health");
    assert_int_equal(host.agent.health.verdict, VERDICT_DEAD);
    follow(&host, "wait probe health wait probe:fails health");
    assert_int_equal(host.agent.health.verdict, VERDICT_HEALTHY);
    follow(&host, "wait probe:fails health");
    assert_int_equal(host.agent.health.verdict, VERDICT_FAILING);
}

TEST(a_check_that_sees_the_old_files_runs_again_in_the_transaction)
{
    struct host host;

    begin(&host);
    host.world.view = AGENT_VIEW_OLD;
    change(&host, 2, CHECKED "recheck:fails restore current abort report release");
    change(&host, 3, "probe prepare check:fails current report release");
    assert_true(host.agent.report.is_refused);
    change(&host, 4,
           "probe prepare check:fails current:fails await install recheck reinstall reload probe "
           "commit report");
    assert_false(host.agent.report.is_refused);
}

TEST(a_killed_check_refuses_nothing_and_the_next_one_gets_more_time)
{
    struct host host;

    begin(&host);
    change(&host, 2, "probe prepare");
    uint64_t grace_ms = host.action.at_ms - host.world.now_ms;
    follow(&host, "check:killed release wait fetch probe prepare");
    assert_int_equal(host.action.at_ms - host.world.now_ms, 2 * grace_ms);
    assert_false(host.agent.report.is_refused);
}

TEST(a_full_disk_refuses_nothing)
{
    struct host host;

    begin(&host);
    change(&host, 2, "probe prepare check await install:full restore:full release wait");
    assert_false(host.agent.report.is_refused);
    follow(&host, "fetch restore prepare check await install reload probe commit report");
}

TEST(a_signal_reports_no_refusal_and_the_next_process_owes_the_reload)
{
    struct host host;

    begin(&host);
    change(&host, 2, CHECKED);
    host.world.is_stopping = true;
    follow(&host, "reload:fails restore current previous reload:fails release restore previous "
                  "reload:fails release");
    assert_int_equal(host.action.kind, AGENT_DO_EXIT);
    assert_true(host.world.has_transaction);

    init(&host);
    host.world.has_transaction = true;
    host.action = agent_step(&host.agent, &host.world);
    follow(&host, ROLLED_BACK "probe abort release fetch");
}

TEST(the_hosts_own_rollback_gets_the_whole_retry)
{
    struct host host;

    begin(&host);
    host.agent.config.retry_ms = 60000;
    change(&host, 2, CHECKED "reload probe:dead " ROLLED_BACK);
    uint64_t reloaded_ms = host.world.now_ms;
    follow(&host, "*probe:fails abort report");
    assert_true(host.world.now_ms >= reloaded_ms + 60000);
}

TEST(a_held_host_gives_its_version_up_once_its_unit_has_had_the_time_to_start)
{
    struct host host;

    begin(&host);
    change(&host, 2, APPLIED "release");
    host.agent.host.is_held = true;
    host.agent.config.retry_ms = 3 * host.agent.config.health_interval_ms / 2;
    host.world.active_ms = host.action.at_ms;
    follow(&host, "wait probe:fails health wait probe:fails health");
    assert_int_equal(host.agent.health.verdict, VERDICT_FAILING);
    assert_int_equal(agent_choose_zxid(&host.agent, 1), 2);
    follow(&host, "wait probe:fails health");
    assert_int_equal(agent_choose_zxid(&host.agent, 1), 1);
    assert_int_equal(host.action.kind, AGENT_DO_FETCH);
}
