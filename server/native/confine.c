/* SPDX-License-Identifier: Apache-2.0
 *
 * The output filter for clients whose key is bound to a directory (server/tree/nodes/client_key.h).
 *
 * "Inside" and "outside" refer to that directory. Requests for nodes outside are refused earlier (read.c,
 * server/tree/nodes/scope.c). But an event or an answer can still mention an outside node. Examples are a node that has
 * moved out, the directory's own parent, and an ancestor with a quota. This module hides those nodes. A move out of the
 * directory is reported as a removal, and a move into it as a creation. A promise on an outside node is revoked at the
 * node's next change.
 */
#include "server/base/state.h"
#include "server/native/native.h"

static void send_event(struct replica *replica, struct client *client, Wire__Event *event)
{
    short_names_send(replica, client, WIRE_TO_CLIENT(EVENT, .event = event));
}

static bool is_inside(struct replica *replica, const struct client *client, uint64_t ino)
{
    return tree_scope_has(replica->tree, client->origin.key, ino);
}

/* Copies the attributes to `room`, and filters them for this client. Returns NULL if the node is hidden from the
 * client. */
static Wire__Attr *visible_attr(struct replica *replica, const struct client *client,
                                const Wire__Attr *attr, Wire__Attr *room)
{
    if (attr == NULL || !is_inside(replica, client, attr->ino)) {
        return NULL;
    }
    bool is_elsewhere = !is_inside(replica, client, attr->parent);
    *room = *attr;
    if (is_elsewhere || tree_scope_is_top(replica->tree, client->origin.key, attr->ino)) {
        room->parent = ROOT_INO;
    }
    return room;
}

/* ---- answers ---- */

/* Like visible_attr, but for an answer. The answer has already granted a promise on the node. That promise is dropped
 * if the node is hidden. */
static Wire__Attr *answer_attr(struct replica *replica, const struct client *client,
                               const Wire__Attr *attr, Wire__Attr *room)
{
    Wire__Attr *own = visible_attr(replica, client, attr, room);

    if (attr != NULL && own == NULL) {
        struct recipient *recipient = &native_of(client)->recipient;
        promise_forget(replica->promises, recipient, attr->ino, recipient->last_grant);
    }
    return own;
}

/* Rewrites a quota that is set on an ancestor of the client's directory. That quota limits the client too, so the
 * client is told how much is left. The usage of other clients stays hidden. */
static void hide_quota(struct replica *replica, const struct client *client, Wire__Quota *quota)
{
    if (is_inside(replica, client, quota->ino)) {
        return;
    }
    quota->ino = ROOT_INO;
    if (quota->nodes_max != 0) {
        quota->nodes_max =
            quota->nodes < quota->nodes_max ? quota->nodes_max - quota->nodes + 1 : 1;
    }
    if (quota->bytes_max != 0) {
        quota->bytes_max =
            quota->bytes < quota->bytes_max ? quota->bytes_max - quota->bytes + 1 : 1;
    }
    quota->nodes = 1;
    quota->bytes = 1;
}

static void hide_members(const Wire__Answer *answer)
{
    for (size_t i = 0; i < answer->n_members; i++) {
        answer->members[i]->address = wire_bytes(NULL, 0);
        answer->members[i]->incarnation = 0;
        answer->members[i]->match_index = 0;
    }
}

static void hide_counts(Wire__Status *status)
{
    status->sessions = 0;
    status->connections = 0;
    status->nodes = 0;
    status->data_bytes = 0;
    status->promises = 0;
}

/* Clears answer->name if it is a path outside the client's directory. A file with hard links can have such a path. A
 * name without a leading slash is not a path, and is kept. */
static void hide_path(struct replica *replica, const struct client *client, Wire__Answer *answer)
{
    const uint8_t *path = answer->name.data;
    size_t len = answer->name.len;

    if (len != 0 && path[0] == '/' &&
        !tree_scope_cut(replica->tree, client->origin.key, &path, &len)) {
        answer->name = wire_bytes(NULL, 0);
    }
}

/* Sends the answer without the parts that are hidden from the client. `whole` points to lists that the caller no longer
 * needs, so these lists are modified in place. */
