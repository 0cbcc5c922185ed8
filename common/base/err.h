/* SPDX-License-Identifier: Apache-2.0
 *
 * One list of all errors of quorumfs: number, name, errno and text.
 *
 * The numbers are sent over the wire and stored in saved answers, so they never change and are never reused. ERR_OK is
 * zero. Our programs pass the precise error among themselves; errno appears only in replies to FUSE.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* X(name, number, errno, text) */
#define ERR_TABLE(X)                                                                               \
    X(OK, 0, 0, "success")                                                                         \
    /* Machine and programs. */                                                                    \
    X(MEMORY, 1, ENOMEM, "out of memory")                                                          \
    X(IO, 2, EIO, "input/output error")                                                            \
    X(CORRUPT, 3, EIO, "the stored data is damaged")                                               \
    X(MALFORMED, 4, EIO, "malformed message")                                                      \
    X(TOO_BIG, 5, EMSGSIZE, "the size limit was exceeded")                                         \
    X(LIMIT, 6, EAGAIN, "too many requests are waiting: try again")                                \
    X(BUSY, 7, EBUSY, "in use by another process")                                                 \
    X(CONFIG, 8, EINVAL, "bad configuration")                                                      \
    X(UNSUPPORTED, 9, ENOTSUP, "not supported")                                                    \
    X(INVALID, 10, EINVAL, "invalid argument")                                                     \
    X(NO_SPACE, 11, ENOSPC, "no space left on the device")                                         \
    X(INTERNAL, 12, EIO, "internal error")                                                         \
    /* Network and ensemble. */                                                                    \
    X(CLOSED, 20, ENOTCONN, "the connection is closed")                                            \
    X(TIMEOUT, 21, ETIMEDOUT, "timed out; the outcome is unknown")                                 \
    X(NO_LEADER, 22, EROFS, "the ensemble has no leader; nothing was changed")                     \
    X(NOT_LEADER, 23, EROFS, "this replica is not the leader")                                     \
    X(STRANGER, 24, EPERM, "the other side does not belong to this ensemble")                      \
    X(PROTOCOL_VERSION, 25, EPROTO, "no common protocol version: upgrade the older side")          \
    X(CANCELED, 26, EINTR, "canceled")                                                             \
    X(NOT_READY, 27, EAGAIN, "the replica is not ready to serve")                                  \
    X(MEMBER_NONE, 28, ENOENT, "no such member")                                                   \
    X(MEMBER_USED, 29, EEXIST, "this member id was already used: choose a higher one")             \
    X(MEMBERS_BUSY, 30, EAGAIN, "another membership change is in progress: try again")             \
    X(LAST_VOTER, 31, EINVAL, "the last voter cannot be removed or demoted")                       \
    X(DISK_LOW, 32, ENOSPC, "the disks of the replicas are nearly full")                           \
    X(NO_QUORUM, 33, EAGAIN, "a majority of the new voters must be online")                        \
    X(OLD_REPLICAS, 34, ENOTSUP, "all replicas must be upgraded first")                            \
    X(ADDRESS_USED, 35, EADDRINUSE, "another member has this address")                             \
    X(MEMBER_FULL, 36, ENOSPC, "the disk of this member is nearly full: free space first")         \
    X(MEMBER_AWAY, 37, EAGAIN, "this member is unreachable or behind: see quorumctl status")       \
    X(NO_PEER_PORT, 39, EINVAL, "set peer_listen and key_file on the leader, and restart it")      \
    /* Sessions. */                                                                                \
    X(SESSION_EXPIRED, 40, EIO, "the session is unknown or has expired")                           \
    X(SESSION_MOVED, 41, EIO, "the session has moved to another connection")                       \
    X(BAD_PASSWORD, 42, EPERM, "wrong session password")                                           \
    X(ANSWER_LOST, 43, EIO, "the answer to this old request has been discarded")                   \
    /* Keys of clients. */                                                                         \
    X(KEY_REMOVED, 50, EACCES, "the key of this host was removed")                                 \
    X(KEY_NONE, 51, ENOENT, "no such key")                                                         \
    X(KEY_EXISTS, 52, EEXIST, "a key with this name already exists")                               \
    X(KEY_READ_ONLY, 53, EROFS, "the key of this host is read-only")                               \
    X(NOT_ADMIN, 54, EPERM, "needs root on the host of a replica, or a key with --admin")          \
    X(KEY_LIMITED, 55, EACCES, "ZooKeeper clients need a key without limits")                      \
    X(PLAIN, 56, EPERM,                                                                            \
      "not encrypted: other hosts need a key from 'quorumctl key add', "                           \
      "in -o key=FILE or --key FILE")                                                              \
    X(KEY_NOT_REPLACED, 57, EINVAL, "the key has no new secret: run quorumctl key replace first")  \
    /* Tree. */                                                                                    \
    X(NO_NODE, 60, ENOENT, "no such node")                                                         \
    X(EXISTS, 61, EEXIST, "the node exists")                                                       \
    X(NOT_DIR, 62, ENOTDIR, "not a directory")                                                     \
    X(IS_DIR, 63, EISDIR, "is a directory")                                                        \
    X(NOT_EMPTY, 64, ENOTEMPTY, "the directory is not empty")                                      \
    X(BAD_VERSION, 65, ESTALE, "the node has a different version")                                 \
    X(STALE, 66, ESTALE, "the node no longer exists")                                              \
    X(ACCESS, 67, EACCES, "permission denied")                                                     \
    X(PERM, 68, EPERM, "operation not permitted")                                                  \
    X(NAME_TOO_LONG, 69, ENAMETOOLONG, "name or path too long")                                    \
    X(BAD_NAME, 70, EINVAL, "not a valid name")                                                    \
    X(LOOP, 71, EINVAL, "a directory cannot move into itself")                                     \
    X(FILE_TOO_BIG, 72, EFBIG, "the file would be larger than file_bytes_max")                     \
    X(QUOTA, 73, EDQUOT, "quota exceeded")                                                         \
    X(CROSS_QUOTA, 74, EXDEV, "source and target are under different quotas")                      \
    X(EPHEMERAL_CHILDREN, 75, EPERM, "ephemeral nodes cannot have children")                       \
    X(XATTR_NONE, 76, ENODATA, "no such attribute")                                                \
    X(TOO_MANY_LINKS, 77, EMLINK, "too many entries or links")                                     \
    X(STAGE_LOST, 78, EIO, "parts of a large write are missing")                                   \
    X(XATTRS_FULL, 79, ENOSPC, "the extended attributes of the node are too large")                \
    X(ROLLED_BACK, 80, ECANCELED, "rolled back because another part of the transaction failed")    \
    X(NOT_TRIED, 81, ECANCELED, "skipped because an earlier part of the transaction failed")       \
    X(LOCKED, 82, EAGAIN, "locked by another owner")                                               \
    X(DEADLOCK, 83, EDEADLK, "waiting for this lock would cause a deadlock")                       \
    X(LOCKS_FULL, 84, ENOLCK, "the session has too many locks")                                    \
    X(EPHEMERALS_FULL, 85, ENOSPC, "the session has too many ephemeral nodes")                     \
    X(LOCK_LOST, 86, EIO, "the session was lost: another client may hold the lock")                \
    X(CROSS_EPHEMERAL, 87, EXDEV, "the move would change the session that owns the node")          \
    X(CROSS_HISTORY, 88, EXDEV, "source and target are under different history settings")          \
    X(HAS_HISTORY, 89, EBUSY, "a directory that has a history cannot be removed")                  \
    X(NO_HISTORY, 90, ENOENT, "the path has no history: start one with quorumctl history --keep")  \
    X(HISTORY_EXPIRED, 91, ENOENT, "the history does not reach back that far")                     \
    X(HISTORY_FUTURE, 92, ENOENT, "that point in time is in the future")                           \
    X(HISTORY_SMALL, 94, ENOSPC, "the history has no room for what this change would replace")     \
    X(ACCESS_NOW, 96, EACCES, "permission denied: a file that is now private still has this data") \
    X(PINNED, 97, EBUSY, "hosts are pinned here: end the pin first with quorumctl rollout all")    \
    X(SUPERSEDED, 99, ESTALE, "the path has changed again since that change")                      \
    X(ACL_INVALID, 100, EINVAL, "not a valid ACL")                                                 \
    X(OUT_OF_ORDER, 101, EAGAIN, "an earlier command of the session is missing")                   \
    X(NO_WATCHER, 102, ENOENT, "no such watch")                                                    \
    X(RECONFIG_DISABLED, 103, ENOTSUP, "reconfig is disabled: use quorumctl members")              \
    /* Limits, from ERR_QUOTAS_FULL on. A client that lacks these errors gets ERR_LIMIT. */        \
    X(QUOTAS_FULL, 120, EAGAIN, "1,024 directories have a quota already: remove one")              \
    X(HISTORIES_FULL, 121, EAGAIN, "1,024 directories have a history setting already")             \
    X(SUBTREE_FULL, 122, EAGAIN, "the directory contains more than 100,000 nodes")                 \
    X(KEYS_FULL, 123, EAGAIN, "the ensemble has 262,144 keys already: remove one")                 \
    X(MEMBERS_FULL, 124, EAGAIN, "the ensemble has 16 members already: remove one")                \
    X(PINS_FULL, 125, EAGAIN, "at most 32 pins fit in a history, and 128 in the tree")             \
    X(WATCHES_FULL, 126, EAGAIN, "the connection watches 64 paths already")                        \
    X(TRANSACTION_FULL, 127, EAGAIN, "too many changes for one transaction")                       \
    X(UPLOADS_FULL, 128, EAGAIN, "the session is uploading 128 MiB already: try again")            \
    X(PARTS_FULL, 129, EAGAIN, "the write has more than 1,024 parts")                              \
    X(IMPORTS_FULL, 130, EAGAIN, "imports have raised the zxids 256 times already")                \
    X(SNAPSHOT_FULL, 131, EAGAIN, "the store has more than 100,000 files")                         \
    X(DESCRIPTORS_FULL, 132, EAGAIN, "too many open files: raise ulimit -n or LimitNOFILE=")       \
    X(PROCESSES_FULL, 133, EAGAIN, "too many processes: raise ulimit -u or TasksMax=")             \
    X(OVERTAKEN, 134, EIO, "another host has changed the file since it was closed")

enum err {
#define ERR_ENUM(name, number, errno_value, text) ERR_##name = (number),
    ERR_TABLE(ERR_ENUM)
#undef ERR_ENUM
};

/* Returns the errno for `err`. Returns 0 for ERR_OK, and EIO for a number that is not in the table. */
int err_errno(enum err err);

/* err_name returns the short name of an error, such as "NO_NODE". err_text returns the message text. Both return static
 * strings. An unknown number yields "UNKNOWN". */
const char *err_name(enum err err);
const char *err_text(enum err err);

/* True for ERR_LIMIT, and for the errors that name a limit in its place. */
bool err_is_limit(enum err err);

/* The error for a number from the wire; ERR_INTERNAL if it is not in the table. */
enum err err_from_number(int number);

/* The numbers of all errors, in the order of the table. */
extern const uint8_t err_numbers[];
extern const size_t err_count;

/* Converts the errno of a system call, such as ENOSPC or ENOMEM. Returns ERR_IO if no other error fits. */
enum err err_from_errno(int errno_value);
