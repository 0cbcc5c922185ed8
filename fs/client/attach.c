/* SPDX-License-Identifier: Apache-2.0
 *
 * The connection to a replica and the session on it: tries the servers in turn, opens or attaches the
 * session, pings and renews the lease.
 *
 * Invariants:
 *   1. `link` is NULL exactly in PHASE_IDLE.
 *   2. A client never switches to an ensemble with another id, such as one made by quorumd --recover-alone. That
 *      ensemble uses the same inode numbers and zxids for different things, so our state and the kernel's cache would
 *      be wrong there.
 *   3. The lease is measured from the time when we sent a message, not when its answer arrived. That message is the
 *      OpenSession at first, and later the newest ping that a quorum has confirmed (docs/internals/consensus.md,
 *      "Leases").
 */
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "common/check.h"
#include "common/clock.h"
#include "common/logging.h"
#include "common/text.h"
#include "fs/client/client_internal.h"
#include "fs/client/jitter.h"

#define NONCE_BYTES   16u
#define DOUBLINGS_MAX 3u /* maximum number of times that failures double a timeout */
/* A pong is allowed to take this multiple of the recent round-trip time. */
#define SLOW_PONGS 4u
/* The longest wait for a pong, in multiples of pong_limit_ms. After this wait the client disconnects, even if no other
 * replica answers. */
#define OVERDUE_PONGS_MAX 4u
#define ARRIVALS_IN_MS    4u /* the rate at which the clients of a lost replica connect anew */

static void phase_set(struct client *client, enum phase phase)
{
    static const bool may_follow[PHASE_OPENED + 1][PHASE_OPENED + 1] = {
        [PHASE_IDLE] = {[PHASE_CONNECTING] = true},
        [PHASE_CONNECTING] = {[PHASE_IDLE] = true, [PHASE_WELCOMED] = true},
        [PHASE_WELCOMED] = {[PHASE_IDLE] = true, [PHASE_OPENING] = true},
        [PHASE_OPENING] = {[PHASE_IDLE] = true, [PHASE_WELCOMED] = true, [PHASE_OPENED] = true},
        [PHASE_OPENED] = {[PHASE_IDLE] = true},
    };

    CHECK(may_follow[client->phase][phase]);
    client->phase = phase;
    CHECK((phase == PHASE_IDLE) == (client->link == NULL));
}

/* Limits `ms` to the session timeout divided by `divisor`. Returns `ms` unchanged while the session timeout is
 * unknown. */
static uint64_t within_timeout(const struct client *client, uint64_t ms, uint32_t divisor)
{
    return client->timeout_ms == 0 ? ms : MIN(ms, client->timeout_ms / divisor);
}

/* ---- sending ---- */

/* Lengthens a timeout when the replicas seem overloaded, for example because thousands of clients connect at once. If
 * all these clients gave up early and retried, none would get in. The load would only move from one replica to the
 * next. There are two signs of overload. If the replica requests a longer ping interval, the timeout grows in
 * proportion. If connections have failed recently, each failure doubles the timeout, up to DOUBLINGS_MAX times. The
 * longer of the two timeouts applies. */
static uint64_t scaled_ms(const struct client *client, uint64_t ms)
{
    uint64_t loaded_ms = ms * client->asked_ping_ms / client->timers.ping_ms;

    return MAX(loaded_ms, ms << MIN(client->failures, DOUBLINGS_MAX));
}

/* Returns the time limit for a pong. The limit grows when the replica is slow, because switching to another replica
 * would only move the load there. */
static uint64_t pong_limit_ms(const struct client *client)
{
    uint64_t limit_ms = scaled_ms(client, client->timers.pong_limit_ms);

    return within_timeout(client, MAX(limit_ms, SLOW_PONGS * client->slow_ms), 4);
}

