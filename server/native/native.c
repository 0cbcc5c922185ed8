/* SPDX-License-Identifier: Apache-2.0
 *
 * A connection of the native protocol: its hello, pings and session, and the dispatch of its messages.
 *
 * Invariant: every request of a live connection ends in exactly one Answer.
 */
#include "server/native/native.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/logging.h"
#include "common/plant.h"
#include "server/base/state.h"
#include "server/clients/command.h"
#include "server/clients/session.h"
#include "server/native/confine.h"
#include "server/native/feed.h"
#include "server/native/restored.h"
#include "server/native/short_names.h"
#include "server/native/status_health.h"

#define PROTOCOL_VERSION 1u
#define PINGS_IN_MS      2u /* pings per ms that a replica asks for, from all clients together */
#define CONFIRMED_PARTS  4u /* confirmations sent to a client per session timeout */

void native_send(struct replica *replica, struct client *client, const Wire__ToClient *message)
{
    if (client->origin.is_bound) {
        confined_send(replica, client, message);
    } else {
        short_names_send(replica, client, message);
    }
}

/* ---- hello ---- */

static void send_welcome(struct replica *replica, struct client *client)
{
    struct tree_client_key key = {.path_len = 0};
    Wire__Welcome welcome = WIRE__WELCOME__INIT;
    welcome.version = PROTOCOL_VERSION;
    welcome.ensemble = wire_bytes(replica->identity.ensemble, ENSEMBLE_ID_BYTES);
    welcome.replica = replica->identity.id;
    welcome.leader = replica->leader;
    native_of(client)->is_leaderless = replica->leader == 0;
    welcome.applied_zxid = replica->applied_index;
    welcome.file_bytes_max = command_file_bytes_max(replica);
    welcome.trusted = client->origin.trusted;
    welcome.watches = true;
    welcome.admin = client->origin.admin;
    welcome.read_only = client->origin.read_only;
    welcome.no_root = client->origin.no_root;
    welcome.feature_level = replica->options.feature_level;
    if (client->origin.is_bound && tree_client_key_get(replica->tree, client->origin.key, &key)) {
        welcome.root = wire_bytes(key.path, key.path_len);
    }
    Wire__ToClient message = WIRE__TO_CLIENT__INIT;
    message.body_case = WIRE__TO_CLIENT__BODY_WELCOME;
    message.welcome = &welcome;
    native_of(client)->hello_waits = false;
    client->phase = CLIENT_GREETED;
    native_send(replica, client, &message);
}

void native_serving(struct replica *replica)
{
    struct client *client = NULL;
    LIST_FOREACH(client, &replica->clients->all, link)
    {
        if (is_native(client) && native_of(client)->hello_waits) {
            send_welcome(replica, client);
        }
    }
}

/* Tells the client why it has to wait for its Welcome. */
static void send_health(struct replica *replica, struct client *client)
{
    struct status_health health;
    Wire__ToClient message = WIRE__TO_CLIENT__INIT;
    status_health_fill(replica, client, &health);
    message.body_case = WIRE__TO_CLIENT__BODY_HEALTH;
    message.health = &health.message;
    native_send(replica, client, &message);
}

static void take_name(const ProtobufCBinaryData *bytes, char *out, size_t size)
{
    (void)snprintf(out, size, "%.*s", (int)(bytes->len < size ? bytes->len : size),
                   (const char *)bytes->data);
}

static enum err take_hello(struct replica *replica, struct client *client,
                           const Wire__ClientHello *hello)
{
    struct native_client *native = native_of(client);
    if (client->phase != CLIENT_CONNECTED || native->hello_waits) {
        return ERR_MALFORMED;
    }
    if (hello->version < PROTOCOL_VERSION) {
        return ERR_PROTOCOL_VERSION;
    }
    native->knows_faces = hello->faces;
    native->name_bytes_max =
        hello->name_bytes_max > NAME_BYTES_OLD ? hello->name_bytes_max : NAME_BYTES_OLD;
    take_name(&hello->host, client->name.host, sizeof client->name.host);
    take_name(&hello->program, client->name.program, sizeof client->name.program);
    native->hello_waits = true;
    if (replica->serving) {
        send_welcome(replica, client);
    } else if (hello->health) {
        send_health(replica, client);
    }
    return ERR_OK;
}

