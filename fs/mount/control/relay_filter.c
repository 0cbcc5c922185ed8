/* SPDX-License-Identifier: Apache-2.0
 *
 * Invariant: every message for the replica is built anew from the fields that are named here. So a field that the
 * protocol gains later cannot pass.
 */
#include "fs/mount/control/relay_filter.h"

#include "common/base/version.h"
#include "common/node/path.h"
#include "fs/client/link.h"

#define PERMISSION_BITS 0777u

/* One message on its way. */
struct passing {
    const struct relay_scope *scope;
    const Wire__Request *asked; /* NULL if the message is no request */
    struct buffer *to_replica;
    struct buffer *to_caller;
};

static enum err pass(const struct passing *passing, const Wire__ToReplica *message)
{
    return wire_frame(&message->base, NULL, 0, passing->to_replica);
}

/* Sends `request` with the numbers of the caller's request, and with the caller's identity. */
static enum err pass_request(const struct passing *passing, Wire__Request *request)
{
    request->call = passing->asked->call;
    request->sequence = passing->asked->sequence;
    request->answered_below = passing->asked->answered_below;
    request->zxid_seen = passing->asked->zxid_seen;
    request->identity = passing->scope->identity;
    request->program = wire_text("quorumctl");
    request->program_uid = passing->scope->identity->uid;
    return pass(passing, TO_REPLICA(REQUEST, request, request));
}

static bool is_inside(const struct passing *passing, const Wire__Address *at)
{
    const ProtobufCBinaryData top = passing->scope->top;

    return at != NULL && at->path.len != 0 &&
           path_check((const char *)at->path.data, at->path.len, NAME_BYTES_MAX) == ERR_OK &&
           path_is_within(at->path.data, at->path.len, top.data, top.len);
}

#define PATH_OF(at) AT_PATH((at)->path.data, (at)->path.len)

/* ---- changes ---- */

/* The replica gives the refusal. The session's sequence numbers then have no gap, and a resent change that has taken
 * effect already gets its saved answer. */
static enum err refuse_change(const struct passing *passing, enum err err)
{
    return pass_request(
        passing, REQUEST_OP(REFUSED, refused, WIRE(RefusedOp, refused_op, .err = (int32_t)err)));
}

static enum err pass_create(const struct passing *passing, const Wire__CreateOp *op)
{
    const struct relay_scope *scope = passing->scope;

    if (op->kind != WIRE__KIND__KIND_FILE && op->kind != WIRE__KIND__KIND_DIR) {
        return ERR_MALFORMED;
    }
    if (scope->is_read_only) {
        return refuse_change(passing, ERR_PERM);
    }
    /* The directory itself may have been moved away, and its parent is outside. */
    if (!is_inside(passing, op->at) || op->at->path.len == scope->top.len) {
        return refuse_change(passing, ERR_ACCESS);
    }
    return pass_request(passing, REQUEST_CREATE(PATH_OF(op->at), .kind = op->kind,
                                                .mode = op->mode & PERMISSION_BITS,
                                                .uid = scope->identity->uid,
                                                .gid = scope->identity->gid, .data = op->data,
                                                .ephemeral = op->ephemeral, .holder = op->holder));
}

/* A release needs no check, because it concerns only the caller's own session. */
static enum err pass_lock(const struct passing *passing, const Wire__LockOp *op)
{
    if (op->type != WIRE__LOCK_TYPE__LOCK_TYPE_NONE && op->ino != passing->scope->lockable_ino) {
        return refuse_change(passing, ERR_STALE); /* quorumctl then looks the node up again. */
    }
    return pass_request(passing, REQUEST_LOCK(op->ino, .space = op->space, .owner = op->owner,
                                              .type = op->type, .end = op->end, .wait = op->wait,
                                              .pid = op->pid));
}