static void send_open(struct client *client)
{
    uint8_t nonce[NONCE_BYTES] = {0};

    if (getrandom(nonce, sizeof nonce, 0) != (ssize_t)sizeof nonce) {
        attach_leave(client, "cannot get random bytes", LEAVE_FOR_NEXT);
        return;
    }
    size_t password_len = client->session != 0 ? sizeof client->password : 0;
    Wire__OpenSession *open =
        WIRE(OpenSession, open_session, .session = client->session,
             .password = wire_bytes(client->password, password_len),
             .timeout_ms = client->options.timeout_ms, .nonce = wire_bytes(nonce, sizeof nonce),
             .zxid_seen = client->zxid_seen, .promises = client->options.promises,
             .marked_zxid = client->marked_zxid, .mark = client->mark);
    link_send(client->link, TO_REPLICA(OPEN, open, open));
    client->open_boot_ms = clock_boottime_ms();
    client->open_ns = clock_monotonic_ns();
    client->deadline_ms = uv_now(client->loop) + scaled_ms(client, client->timers.open_ms);
    phase_set(client, PHASE_OPENING);
}

static uint64_t ping_interval_ms(const struct client *client)
{
    /* Ping often while no leader is known. A replica below feature level 7 does not announce a new leader unasked. */
    bool is_busy = client->leader == 0 || client->sent_reads != NULL || client->sent_writes != NULL;
    uint64_t interval = is_busy ? client->timers.ping_busy_ms : client->timers.ping_ms;

    interval = within_timeout(client, MAX(interval, client->asked_ping_ms), 6);
    return interval > 0 ? interval : 1;
}

/* Returns the time at which the next ping is due. No ping is due while a ping is unanswered, because a second ping
 * would only add work for the replica. A download is the exception: the pong may be seconds behind in the buffers of
 * the network, and a lease does not last for three such round trips. */
static uint64_t ping_due_ms(const struct client *client)
{
    bool must_wait = client->silent_since_ms != 0 && client->piece_ms <= client->ping_last_ms;

    return must_wait ? UINT64_MAX : client->ping_last_ms + ping_interval_ms(client);
}

static void send_ping(struct client *client, uint64_t now_ms)
{
    uint64_t number = ++client->last_ping;

    client->ping_boot_ms[number % PING_TIMES] = clock_boottime_ms();
    link_send(client->link,
              TO_REPLICA(PING, ping,
                         WIRE(Ping, ping, .ping = number, .mirror = client->mirror_health,
                              .mirror_age_ms = client->mirror_age_ms)));
    client->ping_last_ms = now_ms;
    client->silent_since_ms = client->silent_since_ms != 0 ? client->silent_since_ms : now_ms;
    client->is_behind_events = false;
}

/* ---- disconnecting and connecting ---- */

/* Returns the pause before the next connection attempt. The first round through the servers has no pauses, so a dead
 * server costs no time. After that round, pauses have random jitter, so that clients do not all retry at the same
 * moment. */
static uint64_t backoff_ms(const struct client *client)
{
    size_t count = client->servers.count;

    if (client->failures < count && count > 1) {
        return 0;
    }
    bool is_refused = servers_all_refuse(&client->servers);
    uint64_t min = is_refused ? client->timers.refused_min_ms : client->timers.backoff_min_ms;
    uint64_t max = is_refused ? client->timers.refused_max_ms : client->timers.backoff_max_ms;
    size_t round = (client->failures - (count > 1 ? count : 1)) / count;
    uint64_t wait = MIN(min << MIN(round, 16), max);
    return wait - jitter_below(wait / 2 + 1);
}

/* Returns a random pause before the first attempt. The other clients of the replica have probably lost it too, and
 * should not all arrive at the next one at once. The pause grows with their number, so a few clients hardly wait. */
static uint64_t stagger_ms(const struct client *client)
{
    return jitter_below(within_timeout(client, client->replica_clients / ARRIVALS_IN_MS, 20) + 1);
}

/* Records the current time as the start of possibly stale reads, unless a start is already recorded. */
static void note_stale(struct client *client)
{
    if (client->stale_since_ms == 0) {
        client->stale_since_ms = clock_boottime_ms();
    }
}

