/* SPDX-License-Identifier: Apache-2.0
 *
 * See relay_gate.h.
 *
 * Invariant: only a known good answer lets a read pass. The caller's hello chooses the error numbers that the replica uses,
 * so a refusal need not arrive as ERR_ACCESS.
 */
#include "fs/mount/control/relay_gate.h"

#include "common/base/check.h"
#include "fs/client/link.h"

#define CALL_HISTORY    RELAY_GATE_CALL_MIN
#define CALL_PERMISSION (RELAY_GATE_CALL_MIN + 1)

static enum err put_request(Wire__Request *request, struct buffer *out)
{
    return wire_frame(&TO_REPLICA(REQUEST, request, request)->base, NULL, 0, out);
}

static enum err ask(struct relay_gate *gate, const struct relay_scope *scope,
                    Wire__Request *question, struct buffer *to_replica)
{
    bool is_history = question->body_case == WIRE__REQUEST__BODY_HISTORY;

    question->call = is_history ? CALL_HISTORY : CALL_PERMISSION;
    question->zxid_seen = gate->zxid_seen;
    question->identity = scope->identity;
    gate->questions++;
    return put_request(question, to_replica);
}

/* The lookup of any name needs search permission. */
static enum err ask_search(struct relay_gate *gate, const struct relay_scope *scope,
                           ProtobufCBinaryData dir, uint64_t zxid, struct buffer *to_replica)
{
    struct buffer path = {0};
    enum err err =
        buffer_printf(&path, "%.*s/?", dir.len > 1 ? (int)dir.len : 0, (const char *)dir.data);

    if (err == ERR_OK) {
        err = ask(gate, scope, REQUEST_LOOKUP(AT_PAST(path.data, path.len, zxid)), to_replica);
    }
    buffer_done(&path);
    return err;
}

static enum err ask_all(struct relay_gate *gate, const struct relay_scope *scope,
                        Wire__Request__BodyCase kind, const Wire__Address *at,
                        struct buffer *to_replica)
{
    const ProtobufCBinaryData path = at->path;
    enum err err = ERR_OK;

    if (kind == WIRE__REQUEST__BODY_DATA) {
        err = ask_search(gate, scope, path, at->zxid, to_replica);
    } else if (kind == WIRE__REQUEST__BODY_XATTRS) {
        err = ask(gate, scope, REQUEST_DATA(AT_PAST(path.data, path.len, at->zxid), .bytes_max = 0),
                  to_replica);
    }
    if (err == ERR_OK && (at->zxid != 0 || kind == WIRE__REQUEST__BODY_LOG)) {
        err = ask(gate, scope, REQUEST_HISTORY_READ(AT_PATH(path.data, path.len)), to_replica);
    }
    return err;
}

static enum err take_history(struct relay_gate *gate, const struct relay_scope *scope,
                             const Wire__Answer *answer, struct buffer *to_replica)
{
    if (answer->history == NULL) {
        gate->refusal = answer->err != ERR_OK ? err_from_number(answer->err) : ERR_MALFORMED;
        return ERR_OK;
    }
    /* Both are ancestors of the path. The caller enters a history that begins further up at the relay's directory. */
    if (answer->history->path.len < scope->top.len) {
        return ask_search(gate, scope, scope->top, /* zxid */ 0, to_replica);
    }
    return ask(gate, scope, REQUEST_LOOKUP(AT_NAME(answer->history->ino, "?", 1)), to_replica);
}

bool relay_gate_is_busy(const struct relay_gate *gate)
{
    return gate->questions != 0;
}

enum err relay_gate_enter(struct relay_gate *gate, const struct relay_scope *scope,
                          Wire__Request *read, const Wire__Address *at, struct buffer *to_replica)
{
    CHECK(!relay_gate_is_busy(gate));
    *gate = (struct relay_gate){.call = read->call, .zxid_seen = read->zxid_seen};
    enum err err = ask_all(gate, scope, read->body_case, at, to_replica);
    if (err != ERR_OK) {
        return err;
    }
    return put_request(read, relay_gate_is_busy(gate) ? &gate->held : to_replica);
}

enum err relay_gate_take(struct relay_gate *gate, const struct relay_scope *scope,
                         const Wire__Answer *answer, const struct relay_outputs *out)
{
    enum err err = ERR_OK;

    if (!relay_gate_is_busy(gate)) {
        return ERR_MALFORMED;
    }
    gate->questions--;
    if (answer->call == CALL_HISTORY) {
        err = take_history(gate, scope, answer, out->to_replica);
    } else if (answer->err != ERR_OK && answer->err != ERR_NO_NODE && answer->err != ERR_NOT_DIR) {
        gate->refusal = err_from_number(answer->err);
    }
    if (err != ERR_OK || relay_gate_is_busy(gate)) {
        return err;
    }
    if (gate->refusal == ERR_OK) {
        err = buffer_append(out->to_replica, gate->held.data, gate->held.len);
    } else {
        err = relay_gate_refuse(gate->call, gate->refusal, out->to_caller);
    }
    buffer_done(&gate->held);
    return err;
}

enum err relay_gate_refuse(uint64_t call, enum err err, struct buffer *to_caller)
{
    const Wire__ToClient *refusal =
        WIRE(ToClient, to_client, .body_case = WIRE__TO_CLIENT__BODY_ANSWER,
             .answer = WIRE(Answer, answer, .call = call, .err = (int32_t)err));

    return wire_frame(&refusal->base, NULL, 0, to_caller);
}

void relay_gate_done(struct relay_gate *gate)
{
    buffer_done(&gate->held);
}
