/* SPDX-License-Identifier: Apache-2.0
 *
 * Connects quorumctl to the ensemble and makes blocking requests, one at a time, on its own event
 * loop.
 */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/key_file.h"
#include "common/limits.h"
#include "fs/client/request.h"
#include "fs/ctl/ctl.h"

#define READ_BYTES 65536u
#define PAUSE_MS   100u

bool ctl_client_new(struct ctl *ctl, const struct client_options *wanted, struct client **out)
{
    struct client_options options = *wanted;
    struct buffer error = {0};
    struct tls_psk key;

    if (ctl->key_file != NULL &&
        key_file_read(ctl->key_file, key.name, key.secret, &error) != ERR_OK) {
        (void)fprintf(stderr, "quorumctl: %s\n",
                      error.data != NULL ? (const char *)error.data : err_text(ERR_MEMORY));
        buffer_done(&error);
        return false;
    }
    options.key = ctl->key_file != NULL ? &key : NULL;
    options.servers = ctl->servers;
    options.program = "quorumctl";
    enum err err = client_new(&ctl->loop, &options, out, &error);
    if (err == ERR_INVALID) { /* The fsname of a mount may be anything. */
        (void)fprintf(stderr,
                      "quorumctl: the mount's list of servers is invalid: %s; use --server\n",
                      error.data != NULL ? (const char *)error.data : err_text(err));
    } else if (err != ERR_OK) {
        (void)ctl_fail(ctl, NULL, err);
    }
    buffer_done(&error);
    return err == ERR_OK;
}

bool ctl_connect_as(struct ctl *ctl, const struct client_options *options)
{
    if (uv_loop_init(&ctl->loop) != 0) {
        (void)ctl_fail(ctl, NULL, ERR_MEMORY);
        return false;
    }
    ctl->loop_open = true;
    return ctl_client_new(ctl, options, &ctl->client);
}

bool ctl_connect(struct ctl *ctl, bool session)
{
    return ctl_connect_as(ctl, &(struct client_options){.session = session});
}

bool ctl_open(struct ctl *ctl, const char *argument, bool session)
{
    enum err err = ctl_path(ctl, argument, &ctl->path);

    if (err != ERR_OK) {
        (void)ctl_fail(ctl, argument, err);
        return false;
    }
    return ctl_connect(ctl, session);
}

static void on_signal(uv_signal_t *handle, int number)
{
    struct ctl *ctl = handle->data;
    (void)number;

    ctl->interrupted = true;
}

void ctl_catch_signals(struct ctl *ctl)
{
    static const int numbers[CTL_SIGNALS] = {SIGINT, SIGTERM, SIGHUP};

    for (size_t i = 0; i < CTL_SIGNALS; i++) {
        (void)uv_signal_init(&ctl->loop, &ctl->signals[i]);
        ctl->signals[i].data = ctl;
        (void)uv_signal_start(&ctl->signals[i], on_signal, numbers[i]);
        uv_unref((uv_handle_t *)&ctl->signals[i]);
    }
}

struct question {
    bool done;
    enum err err;
    Wire__Answer **out; /* NULL: the caller does not want the answer */
};

/* An answer from fs/client is valid only during its callback, hence the copy. */
enum err ctl_copy(const Wire__Answer *answer, Wire__Answer **out)
{
    struct buffer bytes = {0};
    ProtobufCMessage *copy = NULL;
    enum err err = wire_pack(&answer->base, &bytes);

    if (err == ERR_OK) {
        err = wire_unpack(&wire__answer__descriptor, bytes.data, bytes.len, &copy);
    }
    buffer_done(&bytes);
    *out = (Wire__Answer *)copy;
    return err;
}

static void on_answer(void *arg, enum err err, const Wire__Answer *answer)
{
    struct question *question = arg;

    question->done = true;
    question->err = err;
    if (answer != NULL && question->out != NULL && ctl_copy(answer, question->out) != ERR_OK) {
        question->err = ERR_MEMORY;
    }
}

