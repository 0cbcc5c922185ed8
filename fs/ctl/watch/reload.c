/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl watch --exec: runs a command for each new state of a node.
 *
 * A round reads the state that this host is allowed to apply, runs the commands once and reports the result. The
 * allowed state is the current one, unless `quorumctl rollout only` has pinned the host to an older state. After a
 * change, the next round starts once no further change has arrived for a while. A change during a round causes another
 * round.
 *
 * Invariants:
 *   1. Commands run one after the other, and none is left running.
 *   2. Unless the host is pinned, a round reads a state that includes the change that triggered it. This holds because
 *      a client never reads a state older than the changes that its watch has delivered.
 *   3. No change is missed: after a round, watching->pending is false only if that round has read a state that includes
 *      the newest change, or if the host is pinned.
 *   4. A host never applies a state newer than the one it is pinned to. To ensure this, the host reads the current
 *      state first and queries the pin afterwards. In the opposite order, the host could miss a pin that was set
 *      between the two requests. If a pin has changed in between, the host reads again, because that pin might have held
 *      back a state that is undone by now.
 *   5. If the path has a history, every new state is reported, even if no command ran, because `rollout wait` waits for
 *      that report.
 *   6. `running_content` is cleared when the --exec command fails, because the command might have installed half of the
 *      new state. The command therefore runs for the next state, even if that state equals the last one that worked.
 *   7. A report never names a state with a change that this watch would not have got.
 *   8. Only a command that has run can refuse a state. After trouble of the host, the round is repeated.
 */
#include <errno.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/version.h"
#include "common/node/path.h"
#include "fs/client/jitter.h"
#include "fs/ctl/core/resolve.h"
#include "fs/ctl/watch/reload_report.h"
#include "fs/ctl/watch/reload_shell.h"
#include "fs/ctl/watch/reload_state.h"
#include "fs/ctl/watch/reload_undoer.h"
#include "fs/ctl/watch/watch.h"

#define READ_AGAIN_MS 500u   /* pause after a failed read */
#define PAUSE_MS_MAX  30000u /* the pauses after ROUND_WAITS double up to this length */
#define POLL_MS       5000u  /* average interval between calls of poll_rollout */

#define TIMED_OUT "the command was ended, because it ran longer than --command-timeout"

enum round {
    ROUND_RAN,     /* --exec has run or was not needed; rounds.status is its exit status */
    ROUND_SKIPPED, /* the state was refused or already handled, or there is no state to apply */
    ROUND_FAILED,  /* a signal arrived, or an error was printed and the round is retried */
    ROUND_WAITS, /* the host has trouble, or --retry applies; the round is repeated after a growing pause */
};

/* The state that lasts from round to round. */
struct rounds {
    struct ctl *ctl;
    const char *path; /* watching->name */
    struct watching *watching;
    const struct reload_options *options;
    struct shell shell;
    struct reporter reporter;
    bool has_level;   /* all replicas support histories */
    bool has_details; /* they also know the fields `pinned`, `shallow` and `undoes` of a report */
    bool has_history; /* the path had a history at the last query */
    uint64_t asked_zxid;      /* the ensemble's zxid at the last query */
    uint64_t pinned_zxid;     /* zxid of the state to which this host is pinned, or 0 */
    uint64_t pin_change_zxid; /* the newest change of a pin that the last query has shown */
    bool has_reported;        /* this process has reported since the path got its history */
    size_t
        name_reports; /* reports under this host's name at the last query; 2 stands for more too */
    bool undoes;      /* the command has run `rollout wait --undo` (reload_undoer.h) */

    struct report report; /* result of the last round */
    int status;           /* exit status of the last --exec command */
    /* state.version of a refused state that must not be tried again, or 0 */
    uint64_t refused_version;
    /* hash of the content (state.content) that the host runs; 0 if unknown */
    uint64_t running_content;
    struct state running;      /* with --back: the last state that worked */
    uint64_t last_version;     /* state.version of the last round that had a state */
    enum err no_state_printed; /* the last printed reason why there was no state to apply */
    enum err no_copy_printed;  /* the last printed reason why the directory was not copied */
    struct buffer tried_path;  /* ctl->path in the last round that had a state */
    uint64_t pause_ms;         /* the last pause after ROUND_WAITS; 0 after any other round */
    uint64_t
        retry_until_ms; /* the end of --retry; 0 until the command fails for the newest change */
};

