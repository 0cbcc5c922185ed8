/* SPDX-License-Identifier: Apache-2.0
 *
 * The operations that log commands can perform on the tree. The table in tree_operation.c has a row for each. Private
 * to server/tree.
 *
 * To add an operation, add:
 *   1. its message in common/wire.proto, in Op, and also in Part if transactions may contain it;
 *   2. its row in tree_operation.c;
 *   3. its functions in a file of their own, declared below;
 *   4. its test.
 */
#pragma once

#include "server/tree/tree_internal.h"

/* `message` is always of the type that the row names. */
typedef bool operation_check(const void *message);
/* Fills in apply->out. ERR_OK, or an error that has changed nothing. */
typedef enum err operation_apply(struct apply *apply, const void *message);

enum operation_session {
    IN_SESSION, /* commands have a session, a sequence number and an identity */
    NO_SESSION, /* commands have none of these; they come from the leader or manage a session */
};

/* How an operation uses the nodes that it addresses. The client's key must allow that use (tree_scope.c). */
enum operation_scope {
    ADDRESSES_NOTHING, /* addresses no node, or its parts are checked one by one */
    READS,
    LOCKS,
    CHANGES,
    /* Changes nodes, but not the key's own directory. The issuer of the key controls its name and quota. */
    CHANGES_BELOW,
    MANAGES, /* manages the ensemble, not nodes */
};

struct operation {
    const char *name; /* field name in Op and Part of wire.proto */
    const ProtobufCMessageDescriptor *message;
    uint32_t level; /* feature level that introduced it; for later fields see tree_level.c */
    enum operation_session session;
    enum operation_scope scope;
    operation_check *is_valid; /* all checks that do not need the tree */
    operation_apply *apply;
    operation_check *grows;                                /* true if it uses more space */
    const Wire__Address *(*new_name)(const void *message); /* the name it gives a node, or NULL */
};

/* The message in an operation, or in a part of a transaction; NULL: there is none. */
const ProtobufCMessage *message_of_op(const Wire__Op *op);
const ProtobufCMessage *message_of_part(const Wire__Part *part);
/* The table row of a message, which must be an operation. */
const struct operation *operation_row(const ProtobufCMessage *message);
enum err operation_do(struct apply *apply, const ProtobufCMessage *message);
/* True if the message passes the checks that do not need the tree. False for NULL. */
bool operation_is_valid(const ProtobufCMessage *message);
/* The feature level of a message type; FEATURE_BASE if the type is not an operation. */
uint32_t operation_level(const ProtobufCMessageDescriptor *message);

/* True if this feature level defines every field of a packed message (tree_level.c). */
bool message_is_known(const ProtobufCMessageDescriptor *type, const uint8_t *bytes, size_t len,
                      uint32_t level);

/* ---- tree_create.c, tree_dir.c ---- */

operation_check create_is_valid;
operation_apply tree_create;
operation_check remove_is_valid;
operation_apply tree_remove;

/* ---- tree_file.c, tree_stage.c, tree_attr.c, tree_xattr.c, tree_rename.c, tree_link.c ---- */

operation_check write_is_valid;
operation_apply tree_file_write;
operation_check stage_is_valid;
operation_apply tree_stage;
operation_check setattr_is_valid;
operation_apply tree_attr_set;
operation_check xattr_is_valid;
operation_apply tree_xattr_set;
operation_check rename_is_valid;
operation_apply tree_rename;
operation_check link_is_valid;
operation_apply tree_link;

/* ---- tree_stamp.c ---- */

operation_check stamp_is_valid;
operation_apply tree_stamp;

/* ---- tree_multi.c ---- */

operation_check multi_is_valid;
/* Before FEATURE_POSIX a transaction has at most MULTI_PARTS_MAX parts, and its writes cannot use staged data. */
bool multi_is_of_level(const Wire__MultiOp *op, uint32_t level);
operation_apply tree_multi;
operation_check condition_is_valid;
operation_apply tree_multi_check;

/* ---- tree_lock.c, tree_quota.c, tree_reap.c ---- */

operation_check lock_is_valid;
operation_apply tree_lock;
operation_check quota_is_valid;
operation_apply tree_quota_set;
operation_check reap_is_valid;
operation_apply tree_reap;

/* ---- tree_history.c, tree_expire.c ---- */

operation_check history_is_valid;
operation_apply tree_history_set;
operation_check expire_is_valid;
operation_apply tree_expire;

/* ---- tree_report.c, tree_pin.c ---- */

operation_check report_is_valid;
operation_apply tree_report;
operation_check rollout_is_valid;
operation_check rollout_grows;
operation_apply tree_rollout;

/* ---- tree_session.c, tree_answer.c ---- */

operation_check session_open_is_valid;
operation_apply tree_session_open;
operation_check session_attach_is_valid;
operation_apply tree_session_attach;
operation_apply tree_session_close;
operation_apply tree_answer_cancel;

/* ---- tree_client_key.c, tree_scope.c ---- */

operation_check key_is_valid;
operation_apply tree_key_change;
/* Checks that the key allows this use of the nodes that `message` addresses. ERR_KEY_REMOVED, ERR_KEY_READ_ONLY,
 * ERR_NOT_ADMIN, ERR_ACCESS, ERR_STALE. */
enum err scope_check_operation(struct tree *tree, uint64_t key, enum operation_scope what,
                               const ProtobufCMessage *message);

/* ---- tree_zxid.c, tree_config.c, tree_level.c ---- */

operation_check zxid_is_valid;
operation_apply tree_zxid_raise;
operation_check config_is_valid;
operation_apply tree_config_set;
operation_check level_is_valid;
operation_apply tree_level_raise;
