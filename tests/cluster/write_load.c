/* SPDX-License-Identifier: Apache-2.0
 *
 * `write_load SERVERS DIR NAME IN_FLIGHT` is a write load whose result can be checked afterwards. One session creates
 * the sequential nodes FOLDER/NAME-N- for N = 1, 2, 3 ..., IN_FLIGHT at a time, and continues when replicas fail. On
 * SIGTERM it waits for the writes in flight and exits. tests/lib/pace.h describes when it pauses.
 *
 * For each answer it immediately prints a line with the node's name and the milliseconds on stdout. For each error it
 * prints a line on stderr. Every node named on stdout must exist. No two nodes may have the same N, because that means
 * that a write was applied twice. Exits with status 1 if a write failed.
 */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <uv.h>

#include "common/base/check.h"
#include "common/base/limits.h"
#include "common/base/logging.h"
#include "common/host/parse.h"
#include "fs/client/client.h"
#include "tests/lib/messages.h"
#include "tests/lib/pace.h"

#define CALL_TIMEOUT_MS 60000u

struct load;

/* One write in flight; the slot is the argument of its callback. */
struct slot {
    struct load *load;
    uint64_t number;
    uint64_t begun_ns;
    bool busy;
};

struct load {
    const char *dir;
    const char *name;
    uv_loop_t loop;
    uv_signal_t on_term;
    uv_timer_t turn;
    struct client *client;
    struct slot slots[WRITES_IN_FLIGHT_MAX];
    uint64_t at_once;
    uint64_t next;
    uint64_t in_flight;
    uint64_t errors;
    bool ready;
    bool stopping;
};

static void slot_next(struct slot *slot);

static void on_answer(void *arg, enum err err, const Wire__Answer *answer)
{
    struct slot *slot = arg;
    struct load *load = slot->load;

    load->in_flight--;
    slot->busy = false;
    if (err == ERR_OK) {
        (void)printf("%.*s %llu\n", (int)answer->name.len, (const char *)answer->name.data,
                     (unsigned long long)((uv_hrtime() - slot->begun_ns) / 1000000u));
    } else {
        (void)fprintf(stderr, "%s-%llu: %s\n", load->name, (unsigned long long)slot->number,
                      err_name(err));
        load->errors++;
    }
    slot_next(slot);
}

static void slot_next(struct slot *slot)
{
    struct load *load = slot->load;
    struct call_options options = {.timeout_ms = CALL_TIMEOUT_MS, .done = on_answer, .arg = slot};
    char path[PATH_BYTES_MAX];
    enum err err = ERR_OK;

    if (load->stopping || !pace_ask()) {
        return;
    }
    slot->number = ++load->next;
    int len = snprintf(path, sizeof path, "%s/%s-%llu-", load->dir, load->name,
                       (unsigned long long)slot->number);
    CHECK(len > 0 && (size_t)len < sizeof path);
    Wire__Request *request =
        REQUEST_CREATE(AT(path), .kind = WIRE__KIND__KIND_FILE, .mode = 0644, .sequential = true);
    slot->begun_ns = uv_hrtime();
    if (client_call(load->client, request, &options, &err) == NULL) {
        (void)fprintf(stderr, "write_load: %s\n", err_text(err));
        exit(1);
    }
    load->in_flight++;
    slot->busy = true;
}

static void on_turn(uv_timer_t *timer)
{
    struct load *load = timer->data;

    for (uint64_t i = 0; i < load->at_once; i++) {
        if (!load->slots[i].busy) {
            slot_next(&load->slots[i]);
        }
    }
}

static void on_state(void *arg, enum client_state state)
{
    struct load *load = arg;

    load->ready = load->ready || state == CLIENT_READY;
    if (state == CLIENT_LOST) {
        (void)fputs("write_load: the session has expired\n", stderr);
        load->errors++;
    }
}

static void on_term(uv_signal_t *handle, int number)
{
    struct load *load = handle->data;
    (void)number;

    load->stopping = true;
    uv_close((uv_handle_t *)handle, NULL);
}

static void on_closed(void *arg)
{
    (void)arg;
}

static void run(struct load *load)
{
    load->on_term.data = load;
    CHECK(uv_signal_init(&load->loop, &load->on_term) == 0);
    CHECK(uv_signal_start(&load->on_term, on_term, SIGTERM) == 0);
    while (!load->ready && !load->stopping) {
        (void)uv_run(&load->loop, UV_RUN_ONCE);
    }
    for (uint64_t i = 0; i < load->at_once; i++) {
        load->slots[i].load = load;
    }
    load->turn.data = load;
    CHECK(uv_timer_init(&load->loop, &load->turn) == 0);
    CHECK(uv_timer_start(&load->turn, on_turn, 0, PACE_LOOK_MS) == 0);
    while (load->in_flight > 0 || !load->stopping) {
        (void)uv_run(&load->loop, UV_RUN_ONCE);
    }
    client_close(load->client, on_closed, load);
    uv_close((uv_handle_t *)&load->turn, NULL);
    (void)uv_run(&load->loop, UV_RUN_DEFAULT);
}

int main(int argc, char **argv)
{
    static struct load load;
    struct buffer error = {0};

    if (argc != 5 || parse_u64(argv[4], 1, WRITES_IN_FLIGHT_MAX, &load.at_once) != ERR_OK) {
        (void)fputs("usage: write_load SERVERS FOLDER NAME IN_FLIGHT\n", stderr);
        return 2;
    }
    logging_set_level(LOG_LEVEL_ERROR);
    (void)setvbuf(stdout, NULL, _IOLBF, 0);
    load.dir = argv[2];
    load.name = argv[3];
    struct client_options options = {.servers = argv[1],
                                     .program = "write_load",
                                     .session = true,
                                     .state = on_state,
                                     .arg = &load};
    CHECK(uv_loop_init(&load.loop) == 0);
    if (client_new(&load.loop, &options, &load.client, &error) != ERR_OK) {
        (void)fprintf(stderr, "write_load: %s\n", argv[1]);
        return 2;
    }
    run(&load);
    CHECK(uv_loop_close(&load.loop) == 0);
    return load.errors == 0 ? 0 : 1;
}