/* ---- reports ---- */

static void send_as_host(struct rounds *rounds, struct report *report)
{
    report->pinned = rounds->has_details && rounds->pinned_zxid != 0;
    report->shallow = rounds->has_details && !rounds->ctl->given['r'];
    report->undoes = rounds->has_details && rounds->undoes;
    rounds->has_reported = rounds->has_history;
    if (rounds->has_history) {
        reporter_send(&rounds->reporter, report);
    }
}

static void report_send(struct rounds *rounds, uint64_t zxid)
{
    rounds->report.zxid = zxid;
    send_as_host(rounds, &rounds->report);
}

/* Logs and reports why the host has no result for the new state yet. Such a report has an output and no refusal. It names
 * a state that the host runs, so the host counts as waiting. */
static void __attribute__((format(printf, 2, 3)))
report_waiting(struct rounds *rounds, const char *format, ...)
{
    const struct report *last = &rounds->report;
    struct report report = {.zxid =
                                last->refused ? MIN(last->zxid, last->running_zxid) : last->zxid,
                            .running_zxid = last->running_zxid};
    char *text = (char *)report.output;
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(text, sizeof report.output, format, arguments);
    va_end(arguments);
    report.output_len = strlen(text);
    (void)fprintf(stderr, "quorumctl: watch %s: %s\n", ctl_quote(rounds->path), ctl_quote(text));
    send_as_host(rounds, &report);
}

static void on_long_command(void *arg)
{
    report_waiting(arg,
                   "a command has been running for more than %u s; --command-timeout sets a limit",
                   SHELL_LONG_MS / SECOND_MS);
}

static enum round wait_for_room(struct rounds *rounds, const struct state *state)
{
    report_waiting(rounds, "cannot write to the temporary folder %s: %s; trying again",
                   ctl_temporary_folder("/tmp"), strerror(state->local_errno));
    return ROUND_WAITS;
}

/* Records a refusal in the report. Long output is cut down to its end, at a line boundary if possible. */
static void report_refusal(struct rounds *rounds, int status, const uint8_t *text, size_t len)
{
    struct report *report = &rounds->report;
    size_t from = 0;

    while (len > 0 && text[len - 1] == '\n') {
        len--;
    }
    if (len > sizeof report->output) {
        from = len - sizeof report->output;
        const uint8_t *newline = memchr(text + from - 1, '\n', len - from);
        from = newline != NULL ? (size_t)(newline + 1 - text) : from;
    }
    report->refused = true;
    report->exit_status = status;
    report->output_len = len - from;
    if (len > from) {
        memcpy(report->output, text + from, len - from);
    }
}

/* ---- reading ---- */

static bool is_missing(enum err err)
{
    return err == ERR_NO_NODE || err == ERR_NOT_DIR;
}

static void take_rollout(struct rounds *rounds, const Wire__Answer *answer)
{
    const Wire__HostReport *own =
        answer->n_reports != 0 ? answer->reports[answer->n_reports - 1] : NULL;
    struct report *report = &rounds->report;

    rounds->asked_zxid = answer->zxid;
    rounds->pinned_zxid = rounds->undoes ? 0 : answer->allowed_zxid;
    rounds->pin_change_zxid = answer->n_rollouts != 0 ? answer->rollouts[0]->pin_change_zxid : 0;
    rounds->name_reports = answer->n_reports;
    if (report->running_zxid > answer->zxid) {
        /* This host runs a state that is newer than the ensemble's newest state. So the ensemble must have been
         * restored from an older copy, and running_zxid is meaningless. */
        report->running_zxid = 0;
    }
    if (report->running_zxid == 0 && own != NULL) {
        /* Use the zxid from the report that this host sent before this process started. */
        report->running_zxid = own->running_zxid;
    }
}

