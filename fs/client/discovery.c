/* SPDX-License-Identifier: Apache-2.0
 *
 * Learns the addresses of the members, so that a client can fail over to replicas that its user has not named.
 *
 * The client asks after each attach, and when a pong shows that the members have changed. It also asks from time to
 * time, because a replica knows the address of another member only after the two have met.
 */
#include <string.h>

#include "common/base/logging.h"
#include "common/base/text.h"
#include "common/host/parse.h"
#include "fs/client/client_internal.h"
#include "fs/client/jitter.h"

#define ANSWER_MS     10000u
#define REFRESH_MS    60000u
#define INCOMPLETE_MS 5000u /* replaces REFRESH_MS while an address is unknown */
/* Each client of a replica lengthens the pauses by this time, so a replica gets about 200 requests a second at most. */
#define PER_CLIENT_MS 10u

#define KEY_REMEDY "create one with `quorumctl key add`, and name its file in the option `key`"

static bool names_only_sockets(const struct servers *servers)
{
    for (size_t i = 0; i < servers->count; i++) {
        if (servers->list[i].host[0] != '/' && servers->list[i].kind == SERVER_NAMED) {
            return false;
        }
    }
    return true;
}

void discovery_init(struct client *client, const char *roster)
{
    if (roster == NULL) {
        return;
    }
    /* The earlier client may have had a key. This one would be anonymous at the addresses that it has left. */
    bool stays = client->options.key == NULL && names_only_sockets(&client->servers);
    client->discovery.origin = roster_read(roster, stays ? NULL : &client->servers);
    roster_write(client->discovery.origin, &client->servers, client->discovery.roster);
    servers_scatter(&client->servers);
    if (client->servers.list[client->server].is_former) {
        client->server = servers_next(&client->servers, client->server);
    }
}

bool discovery_admits(const struct client *client, size_t server, const Wire__Welcome *welcome)
{
    const struct roster_origin *origin = &client->discovery.origin;
    ProtobufCBinaryData lineage = welcome->lineage.len != 0 ? welcome->lineage : welcome->ensemble;

    if (lineage.len == CLIENT_ENSEMBLE_BYTES && get_be64(lineage.data) == origin->lineage) {
        return welcome->first_zxid >= origin->first_zxid;
    }
    return origin->lineage == 0 || client->servers.list[server].kind != SERVER_LEARNED;
}

static uint64_t after_pause_ms(const struct client *client, uint64_t pause_ms)
{
    uint64_t spread_ms = (uint64_t)client->replica.clients * PER_CLIENT_MS;

    return uv_now(client->loop) + pause_ms + jitter_below(spread_ms + 1);
}

static bool is_loopback(ProtobufCBinaryData address)
{
    char text[SERVER_HOST_BYTES];

    text_plain(text, sizeof text, address.data, address.len);
    return parse_is_loopback_address(text);
}

static bool has_unknown_address(const Wire__Answer *answer)
{
    for (size_t i = 0; i < answer->n_members; i++) {
        if (answer->members[i]->clients.len == 0 && !answer->members[i]->connected) {
            return true;
        }
    }
    return false;
}

/* A key for one directory does not see member->address. Replicas on separate hosts usually have the same loopback
 * address for clients, and replicas on one host cannot. */
static bool is_on_replicas_host(const struct client *client, const Wire__Answer *answer,
                                const Wire__Member *member)
{
    if (member->address.len != 0) {
        return is_loopback(member->address);
    }
    for (size_t i = 0; i < answer->n_members; i++) {
        const ProtobufCBinaryData *own = &answer->members[i]->clients;
        if (answer->members[i]->id == client->status.replica) {
            return is_loopback(*own) && (own->len != member->clients.len ||
                                         memcmp(own->data, member->clients.data, own->len) != 0);
        }
    }
    return false;
}

static bool has_other_in_reach(const struct client *client, const Wire__Answer *answer)
{
    for (size_t i = 0; i < answer->n_members; i++) {
        const Wire__Member *member = answer->members[i];
        if (member->id != client->status.replica && member->clients.len != 0 &&
            (!is_loopback(member->clients) || is_on_replicas_host(client, answer, member))) {
            return true;
        }
    }
    return false;
}

/* Only a Unix socket identifies a client without a key. Such a client would be anonymous on another replica. */
static bool needs_socket(const struct client *client)
{
    return client->status.is_unix && client->options.key == NULL;
}

/* True if the user has named only this host, and the other members run elsewhere. */
static bool names_only_local_replica(const struct client *client, const Wire__Answer *answer)
{
    for (size_t i = 0; i < client->servers.count; i++) {
        const struct server *server = &client->servers.list[i];
        if (server->kind == SERVER_NAMED && server->host[0] != '/' &&
            !parse_is_loopback(server->host)) {
            return false;
        }
    }
    for (size_t i = 0; i < answer->n_members; i++) {
        if (is_loopback(answer->members[i]->address)) {
            return false;
        }
    }
    return true;
}

