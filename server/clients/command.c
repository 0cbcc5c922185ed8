/* SPDX-License-Identifier: Apache-2.0
 *
 * Turns the requests of clients into proposals (proposal.h), and matches applied commands to their proposals.
 *
 * Invariant: a proposal counts against its client (client_add_pending) until its outcome is reported.
 */
#include "server/clients/command.h"
#include "server/clients/writer.h"

#include <stdio.h>

#include "common/check.h"
#include "common/version.h"
#include "server/base/state.h"
#include "server/clients/admission.h"
#include "server/clients/client.h"
#include "server/clients/forward.h"
#include "server/clients/proposal.h"
#include "server/clients/session.h"
#include "server/clients/session_open.h"

/* ---- proposing ---- */

static enum err propose(struct replica *replica, struct proposal *proposal, Wire__Command *command)
{
    struct client *client = proposal->client;
    proposal->bytes = (struct buffer){.max = COMMAND_BYTES_MAX};
    proposal->since_us = replica_clock_us(replica);
    proposal->operation = command->op->body_case;
    command->enforces_limits = replica->options.zookeeper.enforce_quota &&
                               tree_feature_level(replica->tree) >= FEATURE_ZOOKEEPER;
    enum err err = wire_pack(&command->base, &proposal->bytes);
    err = err == ERR_OK ? requests_check_command(replica, &proposal->bytes) : err;
    if (err == ERR_OK) {
        /* A reconnected client may resend a command while its old connection is still open. */
        const struct proposal *first = proposals_find(replica->proposals, &proposal->key);
        struct client *holder = first != NULL ? first->client : NULL;
        size_t pending_bytes = first != NULL ? first->bytes.len : 0;
        size_t len = proposal->bytes.len;
        err = proposals_add(replica->proposals, proposal);
        if (err == ERR_OK) {
            forward_soon(replica);
            client_add_pending(client, len);
            client_remove_pending(replica, holder, pending_bytes);
        }
    }
    buffer_done(&proposal->bytes);
    return err == ERR_TOO_BIG ? ERR_FILE_TOO_BIG : err;
}

enum err command_change(struct replica *replica, struct client *client, const struct change *change)
{
    struct proposal proposal = {
        .key = {.kind = PROPOSAL_COMMAND, .a = client->session, .b = change->sequence},
        .client = client,
        .call = change->call,
        .tell_me = change->tell_me,
    };
    char writer[WRITER_BYTES_MAX];
    Wire__Identity identity = *change->identity;
    Wire__Command command = WIRE__COMMAND__INIT;
    identity.key = client->origin.key;
    identity.writer = writer_of(replica, client, change, writer);
    command.session = client->session;
    command.epoch = client->epoch;
    command.sequence = change->sequence;
    command.answered_below = change->answered_below;
    command.identity = &identity;
    command.op = change->op;
    enum err err = change->is_checked ? ERR_OK : requests_check_op(replica, change->op);
    return err == ERR_OK ? propose(replica, &proposal, &command) : err;
}

enum err command_open(struct replica *replica, struct client *client,
                      const ProtobufCBinaryData *nonce, Wire__Op *op)
{
    struct proposal proposal = {
        .client = client,
        .key = {.kind = PROPOSAL_OPEN, .a = get_be64(nonce->data), .b = get_be64(nonce->data + 8)}};
    Wire__Command command = WIRE__COMMAND__INIT;
    command.op = op;
    client->opening = true;
    return propose(replica, &proposal, &command);
}

static enum err propose_end(struct replica *replica, struct proposal *proposal)
{
    Wire__SessionCloseOp close = WIRE__SESSION_CLOSE_OP__INIT;
    close.session = proposal->key.a;
    close.epoch = proposal->key.b;
    Wire__Op op = WIRE__OP__INIT;
    op.body_case = WIRE__OP__BODY_SESSION_CLOSE;
    op.session_close = &close;
    Wire__Command command = WIRE__COMMAND__INIT;
    command.op = &op;
    return propose(replica, proposal, &command);
}

enum err command_close(struct replica *replica, struct client *client, uint64_t call)
{
    struct proposal proposal = {
        .key = {.kind = PROPOSAL_CLOSE, .a = client->session, .b = client->epoch},
        .client = client,
        .call = call,
    };
    return propose_end(replica, &proposal);
}

