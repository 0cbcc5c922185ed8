/* SPDX-License-Identifier: Apache-2.0
 *
 * Creates and closes a client, and drives the other files of this directory from the event loop.
 *
 *  The timer and incoming frames change state and deliver answers. After that,
 * client_iteration completes the calls that ended without an answer, sends pending messages and sets the timer. It runs
 * twice per iteration, before the loop waits (prepare) and afterwards (check), so that calls made from any callback are sent
 * promptly.
 *
 * Invariant: done and state callbacks come from the loop only, never from client_call.
 */
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/array.h"
#include "common/base/check.h"
#include "common/base/clock.h"
#include "common/base/version.h"
#include "fs/client/client_internal.h"

/* A timer that fires this late means that the process was stalled. */
#define STALL_MS 100u
/* After delivering messages for this long, the client lets the loop run. Otherwise a flood of events would keep it
 * from sending pings. */
#define DELIVERY_NS 100000000u

static const struct client_timers timers_default = {
    .connect_ms = 1000,
    .open_ms = 1000,
    .good_ms = 30000,
    .ping_ms = 500,
    .ping_busy_ms = 150,
    .pong_limit_ms = 500,
    .backoff_min_ms = 20,
    .backoff_max_ms = 500,
    .refused_min_ms = 250,
    .refused_max_ms = 10000,
    .probe_after_ms = 500,
    .probe_ms = 200,
    .scout_ms = 20000,
    .alone_ms = 2000,
    .cancel_ms = 2000,
    .close_ms = 2000,
};

void client_notify_state(struct client *client, enum client_state state)
{
    client->status.state = state;
    if (client->options.state != NULL && !client_is_closing(client)) {
        client->options.state(client->options.arg, state);
    }
}

void client_note_stale(struct client *client)
{
    if (client->status.stale_since_ms == 0) {
        client->status.stale_since_ms = clock_boottime_ms();
    }
}

/* The offset starts at this host's own clock, and moves only as far as an answer proves it wrong. So slow answers do
 * not disturb it. A leader dates an entry by the start of its iteration, so the result can be a little behind a right clock,
 * as the entries are. */
void client_note_time(struct client *client, int64_t time_ns, uint64_t asked_ns)
{
    if (time_ns <= 0) {
        return;
    }
    int64_t now_ns = (int64_t)clock_monotonic_ns();
    int64_t offset_ns = client->status.clock_offset_ns;

    offset_ns = offset_ns != 0 ? offset_ns : clock_realtime_ns() - now_ns;
    offset_ns = MAX(offset_ns, time_ns - now_ns);
    client->status.clock_offset_ns = MIN(offset_ns, time_ns - (int64_t)asked_ns);
}

/* ---- the iteration ---- */

static void on_idle(uv_idle_t *idle)
{
    (void)idle; /* An active idle handle keeps the loop from waiting. */
}

/* True if client_close can stop waiting. The wait is over if no session is left to close, or if the time limit has
 * passed. */
static bool close_is_over(const struct client *client)
{
    return client->calls.ending == NULL &&
           (client->session.id == 0 || uv_now(client->loop) >= client->close.deadline_ms);
}

static void on_timer(uv_timer_t *timer);

static void arm_timer(struct client *client)
{
    uint64_t due = MIN(attach_due_ms(client), client->calls.wake_ms);
    uint64_t now_ms = uv_now(client->loop);

    if (client_is_closing(client)) {
        due = MIN(due, client->close.deadline_ms);
    }
    /* on_timer takes a time in the past for a stall, so only a timer that is late keeps one. */
    due = MAX(due, MIN(now_ms, client->iteration.timer_ms));
    if (due == client->iteration.timer_ms) {
        return;
    }
    client->iteration.timer_ms = due;
    if (due == UINT64_MAX) {
        (void)uv_timer_stop(&client->iteration.timer);
    } else {
        (void)uv_timer_start(&client->iteration.timer, on_timer, due - MIN(due, now_ms),
                             /* repeat */ 0);
    }
}

