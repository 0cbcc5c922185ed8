/* SPDX-License-Identifier: Apache-2.0
 *
 * The loop of a watch that applies each new state of a node.
 *
 * A round reads the state that this host is allowed to apply, applies it and reports the result. The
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
 *   4. If the path has a history, every new state is reported, even if no command ran, because `rollout wait` waits for
 *      that report.
 *   5. A report never names a state with a change that this watch would not have got.
 */
#include "fs/ctl/watch/reload.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/base/check.h"
#include "fs/client/jitter.h"
#include "fs/ctl/local/preview.h"

#define READ_AGAIN_MS  500u   /* pause after a failed read */
#define PAUSE_MS_MAX   30000u /* the pauses after ROUND_WAITS double up to this length */
#define POLL_MS        5000u  /* average interval between calls of poll_rollout */
#define START_AGAIN_MS 2000u  /* the first pause of plan_next_try; it doubles */
#define START_TRIES    8u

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
    rounds->last = (struct known_state){state->copy.listing, state->content};
    if (state->version != 0 && state->version == rounds->refused_version) {
        return ROUND_SKIPPED;
    }
    if (rounds->has_history && state->content != 0 && state->content == rounds->running_content) {
        apply_adopt(rounds, state);
        return ROUND_RAN;
    }
    if (rounds->options->install != NULL && state->copy.path.len == 0) {
        return refuse(rounds, state, "cannot install: %s", rounds->no_copy_text);
    }
    return apply_state(rounds, state);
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
    return !rounds->is_forced && rounds->pinned_zxid != 0 &&
           rounds->pinned_zxid == rounds->report.zxid && rounds->no_state_printed == ERR_OK &&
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
        /* Each change of a pin causes a round. take_state needs no copy of the state that the host runs. */
        if (rounds->running_content != 0 && rounds->running_content == rounds->last.content) {
            state->known = rounds->last;
        }
        err = add_copy(rounds, state);
    }
    if (is_gone || is_bad_link(rounds, err) ||
        (rounds->pinned_zxid != 0 && (err == ERR_HISTORY_EXPIRED || err == ERR_NO_HISTORY))) {
        keep_current_state(rounds, is_gone ? ERR_NO_NODE : err, zxid);
        return ROUND_SKIPPED;
    }
    if (err != ERR_OK) {
        return state_has_trouble(state) ? wait_for_room(rounds, state->local_errno)
                                        : fail(rounds, err);
    }
    if (has_handled_pin(rounds, state)) {
        return ROUND_SKIPPED;
    }
    rounds->is_refusal_sure = false;
    rounds->has_gone_back = false;
    enum round round = take_state(rounds, state);
    report_take_health(rounds);
    /* Do not report a refusal after a signal, because the signal might have caused the command to fail. Such a report
     * would make `rollout wait --undo` revert a good change. */
    if (round != ROUND_FAILED && round != ROUND_WAITS &&
        !(watching->ctl->interrupted && rounds->report.refused && !rounds->is_refusal_sure)) {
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

/* Makes the next round apply its state, even if the host has run or refused that state. */
static void force_round(struct rounds *rounds)
{
    rounds->is_forced = true;
    rounds->running_content = 0;
    rounds->refused_version = 0;
    rounds->force_ms = UINT64_MAX;
    watching_note_change(rounds->watching, rounds->watching->changed_zxid);
}

static void on_hangup(uv_signal_t *handle, int number)
{
    struct rounds *rounds = handle->data;
    (void)number;

    rounds->force_ms = 0;
}

/* At a boot, the commands may need something that is not up yet. So a watch that has never applied a state repeats a
 * refused one a few times, unless the former state has proved that the host is ready. */
static void plan_next_try(struct rounds *rounds)
{
    bool is_ready =
        rounds->has_gone_back && (rounds->start_tries != 0 || rounds->options->install != NULL);

    if (rounds->force_ms == 0) {
        return;
    }
    rounds->force_ms = UINT64_MAX;
    if (rounds->options->is_daemon && rounds->report.refused && !rounds->has_adopted && !is_ready &&
        rounds->start_tries < START_TRIES) {
        rounds->force_ms =
            watching_now_ms(rounds->watching) + (START_AGAIN_MS << rounds->start_tries++);
    }
}

static void probe(struct rounds *rounds)
{
    health_probe(&rounds->health, /* is_urgent */ false);
    if (report_take_health(rounds)) {
        report_again(rounds);
    }
    if (rounds->has_skipped_exec && rounds->health.unit.state != UNIT_STOPPED) {
        rounds->has_skipped_exec = false;
        force_round(rounds);
    }
    /* This try begins with a healthy service, so its refusal is final. */
    if (rounds->awaits_recovery && rounds->health.verdict == WIRE__SERVICE_HEALTH__SERVICE_WELL) {
        rounds->awaits_recovery = false;
        force_round(rounds);
    }
    rounds->probe_ms = watching_now_ms(rounds->watching) + rounds->options->health_interval_ms;
}

/* Waits for a change until that time, and probes the host meanwhile. Returns true if the time has come. */
static bool idle(struct rounds *rounds, uint64_t until_ms)
{
    struct watching *watching = rounds->watching;

    while (!watching_is_over(watching)) {
        if (watching_now_ms(watching) >= rounds->probe_ms) {
            probe(rounds);
        }
        if (watching_now_ms(watching) >= rounds->force_ms) {
            force_round(rounds);
        }
        if (watching->pending || watching_is_over(watching)) {
            return false;
        }
        if (watching_now_ms(watching) >= until_ms) {
            return true;
        }
        ctl_wait(rounds->ctl, MIN(until_ms, MIN(rounds->probe_ms, rounds->force_ms)));
    }
    return false;
}

/* ---- the loop ---- */

static void wait_for_change(struct rounds *rounds)
{
    while (idle(rounds, needs_polls(rounds) ? watching_now_ms(rounds->watching) + POLL_MS / 2 +
                                                  jitter_below(POLL_MS)
                                            : UINT64_MAX)) {
        poll_rollout(rounds);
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
    if (!idle(rounds, until_ms)) {
        rounds->pause_ms = 0;
        rounds->retry_until_ms = 0;
    }
}

static enum ctl_exit run_rounds(struct rounds *rounds)
{
    struct watching *watching = rounds->watching;
    const struct watch_options *options = rounds->options;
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
        struct state state = rounds_new_state(rounds);
        enum round round = run_round(rounds, &state);
        state_done(&state);
        /* An earlier round may have left files on trial. */
        if (round != ROUND_WAITS && rounds->install.is_open && !watching_is_over(watching) &&
            apply_go_back(rounds) == ROUND_WAITS) {
            round = ROUND_WAITS;
        }
        state_unset_variables();
        bool repeats = round == ROUND_FAILED || round == ROUND_WAITS;
        splays = !repeats;
        if (round == ROUND_WAITS) {
            pause_longer(rounds);
        } else if (round == ROUND_FAILED) {
            watching_pause(watching, READ_AGAIN_MS);
        } else {
            rounds->pause_ms = 0;
            rounds->retry_until_ms = 0;
            rounds->is_forced = false;
            plan_next_try(rounds);
        }
        if (repeats && !watching_is_over(watching)) {
            watching_note_change(watching, watching->changed_zxid);
        } else if (watching->once) {
            return round == ROUND_RAN ? (enum ctl_exit)rounds->status : CTL_FAILED;
        }
    }
}

/* ---- start and end ---- */

static void on_long_command(void *arg)
{
    report_waiting(arg,
                   "a command has been running for more than %u s; --command-timeout sets a limit",
                   SHELL_LONG_MS / SECOND_MS);
}

static bool open_folders(struct rounds *rounds)
{
    const struct watch_options *options = rounds->options;
    struct install *install = &rounds->install;

    if (!workdir_open(&rounds->workdir, options->state)) {
        rounds_log(rounds, "cannot use the folder %s: %s; give this watch a private 'state'",
                   options->state != NULL ? options->state : "TMPDIR",
                   errno == EWOULDBLOCK ? "another watch uses it" : strerror(errno));
        return false;
    }
    if (options->install != NULL && !install_open(install, options->path)) {
        rounds_log(rounds, "cannot read %s: %s; remove it to start from the files as they are",
                   install->failed, strerror(install->error));
        return false;
    }
    kept_open(&rounds->kept);
    if (options->install != NULL && options->check != NULL) {
        rounds->previews = preview_is_possible();
        if (!rounds->previews) {
            rounds_log(rounds,
                       "the check sees new files only in QUORUMFS_DIR or QUORUMFS_FILE; to show "
                       "them at %s, the watch must be root and allowed to mount",
                       options->install);
        }
    }
    return true;
}

static enum ctl_exit start_and_run(struct rounds *rounds)
{
    struct watching *watching = rounds->watching;
    const struct watch_options *options = rounds->options;
    bool probes = options->install != NULL || options->service != NULL || options->health != NULL;

    CHECK(setenv("QUORUMFS_HOST", options->host, /* overwrite */ 1) == 0);
    CHECK(options->service == NULL ||
          setenv(UNIT_VARIABLE, options->service, /* overwrite */ 1) == 0);
    if (probes || options->is_daemon) {
        (void)uv_signal_start(&rounds->hangup, on_hangup, SIGHUP);
    }
    if (rounds->install.is_open) {
        rounds_log(rounds, "the last installation was not finished");
        rounds->owes_reload = true;
        (void)apply_go_back(rounds);
    }
    watching_start(watching, options->since_zxid);
    if (watching_is_over(watching)) {
        return CTL_OK;
    }
    rounds->path = (const char *)watching->name.data;
    rounds->probe_ms =
        probes ? watching_now_ms(watching) + options->health_interval_ms : UINT64_MAX;
    client_watch_more(watching->watch);
    if (!watching->once) {
        watching_note_change(watching, 0);
    }
    enum ctl_exit code = run_rounds(rounds);
    if (rounds->install.is_open) {
        (void)apply_go_back(rounds);
    }
    return code;
}

enum ctl_exit reload_run(struct watching *watching, const struct watch_options *options)
{
    struct ctl *ctl = watching->ctl;
    struct rounds rounds = {
        .ctl = ctl,
        .path = options->path,
        .watching = watching,
        .options = options,
        .shell = {.ctl = ctl,
                  .timeout_ms = options->timeout_ms,
                  .runs_long = on_long_command,
                  .arg = &rounds},
        .reporter = {.ctl = ctl, .host = options->host},
        .install = {.workdir = &rounds.workdir,
                    .place = options->install,
                    .deletes = options->deletes},
        .kept = {.ctl = ctl, .workdir = &rounds.workdir, .name = options->path},
        .hangup = {.data = &rounds},
        .force_ms = UINT64_MAX,
    };

    health_init(&rounds.health, watching, options);
    (void)uv_signal_init(&ctl->loop, &rounds.hangup);
    enum ctl_exit code = open_folders(&rounds) ? start_and_run(&rounds) : CTL_FAILED;
    reporter_done(&rounds.reporter);
    shell_close_handle((uv_handle_t *)&rounds.hangup);
    shell_done(&rounds.shell);
    health_done(&rounds.health);
    kept_close(&rounds.kept);
    install_close(&rounds.install);
    workdir_close(&rounds.workdir);
    buffer_done(&rounds.tried_path);
    buffer_done(&rounds.output);
    return code;
}
