/* SPDX-License-Identifier: Apache-2.0
 *
 * Turns one surviving replica into an ensemble of its own. Opens identity, log, tree and store as a start would.
 *
 * Invariants:
 *   1. Nothing is changed until all checks have passed.
 *   2. The log never gets the new members while the identity still names the old ensemble.
 */
#include "server/host/recover.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "common/clock.h"
#include "server/base/newest_members.h"
#include "server/host/identity.h"
#include "server/host/log_inspect.h"
#include "server/log/log.h"
#include "server/store/store.h"
#include "server/tree/tree.h"

#define PATH_BYTES (CONFIG_PATH_BYTES + 32u)

struct survivor {
    const struct config *config;
    int lock_fd;
    struct replica_identity identity;
    struct log *log;
    bool is_damaged; /* the log needs cut_log, which replaces the read-only `log` */
    struct log_state state;
    struct store *store;
    struct tree *tree;
    uint64_t applied_index;
    struct newest_members newest;
};

/* ---- opening ---- */

static void path_of(char to[PATH_BYTES], const struct survivor *survivor, const char *name)
{
    (void)snprintf(to, PATH_BYTES, "%s/%s", survivor->config->data, name);
}

static void on_wake(void *arg)
{
    (void)arg; /* called by the store thread; nothing polls here */
}

/* Must run before anything is opened, because opening creates missing files. */
static enum err check_folder(const struct survivor *survivor, struct buffer *error)
{
    char path[PATH_BYTES];

    path_of(path, survivor, "identity");
    if (access(path, F_OK) != 0) {
        (void)buffer_printf(error, "%s holds no replica", survivor->config->data);
        return ERR_INVALID;
    }
    path_of(path, survivor, "incoming.complete");
    if (access(path, F_OK) == 0) {
        (void)buffer_printf(error,
                            "a snapshot waits in %s: start this replica, stop it after it has "
                            "installed the snapshot, and try again",
                            survivor->config->data);
        return ERR_INVALID;
    }
    return ERR_OK;
}

static enum err open_identity(struct survivor *survivor, struct buffer *error)
{
    const struct config *config = survivor->config;
    enum err err = identity_open(config->data, config->id, 1 /* unused: the identity exists */,
                                 &survivor->identity, error);

    if (err == ERR_OK && !survivor->identity.formed) {
        (void)buffer_printf(error, "the replica in %s never belonged to an ensemble", config->data);
        return ERR_INVALID;
    }
    return err;
}

static enum err new_ensemble(struct survivor *survivor, struct buffer *error)
{
    struct replica_identity *identity = &survivor->identity;

    if (getrandom(identity->ensemble, ENSEMBLE_ID_BYTES, 0) != (ssize_t)ENSEMBLE_ID_BYTES) {
        (void)buffer_printf(error, "cannot get random bytes for the id of the ensemble");
        return ERR_IO;
    }
    return identity_save(survivor->config->data, identity, error);
}

static enum err open_log_files(struct survivor *survivor, bool give_up_damaged,
                               struct buffer *error)
{
    char folder[PATH_BYTES];
    struct log_options options = {.folder = folder,
                                  .io = &log_io_system,
                                  .segment_bytes = config_segment_bytes(survivor->config),
                                  .give_up_damaged = give_up_damaged};

    path_of(folder, survivor, "log");
    return log_open(&options, &survivor->log, &survivor->state, error);
}

/* Opens a damaged log read-only, as it will be after the cut, so that nothing is changed before all checks have
 * passed. */
static enum err open_log(struct survivor *survivor, bool yes, struct buffer *error)
{
    enum err err = open_log_files(survivor, /* give_up_damaged */ false, error);

    if (err != ERR_CORRUPT || !yes) {
        return err;
    }
    buffer_clear(error);
    survivor->is_damaged = true;
    return log_inspect_open(survivor->config, /* give_up_damaged */ true, &survivor->log,
                            &survivor->state, error);
}

