/* SPDX-License-Identifier: Apache-2.0
 *
 * Hosts read, report, die and return at random, while the files change, pins come and go, and the history drops its
 * past. A model counts versions instead of zxids and applies the rule of docs/reference/deploys.md, "Waiting". The tree and
 * quorumctl must reach the same verdict after every step. QUORUMFS_SEEDS sets the number of runs.
 */
#include "common/host/parse.h"
#include "server/tree/nodes/history.h"
#include "server/tree/rollout/rollout.h"
#include "tests/lib/tree_steps.h"
/* This header comes last, because its <fcntl.h> defines LOCK_READ. */
#include "fs/ctl/deploy/rollout/rollout.h"

#define STEPS 300u
#define HOSTS 4u
#define APP   "/config/app"

TREE_FIXTURE(NULL);

/* A state of APP as a host has read it. Version 1 is the first. */
struct reading {
    uint64_t zxid;
    size_t version;
    bool is_pinned;
};

struct host {
    uint64_t session; /* 0 while the host is away */
    bool is_known;    /* it has been started */
    struct reading reading;
    struct reading reported;
    bool has_refused;
    uint64_t running_zxid;
    size_t accepted_count;
    size_t accepted[STEPS]; /* versions, in the order in which the host ran them */
    bool left_since_change;
    bool left_since_pin;
};

static struct model {
    size_t version;
    uint64_t version_zxids[STEPS + 2];
    struct reading pin; /* zxid is 0 without a pin */
    size_t canary;      /* the only host that the pin admits */
    bool has_lock;
    struct host hosts[HOSTS];
} model;

static size_t verdicts[CTL_INCOMPLETE + 1]; /* how often each verdict was due */

/* ---- the rule ---- */

static uint64_t oldest_zxid(void)
{
    struct tree_history history;

    assert_true(tree_history_next(TREE, 0, &history));
    return history.since_zxid;
}

static bool is_held_back(size_t i)
{
    return model.pin.zxid != 0 && i != model.canary &&
           (model.pin.version < model.version || model.pin.zxid < oldest_zxid());
}

static enum ctl_exit due_verdict(void)
{
    size_t running = 0;
    size_t owing = 0;

    for (size_t i = 0; i < HOSTS; i++) {
        const struct host *host = &model.hosts[i];
        bool has_tried = host->reported.version == model.version;
        bool was_there =
            host->left_since_change && (!host->reported.is_pinned || host->left_since_pin);
        if (!host->is_known || is_held_back(i)) {
            continue;
        }
        if (has_tried && host->has_refused) {
            return CTL_REFUSED;
        }
        running += has_tried && host->session != 0;
        owing += !has_tried && (host->session != 0 || was_there);
    }
    return running != 0 && owing == 0 ? CTL_OK : CTL_INCOMPLETE;
}

/* Returns the newest version before the present one that more than half of the hosts have run last, or 0. */
static size_t majority_version(void)
{
    for (size_t version = model.version - 1; version > 0; version--) {
        size_t count = 0;
        for (size_t i = 0; i < HOSTS; i++) {
            const struct host *host = &model.hosts[i];
            size_t last = host->accepted_count;
            while (last > 0 && host->accepted[last - 1] == model.version) {
                last--;
            }
            count += last > 0 && host->accepted[last - 1] >= version;
        }
        if (2 * count > HOSTS) {
            return version;
        }
    }
    return 0;
}

static void compare(const char *path)
{
    const struct tree_rollout_reader reader = {.who.trusted = true};
    struct tree_rollout_page *page = NULL;

    assert_ok(tree_rollout_read(
        TREE, WIRE(RolloutRead, rollout_read, .at = AT(path), .all_reports = true), &reader,
        &page));
    const struct rollout_table table = {.row_count = page->rollout_count,
                                        .rows = page->rollouts,
                                        .report_count = page->report_count,
                                        .reports = page->reports};
    enum ctl_exit due = due_verdict();
    assert_int_equal(rollout_verdict(&table, &(struct rollout_goal){.percent = 100}), due);
    verdicts[due]++;
    if (due == CTL_REFUSED && majority_version() != 0) {
        assert_in_range(rollout_accepted_zxid(&table, table.rows[0]),
                        model.version_zxids[majority_version()],
                        model.version_zxids[model.version] - 1);
    }
    tree_rollout_page_free(page);
}

/* ---- steps ---- */

static void note_version(void)
{
    model.version_zxids[++model.version] = last_zxid();
    for (size_t i = 0; i < HOSTS; i++) {
        model.hosts[i].left_since_change = false;
    }
}

static void step_change(void)
{
    static const char *const files[] = {APP "/main", APP "/sites/shop", APP "/ssl/key"};

    if (one_in(4)) {
        assert_ok(model.has_lock ? remove_node(APP "/lock")
                                 : create_with(APP "/lock", NODE_FILE, .ephemeral = true));
        model.has_lock = !model.has_lock;
    } else if (one_in(6)) {
        assert_ok(apply(TRANSACTION(PART_RENAME(APP, "/config/moved", false),
                                    PART_RENAME("/config/moved", APP, false))));
    } else {
        assert_ok(write_text(one_of(files), "new"));
    }
    note_version();
}