/* Asks whether the path has a history, and which state this host is allowed to apply. */
static enum err ask_rollout(struct rounds *rounds)
{
    struct ctl *ctl = rounds->ctl;
    const char *host = rounds->options->host;
    Wire__RolloutRead *read =
        WIRE(RolloutRead, rollout_read, .at = AT_TARGET(ctl), .host = wire_text(host));
    Wire__Answer *answer = NULL;
    /* Check the feature level first, because an older replica closes the connection on a request that it does not
     * know. */
    enum err err = rounds->has_level ? ERR_OK : ctl_require_level(ctl, FEATURE_HISTORY);

    if (err == ERR_OK) {
        rounds->has_level = true;
        rounds->has_details =
            rounds->has_details || ctl_require_level(ctl, FEATURE_ROLLOUTS) == ERR_OK;
        err = ctl_ask(ctl, REQUEST(ROLLOUT, rollout, read), &answer);
    }
    if (err == ERR_OK) {
        rounds->has_history = true;
        take_rollout(rounds, answer);
    } else if (err == ERR_OLD_REPLICAS || err == ERR_NO_HISTORY || err == ERR_ACCESS) {
        rounds->has_history = false;
        rounds->pinned_zxid = 0;
        err = ERR_OK;
    }
    ctl_free(answer);
    return err;
}

/* Makes a pin on one of the path's links hold the host back too, because the switch of a link is a change. */
static enum err ask_turns(struct rounds *rounds)
{
    const char *host = rounds->options->host;
    enum err err = ERR_OK;

    for (const char *turn = NULL; err == ERR_OK && rounds->has_level && !rounds->undoes &&
                                  (turn = watching_next_turn(rounds->watching, turn)) != NULL;) {
        Wire__RolloutRead *read = WIRE(RolloutRead, rollout_read, .at = AT_PATH(turn, strlen(turn)),
                                       .host = wire_text(host));
        Wire__Answer *answer = NULL;
        /* A missing ancestor is no link, and its other pins do not concern this watch. */
        if (path_is_within(rounds->ctl->path.data, rounds->ctl->path.len, turn, strlen(turn))) {
            continue;
        }
        err = ctl_ask(rounds->ctl, REQUEST(ROLLOUT, rollout, read), &answer);
        if (err == ERR_OK && answer->allowed_zxid != 0 &&
            (rounds->pinned_zxid == 0 || answer->allowed_zxid < rounds->pinned_zxid)) {
            rounds->pinned_zxid = answer->allowed_zxid;
        }
        err = err == ERR_NO_HISTORY || err == ERR_ACCESS ? ERR_OK : err;
        ctl_free(answer);
    }
    return err;
}

/* True if the host could not write the copy, for a reason that does not lie in the names of the directory. */
static bool is_trouble(const struct state *state)
{
    int error = state->local_errno;

    return error != 0 && error != ENAMETOOLONG && error != EEXIST && error != EILSEQ;
}

/* True if retrying the copy is pointless: the error is permanent, or the whole directory changes too often. With a
 * history, only the parts outside it can change during a copy. */
static bool prevents_copy(const struct rounds *rounds, enum err err)
{
    return err == ERR_ACCESS || err == ERR_ACCESS_NOW || err == ERR_TOO_BIG || err == ERR_IO ||
           err == ERR_NAME_TOO_LONG || (err == ERR_BAD_VERSION && !rounds->has_history);
}

static void print_no_copy(const struct rounds *rounds, enum err err)
{
    (void)fprintf(stderr, "quorumctl: watch %s: the commands run without a copy in QUORUMFS_DIR: ",
                  ctl_quote(rounds->path));
    if (err == ERR_TOO_BIG) {
        (void)fprintf(stderr, "the directory has more than %u nodes or %u MiB\n", RELOAD_NODES_MAX,
                      (unsigned)(RELOAD_BYTES_MAX / MIB));
    } else {
        (void)fprintf(stderr, "%s\n",
                      err == ERR_BAD_VERSION ? "the directory keeps changing during the copy; "
                                               "enable a history for it (quorumctl history)"
                                             : err_text(err));
    }
}

/* Adds a copy of the directory to the state. If the directory cannot be copied, the commands run anyway, because many
 * commands do not use the copy. */
