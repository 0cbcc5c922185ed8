/* SPDX-License-Identifier: Apache-2.0
 *
 * The tree stores the reports of hosts and the pins of paths, and computes the state of each host for a reader.
 */
#include "server/tree/nodes/history.h"
#include "server/tree/rollout/rollout.h"
#include "tests/lib/tree_steps.h"

#define KEEP_MS 1000000u
#define NGINX   "/config/nginx"
#define MAIN    "/config/nginx/main"
#define OLD     "/config/nginx.old"

#define keep_history(path) \
    assert_ok(history_with(path, .action = WIRE__HISTORY_ACTION__HISTORY_KEEP, .keep_ms = KEEP_MS))
#define change(path)             assert_ok(write_text(path, "new"))
#define expect_hosts(path, text) assert_string_equal(hosts_of(path), text)

static struct tree_rollout_reader reader;
static uint64_t begin_zxid; /* when the reader began to wait */

static void prepare(void)
{
    reader = (struct tree_rollout_reader){.who.trusted = true};
    begin_zxid = 0;
    make_dir("/config");
    make_dir(NGINX);
    make_file(MAIN, "1");
    make_file(OLD, "1");
    keep_history("/config");
}

TREE_FIXTURE(prepare);

static uint64_t new_session(void)
{
    assert_ok(open_numbered_session((uint32_t)last_zxid(), /* in_order */ false));
    return RESULT.session;
}

/* Reports that the host has read the state `zxid`. With an output, the host has refused that state. */
static enum err report(uint64_t session, const char *host, const char *path, uint64_t zxid,
                       const char *output)
{
    Wire__ReportOp *op =
        WIRE(ReportOp, report_op, .at = AT(path), .host = wire_text(host), .zxid = zxid,
             .refused = output[0] != '\0', .output = wire_text(output));
    uint64_t own_session = tested->session;

    tested->session = session;
    enum err err = apply(REQUEST_OP(REPORT, report, op));
    tested->session = own_session;
    return err;
}

/* Adds a host that has read the present state. Returns its session. */
static uint64_t add_host(const char *host, const char *path, const char *output)
{
    uint64_t session = new_session();

    assert_ok(report(session, host, path, last_zxid(), output));
    return session;
}

static enum err pin(const char *path, const char *only)
{
    return apply(REQUEST_OP(ROLLOUT, rollout,
                            WIRE(RolloutOp, rollout_op, .at = AT(path), .only = wire_text(only))));
}

static uint64_t add_nginx_key(bool read_only)
{
    const uint8_t secret[KEY_SECRET_BYTES] = {1};
    Wire__KeyOp *op = WIRE(KeyOp, key_op, .name = wire_text("web"), .path = wire_text(NGINX),
                           .read_only = read_only, .secret = wire_bytes(secret, sizeof(secret)));

    assert_ok(apply(REQUEST_OP(KEY, key, op)));
    return last_zxid();
}

static void print_report(struct buffer *out, const Wire__HostReport *report)
{
    static const char *const states[] = {"applied", "refused", "waiting", "away", "pinned"};

    buffer_append(out, report->host.data, report->host.len);
    buffer_printf(out, " %s%s%s",
                  report->stuck == WIRE__STUCK__STUCK_LOST ? "lost" : states[report->state],
                  report->output_hidden ? " hidden" : "", report->output.len != 0 ? " " : "");
    buffer_append(out, report->output.data, report->output.len);
    buffer_printf(out, ";");
}

struct sums {
    enum err err;
    size_t pages;
    uint64_t hosts;
    uint64_t applied;
};

/* Reads all pages, and prints their reports to last_read.data. */
static struct sums read_all(const char *path)
{
    Wire__RolloutRead *read = WIRE(RolloutRead, rollout_read, .at = AT(path), .all_reports = true,
                                   .begin_zxid = begin_zxid);
    struct sums sums = {.err = ERR_OK};

    buffer_clear(&last_read.data);
    do {
        struct tree_rollout_page *page = NULL;
        sums.err = tree_rollout_read(TREE, read, &reader, &page);
        if (sums.err != ERR_OK) {
            return sums;
        }
        for (size_t i = 0; i < page->rollout_count; i++) {
            const Wire__Rollout *row = page->rollouts[i];
            sums.applied += row->applied;
            sums.hosts += row->applied + row->refused + row->waiting + row->away + row->pinned;
        }
        for (size_t i = 0; i < page->report_count; i++) {
            print_report(&last_read.data, page->reports[i]);
        }
        sums.pages++;
        read->after = page->next_cookie;
        tree_rollout_page_free(page);
    } while (read->after != 0);
    return sums;
}