static enum err pass_change(const struct passing *passing, const Wire__Op *op)
{
    if (op->body_case == WIRE__OP__BODY_CREATE) {
        return pass_create(passing, op->create);
    }
    if (op->body_case == WIRE__OP__BODY_LOCK) {
        return pass_lock(passing, op->lock);
    }
    if (op->body_case == WIRE__OP__BODY_REMOVE && op->remove->owned && op->remove->at != NULL) {
        return pass_request(passing, REQUEST_REMOVE(AT_INO(op->remove->at->ino), .owned = true));
    }
    if (op->body_case == WIRE__OP__BODY_CANCEL) {
        return pass_request(passing, REQUEST_CANCEL(op->cancel->sequence));
    }
    if (op->body_case == WIRE__OP__BODY_SESSION_CLOSE) {
        const Wire__SessionCloseOp *close = op->session_close;
        return pass_request(passing, REQUEST_SESSION_CLOSE(close->session, .epoch = close->epoch));
    }
    return ERR_MALFORMED;
}

/* ---- reads ---- */

static enum err pass_read(const struct passing *passing, const Wire__Request *asked)
{
    if (asked->body_case == WIRE__REQUEST__BODY_LOOKUP && is_inside(passing, asked->lookup->at)) {
        return pass_request(passing, REQUEST_LOOKUP(PATH_OF(asked->lookup->at)));
    }
    if (asked->body_case == WIRE__REQUEST__BODY_DATA && is_inside(passing, asked->data->at)) {
        return pass_request(passing,
                            REQUEST_DATA(PATH_OF(asked->data->at), .offset = asked->data->offset,
                                         .bytes_max = FILE_BYTES_MAX));
    }
    if (asked->body_case == WIRE__REQUEST__BODY_LOCK) {
        const Wire__LockRead *read = asked->lock;
        return pass_request(
            passing, REQUEST_LOCK_READ(read->ino, .space = read->space, .ticket = read->ticket));
    }
    const Wire__ToClient *refusal =
        WIRE(ToClient, to_client, .body_case = WIRE__TO_CLIENT__BODY_ANSWER,
             .answer = WIRE(Answer, answer, .call = asked->call, .err = ERR_ACCESS));
    return wire_frame(&refusal->base, NULL, 0, passing->to_caller);
}

/* ---- the session ---- */

static enum err pass_hello(const struct passing *passing, const Wire__ClientHello *hello)
{
    return pass(passing,
                TO_REPLICA(HELLO, hello,
                           WIRE(ClientHello, client_hello, .version = hello->version,
                                .program = wire_text("quorumctl"),
                                .release = wire_text(version_text), .faces = hello->faces,
                                .name_bytes_max = hello->name_bytes_max, .health = hello->health,
                                .host = wire_text(passing->scope->host), .errors = hello->errors)));
}

static enum err pass_open(const struct passing *passing, const Wire__OpenSession *open)
{
    return pass(passing, TO_REPLICA(OPEN, open,
                                    WIRE(OpenSession, open_session, .session = open->session,
                                         .password = open->password, .timeout_ms = open->timeout_ms,
                                         .nonce = open->nonce, .zxid_seen = open->zxid_seen,
                                         .marked_zxid = open->marked_zxid, .mark = open->mark)));
}

enum err relay_filter(const struct relay_scope *scope, const Wire__ToReplica *message,
                      struct buffer *to_replica, struct buffer *to_caller)
{
    struct passing passing = {.scope = scope, .to_replica = to_replica, .to_caller = to_caller};

    if (message->body_case == WIRE__TO_REPLICA__BODY_HELLO) {
        return pass_hello(&passing, message->hello);
    }
    if (message->body_case == WIRE__TO_REPLICA__BODY_OPEN) {
        return pass_open(&passing, message->open);
    }
    if (message->body_case == WIRE__TO_REPLICA__BODY_PING) {
        return pass(&passing,
                    TO_REPLICA(PING, ping, WIRE(Ping, ping, .ping = message->ping->ping)));
    }
    if (message->body_case != WIRE__TO_REPLICA__BODY_REQUEST) {
        return ERR_MALFORMED;
    }
    passing.asked = message->request;
    return passing.asked->body_case == WIRE__REQUEST__BODY_OP
               ? pass_change(&passing, passing.asked->op)
               : pass_read(&passing, passing.asked);
}