static enum err add_copy(struct rounds *rounds, struct state *state)
{
    enum err err =
        rounds->options->copies ? state_copy(rounds->ctl, state, rounds->has_history) : ERR_OK;

    if (err != ERR_OK && (is_trouble(state) || !prevents_copy(rounds, err))) {
        return err;
    }
    if (err != ERR_OK && err != rounds->no_copy_printed) {
        print_no_copy(rounds, err);
    }
    rounds->no_copy_printed = err;
    return ERR_OK;
}

/* Reads the current state. Fails with ERR_STALE if a link was switched meanwhile. */
static enum err read_current(struct rounds *rounds, struct state *out)
{
    struct ctl *ctl = rounds->ctl;
    struct watching *watching = rounds->watching;
    struct buffer again = {0};
    enum err err = watching_follow(watching, client_zxid_seen(ctl->client));

    err = err == ERR_OK ? state_read(ctl, 0, out) : err;
    if (err == ERR_OK && out->attr.kind == WIRE__KIND__KIND_SYMLINK) {
        return ERR_STALE;
    }
    if (is_missing(err) || (err == ERR_OK && watching->turn_count != 0)) {
        enum err resolved = resolve_now(ctl, FOLLOW_ALL, /* changes */ false, &again);
        bool is_same = resolved == ERR_OK &&
                       strcmp((const char *)again.data, (const char *)ctl->path.data) == 0;
        err = is_same ? err : ERR_STALE;
    }
    buffer_done(&again);
    return err;
}

/* Reads the state after the entry `zxid`, through the links of that time. Sets ctl->path to their target. */
static enum err read_past(struct ctl *ctl, uint64_t zxid, struct state *out)
{
    enum err err = resolve_path(ctl, &(struct resolve_options){.follow = FOLLOW_ALL, .zxid = zxid},
                                &ctl->path);

    return err == ERR_OK ? state_read(ctl, zxid, out) : err;
}

static bool is_bad_link(const struct rounds *rounds, enum err err)
{
    return err != ERR_OK && err == rounds->ctl->link_err;
}

/* Reads the state of the node that this host is allowed to apply. For a pinned host this is the pinned state, otherwise
 * the current state. If the path has a history, sets *out_zxid to the zxid of that state, even if the node cannot be
 * read. Fails with ERR_STALE if it must be called again. */
static enum err try_allowed(struct rounds *rounds, struct state *out, uint64_t *out_zxid)
{
    struct ctl *ctl = rounds->ctl;
    enum err err = read_current(rounds, out);
    enum err asked =
        err == ERR_OK || is_missing(err) || is_bad_link(rounds, err) ? ask_rollout(rounds) : err;

    asked = asked == ERR_OK ? ask_turns(rounds) : asked;
    *out_zxid = is_bad_link(rounds, err) ? rounds->asked_zxid : out->zxid;
    if (asked != ERR_OK) {
        return asked;
    }
    if (err == ERR_OK && rounds->has_history && rounds->pinned_zxid == 0 &&
        rounds->pin_change_zxid > out->zxid) {
        return ERR_STALE;
    }
    if (err == ERR_OK && out->attr.owner != 0) {
        rounds->pinned_zxid = 0; /* An ephemeral node has no past to be pinned to. */
    }
    if (rounds->pinned_zxid != 0 || (rounds->has_history && is_missing(err))) {
        *out_zxid = rounds->pinned_zxid != 0 ? rounds->pinned_zxid : rounds->asked_zxid;
        state_done(out);
        err = read_past(ctl, *out_zxid, out);
    }
    return err;
}

static enum err read_allowed(struct rounds *rounds, struct state *out, uint64_t *out_zxid)
{
    enum err err = ERR_OK;

    while ((err = try_allowed(rounds, out, out_zxid)) == ERR_STALE) {
        state_done(out);
    }
    return err;
}

/* Like read_allowed, but first makes sure that the ensemble knows this watch. A rollout then waits for its first
 * attempt, and notices if the attempt kills it. If others share its name, the ensemble must also learn that this watch
 * is not one that they have succeeded. */
static enum err announce_and_read(struct rounds *rounds, struct state *out, uint64_t *out_zxid)
{
    enum err err = read_allowed(rounds, out, out_zxid);

