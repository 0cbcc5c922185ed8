/* SPDX-License-Identifier: Apache-2.0
 *
 * Opens and closes the client's session, attaches it on each new link, and handles its expiry and a restore of the ensemble.
 */
#include <string.h>
#include <sys/random.h>

#include "common/base/clock.h"
#include "common/base/logging.h"
#include "fs/client/client_internal.h"

#define NONCE_BYTES 16u

void session_open(struct client *client)
{
    uint8_t nonce[NONCE_BYTES] = {0};

    if (getrandom(nonce, sizeof nonce, 0) != (ssize_t)sizeof nonce) {
        attach_leave(client, "cannot get random bytes", LEAVE_FOR_NEXT);
        return;
    }
    size_t password_len = client->session.id != 0 ? sizeof client->session.password : 0;
    Wire__OpenSession *open =
        WIRE(OpenSession, open_session, .session = client->session.id,
             .password = wire_bytes(client->session.password, password_len),
             .timeout_ms = client->options.timeout_ms, .nonce = wire_bytes(nonce, sizeof nonce),
             .zxid_seen = client->zxid_seen, .promises = client->options.promises,
             .marked_zxid = client->session.marked_zxid, .mark = client->session.mark,
             .may_lapse = client->options.may_lapse);
    link_send(client->link, TO_REPLICA(OPEN, open, open));
    client->session.open_boot_ms = clock_boottime_ms();
    client->session.open_ns = clock_monotonic_ns();
    attach_wait(client, client->timers.open_ms, 0);
    attach_set_phase(client, PHASE_OPENING);
}

/* Returns the key of the session. */
static struct client_key forget(struct client *client)
{
    struct client_key key;

    client_get_key(client, &key);
    if (!client_is_closing(client)) {
        log_warn("client", "session_expired", "session=%llu",
                 (unsigned long long)client->session.id);
    }
    client->session.id = 0;
    client->status.epoch = 0;
    client->session.lease_until_ms = 0;
    memset(client->session.password, 0, sizeof client->session.password);
    return key;
}

static void report_loss(struct client *client)
{
    const struct client_key ended = forget(client);

    client_notify_state(client, CLIENT_LOST);
    calls_expired(client, client->session.is_restored ? NULL : &ended);
}

void session_send_close(struct client *client)
{
    if (!client_is_closing(client) || client->session.id == 0 || client->close.call != 0 ||
        client->phase != PHASE_OPENED || client->leader == 0) {
        return;
    }
    /* This request needs no sequence number, because closing a session is not one of the session's numbered writes. */
    Wire__Request *request =
        REQUEST_SESSION_CLOSE(client->session.id, .epoch = client->status.epoch);
    client->close.call = request->call = ++client->calls.last_id;
    link_send(client->link, TO_REPLICA(REQUEST, request, request));
}

void session_close_answered(struct client *client, enum err err)
{
    if (err == ERR_OK || err == ERR_SESSION_EXPIRED) {
        client->session.id = 0;
    } else {
        attach_leave(client, err_text(err), LEAVE_FOR_NEXT);
    }
}

void session_expired(struct client *client)
{
    if (client->phase == PHASE_OPENED) {
        report_loss(client);
        attach_leave(client, "the session has expired", LEAVE_FOR_SAME);
        return;
    }
    attach_set_phase(client, PHASE_WELCOMED);
    report_loss(client);
    if (client->leader != 0 && !client_is_closing(client)) {
        session_open(client);
    }
}

/* The lease ends a quarter of the timeout before the session does. */
void session_refused(struct client *client)
{
    uint64_t end_ms = client->session.lease_until_ms + client->session.timeout_ms / 4;

    if (client->session.id != 0 && clock_boottime_ms() >= end_ms) {
        report_loss(client);
    }
}

void session_extend_lease(struct client *client, uint64_t sent_boot_ms)
{
    client->session.lease_until_ms =
        MAX(client->session.lease_until_ms,
            sent_boot_ms + (uint64_t)client->session.timeout_ms * 3 / 4);
}