static const char *hosts_of(const char *path)
{
    assert_ok(read_all(path).err);
    return formatted("%.*s", (int)last_read.data.len, last_read.data.data);
}

static enum err read_as_host(const char *host, const char *path, struct tree_rollout_page **out)
{
    return tree_rollout_read(
        TREE, WIRE(RolloutRead, rollout_read, .at = AT(path), .host = wire_text(host)), &reader,
        out);
}

/* Returns the newest state that the host may see: 0 for any, UINT64_MAX if the path has no history. */
static uint64_t allowed(const char *host, const char *path)
{
    struct tree_rollout_page *page = NULL;
    enum err err = read_as_host(host, path, &page);
    uint64_t zxid = page != NULL ? page->allowed_zxid : UINT64_MAX;

    assert_true(err == ERR_OK || err == ERR_NO_HISTORY);
    tree_rollout_page_free(page);
    return zxid;
}

/* ---- states ---- */

TEST_F(the_state_of_a_host_follows_the_newest_change_of_its_path)
{
    uint64_t a = add_host("a", NGINX, "");
    uint64_t b = add_host("b", NGINX, "");

    assert_int_equal(RESULT.change_count, 0);
    change(OLD);
    expect_hosts("/config", "a applied;b applied;");

    change(MAIN);
    uint64_t zxid = last_zxid();
    assert_ok(report(a, "a", NGINX, zxid - 1, ""));
    assert_ok(report(b, "b", NGINX, zxid, "bad"));
    reopen();
    expect_hosts("/config", "a waiting;b refused bad;");
    change(MAIN);
    assert_ok(close_session(a));
    expect_hosts("/config", "a lost;b waiting bad;");
    change(MAIN);
    expect_hosts("/config", "a away;b waiting bad;");
}

TEST_F(a_host_that_applied_the_change_is_lost_only_if_it_leaves_during_the_wait)
{
    uint64_t before = add_host("before", NGINX, "");
    uint64_t during = add_host("during", NGINX, "");

    change(MAIN);
    assert_ok(report(before, "before", NGINX, last_zxid(), ""));
    assert_ok(report(during, "during", NGINX, last_zxid(), ""));
    assert_ok(close_session(before));
    begin_zxid = last_zxid();
    assert_ok(close_session(during));
    assert_ok(close_session(add_host("once", NGINX, "")));
    expect_hosts(NGINX, "before away;during lost;once away;");
    change(MAIN);
    expect_hosts(NGINX, "before away;during lost;once lost;");
    begin_zxid = last_zxid();
    expect_hosts(NGINX, "before away;during away;once away;");
}

TEST_F(a_wait_does_not_chase_changes_that_the_history_does_not_list)
{
    uint64_t a = add_host("a", NGINX, "");

    make_ephemeral(NGINX "/lock1", NODE_FILE);
    begin_zxid = last_zxid();
    expect_hosts(NGINX, "a waiting;");
    assert_ok(report(a, "a", NGINX, last_zxid(), ""));
    make_ephemeral(NGINX "/lock2", NODE_FILE);
    expect_hosts(NGINX, "a applied;");
    change(MAIN);
    expect_hosts(NGINX, "a waiting;");
}

TEST_F(a_host_is_awaited_after_its_path_has_got_a_history_of_its_own)
{
    uint64_t fast = add_host("fast", NGINX, "");

    add_host("slow", NGINX, "");
    keep_history(NGINX);
    expect_name(RESULT.pin_path, NGINX);
    expect_hosts(NGINX, "fast waiting;slow waiting;");
    change(MAIN);
    assert_ok(report(fast, "fast", NGINX, last_zxid(), ""));
    expect_hosts(NGINX, "fast applied;slow waiting;");
    keep_history(NGINX);
    expect_name(RESULT.pin_path, "");
    assert_ok(set_history(NGINX, INHERIT));
    expect_name(RESULT.pin_path, NGINX);
}