/* ---- pings ---- */

static void send_pong(struct replica *replica, struct client *client)
{
    Wire__Pong pong = WIRE__PONG__INIT;
    pong.ping = client->ping;
    pong.confirmed_ping = PLANT(LEASE_ALONE, client->ping, native_of(client)->confirmed_ping);
    pong.applied_zxid = replica->applied_index;
    pong.leader = replica->leader;
    native_of(client)->is_leaderless = replica->leader == 0;
    pong.file_bytes_max = command_file_bytes_max(replica);
    pong.mark = restored_mark(replica);
    pong.ping_ms = (uint32_t)(replica->clients->count / PINGS_IN_MS);
    if (pong.confirmed_ping > native_of(client)->reported_ping) {
        native_of(client)->reported_ping = pong.confirmed_ping;
        native_of(client)->recorded_ms = replica->now_ms;
    }
    Wire__ToClient message = WIRE__TO_CLIENT__INIT;
    message.body_case = WIRE__TO_CLIENT__BODY_PONG;
    message.pong = &pong;
    native_send(replica, client, &message);
}

/* Normally the next Pong reports the confirmation. Sends a Pong at once if the client's lease would otherwise come too
 * close to expiry. */
static void ping_confirmed(struct replica *replica, struct client *client, uint64_t ping)
{
    struct native_client *native = native_of(client);
    const struct session *session = sessions_find(replica->sessions, client->session);
    if (ping <= native->confirmed_ping) {
        return;
    }
    native->confirmed_ping = ping;
    if (session == NULL ||
        replica->now_ms - native->recorded_ms >= session->timeout_ms / CONFIRMED_PARTS) {
        send_pong(replica, client);
    }
}

void native_leader_changed(struct replica *replica)
{
    struct client *client = NULL;
    LIST_FOREACH(client, &replica->clients->all, link)
    {
        if (is_native(client) && client->phase != CLIENT_CONNECTED &&
            native_of(client)->is_leaderless != (replica->leader == 0)) {
            send_pong(replica, client);
        }
    }
}

/* ---- the session ---- */

static void send_opened(struct replica *replica, struct client *client, enum err err,
                        const struct tree_result *result, bool restored)
{
    Wire__Opened opened = WIRE__OPENED__INIT;
    opened.err = (int32_t)err;
    native_of(client)->is_leaderless = native_of(client)->is_leaderless || err == ERR_NO_LEADER;
    if (err == ERR_OK) {
        opened.session = result->session;
        opened.password = wire_bytes(result->password, PASSWORD_BYTES);
        opened.epoch = result->epoch;
        opened.timeout_ms = result->timeout_ms;
        /* Use the applied entry, not the one that opened the session, which may be older: if the client resends its
         * open after a restart, a copy of the data folder may contain the older entry too. */
        opened.zxid = replica->applied_index;
        opened.mark = restored_mark(replica);
        opened.restored = restored;
    }
    Wire__ToClient message = WIRE__TO_CLIENT__INIT;
    message.body_case = WIRE__TO_CLIENT__BODY_OPENED;
    message.opened = &opened;
    native_send(replica, client, &message);
}

static enum err take_open(struct replica *replica, struct client *client,
                          const Wire__OpenSession *open)
{
    static const struct session_limits limits = {.min_ms = SESSION_TIMEOUT_MS_MIN,
                                                 .max_ms = SESSION_TIMEOUT_MS_MAX,
                                                 .default_ms = SESSION_TIMEOUT_MS_DEFAULT};
    struct native_client *native = native_of(client);
    if (client->phase != CLIENT_GREETED || client->opening || open->nonce.len != NONCE_BYTES ||
        (open->session != 0 && open->password.len != PASSWORD_BYTES)) {
        return ERR_MALFORMED;
    }
    const struct session_request wish = {
        .session = open->session,
        .password = open->password,
        .nonce = open->nonce,
        .timeout_ms = open->session == 0 ? session_clamp(open->timeout_ms, &limits) : 0,
    };
    native->promises = open->promises;
    native->marked_zxid = open->marked_zxid;
    native->mark = open->mark;
    enum err err = replica->leader == 0 ? ERR_NO_LEADER : session_begin(replica, client, &wish);
    if (err == ERR_NO_LEADER || err == ERR_LIMIT) {
        send_opened(replica, client, err, NULL, false);
        return ERR_OK;
    }
    return err;
}

