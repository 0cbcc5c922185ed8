/* SPDX-License-Identifier: Apache-2.0
 *
 * Proposes the commands that open or attach to a session, and binds client and session together when they are
 * applied.
 */
#include "server/clients/session_open.h"

#include <string.h>

#include "common/version.h"
#include "server/base/state.h"
#include "server/clients/client.h"
#include "server/clients/command.h"
#include "server/clients/session.h"

uint32_t session_clamp(uint32_t wanted_ms, const struct session_limits *limits)
{
    wanted_ms = wanted_ms == 0 ? limits->default_ms : wanted_ms;
    wanted_ms = wanted_ms < limits->min_ms ? limits->min_ms : wanted_ms;
    return wanted_ms > limits->max_ms ? limits->max_ms : wanted_ms;
}

/* Returns NULL while the ensemble may have replicas that do not understand client names. */
static Wire__ClientName *name_of(const struct replica *replica, const struct client *client,
                                 Wire__ClientName *room)
{
    wire__client_name__init(room);
    room->host = wire_bytes(client->name.host, strlen(client->name.host));
    room->program = wire_bytes(client->name.program, strlen(client->name.program));
    return tree_feature_level(replica->tree) >= FEATURE_CLIENTS ? room : NULL;
}

static enum err open_new(struct replica *replica, struct client *client,
                         const struct session_request *wish)
{
    uint8_t password[PASSWORD_BYTES];
    Wire__SessionOpenOp open = WIRE__SESSION_OPEN_OP__INIT;
    Wire__ClientName name;
    Wire__Op op = WIRE__OP__INIT;
    if (!command_may_open_session(replica, wish->is_zookeeper)) {
        return ERR_LIMIT;
    }
    replica->env.random(replica->env.context, password, sizeof password);
    open.timeout_ms = wish->timeout_ms;
    open.password = wire_bytes(password, sizeof password);
    open.nonce = wish->nonce;
    open.in_order = wish->is_zookeeper;
    open.key = client->origin.key;
    open.client = name_of(replica, client, &name);
    op.body_case = WIRE__OP__BODY_SESSION_OPEN;
    op.session_open = &open;
    return command_open(replica, client, &wish->nonce, &op);
}

static enum err attach(struct replica *replica, struct client *client,
                       const struct session_request *wish)
{
    Wire__SessionAttachOp attach = WIRE__SESSION_ATTACH_OP__INIT;
    Wire__ClientName name;
    Wire__Op op = WIRE__OP__INIT;
    attach.session = wish->session;
    attach.password = wish->password;
    attach.nonce = wish->nonce;
    attach.timeout_ms = wish->timeout_ms;
    attach.key = client->origin.key;
    attach.client = name_of(replica, client, &name);
    op.body_case = WIRE__OP__BODY_SESSION_ATTACH;
    op.session_attach = &attach;
    return command_open(replica, client, &wish->nonce, &op);
}

enum err session_begin(struct replica *replica, struct client *client,
                       const struct session_request *wish)
{
    uint8_t nonce[NONCE_BYTES];
    struct session_request with_nonce = *wish;
    if (wish->nonce.len == 0) {
        replica->env.random(replica->env.context, nonce, sizeof nonce);
        with_nonce.nonce = wire_bytes(nonce, sizeof nonce);
    }
    return wish->session == 0 ? open_new(replica, client, &with_nonce)
                              : attach(replica, client, &with_nonce);
}

/* Disconnects the session's previous client. Normally the new epoch does that, but an open or attach that was resent on
 * another connection keeps the epoch. */
static void detach(struct replica *replica, struct session *session, const struct client *newer)
{
    struct client *old = session->client;
    if (old != NULL && old != newer) {
        old->session = 0;
        session->client = NULL;
        client_end(replica, old, "session attached again");
    }
}

void session_opened(struct replica *replica, struct client *client,
                    const struct tree_result *result)
{
    client->opening = false;
    struct session *session =
        result->err == ERR_OK ? sessions_find(replica->sessions, result->session) : NULL;
    if (session != NULL && session->epoch == result->epoch) {
        client->phase = CLIENT_ATTACHED;
        client->session = result->session;
        client->epoch = result->epoch;
        client->sequence = 0;
        detach(replica, session, client);
        session->client = client;
        session->attachment = ++replica->clients->last_attachment;
        session->ping = client->ping;
        session_touch(replica->sessions, session);
    }
    client->protocol->opened(replica, client, result);
}
