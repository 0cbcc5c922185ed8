/* SPDX-License-Identifier: Apache-2.0
 *
 * Membership changes that clients of this replica request. Only the leader can make them, so this module forwards
 * each request ("ask") to the leader and returns the reply to the client.
 */
#include "server/clients/member_requests.h"

#include <stdlib.h>

#include "server/base/state.h"
#include "server/clients/client.h"
#include "server/ensemble/member_changes.h"

#define ASK_MS   5000u /* timeout for the leader's reply */
#define ASKS_MAX 16u

struct ask {
    uint64_t number;       /* 0: free */
    struct client *client; /* NULL: disconnected */
    uint64_t call;
    uint64_t until_ms;
};

struct member_requests {
    struct ask ask[ASKS_MAX];
    uint64_t last;
};

struct member_requests *member_requests_new(void)
{
    return calloc(1, sizeof(struct member_requests));
}

void member_requests_free(struct member_requests *requests)
{
    free(requests);
}

static void answer_ask(struct replica *replica, struct ask *ask, enum err err)
{
    struct client *client = ask->client;

    ask->number = 0;
    if (client != NULL) {
        client->protocol->members_told(replica, client, ask->call, err);
    }
}

static struct ask *find_ask(struct replica *replica, uint64_t number)
{
    for (size_t i = 0; i < ASKS_MAX; i++) {
        if (replica->member_requests->ask[i].number == number) {
            return &replica->member_requests->ask[i];
        }
    }
    return NULL;
}

enum err member_requests_begin(struct replica *replica, struct client *client, uint64_t call,
                               Wire__MembersChange *change, Wire__Reconfig *reconfig)
{
    Wire__MembersAsk body = WIRE__MEMBERS_ASK__INIT;
    Wire__PeerMessage message = WIRE__PEER_MESSAGE__INIT;
    struct ask *ask = find_ask(replica, 0);

    if (replica->leader == 0) {
        return ERR_NO_LEADER;
    }
    if (ask == NULL) {
        return ERR_LIMIT;
    }
    *ask = (struct ask){.number = ++replica->member_requests->last,
                        .client = client,
                        .call = call,
                        .until_ms = replica->now_ms + ASK_MS};
    if (replica->role == RAFT_LEADER) {
        answer_ask(replica, ask, member_changes_execute(replica, change, reconfig));
        return ERR_OK;
    }
    body.number = ask->number;
    body.change = change;
    body.reconfig = reconfig;
    message.body_case = WIRE__PEER_MESSAGE__BODY_MEMBERS_ASK;
    message.members_ask = &body;
    replica->env.peer_send(replica->env.context, replica->leader, &message);
    return ERR_OK;
}

enum err member_requests_take(struct replica *replica, uint64_t from, const Wire__MembersAsk *ask)
{
    Wire__MembersTold reply = WIRE__MEMBERS_TOLD__INIT;
    Wire__PeerMessage message = WIRE__PEER_MESSAGE__INIT;

    if ((ask->change == NULL) == (ask->reconfig == NULL)) {
        return ERR_MALFORMED;
    }
    reply.number = ask->number;
    reply.err = (int32_t)member_changes_execute(replica, ask->change, ask->reconfig);
    message.body_case = WIRE__PEER_MESSAGE__BODY_MEMBERS_TOLD;
    message.members_told = &reply;
    replica->env.peer_send(replica->env.context, from, &message);
    return ERR_OK;
}

void member_requests_answered(struct replica *replica, const Wire__MembersTold *reply)
{
    struct ask *ask = reply->number != 0 ? find_ask(replica, reply->number) : NULL;

    if (ask != NULL) {
        answer_ask(replica, ask, err_from_number(reply->err));
    }
}

void member_requests_client_closed(struct replica *replica, const struct client *client)
{
    for (size_t i = 0; i < ASKS_MAX; i++) {
        if (replica->member_requests->ask[i].client == client) {
            replica->member_requests->ask[i].client = NULL;
        }
    }
}

void member_requests_turn(struct replica *replica)
{
    for (size_t i = 0; i < ASKS_MAX; i++) {
        struct ask *ask = &replica->member_requests->ask[i];
        if (ask->number != 0 && replica->now_ms >= ask->until_ms) {
            answer_ask(replica, ask, ERR_TIMEOUT);
        }
    }
}