static enum err open_tree(struct survivor *survivor, struct buffer *error)
{
    char folder[PATH_BYTES];
    struct store_options options = {.folder = folder, .wake = on_wake};
    enum err err = ERR_OK;
    struct kv kv;

    path_of(folder, survivor, "store");
    err = store_open(&options, &survivor->store, error);
    if (err != ERR_OK) {
        return err;
    }
    kv = store_kv(survivor->store);
    survivor->tree = tree_new(&kv);
    if (survivor->tree == NULL) {
        return ERR_MEMORY;
    }
    survivor->applied_index = tree_applied_index(survivor->tree);
    return ERR_OK;
}

/* A truncated log may end before the applied index of the intact tree. The log is then reset to start there. */
static enum err fit_cut_log(struct survivor *survivor)
{
    struct log_state *state = &survivor->state;
    uint64_t applied = survivor->applied_index;
    uint64_t term = tree_applied_term(survivor->tree);

    if (!state->gave_up || state->last_index >= applied) {
        return ERR_OK;
    }
    state->first_index = applied + 1;
    state->last_index = applied;
    state->last_term = term;
    state->before_term = term;
    return log_reset(survivor->log, applied, term);
}

/* Refuses a log that does not match the tree, as a start would. Even an ensemble of one could not run on such a log. */
static enum err check_fit(struct survivor *survivor, struct buffer *error)
{
    const struct log_state *state = &survivor->state;
    uint64_t applied = survivor->applied_index;
    uint64_t term = 0;

    if (state->last_index == 0 || state->first_index > applied + 1 || state->last_index < applied ||
        log_term(survivor->log, applied, &term) != ERR_OK ||
        term != tree_applied_term(survivor->tree)) {
        (void)buffer_printf(error,
                            "log and tree in %s do not match: applied %" PRIu64
                            ", log from %" PRIu64 " to %" PRIu64,
                            survivor->config->data, applied, state->first_index, state->last_index);
        return ERR_CORRUPT;
    }
    return ERR_OK;
}

static enum err open_all(struct survivor *survivor, bool yes, struct buffer *error)
{
    enum err err = check_folder(survivor, error);

    if (err != ERR_OK) {
        return err;
    }
    err = identity_lock(survivor->config->data, &survivor->lock_fd, error);
    if (err != ERR_OK) {
        return err;
    }
    err = open_identity(survivor, error);
    if (err != ERR_OK) {
        return err;
    }
    err = open_log(survivor, yes, error);
    if (err != ERR_OK) {
        return err;
    }
    err = open_tree(survivor, error);
    if (err != ERR_OK) {
        return err;
    }
    err = fit_cut_log(survivor);
    if (err != ERR_OK) {
        return err;
    }
    return check_fit(survivor, error);
}

static void close_all(struct survivor *survivor)
{
    tree_free(survivor->tree);
    store_close(survivor->store);
    log_close(survivor->log);
    if (survivor->lock_fd >= 0) {
        (void)close(survivor->lock_fd);
    }
}

/* ---- the old members ---- */

static enum err read_log(void *context, uint64_t index, size_t bytes_max, size_t count_max,
                         struct raft_entry **out, size_t *out_count)
{
    return log_read(context, index, bytes_max, count_max, out, out_count);
}

static enum err find_members(struct survivor *survivor, struct buffer *error)
{
    enum err err =
        newest_members_find(survivor->tree, &survivor->identity.founders,
                            survivor->state.last_index, read_log, survivor->log, &survivor->newest);

    if (err != ERR_OK) {
        (void)buffer_printf(error, "cannot read the members in %s: %s", survivor->config->data,
                            err_text(err));
    }
    return err;
}

