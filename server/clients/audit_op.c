/* SPDX-License-Identifier: Apache-2.0
 *
 * The events and fields of operations in the audit log. An operation may be malformed, because the tree checks it later.
 */
#include "server/clients/audit_op.h"

#include "server/clients/audit_line.h"
#include "server/tree/tree.h"

/* ---- steps ---- */

size_t audit_op_steps(const Wire__Op *op)
{
    if (op->body_case == WIRE__OP__BODY_MULTI) {
        return op->multi->n_parts;
    }
    return op->body_case == WIRE__OP__BODY_STAGE ? op->stage->n_changes : 1;
}

Wire__Op audit_op_step(const Wire__Op *op, size_t at)
{
    Wire__Op step = WIRE__OP__INIT;

    if (op->body_case != WIRE__OP__BODY_MULTI && op->body_case != WIRE__OP__BODY_STAGE) {
        return *op;
    }
    const Wire__Part *part =
        op->body_case == WIRE__OP__BODY_MULTI ? op->multi->parts[at] : op->stage->changes[at];
    const ProtobufCFieldDescriptor *field =
        protobuf_c_message_descriptor_get_field(&wire__op__descriptor, part->body_case);
    /* Part and Op give the same number to the messages that both have. `create` stands for any member of the union. */
    if (field != NULL && field->descriptor == part->create->base.descriptor) {
        step.body_case = (Wire__Op__BodyCase)part->body_case;
        step.create = part->create;
    }
    return step;
}

static bool sets_acl(const Wire__Op *op)
{
    return op->body_case == WIRE__OP__BODY_SETATTR && op->setattr->set_acl;
}

bool audit_op_is_always_logged(const Wire__Op *op)
{
    Wire__Op__BodyCase kind = op->body_case;

    for (size_t i = 0; i < audit_op_steps(op); i++) {
        const Wire__Op step = audit_op_step(op, i);
        if (sets_acl(&step)) {
            return true;
        }
    }
    return kind == WIRE__OP__BODY_KEY || kind == WIRE__OP__BODY_HISTORY ||
           kind == WIRE__OP__BODY_QUOTA || kind == WIRE__OP__BODY_ROLLOUT ||
           kind == WIRE__OP__BODY_ZXID;
}

/* ---- events ---- */

static const char *key_event(const Wire__KeyOp *key)
{
    if (key->remove) {
        return "key_rm";
    }
    if (key->replace) {
        return "key_replace";
    }
    return key->retire ? "key_retire" : "key_add";
}

static const char *history_event(const Wire__HistoryOp *history)
{
    static const char *const events[] = {
        [WIRE__HISTORY_ACTION__HISTORY_KEEP] = "history_keep",
        [WIRE__HISTORY_ACTION__HISTORY_NONE] = "history_none",
        [WIRE__HISTORY_ACTION__HISTORY_INHERIT] = "history_inherit",
        [WIRE__HISTORY_ACTION__HISTORY_FORGET] = "history_forget",
    };
    size_t action = history->action;

    return action < sizeof events / sizeof events[0] ? events[action] : "history";
}

static const char *rollout_event(const Wire__RolloutOp *rollout)
{
    if (rollout->forgets.len != 0) {
        return "rollout_forget";
    }
    if (rollout->aborts) {
        return "deploy_abort";
    }
    if (rollout->deployer.len != 0) {
        return "deploy";
    }
    if (rollout->lock_zxid == 0) {
        return "rollout";
    }
    return rollout->only.len != 0 ? "deploy_stage" : "deploy_end";
}

const char *audit_op_event(const Wire__Op *op)
{
    if (op->body_case == WIRE__OP__BODY_KEY) {
        return key_event(op->key);
    }
    if (op->body_case == WIRE__OP__BODY_HISTORY) {
        return history_event(op->history);
    }
    if (op->body_case == WIRE__OP__BODY_ROLLOUT) {
        return rollout_event(op->rollout);
    }
    if (op->body_case == WIRE__OP__BODY_SESSION_CLOSE) {
        return "session_kill";
    }
    if (sets_acl(op)) {
        return "acl";
    }
    return protobuf_c_message_descriptor_get_field(&wire__op__descriptor, op->body_case)->name;
}

