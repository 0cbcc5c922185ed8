/* SPDX-License-Identifier: Apache-2.0
 *
 * The services of a round: its log, and the content of its reports.
 */
#include <stdarg.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/version.h"
#include "fs/ctl/local/blocking.h"
#include "fs/ctl/watch/reload.h"

#define LINE_BYTES (2u * PATH_MAX)

void rounds_log(const struct rounds *rounds, const char *format, ...)
{
    char text[LINE_BYTES];
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    (void)fprintf(stderr, "quorumctl: watch %s: %s\n", ctl_quote(rounds->path), ctl_quote(text));
}

struct state rounds_new_state(struct rounds *rounds)
{
    const char *place = rounds->options->install;

    return (struct state){.workdir = &rounds->workdir,
                          .install_name = place != NULL ? files_name(place) : NULL};
}

struct install_call {
    bool (*step)(struct install *install);
    struct install *install;
};

static bool call_step(void *arg)
{
    const struct install_call *call = arg;

    return call->step(call->install);
}

bool rounds_install(struct rounds *rounds, bool (*step)(struct install *install))
{
    return blocking_call(rounds->ctl, call_step, &(struct install_call){step, &rounds->install});
}

/* ---- reports ---- */

/* Long output is cut down to its end, at a line boundary if possible. */
static void set_output(struct report *report, const uint8_t *text, size_t len)
{
    size_t from = 0;

    while (len > 0 && text[len - 1] == '\n') {
        len--;
    }
    if (len > sizeof report->output) {
        from = len - sizeof report->output;
        const uint8_t *newline = memchr(text + from - 1, '\n', len - from);
        from = newline != NULL ? (size_t)(newline + 1 - text) : from;
    }
    report->output_len = len - from;
    if (len > from) {
        memcpy(report->output, text + from, len - from);
    }
}

static bool has_trouble(const struct report *report)
{
    return report->edited || report->health != WIRE__SERVICE_HEALTH__SERVICE_WELL;
}

void report_again(struct rounds *rounds)
{
    struct report report = rounds->sent;

    /* An older ensemble would take the output for the reason of a wait, and show it to all. */
    if (rounds->ctl->feature_level >= FEATURE_HEALTH) {
        report.health = rounds->trouble.health;
        report.edited = rounds->trouble.edited;
    }
    if (has_trouble(&report) && !report.refused && report.output_len == 0) {
        set_output(&report, rounds->trouble.output, rounds->trouble.output_len);
    }
    if (rounds->has_reported) {
        reporter_send(&rounds->reporter, &report);
    }
}

static void send_as_host(struct rounds *rounds, const struct report *report)
{
    rounds->sent = *report;
    rounds->sent.pinned = rounds->has_details && rounds->pinned_zxid != 0;
    rounds->sent.shallow = rounds->has_details && !rounds->ctl->given['r'];
    rounds->sent.undoes = rounds->has_details && rounds->undoes;
    rounds->has_reported = rounds->has_history;
    report_again(rounds);
}

static void log_trouble(const struct rounds *rounds, const struct report *now)
{
    if (now->health != rounds->trouble.health &&
        now->health == WIRE__SERVICE_HEALTH__SERVICE_UNHEALTHY) {
        rounds_log(rounds, "the service is unhealthy: %.*s", (int)now->output_len,
                   (const char *)now->output);
    } else if (now->health != rounds->trouble.health) {
        rounds_log(rounds, "the service is %s",
                   now->health == WIRE__SERVICE_HEALTH__SERVICE_WELL ? "well again" : "stopped");
    }
    if (now->edited && !rounds->trouble.edited) {
        rounds_log(rounds, "edited on this host, until the next change or reload of the watch: %s",
                   (const char *)rounds->install.edited.data);
    }
}

bool report_take_health(struct rounds *rounds)
{
    struct report now = {.health = rounds->health.verdict};
    const struct buffer *names = &rounds->install.edited;

    now.edited = rounds->options->install != NULL && rounds_install(rounds, install_find_edits) &&
                 names->len != 0;
    if (now.health == WIRE__SERVICE_HEALTH__SERVICE_UNHEALTHY) {
        set_output(&now, rounds->health.output.data, rounds->health.output.len);
    } else {
        set_output(&now, names->data, MIN(names->len, sizeof now.output));
    }
    bool has_changed = now.health != rounds->trouble.health || now.edited != rounds->trouble.edited;
    log_trouble(rounds, &now);
    rounds->trouble = now;
    if (has_trouble(&now) && rounds->has_history && rounds->ctl->feature_level < FEATURE_HEALTH) {
        return ctl_require_level(rounds->ctl, FEATURE_HEALTH) == ERR_OK;
    }
    return has_changed;
}

void report_send(struct rounds *rounds, uint64_t zxid)
{
    rounds->report.zxid = zxid;
    send_as_host(rounds, &rounds->report);
}

/* Such a report has an output and no refusal. It names a state that the host runs, so the host counts as waiting. */
void report_waiting(struct rounds *rounds, const char *format, ...)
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
    rounds_log(rounds, "%s", text);
    send_as_host(rounds, &report);
}

void report_refusal(struct rounds *rounds, int status, const uint8_t *text, size_t len)
{
    rounds->report.refused = true;
    rounds->report.exit_status = status;
    set_output(&rounds->report, text, len);
}

enum round refuse(struct rounds *rounds, const struct state *state, const char *format, ...)
{
    char text[LINE_BYTES];
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    rounds_log(rounds, "zxid %" PRIu64 " is refused: %s", state->zxid, text);
    report_refusal(rounds, CTL_FAILED, (const uint8_t *)text, strlen(text));
    rounds->refused_version = state->version;
    return ROUND_SKIPPED;
}

enum round wait_for_room(struct rounds *rounds, int error)
{
    report_waiting(rounds, "cannot write to the temporary folder %s: %s; trying again",
                   rounds->workdir.temporary, strerror(error));
    return ROUND_WAITS;
}