    if (!rounds->has_history || (err != ERR_OK && !is_missing(err)) ||
        (rounds->has_reported && rounds->name_reports == 1)) {
        return err;
    }
    report_send(rounds, rounds->report.zxid);
    reporter_flush(&rounds->reporter);
    /* Read again, because the ensemble might have noted the path's changes only from that report on. */
    state_done(out);
    return read_allowed(rounds, out, out_zxid);
}

/* ---- commands ---- */

/* Prints on stderr that the command `what` has failed for this state. `then` says what happens next. */
static void print_status(const struct rounds *rounds, const struct state *state, const char *what,
                         int status, const char *then)
{
    (void)fprintf(stderr,
                  "quorumctl: watch %s: version %u (zxid %" PRIu64
                  "): %s exited with status %d; %s\n",
                  ctl_quote(rounds->path), state->attr.version, state->zxid, what, status, then);
}

/* Runs a command and returns its exit status. If the command has run and failed, records a refusal in the report. */
static int try_command(struct rounds *rounds, const struct state *state, const char *command)
{
    struct buffer note = {0};
    struct buffer output = {0};
    struct buffer text = {0};

    undoer_offer(rounds->options->may_undo && !rounds->undoes, &note);
    int status = shell_run(&rounds->shell, command, /* captures */ rounds->has_history);
    rounds->undoes = undoer_has_accepted(&note) || rounds->undoes;
    if (status > 0) {
        shell_tail(&rounds->shell, &output);
        if (rounds->shell.has_timed_out) {
            (void)fprintf(stderr, "quorumctl: watch %s: %s\n", ctl_quote(rounds->path), TIMED_OUT);
            (void)buffer_printf(&output, "%s", TIMED_OUT);
        }
        state_rewrite_paths(rounds->ctl, state, output.data, output.len, &text);
        report_refusal(rounds, status, text.data, text.len);
    }
    buffer_done(&output);
    buffer_done(&text);
    return status;
}

/* Makes sure that rounds->running holds the last state that worked. Returns false if that state is not available. The
 * state is read from the history again if this process has restarted since the state was applied. It is also read again
 * if its private copy has changed, for example through a command or a cleanup of /tmp. */
static bool find_running(struct rounds *rounds)
{
    struct ctl *ctl = rounds->ctl;
    struct state *running = &rounds->running;
    uint64_t zxid = rounds->report.running_zxid;

    if (state_is_intact(running)) {
        return true;
    }
    state_done(running);
    struct buffer path = ctl->path;
    ctl->path = (struct buffer){0};
    bool is_found = rounds->has_history && zxid != 0 && read_past(ctl, zxid, running) == ERR_OK &&
                    add_copy(rounds, running) == ERR_OK && running->content != 0;
    buffer_done(&ctl->path);
    ctl->path = path;
    return is_found;
}

static enum round go_back(struct rounds *rounds, const struct state *failed)
{
    struct state *running = &rounds->running;

    running->local_errno = 0;
    if (!find_running(rounds) || !state_export(rounds->ctl, rounds->path, running)) {
        if (is_trouble(running)) {
            rounds->refused_version = 0;
            return wait_for_room(rounds, running);
        }
        print_status(rounds, failed, "the command", rounds->status,
                     "there is no earlier state to go back to");
        return ROUND_RAN;
    }
    print_status(rounds, failed, "the command", rounds->status,
                 "the command runs again with the last state that worked");
    int status = shell_run(&rounds->shell, rounds->options->exec, rounds->has_history);
    state_unexport(running);
    if (status == 0) {
        rounds->running_content = running->content;
    } else {
        print_status(rounds, running, "the command", status,
                     "going back to the last working state has failed too");
    }
    return ROUND_RAN;
}

/* Records that the host runs this state. With --back, moves the state into rounds->running. */
static void adopt(struct rounds *rounds, struct state *state)
{
    rounds->report = (struct report){.running_zxid = state->zxid};
    rounds->running_content = state->content;
    rounds->refused_version = 0;
    rounds->status = 0;
    if (rounds->options->goes_back) {
        state_unexport(state);
        state_done(&rounds->running);
        rounds->running = *state;
        *state = (struct state){0};
    }
}

