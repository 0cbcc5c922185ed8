/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl rollout: shows which hosts run the newest change, waits for them, and pins hosts (docs/reference/deploys.md).
 */
#include <string.h>
#include <sys/param.h>

#include "common/base/clock.h"
#include "common/host/parse.h"
#include "fs/ctl/agent/watch/rollback_service.h"
#include "fs/ctl/core/node.h"
#include "fs/ctl/core/resolve.h"
#include "fs/ctl/deploy/rollout/rollout.h"

/* A wait often begins together with its agents, so it says only after this time that there is none. */
#define AGENT_START_MS 10000u

struct options {
    struct rollout_goal goal;
    uint64_t wait_ms;
    uint64_t change_zxid; /* or 0 */
    bool is_long;
    bool undoes;
};

#define OPTIONS struct options

/* One run of `status` or `wait`. */
struct wait {
    struct options options;
    uint64_t begin_zxid; /* the ensemble's zxid when the wait began */
    uint64_t until_ms;
    bool outlasts_deploys;    /* the hosts that a running deploy holds back count */
    struct last_change later; /* the change that has superseded change_zxid; else all zero */
};

/* ---- explanations ---- */

/* If no host is able to apply the change, prints the reason with a hint and returns true. The table alone would not
 * show why the rollout makes no progress. */
static bool explain_no_hosts(const struct ctl *ctl, const struct rollout_table *table)
{
    const char *why = "no host runs an agent ('quorumctl watch' with --file, --install, "
                      "--service or --exec) on this path or below it; "
                      "if the hosts watch an ancestor directory, give that path instead";
    const Wire__Rollout *row = rollout_unserved(table);

    for (size_t i = 0; i < table->row_count; i++) {
        if (table->rows[i]->waiting + table->rows[i]->refused != 0) {
            return false;
        }
    }
    if (rollout_verdict(table, &(struct rollout_goal){.percent = 100}) == CTL_OK) {
        return false;
    }
    if (row != NULL && row->pinned != 0) {
        why = "all hosts are pinned; let some take the change with 'quorumctl rollout only'";
    } else if (row != NULL) {
        why = "all hosts are offline; 'quorumctl rollout status --long' names them";
    }
    char path[PATH_BYTES_MAX + 1];
    if (row != NULL) {
        (void)snprintf(path, sizeof path, "%.*s", (int)row->path.len, (const char *)row->path.data);
    }
    message_print(LOG_LEVEL_WARN, row != NULL ? path : ctl_target(ctl), "%s", why);
    return true;
}

/* `row` may be NULL. */
static void explain_abandoned(const struct ctl *ctl, const Wire__Rollout *row)
{
    if (row != NULL) {
        (void)fflush(stdout);
        message_print(LOG_LEVEL_WARN, ctl_target(ctl),
                      "a deploy has died or stopped, and its pin keeps changes from the hosts; "
                      "deploy again, or go back with 'quorumctl deploy --abort'");
    }
}

/* ---- status and wait ---- */

static bool take_goal(const struct ctl *ctl, struct option_use use, void *field)
{
    struct rollout_goal *out = field;
    const char *text = use.text;
    size_t len = strlen(text);
    char digits[8] = "";

    *out = (struct rollout_goal){.hosts = 0};
    if (len != 0 && len <= sizeof digits && text[len - 1] == '%') {
        memcpy(digits, text, len - 1);
    }
    if (parse_u64(digits, 1, 100, &out->percent) == ERR_OK ||
        parse_u64(text, 1, SESSIONS_MAX, &out->hosts) == ERR_OK) {
        return true;
    }
    return BAD_USAGE(ctl, "'%s' is not a number of hosts, such as 3 or 95%%", text);
}

/* Takes a link at the end of ctl->path for its target, on which watches report. */
static enum err follow_link(struct ctl *ctl)
{
    Wire__Attr attr;

    if (node_stat(ctl, AT_TARGET(ctl), &attr) != ERR_OK || attr.kind != WIRE__KIND__KIND_SYMLINK) {
        return ERR_OK;
    }
    return resolve_now(ctl, FOLLOW_ALL, /* changes */ false, &ctl->path);
}

