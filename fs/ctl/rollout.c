/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl rollout: shows which hosts run the newest change, waits for them, and pins hosts (docs/rollout.md).
 *
 * `wait` polls, because the ensemble sends no event when a host reports.
 */
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/parse.h"
#include "common/version.h"
#include "fs/ctl/rollout_table.h"

#define WAIT_S_MAX      (366u * 86400u)
#define PAGES_PER_PAUSE 4u /* the pause between polls grows with the number of pages in the table */
#define UNDO            1  /* id of --undo, which has no short option */

/* The number of hosts that must have a change. */
struct goal {
    uint64_t hosts;   /* required number of hosts, or 0 if `percent` applies */
    uint64_t percent; /* required percentage of hosts; hosts that are away or pinned do not count */
};

/* ---- the verdict ---- */

static bool is_enough(const Wire__Rollout *row, const struct goal *goal)
{
    if (goal->hosts != 0) {
        return row->waiting == 0 || row->applied >= goal->hosts;
    }
    return row->applied * 100 >= goal->percent * (row->applied + row->waiting);
}

/* Finds the newest change among all paths, and returns the number of hosts that have applied it. A path is ignored if
 * all its hosts have the state "away". */
static uint64_t hosts_with_newest(const struct rollout_table *table)
{
    uint64_t zxid = 0;
    uint64_t count = 0;

    for (size_t i = 0; i < table->row_count; i++) {
        const Wire__Rollout *row = table->rows[i];
        bool has_hosts = row->applied + row->refused + row->waiting + row->pinned != 0;
        if (has_hosts && row->zxid >= zxid) {
            count = row->applied + (row->zxid == zxid ? count : 0);
            zxid = row->zxid;
        }
    }
    return count;
}

/* Returns the exit status for the current table. Success requires that at least one host has applied the newest change,
 * even if no host is waiting. */
static enum ctl_exit verdict(const struct rollout_table *table, const struct goal *goal)
{
    bool is_done = hosts_with_newest(table) >= (goal->hosts != 0 ? goal->hosts : 1);

    for (size_t i = 0; i < table->row_count; i++) {
        if (table->rows[i]->refused != 0) {
            return CTL_REFUSED;
        }
        is_done = is_done && is_enough(table->rows[i], goal);
    }
    return is_done ? CTL_OK : CTL_INCOMPLETE;
}

/* If no host is able to apply the change, prints the reason with a hint and returns true. The table alone would not
 * show why the rollout makes no progress. */
static bool explain_no_hosts(const struct ctl *ctl, const struct rollout_table *table)
{
    const char *why = "no host runs 'quorumctl watch --exec' on this path or below it; "
                      "if the hosts watch an ancestor directory, give that path instead";
    uint64_t pinned = 0;
    uint64_t away = 0;

    for (size_t i = 0; i < table->row_count; i++) {
        if (table->rows[i]->waiting + table->rows[i]->refused != 0) {
            return false;
        }
        pinned += table->rows[i]->pinned;
        away += table->rows[i]->away;
    }
    if (hosts_with_newest(table) != 0) {
        return false;
    }
    if (pinned != 0) {
        why = "all hosts are pinned; let some take the change with 'quorumctl rollout only'";
    } else if (away != 0) {
        why = "all hosts are away; 'quorumctl rollout status --long' names them";
    }
    (void)fprintf(stderr, "quorumctl: rollout %s: %s\n", (const char *)ctl->path.data, why);
    return true;
}

/* ---- status and wait ---- */

static bool parse_goal(const struct ctl *ctl, struct goal *out)
{
    const char *text = ctl->given['n'] ? ctl->value['n'] : "100%";
    size_t len = strlen(text);
    char digits[8] = "";

    *out = (struct goal){.hosts = 0};
    if (len != 0 && len <= sizeof digits && text[len - 1] == '%') {
        memcpy(digits, text, len - 1);
    }
    if (parse_u64(digits, 1, 100, &out->percent) == ERR_OK ||
        parse_u64(text, 1, SESSIONS_MAX, &out->hosts) == ERR_OK) {
        return true;
    }
    (void)ctl_usage(ctl, "'%s' is not a number of hosts, such as 3 or 95%%", text);
    return false;
}

/* Connects, and waits until the replica has caught up with the leader. The user might just have made a change through a
 * different replica, and we must not miss that change. */
static bool open_synced(struct ctl *ctl, const char *argument, bool session)
{
    if (!ctl_open(ctl, argument, session)) {
        return false;
    }
    enum err err = ctl_require_level(ctl, FEATURE_HISTORY);
    if (err == ERR_OK) {
        err = ctl_ask(ctl, REQUEST_SYNC(), NULL);
    }
    return ctl_end(ctl, argument, err) == CTL_OK;
}

static ProtobufCBinaryData variable(const char *name)
{
    const char *value = getenv(name);

    return wire_bytes(value, value != NULL ? strlen(value) : 0);
}

/* Reads the table. If a `watch --exec` has started this command, that watch is left out of the table. The watch can
 * report only after this command has ended, so waiting for its report would be futile. */
