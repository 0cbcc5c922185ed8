/* SPDX-License-Identifier: Apache-2.0
 *
 * The table of operations, and queries on it.
 */
#include "server/tree/ops/operation.h"
#include "server/tree/ops/exactly_once.h"
#include "server/tree/tree_space.h"

/* ---- small functions for the table ---- */

static bool always(const void *message)
{
    (void)message;
    return true;
}

static bool write_grows(const void *message)
{
    const Wire__WriteOp *op = message;

    return op->n_ranges != 0 || op->append.len != 0 || op->stage != 0 || op->from != NULL ||
           op->truncate_bytes != 0;
}

static bool stage_grows(const void *message)
{
    const Wire__StageOp *op = message;

    return !op->drop;
}

static bool xattr_grows(const void *message)
{
    const Wire__XattrOp *op = message;

    return !op->remove;
}

static bool rename_grows(const void *message)
{
    const Wire__RenameOp *op = message;

    return op->whiteout;
}

static const Wire__Address *create_name(const void *message)
{
    const Wire__CreateOp *op = message;

    return op->sequential ? NULL : op->at; /* a sequential name is not known yet */
}

static const Wire__Address *rename_name(const void *message)
{
    const Wire__RenameOp *op = message;

    return op->to;
}

static const Wire__Address *link_new_name(const void *message)
{
    const Wire__LinkOp *op = message;

    return op->to;
}

static enum err refuse(struct apply *apply, const void *message)
{
    const Wire__RefusedOp *op = message;

    (void)apply;
    return err_from_number(op->err);
}

/* ---- the table ---- */

static const struct operation operations[] = {
    {"create", &wire__create_op__descriptor, IN_SESSION, CHANGES_BELOW, create_is_valid,
     tree_create, always, create_name},
    {"write", &wire__write_op__descriptor, IN_SESSION, CHANGES, write_is_valid, tree_file_write,
     write_grows, NULL},
    {"setattr", &wire__setattr_op__descriptor, IN_SESSION, CHANGES, setattr_is_valid, tree_attr_set,
     NULL, NULL},
    {"remove", &wire__remove_op__descriptor, IN_SESSION, CHANGES_BELOW, remove_is_valid,
     tree_remove, NULL, NULL},
    {"rename", &wire__rename_op__descriptor, IN_SESSION, CHANGES_BELOW, rename_is_valid,
     tree_rename, rename_grows, rename_name},
    {"link", &wire__link_op__descriptor, IN_SESSION, CHANGES_BELOW, link_is_valid, tree_link,
     always, link_new_name},
    {"session_open", &wire__session_open_op__descriptor, NO_SESSION, ADDRESSES_NOTHING,
     session_open_is_valid, tree_session_open, NULL, NULL},
    {"session_attach", &wire__session_attach_op__descriptor, NO_SESSION, ADDRESSES_NOTHING,
     session_attach_is_valid, tree_session_attach, NULL, NULL},
    {"session_close", &wire__session_close_op__descriptor, NO_SESSION, ADDRESSES_NOTHING, NULL,
     tree_session_close, NULL, NULL},
    {"cancel", &wire__cancel_op__descriptor, IN_SESSION, ADDRESSES_NOTHING, NULL,
     tree_answer_cancel, NULL, NULL},
    {"feature_level", &wire__feature_level_op__descriptor, NO_SESSION, ADDRESSES_NOTHING,
     level_is_valid, tree_level_raise, NULL, NULL},
    {"stage", &wire__stage_op__descriptor, IN_SESSION, CHANGES, stage_is_valid, tree_stage,
     stage_grows, NULL},
    {"chunk", &wire__chunk_op__descriptor, IN_SESSION, CHANGES, chunk_is_valid, tree_stage_chunk,
     always, NULL},
    {"xattr", &wire__xattr_op__descriptor, IN_SESSION, CHANGES, xattr_is_valid, tree_xattr_set,
     xattr_grows, NULL},
    {"multi", &wire__multi_op__descriptor, IN_SESSION, ADDRESSES_NOTHING, multi_is_valid,
     tree_multi, NULL, NULL},
    {"check", &wire__check_op__descriptor, IN_SESSION, READS, condition_is_valid, tree_multi_check,
     NULL, NULL},
    {"lock", &wire__lock_op__descriptor, IN_SESSION, LOCKS, lock_is_valid, tree_lock, NULL, NULL},
    {"reap", &wire__reap_op__descriptor, NO_SESSION, ADDRESSES_NOTHING, reap_is_valid, tree_reap,
     NULL, NULL},
    {"quota", &wire__quota_op__descriptor, IN_SESSION, CHANGES_BELOW, quota_is_valid,
     tree_quota_set, NULL, NULL},
    {"history", &wire__history_op__descriptor, IN_SESSION, CHANGES_BELOW, history_is_valid,
     tree_history_set, NULL, NULL},
    {"expire", &wire__expire_op__descriptor, NO_SESSION, ADDRESSES_NOTHING, expire_is_valid,
     tree_expire, NULL, NULL},
    {"report", &wire__report_op__descriptor, IN_SESSION, READS, report_is_valid, tree_report,
     always, NULL},
    {"rollout", &wire__rollout_op__descriptor, IN_SESSION, CHANGES, rollout_is_valid, tree_rollout,
     rollout_grows, NULL},
    {"refused", &wire__refused_op__descriptor, IN_SESSION, ADDRESSES_NOTHING, NULL, refuse, NULL,
     NULL},
    {"zxid", &wire__zxid_op__descriptor, IN_SESSION, MANAGES, zxid_is_valid, tree_zxid_raise, NULL,
     NULL},
    {"stamp", &wire__stamp_op__descriptor, IN_SESSION, CHANGES, stamp_is_valid, tree_stamp, NULL,
     NULL},
    {"key", &wire__key_op__descriptor, IN_SESSION, MANAGES, key_is_valid, tree_key_change, always,
     NULL},
    {"config", &wire__config_op__descriptor, NO_SESSION, ADDRESSES_NOTHING, config_is_valid,
     tree_config_set, NULL, NULL},
};