/* Closes the link and clears all state that belongs to it. */
static void link_drop(struct client *client)
{
    scout_close(client);
    stream_close(client->link->stream);
    client->link = NULL;
    phase_set(client, PHASE_IDLE);
    client->leader = 0;
    client->status.is_behind = false;
    client->replica = 0;
    client->leaderless_ms = 0;
    client->last_ping = 0;
    client->confirmed_ping = 0;
    client->silent_since_ms = 0;
    client->is_pong_overdue = false;
    client->close_call = 0;
    note_stale(client);
}

/* Notifies calls, promises, watches and the owner that the link is gone. */
static void notify_detached(struct client *client)
{
    calls_detached(client);
    promises_detached(client);
    watches_detached(client);
    if (client->state == CLIENT_READY) {
        client_notify_state(client, CLIENT_CONNECTING);
    }
}

static void note_left(struct client *client, const char *reason)
{
    log_info("client", "replica_left", "server=%s replica=%llu reason=\"%s\"",
             client_server(client)->address, (unsigned long long)client->replica, reason);
    client->reconnects++;
}

bool attach_has_worked(const struct client *client)
{
    return client->phase == (client->options.session ? PHASE_OPENED : PHASE_WELCOMED);
}

/* Call when the link has reached the phase of attach_has_worked. */
static void note_worked(struct client *client)
{
    client->good_ms = uv_now(client->loop) + client->timers.good_ms;
    client_server(client)->is_preferred = true;
    stream_note_worked(client->link->stream);
    scout_start(client);
}

void attach_leave(struct client *client, const char *reason, enum leave how)
{
    struct server *server = client_server(client);

    if (client->phase == PHASE_IDLE) {
        return;
    }
    if (client->phase >= PHASE_WELCOMED) {
        note_left(client, reason);
    } else {
        log_debug("client", "connect_failed", "server=%s reason=\"%s\"", server->address, reason);
    }
    if (how == LEAVE_REFUSED && !server->is_refusing) {
        log_warn("client", "refused", "server=%s reason=\"%s\"", server->address, reason);
    }
    server->is_refusing = how == LEAVE_REFUSED;
    server_note(server, reason);
    server->is_tried = true;
    server->is_away = true;
    uint64_t stagger = how == LEAVE_FOR_NEXT && attach_has_worked(client) ? stagger_ms(client) : 0;
    if (attach_has_worked(client)) {
        servers_begin_round(&client->servers);
    }
    link_drop(client);
    probe_close(client);
    client->failures++;
    client->retry_ms = uv_now(client->loop) + MAX(stagger, backoff_ms(client));
    if (how != LEAVE_FOR_SAME) {
        client->server = servers_next(&client->servers, client->server);
    }
    notify_detached(client);
}

void attach_expired(struct client *client)
{
    log_warn("client", "session_expired", "session=%llu", (unsigned long long)client->session);
    client->session = 0;
    client->epoch = 0;
    client->lease_until_ms = 0;
    memset(client->password, 0, sizeof client->password);
    if (client->phase == PHASE_OPENED) {
        client_notify_state(client, CLIENT_LOST);
        calls_expired(client);
        attach_leave(client, "the session has expired", LEAVE_FOR_SAME);
        return;
    }
    phase_set(client, PHASE_WELCOMED);
    client_notify_state(client, CLIENT_LOST);
    calls_expired(client);
    if (client->leader != 0 && !client->closing) {
        send_open(client);
    }
}

static void attach_try(struct client *client, uint64_t now_ms)
{
    client->link = link_open(client, client->server);
    if (client->link == NULL) {
        client->retry_ms = now_ms + client->timers.backoff_max_ms;
        return;
    }
    phase_set(client, PHASE_CONNECTING);
    client->deadline_ms = now_ms + client->timers.connect_ms;
    client->is_deadline_extended = false;
    client->good_ms = UINT64_MAX;
}

/* ---- messages from the replica ---- */

/* Without a leader the replica cannot attach a session, but it can still answer reads. So a client that has a session
 * reports CLIENT_READY, and its writes wait for the attach. A new mount first looks for a leader among all members,
 * because its programs should start with the current state. */
static void do_without_leader(struct client *client, uint64_t now_ms)
{
    if (client->session == 0) {
        probe_learn_servers(client);
    }
    if (client->session != 0 ||
        (client->options.promises && now_ms - client->leaderless_ms >= client->timers.alone_ms)) {
        client_notify_state(client, CLIENT_READY);
    }
}