/* True if the command, which has just failed, gets another try. */
static bool may_retry(struct rounds *rounds)
{
    uint64_t now_ms = watching_now_ms(rounds->watching);

    if (rounds->retry_until_ms == 0) {
        rounds->retry_until_ms = now_ms + rounds->options->retry_ms;
    }
    return now_ms < rounds->retry_until_ms && !rounds->ctl->interrupted;
}

static enum round wait_for_shell(struct rounds *rounds)
{
    report_waiting(rounds, "cannot start /bin/sh; trying again");
    return ROUND_WAITS;
}

static enum round run_commands(struct rounds *rounds, struct state *state)
{
    const struct reload_options *options = rounds->options;
    const struct report before = rounds->report;
    int status = options->check != NULL ? try_command(rounds, state, options->check) : 0;

    if (status == SHELL_NOT_RUN) {
        return wait_for_shell(rounds);
    }
    if (status != 0) {
        print_status(rounds, state, "the check", status, "this version is skipped");
        rounds->refused_version =
            rounds->has_history || state->attr.kind != WIRE__KIND__KIND_DIR ? state->version : 0;
        return ROUND_SKIPPED;
    }
    if (rounds->ctl->interrupted) {
        return ROUND_FAILED; /* Start no command after a signal. */
    }
    rounds->status = try_command(rounds, state, options->exec);
    if (rounds->status == 0) {
        adopt(rounds, state);
        return ROUND_RAN;
    }
    if (rounds->status == SHELL_NOT_RUN) {
        return wait_for_shell(rounds);
    }
    rounds->running_content = 0;
    if (may_retry(rounds)) {
        rounds->report = before;
        report_waiting(rounds, "the command exited with status %d; trying again (--retry)",
                       rounds->status);
        return ROUND_WAITS;
    }
    rounds->refused_version = rounds->has_history ? state->version : 0;
    if (options->goes_back) {
        return go_back(rounds, state);
    }
    print_status(rounds, state, "the command", rounds->status,
                 "the command runs again at the next change");
    return ROUND_RAN;
}

/* ---- a round ---- */

static enum round take_state(struct rounds *rounds, struct state *state)
{
    const char *path = (const char *)rounds->ctl->path.data;

    /* The switch of a link runs the command, even if both targets have the same content. */
    if (rounds->tried_path.len == 0 || strcmp((const char *)rounds->tried_path.data, path) != 0) {
        buffer_clear(&rounds->tried_path);
        (void)buffer_printf(&rounds->tried_path, "%s", path);
        rounds->running_content = 0;
    }
    rounds->no_state_printed = ERR_OK;
    rounds->last_version = state->version;
    if (state->version != 0 && state->version == rounds->refused_version) {
        return ROUND_SKIPPED;
    }
    if (rounds->has_history && state->content != 0 && state->content == rounds->running_content) {
        adopt(rounds, state);
        return ROUND_RAN;
    }
    return state_export(rounds->ctl, rounds->path, state) ? run_commands(rounds, state)
                                                          : wait_for_room(rounds, state);
}

/* Handles a round that has no state to apply. `err` is the reason. The host continues to run its current state. */
static void keep_current_state(struct rounds *rounds, enum err err, uint64_t zxid)
{
    bool is_link = is_bad_link(rounds, err);
    bool is_refusal = is_link || is_missing(err);
    const char *why =
        is_link ? (const char *)rounds->ctl->link_problem.data : "the node does not exist";
    uint64_t running_zxid = rounds->report.running_zxid;

    if (rounds->no_state_printed != err && is_refusal) {
        (void)fprintf(stderr, "quorumctl: watch %s: %s; waiting for %s\n", ctl_quote(rounds->path),
                      why, is_link ? "a change" : "it");
    } else if (rounds->no_state_printed != err) {
        (void)fprintf(stderr,
                      "quorumctl: watch %s: 'rollout only' pins this host to a state that is not "
                      "in the history; the host keeps its files until 'rollout all'\n",
                      ctl_quote(rounds->path));
    }
    rounds->no_state_printed = err;
    rounds->refused_version = 0;
    rounds->report = (struct report){.running_zxid = running_zxid};
    if (is_refusal && running_zxid != 0) {
        report_refusal(rounds, 0, (const uint8_t *)why, strlen(why));
    }
    report_send(rounds, is_refusal ? zxid : running_zxid);
}