static void on_handle_closed(uv_handle_t *handle)
{
    client_handle_closed(handle->data);
}

static void client_iteration(struct client *client)
{
    if (client->life == CLIENT_CLOSED) {
        return;
    }
    stream_hub_resume(&client->hub);
    /* The loop must not sleep after a call has ended, because its owner may be waiting for uv_run to return. */
    bool ends_calls = client->calls.ending != NULL;
    calls_deliver(client);
    if (client_is_closing(client) && close_is_over(client)) {
        attach_stop(client);
        client->life = CLIENT_CLOSED;
        uv_close((uv_handle_t *)&client->iteration.timer, on_handle_closed);
        uv_close((uv_handle_t *)&client->iteration.prepare, on_handle_closed);
        uv_close((uv_handle_t *)&client->iteration.check, on_handle_closed);
        uv_close((uv_handle_t *)&client->iteration.idle, on_handle_closed);
        return;
    }
    session_send_close(client);
    calls_send(client);
    promises_send(client);
    watches_send(client);
    /* The flush may make room for calls that have found the link full. */
    if (stream_hub_flush(&client->hub) || calls_can_send(client) || ends_calls ||
        client->calls.ending != NULL) {
        (void)uv_idle_start(&client->iteration.idle, on_idle);
    } else {
        (void)uv_idle_stop(&client->iteration.idle);
    }
    arm_timer(client);
}

static void on_prepare(uv_prepare_t *prepare)
{
    client_iteration(prepare->data);
}

static void on_check(uv_check_t *check)
{
    client_iteration(check->data);
}

static void on_timer(uv_timer_t *timer)
{
    struct client *client = timer->data;
    uint64_t now_ms = uv_now(client->loop);
    uint64_t planned_ms = client->iteration.timer_ms;

    client->iteration.timer_ms = UINT64_MAX;
    if (now_ms > planned_ms + STALL_MS) {
        /* Timers run before the loop reads. So leave time to read the answers that came during the stall. */
        attach_shift(client, now_ms - planned_ms + STALL_MS);
    }
    attach_tick(client, now_ms);
    if (now_ms >= client->calls.wake_ms) {
        calls_expire(client, now_ms);
    }
}

/* ---- creating and closing ---- */

static void client_free(struct client *client)
{
    CHECK(client->watches == NULL);
    servers_done(&client->servers);
    stream_hub_done(&client->hub);
    ARRAY_DONE(&client->promises.forgets);
    free((char *)(uintptr_t)client->options.program);
    free(client->replica.root);
    free(client);
}

void client_handle_closed(struct client *client)
{
    if (--client->handles == 0) {
        CHECK(client->life == CLIENT_CLOSED);
        void (*closed)(void *arg) = client->close.done;
        void *arg = client->close.arg;
        client_free(client);
        if (closed != NULL) {
            closed(arg);
        }
    }
}

/* Ignores SIGPIPE, unless the program has installed a handler. libuv writes without MSG_NOSIGNAL. So SIGPIPE would kill
 * this process when a replica closes the connection. */
static void ignore_sigpipe(void)
{
    struct sigaction action;

    if (sigaction(SIGPIPE, NULL, &action) == 0 && action.sa_handler == SIG_DFL) {
        action.sa_handler = SIG_IGN;
        (void)sigaction(SIGPIPE, &action, NULL);
    }
}

static void handles_start(struct client *client)
{
    /* None of these can fail. */
    (void)uv_timer_init(client->loop, &client->iteration.timer);
    (void)uv_prepare_init(client->loop, &client->iteration.prepare);
    (void)uv_check_init(client->loop, &client->iteration.check);
    (void)uv_idle_init(client->loop, &client->iteration.idle);
    client->iteration.timer.data = client;
    client->iteration.prepare.data = client;
    client->iteration.check.data = client;
    client->iteration.idle.data = client;
    client->handles = 4;
    (void)uv_prepare_start(&client->iteration.prepare, on_prepare);
    (void)uv_check_start(&client->iteration.check, on_check);
}