TEST_F(reports_of_an_older_level_are_kept_and_then_follow_the_newer_rules)
{
    start_tree(FEATURE_HISTORY);
    prepare();
    add_host("a", NGINX, "old");
    uint64_t a = add_host("a", NGINX, "bad");
    assert_ok(close_session(add_host("b", NGINX, "")));
    assert_int_equal(count_tree_rows("Yw"), 0);
    assert_ok(pin(MAIN, "*"));
    assert_ok(set_history(NGINX, NONE));
    assert_ok(set_history(NGINX, INHERIT));

    raise_level(FEATURE_ROLLOUTS);
    reopen();
    expect_hosts(NGINX, "a refused bad;b away;");
    change(MAIN);
    assert_ok(set_history("/config", FORGET));
    assert_ok(close_session(a));
    expect_hosts(NGINX, "a lost;b away;");
    assert_ok(set_history("/config", NONE));
    assert_int_equal(count_tree_rows("Y"), 0);
}

TEST_F(a_reader_gets_the_paths_at_and_below_its_own)
{
    add_host("dir", NGINX, "");
    add_host("beside", OLD, "");
    add_host("above", "/config", "");
    add_host("missing", NGINX "/not/yet", "");
    expect_hosts(NGINX, "dir applied;missing applied;");
    assert_int_equal(read_all("/").hosts, 4);

    assert_ok(rename_node("/config", "/moved"));
    assert_int_equal(read_all("/moved/nginx").hosts, 2);
    assert_err(read_all("/config").err, ERR_NO_HISTORY);
}

TEST_F(the_root_can_have_reports_and_pins)
{
    keep_history("/");
    make_file("/file", "1");
    add_host("root", "/", "");
    add_host("file", "/file", "");
    assert_ok(pin("/", "file"));
    change("/file");
    expect_hosts("/", "root pinned;file waiting;");
    expect_hosts("/file", "file waiting;");
}

TEST_F(a_host_keeps_its_state_when_the_past_is_dropped)
{
    change(MAIN);
    add_host("a", MAIN, "");
    change(OLD);
    assert_ok(set_history("/config", FORGET));
    expect_hosts("/config", "a applied;");
}

TEST_F(many_hosts_and_paths_come_in_pages_and_each_is_counted_once)
{
    for (size_t i = 0; i < 4000; i++) {
        add_host(formatted("web%zu", i), formatted("/config/%zu", i < 3000 ? i % 3 : i), "");
    }
    expect_fields(read_all("/config"), .applied == 4000, .pages >= 10, .pages <= 100);
    assert_int_equal(read_all("/config/1").applied, 1000);
}

TEST_F(a_report_with_impossible_values_is_refused)
{
    const char *long_host = repeated('0', HOST_NAME_BYTES_MAX + 1);
    const char *long_output = repeated('0', REPORT_OUTPUT_BYTES_MAX + 1);
    const char *long_path = formatted("/config/%s", repeated('0', WATCHED_PATH_BYTES_MAX));
    uint64_t session = new_session();

    assert_err(report(session, "a", "/elsewhere", last_zxid(), ""), ERR_NO_HISTORY);
    assert_err(report(session, "a", "config", last_zxid(), ""), ERR_BAD_NAME);
    assert_err(report(session, "a", "", last_zxid(), ""), ERR_INVALID);
    assert_err(report(session, "a", "/config", last_zxid() + 1, ""), ERR_HISTORY_FUTURE);
    assert_err(report(session, "", "/config", last_zxid(), ""), ERR_MALFORMED);
    assert_err(report(session, long_host, "/config", last_zxid(), ""), ERR_MALFORMED);
    assert_err(report(session, "a", "/config", last_zxid(), long_output), ERR_MALFORMED);
    assert_err(report(session, "a", long_path, last_zxid(), ""), ERR_NAME_TOO_LONG);
    assert_int_equal(allowed("a", long_path), 0);
    assert_int_equal(count_tree_rows("Y"), 0);
}

/* ---- clean-up ---- */