/* True if the host is pinned and the last round has already handled this state. A pinned state can still change,
 * because its copy includes the nodes that have no history. */
static bool has_handled_pin(const struct rounds *rounds, const struct state *state)
{
    return rounds->pinned_zxid != 0 && rounds->pinned_zxid == rounds->report.zxid &&
           rounds->no_state_printed == ERR_OK &&
           (state->version == 0 || state->version == rounds->last_version);
}

static enum round fail(struct rounds *rounds, enum err err)
{
    if (err == ERR_BAD_VERSION && rounds->no_copy_printed != err) {
        (void)fprintf(stderr,
                      "quorumctl: watch %s: nodes without a history keep changing while they are "
                      "read; trying again\n",
                      ctl_quote(rounds->path));
        rounds->no_copy_printed = err;
    } else if (err != ERR_BAD_VERSION && err != ERR_STALE && !rounds->ctl->interrupted) {
        (void)ctl_fail(rounds->ctl, rounds->path, err);
    }
    return ROUND_FAILED;
}

static enum round run_round(struct rounds *rounds, struct state *state)
{
    struct watching *watching = rounds->watching;
    uint64_t zxid = 0;
    enum err err = announce_and_read(rounds, state, &zxid);
    bool is_gone = is_missing(err);

    if (err == ERR_OK) {
        /* The state includes all changes up to its zxid, so only a newer change needs another round. */
        watching->pending = watching->pending && watching->changed_zxid > zxid;
        err = add_copy(rounds, state);
    }
    if (is_gone || is_bad_link(rounds, err) ||
        (rounds->pinned_zxid != 0 && (err == ERR_HISTORY_EXPIRED || err == ERR_NO_HISTORY))) {
        keep_current_state(rounds, is_gone ? ERR_NO_NODE : err, zxid);
        return ROUND_SKIPPED;
    }
    if (err != ERR_OK) {
        return is_trouble(state) ? wait_for_room(rounds, state) : fail(rounds, err);
    }
    if (has_handled_pin(rounds, state)) {
        return ROUND_SKIPPED;
    }
    enum round round = take_state(rounds, state);
    /* Do not report a refusal after a signal, because the signal might have caused the command to fail. Such a report
     * would make `rollout wait --undo` revert a good change. */
    if (round != ROUND_FAILED && round != ROUND_WAITS &&
        !(watching->ctl->interrupted && rounds->report.refused)) {
        report_send(rounds, zxid);
    }
    /* A watch that has just turned out to be exempt from its pin needs a round for the newest state. */
    watching->pending = watching->pending || (rounds->undoes && rounds->pinned_zxid != 0);
    return round;
}

/* ---- between rounds ---- */

/* True if we must poll to learn whether the path has got a history. The watch does not tell us. */
static bool needs_polls(const struct rounds *rounds)
{
    return rounds->report.zxid != 0 && !rounds->has_reported;
}

/* Reports the last result for the first state of a new history. Call this only while no change is pending. */
static void poll_rollout(struct rounds *rounds)
{
    struct report *report = &rounds->report;
    /* No change is pending. So the result of the last round is still valid at the watch's current zxid. */
    uint64_t valid_zxid = client_watch_zxid(rounds->watching->watch);
    Wire__Answer *answer = NULL;

    if (ask_rollout(rounds) != ERR_OK || !rounds->has_history || rounds->pinned_zxid != 0 ||
        ctl_ask(rounds->ctl, REQUEST_HISTORY_READ(AT_TARGET(rounds->ctl)), &answer) != ERR_OK) {
        return;
    }
    uint64_t zxid = answer->history != NULL ? answer->history->since_zxid : UINT64_MAX;
    ctl_free(answer);
    if (zxid > valid_zxid) {
        return;
    }
    zxid = zxid > report->zxid ? zxid : report->zxid;
    if (report->running_zxid == report->zxid) {
        report->running_zxid = zxid;
    }
    report_send(rounds, zxid);
}

