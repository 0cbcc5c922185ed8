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
#include <poll.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/logging.h"
#include "common/host/memory_limit.h"
#include "common/host/systemd.h"
#include "server/base/newest_members.h"
#include "server/checkpoints/inspect.h"
#include "server/host/reexec.h"
#include "server/store/snapshot.h"
#include "server/tree/tree.h"

/* The cache gets an eighth of the memory, because several replicas and their clients may share a machine. */
#define CACHE_MEMORY_PART 8

/* ---- checks ---- */

static enum err read_log(void *context, uint64_t index, size_t bytes_max, size_t count_max,
                         struct raft_entry **out, size_t *out_count)
{
    return log_read(context, index, bytes_max, count_max, out, out_count);
}

enum err data_find_members(const struct data *data, struct tree *tree, struct newest_members *out)
{
    return newest_members_find(tree, &data->identity.founders, data->log_state.last_index, read_log,
                               data->log, out);
}

enum err data_check_log(const struct data *data, struct buffer *error)
{
    if (data->identity.formed && data->log_state.last_index == 0) {
        return EXPLAIN(error, ERR_CORRUPT,
                       "%s/log is empty, but the identity file says that it held data", data->dir);
    }
    return ERR_OK;
}

enum err data_check_vote(const struct data *data, struct buffer *error)
{
    if (!data->log_state.vote_is_lost || !data->identity.formed) {
        return ERR_OK;
    }
    struct newest_members newest;
    const struct kv rows = store_kv(data->store);
    struct tree *tree = tree_new(&rows);
    enum err err = tree != NULL ? data_find_members(data, tree, &newest) : ERR_CORRUPT;

    tree_free(tree);
    if (data->lacks_store ||
        (err == ERR_OK && !newest_members_is_alone(&newest, &data->log_state, &data->identity))) {
        return EXPLAIN(
            error, ERR_CORRUPT,
            "%s/log/vote is missing or damaged: this replica has lost its vote; move the data "
            "directory away and start again, and the other replicas rebuild this one",
            data->dir);
    }
    return err;
}

enum err data_explain_mismatch(const struct data *data, uint64_t applied, struct buffer *error)
{
    return EXPLAIN(error, ERR_CORRUPT,
                   "log and tree in %s do not match: applied %" PRIu64 ", log from %" PRIu64
                   " to %" PRIu64,
                   data->dir, applied, data->log_state.first_index, data->log_state.last_index);
}

enum err data_explain_no_tree(const struct data *data, struct buffer *error)
{
    return EXPLAIN(
        error, ERR_CORRUPT,
        "%s/store is damaged; if no other replica has the data, restore a backup with --restore",
        data->dir);
}

/* ---- opening ---- */

static enum err read_applied(void *arg, struct tree *tree, const struct kv *kv)
{
    struct log_salvage *salvage = arg;

    (void)kv;
    salvage->index = tree_applied_index(tree);
    salvage->term = tree_applied_term(tree);
    return ERR_OK;
}

static struct log_salvage find_salvage(const struct config *config, bool has_peers)
{
    struct log_salvage salvage = {.has_peers = has_peers};

    if (data_has(config->data, "store")) {
        /* A store that cannot be read holds no entry. */
        (void)inspect_store(data_path(config->data, "store").text, read_applied, &salvage);
    }
    return salvage;
}

/* The result points to `dir`. */
static struct log_options options_for(const struct config *config, const struct data_path *dir,
                                      unsigned flags)
{
    static struct log_io read_only; /* outlives the log */

    read_only = data_read_only_io();
    return (struct log_options){
        .dir = dir->text,
        .io = (flags & DATA_LOG_READ_ONLY) != 0 ? &read_only : &log_io_system,
        .segment_bytes = config_segment_bytes(config),
        .give_up_damaged = (flags & DATA_LOG_GIVE_UP_DAMAGED) != 0,
    };
}

/* Opens the log as this salvage would leave it, but changes no file. Returns NULL on failure. */
static struct log *preview_log(const struct config *config, unsigned flags,
                               const struct log_salvage *salvage, struct log_state *out_state)
{
    const struct data_path dir = data_path(config->data, "log");
    struct log_options options = options_for(config, &dir, flags | DATA_LOG_READ_ONLY);
    struct log *log = NULL;

    options.salvage = salvage;
    return log_open(&options, &log, out_state, /* error */ NULL) == ERR_OK ? log : NULL;
}