/* This replica among the members. NULL: it was removed, or the member with its id had another data folder. */
static const struct raft_member *find_self(const struct survivor *survivor)
{
    const struct raft_member *self =
        raft_members_find(&survivor->newest.members, survivor->identity.id);

    return self != NULL && !self->leaving && self->incarnation == survivor->identity.incarnation
               ? self
               : NULL;
}

/* ---- the report ---- */

static void say_ensemble(struct buffer *text, const char *before, const struct survivor *survivor)
{
    (void)buffer_printf(text, "%s", before);
    for (size_t i = 0; i < ENSEMBLE_ID_BYTES; i++) {
        (void)buffer_printf(text, "%02x", survivor->identity.ensemble[i]);
    }
    (void)buffer_printf(text, "\n");
}

static void say_members(struct buffer *text, const struct survivor *survivor)
{
    for (size_t i = 0; i < survivor->newest.members.count; i++) {
        const struct raft_member *member = &survivor->newest.members.member[i];
        bool stays = member == find_self(survivor);
        (void)buffer_printf(text, "  member %-5" PRIu64 " %-8s %-7s %s\n", member->id,
                            member->voter ? "voter" : "learner", stays ? "stays" : "dropped",
                            member->address);
    }
}

static void describe_survivor(struct buffer *text, const struct survivor *survivor)
{
    (void)buffer_printf(text, "replica        %" PRIu64 ", data in %s\n", survivor->identity.id,
                        survivor->config->data);
    say_ensemble(text, "ensemble       ", survivor);
    (void)buffer_printf(text,
                        "applied index  %" PRIu64 "\n"
                        "last in log    %" PRIu64 ", term %" PRIu64 "\n"
                        "members        as of entry %" PRIu64 "\n",
                        survivor->applied_index, survivor->state.last_index,
                        survivor->state.last_term, survivor->newest.index);
    if (survivor->state.lost_index != 0) {
        (void)buffer_printf(
            text, "lost from log  all later entries, up to %" PRIu64 ", term %" PRIu64 "\n",
            survivor->state.lost_index, survivor->state.lost_term);
    }
    say_members(text, survivor);
}

static void describe_consequences(struct buffer *text, const struct survivor *survivor)
{
    const struct raft_member *self = find_self(survivor);

    if (self == NULL) {
        (void)buffer_printf(
            text, "This replica was removed from the ensemble: its log lacks all later changes.\n");
    } else if (!self->voter) {
        (void)buffer_printf(text,
                            "This replica was a learner: its log may lack committed entries.\n");
    }
    if (identity_is_diverged(survivor->config->data)) {
        (void)buffer_printf(text,
                            "The tree of this replica differed from that of the majority: choose "
                            "another one if you can.\n");
    }
    (void)buffer_printf(
        text,
        "All entries up to %" PRIu64
        " will count as committed; later entries of other members are lost.\n"
        "The other members will be refused: never start them again with their old data folders.\n",
        survivor->state.last_index);
}

/* ---- the recovery ---- */

/* The membership with this replica as the only voter. Used ids stay reserved. */
static struct raft_members alone(const struct survivor *survivor)
{
    const struct replica_identity *identity = &survivor->identity;
    const struct raft_member *known = find_self(survivor);
    struct raft_members members = {.last_id = survivor->newest.members.last_id, .count = 1};
    struct raft_member *self = &members.member[0];

    if (known == NULL) {
        known = raft_members_find(&survivor->config->members, identity->id);
    }
    *self = (struct raft_member){
        .id = identity->id, .incarnation = identity->incarnation, .voter = true};
    if (known != NULL) {
        memcpy(self->address, known->address, sizeof(self->address));
    }
    if (members.last_id < identity->id) {
        members.last_id = identity->id;
    }
    return members;
}

static int64_t latest(int64_t a, int64_t b)
{
    return a > b ? a : b;
}