/* ---- the loop ---- */

static void wait_for_change(struct rounds *rounds)
{
    struct watching *watching = rounds->watching;
    uint64_t poll_ms = 0;

    while (!watching->pending && !watching_is_over(watching)) {
        uint64_t now_ms = watching_now_ms(watching);
        if (now_ms < poll_ms) {
            ctl_wait(watching->ctl, poll_ms);
            continue;
        }
        if (poll_ms != 0) {
            poll_rollout(rounds);
        }
        poll_ms = needs_polls(rounds)
                      ? watching_now_ms(watching) + POLL_MS / 2 + jitter_below(POLL_MS)
                      : UINT64_MAX;
    }
}

/* Waits before a round is repeated. A new change ends the pause, and gets the whole time of --retry. */
static void pause_longer(struct rounds *rounds)
{
    struct watching *watching = rounds->watching;
    uint64_t now_ms = watching_now_ms(watching);

    rounds->pause_ms = MIN(MAX(2 * rounds->pause_ms, READ_AGAIN_MS), PAUSE_MS_MAX);
    uint64_t until_ms = now_ms + rounds->pause_ms;
    if (rounds->retry_until_ms > now_ms) {
        until_ms = MIN(until_ms, rounds->retry_until_ms);
    }
    while (!watching->pending && !watching_is_over(watching) &&
           uv_now(&watching->ctl->loop) < until_ms) {
        ctl_wait(watching->ctl, until_ms);
    }
    if (watching->pending) {
        rounds->pause_ms = 0;
        rounds->retry_until_ms = 0;
    }
}

static enum ctl_exit run_rounds(struct rounds *rounds)
{
    struct watching *watching = rounds->watching;
    const struct reload_options *options = rounds->options;
    /* True if the next round waits for the random delay of --splay. Normally a round that follows a change waits,
     * including the first round of --once. The round at startup does not wait, because the host needs its configuration
     * at once. A retry does not wait, because the failed round has already waited. */
    bool splays = watching->once;

    for (;;) {
        wait_for_change(rounds);
        watching_debounce(watching, options->debounce_ms);
        watching_pause(watching, splays ? jitter_below(options->splay_ms + 1) : 0);
        if (watching_is_over(watching)) {
            return CTL_OK;
        }
        watching->pending = false;
        struct state state = {0};
        enum round round = run_round(rounds, &state);
        state_done(&state);
        bool repeats = round == ROUND_FAILED || round == ROUND_WAITS;
        splays = !repeats;
        if (round == ROUND_WAITS) {
            pause_longer(rounds);
        } else if (round == ROUND_FAILED) {
            watching_pause(watching, READ_AGAIN_MS);
        } else {
            rounds->pause_ms = 0;
            rounds->retry_until_ms = 0;
        }
        if (repeats && !watching_is_over(watching)) {
            watching_note_change(watching, watching->changed_zxid);
        } else if (watching->once) {
            return round == ROUND_RAN ? (enum ctl_exit)rounds->status : CTL_FAILED;
        }
    }
}

enum ctl_exit reload_run(struct watching *watching, const struct reload_options *options)
{
    struct ctl *ctl = watching->ctl;
    struct rounds rounds = {.ctl = ctl,
                            .path = (const char *)watching->name.data,
                            .watching = watching,
                            .options = options,
                            .shell = {.ctl = ctl,
                                      .timeout_ms = options->timeout_ms,
                                      .runs_long = on_long_command,
                                      .arg = &rounds},
                            .reporter = {.ctl = ctl, .host = options->host}};

    CHECK(setenv("QUORUMFS_HOST", options->host, /* overwrite */ 1) == 0);
    client_watch_more(watching->watch);
    if (!watching->once) {
        watching_note_change(watching, 0);
    }
    enum ctl_exit code = run_rounds(&rounds);
    state_done(&rounds.running);
    buffer_done(&rounds.tried_path);
    reporter_done(&rounds.reporter);
    shell_done(&rounds.shell);
    return code;
}