/* Opens a damaged log. `error` has the description of the damage, and keeps it if that fails. */
static enum err salvage_log(const struct config *config, struct log_options options, bool has_peers,
                            struct log **out, struct log_state *state, struct buffer *error)
{
    const struct log_salvage salvage = find_salvage(config, has_peers);

    options.salvage = &salvage;
    if (log_open(&options, out, state, /* error */ NULL) != ERR_OK) {
        return ERR_CORRUPT;
    }
    const char *text = explanation(error, ERR_CORRUPT);
    log_warn("daemon", "log_damaged",
             "reason=\"%.*s\" first_index=%" PRIu64
             " action=\"goes on without the damaged entries; check the disk\"",
             (int)strcspn(text, ";"), text, state->first_index);
    buffer_clear(error);
    return ERR_OK;
}

enum err data_open_log(const struct config *config, unsigned flags, struct log **out,
                       struct log_state *state, struct buffer *error)
{
    const struct data_path dir = data_path(config->data, "log");
    const struct log_options options = options_for(config, &dir, flags);
    enum err err = log_open(&options, out, state, error);

    if (err == ERR_CORRUPT && !options.give_up_damaged) {
        return salvage_log(config, options, (flags & DATA_LOG_HAS_PEERS) != 0, out, state, error);
    }
    /* The message about a damaged log has its own advice, and a full disk needs only space. */
    if (err != ERR_OK && err != ERR_CORRUPT && err != ERR_NO_SPACE && err != ERR_MEMORY) {
        buffer_printf(error,
                      "; if you cannot repair that and a majority of the replicas works, move the "
                      "data directory away and start again, and the others rebuild this one");
    }
    return err;
}

void data_extend_log(struct data *data, const struct config *config)
{
    const struct log_salvage salvage = find_salvage(config, /* has_peers */ false);
    struct log_state state;
    struct log *log = preview_log(config, DATA_LOG_GIVE_UP_DAMAGED, &salvage, &state);
    uint64_t term = 0;

    if (log == NULL || log_term(log, salvage.index, &term) != ERR_OK || term != salvage.term) {
        log_close(log);
        return;
    }
    log_close(data->log);
    data->log = log;
    data->log_state = state;
}

enum err data_open_store(const char *dir, struct store_options options, struct store **out,
                         struct buffer *error)
{
    const struct data_path path = data_path(dir, "store");
    const struct data_path log = data_path(dir, "log");

    options.dir = path.text;
    options.log_dir = log.text;
    return store_open(&options, out, error);
}

static bool has_peers(const struct data *data, const struct config *config)
{
    return data->identity.formed && config->peer_listen.host[0] != '\0';
}

static enum err read_members(void *arg, struct tree *tree, const struct kv *kv)
{
    struct buffer bytes = {0};
    uint64_t index = 0;
    enum err err = tree_members_get(tree, &index, &bytes)
                       ? raft_members_decode(bytes.data, bytes.len, arg)
                       : ERR_OK;

    (void)kv;
    buffer_done(&bytes);
    return err;
}

/* Goes by the newest members in the intact end of a damaged log, else in the store, else by the founders. */
static bool has_other_voters(const struct data *data, const struct config *config)
{
    const struct log_salvage salvage = find_salvage(config, /* has_peers */ true);
    struct newest_members newest = {.members = data->identity.founders};
    struct log_state state;
    struct log *log = preview_log(config, /* flags */ 0, &salvage, &state);

    if (log == NULL) {
        return false;
    }
    if (data_has(data->dir, "store")) {
        (void)inspect_store(data_path(data->dir, "store").text, read_members, &newest.members);
    }
    enum err err = newest_members_find_in_log(MAX(salvage.index + 1, state.first_index),
                                              state.last_index, read_log, log, &newest);
    log_close(log);
    return err == ERR_OK && !newest_members_is_only_voter(&newest.members, &data->identity);
}

/* A salvaged log omits the first entry after the damage, because the term before that entry is unknown. Returns true
 * if a store that ends just before the entry would bring it back. */
static bool omits_intact_entry(const struct config *config, const struct log_state *state)
{
    if (state->first_index < 2) {
        return false;
    }
    const struct log_salvage salvage = {.index = state->first_index - 2,
                                        .term = state->before_term};
    struct log *log = preview_log(config, /* flags */ 0, &salvage, &(struct log_state){0});
    bool is_covered = log != NULL;

    log_close(log);
    return is_covered;
}

