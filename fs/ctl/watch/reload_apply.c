/* SPDX-License-Identifier: Apache-2.0
 *
 * Applies one state on the host, or goes back:
 *
 *     check -> install -> reload -> health -> commit
 *       |         |          \________/
 *     refused   former files   former files, reload, health; refused
 *
 * Invariants:
 *   1. The installation stays open until the service has been told about the files that are in place. So after a crash
 *      the watch knows that it owes a reload.
 *   2. `running_content` is cleared when a reload fails, because the service might have half of the new state. The next
 *      state is therefore applied, even if it equals the last one that worked.
 *   3. Trouble of the host refuses no state. The round is repeated.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/node/path.h"
#include "fs/ctl/local/blocking.h"
#include "fs/ctl/local/preview.h"
#include "fs/ctl/watch/reload.h"
#include "fs/ctl/watch/reload_undoer.h"

#define UNIT_POLL_MS 250u

#define TIMED_OUT "the command was ended, because it ran longer than --command-timeout"

/* ---- commands ---- */

/* Prints that a step has failed for this state. `then` says what happens next. */
static void print_status(const struct rounds *rounds, const struct state *state, const char *what,
                         int status, const char *then)
{
    rounds_log(rounds, "version %u (zxid %" PRIu64 "): %s exited with status %d; %s",
               state->attr.version, state->zxid, what, status, then);
}

/* Returns the exit status of the command, and leaves its output in rounds->output. */
static int run_command(struct rounds *rounds, const char *command)
{
    struct buffer note = {0};

    undoer_offer(rounds->options->may_undo && !rounds->undoes, &note);
    int status = shell_run(&rounds->shell, command, /* captures */ rounds->has_history);
    rounds->undoes = undoer_has_accepted(&note) || rounds->undoes;
    buffer_clear(&rounds->output);
    shell_tail(&rounds->shell, &rounds->output);
    if (rounds->shell.has_timed_out) {
        rounds_log(rounds, TIMED_OUT);
        (void)buffer_printf(&rounds->output, TIMED_OUT);
    }
    return status;
}

static void refuse_with_output(struct rounds *rounds, const struct state *state, int status)
{
    struct buffer text = {0};

    state_rewrite_paths(rounds->ctl, state, rounds->output.data, rounds->output.len, &text);
    report_refusal(rounds, status, text.data, text.len);
    buffer_done(&text);
}

static enum round wait_for_shell(struct rounds *rounds)
{
    report_waiting(rounds, "cannot start /bin/sh: %s; trying again",
                   strerror(rounds->shell.start_errno));
    return ROUND_WAITS;
}

/* A service may read its files from the mount, which can learn of a change later than the watch. */
static int wait_for_mount(struct rounds *rounds)
{
    const struct watch_options *options = rounds->options;

    if (rounds->ctl->mount == NULL || options->install != NULL ||
        !(options->is_daemon || options->service != NULL)) {
        return 0;
    }
    CHECK(setenv("QUORUMFS_MOUNT", rounds->ctl->mount, /* overwrite */ 1) == 0);
    rounds->shell.timeout_ms = 0;
    int status = run_command(rounds, "until sync \"$QUORUMFS_MOUNT\"; do sleep 1; done");
    rounds->shell.timeout_ms = options->timeout_ms;
    return status;
}

/* Returns false and sets errno if the future content cannot be shown. */
static bool run_check(struct rounds *rounds, const struct state *state, int *out_status)
{
    struct preview preview = {.install = &rounds->install,
                              .copy = (const char *)state->copy.path.data};
    const char *check = rounds->options->check;

    if (!rounds->previews) {
        *out_status = check != NULL ? run_command(rounds, check) : 0;
        return true;
    }
    bool is_shown = blocking_call(rounds->ctl, preview_begin, &preview);
    int error = errno;
    if (is_shown) {
        rounds->shell.enter = preview_enter;
        rounds->shell.enter_arg = &preview;
        *out_status = run_command(rounds, check);
        rounds->shell.enter = NULL;
    }
    if (!blocking_call(rounds->ctl, preview_end, &preview)) {
        return false;
    }
    errno = error;
    return is_shown;
}

/* ---- the service ---- */

/* Waits while the unit is changing. systemd limits that time. A unit that keeps crashing counts as failed. */
static enum unit_state wait_for_unit(struct rounds *rounds)
{
    struct unit *unit = &rounds->health.unit;
    uint64_t begin_ms = watching_now_ms(rounds->watching);
    uint64_t limit_ms = rounds->options->timeout_ms != 0 ? rounds->options->timeout_ms : UINT64_MAX;
    bool is_reported = false;