const char *attach_why_no_leader(const struct client *client)
{
    return client->status.is_behind ? "the replica is behind" : "the replica has no leader";
}

static void set_leader(struct client *client, uint64_t leader)
{
    uint64_t now_ms = uv_now(client->loop);
    bool had_leader = client->leader != 0;

    client->leader = leader;
    if (leader != 0) {
        client->no_leader_failed = false;
        client->leaderless_ms = 0;
        probe_close(client);
        if (!client->options.session || client->phase == PHASE_OPENED) {
            client->stale_since_ms = 0;
        }
        if (client->options.session && client->phase == PHASE_WELCOMED && !client->closing) {
            send_open(client);
        } else if (client->phase == PHASE_OPENING && !had_leader) {
            client->deadline_ms = now_ms + scaled_ms(client, client->timers.open_ms);
        }
        return;
    }
    server_note(client_server(client), attach_why_no_leader(client));
    note_stale(client);
    if (client->leaderless_ms == 0) {
        client->leaderless_ms = now_ms;
        /* Schedule the first probe. If the session is not attached yet, use the shorter delay. Even that delay is long
         * enough for an election to finish. */
        uint32_t wait_ms =
            client->phase == PHASE_OPENED ? client->timers.probe_after_ms : client->timers.probe_ms;
        client->probe_next_ms = now_ms + scaled_ms(client, wait_ms);
    }
    if (client->phase != PHASE_OPENED && client->state != CLIENT_READY) {
        do_without_leader(client, now_ms);
    }
}

bool attach_is_ours(struct client *client, size_t server, const Wire__Welcome *welcome)
{
    if (!client->has_ensemble && welcome->ensemble.len == ENSEMBLE_ID_BYTES) {
        memcpy(client->ensemble, welcome->ensemble.data, ENSEMBLE_ID_BYTES);
        client->has_ensemble = true;
    }
    if (!client->has_ensemble ||
        (welcome->ensemble.len == ENSEMBLE_ID_BYTES &&
         memcmp(client->ensemble, welcome->ensemble.data, ENSEMBLE_ID_BYTES) == 0)) {
        return true;
    }
    server_note(&client->servers.list[server], "the replica belongs to another ensemble");
    if (!client->other_ensemble_logged) {
        log_error("client", "another_ensemble",
                  "server=%s action=\"skips this server because it belongs to another ensemble; to "
                  "use that ensemble, mount again\"",
                  client->servers.list[server].address);
    }
    client->other_ensemble_logged = true;
    return false;
}

static void on_welcome(struct client *client, const Wire__Welcome *welcome)
{
    if (client->phase != PHASE_CONNECTING) {
        attach_leave(client, "unexpected welcome", LEAVE_FOR_NEXT);
        return;
    }
    if (welcome->version != PROTOCOL_VERSION) {
        log_warn("client", "protocol_version", "server=%s version=%u",
                 client_server(client)->address, welcome->version);
        attach_leave(client, "the replica uses another version of the protocol", LEAVE_REFUSED);
        return;
    }
    if (!attach_is_ours(client, client->server, welcome)) {
        attach_leave(client, "the replica belongs to another ensemble", LEAVE_REFUSED);
        return;
    }
    phase_set(client, PHASE_WELCOMED);
    client_server(client)->health[0] = '\0';
    server_note_welcome(client_server(client), welcome->replica);
    client->replica_clients = welcome->clients;
    client->key_refused_ms = 0;
    client->status.is_key_refused = false;
    client->replica = welcome->replica;
    client->status.replica_zxid = welcome->applied_zxid;
    client->status.file_bytes_max = welcome->file_bytes_max;
    client->status.is_unix = client_server(client)->host[0] == '/';
    client->status.trusted = welcome->trusted;
    client->status.read_only = welcome->read_only;
    client->status.no_root = welcome->no_root;
    client->replica_level = welcome->feature_level;
    free(client->root);
    client->root = welcome->root.len != 0
                       ? strndup((const char *)welcome->root.data, welcome->root.len)
                       : NULL;
    client->has_watches = welcome->watches;
    client->ping_last_ms = 0; /* ping at once */
    if (!client->options.session) {
        note_worked(client);
        client_notify_state(client, CLIENT_READY);
    }
    if (client->phase == PHASE_WELCOMED) {
        set_leader(client, welcome->leader);
    }
}