/* Sets wait->later if the path has changed after the named change. Call this after reading the table, which counts the
 * hosts for the newest change. */
static enum err check_change(struct ctl *ctl, struct wait *wait)
{
    struct last_change last;
    enum err err = moment_last_change(ctl, wire_bytes(ctl->path.data, ctl->path.len), 0, &last);

    if (err != ERR_OK || last.zxid <= wait->options.change_zxid) {
        return err;
    }
    wait->later = last;
    return last.is_listed ? ERR_OK : ERR_HISTORY_EXPIRED;
}

static const Wire__Rollout *find_abandoned(const struct rollout_table *table)
{
    for (size_t i = 0; i < table->row_count; i++) {
        if (table->rows[i]->is_abandoned) {
            return table->rows[i];
        }
    }
    return NULL;
}

/* Unlike the pin of `rollout only`, that of a deploy does not say which hosts the user wants to have the change. */
static enum ctl_exit verdict_of(const struct rollout_table *table, const struct wait *wait)
{
    enum ctl_exit verdict = rollout_verdict(table, &wait->options.goal);
    bool is_held_back = find_abandoned(table) != NULL;

    for (size_t i = 0; wait->outlasts_deploys && i < table->row_count; i++) {
        is_held_back =
            is_held_back || (table->rows[i]->lock_zxid != 0 && table->rows[i]->pinned != 0);
    }
    return verdict == CTL_OK && is_held_back ? CTL_INCOMPLETE : verdict;
}

/* True if more time would not change the outcome. A stuck host might return, but only a wait with a limit can hope for
 * that. A rollback needs to hear the other hosts, as long as only hosts refuse that were sick before. */
static bool is_final(const struct ctl *ctl, const struct rollout_table *table,
                     const struct wait *wait)
{
    enum ctl_exit verdict = verdict_of(table, wait);
    const struct rollout_counts counts = rollout_count(table);
    bool has_witness = false;

    for (size_t i = 0; i < table->row_count; i++) {
        has_witness = has_witness || rollout_has_witness(table, table->rows[i]);
    }
    if (verdict == CTL_REFUSED) {
        return !wait->options.undoes || has_witness || counts.waiting == counts.stuck;
    }
    bool needs_help =
        find_abandoned(table) != NULL || (!option_is_given(ctl, "wait") && counts.stuck != 0);
    return verdict == CTL_OK || (needs_help && counts.waiting == counts.stuck);
}

/* Polls until the verdict is final or the time is up. */
static enum err poll_table(struct ctl *ctl, struct wait *wait, struct rollout_table *table)
{
    uint64_t agents_due_ms = MIN(clock_monotonic_ms() + AGENT_START_MS, wait->until_ms);
    unsigned flags = (wait->options.is_long ? ROLLOUT_ALL_REPORTS : 0) |
                     (wait->options.undoes ? ROLLOUT_WITHOUT_BYSTANDERS : 0);
    bool has_explained = false;

    for (;;) {
        TRY(rollout_read(ctl, wait->begin_zxid, flags, table));
        if (wait->until_ms != 0) {
            rollout_discount_unproven(table);
        }
        if (wait->options.change_zxid != 0) {
            TRY(check_change(ctl, wait));
        }
        if (wait->later.is_listed || is_final(ctl, table, wait)) {
            return ERR_OK;
        }
        uint64_t now_ms = clock_monotonic_ms();
        if (!has_explained && (now_ms >= agents_due_ms || rollout_unserved(table) != NULL)) {
            has_explained = explain_no_hosts(ctl, table);
        }
        if (now_ms >= wait->until_ms) {
            return ERR_OK;
        }
        rollout_pause(ctl, table);
    }
}

/* True if a running deploy is about to roll back a refused change itself. Its user then sees the output of the refusal. */
static bool is_up_to_deploy(const struct rollout_table *table)
{
    for (size_t i = 0; i < table->row_count; i++) {
        const Wire__Rollout *row = table->rows[i];
        if (row->refused != 0 && row->lock_zxid != 0 && !row->is_abandoned) {
            return true;
        }
    }
    return false;
}