TEST_F(a_session_has_one_report_and_a_new_watch_replaces_one_that_has_ended)
{
    uint64_t first = add_host("a", "/config", "");

    assert_ok(report(first, "b", NGINX, last_zxid(), "bad"));
    assert_ok(close_session(first));
    expect_hosts("/config", "b refused bad;");
    uint64_t killed = add_host("b", NGINX, "");
    expect_hosts("/config", "b applied;");

    add_host("b", NGINX, "");
    change(MAIN);
    assert_ok(close_session(killed));
    expect_hosts("/config", "b waiting;");
    assert_int_equal(count_tree_rows("Yr") + count_tree_rows("Yn") + count_tree_rows("Yw"), 3);
}

TEST_F(a_killed_watch_is_replaced_even_if_its_successor_has_left_first)
{
    uint64_t killed = add_host("a", NGINX, "");

    assert_ok(close_session(add_host("a", NGINX, "")));
    assert_ok(close_session(killed));
    add_host("a", NGINX, "");
    expect_hosts(NGINX, "a applied;");
}

TEST_F(hosts_that_share_a_name_do_not_hide_each_other)
{
    uint64_t first = add_host("clone", NGINX, "");
    uint64_t second = add_host("clone", NGINX, "");

    change(MAIN);
    assert_ok(report(first, "clone", NGINX, last_zxid(), "bad"));
    assert_ok(close_session(first));
    assert_ok(report(second, "clone", NGINX, last_zxid(), ""));
    expect_hosts(NGINX, "clone refused bad;clone applied;");
}

TEST_F(later_reports_remove_hosts_that_were_away_as_long_as_the_history_lasts)
{
    add_host("silent", "/config", "");
    for (size_t i = 0; i < 6; i++) {
        assert_ok(close_session(add_host(formatted("old%zu", i), OLD, "")));
    }
    assert_ok(fixture_expire(tested, UINT64_MAX, 1));
    assert_ok(close_session(add_host("recent", "/config", "")));

    uint64_t live = new_session();
    for (uint64_t age_ms = KEEP_MS; age_ms <= KEEP_MS + 1; age_ms++) {
        assert_int_equal(read_all(OLD).hosts, 6);
        assert_ok(fixture_expire(tested, UINT64_MAX, age_ms));
        for (size_t i = 0; i < 6; i++) {
            assert_ok(report(live, "live", "/config", last_zxid(), ""));
        }
    }
    expect_hosts("/config", "silent applied;recent away;live applied;");
    assert_int_equal(count_tree_rows("Yn"), 3);
}

/* Sets the count of reports, because that many sessions would take seconds. */
static void set_report_count(uint64_t count)
{
    uint8_t counter[16] = {0};

    put_be64(counter, count);
    omap_put(tested->rows, "Ys", 2, counter, sizeof(counter));
}

static void add_absent_hosts(const char *prefix, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        assert_ok(close_session(add_host(formatted("%s%zu", prefix, i), "/config", "")));
    }
}

TEST_F(a_host_that_keeps_changing_its_name_cannot_fill_the_disk)
{
    set_report_count(REPORTS_KEPT_MAX - 10);
    add_host("good", "/config", "");
    add_absent_hosts("name", 300);
    assert_in_range(count_tree_rows("Yr"), 9, 12);
    assert_int_equal(read_all("/config").applied, 1);
}

TEST_F(more_reports_are_kept_only_from_the_level_of_fleets_on)
{
    start_tree(FEATURE_FLEETS - 1);
    prepare();
    set_report_count(65536 - 10); /* Released replicas have this limit, so it must not change. */
    add_absent_hosts("before", 100);
    size_t kept = count_tree_rows("Yr");
    assert_in_range(kept, 9, 12);
    raise_level(FEATURE_FLEETS);
    add_absent_hosts("after", 100);
    assert_int_equal(count_tree_rows("Yr"), kept + 100);
}

TEST_F(reports_and_pins_are_removed_with_their_history)
{
    uint64_t ino = 0;

    for (size_t round = 0; round < 2; round++) {
        for (size_t i = 0; i < 300; i++) {
            add_host(formatted("web%zu", i), "/config", "");
        }
        assert_ok(pin(NGINX, "web1"));
        assert_ok(round == 0 ? set_history("/config", NONE) : set_history("/config", INHERIT));
        assert_int_equal(count_tree_rows("Yp"), 0);

        reopen();
        for (unsigned i = 0; tree_history_due(TREE, 0, 0, &ino); i++) {
            assert_true(i < 10);
            assert_ok(fixture_expire(tested, ino, 0));
        }
        assert_int_equal(count_tree_rows("Y"), 0);
        keep_history("/config");
    }
}

