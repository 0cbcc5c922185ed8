/* SPDX-License-Identifier: Apache-2.0
 *
 * See prober.h.
 *
 * Invariant: at most one probe exists, even if its processes cannot be killed.
 */
#include "fs/ctl/run/prober.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/base/check.h"
#include "fs/ctl/core/local/runner.h"

#define END_MS     3000u  /* a probe that takes longer to end counts as stuck */
#define READ_BYTES 65536u /* one read empties a pipe of the usual size */

/* ---- output ---- */

static void read_output(struct prober *prober)
{
    static char bytes[READ_BYTES];
    ssize_t count = read(prober->ends[0], bytes, sizeof bytes);

    if (count > 0) {
        runner_keep_tail(prober->tail, sizeof prober->tail, &prober->tail_len, bytes,
                         (size_t)count);
    }
}

static void on_output(uv_poll_t *handle, int status, int events)
{
    (void)status, (void)events;
    read_output(handle->data);
}

static void append_last_line(const struct prober *prober, struct buffer *out)
{
    size_t end = prober->tail_len;

    while (end > 0 && isspace((unsigned char)prober->tail[end - 1])) {
        end--;
    }
    size_t start = end;
    while (start > 0 && prober->tail[start - 1] != '\n') {
        start--;
    }
    if (start < end) {
        buffer_printf(out, ": %s", ctl_escape(prober->tail + start, end - start));
    }
}

/* ---- verdicts ---- */

static bool is_starting(const struct prober *prober)
{
    return prober->health.series == SERIES_PATIENT;
}

static void judge(struct prober *prober, enum probe probe)
{
    uv_loop_t *loop = prober->timer.loop;

    if (!health_take(&prober->health, probe, uv_now(loop))) {
        prober->health.series = SERIES_ROUTINE;
    }
    prober->judged(prober->arg);
    uv_stop(loop); /* A timer alone does not end a ctl_wait. */
}

__attribute__((format(printf, 2, 3))) static void judge_failure(struct prober *prober,
                                                                const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(prober->failure, sizeof prober->failure, format, arguments);
    va_end(arguments);
    buffer_clear(&prober->sentence);
    buffer_printf(&prober->sentence, "the health check %s", prober->failure);
    append_last_line(prober, &prober->sentence);
    judge(prober, PROBE_FAILED);
}

/* ---- states ---- */

static void on_timer(uv_timer_t *timer);

/* Does nothing if a verdict has stopped the prober. */
static void enter(struct prober *prober, enum prober_state state, uint64_t duration_ms)
{
    if (prober->state != PROBER_OFF) {
        prober->state = state;
        (void)uv_timer_start(&prober->timer, on_timer, duration_ms, /* repeat */ 0);
    }
}

static void begin_pause(struct prober *prober)
{
    enter(prober, PROBER_PAUSING,
          is_starting(prober) ? MIN(prober->interval_ms, SECOND_MS) : prober->interval_ms);
}

static void begin_probe(struct prober *prober)
{
    CHECK(prober->family->probe == 0);
    prober->tail_len = 0;
    pid_t probe = runner_start(&(struct runner){.kind = RUNNER_PROBE,
                                                .command = prober->command,
                                                .outputs = {prober->ends[1], prober->ends[1]}});
    if (probe < 0) {
        judge_failure(prober, "cannot start: %s", strerror(errno));
        begin_pause(prober);
        return;
    }
    prober->family->probe = probe;
    enter(prober, PROBER_PROBING, prober->limit_ms);
}

static void end_probe(const struct prober *prober)
{
    if (prober->family->probe != 0) {
        runner_end(prober->family->probe);
    }
}

static void on_timer(uv_timer_t *timer)
{
    struct prober *prober = timer->data;

    switch (prober->state) {
    case PROBER_OFF:
        break;
    case PROBER_PAUSING:
        begin_probe(prober);
        break;
    case PROBER_PROBING:
        end_probe(prober);
        judge_failure(prober, "timed out after %" PRIu64 " ms", prober->limit_ms);
        enter(prober, PROBER_ENDING, END_MS);
        break;
    case PROBER_ENDING:
        judge_failure(prober, "hangs below process %d, and cannot be killed",
                      (int)prober->family->probe);
        enter(prober, PROBER_ENDING, END_MS);
        break;
    }
}