/* The rollback needs the reports of all hosts, which the polls leave out. */
static void roll_back(struct ctl *ctl, const struct rollout_table *table, const struct wait *wait,
                      json_t *json)
{
    struct rollout_table all = {.row_count = 0};
    enum err err =
        rollout_read(ctl, wait->begin_zxid, ROLLOUT_ALL_REPORTS | ROLLOUT_WITHOUT_BYSTANDERS, &all);

    while (err == ERR_OK && is_up_to_deploy(&all) && clock_monotonic_ms() < wait->until_ms) {
        rollout_pause(ctl, &all);
        err = rollout_read(ctl, wait->begin_zxid, ROLLOUT_ALL_REPORTS | ROLLOUT_WITHOUT_BYSTANDERS,
                           &all);
    }
    if (err != ERR_OK) {
        (void)message_fail(NULL, err, "cannot read the reports: %s", err_text(err));
    }
    rollout_roll_back(ctl, table, err == ERR_OK ? &all : NULL, wait->begin_zxid, json);
    rollout_table_done(&all);
}

/* The table is about the later change, so it is not shown. A rollback means that a host has refused the named one. */
static enum ctl_exit finish_superseded(const struct ctl *ctl, const struct wait *wait)
{
    const struct last_change *later = &wait->later;
    bool is_rolled_back = rollout_is_rollback(later);

    if (ctl->json) {
        ctl_json_print(OBJECT(FIELD("result", is_rolled_back ? "refused" : "superseded"),
                              FIELD("superseded_by", later->zxid)));
    }
    message_print(LOG_LEVEL_WARN, ctl_target(ctl),
                  "zxid %" PRIu64 " was %s by zxid %" PRIu64 " (%s)", wait->options.change_zxid,
                  is_rolled_back ? "rolled back" : "superseded", later->zxid,
                  ctl_quote(later->writer));
    return is_rolled_back ? CTL_REFUSED : CTL_INCOMPLETE;
}

/* Prints the table, and rolls back the refused changes if --undo was given. */
static enum ctl_exit finish(struct ctl *ctl, const struct rollout_table *table,
                            const struct wait *wait)
{
    if (wait->later.is_listed) {
        return finish_superseded(ctl, wait);
    }
    enum ctl_exit code = verdict_of(table, wait);
    json_t *object = ctl->json ? rollout_json(table) : NULL;
    if (!ctl->json) {
        rollout_print(ctl, table, wait->options.is_long);
    }
    if (wait->until_ms == 0) {
        rollout_print_versions(ctl, object);
        rollout_print_failed_deploys(ctl, table, object);
    }
    if (code == CTL_INCOMPLETE) {
        explain_abandoned(ctl, find_abandoned(table));
    }
    if (code == CTL_REFUSED && wait->options.undoes) {
        roll_back(ctl, table, wait, object);
    }
    if (ctl->json) {
        const char *result = code == CTL_REFUSED ? "refused" : "incomplete";
        (void)json_object_set_new(object, "result", json_string(code == CTL_OK ? "done" : result));
        ctl_json_print(message_move_failure(object));
    }
    return code;
}

static enum ctl_exit run_until(struct ctl *ctl, const char *argument, uint64_t until_ms,
                               const struct options *options)
{
    struct rollout_table table = {.row_count = 0};
    struct client_status status;
    struct wait wait = {.options = *options,
                        .until_ms = until_ms,
                        .outlasts_deploys = until_ms != 0 && !option_is_given(ctl, "hosts")};

    if (options->undoes) {
        rollback_service_accept();
    }
    if (!rollout_open(ctl, argument, options->undoes ? SESSION_TIMEOUT_MS_DEFAULT : 0) ||
        ctl_end(ctl, argument, follow_link(ctl)) != CTL_OK) {
        return CTL_FAILED;
    }
    client_status(ctl->client, &status);
    wait.begin_zxid = status.zxid_seen;
    enum err err = options->change_zxid <= wait.begin_zxid ? poll_table(ctl, &wait, &table)
                                                           : ERR_HISTORY_FUTURE;
    enum ctl_exit code = err == ERR_OK ? finish(ctl, &table, &wait) : ctl_fail(ctl, argument, err);
    rollout_table_done(&table);
    return code;
}

static enum ctl_exit run_status(struct ctl *ctl, char **argv, const struct options *options)
{
    return run_until(ctl, argv[0], 0, options);
}