    while (unit_look(unit) == UNIT_CHANGING && !watching_is_over(rounds->watching)) {
        uint64_t waited_ms = watching_now_ms(rounds->watching) - begin_ms;
        if ((unit->has_crashed && unit->counts_restarts) || waited_ms >= limit_ms) {
            return UNIT_FAILED;
        }
        if (waited_ms >= SHELL_LONG_MS && !is_reported) {
            report_waiting(rounds, "waiting, because %s", unit->text);
            is_reported = true;
        }
        watching_pause(rounds->watching, UNIT_POLL_MS);
    }
    return unit->state == UNIT_RUNNING && unit->has_crashed && rounds->health.is_crashing
               ? UNIT_FAILED
               : unit->state;
}

static int reload_or_start(struct rounds *rounds, bool must_start)
{
    const char *exec = rounds->options->exec;
    struct unit *unit = &rounds->health.unit;
    int status = exec != NULL ? run_command(rounds, exec) : 0;

    if (unit->name == NULL || (exec != NULL && !must_start)) {
        return status;
    }
    /* --exec may bring the files that the unit needs to start, and may itself need the running unit. */
    int unit_status = run_command(rounds, unit_command(unit, must_start));
    if (must_start) {
        unit->has_looked = false; /* Its earlier crashes are not the fault of these files. */
    }
    return unit_status == 0 && status != 0 ? run_command(rounds, exec) : unit_status;
}

/* Makes the service use the files that are in place. Returns 0, or an exit status with its reason in rounds->output. */
static int reload(struct rounds *rounds)
{
    struct unit *unit = &rounds->health.unit;
    enum unit_state state = wait_for_unit(rounds);

    rounds->has_skipped_exec = state == UNIT_STOPPED && rounds->options->exec != NULL;
    if (state == UNIT_STOPPED) {
        return 0;
    }
    if (state == UNIT_UNKNOWN || state == UNIT_CHANGING) {
        rounds_log(rounds, "%s", unit->text);
        buffer_clear(&rounds->output);
        (void)buffer_printf(&rounds->output, "%s", unit->text);
        return 1;
    }
    unit->must_run = true;
    return reload_or_start(rounds, state == UNIT_FAILED);
}

/* Returns the same as `reload`. */
static int prove(struct rounds *rounds, uint64_t limit_ms)
{
    const struct buffer *output = &rounds->health.output;
    int status = health_prove(&rounds->health, limit_ms);

    if (status != 0) {
        rounds_log(rounds, "%.*s", (int)output->len,
                   output->len != 0 ? (const char *)output->data : "");
        buffer_clear(&rounds->output);
        (void)buffer_append(&rounds->output, output->data, output->len);
    }
    return status;
}

/* ---- files ---- */

/* True for the errors that can pass without a change of the state. */
static bool may_pass(int error)
{
    return error == ENOSPC || error == EDQUOT || error == EFBIG || error == EIO || error == EROFS ||
           error == ENOMEM || error == EMFILE || error == ENFILE;
}

static enum round fail_to_install(struct rounds *rounds, const struct state *state,
                                  const char *file, int error)
{
    if (may_pass(error) || error == ENOENT) {
        report_waiting(rounds, "cannot install: %s: %s; trying again", file, strerror(error));
        return ROUND_WAITS;
    }
    return refuse(rounds, state, "cannot install %s: %s%s", file, strerror(error),
                  error == ENOTSUP ? "; its filesystem needs ACLs" : "");
}

/* Returns why the state can never be installed at this place, or NULL. */
static const char *find_misfit(const struct rounds *rounds, const struct state *state)
{
    char place[PATH_MAX];
    char copy[PATH_MAX];
    struct stat status;

    if (realpath(rounds->install.place, place) == NULL || stat(place, &status) != 0) {
        return NULL;
    }
    if (S_ISDIR(status.st_mode) == state->copy.is_file) {
        return state->copy.is_file
                   ? "it is a folder, but the watched path is a file; add the file's name"
                   : "it is a file, but the watched path is a directory";
    }
    if (realpath((const char *)state->copy.folder.data, copy) != NULL &&
        path_is_within(copy, strlen(copy), place, strlen(place))) {
        return "it contains the watch's private folder; set 'state' to another one";
    }
    return NULL;
}

