/* SPDX-License-Identifier: Apache-2.0
 *
 * The data directory of a replica: its lock and its identity file.
 *
 *     DATA/lock        held with flock by the running replica
 *     DATA/identity    struct replica_identity, with a checksum
 *     DATA/diverged    exists if the tree differs from the majority's; says since when
 *     DATA/log/        server/log
 *     DATA/store/      server/store
 *
 * The identity file is replaced atomically and durably: a temporary file is synced and renamed, and then the directory is
 * synced. A directory with a log or a store but without an identity is refused. The replica might have voted under its old
 * identity, and it must not forget that vote. Any thread.
 */
#pragma once

#include <stdint.h>

#include "server/base/env.h"
#include "server/host/explain.h"

#define LOCK_BYTES 160u /* maximum size of the lock file: a pid and the ports */

#define DATA_PATH_BYTES 600u

struct data_path {
    char text[DATA_PATH_BYTES];
};

/* The path DATA/name. */
struct data_path data_path(const char *data, const char *name);
/* True if DATA/name exists. */
bool data_has(const char *data, const char *name);

/* Creates the data directory (mode 0700, without its parents) and DATA/log if they are missing. Then takes the lock and
 * checks that the directory is writable. The caller keeps *out_lock_fd open for the life of the process. Fails with
 * ERR_BUSY if another replica uses the directory, with ERR_NO_NODE if the directory, its log or its store is a link to
 * nothing, or with an I/O error such as ERR_IO or ERR_NO_SPACE. On failure, `error` gets one sentence with the path. */
enum err identity_lock(const char *data, int *out_lock_fd, struct buffer *error);

/* Records the replica's TCP ports in the lock file, for identity_inspect. */
void identity_note_ports(int lock_fd, const uint16_t *ports, size_t count);

/* The state of a data directory, as identity_inspect finds it. */
struct identity_found {
    bool is_used; /* a replica is running on the directory */
    bool has_identity;
    uint64_t pid;           /* pid of the running replica; 0: not recorded */
    char ports[LOCK_BYTES]; /* " 2181 2888 "; "": not recorded */
    struct replica_identity identity;
};

/* Runs the same checks as identity_lock and identity_open, but changes nothing. A directory that is in use passes the
 * checks. */
enum err identity_inspect(const char *data, uint64_t id, struct identity_found *out,
                          struct buffer *error);

/* Reads DATA/identity. If the file does not exist, durably creates an identity with `id` and `incarnation`. The new
 * identity belongs to no ensemble yet. `incarnation` is a random number. Fails with ERR_CONFIG if the file has a
 * different id, or if an older release put the replica into a directory with a similar name. Fails with ERR_CORRUPT if the
 * file is damaged, or if a log or a store exists without the file. Can also fail with an I/O error. */
enum err identity_open(const char *data, uint64_t id, uint64_t incarnation,
                       struct replica_identity *out, struct buffer *error);

/* Durably records that this replica's tree has diverged: at log entry `index`, a majority of the voters had a different
 * tree. */
enum err identity_note_diverged(const char *data, uint64_t index, struct buffer *error);
/* Fails with ERR_CORRUPT and a sentence in `error` if a divergence was recorded. */
enum err identity_refuse_diverged(const char *data, struct buffer *error);
/* Removes the record of a divergence. */
enum err identity_clear_diverged(const char *data, struct buffer *error);

/* Replaces DATA/identity durably. */
enum err identity_save(const char *data, const struct replica_identity *identity,
                       struct buffer *error);

/* True if DATA/identity is damaged on the disk or in the page cache. Any thread may call this. */
bool identity_is_damaged(const char *data, uint64_t id);
