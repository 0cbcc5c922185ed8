/* SPDX-License-Identifier: Apache-2.0
 *
 * The operations that log commands can perform on the tree. The table in ops/operation.c has a row for each. Private
 * to server/tree. CONTRIBUTING.md lists the steps for a new operation.
 */
#pragma once

#include "server/tree/tree_internal.h"

/* `message` always has the type that the operation's row in the table names. */
typedef bool operation_check(const void *message);
/* Applies an operation and fills in apply->out. A failed operation changes nothing. The top of tree_apply.c lists the
 * exceptions. */
typedef enum err operation_apply(struct apply *apply, const void *message);

enum operation_session {
    IN_SESSION, /* commands have a session, a sequence number and an identity */
    NO_SESSION, /* commands come from the leader or manage a session; they lack all three */
};

/* How an operation uses the nodes that it addresses. The client's key must allow that use (nodes/scope.c). */
enum operation_scope {
    ADDRESSES_NOTHING, /* addresses no node, or its parts are checked one by one */
    READS,
    LOCKS,
    CHANGES,
    /* Changes nodes below the key's directory, but not that directory itself. Only the issuer of the key controls the
     * directory's name and quota. */
    CHANGES_BELOW,
    MANAGES, /* manages the ensemble, not nodes */
};

struct operation {
    const char *name; /* field name in Op and Part of wire.proto */
    const ProtobufCMessageDescriptor *message;
    enum operation_session session;
    enum operation_scope scope;
    operation_check *is_valid; /* runs the checks that do not need the tree; may be NULL */
    operation_apply *apply;
    operation_check *grows; /* true if the operation might use more space; NULL means never */
    /* returns the name that the operation creates, or NULL */
    const Wire__Address *(*new_name)(const void *message);
    operation_check *writes_data; /* true if the node records the writer; NULL means never */
    bool is_in_history;           /* a history records the change and its writer */
};

/* Returns the message in an operation or in a part of a transaction, or NULL if there is none. */
const ProtobufCMessage *message_of_op(const Wire__Op *op);
const ProtobufCMessage *message_of_part(const Wire__Part *part);
/* The table row of a message, which must be an operation. */
const struct operation *operation_row(const ProtobufCMessage *message);
enum err operation_do(struct apply *apply, const ProtobufCMessage *message);
/* True if the message passes the checks that do not need the tree. False for NULL. */
bool operation_is_valid(const ProtobufCMessage *message);

/* True if this feature level defines every field of a packed message (ops/level.c). */
bool message_is_known(const ProtobufCMessageDescriptor *type, const uint8_t *bytes, size_t len,
                      uint32_t level);
/* False if an address in a packed message is malformed at this feature level, because its path is far too long. */
bool message_has_valid_paths(const ProtobufCMessageDescriptor *type, const uint8_t *bytes,
                             size_t len, uint32_t level);

/* ---- nodes: ops/create.c, update/dir.c, ops/file.c, update/upload.c, update/attr.c, nodes/xattr.c, ... ---- */

operation_check create_is_valid, remove_is_valid, write_is_valid, upload_is_valid, setattr_is_valid,
    stamp_is_valid, xattr_is_valid, rename_is_valid, link_is_valid;
operation_apply tree_create, tree_remove, tree_file_write, tree_upload, tree_attr_set, tree_stamp,
    tree_xattr_set, tree_rename, tree_link;

operation_check chunk_is_valid;
operation_apply tree_upload_chunk;

/* ---- ops/multi.c ---- */

operation_check multi_is_valid, condition_is_valid;
operation_apply tree_multi, tree_multi_check;
/* True if the feature level allows this transaction. Below FEATURE_POSIX a transaction has at most MULTI_PARTS_MAX
 * parts, and its writes cannot use uploaded data. */
bool multi_is_of_level(const Wire__MultiOp *op, uint32_t level);

/* ---- locks/lock.c, update/quota.c, update/reap.c ---- */

operation_check lock_is_valid, quota_is_valid, reap_is_valid;
operation_apply tree_lock, tree_quota_set, tree_reap;

/* ---- nodes/history.c, ops/history_expire.c, rollout/report.c, rollout/pin.c ---- */

operation_check history_is_valid, expire_is_valid, report_is_valid, rollout_is_valid, rollout_grows;
operation_apply tree_history_set, tree_expire, tree_report, tree_rollout;

/* ---- ops/session.c, ops/zookeeper.c, ops/level.c, nodes/client_key.c ---- */

operation_check session_open_is_valid, session_attach_is_valid, zxid_is_valid, config_is_valid,
    level_is_valid, key_is_valid;
operation_apply tree_session_open, tree_session_attach, tree_session_close, tree_zxid_raise,
    tree_config_set, tree_level_raise, tree_key_change;

/* ---- ops/scrub_mark.c ---- */

operation_apply tree_scrub_mark_set;
void scrub_mark_load(struct tree *tree);

/* ---- nodes/scope.c ---- */

/* Checks that the key allows this use of the nodes that `message` addresses. Key 0 means no key. Fails with
 * ERR_KEY_REMOVED, ERR_KEY_READ_ONLY, ERR_NOT_ADMIN, ERR_ACCESS or ERR_STALE. */
enum err scope_check_operation(struct tree *tree, uint64_t key, enum operation_scope what,
                               const ProtobufCMessage *message);