/* Puts the former files back. Returns false if that must be tried again. */
static bool undo_files(struct rounds *rounds)
{
    struct install *install = &rounds->install;

    if (!install->is_open || rounds_install(rounds, install_undo)) {
        return true;
    }
    if (may_pass(install->error)) {
        report_waiting(rounds, "cannot go back: %s: %s; trying again", install->failed,
                       strerror(install->error));
        return false;
    }
    /* The next state, which may be the repair, starts from the files as they are. */
    rounds_log(rounds, "cannot go back: %s: %s", install->failed, strerror(install->error));
    rounds->installed_content = 0;
    rounds->running_content = 0;
    (void)rounds_install(rounds, install_commit);
    return true;
}

static enum round install_files(struct rounds *rounds, const struct state *state)
{
    struct install *install = &rounds->install;
    char failed[PATH_MAX];

    install->source =
        (const char *)(install->is_file ? state->copy.folder.data : state->copy.path.data);
    if (rounds_install(rounds, install_begin)) {
        return ROUND_RAN;
    }
    int error = install->error;
    memcpy(failed, install->failed, sizeof failed);
    if (!undo_files(rounds)) {
        return ROUND_WAITS;
    }
    if (!rounds->owes_reload) {
        (void)rounds_install(rounds, install_abort);
    }
    return fail_to_install(rounds, state, failed, error);
}

/* ---- going back ---- */

/* Gives --exec the last state that worked. Returns false if there is none, or sets out->local_errno. */
static bool export_former(struct rounds *rounds, struct state *out)
{
    if (kept_take(&rounds->kept, rounds->report.running_zxid, out)) {
        return state_export(rounds->ctl, rounds->path, out);
    }
    if (state_has_trouble(out)) {
        return false;
    }
    state_done(out);
    if (rounds->options->install != NULL || !read_running(rounds, out) ||
        !state_export(rounds->ctl, rounds->path, out)) {
        return false;
    }
    /* The check renders its files again. Its verdict does not matter, because the host has run this state. */
    if (rounds->options->check != NULL) {
        (void)run_command(rounds, rounds->options->check);
    }
    return true;
}

static void reload_former(struct rounds *rounds, const struct state *former)
{
    const struct watch_options *options = rounds->options;

    rounds_log(rounds, "going back to the last state that worked");
    int status = reload(rounds);
    rounds->owes_reload = status != 0;
    if (status == 0) {
        status = prove(rounds, options->retry_ms != 0 ? MIN(options->retry_ms, HEALTH_PROOF_MS)
                                                      : HEALTH_PROOF_MS);
    }
    rounds->has_gone_back = status == 0;
    if (!rounds->owes_reload) {
        rounds->running_content =
            options->install != NULL ? rounds->installed_content : former->content;
    }
    if (rounds->owes_reload) {
        rounds_log(rounds, "going back to the last working state has failed too, with status %d",
                   status);
    } else if (status != 0) {
        rounds_log(rounds, "the former state is back, but the service is still unhealthy");
    }
    if (rounds->install.is_open && !(rounds->owes_reload && watching_is_over(rounds->watching))) {
        (void)rounds_install(rounds, install_abort);
    }
}

enum round apply_go_back(struct rounds *rounds)
{
    struct state former = rounds_new_state(rounds);
    enum round round = ROUND_RAN;

    state_unset_variables();
    if (!undo_files(rounds)) {
        round = ROUND_WAITS;
    } else if ((rounds->options->exec != NULL && export_former(rounds, &former)) ||
               rounds->options->install != NULL) {
        reload_former(rounds, &former);
    } else if (state_has_trouble(&former)) {
        round = wait_for_room(rounds, former.local_errno);
    } else {
        rounds_log(rounds, "there is no earlier state to go back to");
    }
    if (round == ROUND_WAITS) {
        rounds->refused_version = 0;
    }
    state_done(&former);
    return round;
}

/* ---- a state ---- */

static bool keeps_states(const struct rounds *rounds)
{
    return rounds->options->goes_back && rounds->options->exec != NULL;
}

void apply_adopt(struct rounds *rounds, const struct state *state)
{
    rounds->report = (struct report){.running_zxid = state->zxid};
    rounds->running_content = state->content;
    rounds->installed_content = state->content;
    rounds->refused_version = 0;
    rounds->status = 0;
    rounds->has_adopted = true;
    rounds->awaits_recovery = false;
    kept_confirm(&rounds->kept, state);
}

static enum round commit(struct rounds *rounds, const struct state *state)
{
    struct install *install = &rounds->install;