/* Gives up damaged entries that the store lacks only if another voter has acknowledged them too. */
static enum err open_usable_log(struct data *data, const struct config *config,
                                struct buffer *error)
{
    enum err err = data_open_log(config, /* flags */ 0, &data->log, &data->log_state, error);

    if (err != ERR_CORRUPT || !has_peers(data, config) || !has_other_voters(data, config)) {
        return err;
    }
    buffer_clear(error);
    err = data_open_log(config, DATA_LOG_HAS_PEERS, &data->log, &data->log_state, error);
    if (err == ERR_OK && omits_intact_entry(config, &data->log_state)) {
        data->intact_term = data->log_state.before_term;
    }
    return err;
}

_Noreturn static void give_up_store(void)
{
    log_error("daemon", "begins_anew", "reason=\"a row that is needed is damaged\"");
    reexec();
}

/* Fails with ERR_CORRUPT if the store lacks the rows for a start, or ends before the log begins. */
static enum err check_store(const struct data *data, struct buffer *error)
{
    const struct kv rows = store_kv(data->store);
    struct tree *tree = tree_new(&rows);

    if (tree == NULL) {
        return data_explain_no_tree(data, error);
    }
    uint64_t applied = tree_applied_index(tree);
    tree_free(tree);
    bool has_gap = data->log_state.first_index > applied + 1 && !data->lacks_store;
    return has_gap ? data_explain_mismatch(data, applied, error) : ERR_OK;
}

/* A store that cannot be used stays as it is, until a peer's snapshot replaces it. An empty one stands in meanwhile. */
static enum err open_usable_store(struct data *data, const struct config *config,
                                  struct store_options options, struct buffer *error)
{
    const struct data_path empty = data_path(data->dir, "store.empty");
    bool was_given_up = reexec_take_mark() && !data->installing;

    options.give_up = has_peers(data, config) ? give_up_store : NULL;
    enum err err =
        was_given_up ? ERR_CORRUPT : data_open_store(data->dir, options, &data->store, error);
    if (err == ERR_OK) {
        err = check_store(data, error);
    }
    if (err != ERR_CORRUPT || !has_peers(data, config)) {
        return err;
    }
    log_error("daemon", "store_unusable",
              "reason=\"%s\" action=\"waits for a snapshot from an intact member; if there is "
              "none, restore a backup\"",
              explanation(error, err));
    buffer_clear(error);
    (void)store_close(data->store);
    data->installing = false;
    data->lacks_store = true;
    data->is_damaged = true;
    options.dir = empty.text;
    return store_open(&options, &data->store, error);
}

enum err data_open(struct data *data, const struct config *config, uint64_t incarnation,
                   void (*wake)(void *arg), void *arg, struct buffer *error)
{
    const struct store_options options = {
        .replica_id = config->id,
        .row_cache_bytes = config->cache_bytes_max != 0 ? config->cache_bytes_max
                                                        : memory_limit("") / CACHE_MEMORY_PART,
        .wake = wake,
        .wake_arg = arg};

    *data = (struct data){.dir = config->data};
    enum err err = identity_open(data->dir, config->id, incarnation, &data->identity, error);
    if (err == ERR_OK) {
        err = identity_refuse_diverged(data->dir, error);
    }
    if (err == ERR_OK) {
        err = snapshot_install(data->dir, &data->installing, error);
    }
    if (err == ERR_OK) {
        data->lacks_store = snapshot_is_awaited(data->dir);
        err = open_usable_log(data, config, error);
    }
    if (err != ERR_OK) {
        return err;
    }
    if (data->log_state.torn_bytes != 0) {
        log_warn("daemon", "torn_group_dropped",
                 "bytes=%" PRIu64 " last_index=%" PRIu64 " reason=\"the write was cut off\"",
                 data->log_state.torn_bytes, data->log_state.last_index);
    }
    err = data_check_log(data, error);
    if (err == ERR_OK) {
        err = open_usable_store(data, config, options, error);
    }
    if (err != ERR_OK) {
        return err;
    }
    return data_check_vote(data, error);
}

enum err data_await_space(struct data *data, const struct config *config, uint64_t incarnation,
                          void (*wake)(void *arg), void *arg, struct buffer *error)
{
    enum err err = ERR_NO_SPACE;

    log_error("daemon", "disk_full", "reason=\"%s\" action=retry", explanation(error, err));
    while (err == ERR_NO_SPACE) {
        buffer_clear(error);
        data_close(data);
        systemd_notify("WATCHDOG=1"); /* A restart would not bring space. */
        (void)sleep(1);
        err = data_open(data, config, incarnation, wake, arg, error);
    }
    return err;
}