static void opened(struct replica *replica, struct client *client, const struct tree_result *result)
{
    const struct native_client *native = native_of(client);
    bool restored =
        result->err == ERR_OK && restored_lacks(replica, native->marked_zxid, native->mark);
    if (restored) {
        log_warn("replica", "client_knows_more",
                 "address=%s zxid=%" PRIu64 " reason=\"this data is from an older copy\"",
                 client->origin.address, native->marked_zxid);
    }
    send_opened(replica, client, result->err, result, restored);
    if (restored && result->session_attached && client->session != 0) {
        /* The ensemble was restored from a copy made during this session, so the session's sequence numbers no longer
         * match the client's. Close the session. If the close is refused, the session expires. */
        (void)command_close(replica, client, /* call */ 0);
    }
}

/* ---- messages ---- */

static enum err begin(struct client *client)
{
    struct native_client *native = calloc(1, sizeof *native);
    if (native == NULL) {
        return ERR_MEMORY;
    }
    LIST_INIT(&native->waits);
    LIST_INIT(&native->feeds);
    native->watcher.owner = client;
    native->name_bytes_max = NAME_BYTES_OLD;
    client->own = native;
    client->protocol = &native_protocol;
    return ERR_OK;
}

static void closed(struct replica *replica, struct client *client)
{
    struct native_client *native = native_of(client);
    native_waits_drop(replica, native);
    watch_drop(replica->watches, &native->watcher);
    feeds_client_closed(replica, client);
    free(native);
}

static void members_told(struct replica *replica, struct client *client, uint64_t call,
                         enum err err)
{
    if (err == ERR_OK) {
        status_members_answer(replica, client, call);
    } else {
        answer_error(replica, client, call, err);
    }
}

const struct client_protocol native_protocol = {
    .opened = opened,
    .applied = answer_write,
    .confirmed = ping_confirmed,
    .members_told = members_told,
    .closed = closed,
};

static enum err take(struct replica *replica, struct client *client, const Wire__ToReplica *message)
{
    switch (message->body_case) {
    case WIRE__TO_REPLICA__BODY_HELLO:
        return take_hello(replica, client, message->hello);
    case WIRE__TO_REPLICA__BODY_OPEN:
        return take_open(replica, client, message->open);
    case WIRE__TO_REPLICA__BODY_REQUEST:
        return native_request(replica, client, message);
    case WIRE__TO_REPLICA__BODY_PING:
        client->ping = message->ping->ping;
        send_pong(replica, client);
        break;
    case WIRE__TO_REPLICA__BODY_FORGET:
        promises_forget(replica, client, message->forget);
        break;
    case WIRE__TO_REPLICA__BODY_RECLAIM:
        return promises_reclaim(replica, client, message->reclaim);
    case WIRE__TO_REPLICA__BODY_WATCH:
        return feeds_watch(replica, client, message->watch);
    case WIRE__TO_REPLICA__BODY_WATCH_MORE:
        feeds_more(client, message->watch_more->watch);
        break;
    case WIRE__TO_REPLICA__BODY_UNWATCH:
        feeds_unwatch(replica, client, message->unwatch->watch);
        break;
    case WIRE__TO_REPLICA__BODY__NOT_SET:
    case _WIRE__TO_REPLICA__BODY__CASE_IS_INT_SIZE:
        return ERR_MALFORMED;
    }
    return ERR_OK;
}

enum err native_message(struct replica *replica, struct client *client,
                        const Wire__ToReplica *message)
{
    enum err err = client->protocol == NULL ? begin(client) : ERR_OK;
    if (err == ERR_OK) {
        err = take(replica, client, message);
    }
    client_touch(replica, client); /* Every packet counts as a touch. */
    return err;
}