static enum ctl_exit run_wait(struct ctl *ctl, char **argv, const struct options *options)
{
    return run_until(ctl, argv[0], clock_monotonic_ms() + options->wait_ms, options);
}

/* ---- only and all ---- */

/* Warns if the path does not exist. Pinning such a path is allowed, but the path might be mistyped. In that case all
 * hosts would apply a change that was meant for only a few. */
static void warn_if_missing(struct ctl *ctl)
{
    if (ctl_ask(ctl, REQUEST_LOOKUP(AT_TARGET(ctl)), NULL) == ERR_NO_NODE) {
        message_warn_about(ctl_target(ctl), ERR_OK, "this path does not exist");
    }
}

/* Sets or removes the pin of a path. Then shows all pins that still affect the path, because ancestors and descendants
 * may have pins of their own. */
static enum ctl_exit pin(struct ctl *ctl, const char *argument, ProtobufCBinaryData only,
                         uint64_t change_zxid)
{
    struct rollout_table table = {.row_count = 0};
    uint64_t zxid = 0;

    if (!rollout_open(ctl, argument, SESSION_TIMEOUT_MS_DEFAULT)) {
        return CTL_FAILED;
    }
    Wire__RolloutOp *op =
        WIRE(RolloutOp, rollout_op, .at = AT_TARGET(ctl), .only = only, .change_zxid = change_zxid);
    enum err err = rollout_change_pin(ctl, op, /* target */ NULL, /* wait_ms */ 0, &zxid);
    if (err != ERR_OK) {
        return rollout_pin_failed(ctl, argument, err);
    }
    warn_if_missing(ctl);
    /* Ignore a failure to read the table. The change was made, even if the user is not allowed to read the result. */
    bool is_read = rollout_read(ctl, 0, /* flags */ 0, &table) == ERR_OK;
    if (is_read && ctl->json) {
        ctl_json_print(rollout_json(&table));
    } else if (is_read) {
        rollout_print_pins(ctl, &table);
    }
    rollout_table_done(&table);
    return CTL_OK;
}

static enum ctl_exit run_only(struct ctl *ctl, char **argv, const struct options *options)
{
    struct buffer only = {0};
    enum ctl_exit code =
        rollout_parse_hosts(ctl, argv[0], &only)
            ? pin(ctl, argv[1], wire_bytes(only.data, only.len), options->change_zxid)
            : CTL_USAGE;

    buffer_done(&only);
    return code;
}

static enum ctl_exit run_all(struct ctl *ctl, char **argv, const struct options *options)
{
    return pin(ctl, argv[0], wire_bytes(NULL, 0), options->change_zxid);
}

/* ---- forget ---- */

static enum ctl_exit fail_to_forget(const struct ctl *ctl, const char *host, const char *argument,
                                    enum err err)
{
    if (err == ERR_EXISTS) {
        return ctl_fail_because(
            ctl, argument, err,
            "%s is online; stop its agent first, and wait 10 s if it was killed", ctl_quote(host));
    }
    if (err == ERR_NO_WATCHER) {
        return ctl_fail_because(ctl, argument, err,
                                "no host '%s' is known at or below this path; 'quorumctl rollout "
                                "status --long' lists the hosts",
                                ctl_quote(host));
    }
    return rollout_pin_failed(ctl, argument, err);
}

static enum ctl_exit run_forget(struct ctl *ctl, char **argv, const struct options *options)
{
    const char *host = argv[0];

    (void)options;
    if (host[0] == '\0' || strlen(host) > HOST_NAME_BYTES_MAX || strpbrk(host, ", ") != NULL) {
        return ctl_usage(ctl, "'%s' is not the name of one host", ctl_quote(host));
    }
    if (!rollout_open(ctl, argv[1], SESSION_TIMEOUT_MS_DEFAULT)) {
        return CTL_FAILED;
    }
    Wire__RolloutOp *op =
        WIRE(RolloutOp, rollout_op, .at = AT_TARGET(ctl), .forgets = wire_text(host));
    enum err err = ctl_ask(ctl, REQUEST_OP(ROLLOUT, rollout, op), NULL);
    if (err != ERR_OK) {
        return fail_to_forget(ctl, host, argv[1], err);
    }
    if (ctl->json) {
        ctl_json_print(OBJECT(FIELD("host", op->forgets), FIELD("path", ctl->path)));
    }
    return CTL_OK;
}

