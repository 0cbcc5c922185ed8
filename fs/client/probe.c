/* SPDX-License-Identifier: Apache-2.0
 *
 * The probe: a second connection that asks another server for a leader while our replica knows none or does not answer
 * (docs/consensus.md, "Without a leader"). The client switches to the probe's link if that server knows a leader, and
 * otherwise stays with its replica.
 *
 * Invariant: a probe exists only while our link is welcomed and its replica knows no leader or is suspect (its pong is
 * overdue).
 */
#include "fs/client/client_internal.h"

#define LONGEST_PAUSE 10u /* in multiples of probe_ms */

/* The pause between probes grows with the time without a leader: thousands of clients may be probing. */
static uint64_t pause_ms(const struct client *client)
{
    uint64_t part =
        client->leaderless_ms == 0 ? 0 : (uv_now(client->loop) - client->leaderless_ms) / 4;
    uint64_t longest = (uint64_t)client->timers.probe_ms * LONGEST_PAUSE;

    part = part < longest ? part : longest;
    return part > client->timers.probe_ms ? part : client->timers.probe_ms;
}

void probe_close(struct client *client)
{
    if (client->probe == NULL) {
        return;
    }
    link_close(client->probe);
    client->probe = NULL;
    client->probe_next_ms = uv_now(client->loop) + pause_ms(client);
}

void probe_message(struct client *client, const Wire__ToClient *message)
{
    struct link *probe = client->probe;

    if (message->body_case == WIRE__TO_CLIENT__BODY_HEALTH) {
        return; /* The probed server's Welcome may still arrive. */
    }
    if (message->body_case == WIRE__TO_CLIENT__BODY_WELCOME &&
        message->welcome->version == PROTOCOL_VERSION && message->welcome->leader != 0 &&
        attach_is_ours(client, client->probe_server, message->welcome)) {
        client->probe = NULL;
        attach_adopt(client, probe, client->probe_server, message->welcome);
    } else {
        probe_close(client);
    }
}

bool probe_is_wanted(const struct client *client)
{
    return client->options.session && client->servers.count > 1 &&
           client->phase >= PHASE_WELCOMED && (client->leader == 0 || client->is_pong_overdue) &&
           !client->closing;
}

void probe_tick(struct client *client, uint64_t now_ms)
{
    if (!probe_is_wanted(client) || now_ms < client->probe_next_ms) {
        return;
    }
    if (client->probe != NULL) {
        probe_close(client); /* The probed server did not answer in time. */
        return;
    }
    client->probe_server = (client->probe_server + 1) % client->servers.count;
    if (client->probe_server == client->server) {
        client->probe_server = (client->probe_server + 1) % client->servers.count;
    }
    client->probe = link_open(&client->hub, client->servers.list[client->probe_server].address,
                              client->failures, client->options.key, &attach_link_events, client);
    if (client->probe != NULL) {
        client->handles++;
    }
    client->probe_next_ms = now_ms + client->timers.connect_ms;
}