/* Returns the cause and the remedy if the client depends on one of several replicas, or else NULL. */
static const char *why_no_failover(const struct client *client, const Wire__Answer *answer)
{
    bool is_local = names_only_local_replica(client, answer);
    bool has_named_others =
        !is_local && client->servers.count > 1 && client->servers.list[1].kind == SERVER_NAMED;

    if (answer->n_members <= 1 || has_named_others) {
        return NULL;
    }
    if (needs_socket(client)) {
        return "cannot fail over to the other replicas without a key: " KEY_REMEDY;
    }
    if (!has_unknown_address(answer) && !has_other_in_reach(client, answer)) {
        return "cannot fail over, because no other replica accepts remote clients: set `listen = "
               "0.0.0.0:2181` in their quorumd.conf, and restart them";
    }
    if (is_local && client->options.key == NULL) {
        return "cannot fail over without a key, unless the other replicas have `plain = "
               "everywhere`: " KEY_REMEDY;
    }
    return NULL;
}

static void learn_addresses(struct client *client, const Wire__Answer *answer)
{
    struct servers *servers = &client->servers;
    bool has_new = false;

    if (!has_unknown_address(answer)) {
        for (size_t i = 0; i < servers->count; i++) {
            struct server *server = &servers->list[i];
            server->is_former = server->is_former || server->is_member;
            server->is_member = false;
        }
    }
    for (size_t i = 0; i < answer->n_members; i++) {
        const ProtobufCBinaryData *clients = &answer->members[i]->clients;
        if (servers_learn(servers, (const char *)clients->data, clients->len, client->server)) {
            has_new = true;
        }
    }
    if (!has_new && client->discovery.has_answer) {
        return;
    }
    servers_scatter(servers);
    for (size_t i = 0; i < servers->count; i++) {
        if (servers->list[i].kind != SERVER_RELAY) {
            stream_hub_resolve(&client->hub, servers->list[i].host, servers->list[i].port);
        }
    }
}

static void on_members(void *arg, enum err err, const Wire__Answer *answer)
{
    struct client *client = arg;
    struct discovery *discovery = &client->discovery;
    const struct client_members *owner = &client->options.members;
    bool is_complete = err == ERR_OK && !has_unknown_address(answer);

    discovery->is_asking = false;
    discovery->due_ms = after_pause_ms(client, is_complete ? REFRESH_MS : INCOMPLETE_MS);
    if (err != ERR_OK) {
        return;
    }
    if (!needs_socket(client)) {
        learn_addresses(client, answer);
    }
    discovery->has_answer = true;
    discovery->origin =
        (struct roster_origin){get_be64(client->attach.lineage), client->attach.first_zxid};
    roster_write(discovery->origin, &client->servers, discovery->roster);
    const char *warning = discovery->has_warned ? NULL : why_no_failover(client, answer);
    if (warning != NULL) {
        log_warn("client", "no_failover", "reason=\"%s\"", warning);
        discovery->has_warned = true;
    }
    if (owner->learned != NULL) {
        owner->learned(owner->arg, discovery->roster, warning);
    }
}

uint64_t discovery_due_ms(const struct client *client)
{
    bool is_wanted = client->options.members.is_wanted;
    bool can_ask = !client->discovery.is_asking && !client_is_closing(client) &&
                   client->servers.list[client->server].kind != SERVER_RELAY &&
                   (client->phase == PHASE_WELCOMED || client->phase == PHASE_OPENED);

    return is_wanted && can_ask && client_is_long_lived(client) ? client->discovery.due_ms
                                                                : UINT64_MAX;
}

void discovery_tick(struct client *client, uint64_t now_ms)
{
    const struct call_options options = {
        .timeout_ms = ANSWER_MS, .done = on_members, .arg = client, .is_upkeep = true};
    enum err err = ERR_OK;

    if (now_ms >= discovery_due_ms(client)) {
        client->discovery.due_ms = after_pause_ms(client, INCOMPLETE_MS);
        client->discovery.is_asking =
            client_call(client, REQUEST_MEMBERS(), &options, &err) != NULL;
    }
}

void discovery_attached(struct client *client)
{
    client->discovery.due_ms = MIN(client->discovery.due_ms, after_pause_ms(client, 0));
    discovery_tick(client, uv_now(client->loop));
}

void discovery_note_members(struct client *client, uint64_t index)
{
    struct discovery *discovery = &client->discovery;

    /* An answer that is on its way may be older than the change, so a later pong counts instead. */
    if (discovery->is_asking && discovery->members_index != 0) {
        return;
    }
    if (discovery->members_index != 0 && discovery->members_index != index) {
        discovery->due_ms = MIN(discovery->due_ms, after_pause_ms(client, 0));
    }
    discovery->members_index = index;
}