/* ---- queries ---- */

static const struct operation *find(const ProtobufCMessageDescriptor *message)
{
    for (size_t i = 0; i < sizeof(operations) / sizeof(operations[0]); i++) {
        if (operations[i].message == message) {
            return &operations[i];
        }
    }
    return NULL;
}

const struct operation *operation_row(const ProtobufCMessage *message)
{
    const struct operation *row = find(message->descriptor);

    CHECK(row != NULL);
    return row;
}

bool operation_is_valid(const ProtobufCMessage *message)
{
    const struct operation *row = message != NULL ? operation_row(message) : NULL;

    return row != NULL && (row->is_valid == NULL || row->is_valid(message));
}

enum err operation_do(struct apply *apply, const ProtobufCMessage *message)
{
    const struct operation *row = operation_row(message);
    enum err err = scope_check_operation(apply->tree, apply->who.key, row->scope, message);

    return err != ERR_OK ? err : row->apply(apply, message);
}

/* All members of the unions in Op and Part are pointers to messages, so any member can be read in place of another. */
const ProtobufCMessage *message_of_op(const Wire__Op *op)
{
    return op->body_case != WIRE__OP__BODY__NOT_SET ? (const void *)op->create : NULL;
}

const ProtobufCMessage *message_of_part(const Wire__Part *part)
{
    return part->body_case != WIRE__PART__BODY__NOT_SET ? (const void *)part->create : NULL;
}

bool tree_op_has_session(const Wire__Op *op)
{
    const ProtobufCMessage *message = message_of_op(op);

    return message != NULL && operation_row(message)->session == IN_SESSION;
}

/* Returns part `i` of a transaction. Any other operation counts as its own part 0, and the changes of a StageOp follow
 * it. Returns NULL after the last part. */
static const ProtobufCMessage *step_at(const Wire__Op *op, size_t i)
{
    if (op->body_case == WIRE__OP__BODY_MULTI) {
        return i < op->multi->n_parts ? message_of_part(op->multi->parts[i]) : NULL;
    }
    if (op->body_case == WIRE__OP__BODY_STAGE && i != 0) {
        return i <= op->stage->n_changes ? message_of_part(op->stage->changes[i - 1]) : NULL;
    }
    return i == 0 ? message_of_op(op) : NULL;
}

static bool grows(const ProtobufCMessage *message)
{
    const struct operation *row = message != NULL ? operation_row(message) : NULL;

    return row != NULL && row->grows != NULL && row->grows(message);
}

bool tree_part_grows(const Wire__Part *part)
{
    return grows(message_of_part(part));
}

bool tree_op_grows(const Wire__Op *op)
{
    const ProtobufCMessage *message = NULL;

    for (size_t i = 0; (message = step_at(op, i)) != NULL; i++) {
        if (grows(message)) {
            return true;
        }
    }
    return false;
}

bool tree_op_makes_name(const Wire__Op *op, bool (*is_meant)(const Wire__Address *name))
{
    const ProtobufCMessage *message = NULL;

    for (size_t i = 0; (message = step_at(op, i)) != NULL; i++) {
        const struct operation *row = operation_row(message);
        const Wire__Address *name = row->new_name != NULL ? row->new_name(message) : NULL;
        if (name != NULL && is_meant(name)) {
            return true;
        }
    }
    return false;
}