enum err client_new(uv_loop_t *loop, const struct client_options *options, struct client **out,
                    struct buffer *error)
{
    struct client *client = xcalloc(1, sizeof *client);

    client->loop = loop;
    client->replica.level = FEATURE_LEVEL_MAX;
    client->options = *options;
    client->options.servers = NULL;
    client->options.relay = NULL;
    client->options.resume = NULL;
    client->options.members.roster = NULL;
    if (options->key != NULL) {
        client->key = *options->key;
        client->options.key = &client->key;
    }
    if (options->resume != NULL) {
        client->session.id = options->resume->session;
        memcpy(client->session.password, options->resume->password,
               sizeof client->session.password);
    }
    client->options.program = xstrdup(options->program);
    if (options->servers != NULL &&
        servers_parse(options->servers, &client->servers, error) != ERR_OK) {
        client_free(client);
        return ERR_INVALID;
    }
    if (options->relay != NULL) {
        servers_add_relay(&client->servers, options->relay);
    }
    stream_hub_init(&client->hub, loop);
    client->hub.iteration_ns = DELIVERY_NS;
    client->hub.lookups.kept = options->kept_addresses;
    if (options->promises) {
        servers_spread(&client->servers);
    }
    discovery_init(client, options->members.roster);
    ignore_sigpipe();
    uv_update_time(loop);
    client->timers = timers_default;
    client->iteration.timer_ms = UINT64_MAX;
    client->calls.wake_ms = UINT64_MAX;
    client->calls.next_sequence = 1;
    client->zxid_seen = options->zxid_seen;
    client->status.stale_since_ms = clock_boottime_ms();
    handles_start(client);
    *out = client;
    return ERR_OK;
}

void client_close(struct client *client, void (*done)(void *arg), void *arg)
{
    CHECK(!client_is_closing(client));
    client->life = CLIENT_CLOSING;
    client->close.done = done;
    client->close.arg = arg;
    uv_update_time(client->loop); /* A command may have been blocked outside the loop. */
    client->close.deadline_ms = uv_now(client->loop) + client->timers.close_ms;
    /* Recent failures double the wait for a silent replica, which would use up that time. */
    client->attach.failures = 0;
    calls_end_all(client, ERR_CLOSED);
}

void client_status(const struct client *client, struct client_status *out)
{
    *out = client->status;
    out->session = client->session.id;
    out->is_attached = client->phase == PHASE_OPENED;
    out->leader = client->leader;
    out->zxid_seen = client->zxid_seen;
    out->lease_until_ms = client->session.lease_until_ms;
    out->timeout_ms = client->session.timeout_ms;
    out->lease_valid =
        client->session.id != 0 && clock_boottime_ms() < client->session.lease_until_ms;
    out->server =
        client->phase >= PHASE_WELCOMED ? client->servers.list[client->server].address : "";
    out->root = client->replica.root != NULL ? client->replica.root : "/";
    out->key = client->options.key;
    out->roster = client->discovery.roster;
    out->lineage = client->attach.lineage;
    out->ensemble = client->attach.ensemble;
    out->failed_rounds = client->attach.failures / client->servers.count;
    out->is_reached = client->link != NULL && stream_is_reached(client->link->stream);
    for (size_t i = 0; client->phase < PHASE_WELCOMED && i < client->servers.count; i++) {
        out->is_replaced = out->is_replaced || client->servers.list[i].is_foreign;
    }
}

uint64_t client_zxid_seen(const struct client *client)
{
    return client->zxid_seen;
}

void client_note_seen(struct client *client, uint64_t zxid)
{
    client->zxid_seen = MAX(client->zxid_seen, zxid);
}

void client_report_mirror(struct client *client, Wire__MirrorHealth health, uint64_t age_ms)
{
    client->pings.mirror_health = health;
    client->pings.mirror_age_ms = age_ms;
}

void client_explain(const struct client *client, struct buffer *out)
{
    servers_explain(&client->servers, out);
}

void client_get_key(const struct client *client, struct client_key *out)
{
    *out = (struct client_key){.session = client->session.id};
    memcpy(out->password, client->session.password, sizeof out->password);
}