static bool opened_is_valid(const struct client *client, const Wire__Opened *opened)
{
    bool is_new = client->session == 0;

    return opened->session != 0 && opened->timeout_ms != 0 &&
           (is_new ? opened->password.len == PASSWORD_BYTES : opened->session == client->session);
}

/* Records the mark of the log entry `zxid`, which is a hash that identifies the entry. A replica that does not support
 * marks sends 0. */
static void note_mark(struct client *client, uint64_t zxid, uint64_t mark)
{
    if (mark != 0 && zxid >= client->marked_zxid) {
        client->marked_zxid = zxid;
        client->mark = mark;
    }
}

/* Handles the news that the ensemble was restored from an older copy. Some log entries that this client has seen are
 * lost, and new entries will reuse their zxids. */
static void state_restored(struct client *client, const Wire__Opened *opened)
{
    log_error("client", "ensemble_restored",
              "zxid_seen=%llu zxid=%llu action=\"continuing with the older data\"",
              (unsigned long long)client->zxid_seen, (unsigned long long)opened->zxid);
    client->status.restores++;
    client->zxid_seen = opened->zxid;
    client->marked_zxid = 0;
    client->is_restored = client->options.promises;
    if (client->is_restored) {
        calls_expired(client); /* This also ends the writes that were waiting for a session. */
    }
    watches_restored(client);
}

static void session_attached(struct client *client, const Wire__Opened *opened)
{
    client->session = opened->session;
    client->epoch = opened->epoch;
    client->timeout_ms = opened->timeout_ms;
    if (opened->password.len == PASSWORD_BYTES) {
        memcpy(client->password, opened->password.data, PASSWORD_BYTES);
    }
    client->zxid_seen = MAX(client->zxid_seen, opened->zxid);
    client->status.replica_zxid = opened->zxid;
    note_mark(client, opened->zxid, opened->mark);
    client_note_time(client, opened->time_ns, client->open_ns);
    client->lease_until_ms =
        MAX(client->lease_until_ms, client->open_boot_ms + (uint64_t)client->timeout_ms * 3 / 4);
    phase_set(client, PHASE_OPENED);
    note_worked(client);
    if (client->leader != 0) {
        client->stale_since_ms = 0;
    }
    calls_resend(client);
    log_info("client", "session_attached", "session=%llu epoch=%llu server=%s replica=%llu",
             (unsigned long long)client->session, (unsigned long long)client->epoch,
             client_server(client)->address, (unsigned long long)client->replica);
    probe_learn_servers(client);
    client_notify_state(client, CLIENT_READY);
}

static void on_opened(struct client *client, const Wire__Opened *opened)
{
    enum err err = err_from_number(opened->err);

    if (client->phase != PHASE_OPENING) {
        attach_leave(client, "unexpected answer to a session request", LEAVE_FOR_NEXT);
    } else if (err == ERR_SESSION_EXPIRED || err == ERR_BAD_PASSWORD) {
        /* ERR_BAD_PASSWORD also means that our session has expired. Our password is always correct, so this error shows
         * that a different client now has our session id. */
        attach_expired(client);
    } else if (err == ERR_NO_LEADER) {
        phase_set(client, PHASE_WELCOMED);
        set_leader(client, 0);
    } else if (err != ERR_OK) {
        attach_leave(client, err == ERR_LIMIT ? "too many sessions" : err_text(err),
                     LEAVE_FOR_NEXT);
    } else if (!opened_is_valid(client, opened)) {
        attach_leave(client, "malformed answer to a session request", LEAVE_FOR_NEXT);
    } else if (opened->restored && client->session != 0) {
        state_restored(client, opened);
        phase_set(client, PHASE_OPENED);
        /* The restored ensemble is closing our old session, so treat it as expired. */
        attach_expired(client);
    } else {
        if (opened->restored) {
            state_restored(client, opened);
        }
        session_attached(client, opened);
    }
}

