/* SPDX-License-Identifier: Apache-2.0
 *
 * The native protocol of mounts and quorumctl (common/wire.proto): declarations that its files share. native.c
 * dispatches each message: requests to request.c and promise.c, change streams to feed.c. answer.c and status.c
 * build the answers, and event.c sends the changes of other clients. Event loop thread only.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>

#include "common/limits.h"
#include "common/wire.h"
#include "server/clients/client.h"
#include "server/native/watch.h"

struct native_wait;
struct node_attr;

struct native_client {
    bool hello_waits;      /* ClientHello arrived before this replica serves */
    bool is_leaderless;    /* the client was last told that there is no leader */
    bool promises;         /* the client caches answers, so it is sent events */
    bool knows_faces;      /* false for an older mount, which types nodes by content alone */
    size_t name_bytes_max; /* longer names are sent shortened (short_names.h) */
    uint64_t confirmed_ping;
    uint64_t reported_ping; /* the newest confirmed ping reported to the client */
    uint64_t recorded_ms;   /* when reported_ping was reported */
    uint64_t marked_zxid;   /* the newest entry the client knows (restored.h); 0: none */
    uint64_t mark;
    struct watcher watcher; /* the client's promises */
    size_t feed_count;
    LIST_HEAD(, feed) feeds;
    LIST_HEAD(, native_wait) waits;
};

extern const struct client_protocol native_protocol;

static inline bool is_native(const struct client *client)
{
    return client->protocol == &native_protocol;
}

/* The protocol state of a native client. */
static inline struct native_client *native_of(const struct client *client)
{
    return client->own;
}

/* Handles one message of the client. On an error the caller must close the connection. */
enum err native_message(struct replica *replica, struct client *client,
                        const Wire__ToReplica *message);
void native_send(struct replica *replica, struct client *client, const Wire__ToClient *message);
/* Call when this replica starts to serve. Welcomes the clients that were waiting. */
void native_serving(struct replica *replica);
/* Call when a leader is found or lost. Notifies all clients that have not been told yet, so that they need not poll
 * during an election. */
void native_leader_changed(struct replica *replica);

/* ---- request.c ---- */

/* Answers a request, at once or later. ERR_MALFORMED: the request is invalid and gets no answer. */
enum err native_request(struct replica *replica, struct client *client,
                        const Wire__ToReplica *message);
/* The identity to use for a request. Only a trusted connection may act for another user, and some keys may not act for
 * root. */
Wire__Identity request_identity(const struct client *client, const Wire__Identity *claimed);
void native_waits_drop(struct replica *replica, struct native_client *native);

/* ---- answer.c ---- */

void attr_to_wire(const struct node_attr *attr, Wire__Attr *out);

/* Fills in the fields that all answers share, and sends the Answer. */
void answer_send(struct replica *replica, struct client *client, Wire__Answer *answer);
/* Executes a read of the tree at its present state and sends the Answer, with promises. */
void answer_read(struct replica *replica, struct client *client, const Wire__Request *request);
/* True if the read would not block on the disk (tree_cached.h). */
bool answer_is_cached(struct replica *replica, const Wire__Request *request);
/* Sends the Answer of a write. `tell_me`: the client asked for the events of its own write. The Answer then grants
 * no promises, unless the write is a transaction. */
void answer_write(struct replica *replica, struct client *client, uint64_t call,
                  const struct tree_result *result, bool tell_me);
void answer_error(struct replica *replica, struct client *client, uint64_t call, enum err err);
/* Starts the grants of one answer and returns their number; 0: this client gets no promises. */
uint64_t answer_grants(struct client *client);
/* Grants a promise on `ino` with the answer, if the answer has a grant number. */
void answer_promise(struct replica *replica, struct client *client, const Wire__Answer *answer,
                    uint64_t ino);
/* Grants a promise on `ino` under the number of the answer being built. */
void answer_grant(struct replica *replica, struct client *client, uint64_t ino);

/* ---- status.c ---- */

void status_answer(struct replica *replica, struct client *client, uint64_t call);
/* Answers with a page of the sessions of the ensemble. */
void status_sessions_answer(struct replica *replica, struct client *client,
                            const Wire__Request *request);
void status_members_answer(struct replica *replica, struct client *client, uint64_t call);
/* Requests a membership change. Answers when it has begun, or at once if it is refused. */
void status_members_change(struct replica *replica, struct client *client,
                           const Wire__Request *request);
/* Answers a request to start, poll or finish the saving of a snapshot. */
void save_answer(struct replica *replica, struct client *client, const Wire__Request *request);
/* Ends a session for an administrator. Answers when the close is applied. */
void session_kill(struct replica *replica, struct client *client, const Wire__Request *request);

/* ---- promise.c ---- */

/* The client has dropped nodes from its cache. Removes their promises, unless those were granted again since. */
void promises_forget(struct replica *replica, struct client *client, const Wire__Forget *forget);
/* After a reconnect, renews the promises on the client's cached nodes, and sends the state of the changed ones.
 * ERR_MALFORMED. */
enum err promises_reclaim(struct replica *replica, struct client *client,
                          const Wire__Reclaim *reclaim);