/* None of these is a change of APP. */
static void step_noise(void)
{
    switch (random_below(5)) {
    case 0:
        assert_ok(set_history("/config", FORGET));
        break;
    case 1:
        assert_ok(set_attr(APP "/main", .set_mtime = true, .mtime_ns = 1));
        break;
    case 2:
        reopen();
        break;
    default: /* In a small history, this drops older changes. */
        assert_ok(write_text("/config/app2", repeated('x', 900)));
    }
}

static void step_pin(void)
{
    bool ends = model.pin.zxid != 0 && one_in(2);

    model.canary = random_below(HOSTS + 1);
    const char *only = ends ? "" : formatted("web%zu", model.canary);
    assert_ok(apply(REQUEST_OP(
        ROLLOUT, rollout, WIRE(RolloutOp, rollout_op, .at = AT(APP), .only = wire_text(only)))));
    if (ends || model.pin.zxid == 0) {
        model.pin = (struct reading){ends ? 0 : last_zxid(), model.version, true};
    }
    for (size_t i = 0; i < HOSTS; i++) {
        model.hosts[i].left_since_pin = false;
    }
}

static struct reading read_state(size_t i)
{
    return model.pin.zxid != 0 && i != model.canary
               ? model.pin
               : (struct reading){last_zxid(), model.version, false};
}

static void send_report(size_t i, struct reading reading, bool refuses)
{
    struct host *host = &model.hosts[i];
    uint64_t own_session = tested->session;

    if (!refuses && reading.version != 0) {
        host->running_zxid = reading.zxid;
        host->accepted[host->accepted_count++] = reading.version;
    }
    host->reported = reading;
    host->has_refused = refuses;
    tested->session = host->session;
    assert_ok(apply(REQUEST_OP(REPORT, report,
                               WIRE(ReportOp, report_op, .at = AT(APP),
                                    .host = wire_text(formatted("web%zu", i)), .zxid = reading.zxid,
                                    .refused = refuses, .running_zxid = host->running_zxid,
                                    .pinned = reading.is_pinned))));
    tested->session = own_session;
}

static void step_host(size_t i)
{
    struct host *host = &model.hosts[i];

    if (host->session == 0) {
        if (one_in(2)) {
            assert_ok(open_numbered_session((uint32_t)last_zxid(), /* in_order */ false));
            host->session = RESULT.session;
            host->is_known = true;
            host->reading.zxid = 0;
            send_report(i, (struct reading){.is_pinned = read_state(i).is_pinned}, false);
        }
    } else if (one_in(10)) {
        assert_ok(close_session(host->session));
        host->session = 0;
        host->left_since_change = true;
        host->left_since_pin = true;
    } else if (host->reading.zxid == 0 && one_in(3)) {
        host->reading = read_state(i); /* The command runs until a later step. */
    } else {
        send_report(i, host->reading.zxid != 0 ? host->reading : read_state(i), one_in(10));
        host->reading.zxid = 0;
    }
}

static void run_seed(uint64_t seed)
{
    model = (struct model){.version = 0};
    random_state = seed * 0x9e3779b97f4a7c15U;
    start_tree(FEATURE_LEVEL_MAX);
    make_dir("/config");
    make_dir(APP);
    make_dir(APP "/sites");
    make_dir(APP "/ssl");
    make_file(APP "/sites/shop", "1");
    make_file(APP "/ssl/key", "1");
    make_file("/config/app2", "1");
    assert_ok(history_with("/config", .bytes_max = seed % 2 == 0 ? 2 * KIB : 0));
    assert_ok(seed % 3 == 0 ? set_history(APP "/ssl", KEEP) : set_history(APP "/ssl", NONE));
    make_file(APP "/main", "1");
    note_version();
    while (!model.hosts[0].is_known) {
        step_host(0);
    }
    for (size_t i = 0; i < STEPS; i++) {
        if (one_in(12)) {
            step_change();
        } else if (one_in(25)) {
            step_pin();
        } else if (one_in(6)) {
            step_noise();
        } else {
            step_host(random_below(HOSTS));
        }
        compare(one_in(2) ? APP : "/config");
    }
}

TEST_F(wait_succeeds_exactly_when_the_hosts_run_the_change)
{
    const char *seeds = getenv("QUORUMFS_SEEDS");
    uint64_t count = 30;

    assert_true(seeds == NULL || parse_u64(seeds, 1, UINT32_MAX, &count) == ERR_OK);
    for (uint64_t seed = 1; seed <= count; seed++) {
        print_message("seed %llu\n", (unsigned long long)seed);
        run_seed(seed);
    }
    assert_true(verdicts[CTL_OK] > count && verdicts[CTL_REFUSED] > count &&
                verdicts[CTL_INCOMPLETE] > count);
}