/* Extends the lease after a quorum has confirmed a ping. Returns false if the lease had already ended. Only a new
 * attach can renew an ended lease: the safety of locks depends on that (server/clients/leases.c). */
static bool lease_renew(struct client *client, uint64_t confirmed_ping)
{
    if (confirmed_ping <= client->confirmed_ping || client->phase < PHASE_OPENING) {
        return true;
    }
    client->confirmed_ping = confirmed_ping;
    if (client->last_ping - confirmed_ping >= PING_TIMES) {
        return true;
    }
    if (clock_boottime_ms() >= client->lease_until_ms) {
        return client->phase == PHASE_OPENING; /* That attach is on its way. */
    }
    uint64_t until_ms =
        client->ping_boot_ms[confirmed_ping % PING_TIMES] + (uint64_t)client->timeout_ms * 3 / 4;
    client->lease_until_ms = MAX(client->lease_until_ms, until_ms);
    return true;
}

static void on_pong(struct client *client, const Wire__Pong *pong)
{
    /* A pong must not refer to a ping that we have not sent. But a pong is allowed to repeat an old number. When the
     * leader changes, a replica sends an extra pong. That pong carries the number of the newest ping, or 0 before the
     * first ping. */
    if (pong->ping > client->last_ping || pong->confirmed_ping > client->last_ping) {
        attach_leave(client, "malformed pong", LEAVE_FOR_NEXT);
        return;
    }
    if (pong->ping == client->last_ping && client->silent_since_ms != 0) {
        uint64_t took_ms = uv_now(client->loop) - client->ping_last_ms;
        client_note_clock_jump(client, pong->time_ns, took_ms);
        client->slow_ms = MAX(took_ms, client->slow_ms - client->slow_ms / 8);
        client->silent_since_ms = 0;
        client->is_pong_overdue = false;
    }
    client->asked_ping_ms = pong->ping_ms;
    client->replica_clients = pong->clients;
    if (client->phase == PHASE_OPENING && pong->reaches_leader) {
        /* The disks or links of the ensemble are slow. Another replica would have to begin anew. */
        client->deadline_ms = uv_now(client->loop) + ping_interval_ms(client) +
                              scaled_ms(client, client->timers.open_ms);
    }
    if (uv_now(client->loop) >= client->good_ms) {
        client->failures = 0;
    }
    client->status.replica_zxid = MAX(client->status.replica_zxid, pong->applied_zxid);
    client->status.is_behind = pong->is_behind;
    if (client->phase == PHASE_OPENED || (client->options.promises && client->timeout_ms == 0)) {
        /* Record the replica's mark (the hash of a log entry) only if the session is attached. The attach verifies that
         * the replica's log agrees with what this client has seen. Before the attach, the mark could come from a log
         * that has diverged. A mount that never had a session has no such check yet, and needs the mark of the
         * state that it reads. */
        note_mark(client, pong->applied_zxid, pong->mark);
    }
    if (pong->file_bytes_max != 0) { /* An older replica does not send it. */
        client->status.file_bytes_max = pong->file_bytes_max;
    }
    if (!lease_renew(client, pong->confirmed_ping)) {
        attach_leave(client, "the session's lease ran out before it could be renewed",
                     LEAVE_FOR_SAME);
        return;
    }
    set_leader(client, pong->leader);
}

void attach_adopt(struct client *client, struct link *link, size_t server,
                  const Wire__Welcome *welcome, const char *reason)
{
    note_left(client, reason);
    client_server(client)->is_away = client->leader == 0 || client->is_pong_overdue;
    link_drop(client);
    client->link = link;
    client->server = server;
    phase_set(client, PHASE_CONNECTING);
    client->deadline_ms = uv_now(client->loop) + client->timers.connect_ms;
    notify_detached(client);
    on_welcome(client, welcome);
}

