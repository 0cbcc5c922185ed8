/* SPDX-License-Identifier: Apache-2.0
 *
 * Reports of hosts, pins, and the state that a reader computes from them.
 */
#include "common/version.h"
#include "server/tree/tree_history.h"
#include "server/tree/tree_rollout.h"
#include "tests/lib/test.h"
#include "tests/lib/tree_fixture.h"

#define TEXT(text) wire_bytes(text, strlen(text))
#define AT(text)   WIRE(Address, address, .path = TEXT(text))
#define OP(kind, field, message) \
    WIRE(Op, op, .body_case = WIRE__OP__BODY_##kind, .field = (message))
#define KEEP_MS   1000000u
#define FILE_PATH "/config/nginx/main"

struct session {
    uint64_t id;
    uint64_t epoch;
    uint64_t sequence;
};

static struct tree_fixture *env;
static struct tree_rollout_reader reader;
static struct buffer seen; /* result of the last read, one line per report */

/* ---- helpers ---- */

static uint64_t now(void)
{
    return tree_applied_index(env->tree);
}

static void set_history(const char *path, Wire__HistoryAction action)
{
    Wire__HistoryOp *op = WIRE(HistoryOp, history_op, .at = AT(path), .action = action);

    op->keep_ms = action == WIRE__HISTORY_ACTION__HISTORY_KEEP ? KEEP_MS : 0;
    assert_int_equal(fixture_apply(env, OP(HISTORY, history, op)), ERR_OK);
}

static void set_mode(const char *path, uint32_t mode)
{
    assert_int_equal(
        fixture_setattr(env, path, WIRE(SetattrOp, setattr_op, .set_mode = true, .mode = mode)),
        ERR_OK);
}

static void make(const char *path, enum node_kind kind)
{
    assert_int_equal(fixture_create(env, path, kind, kind == NODE_FILE ? "1" : ""), ERR_OK);
    set_mode(path, kind == NODE_FILE ? 0644 : 0755);
}

static uint64_t change(const char *path)
{
    assert_int_equal(fixture_write(env, path, "new"), ERR_OK);
    return now();
}

static int setup(void **state)
{
    assert_int_equal(fixture_setup(state), 0);
    env = *state;
    assert_int_equal(fixture_raise(env, FEATURE_LEVEL_MAX), ERR_OK);
    reader = (struct tree_rollout_reader){.who.trusted = true};
    make("/config", NODE_DIR);
    make("/config/nginx", NODE_DIR);
    make(FILE_PATH, NODE_FILE);
    make("/config/nginx.old", NODE_FILE);
    set_history("/config", WIRE__HISTORY_ACTION__HISTORY_KEEP);
    return 0;
}

static int teardown(void **state)
{
    buffer_done(&seen);
    return fixture_teardown(state);
}

FIXTURE(void, setup, teardown);

static struct session session_new(void)
{
    static uint64_t count;
    uint8_t nonce[16] = {0xff};

    put_be64(nonce + 8, ++count);
    Wire__SessionOpenOp *open =
        WIRE(SessionOpenOp, session_open_op, .timeout_ms = 10000,
             .nonce = wire_bytes(nonce, sizeof nonce), .password = wire_bytes(nonce, sizeof nonce));
    assert_int_equal(fixture_apply_command(
                         env, WIRE(Command, command, .op = OP(SESSION_OPEN, session_open, open))),
                     ERR_OK);
    return (struct session){.id = env->result.session, .epoch = env->result.epoch};
}

static void session_end(const struct session *session)
{
    assert_int_equal(fixture_close(env, session->id, session->epoch), ERR_OK);
}

/* Reports with the fixture's identity. With an output, the host has refused the state. */
static enum err report(struct session *session, const char *host, const char *path, uint64_t zxid,
                       const char *output)
{
    Wire__ReportOp *op = WIRE(ReportOp, report_op, .at = AT(path), .host = TEXT(host), .zxid = zxid,
                              .refused = output[0] != '\0', .output = TEXT(output));

    return fixture_apply_command(env,
                                 WIRE(Command, command, .session = session->id,
                                      .epoch = session->epoch, .sequence = ++session->sequence,
                                      .identity = &env->identity, .op = OP(REPORT, report, op)));
}

/* A new host that has read the present state. */
static struct session host_new(const char *host, const char *path, const char *output)
{
    struct session session = session_new();

    assert_int_equal(report(&session, host, path, now(), output), ERR_OK);
    return session;
}

static enum err pin(const char *path, const char *only)
{
    return fixture_apply(
        env, OP(ROLLOUT, rollout, WIRE(RolloutOp, rollout_op, .at = AT(path), .only = TEXT(only))));
}

static uint64_t key_new(const char *name, const char *path, bool read_only)
{
    const uint8_t secret[KEY_SECRET_BYTES] = {1};
    Wire__KeyOp *op = WIRE(KeyOp, key_op, .name = TEXT(name), .path = TEXT(path),
                           .read_only = read_only, .secret = wire_bytes(secret, sizeof secret));

    assert_int_equal(fixture_apply(env, OP(KEY, key, op)), ERR_OK);
    return now();
}

static void note_report(const Wire__HostReport *report)
{
    static const char *const states[] = {"applied", "refused", "waiting", "away", "pinned"};

    assert_int_equal(buffer_append(&seen, report->host.data, report->host.len), ERR_OK);
    assert_int_equal(buffer_printf(&seen, " %s%s", states[report->state],
                                   report->output_hidden ? " hidden" : ""),
                     ERR_OK);
    assert_int_equal(buffer_append(&seen, " ", report->output.len != 0 ? 1 : 0), ERR_OK);
    assert_int_equal(buffer_append(&seen, report->output.data, report->output.len), ERR_OK);
    assert_int_equal(buffer_printf(&seen, ";"), ERR_OK);
}

struct sums {
    enum err err;
    size_t pages;
    uint64_t hosts;
    uint64_t applied;
};

/* Reads all pages into `seen`. */
static struct sums read_all(const char *path)
{
    Wire__RolloutRead *read = WIRE(RolloutRead, rollout_read, .at = AT(path), .all_reports = true);
    struct sums sums = {.err = ERR_OK};

    buffer_clear(&seen);
    assert_int_equal(buffer_printf(&seen, "%s", ""), ERR_OK);
    do {
        struct tree_rollout_page *page = NULL;
        sums.err = tree_rollout_read(env->tree, read, &reader, &page);
        if (sums.err != ERR_OK) {
            return sums;
        }
        for (size_t i = 0; i < page->rollout_count; i++) {
            const Wire__Rollout *row = page->rollouts[i];
            sums.applied += row->applied;
            sums.hosts += row->applied + row->refused + row->waiting + row->away + row->pinned;
        }
        for (size_t i = 0; i < page->report_count; i++) {
            note_report(page->reports[i]);
        }
        sums.pages++;
        read->after = page->next_cookie;
        tree_rollout_page_free(page);
    } while (read->after != 0);
    return sums;
}

static const char *hosts_of(const char *path)
{
    assert_int_equal(read_all(path).err, ERR_OK);
    return (const char *)seen.data;
}

/* Returns the newest state that the host may see; UINT64_MAX if the path has no history. */
static uint64_t allowed(const char *host, const char *path)
{
    struct tree_rollout_page *page = NULL;
    enum err err = tree_rollout_read(
        env->tree, WIRE(RolloutRead, rollout_read, .at = AT(path), .host = TEXT(host)), &reader,
        &page);
    uint64_t zxid = page != NULL ? page->allowed_zxid : UINT64_MAX;

    assert_true(err == ERR_OK || err == ERR_NO_HISTORY);
    tree_rollout_page_free(page);
    return zxid;
}

static size_t count_rows(const char *prefix)
{
    size_t count = 0;

    for (const struct omap_entry *row = omap_seek(env->rows, prefix, strlen(prefix));
         row != NULL && memcmp(row->key, prefix, strlen(prefix)) == 0;
         row = omap_next(env->rows, row)) {
        count += row->deleted ? 0 : 1;
    }
    return count;
}

static void expire(uint64_t ino, uint64_t age_ms)
{
    Wire__ExpireOp *op = WIRE(ExpireOp, expire_op, .ino = ino, .age_ms = age_ms);

    assert_int_equal(
        fixture_apply_command(env, WIRE(Command, command, .op = OP(EXPIRE, expire, op))), ERR_OK);
}

/* ---- states ---- */

TEST_F(the_state_of_a_host_follows_the_newest_change_of_its_path)
{
    struct session a = host_new("a", "/config/nginx", "");
    struct session b = host_new("b", "/config/nginx", "");

    assert_int_equal(env->result.change_count, 0);
    (void)change("/config/nginx.old");
    assert_string_equal(hosts_of("/config"), "a applied;b applied;");
    uint64_t zxid = change(FILE_PATH);
    assert_int_equal(report(&a, "a", "/config/nginx", zxid - 1, ""), ERR_OK);
    assert_int_equal(report(&b, "b", "/config/nginx", zxid, "bad"), ERR_OK);
    fixture_reopen(env);
    assert_string_equal(hosts_of("/config"), "a waiting;b refused bad;");
    (void)change(FILE_PATH);
    session_end(&a);
    assert_string_equal(hosts_of("/config"), "a away;b waiting bad;");
}

TEST_F(a_reader_gets_the_paths_at_and_below_its_own)
{
    (void)host_new("dir", "/config/nginx", "");
    (void)host_new("beside", "/config/nginx.old", "");
    (void)host_new("above", "/config", "");
    (void)host_new("missing", "/config/nginx/not/yet", "");
    assert_string_equal(hosts_of("/config/nginx"), "dir applied;missing applied;");
    assert_int_equal(read_all("/").hosts, 4);
    assert_int_equal(fixture_rename(env, "/config", "/moved", FIXTURE_RENAME), ERR_OK);
    assert_int_equal(read_all("/moved/nginx").hosts, 2);
    assert_int_equal(read_all("/config").err, ERR_NO_HISTORY);
}

TEST_F(the_root_can_have_reports_and_pins)
{
    set_history("/", WIRE__HISTORY_ACTION__HISTORY_KEEP);
    make("/file", NODE_FILE);
    (void)host_new("root", "/", "");
    (void)host_new("file", "/file", "");
    assert_int_equal(pin("/", "file"), ERR_OK);
    (void)change("/file");
    assert_string_equal(hosts_of("/"), "root pinned;file waiting;");
    assert_string_equal(hosts_of("/file"), "file waiting;");
}

TEST_F(a_host_keeps_its_state_when_the_past_is_dropped)
{
    (void)change(FILE_PATH);
    (void)host_new("a", FILE_PATH, "");
    (void)change("/config/nginx.old");
    set_history("/config", WIRE__HISTORY_ACTION__HISTORY_FORGET);
    assert_string_equal(hosts_of("/config"), "a applied;");
}

TEST_F(many_hosts_and_paths_come_in_pages_and_each_is_counted_once)
{
    char host[32];
    char path[32];

    for (unsigned i = 0; i < 4000; i++) {
        (void)snprintf(host, sizeof host, "web%u", i);
        (void)snprintf(path, sizeof path, "/config/%u", i < 3000 ? i % 3 : i);
        (void)host_new(host, path, "");
    }
    struct sums sums = read_all("/config");
    assert_int_equal(sums.applied, 4000);
    assert_in_range(sums.pages, 10, 100);
    assert_int_equal(read_all("/config/1").applied, 1000);
}

/* ---- bad reports ---- */

TEST_F(a_report_with_impossible_values_is_refused)
{
    static char text[PATH_BYTES_MAX];
    struct session session = session_new();

    assert_int_equal(report(&session, "a", "/elsewhere", now(), ""), ERR_NO_HISTORY);
    assert_int_equal(report(&session, "a", "config", now(), ""), ERR_BAD_NAME);
    assert_int_equal(report(&session, "a", "", now(), ""), ERR_INVALID);
    assert_int_equal(report(&session, "a", "/config", now() + 1, ""), ERR_HISTORY_FUTURE);
    assert_int_equal(report(&session, "", "/config", now(), ""), ERR_MALFORMED);
    (void)snprintf(text, sizeof text, "%0*d", HOST_NAME_BYTES_MAX + 1, 0);
    assert_int_equal(report(&session, text, "/config", now(), ""), ERR_MALFORMED);
    (void)snprintf(text, sizeof text, "%0*d", REPORT_OUTPUT_BYTES_MAX + 1, 0);
    assert_int_equal(report(&session, "a", "/config", now(), text), ERR_MALFORMED);
    (void)snprintf(text, sizeof text, "/config/%0*d", WATCHED_PATH_BYTES_MAX, 0);
    assert_int_equal(report(&session, "a", text, now(), ""), ERR_NAME_TOO_LONG);
    assert_int_equal(allowed("a", text), 0);
    assert_int_equal(count_rows("Y"), 0);
}

/* ---- clean-up ---- */

TEST_F(a_session_has_one_report_and_so_has_a_name)
{
    struct session first = host_new("a", "/config", "");

    assert_int_equal(report(&first, "b", "/config/nginx", now(), ""), ERR_OK);
    assert_string_equal(hosts_of("/config"), "b applied;");
    (void)host_new("b", "/config/nginx", "bad");
    assert_string_equal(hosts_of("/config"), "b refused bad;");
    assert_int_equal(count_rows("Yr") + count_rows("Yn"), 2);
}

TEST_F(later_reports_remove_hosts_that_were_away_for_the_time_of_the_history)
{
    char host[16];

    (void)host_new("silent", "/config", "");
    for (unsigned i = 0; i < 6; i++) {
        (void)snprintf(host, sizeof host, "old%u", i);
        struct session old = host_new(host, "/config/nginx.old", "");
        session_end(&old);
    }
    expire(UINT64_MAX, 1);
    struct session recent = host_new("recent", "/config", "");
    session_end(&recent);
    struct session live = session_new();
    for (uint64_t age_ms = KEEP_MS; age_ms <= KEEP_MS + 1; age_ms++) {
        assert_int_equal(read_all("/config/nginx.old").hosts, 6);
        expire(UINT64_MAX, age_ms);
        for (unsigned i = 0; i < 6; i++) {
            assert_int_equal(report(&live, "live", "/config", now(), ""), ERR_OK);
        }
    }
    assert_string_equal(hosts_of("/config"), "silent applied;recent away;live applied;");
    assert_int_equal(count_rows("Yn"), 3);
}

/* The counter is set, because that many sessions would take seconds. */
TEST_F(a_host_with_ever_new_names_cannot_fill_the_disk)
{
    uint8_t counter[16] = {0};
    char host[16];

    put_be64(counter, REPORTS_KEPT_MAX - 10);
    assert_int_equal(omap_put(env->rows, "Ys", 2, counter, sizeof counter), ERR_OK);
    (void)host_new("good", "/config", "");
    for (unsigned i = 0; i < 300; i++) {
        (void)snprintf(host, sizeof host, "name%u", i);
        struct session session = host_new(host, "/config", "");
        session_end(&session);
    }
    assert_in_range(count_rows("Yr"), 9, 12);
    assert_int_equal(read_all("/config").applied, 1);
}

TEST_F(the_rows_go_with_their_history)
{
    const Wire__HistoryAction ends[] = {WIRE__HISTORY_ACTION__HISTORY_NONE,
                                        WIRE__HISTORY_ACTION__HISTORY_INHERIT};
    char host[16];
    uint64_t ino = 0;

    for (size_t end = 0; end < 2; end++) {
        for (unsigned i = 0; i < 300; i++) {
            (void)snprintf(host, sizeof host, "web%u", i);
            (void)host_new(host, "/config", "");
        }
        assert_int_equal(pin("/config/nginx", "web1"), ERR_OK);
        set_history("/config", ends[end]);
        assert_int_equal(count_rows("Yp"), 0);
        fixture_reopen(env);
        for (unsigned i = 0; tree_history_due(env->tree, 0, 0, &ino); i++) {
            assert_true(i < 10);
            expire(ino, 0);
        }
        assert_int_equal(count_rows("Y"), 0);
        set_history("/config", WIRE__HISTORY_ACTION__HISTORY_KEEP);
    }
}

/* ---- pins ---- */

TEST_F(a_host_stays_pinned_when_the_history_drops_the_change)
{
    struct session canary = host_new("canary", "/config", "");

    (void)host_new("web2", "/config", "");
    assert_int_equal(pin("/config", "canary"), ERR_OK);
    assert_int_equal(report(&canary, "canary", "/config", change(FILE_PATH), ""), ERR_OK);
    set_history("/config", WIRE__HISTORY_ACTION__HISTORY_FORGET);
    assert_string_equal(hosts_of("/config"), "canary applied;web2 pinned;");
}

TEST_F(a_pin_keeps_its_state_while_its_patterns_change)
{
    (void)host_new("web10", "/config", "");
    (void)host_new("web2", "/config", "");
    assert_int_equal(pin("/config", "db3,WEB1?"), ERR_OK);
    assert_int_equal(env->result.pin_path.len, strlen("/config"));
    uint64_t zxid = now();
    assert_string_equal(hosts_of("/config"), "web10 applied;web2 applied;");
    (void)change(FILE_PATH);
    assert_string_equal(hosts_of("/config"), "web10 waiting;web2 pinned;");
    assert_int_equal(allowed("web10", "/config"), 0);
    assert_int_equal(allowed("db3", "/config"), 0);
    assert_int_equal(allowed("db33", "/config"), zxid);
    assert_int_equal(pin("/config", "web2"), ERR_OK);
    assert_int_equal(allowed("web10", "/config"), zxid);
    assert_int_equal(pin("/config", ""), ERR_OK);
    assert_int_equal(env->result.pin_path.len, strlen("/config"));
    assert_string_equal(hosts_of("/config"), "web10 waiting;web2 waiting;");
    assert_int_equal(pin("/config", ""), ERR_OK);
    assert_int_equal(env->result.pin_path.len, 0);
}

TEST_F(a_pin_holds_the_paths_above_and_below_it_and_the_oldest_wins)
{
    make("/config/nginx/run", NODE_DIR);
    set_history("/config/nginx/run", WIRE__HISTORY_ACTION__HISTORY_NONE);
    assert_int_equal(pin("/config/nginx", "a,b"), ERR_OK);
    uint64_t older = now();
    assert_int_equal(pin(FILE_PATH, "a"), ERR_OK);
    uint64_t newer = now();
    assert_int_equal(allowed("c", FILE_PATH), older);
    assert_int_equal(allowed("b", FILE_PATH), newer);
    assert_int_equal(allowed("b", "/config"), newer);
    assert_int_equal(allowed("b", "/config/nginx/other"), 0);
    assert_int_equal(allowed("c", "/config/nginx.old"), 0);
    assert_int_equal(allowed("c", "/config/nginx/run/pid"), UINT64_MAX);
    assert_int_equal(allowed("c", "/"), older);
    assert_int_equal(allowed("a", "/"), UINT64_MAX);
}

TEST_F(a_pin_ends_its_effect_when_its_path_leaves_the_history)
{
    assert_int_equal(pin(FILE_PATH, "a"), ERR_OK);
    set_history("/config/nginx", WIRE__HISTORY_ACTION__HISTORY_KEEP);
    assert_int_equal(allowed("b", FILE_PATH), 0);
    assert_int_equal(allowed("b", "/config"), 0);
}

TEST_F(pins_are_limited_in_a_history_and_in_the_tree)
{
    char path[32];

    for (unsigned i = 0; i < PINS_MAX; i++) {
        unsigned dir = i / PINS_PER_HISTORY_MAX;
        (void)snprintf(path, sizeof path, "/%u", dir);
        if (i % PINS_PER_HISTORY_MAX == 0) {
            make(path, NODE_DIR);
            set_history(path, WIRE__HISTORY_ACTION__HISTORY_KEEP);
            assert_int_equal(pin("/0/more", i != 0 ? "a" : ""), i != 0 ? ERR_LIMIT : ERR_OK);
        }
        (void)snprintf(path, sizeof path, "/%u/%u", dir, i);
        assert_int_equal(pin(path, "a"), ERR_OK);
    }
    assert_int_equal(pin("/config", "a"), ERR_LIMIT);
    assert_int_equal(pin("/0/0", "b"), ERR_OK);
    assert_int_equal(read_all("/").err, ERR_OK);
}

/* ---- permissions and keys ---- */

TEST_F(a_report_needs_read_access_and_a_pin_write_access)
{
    struct session session = session_new();

    set_mode("/config/nginx", 0711);
    set_mode("/config/nginx.old", 0602);
    fixture_become(env, 1000, 1000);
    assert_int_equal(report(&session, "a", "/config/nginx", now(), ""), ERR_ACCESS);
    assert_int_equal(report(&session, "a", "/config/nginx/missing", now(), ""), ERR_ACCESS);
    assert_int_equal(report(&session, "a", "/config/nginx.old", now(), ""), ERR_ACCESS);
    assert_int_equal(report(&session, "a", FILE_PATH, now(), ""), ERR_OK);
    assert_int_equal(pin(FILE_PATH, "a"), ERR_ACCESS);
    assert_int_equal(pin(FILE_PATH, ""), ERR_ACCESS);
    assert_int_equal(pin("/config/missing", "a"), ERR_ACCESS);
    assert_int_equal(pin("/config/nginx.old", "a"), ERR_OK);
}

TEST_F(a_user_sees_only_readable_paths_and_no_output_about_closed_files)
{
    (void)host_new("a", "/config", "line of main");
    (void)host_new("b", FILE_PATH, "line of main");
    reader.who = (struct tree_identity){.uid = 1000, .gid = 1000};
    assert_string_equal(hosts_of("/config"), "a refused line of main;b refused line of main;");
    set_mode(FILE_PATH, 0600);
    fixture_become(env, 1000, 1000);
    (void)host_new("mine", "/config", "own");
    assert_string_equal(hosts_of("/config"), "a waiting hidden;mine refused own;");
    assert_int_equal(read_all("/config").hosts, 2);
    assert_int_equal(read_all(FILE_PATH).err, ERR_ACCESS);
    reader.counts_all = true;
    assert_string_equal(hosts_of("/config"), "a waiting hidden;mine refused own;");
    assert_int_equal(read_all("/config").hosts, 3);
}

TEST_F(a_read_only_key_reports_and_cannot_pin_or_replace_a_report)
{
    uint64_t key = key_new("web", "/config/nginx", /* read_only */ true);
    struct session session = session_new();

    (void)host_new("a", "/config/nginx", "bad");
    env->identity.key = key;
    assert_int_equal(report(&session, "a", "/config", now(), ""), ERR_ACCESS);
    assert_int_equal(report(&session, "a", "/config/nginx", now(), ""), ERR_OK);
    assert_int_equal(pin("/config/nginx", "a"), ERR_KEY_READ_ONLY);
    assert_string_equal(hosts_of("/config"), "a applied;a refused bad;");
}

TEST_F(a_bound_key_counts_other_hosts_and_learns_none_of_their_names)
{
    uint64_t key = key_new("web", "/config/nginx", /* read_only */ false);
    struct tree_rollout_page *page = NULL;

    (void)host_new("secret", "/config/nginx", "secret");
    assert_int_equal(pin("/config", "secret"), ERR_OK);
    env->identity.key = key;
    (void)host_new("mine", "/config/nginx", "own");
    reader = (struct tree_rollout_reader){.who = {.trusted = true, .key = key}, .is_bound = true};
    assert_string_equal(hosts_of("/config/nginx"), " refused hidden;mine refused own;");
    Wire__RolloutRead *read =
        WIRE(RolloutRead, rollout_read, .at = AT("/config/nginx"), .host = TEXT("secret"));
    assert_int_equal(tree_rollout_read(env->tree, read, &reader, &page), ERR_OK);
    assert_int_equal(page->report_count, 0);
    assert_int_equal(page->rollouts[0]->only.len, 1);
    tree_rollout_page_free(page);
}