static enum err read_table(struct ctl *ctl, struct rollout_table *table)
{
    return rollout_table_read(
        ctl,
        WIRE(RolloutRead, rollout_read, .at = AT_TARGET(ctl), .all_reports = ctl->given['l'],
             .except_path = variable("QUORUMFS_PATH"), .except_host = variable("QUORUMFS_HOST")),
        table);
}

/* Polls until the verdict is final or the time is up. */
static enum err poll_table(struct ctl *ctl, const struct goal *goal, uint64_t until_ms,
                           struct rollout_table *table)
{
    bool has_explained = false;

    for (;;) {
        enum err err = read_table(ctl, table);
        if (err != ERR_OK || verdict(table, goal) != CTL_INCOMPLETE) {
            return err;
        }
        has_explained = has_explained || explain_no_hosts(ctl, table);
        if (clock_monotonic_ms() >= until_ms) {
            return ERR_OK;
        }
        for (size_t i = 0; i <= table->pages.count / PAGES_PER_PAUSE; i++) {
            ctl_pause(ctl);
        }
    }
}

/* Prints the table, and undoes the refused changes if --undo was given. `begin_zxid` is the ensemble's zxid when the
 * wait began. */
static enum ctl_exit finish(struct ctl *ctl, const struct rollout_table *table,
                            const struct goal *goal, uint64_t begin_zxid)
{
    enum ctl_exit code = verdict(table, goal);
    json_t *object = ctl->json ? rollout_json(table) : NULL;

    if (!ctl->json) {
        rollout_print(table, ctl->given['l']);
    }
    if (code == CTL_REFUSED && ctl->given[UNDO]) {
        rollout_undo(ctl, table, begin_zxid, object);
    }
    if (ctl->json) {
        const char *result = code == CTL_REFUSED ? "refused" : "incomplete";
        (void)json_object_set_new(object, "result", json_string(code == CTL_OK ? "done" : result));
        ctl_json_print(object);
    }
    return code;
}

static enum ctl_exit run_until(struct ctl *ctl, const char *argument, uint64_t until_ms)
{
    struct rollout_table table = {.row_count = 0};
    struct client_status status;
    struct goal goal;

    if (!parse_goal(ctl, &goal)) {
        return CTL_USAGE;
    }
    if (!open_synced(ctl, argument, /* session */ ctl->given[UNDO])) {
        return CTL_FAILED;
    }
    client_status(ctl->client, &status);
    enum err err = poll_table(ctl, &goal, until_ms, &table);
    enum ctl_exit code =
        err == ERR_OK ? finish(ctl, &table, &goal, status.zxid_seen) : ctl_fail(ctl, argument, err);
    rollout_table_done(&table);
    return code;
}

static enum ctl_exit run_status(struct ctl *ctl, char **argv)
{
    return run_until(ctl, argv[0], 0);
}

static enum ctl_exit run_wait(struct ctl *ctl, char **argv)
{
    uint64_t wait_s = WAIT_S_MAX;

    if (!ctl_number(ctl, 'w', 0, WAIT_S_MAX, &wait_s, "a number of seconds")) {
        return CTL_USAGE;
    }
    return run_until(ctl, argv[0], clock_monotonic_ms() + wait_s * 1000u);
}

/* ---- only and all ---- */

/* Warns if the path does not exist. Pinning such a path is allowed, but the path might be mistyped. In that case all
 * hosts would apply a change that was meant for only a few. */
static void warn_if_missing(struct ctl *ctl)
{
    if (ctl_ask(ctl, REQUEST_LOOKUP(AT_TARGET(ctl)), NULL) == ERR_NO_NODE) {
        (void)fprintf(stderr, "quorumctl: rollout %s: warning: this path does not exist\n",
                      (const char *)ctl->path.data);
    }
}

/* Sets or removes the pin of a path. Then shows all pins that still affect the path, because ancestors and descendants
 * may have pins of their own. */
static enum ctl_exit pin(struct ctl *ctl, const char *argument, ProtobufCBinaryData only)
{
    struct rollout_table table = {.row_count = 0};

    if (!open_synced(ctl, argument, /* session */ true)) {
        return CTL_FAILED;
    }
    Wire__RolloutOp *op = WIRE(RolloutOp, rollout_op, .at = AT_TARGET(ctl), .only = only);
    enum err err = ctl_ask(ctl, REQUEST_OP(ROLLOUT, rollout, op), NULL);
    if (err == ERR_LIMIT) {
        (void)fprintf(stderr,
                      "quorumctl: rollout: too many pins (at most %u in one history and %u in the "
                      "tree); end one "
                      "with 'quorumctl rollout all'\n",
                      PINS_PER_HISTORY_MAX, PINS_MAX);
    }
    if (err == ERR_OK) {
        warn_if_missing(ctl);
    }
    /* Ignore a failure to read the table. The change was made, even if the user is not allowed to read the result. */
    bool is_read = err == ERR_OK && read_table(ctl, &table) == ERR_OK;
    if (is_read && ctl->json) {
        ctl_json_print(rollout_json(&table));
    } else if (is_read) {
        rollout_print_pins(&table);
    }
    rollout_table_done(&table);
    return ctl_end(ctl, argument, err);
}

