/* SPDX-License-Identifier: Apache-2.0
 *
 * Sends an event for each change of the tree. A client gets the event if it holds a cache promise on the changed node
 * or its directory (docs/consensus.md, "Promises"). The events of an entry are sent before its answer. This file also
 * handles clients that release promises, or reclaim them after moving to another replica. Promises are granted in
 * answer.c.
 */
#include "common/plant.h"
#include "server/base/state.h"
#include "server/clients/proposal.h"
#include "server/clients/session.h"
#include "server/native/native.h"
#include "server/tree/tree_cached.h"

struct event_target {
    struct replica *replica;
    Wire__Event *event;
    uint64_t maker;
    const struct tree_change *change;
    struct buffer last_byte; /* read once for all clients */
};

/* Reads the last byte of the changed data, unless that needs the disk or the data has changed again. */
static void read_last_byte(struct tree *tree, const struct node_attr *attr, struct buffer *out)
{
    const struct tree_address at = {.ino = attr->ino};
    const struct tree_extra_rows last = {.offset = attr->data_bytes - 1, .bytes = 1};
    const struct tree_identity trusted = {.trusted = true};
    struct node_attr now;

    if (attr->data_bytes == 0 || !tree_is_cached(tree, &at, &last) ||
        tree_read(tree, &at, &trusted, last.offset, 1, &now, out) != ERR_OK ||
        now.mzxid != attr->mzxid || now.version != attr->version) {
        buffer_clear(out);
    }
}

static void send_event(void *arg, struct watcher *watcher)
{
    struct event_target *target = arg;
    struct client *client = watcher->owner;
    Wire__Event event = *target->event;

    if (target->maker != 0 && client->session == target->maker) {
        return;
    }
    if (target->change->kind == CHANGE_DATA && client->origin.trusted && !client->origin.no_root) {
        if (target->last_byte.len == 0) {
            read_last_byte(target->replica->tree, &target->change->attr, &target->last_byte);
        }
        event.last_byte = wire_bytes(target->last_byte.data, target->last_byte.len);
    }
    native_send_event(target->replica, client, &event);
}

static void send_change(struct replica *replica, const struct tree_change *change, uint64_t maker)
{
    Wire__Attr attrs[5];
    Wire__Event *event =
        WIRE(Event, event, .zxid = change->zxid, .kind = (Wire__EventKind)change->kind,
             .parent = change->parent, .name = wire_bytes(change->name.bytes, change->name.len),
             .ino = change->ino, .attr = attr_to_wire(&change->attr, &attrs[0]),
             .truncated = change->truncated, .only_finished = change->only_finished,
             .closed = change->closed);
    uint64_t inos[4] = {change->ino, change->parent};
    size_t ino_count = 2;

    if (change->kind != CHANGE_DATA && change->kind != CHANGE_ATTR) {
        event->parent_attr = attr_to_wire(&change->parent_attr, &attrs[1]);
    }
    if (change->kind == CHANGE_RENAMED) {
        event->to_parent = change->to_parent;
        event->to_name = wire_bytes(change->to_name.bytes, change->to_name.len);
        event->to_parent_attr = attr_to_wire(&change->to_parent_attr, &attrs[2]);
        event->exchanged = change->exchanged;
        inos[ino_count++] = change->to_parent;
        if (change->replaced || change->exchanged) {
            event->replaced_ino = change->replaced_attr.ino;
            event->replaced_attr = attr_to_wire(&change->replaced_attr, &attrs[3]);
            inos[ino_count++] = change->replaced_attr.ino;
        }
    }

    /* If a removed or replaced node still has other links, the event reports that only the name is gone. */
    if (change->kind == CHANGE_REMOVED && change->attr.links != 0) {
        event->left_attr = event->attr;
        event->ino = UINT64_MAX;
        event->attr = NULL;
    } else if (change->replaced && change->replaced_attr.links != 0) {
        event->left_attr = attr_to_wire(&change->replaced_attr, &attrs[4]);
        event->replaced_ino = 0;
        event->replaced_attr = NULL;
    }
    struct event_target target = {
        .replica = replica, .event = event, .maker = maker, .change = change};
    watch_each(replica->watches, inos, ino_count, send_event, &target);
    buffer_done(&target.last_byte);
}

