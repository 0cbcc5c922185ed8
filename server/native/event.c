/* SPDX-License-Identifier: Apache-2.0
 *
 * Turns changes of the tree into events for the clients that hold a promise. The events of an entry precede its
 * answer.
 */
#include "server/native/event.h"

#include "common/wire.h"
#include "server/base/state.h"
#include "server/clients/proposal.h"
#include "server/clients/session.h"
#include "server/native/native.h"

struct event_target {
    struct replica *replica;
    const Wire__ToClient *message;
    uint64_t maker;
};

static void send_event(void *arg, struct watcher *watcher)
{
    struct event_target *target = arg;
    struct client *client = watcher->owner;
    if (target->maker == 0 || client->session != target->maker) {
        native_send(target->replica, client, target->message);
    }
}

/* If the node still has other links, reports that only the name is gone. */
static void set_remaining_link(const struct tree_change *change, Wire__Event *event,
                               Wire__Attr *left_attr)
{
    if (change->kind == CHANGE_REMOVED && change->attr.links != 0) {
        attr_to_wire(&change->attr, left_attr);
        event->left_attr = left_attr;
        event->ino = UINT64_MAX;
        event->attr = NULL;
    } else if (change->replaced && change->replaced_attr.links != 0) {
        attr_to_wire(&change->replaced_attr, left_attr);
        event->left_attr = left_attr;
        event->replaced_ino = 0;
        event->replaced_attr = NULL;
    }
}

static void send_change(struct replica *replica, const struct tree_change *change, uint64_t maker)
{
    Wire__Attr attr;
    Wire__Attr parent_attr;
    Wire__Attr to_parent_attr;
    Wire__Attr replaced_attr;
    Wire__Attr left_attr;
    Wire__Event event = WIRE__EVENT__INIT;
    event.zxid = change->zxid;
    event.kind = (Wire__EventKind)change->kind;
    event.parent = change->parent;
    event.name = wire_bytes(change->name.bytes, change->name.len);
    event.ino = change->ino;
    uint64_t inos[4] = {change->ino, change->parent};
    size_t ino_count = 2;
    attr_to_wire(&change->attr, &attr);
    event.attr = &attr;
    event.truncated = change->truncated;
    event.only_finished = change->only_finished;
    event.closed = change->closed;
    if (change->kind != CHANGE_DATA && change->kind != CHANGE_ATTR) {
        attr_to_wire(&change->parent_attr, &parent_attr);
        event.parent_attr = &parent_attr;
    }
    if (change->kind == CHANGE_RENAMED) {
        event.to_parent = change->to_parent;
        event.to_name = wire_bytes(change->to_name.bytes, change->to_name.len);
        attr_to_wire(&change->to_parent_attr, &to_parent_attr);
        event.to_parent_attr = &to_parent_attr;
        inos[ino_count++] = change->to_parent;
        event.exchanged = change->exchanged;
        if (change->replaced || change->exchanged) {
            event.replaced_ino = change->replaced_attr.ino;
            inos[ino_count++] = change->replaced_attr.ino;
            attr_to_wire(&change->replaced_attr, &replaced_attr);
            event.replaced_attr = &replaced_attr;
        }
    }
    set_remaining_link(change, &event, &left_attr);
    Wire__ToClient message = WIRE__TO_CLIENT__INIT;
    message.body_case = WIRE__TO_CLIENT__BODY_EVENT;
    message.event = &event;
    struct event_target target = {.replica = replica, .message = &message, .maker = maker};
    watch_each(replica->watches, inos, ino_count, send_event, &target);
}

/* True if the session that made a change needs its events too, because its kernel did not make the change. */
static bool wants_events(struct replica *replica, const struct tree_result *result)
{
    struct proposal_key key = {
        .kind = PROPOSAL_COMMAND, .a = result->session, .b = result->sequence};
    const struct proposal *proposal = proposals_find(replica->proposals, &key);
    return result->session_closed || (proposal != NULL && proposal->tell_me);
}

uint64_t native_maker(struct replica *replica, const struct tree_result *result)
{
    return wants_events(replica, result) ? 0 : result->session;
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
            continue; /* The client is on another replica, or asks when it reconnects. */
        }
        Wire__Event event = WIRE__EVENT__INIT;
        event.zxid = replica->applied_index;
        event.kind = WIRE__EVENT_KIND__EVENT_LOCK_GRANTED;
        event.ino = granted->ino;
        event.ticket = granted->ticket;
        Wire__ToClient message = WIRE__TO_CLIENT__INIT;
        message.body_case = WIRE__TO_CLIENT__BODY_EVENT;
        message.event = &event;
        native_send(replica, session->client, &message);
    }
}
