/* SPDX-License-Identifier: Apache-2.0
 *
 * Builds the requests of client_call, with one macro for each kind. The first argument is the
 * target; the others set fields of the request's message in wire.proto:
 *
 *     client_call(client, REQUEST_LOOKUP(AT_NAME(directory, name, len)), &options, &err);
 *     client_call(client, REQUEST_REMOVE(AT_INO(ino), .owned = true), &options, &err);
 *
 * Each macro yields a pointer that is valid until the end of the enclosing block. Bytes are not copied.
 */
#pragma once

#include "common/wire/wire.h"

/* ---- Addresses of nodes ---- */

#define AT_INO(number) WIRE(Address, address, .ino = (number))
#define AT_NAME(directory, text, text_len) \
    WIRE(Address, address, .ino = (directory), .name = wire_bytes(text, text_len))
#define AT_PATH(text, text_len) WIRE(Address, address, .path = wire_bytes(text, text_len))
/* Addresses the node that had this path after the log entry `zxid_`. If `zxid_` is 0, addresses the node that has the
 * path now. */
#define AT_PAST(text, text_len, zxid_) \
    WIRE(Address, address, .path = wire_bytes(text, text_len), .zxid = (zxid_))

/* ---- Reads and other requests that change no node ---- */

#define REQUEST(kind, field, message) \
    WIRE(Request, request, .body_case = WIRE__REQUEST__BODY_##kind, .field = (message))

#define REQUEST_LOOKUP(at_) REQUEST(LOOKUP, lookup, WIRE(LookupRead, lookup_read, .at = (at_)))
#define REQUEST_XATTRS(at_) REQUEST(XATTRS, xattrs, WIRE(XattrsRead, xattrs_read, .at = (at_)))
#define REQUEST_STATFS(at_) REQUEST(STATFS, statfs, WIRE(StatfsRead, statfs_read, .at = (at_)))
#define REQUEST_MIRROR(at_) REQUEST(MIRROR, mirror, WIRE(MirrorRead, mirror_read, .at = (at_)))
#define REQUEST_DATA(...)   REQUEST(DATA, data, WIRE(DataRead, data_read, .at = __VA_ARGS__))
#define REQUEST_CHILDREN(...) \
    REQUEST(CHILDREN, children, WIRE(ChildrenRead, children_read, .at = __VA_ARGS__))
#define REQUEST_LOCK_READ(...) REQUEST(LOCK, lock, WIRE(LockRead, lock_read, .ino = __VA_ARGS__))
#define REQUEST_LOCKS(at_)     REQUEST(LOCKS, locks, WIRE(LocksRead, locks_read, .at = (at_)))
#define REQUEST_SLOW()         REQUEST(SLOW, slow, WIRE(SlowRead, slow_read, ))
#define REQUEST_SYNC()         REQUEST(SYNC, sync, WIRE(SyncRead, sync_read, ))
#define REQUEST_STATUS()       REQUEST(STATUS, status, WIRE(StatusRead, status_read, ))
#define REQUEST_MEMBERS()      REQUEST(MEMBERS, members, WIRE(MembersRead, members_read, ))
#define REQUEST_SESSIONS(after_) \
    REQUEST(SESSIONS, sessions, WIRE(SessionsRead, sessions_read, .after = (after_)))
#define REQUEST_SESSION_KILL(id) \
    REQUEST(SESSION_KILL, session_kill, WIRE(SessionKill, session_kill, .session = (id)))
#define REQUEST_HISTORY_READ(...) \
    REQUEST(HISTORY, history, WIRE(HistoryRead, history_read, .at = __VA_ARGS__))
#define REQUEST_LOG(...)                REQUEST(LOG, log, WIRE(LogRead, log_read, .at = __VA_ARGS__))
#define REQUEST_SAVE(...)               REQUEST(SAVE, save, WIRE(Save, save, .id = __VA_ARGS__))
#define REQUEST_MEMBERS_CHANGE(message) REQUEST(MEMBERS_CHANGE, members_change, message)

/* ---- Writes: entries of the log ---- */

#define REQUEST_OP(kind, field, message) \
    REQUEST(OP, op, WIRE(Op, op, .body_case = WIRE__OP__BODY_##kind, .field = (message)))

#define REQUEST_CREATE(...) REQUEST_OP(CREATE, create, WIRE(CreateOp, create_op, .at = __VA_ARGS__))
#define REQUEST_WRITE(...)  REQUEST_OP(WRITE, write, WIRE(WriteOp, write_op, .at = __VA_ARGS__))
#define REQUEST_UPLOAD(...) \
    REQUEST_OP(STAGE, stage, WIRE(UploadOp, upload_op, .upload = __VA_ARGS__))
#define REQUEST_SETATTR(...) \
    REQUEST_OP(SETATTR, setattr, WIRE(SetattrOp, setattr_op, .at = __VA_ARGS__))
#define REQUEST_XATTR(...) REQUEST_OP(XATTR, xattr, WIRE(XattrOp, xattr_op, .at = __VA_ARGS__))
#define REQUEST_QUOTA(...) REQUEST_OP(QUOTA, quota, WIRE(QuotaOp, quota_op, .at = __VA_ARGS__))
#define REQUEST_HISTORY(...) \
    REQUEST_OP(HISTORY, history, WIRE(HistoryOp, history_op, .at = __VA_ARGS__))
#define REQUEST_REMOVE(...) REQUEST_OP(REMOVE, remove, WIRE(RemoveOp, remove_op, .at = __VA_ARGS__))
#define REQUEST_RENAME(...) \
    REQUEST_OP(RENAME, rename, WIRE(RenameOp, rename_op, .from = __VA_ARGS__))
#define REQUEST_LINK(...) REQUEST_OP(LINK, link, WIRE(LinkOp, link_op, .at = __VA_ARGS__))
#define REQUEST_MULTI(parts_, count) \
    REQUEST_OP(MULTI, multi, WIRE(MultiOp, multi_op, .parts = (parts_), .n_parts = (count)))
#define REQUEST_LOCK(...)  REQUEST_OP(LOCK, lock, WIRE(LockOp, lock_op, .ino = __VA_ARGS__))
#define REQUEST_CANCEL(n)  REQUEST_OP(CANCEL, cancel, WIRE(CancelOp, cancel_op, .sequence = (n)))
#define REQUEST_ZXID(...)  REQUEST_OP(ZXID, zxid, WIRE(ZxidOp, zxid_op, .above = __VA_ARGS__))
#define REQUEST_STAMP(...) REQUEST_OP(STAMP, stamp, WIRE(StampOp, stamp_op, .at = __VA_ARGS__))
#define REQUEST_SESSION_CLOSE(...)           \
    REQUEST_OP(SESSION_CLOSE, session_close, \
               WIRE(SessionCloseOp, session_close_op, .session = __VA_ARGS__))