/* ---- pins ---- */

TEST_F(a_host_stays_pinned_when_the_history_drops_the_change)
{
    uint64_t canary = add_host("canary", "/config", "");

    add_host("web2", "/config", "");
    assert_ok(pin("/config", "canary"));
    change(MAIN);
    assert_ok(report(canary, "canary", "/config", last_zxid(), ""));
    assert_ok(set_history("/config", FORGET));
    expect_hosts("/config", "canary applied;web2 pinned;");
}

TEST_F(a_pin_keeps_its_state_while_its_patterns_change)
{
    add_host("web10", "/config", "");
    add_host("web2", "/config", "");
    assert_ok(pin("/config", "db3,WEB1?"));
    expect_name(RESULT.pin_path, "/config");
    uint64_t zxid = last_zxid();
    expect_hosts("/config", "web10 applied;web2 applied;");

    change(MAIN);
    expect_hosts("/config", "web10 waiting;web2 pinned;");
    assert_int_equal(allowed("web10", "/config"), 0);
    assert_int_equal(allowed("db3", "/config"), 0);
    assert_int_equal(allowed("db33", "/config"), zxid);
    assert_ok(pin("/config", "web2"));
    assert_int_equal(allowed("web10", "/config"), zxid);

    assert_ok(pin("/config", ""));
    expect_name(RESULT.pin_path, "/config");
    expect_hosts("/config", "web10 waiting;web2 waiting;");
    assert_ok(pin("/config", ""));
    expect_name(RESULT.pin_path, "");
}

#define PIN_OP(path, ...) \
    apply(REQUEST_OP(ROLLOUT, rollout, WIRE(RolloutOp, rollout_op, .at = AT(path), __VA_ARGS__)))

static enum err take_iteration(const char *path, const char *only)
{
    return PIN_OP(path, .only = wire_text(only), .deployer = wire_text("me"));
}

static enum err check_lock(uint64_t lock_zxid, uint64_t change_zxid)
{
    Wire__Part *part = WIRE(Part, part, .body_case = WIRE__PART__BODY_CHECK,
                            .check = WIRE(CheckOp, check_op, .at = AT(NGINX),
                                          .lock_zxid = lock_zxid, .change_zxid = change_zxid));

    return apply(REQUEST_MULTI(&part, 1));
}

TEST_F(only_the_offline_agents_of_a_host_are_forgotten_and_not_during_a_deploy)
{
    uint64_t online = add_host("a", MAIN, "");

    assert_ok(close_session(add_host("a", NGINX, "")));
    assert_ok(close_session(add_host("a", OLD, "")));
    assert_ok(close_session(add_host("b", NGINX, "")));
    assert_ok(take_iteration(MAIN, ","));
    uint64_t lock_zxid = last_zxid();
    assert_err(PIN_OP(NGINX, .forgets = wire_text("a")), ERR_BUSY);
    assert_ok(PIN_OP(MAIN, .lock_zxid = lock_zxid));

    assert_ok(pin(NGINX, "a"));
    assert_ok(PIN_OP(NGINX, .forgets = wire_text("a")));
    expect_hosts("/config", "a applied;a away;b away;");
    assert_int_equal(count_tree_rows("Yp"), 1);
    assert_err(PIN_OP(NGINX, .forgets = wire_text("a")), ERR_EXISTS);
    assert_err(PIN_OP(NGINX, .forgets = wire_text("c")), ERR_NO_WATCHER);

    assert_ok(pin(NGINX, ""));
    assert_ok(close_session(online));
    assert_ok(PIN_OP("/config", .forgets = wire_text("a")));
    assert_ok(PIN_OP("/config", .forgets = wire_text("b")));
    assert_int_equal(count_tree_rows("Y"), 0);
}