/* ---- the command ---- */

static const struct action {
    const char *name;
    const char *arguments;
    int argument_count;
    const char *options[6]; /* that the action accepts, and then NULL */
    enum ctl_exit (*run)(struct ctl *ctl, char **argv, const struct options *options);
} actions[] = {
    {"status", "PATH", 1, {"long", "hosts"}, run_status},
    {"wait", "PATH", 1, {"long", "hosts", "wait", "undo", "change"}, run_wait},
    {"only", "HOSTS PATH", 2, {NULL}, run_only},
    {"all", "PATH", 1, {"change"}, run_all},
    {"forget", "HOST PATH", 2, {NULL}, run_forget},
};

static enum ctl_exit run(struct ctl *ctl)
{
    const struct action *action = actions;
    struct options options = {.goal.percent = 100, .wait_ms = ROLLOUT_WAIT_MS_MAX};

    while (strcmp(ctl->argv[0], action->name) != 0) {
        if (++action == actions + sizeof actions / sizeof actions[0]) {
            return ctl_usage(ctl, "expected status, wait, only, all or forget, not '%s'",
                             ctl->argv[0]);
        }
    }
    if (ctl->argc - 1 != action->argument_count) {
        return ctl_usage(ctl, "%s takes %s", action->name, action->arguments);
    }
    const struct option_row *other = option_given_besides(ctl, action->options);
    if (other != NULL) {
        return ctl_usage(ctl, "%s does not take --%s", action->name, other->name);
    }
    return OPTIONS_TAKE(ctl, &options) ? action->run(ctl, ctl->argv + 1, &options) : CTL_USAGE;
}

static const struct option_row rows[] = {
    {"long", 'l', NULL, "status, wait: also print a line for each host", AS_FLAG(is_long)},
    {"hosts", 'n', "N",
     "status, wait: succeed once N hosts have applied the change; N may be a percentage, such as "
     "95%",
     AS(take_goal, struct rollout_goal, goal)},
    {"wait", 'w', "TIME", "wait: give up after this time (default: never)",
     AS_DURATION(wait_ms, 0, ROLLOUT_WAIT_MS_MAX)},
    {"change", 0, "ZXID",
     "wait, all: fail if PATH has changed again since ZXID, which put and log print",
     AS_NUMBER(change_zxid, 1, UINT64_MAX, "the zxid of a change")},
    {"undo", 0, NULL,
     "wait: roll a failed change back to the version that the failed hosts still run, but never "
     "behind a version that most hosts have accepted",
     AS_FLAG(undoes)},
    {0},
};

const struct command command_rollout = {
    .name = "rollout",
    .arguments = "status|wait|only HOSTS|all|forget HOST PATH",
    .summary = "show which hosts run the newest change, or wait for them",
    .help = "Show the hosts whose agent watches PATH or a path below it. An agent is\n"
            "'quorumctl watch' with --file, --install, --service or --exec. The path needs a\n"
            "version history. For canaries and rollbacks, use 'quorumctl deploy'.\n"
            "\n"
            "  status                 count the hosts that have applied the newest change,\n"
            "                         failed on it (REFUSED), are waiting, pinned or offline\n"
            "                         (AWAY); show why hosts have failed\n"
            "  wait                   wait until all hosts have applied it, or it fails on\n"
            "                         one; hosts that 'only' has pinned, or that were offline\n"
            "                         before the change, do not count\n"
            "  only HOSTS             let only these hosts take new changes, and pin all\n"
            "                         others to the present state; HOSTS are names or\n"
            "                         patterns, such as 'web1?,db3'\n"
            "  all                    let all hosts take the newest change again\n"
            "  forget HOST            retire the offline agents of this host\n",
    .options = rows,
    .help_tail = "Exit status of status and wait: 0 enough hosts have applied the change, 3 it\n"
                 "failed on a host, 4 too few have it, it was superseded, or a deploy has died.\n",
    .arguments_min = 1,
    .arguments_max = 3,
    .run = run,
};