static void on_closed(uv_handle_t *handle)
{
    handle->data = NULL;
}

/* ---- public ---- */

bool prober_take_command(const struct ctl *ctl, struct option_use use, void *field)
{
    if (use.text[strspn(use.text, " \t\r\n")] == '\0') {
        return BAD_USAGE(ctl, "--health takes a command, such as 'curl -fsS http://localhost/'");
    }
    return option_take_text(ctl, use, field);
}

bool prober_take_time(const struct ctl *ctl, struct option_use use, void *field)
{
    if (!option_is_given(ctl, "health")) {
        return BAD_USAGE(ctl, "--%s requires --health", use.row->name);
    }
    return option_take_duration(ctl, use, field);
}

enum err prober_open(struct prober *prober, uv_loop_t *loop, struct family *family)
{
    if (prober->command == NULL) {
        return ERR_OK;
    }
    if (pipe2(prober->ends, O_CLOEXEC) != 0) {
        return err_from_errno(errno);
    }
    prober->family = family;
    (void)uv_timer_init(loop, &prober->timer);
    (void)uv_poll_init(loop, &prober->output, prober->ends[0]); /* makes that end non-blocking */
    prober->timer.data = prober;
    prober->output.data = prober;
    (void)uv_poll_start(&prober->output, UV_READABLE, on_output);
    return ERR_OK;
}

void prober_start(struct prober *prober)
{
    if (prober->family == NULL) {
        return;
    }
    uv_update_time(prober->timer.loop);
    prober->health = (struct health){.series = SERIES_PATIENT,
                                     .until_ms = uv_now(prober->timer.loop) + prober->retry_ms};
    prober->state = PROBER_PAUSING;
    (void)uv_timer_start(&prober->timer, on_timer, /* timeout */ 0, /* repeat */ 0);
}

void prober_collect(struct prober *prober)
{
    bool has_result = prober->state == PROBER_PROBING;

    if ((!has_result && prober->state != PROBER_ENDING) || prober->family->probe != 0) {
        return;
    }
    read_output(prober);
    if (has_result && prober->family->probe_code == 0) {
        judge(prober, PROBE_HEALTHY);
    } else if (has_result) {
        judge_failure(prober, "exited with status %d", prober->family->probe_code);
    }
    begin_pause(prober);
}

void prober_stop(struct prober *prober)
{
    if (prober->state != PROBER_OFF) {
        prober->state = PROBER_OFF;
        (void)uv_timer_stop(&prober->timer);
        end_probe(prober);
    }
}

void prober_close(struct prober *prober, struct ctl *ctl)
{
    uint64_t until_ms = uv_now(&ctl->loop) + END_MS;

    CHECK(prober->state == PROBER_OFF);
    if (prober->family == NULL) {
        return;
    }
    while (!family_reap_probe(prober->family) && uv_now(&ctl->loop) < until_ms) {
        ctl_wait(ctl, until_ms);
    }
    if (prober->family->probe != 0) {
        message_warn("cannot kill the health check below process %d; kill it as root",
                     (int)prober->family->probe);
    }
    uv_close((uv_handle_t *)&prober->timer, on_closed);
    uv_close((uv_handle_t *)&prober->output, on_closed);
    while (prober->timer.data != NULL || prober->output.data != NULL) {
        (void)uv_run(&ctl->loop, UV_RUN_NOWAIT);
    }
    (void)close(prober->ends[0]);
    (void)close(prober->ends[1]);
    buffer_done(&prober->sentence);
    prober->family = NULL;
}

bool prober_is_healthy(const struct prober *prober)
{
    return !is_starting(prober) && !prober_is_unhealthy(prober);
}

bool prober_is_unhealthy(const struct prober *prober)
{
    return verdict_is_unhealthy(prober->health.verdict);
}

const char *prober_why(const struct prober *prober)
{
    return prober->sentence.len != 0 ? (const char *)prober->sentence.data
                                     : "the health check has not passed yet";
}