static void send_answer(struct replica *replica, struct client *client, const Wire__Answer *whole)
{
    Wire__Answer answer = *whole;
    Wire__Attr attr;
    Wire__Attr parent_attr;
    Wire__Attr to_parent_attr;
    Wire__Attr replaced_attr;

    /* A node from a history is always visible, even if the node has moved outside by now. The client looked the node up
     * by a path inside its own directory. A removed node is in no directory, and read.c has checked where it was. */
    bool is_checked = whole->past || (whole->attr != NULL && whole->removed_ino != 0 &&
                                      whole->attr->ino == whole->removed_ino);
    answer.attr = is_checked ? whole->attr : answer_attr(replica, client, whole->attr, &attr);
    answer.parent_attr = answer_attr(replica, client, whole->parent_attr, &parent_attr);
    answer.to_parent_attr = answer_attr(replica, client, whole->to_parent_attr, &to_parent_attr);
    answer.replaced_attr = visible_attr(replica, client, whole->replaced_attr, &replaced_attr);
    if (whole->attr != NULL && answer.attr == NULL) {
        answer.name = wire_bytes(NULL, 0);
        answer.data = wire_bytes(NULL, 0);
    }
    if (answer.attr == NULL || answer.attr->parent == ROOT_INO) {
        /* Hide the name if the node or its parent is outside the client's directory. The client must not see the names
         * in outside directories. */
        answer.whole_name = wire_bytes(NULL, 0);
    }
    hide_path(replica, client, &answer);
    for (size_t i = 0; i < answer.n_parts; i++) {
        Wire__PartResult *part = answer.parts[i];
        if (part->attr != NULL && answer_attr(replica, client, part->attr, part->attr) == NULL) {
            part->attr = NULL;
            part->name = wire_bytes(NULL, 0);
        }
    }
    if (answer.quota != NULL) {
        hide_quota(replica, client, answer.quota);
    }
    if (answer.status != NULL) {
        hide_counts(answer.status);
    }
    hide_members(&answer);
    answer.total_nodes = 0;
    answer.total_bytes = 0;
    short_names_send(replica, client, WIRE_TO_CLIENT(ANSWER, .answer = &answer));
}

/* ---- events ---- */

/* Revokes the promise on a node that is now outside. */
static void revoke_if_outside(struct replica *replica, struct client *client, uint64_t zxid,
                              uint64_t ino)
{
    struct recipient *recipient = &native_of(client)->recipient;

    if (!promise_is_made_to(replica->promises, recipient, ino) || is_inside(replica, client, ino)) {
        return;
    }
    promise_forget(replica->promises, recipient, ino, recipient->last_grant);
    send_event(
        replica, client,
        WIRE(Event, event, .kind = WIRE__EVENT_KIND__EVENT_REVOKED, .zxid = zxid, .ino = ino));
}

/* Adjusts the event for a file that has lost a link inside the client's directory. If all remaining links are outside
 * that directory, the event reports the file as removed. */
static void hide_outside_links(struct replica *replica, const struct client *client,
                               Wire__Event *event, Wire__Attr *room)
{
    const Wire__Attr *left = event->left_attr;

    event->left_attr = visible_attr(replica, client, left, room);
    if (left != NULL && event->left_attr == NULL) {
        bool is_removal = event->kind == WIRE__EVENT_KIND__EVENT_REMOVED;
        event->ino = is_removal ? left->ino : event->ino;
        event->replaced_ino = is_removal ? 0 : left->ino;
    }
}

/* Sends an event whose names are all inside the client's directory. Hides any attributes of nodes outside. */
static void send_inside(struct replica *replica, struct client *client, const Wire__Event *whole)
{
    Wire__Event event = *whole;
    Wire__Attr attr;
    Wire__Attr parent_attr;
    Wire__Attr to_parent_attr;
    Wire__Attr left_attr;

    hide_outside_links(replica, client, &event, &left_attr);
    if (tree_scope_is_top(replica->tree, client->origin.key, event.ino)) {
        event.parent = ROOT_INO;
        event.name = wire_bytes(NULL, 0);
        event.attr = visible_attr(replica, client, whole->attr, &attr);
    }
    event.parent_attr = visible_attr(replica, client, whole->parent_attr, &parent_attr);
    event.to_parent_attr = visible_attr(replica, client, whole->to_parent_attr, &to_parent_attr);
    send_event(replica, client, &event);
}

/* Sends `event`, a removal or a creation, for the node `ino`. Sends nothing if `attr` is NULL. */
static void send_moved(struct replica *replica, struct client *client, Wire__Event *event,
                       uint64_t ino, const Wire__Attr *attr)
{
    if (attr != NULL) {
        Wire__Attr moved = *attr;
        moved.parent = event->parent;
        event->ino = ino;
        event->attr = &moved;
        send_inside(replica, client, event);
        event->attr = NULL;
    }
}

/* Reports a rename that has only one of its two names inside the client's directory. If a node had that name before the
 * rename, the client gets a removal event. If a node has that name now, the client gets a creation event. */
static void send_half_rename(struct replica *replica, struct client *client,
                             const Wire__Event *event, bool is_from_inside)
{
    Wire__Event gone =
        *WIRE(Event, event, .kind = WIRE__EVENT_KIND__EVENT_REMOVED, .zxid = event->zxid,
              .parent = is_from_inside ? event->parent : event->to_parent,
              .name = is_from_inside ? event->name : event->to_name,
              .parent_attr = is_from_inside ? event->parent_attr : event->to_parent_attr,
              .cookie = is_from_inside ? event->cookie : event->to_cookie, .own = event->own,
              .more = event->more);
    Wire__Event come = gone;

    come.kind = WIRE__EVENT_KIND__EVENT_CREATED;
    /* A mirror must not save its state between the two events. Only a mirror gets cookies. */
    gone.more = gone.more || (gone.cookie != 0 && (event->exchanged || !is_from_inside));
    if (is_from_inside) {
        send_moved(replica, client, &gone, event->ino, event->attr);
        send_moved(replica, client, &come, event->replaced_ino,
                   event->exchanged ? event->replaced_attr : NULL);
    } else {
        send_moved(replica, client, &gone, event->replaced_ino, event->replaced_attr);
        send_moved(replica, client, &come, event->ino, event->attr);
    }
}