static void on_health(struct client *client, const Wire__Health *health)
{
    struct server *server = client_server(client);

    text_plain(server->health, sizeof server->health, health->summary.data, health->summary.len);
    if (client->options.health != NULL) {
        client->options.health(client->options.arg, health);
    }
}

static void on_event(struct client *client, const Wire__Event *event)
{
    client->zxid_seen = MAX(client->zxid_seen, event->zxid);
    client->is_behind_events = true;
    if (client->options.event != NULL && !client->closing) {
        client->options.event(client->options.arg, event);
    }
}

void attach_heard(struct client *client)
{
    if (client->silent_since_ms != 0) {
        client->silent_since_ms = uv_now(client->loop);
    }
}

void attach_message(struct client *client, Wire__ToClient *message)
{
    switch (message->body_case) {
    case WIRE__TO_CLIENT__BODY_WELCOME:
        on_welcome(client, message->welcome);
        break;
    case WIRE__TO_CLIENT__BODY_HEALTH:
        on_health(client, message->health);
        break;
    case WIRE__TO_CLIENT__BODY_OPENED:
        on_opened(client, message->opened);
        break;
    case WIRE__TO_CLIENT__BODY_ANSWER:
        if (client->phase ==
            PHASE_CONNECTING) { /* The replica sends an error instead of the Welcome. */
            attach_leave(client, err_text(err_from_number(message->answer->err)), LEAVE_REFUSED);
        } else {
            calls_answer(client, message->answer);
        }
        break;
    case WIRE__TO_CLIENT__BODY_EVENT:
        on_event(client, message->event);
        break;
    case WIRE__TO_CLIENT__BODY_PONG:
        on_pong(client, message->pong);
        break;
    case WIRE__TO_CLIENT__BODY_RECLAIMED:
        promises_reclaimed(client, message->reclaimed);
        break;
    case WIRE__TO_CLIENT__BODY_WATCH_CHANGES:
        watches_changes(client, message->watch_changes);
        break;
    case WIRE__TO_CLIENT__BODY_PIECE: /* link.c has joined the pieces, and they do not nest. */
    case WIRE__TO_CLIENT__BODY__NOT_SET:
    case _WIRE__TO_CLIENT__BODY__CASE_IS_INT_SIZE:
        attach_leave(client, "malformed message", LEAVE_FOR_NEXT);
        break;
    }
}

/* ---- time ---- */

/* Returns the next deadline for a silent replica. At the first deadline the pong becomes overdue. At the second
 * deadline the client disconnects. */
static uint64_t silence_due_ms(const struct client *client)
{
    uint64_t limit_ms = pong_limit_ms(client);

    if (client->is_pong_overdue) {
        /* Wait for at most half the session timeout, so that there is time to attach to another replica before the
         * session expires. */
        limit_ms = within_timeout(client, OVERDUE_PONGS_MAX * limit_ms, 2);
    }
    return client->silent_since_ms + limit_ms;
}

/* Marks the pong as overdue. The client does not disconnect yet, because the other replicas might be just as
 * overloaded. The client stays until a different replica answers a probe (probe.c) or a longer time limit expires.
 * Returns false if the client must disconnect now. That is the case if the longer limit has expired or the client
 * neither probes nor downloads. A client does not probe if it uses no session or knows only one server. */
static bool mark_pong_overdue(struct client *client, uint64_t now_ms)
{
    uint64_t spread_ms = pong_limit_ms(client);
    /* A new connection to the same replica would only start a download again. */
    bool is_downloading = client->link->pieces.len != 0;

    if (client->is_pong_overdue ||
        (!is_downloading && (!client->options.session || client->servers.count == 1))) {
        return false;
    }
    client->is_pong_overdue = true;
    if (client->probe == NULL) { /* A running probe keeps its deadline. */
        client->probe_next_ms = now_ms + jitter_below(MIN(spread_ms, client->asked_ping_ms) + 1);
    }
    log_info("client", "replica_silent", "server=%s replica=%llu action=\"trying other replicas\"",
             client_server(client)->address, (unsigned long long)client->replica);
    server_note(client_server(client), "no answer to a ping");
    note_stale(client);
    return true;
}