static uint64_t highest(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static enum err append_members(struct survivor *survivor)
{
    const struct log_state *state = &survivor->state;
    const struct raft_members members = alone(survivor);
    uint64_t term = highest(highest(state->term, state->last_term), state->lost_term) + 1;
    struct buffer bytes = {0};
    struct raft_entry *entry = NULL;
    enum err err = raft_members_encode(&members, &bytes);

    if (err != ERR_OK) {
        goto out;
    }
    entry = raft_entry_new(RAFT_ENTRY_MEMBERS, bytes.data, bytes.len);
    if (entry == NULL) {
        err = ERR_MEMORY;
        goto out;
    }
    entry->index = state->last_index + 1;
    entry->term = term;
    entry->time_ns = latest(latest(state->last_time_ns, tree_applied_time_ns(survivor->tree)),
                            clock_realtime_ns());
    err = log_save_term(survivor->log, term, survivor->identity.id);
    if (err == ERR_OK) {
        err = log_append(survivor->log, &entry, 1);
    }
    raft_entry_unref(entry);
out:
    buffer_done(&bytes);
    return err;
}

/* Saves the new ensemble id and then truncates the damaged log. The old ensemble relies on the lost entries, so the
 * truncated log must never be used under its id. */
static enum err cut_log(struct survivor *survivor, struct buffer *error)
{
    enum err err = new_ensemble(survivor, error);

    log_close(survivor->log);
    survivor->log = NULL;
    if (err != ERR_OK) {
        return err;
    }
    err = open_log_files(survivor, /* give_up_damaged */ true, error);
    if (err != ERR_OK) {
        return err;
    }
    return fit_cut_log(survivor);
}

static enum err carry_out(struct survivor *survivor, struct buffer *text, struct buffer *error)
{
    enum err err = new_ensemble(survivor, error);

    if (err != ERR_OK) {
        return err;
    }
    err = append_members(survivor);
    if (err != ERR_OK) {
        (void)buffer_printf(error,
                            "cannot write the log in %s: %s; this replica has left its ensemble "
                            "but has not formed a new one: run the command again",
                            survivor->config->data, err_text(err));
        return err;
    }
    say_ensemble(text, "This replica is now the only member of the ensemble ", survivor);
    return identity_clear_diverged(survivor->config->data, error);
}

enum err recover_alone(const struct config *config, bool yes, enum recover_result *out,
                       struct buffer *text, struct buffer *error)
{
    struct survivor survivor = {.config = config, .lock_fd = -1};
    enum err err = open_all(&survivor, yes, error);
    bool is_alone = false;

    *out = RECOVER_NEEDED;
    if (err == ERR_OK) {
        err = find_members(&survivor, error);
    }
    err = err == ERR_OK && survivor.is_damaged ? cut_log(&survivor, error) : err;
    if (err != ERR_OK) {
        goto out;
    }
    describe_survivor(text, &survivor);
    if (survivor.state.gave_up) {
        (void)buffer_printf(
            text, "The log was damaged: everything after its last intact entry is lost.\n");
    }
    /* A diverged single voter is an older copy from a larger ensemble, and has to leave that ensemble. */
    is_alone = newest_members_is_alone(&survivor.newest, &survivor.state, &survivor.identity) &&
               !identity_is_diverged(config->data);
    if (is_alone && survivor.state.gave_up) {
        *out = RECOVER_DONE;
        say_ensemble(text, "This replica is now the ensemble ", &survivor);
        goto out;
    }
    if (is_alone) {
        *out = RECOVER_NOT_NEEDED;
        (void)buffer_printf(
            text, "This replica is the only voter: it needs no recovery. Nothing was changed.\n");
        goto out;
    }
    describe_consequences(text, &survivor);
    if (yes) {
        err = carry_out(&survivor, text, error);
        *out = RECOVER_DONE;
    }
out:
    close_all(&survivor);
    if (err != ERR_OK && error->len == 0) {
        (void)buffer_printf(error, "cannot inspect %s: %s", config->data, err_text(err));
    }
    return err;
}
