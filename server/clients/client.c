/* SPDX-License-Identifier: Apache-2.0
 *
 * The connections of all clients, and flow control: limits on how much each client may have pending.
 *
 * Invariants:
 *   1. client->waiting is the number of client_add_pending calls not yet matched by client_remove_pending.
 *   2. The session of an ATTACHED client points back to that client. If the client loses its session, client->session
 *      becomes 0, but the client stays ATTACHED until its connection has closed.
 */
#include "server/clients/client.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "server/base/state.h"
#include "server/clients/audit.h"
#include "server/clients/member_requests.h"
#include "server/clients/proposal.h"
#include "server/clients/session.h"

struct clients *clients_new(void)
{
    struct clients *clients = xcalloc(1, sizeof *clients);

    TAILQ_INIT(&clients->shares.holding);
    return clients;
}

void clients_free(struct replica *replica)
{
    while (replica->clients != NULL && !LIST_EMPTY(&replica->clients->all)) {
        client_closed(replica, LIST_FIRST(&replica->clients->all));
    }
    if (replica->clients != NULL) {
        proposals_drop_client(replica->proposals, &replica->clients->own);
    }
    free(replica->clients);
}

bool client_origin_of_key(struct replica *replica, const char *name, struct client_origin *out)
{
    struct tree_client_key key;
    if (!tree_client_key_find(replica->tree, name, &key)) {
        return false;
    }
    out->trusted = true;
    out->uid = UID_NOBODY;
    out->gid = UID_NOBODY;
    out->key = key.id;
    memcpy(out->key_name, key.name, sizeof out->key_name);
    out->is_bound = key.path_len > 1;
    out->read_only = key.read_only;
    out->no_root = key.no_root;
    out->admin = key.admin;
    return true;
}

bool client_keys_are_current(const struct replica *replica)
{
    return replica_shown_leader(replica) != 0;
}

bool client_secrets_of_key(struct replica *replica, const char *name, struct tree_secrets *out)
{
    struct tree_client_key key;
    if (!tree_client_key_find(replica->tree, name, &key)) {
        return false;
    }
    *out = key.secrets;
    return true;
}

struct client *client_opened(struct replica *replica, struct client_conn *conn,
                             const struct client_origin *origin)
{
    if (replica->clients->count >= CONNECTIONS_MAX) {
        return NULL;
    }
    struct client *client = xcalloc(1, sizeof *client);
    TAILQ_INIT(&client->blocked);
    STAILQ_INIT(&client->share.held);
    client->conn = conn;
    client->origin = *origin;
    LIST_INSERT_HEAD(&replica->clients->all, client, link);
    replica->clients->count++;
    return client;
}

void client_closed(struct replica *replica, struct client *client)
{
    struct session *session = sessions_find(replica->sessions, client->session);
    if (session != NULL && session->client == client) {
        session->client = NULL;
    }
    client_stop_renewing(replica, client);
    host_records_uncount(replica, client);
    member_requests_client_closed(replica, client);
    share_client_closed(replica, client);
    audit_client_closed(replica, client);
    proposals_drop_client(replica->proposals, client);
    if (client->protocol != NULL) {
        client->protocol->closed(replica, client);
    }
    LIST_REMOVE(client, link);
    replica->clients->count--;
    free(client);
}

void client_send_bytes(struct replica *replica, struct client *client, const void *bytes,
                       size_t len)
{
    replica->env.client_send_bytes(replica->env.context, client->conn, bytes, len);
}

void client_end(struct replica *replica, struct client *client, const char *reason)
{
    replica->env.client_close(replica->env.context, client->conn, reason);
}

void clients_end(struct replica *replica, const char *reason)
{
    struct client *client = NULL;
    LIST_FOREACH(client, &replica->clients->all, link)
    {
        client_end(replica, client, reason);
    }
}

void clients_end_key(struct replica *replica, uint64_t key)
{
    struct client *client = NULL;
    LIST_FOREACH(client, &replica->clients->all, link)
    {
        if (client->origin.key == key) {
            client_end(replica, client, "its key was removed or replaced");
        }
    }
}

/* ---- keeping a session alive ---- */

static struct session *renewed_session(const struct replica *replica, const struct client *client)
{
    struct session *session = sessions_find(replica->sessions, client->renewed_session);

    return session != NULL && session->renewer == client ? session : NULL;
}

void client_start_renewing(struct replica *replica, struct client *client, struct session *session)
{
    if (session->renewer != client) {
        client_stop_renewing(replica, client);
        client->renewed_session = session->id;
        session_stop_awaiting(session);
        session->renewer = client;
        session->renewer_number = ++replica->clients->last_renewer;
    }
    client_touch(replica, client);
}

void client_stop_renewing(struct replica *replica, struct client *client)
{
    struct session *session = renewed_session(replica, client);

    if (session != NULL) {
        session_stop_awaiting(session);
        session->renewer = NULL;
    }
    client->renewed_session = 0;
    client->is_unconfirmed = false;
}

void client_touch(struct replica *replica, struct client *client)
{
    struct session *session = renewed_session(replica, client);
    if (session != NULL) {
        session->ping = client->ping;
        session_touch(replica->sessions, session);
    }
}

/* ---- flow control ---- */

/* True if the pending work of all clients has reached 1/`part` of a limit. */
static bool is_overloaded(const struct replica *replica, size_t part)
{
    const struct shares *shares = &replica->clients->shares;

    return proposals_count(replica->proposals) + shares->held_count >= PROPOSALS_MAX / part ||
           proposals_bytes(replica->proposals) + shares->held_bytes >= PROPOSALS_BYTES_MAX / part ||
           replica->clients->kept_bytes >= ZK_WAITING_BYTES_MAX / part;
}

/* True if the pending work of this client has reached 1/`part` of a limit. */
static bool is_client_overloaded(const struct client *client, size_t part)
{
    return client->waiting >= REQUESTS_WAITING_MAX / part ||
           client->waiting_bytes >= WRITES_WAITING_BYTES_MAX / part;
}

bool client_is_full(struct replica *replica, struct client *client)
{
    bool is_throttled = client->waiting_bytes > 0 && is_overloaded(replica, 1);
    bool is_opening = client->opening && client->protocol->needs_session;
    bool is_full = is_throttled || is_opening || is_client_overloaded(client, 1);
    replica->clients->is_overloaded = replica->clients->is_overloaded || is_throttled;
    client->was_full = client->was_full || is_full;
    return is_full;
}

static void resume(struct replica *replica, struct client *client)
{
    if (client->was_full && !is_client_overloaded(client, 2) && !replica->clients->is_overloaded) {
        client->was_full = false;
        replica->env.client_resume(replica->env.context, client->conn);
    }
}

void clients_resume(struct replica *replica)
{
    if (!replica->clients->is_overloaded || is_overloaded(replica, 2)) {
        return;
    }
    replica->clients->is_overloaded = false;
    struct client *client = NULL;
    LIST_FOREACH(client, &replica->clients->all, link)
    {
        resume(replica, client);
    }
}

void client_add_pending(struct client *client, size_t bytes)
{
    client->waiting++;
    client->waiting_bytes += bytes;
}

void client_remove_pending(struct replica *replica, struct client *client, size_t bytes)
{
    if (client == NULL) {
        return;
    }
    CHECK(client->waiting > 0 && client->waiting_bytes >= bytes);
    client->waiting--;
    client->waiting_bytes -= bytes;
    resume(replica, client);
}
