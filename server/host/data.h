/* SPDX-License-Identifier: Apache-2.0
 *
 * Opens and closes the on-disk state of a replica as one unit: identity, log and store. Event loop thread only,
 * before consensus starts and after it ends. The offline commands use the helpers at the end.
 *
 * These files of the data directory do not always exist, or are only for display:
 *   - store.dropped: the replica has no tree, because it has made room for a snapshot;
 *   - store/damaged: from a failed checksum until the repair;
 *   - lineage: during a recovery, so that --take-over still works after an interruption;
 *   - hosts: the list of hosts.
 */
#pragma once

#include "server/host/config.h"
#include "server/host/identity.h"
#include "server/log/log.h"
#include "server/store/store.h"

struct newest_members;
struct tree;

struct data {
    const char *dir;
    struct replica_identity identity;
    struct log *log;
    struct log_state log_state;
    uint64_t intact_term; /* of the entry before the log, if it is the first after damage; else 0 */
    struct store *store;
    bool installing;  /* a snapshot was installed: the log must be adjusted to it */
    bool lacks_store; /* `store` is empty until a snapshot replaces it */
    bool is_damaged;  /* with lacks_store: the real store was not dropped, but cannot be used */
};

/* Opens everything, and installs a pending snapshot. The caller holds the directory's lock. A new directory gets an identity
 * with `incarnation`. The store thread calls `wake` to wake the event loop. On failure, `error` gets one sentence, and
 * the parts already opened stay open. */
enum err data_open(struct data *data, const struct config *config, uint64_t incarnation,
                   void (*wake)(void *arg), void *arg, struct buffer *error);
/* Repeats a data_open that has failed with ERR_NO_SPACE, until it has another result. */
enum err data_await_space(struct data *data, const struct config *config, uint64_t incarnation,
                          void (*wake)(void *arg), void *arg, struct buffer *error);
/* Adjusts the log to an installed snapshot, or to a store that holds its lost end. `index` and `term` are those of the
 * tree's last applied entry. */
enum err data_fit_log(struct data *data, uint64_t index, uint64_t term, struct buffer *error);
/* Records that the ensemble has formed: writes its first entry to the log, then the identity. */
enum err data_form(struct data *data, const struct replica_identity *identity,
                   struct buffer *error);
void data_close(struct data *data);
/* Gives up the store after data_close. A failure is logged, and leaves the store in use. */
void data_drop_store(const struct data *data);

/* ---- helpers for --check, --restore and --recover-alone ---- */

enum data_log_flag {
    DATA_LOG_READ_ONLY = 1,       /* recover in memory, and change no file */
    DATA_LOG_GIVE_UP_DAMAGED = 2, /* accept a damaged log (see struct log_options) */
    DATA_LOG_HAS_PEERS = 4,       /* see struct log_salvage */
};

/* The file operations for DATA_LOG_READ_ONLY. */
struct log_io data_read_only_io(void);
/* Opens DATA/log, as log_open does, and salvages it if it is damaged. `flags` is a set of enum data_log_flag. */
enum err data_open_log(const struct config *config, unsigned flags, struct log **out,
                       struct log_state *state, struct buffer *error);
/* For a read-only log that was given up at its first damage: extends it up to the first damage that the store does not
 * cover. Leaves the log as it is if the result would not match the store. */
void data_extend_log(struct data *data, const struct config *config);
/* Opens DATA/store with store_open. Sets options.dir itself. */
enum err data_open_store(const char *dir, struct store_options options, struct store **out,
                         struct buffer *error);
/* Appends an entry with these members to the log. */
enum err data_append_members(struct log *log, const struct raft_members *members, uint64_t index,
                             uint64_t term, int64_t time_ns);
/* Finds the newest member list in the open log. If the log has no member list, takes the list from the tree. */
enum err data_find_members(const struct data *data, struct tree *tree, struct newest_members *out);
/* Fails with ERR_CORRUPT if the ensemble has formed but the open log is empty. */
enum err data_check_log(const struct data *data, struct buffer *error);
/* Fails with ERR_CORRUPT if the open log has lost a vote on which another replica might rely. */
enum err data_check_vote(const struct data *data, struct buffer *error);
/* Returns ERR_CORRUPT, and explains that the log does not match a tree with this applied index. */
enum err data_explain_mismatch(const struct data *data, uint64_t applied, struct buffer *error);
/* Returns and explains the reason why tree_new has failed for the open store. */
enum err data_explain_no_tree(const struct data *data, struct buffer *error);

/* For work without an event loop: waits while the store is full. Returns false if the disk is full. */
bool data_await_store(struct store *store);
