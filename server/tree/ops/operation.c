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

    return op->n_ranges != 0 || op->append.len != 0 || op->upload != 0 || op->from != NULL ||
           op->truncate_bytes != 0;
}

static bool upload_grows(const void *message)
{
    const Wire__UploadOp *op = message;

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

static bool creates_file(const void *message)
{
    const Wire__CreateOp *op = message;

    return op->kind <= WIRE__KIND__KIND_FILE;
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
    {"create", &wire__create_op__descriptor, IN_SESSION, CHANGES_BELOW, .is_valid = create_is_valid,
     .apply = tree_create, .grows = always, .new_name = create_name, .writes_data = creates_file,
     .is_in_history = true},
    {"write", &wire__write_op__descriptor, IN_SESSION, CHANGES, .is_valid = write_is_valid,
     .apply = tree_file_write, .grows = write_grows, .writes_data = always, .is_in_history = true},
    {"setattr", &wire__setattr_op__descriptor, IN_SESSION, CHANGES, .is_valid = setattr_is_valid,
     .apply = tree_attr_set, .is_in_history = true},
    {"remove", &wire__remove_op__descriptor, IN_SESSION, CHANGES_BELOW, .is_valid = remove_is_valid,
     .apply = tree_remove, .is_in_history = true},
    {"rename", &wire__rename_op__descriptor, IN_SESSION, CHANGES_BELOW, .is_valid = rename_is_valid,
     .apply = tree_rename, .grows = rename_grows, .new_name = rename_name, .is_in_history = true},
    {"link", &wire__link_op__descriptor, IN_SESSION, CHANGES_BELOW, .is_valid = link_is_valid,
     .apply = tree_link, .grows = always, .new_name = link_new_name, .is_in_history = true},
    {"session_open", &wire__session_open_op__descriptor, NO_SESSION, ADDRESSES_NOTHING,
     .is_valid = session_open_is_valid, .apply = tree_session_open},
    {"session_attach", &wire__session_attach_op__descriptor, NO_SESSION, ADDRESSES_NOTHING,
     .is_valid = session_attach_is_valid, .apply = tree_session_attach},
    {"session_close", &wire__session_close_op__descriptor, NO_SESSION, ADDRESSES_NOTHING,
     .apply = tree_session_close},
    {"cancel", &wire__cancel_op__descriptor, IN_SESSION, ADDRESSES_NOTHING,
     .apply = tree_answer_cancel},
    {"feature_level", &wire__feature_level_op__descriptor, NO_SESSION, ADDRESSES_NOTHING,
     .is_valid = level_is_valid, .apply = tree_level_raise},
    {"stage", &wire__upload_op__descriptor, IN_SESSION, CHANGES, .is_valid = upload_is_valid,
     .apply = tree_upload, .grows = upload_grows},
    {"chunk", &wire__chunk_op__descriptor, IN_SESSION, CHANGES, .is_valid = chunk_is_valid,
     .apply = tree_upload_chunk, .grows = always},
    {"xattr", &wire__xattr_op__descriptor, IN_SESSION, CHANGES, .is_valid = xattr_is_valid,
     .apply = tree_xattr_set, .grows = xattr_grows, .is_in_history = true},
    {"multi", &wire__multi_op__descriptor, IN_SESSION, ADDRESSES_NOTHING,
     .is_valid = multi_is_valid, .apply = tree_multi, .writes_data = always, .is_in_history = true},
    {"check", &wire__check_op__descriptor, IN_SESSION, READS, .is_valid = condition_is_valid,
     .apply = tree_multi_check},
    {"lock", &wire__lock_op__descriptor, IN_SESSION, LOCKS, .is_valid = lock_is_valid,
     .apply = tree_lock},
    {"reap", &wire__reap_op__descriptor, NO_SESSION, ADDRESSES_NOTHING, .is_valid = reap_is_valid,
     .apply = tree_reap},
    {"quota", &wire__quota_op__descriptor, IN_SESSION, CHANGES_BELOW, .is_valid = quota_is_valid,
     .apply = tree_quota_set},
    {"history", &wire__history_op__descriptor, IN_SESSION, CHANGES_BELOW,
     .is_valid = history_is_valid, .apply = tree_history_set},
    {"expire", &wire__expire_op__descriptor, NO_SESSION, ADDRESSES_NOTHING,
     .is_valid = expire_is_valid, .apply = tree_expire},
    {"report", &wire__report_op__descriptor, IN_SESSION, READS, .is_valid = report_is_valid,
     .apply = tree_report, .grows = always},
    {"rollout", &wire__rollout_op__descriptor, IN_SESSION, CHANGES, .is_valid = rollout_is_valid,
     .apply = tree_rollout, .grows = rollout_grows},
    {"refused", &wire__refused_op__descriptor, IN_SESSION, ADDRESSES_NOTHING, .apply = refuse},
    {"zxid", &wire__zxid_op__descriptor, IN_SESSION, MANAGES, .is_valid = zxid_is_valid,
     .apply = tree_zxid_raise},
    {"stamp", &wire__stamp_op__descriptor, IN_SESSION, CHANGES, .is_valid = stamp_is_valid,
     .apply = tree_stamp, .is_in_history = true},
    {"key", &wire__key_op__descriptor, IN_SESSION, MANAGES, .is_valid = key_is_valid,
     .apply = tree_key_change, .grows = always},
    {"scrub", &wire__scrub_op__descriptor, NO_SESSION, ADDRESSES_NOTHING,
     .apply = tree_scrub_mark_set},
    {"config", &wire__config_op__descriptor, NO_SESSION, ADDRESSES_NOTHING,
     .is_valid = config_is_valid, .apply = tree_config_set},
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

bool tree_op_keeps_writer(const struct tree *tree, const Wire__Op *op)
{
    const ProtobufCMessage *message = message_of_op(op);

    if (message == NULL || tree->feature_level < FEATURE_WRITERS) {
        return false;
    }
    const struct operation *row = operation_row(message);
    return (row->writes_data != NULL && row->writes_data(message)) ||
           (row->is_in_history && tree_has_histories(tree));
}

/* Returns part `i` of a transaction. Any other operation counts as its own part 0, and the changes of an UploadOp follow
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