/* Returns the time at which the client gives up the events in front of a pong, or UINT64_MAX. The client waits until
 * a third of the lease is left, which is enough to attach again. The new connection has no backlog, and the reclaim
 * then reports each changed node only once. */
static uint64_t backlog_due_ms(const struct client *client)
{
    if (client->silent_since_ms == 0 || !client->is_behind_events ||
        client->phase != PHASE_OPENED) {
        return UINT64_MAX;
    }
    /* The lease and the loop use different clocks. The send time of the ping is known by both. */
    uint64_t sent_boot_ms = client->ping_boot_ms[client->last_ping % PING_TIMES];
    uint64_t due_boot_ms = client->lease_until_ms - client->timeout_ms / 4;
    return client->ping_last_ms + MAX(due_boot_ms, sent_boot_ms + client->timeout_ms / 10) -
           sent_boot_ms;
}

static void welcomed_tick(struct client *client, uint64_t now_ms)
{
    if (now_ms >= backlog_due_ms(client)) {
        attach_leave(client, "events arrive faster than this host can process them",
                     LEAVE_FOR_SAME);
        return;
    }
    if (client->silent_since_ms != 0 && now_ms >= silence_due_ms(client) &&
        !mark_pong_overdue(client, now_ms)) {
        attach_leave(client, "no answer to a ping", LEAVE_FOR_NEXT);
        return;
    }
    if (client->phase == PHASE_OPENING && client->leader != 0 && now_ms >= client->deadline_ms) {
        attach_leave(client, "timed out while opening a session", LEAVE_FOR_NEXT);
        return;
    }
    if (now_ms >= ping_due_ms(client)) {
        send_ping(client, now_ms);
    }
    probe_tick(client, now_ms);
    scout_tick(client, now_ms);
}

static void connecting_tick(struct client *client, uint64_t now_ms)
{
    /* Extend the connect deadline once if the server's host has answered. That host might only be overloaded. A dead
     * host is not worth waiting for. */
    if (now_ms >= client->deadline_ms && !client->is_deadline_extended &&
        stream_is_reached(client->link->stream)) {
        client->is_deadline_extended = true;
        client->deadline_ms +=
            scaled_ms(client, client->timers.connect_ms) - client->timers.connect_ms;
    }
    if (now_ms >= client->deadline_ms) {
        attach_leave(client, "no answer", LEAVE_FOR_NEXT);
    }
}

void attach_tick(struct client *client, uint64_t now_ms)
{
    if (client->phase >= PHASE_WELCOMED) {
        welcomed_tick(client, now_ms);
    } else if (client->phase == PHASE_CONNECTING) {
        connecting_tick(client, now_ms);
    } else if (now_ms >= client->retry_ms && !client->closing) {
        attach_try(client, now_ms);
    }
}

uint64_t attach_due_ms(const struct client *client)
{
    uint64_t due = ping_due_ms(client);

    if (client->phase == PHASE_IDLE) {
        return client->closing ? UINT64_MAX : client->retry_ms;
    }
    if (client->phase == PHASE_CONNECTING) {
        return client->deadline_ms;
    }
    if (client->silent_since_ms != 0) {
        due = MIN(due, MIN(silence_due_ms(client), backlog_due_ms(client)));
    }
    if (client->phase == PHASE_OPENING && client->leader != 0) {
        due = MIN(due, client->deadline_ms);
    }
    if (probe_is_wanted(client)) {
        due = MIN(due, client->probe_next_ms);
    }
    return MIN(due, scout_due_ms(client));
}

void attach_shift(struct client *client, uint64_t gap_ms)
{
    client->deadline_ms += gap_ms;
    if (client->silent_since_ms != 0) {
        client->silent_since_ms += gap_ms;
    }
    /* Extend the probe's deadline too. The probe's answer might have arrived during the stall. */
    if (client->probe != NULL) {
        client->probe_next_ms += gap_ms;
    }
}

void attach_stop(struct client *client)
{
    probe_close(client);
    if (client->phase != PHASE_IDLE) {
        link_drop(client);
        calls_detached(client);
        watches_detached(client);
    }
    promises_detached(client);
}
