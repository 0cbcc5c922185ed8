/* SPDX-License-Identifier: Apache-2.0
 *
 * Discovery of replicas: after an attach, a mount asks its replica for the client addresses of all
 * members and adds them to its list of servers.
 */
#include <string.h>

#include "fs/client/client_internal.h"

#define LEARN_MS 10000u /* timeout of the request */
/* Minimum interval between requests: thousands of mounts attach at once when a leader dies. */
#define LEARN_AGAIN_MS 300000u

static void on_members(void *arg, enum err err, const Wire__Answer *answer)
{
    struct client *client = arg;

    client->learn_ms = err == ERR_OK ? client->learn_ms : 0;
    for (size_t i = 0; err == ERR_OK && i < answer->n_members; i++) {
        const ProtobufCBinaryData *clients = &answer->members[i]->clients;
        servers_learn(&client->servers, (const char *)clients->data, clients->len);
    }
}

void learn_servers(struct client *client)
{
    const struct call_options options = {.timeout_ms = LEARN_MS, .done = on_members, .arg = client};
    bool is_local = strncmp(client->servers.list[client->server].address, "unix:", 5) == 0;
    enum err err = ERR_OK;

    /* The local replica identifies users through its Unix socket. Other replicas would not trust a mount without a key,
     * so such a mount does not look for them. */
    if (client->options.promises && uv_now(client->loop) >= client->learn_ms &&
        (!is_local || client->options.key != NULL)) {
        client->learn_ms = uv_now(client->loop) + LEARN_AGAIN_MS;
        (void)client_call(client, REQUEST_MEMBERS(), &options, &err);
    }
}