    if (install->is_open && !rounds_install(rounds, install_commit)) {
        return fail_to_install(rounds, state, install->failed, install->error);
    }
    if (install->changes != 0) {
        rounds_log(rounds, "installed zxid %" PRIu64 " at %s; changed files: %zu", state->zxid,
                   install->place, install->changes);
    }
    rounds->owes_reload = false;
    rounds->needs_new_times = false;
    apply_adopt(rounds, state);
    if (keeps_states(rounds) && (!rounds->has_skipped_exec || install->place != NULL)) {
        kept_commit(&rounds->kept, state);
    }
    return ROUND_RAN;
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

static bool is_unhealthy(const struct rounds *rounds)
{
    return rounds->health.verdict == WIRE__SERVICE_HEALTH__SERVICE_UNHEALTHY;
}

static enum round reload_and_prove(struct rounds *rounds, const struct state *state)
{
    const struct watch_options *options = rounds->options;
    const char *what = options->exec != NULL ? "the command" : "the reload";
    /* Bad health at a start is not the fault of files that were in place before. */
    bool needs_proof = options->install == NULL || rounds->install.changes != 0 ||
                       rounds->has_adopted || rounds->owes_reload;
    bool was_unhealthy = is_unhealthy(rounds);

    rounds->owes_reload = true;
    rounds->needs_new_times = true;
    rounds->running_content = 0;
    rounds->status = reload(rounds);
    if (rounds->status == SHELL_NOT_RUN) {
        return wait_for_shell(rounds);
    }
    if (rounds->status != 0 && may_retry(rounds)) {
        report_waiting(rounds, "%s exited with status %d; trying again (--retry)", what,
                       rounds->status);
        return ROUND_WAITS;
    }
    if (rounds->status == 0 && !needs_proof) {
        health_probe(&rounds->health, /* is_urgent */ true);
    } else if (rounds->status == 0) {
        what = "the probe of the service";
        rounds->status =
            prove(rounds, options->retry_ms != 0 ? options->retry_ms : HEALTH_PROOF_MS);
    }
    if (rounds->status == 0) {
        return commit(rounds, state);
    }
    refuse_with_output(rounds, state, rounds->status);
    rounds->is_refusal_sure = !rounds->ctl->interrupted;
    rounds->refused_version = rounds->has_history ? state->version : 0;
    print_status(rounds, state, what, rounds->status,
                 options->goes_back ? "this version is refused"
                                    : "it runs again at the next change");
    if (!options->goes_back) {
        return ROUND_RAN;
    }
    enum round round = apply_go_back(rounds);
    rounds->awaits_recovery = was_unhealthy && is_unhealthy(rounds);
    return round;
}

static enum round switch_to(struct rounds *rounds, const struct state *state)
{
    const struct watch_options *options = rounds->options;
    enum unit_state unit =
        wait_for_unit(rounds); /* A starting service must not read a mix of two states. */

    if (watching_is_over(rounds->watching)) {
        return ROUND_FAILED; /* Start nothing after a signal. */
    }
    if (unit == UNIT_UNKNOWN) {
        return refuse(rounds, state, "%s", rounds->health.unit.text);
    }
    if (keeps_states(rounds) && !kept_prepare(&rounds->kept, state)) {
        return wait_for_room(rounds, errno);
    }
    enum round round = options->install != NULL ? install_files(rounds, state) : ROUND_RAN;
    if (round != ROUND_RAN) {
        return round;
    }
    if (options->install == NULL || options->exec != NULL || rounds->install.changes != 0 ||
        rounds->owes_reload || unit == UNIT_FAILED) {
        return reload_and_prove(rounds, state);
    }
    health_probe(&rounds->health, /* is_urgent */ true);
    return commit(rounds, state);
}

enum round apply_state(struct rounds *rounds, struct state *state)
{
    const char *place = rounds->options->install;
    const char *misfit = place != NULL ? find_misfit(rounds, state) : NULL;

    if (misfit != NULL) {
        return refuse(rounds, state, "cannot install at %s: %s", place, misfit);
    }
    if (!undo_files(rounds)) {
        return ROUND_WAITS;
    }
    if (!state_export(rounds->ctl, rounds->path, state)) {
        return wait_for_room(rounds, state->local_errno);
    }
    int status = wait_for_mount(rounds);
    if (status > 0) {
        return ROUND_FAILED;
    }
    rounds->install.is_file = state->copy.is_file;
    if (status == 0 && !run_check(rounds, state, &status)) {
        return fail_to_install(rounds, state, place, errno);
    }
    if (status == 0 || status == SHELL_NOT_RUN) {
        return status == 0 ? switch_to(rounds, state) : wait_for_shell(rounds);
    }
    refuse_with_output(rounds, state, status);
    print_status(rounds, state, "the check", status, "this version is skipped");
    rounds->refused_version =
        rounds->has_history || state->attr.kind != WIRE__KIND__KIND_DIR ? state->version : 0;
    return ROUND_SKIPPED;
}