enum err command_kill(struct replica *replica, struct client *client, uint64_t call,
                      uint64_t session, uint64_t epoch)
{
    struct proposal proposal = {
        .key = {.kind = PROPOSAL_KILL, .a = session, .b = epoch},
        .client = client,
        .call = call,
        .tell_me = true,
    };
    return proposals_find(replica->proposals, &proposal.key) != NULL
               ? ERR_BUSY
               : propose_end(replica, &proposal);
}

/* ---- outcomes ---- */

static struct proposal_key key_of(const struct tree_result *result)
{
    if (result->session_close) {
        return (struct proposal_key){
            .kind = PROPOSAL_CLOSE, .a = result->session, .b = result->epoch};
    }
    if (result->session_open) {
        return (struct proposal_key){
            .kind = PROPOSAL_OPEN, .a = get_be64(result->nonce), .b = get_be64(result->nonce + 8)};
    }
    return (struct proposal_key){
        .kind = PROPOSAL_COMMAND, .a = result->session, .b = result->sequence};
}

/* Records the latency of the command. */
static void count(struct replica *replica, const struct proposal *proposal,
                  const struct tree_result *result)
{
    struct stats *stats = &replica->stats;
    uint64_t us = replica_clock_us(replica) - proposal->since_us;
    CHECK(proposal->operation < STATS_OPERATIONS);
    histogram_add(&stats->operation[proposal->operation], us);
    if (us < STATS_SLOW_US) {
        return;
    }
    struct stats_slow *slow = &stats->slow[stats->slow_next++ % STATS_SLOW];
    uint64_t offered_us = proposal->sent_ms * 1000;
    offered_us = offered_us > proposal->since_us ? offered_us : proposal->since_us;
    uint64_t agreed_us = stats->apply_begin_us;
    *slow = (struct stats_slow){
        .at_ms = replica->now_ms,
        .us = us,
        .offered_us = offered_us - proposal->since_us,
        .agreed_us = agreed_us > offered_us ? agreed_us - offered_us : 0,
        .ino = result->ino,
        .operation = proposal->operation,
    };
    (void)snprintf(slow->client, sizeof slow->client, "%s", proposal->client->origin.address);
}

/* Completes the proposal with this key, if a client of this replica has one. */
static void settle(struct replica *replica, const struct proposal_key *key,
                   const struct tree_result *result)
{
    struct proposal *proposal = proposals_find(replica->proposals, key);
    if (proposal == NULL) {
        return;
    }
    struct client *client = proposal->client;
    uint64_t call = proposal->call;
    bool tell_me = proposal->tell_me;
    size_t bytes = proposal->bytes.len;
    /* A resend from an old epoch may have the same sequence number. Only the client's own epoch counts. */
    if (key->kind == PROPOSAL_COMMAND && client->epoch != result->epoch) {
        return;
    }
    if (result->err == ERR_OUT_OF_ORDER) {
        return; /* The proposal is offered again, after the missing one. */
    }
    count(replica, proposal, result);
    proposals_remove(replica->proposals, proposal);
    if (key->kind == PROPOSAL_OPEN) {
        session_opened(replica, client, result);
    } else {
        client->protocol->applied(replica, client, call, result, tell_me);
    }
    if (key->kind == PROPOSAL_CLOSE) {
        client_end(replica, client, "session closed");
    }
    client_remove_pending(replica, client, bytes);
}

/* True if the entry closed only part of a session. A client that waits for the close is answered after the last
 * part. */
static bool is_part(struct replica *replica, const struct tree_result *result)
{
    struct tree_session ending;
    return result->session_close && result->err == ERR_OK &&
           tree_session_ending(replica->tree, &ending) && ending.id == result->session;
}

void commands_applied(struct replica *replica, const struct tree_result *result)
{
    struct proposal_key key = key_of(result);
    struct session *session =
        key.kind == PROPOSAL_COMMAND ? sessions_find(replica->sessions, result->session) : NULL;
    if (session != NULL) {
        session->changes++;
    }
    if (is_part(replica, result)) {
        return;
    }
    if (result->session_close) {
        struct proposal_key kill = {.kind = PROPOSAL_KILL, .a = key.a, .b = key.b};
        settle(replica, &kill, result);
    }
    settle(replica, &key, result);
    if (result->key_removed != 0) {
        clients_end_key(replica, result->key_removed);
    }
}
