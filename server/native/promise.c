/* SPDX-License-Identifier: Apache-2.0
 *
 * Handles the promises that clients release, or reclaim after they move to another replica (docs/consensus.md,
 * "Promises"). Answers grant them (answer.c) and events fulfil them (event.c).
 */
#include "common/plant.h"
#include "server/base/state.h"
#include "server/native/native.h"

void promises_forget(struct replica *replica, struct client *client, const Wire__Forget *forget)
{
    for (size_t i = 0; i < forget->n_nodes; i++) {
        watch_forget(replica->watches, &native_of(client)->watcher, forget->nodes[i]->ino,
                     forget->nodes[i]->grant);
    }
}

/* ---- after a reconnect ---- */

struct naming {
    struct replica *replica;
    struct client *client;
    uint64_t known_zxid;
    const struct node_attr *attr;
};

/* Sends an event for one link of a file. The client knows the file by one name, but its programs may watch the
 * directories of the others. */
static void add_event_at_name(void *arg, uint64_t parent, struct node_name name, uint64_t moved)
{
    const struct naming *naming = arg;
    const struct node_attr *attr = naming->attr;
    Wire__Attr wire_attr;
    Wire__Event event = WIRE__EVENT__INIT;
    Wire__ToClient message = WIRE__TO_CLIENT__INIT;

    attr_to_wire(attr, &wire_attr);
    wire_attr.parent = parent;
    event.kind = attr->mzxid > naming->known_zxid ? WIRE__EVENT_KIND__EVENT_DATA
                                                  : WIRE__EVENT_KIND__EVENT_ATTR;
    if (moved > naming->known_zxid) {
        event.kind = WIRE__EVENT_KIND__EVENT_CREATED;
    }
    event.zxid = naming->replica->applied_index;
    event.ino = attr->ino;
    event.attr = &wire_attr;
    event.parent = parent;
    event.name = wire_bytes(name.bytes, name.len);
    message.body_case = WIRE__TO_CLIENT__BODY_EVENT;
    message.event = &event;
    native_send(naming->replica, naming->client, &message);
}

/* Sends the current state of one node of a Reclaim, if it differs from what the client knows. */
static void resync(struct replica *replica, struct client *client, const Wire__Reclaim__One *known)
{
    struct tree_address at = {.ino = known->ino};
    struct tree_identity trusted = {.trusted = true};
    struct node_attr attr;
    enum err err = tree_scope_check(replica->tree, client->origin.key, &at);
    if (err == ERR_OK) {
        err = tree_lookup(replica->tree, &at, &trusted, &attr, NULL);
    }
    if (err == ERR_OK && attr.azxid <= known->zxid) {
        return;
    }
    Wire__Attr wire_attr;
    Wire__Event event = WIRE__EVENT__INIT;
    event.zxid = replica->applied_index;
    event.kind = WIRE__EVENT_KIND__EVENT_RESYNC;
    event.ino = known->ino;
    if (err == ERR_OK) {
        attr_to_wire(&attr, &wire_attr);
        event.attr = &wire_attr;
    }
    Wire__ToClient message = WIRE__TO_CLIENT__INIT;
    message.body_case = WIRE__TO_CLIENT__BODY_EVENT;
    message.event = &event;
    native_send(replica, client, &message);
    if (err == ERR_OK && attr.links > 1) {
        struct naming naming = {
            .replica = replica, .client = client, .known_zxid = known->zxid, .attr = &attr};
        tree_names(replica->tree, known->ino, add_event_at_name, &naming);
    }
}

enum err promises_reclaim(struct replica *replica, struct client *client,
                          const Wire__Reclaim *reclaim)
{
    if (client->phase != CLIENT_ATTACHED || !native_of(client)->promises) {
        return ERR_MALFORMED;
    }
    native_of(client)->watcher.last_grant++;
    for (size_t i = 0; i < reclaim->n_nodes; i++) {
        if (tree_scope_has(replica->tree, client->origin.key, reclaim->nodes[i]->ino)) {
            PLANT(RECLAIM_NO_PROMISE, (void)0,
                  answer_grant(replica, client, reclaim->nodes[i]->ino));
        }
        resync(replica, client, reclaim->nodes[i]);
    }
    Wire__Reclaimed reclaimed = WIRE__RECLAIMED__INIT;
    reclaimed.batch = reclaim->batch;
    reclaimed.zxid = replica->applied_index;
    Wire__ToClient message = WIRE__TO_CLIENT__INIT;
    message.body_case = WIRE__TO_CLIENT__BODY_RECLAIMED;
    message.reclaimed = &reclaimed;
    native_send(replica, client, &message);
    return ERR_OK;
}