TEST_F(a_pin_shows_the_state_that_its_rollback_has_restored)
{
    struct tree_rollout_page *page = NULL;
    uint64_t extra_ranks[] = {5};

    assert_ok(take_iteration(NGINX, ","));
    uint64_t lock_zxid = last_zxid();
    assert_ok(PIN_OP(NGINX, .lock_zxid = lock_zxid, .only = wire_text(","), .advances = true,
                     .stage = WIRE(Stage, stage, .count = 1, .n_extra_ranks = 1,
                                   .extra_ranks = extra_ranks, .rollback_zxid = lock_zxid)));
    reopen();
    assert_ok(read_as_host("a", NGINX, &page));
    assert_int_equal(page->rollouts[0]->rollback_zxid, lock_zxid);
    assert_int_equal(page->rollouts[0]->lock_zxid, lock_zxid);
    tree_rollout_page_free(page);
}

TEST_F(a_deploy_keeps_others_out_until_its_session_ends_and_then_its_pin_is_taken_over)
{
    uint64_t own_session = tested->session;
    uint64_t first_session = new_session();

    tested->session = first_session;
    assert_ok(take_iteration(NGINX, "web1"));
    uint64_t first = last_zxid();
    tested->session = own_session;
    assert_int_equal(take_iteration(NGINX, "web2"), ERR_BUSY);
    assert_int_equal(take_iteration("/config", "web2"), ERR_BUSY);
    assert_int_equal(pin(MAIN, "web2"), ERR_BUSY);
    assert_int_equal(pin(NGINX, ""), ERR_BUSY);
    assert_ok(take_iteration("/config/other", "web2"));

    assert_ok(close_session(first_session));
    assert_int_equal(take_iteration(MAIN, "web2"), ERR_PINNED);
    assert_ok(take_iteration(NGINX, "*"));
    uint64_t second = last_zxid();
    assert_int_equal(allowed("web2", NGINX), first);
    assert_int_equal(check_lock(first, second), ERR_LOCK_LOST);
    assert_int_equal(PIN_OP(NGINX, .lock_zxid = first), ERR_LOCK_LOST);
    assert_ok(PIN_OP(NGINX, .lock_zxid = second));
    assert_ok(pin(NGINX, "web1"));
    assert_int_equal(take_iteration(NGINX, "web1"), ERR_PINNED);
}

TEST_F(a_pin_advances_or_ends_only_if_its_path_has_not_changed_since_the_named_change)
{
    assert_ok(take_iteration(NGINX, "web1"));
    uint64_t lock_zxid = last_zxid();
    change(MAIN);
    uint64_t zxid = last_zxid();
    make_file("/config/beside", "1");
    assert_ok(check_lock(lock_zxid, zxid));
    assert_ok(PIN_OP(NGINX, .only = wire_text("web1"), .lock_zxid = lock_zxid, .change_zxid = zxid,
                     .advances = true));
    uint64_t advanced = last_zxid();

    change(MAIN);
    assert_int_equal(check_lock(lock_zxid, zxid), ERR_SUPERSEDED);
    assert_int_equal(PIN_OP(NGINX, .lock_zxid = lock_zxid, .change_zxid = zxid), ERR_SUPERSEDED);
    assert_int_equal(PIN_OP(NGINX, .lock_zxid = lock_zxid, .change_zxid = UINT64_MAX),
                     ERR_HISTORY_FUTURE);
    assert_ok(
        apply(REQUEST_HISTORY(AT("/config"), .action = WIRE__HISTORY_ACTION__HISTORY_FORGET)));
    assert_int_equal(check_lock(lock_zxid, zxid), ERR_SUPERSEDED);
    assert_int_equal(allowed("web2", NGINX), advanced);
}

TEST_F(a_pin_holds_the_paths_above_and_below_it_and_the_oldest_pin_wins)
{
    make_dir(NGINX "/run");
    assert_ok(set_history(NGINX "/run", NONE));
    assert_ok(pin(NGINX, "a,b"));
    uint64_t older = last_zxid();
    assert_ok(pin(MAIN, "a"));
    uint64_t newer = last_zxid();

    assert_int_equal(allowed("c", MAIN), older);
    assert_int_equal(allowed("b", MAIN), newer);
    assert_int_equal(allowed("b", "/config"), newer);
    assert_int_equal(allowed("b", NGINX "/other"), 0);
    assert_int_equal(allowed("c", OLD), 0);
    assert_int_equal(allowed("c", NGINX "/run/pid"), UINT64_MAX);
    assert_int_equal(allowed("c", "/"), older);
    assert_int_equal(allowed("a", "/"), UINT64_MAX);
}

