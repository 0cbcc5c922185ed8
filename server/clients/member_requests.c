/* SPDX-License-Identifier: Apache-2.0
 *
 * Membership changes that clients of this replica request. Only the leader can make them, so this module forwards
 * each request to the leader and returns the reply to the client.
 */
#include "server/clients/member_requests.h"

#include "server/clients/audit_line.h"
#include "server/clients/client.h"
#include "server/ensemble/member_changes.h"

#define REPLY_MS 5000u /* timeout for the leader's reply */

/* ---- the audit log ---- */

static void describe(struct buffer *fields, const Wire__MembersChange *change)
{
    static const char *const actions[] = {
        [WIRE__MEMBERS_ACTION__MEMBERS_NONE] = "none",
        [WIRE__MEMBERS_ACTION__MEMBERS_ADD] = "add",
        [WIRE__MEMBERS_ACTION__MEMBERS_REMOVE] = "remove",
        [WIRE__MEMBERS_ACTION__MEMBERS_PROMOTE] = "promote",
        [WIRE__MEMBERS_ACTION__MEMBERS_DEMOTE] = "demote",
        [WIRE__MEMBERS_ACTION__MEMBERS_TRANSFER] = "transfer",
        [WIRE__MEMBERS_ACTION__MEMBERS_MOVE] = "move",
    };
    size_t action = change->action;

    audit_put_number(fields, actions[action < sizeof actions / sizeof actions[0] ? action : 0],
                     change->id);
    if (change->address.len != 0) {
        audit_put_text(fields, "address", change->address.data, change->address.len);
    }
}

static void log_request(struct replica *replica, struct member_request *request, enum err err)
{
    const struct client_origin *origin = &request->client->origin;
    const struct audit_line line = {.event = "members_change",
                                    .client = request->client,
                                    .uid = request->is_reconfig ? AUDIT_NO_USER : origin->uid,
                                    .err = err};
    /* quorumctl repeats its request until the change is complete. */
    struct buffer *text = err != ERR_MEMBERS_BUSY ? audit_line_begin(replica, &line) : NULL;

    if (text != NULL) {
        buffer_append(text, request->fields.data, request->fields.len);
        audit_line_end(replica, &line);
    }
    buffer_done(&request->fields);
}

/* ---- requests ---- */

static void finish(struct replica *replica, struct member_request *request, enum err err)
{
    request->number = 0;
    if (request->client != NULL) {
        log_request(replica, request, err);
        request->client->protocol->members_answered(replica, request->client, request->call, err);
    }
}

static struct member_request *find(struct replica *replica, uint64_t number)
{
    for (size_t i = 0; i < MEMBER_REQUESTS_MAX; i++) {
        if (replica->member_requests.slot[i].number == number) {
            return &replica->member_requests.slot[i];
        }
    }
    return NULL;
}

enum err member_requests_begin(struct replica *replica, struct client *client, uint64_t call,
                               Wire__MembersChange *change, Wire__Reconfig *reconfig)
{
    struct member_request *request = find(replica, /* a free slot */ 0);

    if (replica->leader == 0) {
        return ERR_NO_LEADER;
    }
    if (request == NULL) {
        return ERR_LIMIT;
    }
    *request = (struct member_request){.number = ++replica->member_requests.last_number,
                                       .client = client,
                                       .call = call,
                                       .is_reconfig = reconfig != NULL,
                                       .until_ms = replica->now_ms + REPLY_MS};
    for (size_t i = 0; i < (reconfig != NULL ? reconfig->n_changes : 1); i++) {
        describe(&request->fields, reconfig != NULL ? reconfig->changes[i] : change);
    }
    if (replica->role == RAFT_LEADER) {
        finish(replica, request, member_changes_execute(replica, change, reconfig));
        return ERR_OK;
    }
    Wire__MembersAsk *body = WIRE(MembersAsk, members_ask, .number = request->number,
                                  .change = change, .reconfig = reconfig);
    replica->env.peer_send(replica->env.context, replica->leader,
                           WIRE_TO_PEER(MEMBERS_ASK, .members_ask = body));
    return ERR_OK;
}

enum err member_requests_take(struct replica *replica, uint64_t from,
                              const Wire__MembersAsk *request)
{
    if ((request->change == NULL) == (request->reconfig == NULL)) {
        return ERR_MALFORMED;
    }
    enum err err = member_changes_execute(replica, request->change, request->reconfig);
    Wire__MembersTold *reply =
        WIRE(MembersTold, members_told, .number = request->number, .err = (int32_t)err);
    replica->env.peer_send(replica->env.context, from,
                           WIRE_TO_PEER(MEMBERS_TOLD, .members_told = reply));
    return ERR_OK;
}

void member_requests_answered(struct replica *replica, const Wire__MembersTold *reply)
{
    struct member_request *request = reply->number != 0 ? find(replica, reply->number) : NULL;

    if (request != NULL) {
        finish(replica, request, err_from_number(reply->err));
    }
}

void member_requests_client_closed(struct replica *replica, const struct client *client)
{
    for (size_t i = 0; i < MEMBER_REQUESTS_MAX; i++) {
        struct member_request *request = &replica->member_requests.slot[i];
        if (request->client != client) {
            continue;
        }
        if (request->number != 0) {
            log_request(replica, request, ERR_TIMEOUT);
        }
        request->client = NULL;
    }
}

void member_requests_iteration(struct replica *replica)
{
    for (size_t i = 0; i < MEMBER_REQUESTS_MAX; i++) {
        struct member_request *request = &replica->member_requests.slot[i];
        if (request->number != 0 && replica->now_ms >= request->until_ms) {
            finish(replica, request, ERR_TIMEOUT);
        }
    }
}