/* Rewrites a list of patterns so that single commas separate them. In the input, blanks and line ends are separators
 * too, as in "$(cat canaries)". */
static enum err join_patterns(const char *text, struct buffer *out)
{
    static const char separators[] = ", \t\r\n";
    enum err err = ERR_OK;

    out->max = PIN_PATTERNS_BYTES_MAX;
    for (text += strspn(text, separators); *text != '\0' && err == ERR_OK;) {
        size_t len = strcspn(text, separators);
        err = buffer_append(out, ",", out->len != 0 ? 1 : 0);
        if (err == ERR_OK) {
            err = buffer_append(out, text, len);
        }
        text += len + strspn(text + len, separators);
    }
    return err;
}

static enum ctl_exit run_only(struct ctl *ctl, char **argv)
{
    struct buffer only = {0};
    enum err err = join_patterns(argv[0], &only);
    enum ctl_exit code = CTL_USAGE;

    if (err != ERR_OK) {
        (void)ctl_usage(ctl, "the host names exceed %u bytes; use patterns such as 'web1*'",
                        PIN_PATTERNS_BYTES_MAX);
    } else if (only.len == 0 || only.data[0] == '/') {
        (void)ctl_usage(ctl, "'%s' is not a list of hosts, such as 'web1?,db3'", argv[0]);
    } else {
        code = pin(ctl, argv[1], wire_bytes(only.data, only.len));
    }
    buffer_done(&only);
    return code;
}

static enum ctl_exit run_all(struct ctl *ctl, char **argv)
{
    return pin(ctl, argv[0], wire_bytes(NULL, 0));
}

/* ---- the command ---- */

static const struct action {
    const char *name;
    const char *arguments;
    int argument_count;
    char options[5]; /* letters of the options that the action accepts */
    enum ctl_exit (*run)(struct ctl *ctl, char **argv);
} actions[] = {
    {"status", "PATH", 1, {'l', 'n'}, run_status},
    {"wait", "PATH", 1, {'l', 'n', 'w', UNDO}, run_wait},
    {"only", "HOSTS PATH", 2, {0}, run_only},
    {"all", "PATH", 1, {0}, run_all},
};

static enum ctl_exit run(struct ctl *ctl)
{
    const struct action *action = actions;

    while (strcmp(ctl->argv[0], action->name) != 0) {
        if (++action == actions + sizeof actions / sizeof actions[0]) {
            return ctl_usage(ctl, "expected status, wait, only or all, not '%s'", ctl->argv[0]);
        }
    }
    if (ctl->argc - 1 != action->argument_count) {
        return ctl_usage(ctl, "%s takes %s", action->name, action->arguments);
    }
    for (const struct ctl_option *option = ctl->command->options; option->letter != 0; option++) {
        if (ctl->given[(int)option->letter] && strchr(action->options, option->letter) == NULL) {
            return ctl_usage(ctl, "%s does not take --%s", action->name, option->long_name);
        }
    }
    return action->run(ctl, ctl->argv + 1);
}

const struct command command_rollout = {
    .name = "rollout",
    .arguments = "status|wait|only HOSTS|all PATH",
    .summary = "show which hosts run the newest change, or wait for them",
    .help = "Show and control the hosts that run 'quorumctl watch --exec' on PATH or below\n"
            "it. The path needs a history ('quorumctl history').\n"
            "\n"
            "  status                 count the hosts that have applied the newest change,\n"
            "                         refused it, are still waiting for it, are pinned or\n"
            "                         away; show the reasons of refusals\n"
            "  wait                   wait until all hosts have applied it, or one refuses\n"
            "                         it; hosts that are pinned or away do not count\n"
            "  only HOSTS             let only these hosts take new changes, and pin all\n"
            "                         others to the present state; HOSTS are names or\n"
            "                         patterns, such as 'web1?,db3'\n"
            "  all                    let all hosts take the newest change again\n"
            "\n"
            "  -l, --long             status, wait: also print a line for each host\n"
            "  -n, --hosts N          status, wait: succeed once N hosts have applied the\n"
            "                         change; N may be a percentage, such as 95%\n"
            "  -w, --wait S           wait: give up after S seconds (default: never)\n"
            "      --undo             wait: restore a refused path to the state that the\n"
            "                         refusing hosts still run, unless it has changed since\n"
            "                         the wait began\n"
            "\n"
            "Exit status of status and wait: 0 enough hosts have applied the change, 3 a host\n"
            "refused it, 4 too few hosts have it.\n",
    .options = {{'l', "long", false},
                {'n', "hosts", true},
                {'w', "wait", true},
                {UNDO, "undo", false}},
    .arguments_min = 1,
    .arguments_max = 3,
    .run = run,
};