TEST_F(no_history_setting_takes_a_part_of_the_pinned_state_away)
{
    make_dir(NGINX "/ssl");
    make_dir(NGINX "/run");
    make_dir("/config/other");
    keep_history(NGINX "/run");
    assert_ok(pin(NGINX, "a"));
    assert_err(set_history(NGINX, KEEP), ERR_PINNED);
    assert_err(set_history(NGINX "/ssl", NONE), ERR_PINNED);
    assert_err(set_history(NGINX "/run", INHERIT), ERR_PINNED);
    keep_history(NGINX "/run");
    keep_history("/config");
    keep_history("/config/other");

    assert_ok(pin(NGINX, ""));
    assert_ok(pin(MAIN, "a"));
    assert_err(set_history(NGINX, NONE), ERR_PINNED);
    assert_ok(pin("/config/other", "a"));
    assert_err(set_history("/config/other", INHERIT), ERR_PINNED);
    assert_ok(set_history(NGINX "/ssl", NONE));
}

TEST_F(pins_are_limited_in_a_history_and_in_the_tree)
{
    for (size_t i = 0; i < PINS_MAX; i++) {
        const char *dir = formatted("/%zu", i / PINS_PER_HISTORY_MAX);
        if (i % PINS_PER_HISTORY_MAX == 0) {
            make_dir(dir);
            keep_history(dir);
            assert_err(pin("/0/more", i != 0 ? "a" : ""), i != 0 ? ERR_PINS_FULL : ERR_OK);
        }
        assert_ok(pin(formatted("%s/%zu", dir, i), "a"));
    }
    assert_err(pin("/config", "a"), ERR_PINS_FULL);
    assert_ok(pin("/0/0", "b"));
    assert_ok(read_all("/").err);
}

/* ---- permissions and keys ---- */

TEST_F(a_report_needs_read_access_and_a_pin_needs_write_access)
{
    uint64_t session = new_session();

    change_mode(NGINX, 0711);
    change_mode(OLD, 0602);
    become_user(1000);
    assert_err(report(session, "a", NGINX, last_zxid(), ""), ERR_ACCESS);
    assert_err(report(session, "a", NGINX "/missing", last_zxid(), ""), ERR_ACCESS);
    assert_err(report(session, "a", OLD, last_zxid(), ""), ERR_ACCESS);
    assert_ok(report(session, "a", MAIN, last_zxid(), ""));
    assert_err(pin(MAIN, "a"), ERR_ACCESS);
    assert_err(pin(MAIN, ""), ERR_ACCESS);
    assert_err(pin("/config/missing", "a"), ERR_ACCESS);
    assert_ok(pin(OLD, "a"));
}

TEST_F(a_user_sees_only_readable_paths_and_no_output_about_unreadable_files)
{
    add_host("a", "/config", "line of main");
    add_host("b", MAIN, "line of main");
    reader.who = (struct tree_identity){.uid = 1000, .gid = 1000};
    expect_hosts("/config", "a refused line of main;b refused line of main;");

    change_mode(MAIN, 0600);
    become_user(1000);
    add_host("mine", "/config", "own");
    expect_hosts("/config", "a waiting hidden;mine refused own;");
    assert_int_equal(read_all("/config").hosts, 2);
    assert_err(read_all(MAIN).err, ERR_ACCESS);

    reader.counts_all = true;
    expect_hosts("/config", "a waiting hidden;mine refused own;");
    assert_int_equal(read_all("/config").hosts, 3);
}

TEST_F(the_output_about_a_removed_secret_stays_hidden_and_forget_drops_it)
{
    make_dir(NGINX "/ssl");
    assert_ok(set_history(NGINX "/ssl", NONE));
    uint64_t a = add_host("a", NGINX, "");
    make_with(NGINX "/ssl/key", NODE_FILE, .mode = 0600);
    uint64_t zxid = last_zxid();
    assert_ok(report(a, "a", NGINX, zxid, "tiger"));
    assert_ok(set_history("/config", FORGET));
    expect_hosts(NGINX, "a refused tiger;");

    zxid = last_zxid();
    assert_ok(remove_node(NGINX "/ssl/key"));
    assert_ok(report(a, "a", NGINX, zxid, "tiger"));
    expect_hosts(NGINX, "a waiting tiger;");
    reader.who = (struct tree_identity){.uid = 1000, .gid = 1000};
    expect_hosts(NGINX, "a waiting hidden;");

    assert_ok(set_history("/config", FORGET));
    for (size_t sent = 0; sent < 2; sent++) {
        const struct omap_entry *row = omap_seek(tested->rows, "Yr", 2);
        assert_null(memmem(row->value, row->value_len, "tiger", 5));
        assert_ok(report(a, "a", NGINX, zxid, "tiger"));
    }
}

