/* SPDX-License-Identifier: Apache-2.0
 *
 * Keys in the simulator. Each client adds, replaces and removes a key that is bound to /q, and uses it in its normal session
 * to create nodes outside /q. No such create may succeed, even while the key is being added or removed.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/check.h"
#include "server/base/state.h"
#include "server/clients/client.h"
#include "tests/sim/sim.h"

/* ---- the model ---- */

enum err sim_keys_change(uint64_t keys[SIM_CLIENTS], uint64_t index, const Wire__KeyOp *op)
{
    uint64_t *key = &keys[op->name.data[1] - '0'];
    if (op->replace) {
        return *key != 0 ? ERR_OK : ERR_KEY_NONE;
    }
    if (op->remove != (*key != 0)) {
        return op->remove ? ERR_KEY_NONE : ERR_KEY_EXISTS;
    }
    *key = op->remove ? 0 : index;
    return ERR_OK;
}

enum err sim_keys_outside(const uint64_t keys[SIM_CLIENTS], uint64_t key)
{
    for (size_t i = 0; i < SIM_CLIENTS; i++) {
        if (keys[i] == key) {
            return ERR_ACCESS;
        }
    }
    return ERR_KEY_REMOVED;
}

/* ---- the replica ---- */

void sim_key_use(struct sim_node *node, struct client_conn *conn, const Wire__ToReplica *message)
{
    char name[16];
    struct tree_client_key key;
    bool is_meant =
        message->body_case == WIRE__TO_REPLICA__BODY_REQUEST && message->request->identity != NULL;
    (void)snprintf(name, sizeof name, "k%" PRIu64, conn->owner->id);
    conn->server->origin.key =
        is_meant && tree_client_key_find(node->replica->tree, name, &key) ? key.id : 0;
}