/* ---- fields ---- */

/* Returns the field of this name if the operation has one, and it is an address that is set. */
static const Wire__Address *address_of(const Wire__Op *op, const char *name)
{
    const ProtobufCMessage *message = &op->create->base;
    const ProtobufCFieldDescriptor *field =
        protobuf_c_message_descriptor_get_field_by_name(message->descriptor, name);

    if (field == NULL || field->descriptor != &wire__address__descriptor) {
        return NULL;
    }
    return *(Wire__Address *const *)(const void *)((const uint8_t *)message + field->offset);
}

const struct buffer *audit_op_path(struct replica *replica, const Wire__Op *op, size_t which)
{
    const char *first = op->body_case == WIRE__OP__BODY_RENAME ? "from" : "at";
    const Wire__Address *at = address_of(op, which == 0 ? first : "to");

    if (op->body_case == WIRE__OP__BODY_LOCK && which == 0) {
        return audit_path_of(replica, &(struct tree_address){.ino = op->lock->ino});
    }
    if (at == NULL) {
        return NULL;
    }
    return audit_path_of(replica, &(struct tree_address){.path = at->path.data,
                                                         .path_len = at->path.len,
                                                         .ino = at->ino,
                                                         .name = at->name.data,
                                                         .name_len = at->name.len});
}

/* These two leave out a field that is not set. */
static void put_bytes(struct buffer *text, const char *name, ProtobufCBinaryData bytes)
{
    if (bytes.len != 0) {
        audit_put_text(text, name, bytes.data, bytes.len);
    }
}

static void put_number(struct buffer *text, const char *name, uint64_t number)
{
    if (number != 0) {
        audit_put_number(text, name, number);
    }
}

static void put_key(struct buffer *text, const Wire__KeyOp *key)
{
    audit_put_text(text, "name", key->name.data, key->name.len);
    put_bytes(text, "path", key->path);
    put_number(text, "admin", key->admin != 0);
    put_number(text, "read_only", key->read_only != 0);
    put_number(text, "no_root", key->no_root != 0);
}

static void put_quota(struct buffer *text, const Wire__QuotaOp *quota)
{
    if (quota->set_nodes) {
        audit_put_number(text, "nodes", quota->nodes_max);
    }
    if (quota->set_bytes) {
        audit_put_number(text, "bytes", quota->bytes_max);
    }
}

static void put_rollout(struct buffer *text, const Wire__RolloutOp *rollout)
{
    put_bytes(text, "only", rollout->only);
    put_bytes(text, "name", rollout->forgets);
    if (rollout->stage != NULL) {
        put_number(text, "stage", rollout->stage->number);
        put_number(text, "rollback_to", rollout->stage->rollback_zxid);
        put_number(text, "batch", rollout->stage->batch);
        put_number(text, "batch_number", rollout->stage->batch_number);
    }
    put_bytes(text, "stopped", rollout->stop_cause);
}

void audit_op_put(struct replica *replica, const Wire__Op *op, struct buffer *text)
{
    static const char *const names[] = {"path", "to"};

    for (size_t i = 0; i < 2; i++) {
        const struct buffer *path = audit_op_path(replica, op, i);
        if (path != NULL) {
            audit_put_text(text, names[i], path->data, path->len);
        }
    }
    if (op->body_case == WIRE__OP__BODY_KEY) {
        put_key(text, op->key);
    } else if (op->body_case == WIRE__OP__BODY_QUOTA) {
        put_quota(text, op->quota);
    } else if (op->body_case == WIRE__OP__BODY_ROLLOUT) {
        put_rollout(text, op->rollout);
    } else if (op->body_case == WIRE__OP__BODY_HISTORY) {
        put_number(text, "keep_ms", op->history->keep_ms);
        put_number(text, "bytes", op->history->bytes_max);
    } else if (op->body_case == WIRE__OP__BODY_SESSION_CLOSE) {
        audit_put_number(text, "session", op->session_close->session);
    }
}