/* True if the client is allowed to see the names in `dir`. If `may_be_gone` is set, a removed directory counts as
 * inside too. That is safe because the client can only have looked `dir` up while `dir` was inside. */
static bool is_dir_inside(struct replica *replica, const struct client *client, uint64_t dir,
                          bool may_be_gone)
{
    const struct tree_address at = {.ino = dir};
    const struct tree_identity trusted = {.trusted = true};
    struct node_attr attr;

    return is_inside(replica, client, dir) ||
           (may_be_gone && tree_lookup(replica->tree, &at, &trusted, &attr, NULL) == ERR_STALE);
}

/* Sends the new attributes of a file that has gained or lost a hard link outside the client's directory. The name of
 * that link is not sent. */
static void send_linked(struct replica *replica, struct client *client, const Wire__Event *cause,
                        const Wire__Attr *attr)
{
    Wire__Attr room;

    if (visible_attr(replica, client, attr, &room) != NULL) {
        send_event(replica, client,
                   WIRE(Event, event, .kind = WIRE__EVENT_KIND__EVENT_RESYNC, .zxid = cause->zxid,
                        .ino = attr->ino, .attr = &room, .own = cause->own, .more = cause->more));
    }
}

/* True if the name in the event is inside the client's directory. A file with several hard links gets one event per
 * link, and some of these links might be outside. So for such a file, the function checks the link's parent directory.
 * Otherwise it checks the node itself. (Attr.links is 0 unless there are several links.) */
static bool is_name_inside(struct replica *replica, const struct client *client,
                           const Wire__Event *event)
{
    bool is_linked = event->attr != NULL && event->attr->links != 0;

    return is_inside(replica, client, is_linked ? event->parent : event->ino);
}

static void send_change(struct replica *replica, struct client *client, const Wire__Event *event)
{
    bool is_removal = event->kind == WIRE__EVENT_KIND__EVENT_REMOVED;
    bool is_rename = event->kind == WIRE__EVENT_KIND__EVENT_RENAMED;
    bool changes_names = is_removal || is_rename || event->kind == WIRE__EVENT_KIND__EVENT_CREATED;
    bool is_from_inside = changes_names ? is_dir_inside(replica, client, event->parent, is_removal)
                                        : is_name_inside(replica, client, event);
    bool is_to_inside = is_rename ? is_inside(replica, client, event->to_parent) : is_from_inside;

    if (is_from_inside && is_to_inside) {
        send_inside(replica, client, event);
        if (event->left_attr != NULL) {
            revoke_if_outside(replica, client, event->zxid, event->left_attr->ino);
        }
        return;
    }
    if (is_from_inside || is_to_inside) {
        send_half_rename(replica, client, event, is_from_inside);
    } else if (changes_names && event->attr != NULL && event->attr->links != 0) {
        send_linked(replica, client, event, event->attr);
    }
    if (event->left_attr != NULL) {
        send_linked(replica, client, event, event->left_attr);
        revoke_if_outside(replica, client, event->zxid, event->left_attr->ino);
    }
    /* Revoke the promise on each node of the event that is now outside. The exception is a node that was inside the
     * client's directory and was replaced by the rename. The client has already been told that this node is gone. */
    bool is_replaced_inside = is_to_inside && !event->exchanged;
    const uint64_t inos[] = {event->ino, event->parent, event->to_parent,
                             is_replaced_inside ? ROOT_INO : event->replaced_ino};
    for (size_t i = 0; i < sizeof inos / sizeof inos[0]; i++) {
        revoke_if_outside(replica, client, event->zxid, inos[i]);
    }
}

void confined_send(struct replica *replica, struct client *client, const Wire__ToClient *message)
{
    if (message->body_case == WIRE__TO_CLIENT__BODY_ANSWER) {
        send_answer(replica, client, message->answer);
    } else if (message->body_case != WIRE__TO_CLIENT__BODY_EVENT ||
               message->event->kind == WIRE__EVENT_KIND__EVENT_REVOKED ||
               message->event->kind == WIRE__EVENT_KIND__EVENT_LOCK_GRANTED) {
        /* These messages concern only this client, so they need no filtering. */
        short_names_send(replica, client, message);
    } else if (message->event->kind == WIRE__EVENT_KIND__EVENT_RESYNC) {
        Wire__Event event = *message->event;
        Wire__Attr attr;
        event.attr = visible_attr(replica, client, event.attr, &attr);
        send_event(replica, client, &event);
    } else {
        send_change(replica, client, message->event);
    }
}