uint64_t native_maker(struct replica *replica, const struct tree_result *result)
{
    struct proposal_key key = {
        .kind = PROPOSAL_COMMAND, .a = result->session, .b = result->sequence};
    const struct proposal *proposal = proposals_find(replica->proposals, &key);
    /* The session normally needs no events, because its own kernel made the changes. It does need them if the changes
     * come from closing the session, or if the client asked for them (tell_me). */
    bool wants_events = result->session_closed || (proposal != NULL && proposal->tell_me);

    return wants_events ? 0 : result->session;
}

void native_event(struct replica *replica, const struct tree_change *change, uint64_t maker)
{
    /* A quota counter is updated by the tree and not by a client's kernel. So the session that caused the update needs
     * this event too. */
    if (watches_count(replica->watches) > 0) {
        send_change(replica, change, tree_change_is_count(change) ? 0 : maker);
    }
}

void native_grants(struct replica *replica, const struct tree_result *result)
{
    for (size_t i = 0; i < result->grant_count; i++) {
        const struct tree_grant *granted = &result->grants[i];
        const struct session *session = sessions_find(replica->sessions, granted->session);
        if (session == NULL || session->client == NULL) {
            /* The client is not connected to this replica. If it is connected elsewhere, that replica sends the
             * notification. Otherwise the client asks for the lock's state after reconnecting. */
            continue;
        }
        native_send_event(replica, session->client,
                          WIRE(Event, event, .zxid = replica->applied_index,
                               .kind = WIRE__EVENT_KIND__EVENT_LOCK_GRANTED, .ino = granted->ino,
                               .ticket = granted->ticket));
    }
}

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

/* Sends an event for one hard link of a file. The client knows the file by one name only. But programs on the client's
 * host might watch the directories of the other links. */
static void add_event_at_name(void *arg, uint64_t parent, struct node_name name, uint64_t moved)
{
    const struct naming *naming = arg;
    const struct node_attr *attr = naming->attr;
    Wire__Attr wire_attr;
    Wire__Event *event = WIRE(Event, event, .kind = WIRE__EVENT_KIND__EVENT_ATTR,
                              .zxid = naming->replica->applied_index, .ino = attr->ino,
                              .attr = attr_to_wire(attr, &wire_attr), .parent = parent,
                              .name = wire_bytes(name.bytes, name.len));

    wire_attr.parent = parent;
    if (moved > naming->known_zxid) {
        event->kind = WIRE__EVENT_KIND__EVENT_CREATED;
    } else if (attr->mzxid > naming->known_zxid) {
        event->kind = WIRE__EVENT_KIND__EVENT_DATA;
    }
    native_send_event(naming->replica, naming->client, event);
}

/* Handles one node of a Reclaim. Sends the node's current state if the client's copy is outdated. */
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
    native_send_event(replica, client,
                      WIRE(Event, event, .zxid = replica->applied_index,
                           .kind = WIRE__EVENT_KIND__EVENT_RESYNC, .ino = known->ino,
                           .attr = err == ERR_OK ? attr_to_wire(&attr, &wire_attr) : NULL));
    if (err == ERR_OK && attr.links > 1) {
        struct naming naming = {
            .replica = replica, .client = client, .known_zxid = known->zxid, .attr = &attr};
        tree_names(replica->tree, known->ino, add_event_at_name, &naming);
    }
}

enum err promises_reclaim(struct replica *replica, struct client *client,
                          const Wire__Reclaim *reclaim)
{
    /* A client without a session only learns what has changed. It gets no promises. */
    bool grants = client->phase == CLIENT_ATTACHED;
    if (client->phase == CLIENT_CONNECTED || (grants && !native_of(client)->promises)) {
        return ERR_MALFORMED;
    }
    native_of(client)->watcher.last_grant++;
    for (size_t i = 0; i < reclaim->n_nodes; i++) {
        if (grants && tree_scope_has(replica->tree, client->origin.key, reclaim->nodes[i]->ino)) {
            PLANT(RECLAIM_NO_PROMISE, (void)0,
                  answer_grant(replica, client, reclaim->nodes[i]->ino));
        }
        resync(replica, client, reclaim->nodes[i]);
    }
    Wire__Reclaimed *reclaimed =
        WIRE(Reclaimed, reclaimed, .batch = reclaim->batch, .zxid = replica->applied_index);
    native_send(replica, client, WIRE_TO_CLIENT(RECLAIMED, .reclaimed = reclaimed));
    return ERR_OK;
}
