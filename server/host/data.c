/* SPDX-License-Identifier: Apache-2.0
 *
 * Opens the on-disk state of a replica, and writes the first entry of a new ensemble.
 *
 * Invariants:
 *   1. The identity says "formed" only when the log holds its entry 1.
 *   2. The log matches the tree before consensus starts, also after a snapshot was installed.
 */
#include "server/host/data.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/logging.h"
#include "server/host/data_inspect.h"
#include "server/host/identity.h"
#include "server/host/memory.h"
#include "server/store/snapshot.h"

#define CACHE_MEMORY_PART \
    8 /* use 1/8 of the memory: several replicas and their clients may share a machine */

/* ---- opening ---- */

static enum err open_log(struct data *data, struct buffer *error)
{
    char folder[CONFIG_PATH_BYTES + 8];
    struct log_options options = {
        .folder = folder, .io = &log_io_system, .segment_bytes = data->segment_bytes};
    enum err err = ERR_OK;

    (void)snprintf(folder, sizeof(folder), "%s/log", data->folder);
    err = log_open(&options, &data->log, &data->log_state, error);
    if (err != ERR_OK) {
        return err;
    }
    if (data->log_state.torn_bytes != 0) {
        log_warn("daemon", "torn_group_dropped",
                 "bytes=%" PRIu64 " last_index=%" PRIu64 " reason=\"the write was cut off\"",
                 data->log_state.torn_bytes, data->log_state.last_index);
    }
    if (data->identity.formed && data->log_state.last_index == 0) {
        (void)buffer_printf(error, "%s is empty, but the identity file says that it held data",
                            folder);
        return ERR_CORRUPT;
    }
    return ERR_OK;
}

static enum err open_store(struct data *data, uint64_t cache_bytes_max, void (*wake)(void *arg),
                           void *arg, struct buffer *error)
{
    char folder[CONFIG_PATH_BYTES + 8];
    struct store_options options = {.folder = folder,
                                    .row_cache_bytes = cache_bytes_max != 0
                                                           ? cache_bytes_max
                                                           : memory_limit("") / CACHE_MEMORY_PART,
                                    .wake = wake,
                                    .wake_arg = arg};

    (void)snprintf(folder, sizeof(folder), "%s/store", data->folder);
    return store_open(&options, &data->store, error);
}

enum err data_open(struct data *data, const struct config *config, uint64_t incarnation,
                   void (*wake)(void *arg), void *arg, struct buffer *error)
{
    enum err err = ERR_OK;

    *data = (struct data){.folder = config->data, .segment_bytes = config_segment_bytes(config)};
    err = identity_open(data->folder, config->id, incarnation, &data->identity, error);
    if (err == ERR_OK) {
        err = identity_refuse_diverged(data->folder, error);
    }
    if (err == ERR_OK) {
        err = snapshot_install(data->folder, &data->installing, error);
    }
    if (err == ERR_OK) {
        err = open_log(data, error);
    }
    if (err == ERR_OK) {
        err = open_store(data, config->cache_bytes_max, wake, arg, error);
    }
    if (err == ERR_OK) {
        const struct kv rows = store_kv(data->store);
        err = data_inspect_vote(data->folder, &data->identity, &rows, data->log, &data->log_state,
                                error);
    }
    return err;
}

/* Resets the log to start after a snapshot. Its old entries are in the snapshot, or conflict with it and were never
 * committed. Returns ERR_CORRUPT if the log starts after the snapshot's last entry, because such a log has acknowledged
 * entries that the snapshot lacks. snapshots_compactable prevents this case. */
static enum err restart_log(struct data *data, uint64_t index, uint64_t term)
{
    struct log_state *state = &data->log_state;
    enum err err = index >= state->first_index ? log_reset(data->log, index, term) : ERR_CORRUPT;

    if (err == ERR_OK) {
        state->first_index = index + 1;
        state->last_index = index;
        state->last_term = term;
        state->before_term = term;
        state->last_time_ns = 0;
    }
    return err;
}

/* Keeps the log if it holds the last entry of the installed snapshot; otherwise resets it to start there. The term and
 * the vote are always kept. An unreadable log is left as it is. */
enum err data_fit_log(struct data *data, uint64_t index, uint64_t term, struct buffer *error)
{
    uint64_t term_in_log = 0;
    enum err err = ERR_OK;

    if (!data->installing) {
        return ERR_OK;
    }
    err = log_term(data->log, index, &term_in_log);
    if (err == ERR_NO_NODE || (err == ERR_OK && term_in_log != term)) {
        err = restart_log(data, index, term);
    }
    if (err == ERR_OK) {
        err = snapshot_install_end(data->folder);
    }
    if (err != ERR_OK) {
        (void)buffer_printf(error,
                            "cannot fit the log in %s, from entry %" PRIu64
                            " on, to the snapshot of entry %" PRIu64 ": %s",
                            data->folder, data->log_state.first_index, index, err_text(err));
        return err;
    }
    log_info("daemon", "snapshot_installed", "index=%" PRIu64 " term=%" PRIu64 " log_from=%" PRIu64,
             index, term, data->log_state.first_index);
    return ERR_OK;
}

void data_close(struct data *data)
{
    store_close(data->store);
    log_close(data->log);
}

/* ---- forming ---- */

/* Writes entry 1 to the log, replacing any left by an interrupted attempt to form. */
static enum err log_found(struct data *data, const struct replica_identity *identity)
{
    struct buffer members = {0};
    struct raft_entry *entry = NULL;
    enum err err = raft_members_encode(&identity->founders, &members);

    if (err == ERR_OK && data->log_state.last_index != 0) {
        err = log_truncate(data->log, data->log_state.first_index);
    }
    if (err == ERR_OK) {
        entry = raft_entry_new(RAFT_ENTRY_MEMBERS, members.data, members.len);
        err = entry != NULL ? ERR_OK : ERR_MEMORY;
    }
    if (err == ERR_OK) {
        entry->index = 1;
        entry->term = 1;
        entry->time_ns = identity->founded_ns;
        err = log_append(data->log, &entry, 1);
        raft_entry_unref(entry);
    }
    buffer_done(&members);
    return err;
}

enum err data_form(struct data *data, const struct replica_identity *identity, struct buffer *error)
{
    enum err err = log_found(data, identity);

    if (err != ERR_OK) {
        (void)buffer_printf(error, "cannot write the first entry: %s", err_text(err));
        return err;
    }
    err = identity_save(data->folder, identity, error);
    if (err != ERR_OK) {
        return err;
    }
    data->identity = *identity;
    data->log_state = (struct log_state){
        .term = data->log_state.term,
        .vote = data->log_state.vote,
        .first_index = 1,
        .last_index = 1,
        .last_term = 1,
        .last_time_ns = identity->founded_ns,
    };
    return ERR_OK;
}