TEST_F(a_read_only_key_reports_but_cannot_pin_or_replace_a_report)
{
    uint64_t key = add_nginx_key(/* read_only */ true);
    uint64_t session = new_session();

    add_host("a", NGINX, "bad");
    tested->identity.key = key;
    assert_err(report(session, "a", "/config", last_zxid(), ""), ERR_ACCESS);
    assert_ok(report(session, "a", NGINX, last_zxid(), ""));
    assert_err(pin(NGINX, "a"), ERR_KEY_READ_ONLY);
    expect_hosts("/config", "a applied;a refused bad;");
}

TEST_F(a_bound_key_counts_other_hosts_but_learns_none_of_their_names)
{
    uint64_t key = add_nginx_key(/* read_only */ false);
    struct tree_rollout_page *page = NULL;

    add_host("secret", NGINX, "secret");
    assert_ok(pin("/config", "secret"));
    tested->identity.key = key;
    add_host("mine", NGINX, "own");
    reader = (struct tree_rollout_reader){.who = {.trusted = true, .key = key}, .is_bound = true};
    expect_hosts(NGINX, " refused hidden;mine refused own;");

    assert_ok(read_as_host("secret", NGINX, &page));
    expect_fields(*page, .report_count == 0, .rollouts[0]->only.len == 1);
    tree_rollout_page_free(page);
}

#define deploy_op(path, ...) \
    apply(REQUEST_OP(ROLLOUT, rollout, WIRE(RolloutOp, rollout_op, .at = AT(path), __VA_ARGS__)))

/* Begins a deploy that admits all hosts. Returns its lock_zxid. */
static uint64_t begin_deploy(const char *path)
{
    assert_ok(deploy_op(path, .only = wire_text("*"), .deployer = wire_text("ci")));
    return last_zxid();
}

TEST_F(the_end_of_a_session_closes_the_pins_of_its_deploys_and_no_others)
{
    uint64_t lock_zxid = begin_deploy(NGINX);
    uint64_t other_lock_zxid = begin_deploy(OLD);

    assert_ok(pin("/config/by-hand", "a"));
    assert_int_equal(allowed("a", NGINX), 0);
    assert_ok(fixture_close(tested, tested->session, tested->epoch));
    expect_name(RESULT.pin_path, "/");
    assert_int_equal(allowed("a", NGINX), lock_zxid);
    assert_int_equal(allowed("a", OLD), other_lock_zxid);
    assert_int_equal(allowed("a", "/config/by-hand"), 0);

    tested->session = new_session();
    assert_err(deploy_op(NGINX, .lock_zxid = lock_zxid, .same_session = true), ERR_LOCK_LOST);
    assert_ok(deploy_op(NGINX, .lock_zxid = lock_zxid));
}

TEST_F(an_abort_takes_only_the_pin_of_a_deploy_and_leaves_no_row)
{
    uint64_t first = tested->session;
    uint64_t lock_zxid = begin_deploy(NGINX);

    assert_ok(pin(OLD, "a"));
    tested->session = new_session();
    assert_err(deploy_op(OLD, .only = wire_text("*"), .deployer = wire_text("me"), .aborts = true),
               ERR_LOCK_LOST);
    assert_ok(
        deploy_op(NGINX, .only = wire_text("*"), .deployer = wire_text("me"), .aborts = true));
    assert_int_equal(allowed("a", NGINX), lock_zxid);
    assert_err(deploy_op(NGINX, .lock_zxid = lock_zxid), ERR_LOCK_LOST);
    assert_memory_equal(omap_seek(tested->rows, "Ya", 2)->value, "me", 2);
    assert_ok(fixture_close(tested, first, tested->epoch));
    assert_memory_equal(omap_seek(tested->rows, "Ya", 2)->key, "Yp", 2);
}