enum err ctl_ask_details(struct ctl *ctl, Wire__Request *request, Wire__Answer **out)
{
    struct question question = {.out = out};
    struct call_options options = {
        .timeout_ms = ctl->timeout_ms, .done = on_answer, .arg = &question};
    enum err err = ERR_OK;

    if (out != NULL) {
        *out = NULL;
    }
    struct call *call = client_call(ctl->client, request, &options, &err);
    if (call == NULL) {
        return err;
    }
    while (!question.done) {
        if (ctl->interrupted && call != NULL) {
            client_cancel(ctl->client, call);
            call = NULL; /* Cancel only once. */
        }
        (void)uv_run(&ctl->loop, UV_RUN_ONCE);
    }
    return question.err;
}

enum err ctl_ask(struct ctl *ctl, Wire__Request *request, Wire__Answer **out)
{
    enum err err = ctl_ask_details(ctl, request, out);

    if (err != ERR_OK && out != NULL) {
        ctl_free(*out);
        *out = NULL;
    }
    return err;
}

enum err ctl_require_level(struct ctl *ctl, uint32_t level)
{
    Wire__Answer *answer = NULL;
    enum err err = ctl_ask(ctl, REQUEST_STATUS(), &answer);

    if (err == ERR_OK && answer->status != NULL && answer->status->feature_level < level) {
        err = ERR_OLD_REPLICAS;
    }
    ctl_free(answer);
    return err;
}

void ctl_free(Wire__Answer *answer)
{
    wire_free(answer != NULL ? &answer->base : NULL);
}

bool ctl_is_equal(ProtobufCBinaryData a, ProtobufCBinaryData b)
{
    return a.len == b.len && (a.len == 0 || memcmp(a.data, b.data, a.len) == 0);
}

enum err ctl_data(const char *text, size_t bytes_max, struct buffer *out)
{
    out->max = bytes_max;
    if (strcmp(text, "-") != 0) {
        enum err err = buffer_append(out, text, strlen(text));
        return err == ERR_TOO_BIG ? ERR_FILE_TOO_BIG : err;
    }
    for (;;) {
        uint8_t bytes[READ_BYTES];
        ssize_t count = read(STDIN_FILENO, bytes, sizeof bytes);
        if (count < 0) {
            return ERR_IO;
        }
        if (count == 0) {
            return ERR_OK;
        }
        enum err err = buffer_append(out, bytes, (size_t)count);
        if (err != ERR_OK) {
            return err == ERR_TOO_BIG ? ERR_FILE_TOO_BIG : err;
        }
    }
}

static void on_closed(void *arg)
{
    struct ctl *ctl = arg;
    ctl->client = NULL;
}

void ctl_close(struct ctl *ctl)
{
    if (!ctl->loop_open) {
        return;
    }
    if (ctl->client != NULL) {
        client_close(ctl->client, on_closed, ctl);
    }
    for (size_t i = 0; i < CTL_SIGNALS; i++) {
        if (ctl->signals[i].data != NULL) {
            uv_close((uv_handle_t *)&ctl->signals[i], NULL);
        }
    }
    (void)uv_run(&ctl->loop, UV_RUN_DEFAULT);
    (void)uv_loop_close(&ctl->loop);
    ctl->loop_open = false;
    ctl_free(ctl->waiting);
    ctl->waiting = NULL;
}

static void on_pause_over(uv_timer_t *timer)
{
    uv_stop(timer->loop);
}

void ctl_pause(struct ctl *ctl)
{
    uv_timer_t timer;

    (void)uv_timer_init(&ctl->loop, &timer);
    (void)uv_timer_start(&timer, on_pause_over, PAUSE_MS, 0);
    (void)uv_run(&ctl->loop, UV_RUN_DEFAULT);
    uv_close((uv_handle_t *)&timer, NULL);
    (void)uv_run(&ctl->loop, UV_RUN_NOWAIT);
}