void session_note_mark(struct client *client, uint64_t zxid, uint64_t mark)
{
    if (mark != 0 && zxid >= client->session.marked_zxid) {
        client->session.marked_zxid = zxid;
        client->session.mark = mark;
    }
}

static bool opened_is_valid(const struct client *client, const Wire__Opened *opened)
{
    bool is_new = client->session.id == 0;

    return opened->session != 0 && opened->timeout_ms != 0 &&
           (is_new ? opened->password.len == PASSWORD_BYTES
                   : opened->session == client->session.id);
}

/* Handles the news that the ensemble was restored from an older copy. Some log entries that this client has seen are
 * lost, and new entries may reuse their zxids. */
static void state_restored(struct client *client, uint64_t zxid)
{
    log_error("client", "ensemble_restored",
              "zxid_seen=%llu zxid=%llu action=\"continuing with the older data\"",
              (unsigned long long)client->zxid_seen, (unsigned long long)zxid);
    client->status.restores++;
    client->zxid_seen = zxid;
    client->session.marked_zxid = 0;
    client->session.is_restored = client->options.promises;
    if (client->session.is_restored) {
        calls_expired(client, NULL); /* This also ends the writes that wait for a session. */
    }
    client->calls.unreported_zxid = 0; /* A restore invalidates all caches anyway. */
    watches_restored(client);
}

void session_taken_over(struct client *client, uint64_t zxid)
{
    state_restored(client, zxid);
    /* Without its password, the session counts as expired at the next attach. */
    memset(client->session.password, 0, sizeof client->session.password);
    client->session.lease_until_ms = 0;
}

static void note_attached(struct client *client, const Wire__Opened *opened)
{
    client->session.id = opened->session;
    client->status.epoch = opened->epoch;
    client->status.feature_level = opened->feature_level;
    client->session.timeout_ms = opened->timeout_ms;
    client->session.is_mount = opened->is_mount;
    if (opened->password.len == PASSWORD_BYTES) {
        memcpy(client->session.password, opened->password.data, PASSWORD_BYTES);
    }
    client->zxid_seen = MAX(client->zxid_seen, opened->zxid);
    client->status.replica_zxid = opened->zxid;
    session_note_mark(client, opened->zxid, opened->mark);
    client_note_time(client, opened->time_ns, client->session.open_ns);
    session_extend_lease(client, client->session.open_boot_ms);
    attach_set_phase(client, PHASE_OPENED);
    attach_note_worked(client);
    if (client->leader != 0) {
        client->status.stale_since_ms = 0;
    }
    calls_resend(client);
    log_info("client", "session_attached", "session=%llu epoch=%llu server=%s replica=%llu",
             (unsigned long long)client->session.id, (unsigned long long)client->status.epoch,
             client_server(client)->address, (unsigned long long)client->status.replica);
    client_notify_state(client, CLIENT_READY);
    giveup_report(client);
}

void session_opened(struct client *client, const Wire__Opened *opened)
{
    enum err err = err_from_number(opened->err);

    if (client->phase != PHASE_OPENING) {
        attach_leave(client, "unexpected answer to a session request", LEAVE_FOR_NEXT);
    } else if (err == ERR_SESSION_EXPIRED || err == ERR_BAD_PASSWORD) {
        /* ERR_BAD_PASSWORD also means that our session has expired. Our password is always correct, so this error shows
         * that a different client now has our session id. */
        session_expired(client);
    } else if (err == ERR_NO_LEADER) {
        attach_set_phase(client, PHASE_WELCOMED);
        attach_set_leader(client, 0);
    } else if (err != ERR_OK) {
        attach_leave(client, err == ERR_LIMIT ? "too many sessions" : err_text(err),
                     LEAVE_FOR_NEXT);
    } else if (!opened_is_valid(client, opened)) {
        attach_leave(client, "malformed answer to a session request", LEAVE_FOR_NEXT);
    } else if (opened->restored && client->session.id != 0) {
        state_restored(client, opened->zxid);
        attach_set_phase(client, PHASE_OPENED);
        /* The restored ensemble is closing our old session, so treat it as expired. */
        session_expired(client);
    } else {
        if (opened->restored) {
            state_restored(client, opened->zxid);
        }
        note_attached(client, opened);
    }
}