/* Resets the log so that it starts after a snapshot. This loses no committed entry, because each old entry either is
 * contained in the snapshot or conflicts with it.
 *
 * The exception is a log that starts with a gap after the snapshot. Such a log holds acknowledged entries that the
 * snapshot lacks. snapshots_compactable should prevent that case. If it occurs anyway, the function fails with
 * ERR_CORRUPT. */
static enum err restart_log(struct data *data, uint64_t index, uint64_t term)
{
    struct log_state *state = &data->log_state;
    enum err err =
        index + 1 >= state->first_index ? log_reset(data->log, index, term) : ERR_CORRUPT;

    if (err == ERR_OK) {
        state->first_index = index + 1;
        state->last_index = index;
        state->last_term = term;
        state->before_term = term;
        state->last_time_ns = 0;
    }
    return err;
}

/* Keeps the log if it holds the last entry of the installed snapshot. Otherwise resets the log so that it starts after
 * that entry. The term and the vote are always kept. If the log cannot be read, the function fails and leaves the log
 * as it is. */
enum err data_fit_log(struct data *data, uint64_t index, uint64_t term, struct buffer *error)
{
    uint64_t term_in_log = 0;

    if (!data->installing) {
        bool holds_lost_end =
            data->log_state.last_index < index && index <= data->log_state.lost_index;
        return holds_lost_end ? restart_log(data, index, term) : ERR_OK;
    }
    enum err err = log_term(data->log, index, &term_in_log);
    if (err == ERR_NO_NODE || (err == ERR_OK && term_in_log != term)) {
        err = restart_log(data, index, term);
    }
    if (err == ERR_OK) {
        err = snapshot_install_end(data->dir);
    }
    if (err != ERR_OK) {
        return EXPLAIN(error, err,
                       "cannot fit the log in %s, from entry %" PRIu64
                       " on, to the snapshot of entry %" PRIu64 ": %s",
                       data->dir, data->log_state.first_index, index, err_text(err));
    }
    log_info("daemon", "snapshot_installed", "index=%" PRIu64 " term=%" PRIu64 " log_from=%" PRIu64,
             index, term, data->log_state.first_index);
    return ERR_OK;
}

void data_close(struct data *data)
{
    if (store_close(data->store) != ERR_OK) {
        log_warn("store", "closed_on_full_disk",
                 "action=\"the next start applies the missing entries from the log\"");
    }
    log_close(data->log);
}

void data_drop_store(const struct data *data)
{
    enum err err = snapshot_drop_store(data->dir);

    if (err != ERR_OK) {
        log_warn("daemon", "store_not_dropped", "err=%s", err_name(err));
    }
}

/* ---- members ---- */

enum err data_append_members(struct log *log, const struct raft_members *members, uint64_t index,
                             uint64_t term, int64_t time_ns)
{
    AUTO(buffer_done) struct buffer bytes = {0};

    raft_members_encode(members, &bytes);
    struct raft_entry *entry = raft_entry_new(RAFT_ENTRY_MEMBERS, bytes.data, bytes.len);
    entry->index = index;
    entry->term = term;
    entry->time_ns = time_ns;
    enum err err = log_append(log, &entry, 1);
    raft_entry_unref(entry);
    return err;
}

enum err data_form(struct data *data, const struct replica_identity *identity, struct buffer *error)
{
    /* An interrupted attempt to form the ensemble may have left an entry in the log. */
    enum err err = data->log_state.last_index != 0
                       ? log_truncate(data->log, data->log_state.first_index)
                       : ERR_OK;

    if (err == ERR_OK) {
        err = data_append_members(data->log, &identity->founders, /* index */ 1, /* term */ 1,
                                  identity->founded_ns);
    }
    if (err != ERR_OK) {
        return EXPLAIN(error, err, "cannot write the first entry: %s", err_text(err));
    }
    err = identity_save(data->dir, identity, error);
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

/* ---- work without an event loop ---- */

bool data_await_store(struct store *store)
{
    struct disk_use use = {.is_blocked = false};

    store_poll(store, clock_monotonic_ms(), 0);
    while (store_is_full(store) && !use.is_blocked) {
        (void)poll(NULL, 0, 1);
        store_poll(store, clock_monotonic_ms(), 0);
        store_disk_use(store, &use);
    }
    return !use.is_blocked;
}
