/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks that the log and the tree of a replica are intact and match each other. Changes no file.
 */
#include "server/host/data_inspect.h"

#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "server/base/newest_members.h"
#include "server/host/identity.h"
#include "server/host/log_inspect.h"
#include "server/store/store.h"
#include "server/tree/tree.h"

#define PATH_BYTES (CONFIG_PATH_BYTES + 32u)

static void on_wake(void *arg)
{
    (void)arg; /* called by the store thread; nothing polls here */
}

static enum err check_tree(const struct config *config, const struct tree *tree, struct log *log,
                           const struct log_state *state, struct buffer *error)
{
    uint64_t applied = tree_applied_index(tree);
    uint32_t level = tree_feature_level(tree);
    uint64_t term = 0;

    if (level > config->feature_level) {
        (void)buffer_printf(error,
                            "%s has feature level %u, but this program or its configuration allows "
                            "only %u: a newer quorumd is needed",
                            config->data, (unsigned)level, (unsigned)config->feature_level);
        return ERR_UNSUPPORTED;
    }
    if (state->first_index > applied + 1 || state->last_index < applied ||
        (applied >= state->first_index &&
         (log_term(log, applied, &term) != ERR_OK || term != tree_applied_term(tree)))) {
        (void)buffer_printf(error,
                            "log and tree in %s do not match: applied %" PRIu64
                            ", log from %" PRIu64 " to %" PRIu64,
                            config->data, applied, state->first_index, state->last_index);
        return ERR_CORRUPT;
    }
    return ERR_OK;
}

static enum err read_log(void *context, uint64_t index, size_t bytes_max, size_t count_max,
                         struct raft_entry **out, size_t *out_count)
{
    return log_read(context, index, bytes_max, count_max, out, out_count);
}

enum err data_inspect_vote(const char *folder, const struct replica_identity *identity,
                           const struct kv *rows, struct log *log, const struct log_state *state,
                           struct buffer *error)
{
    struct newest_members newest;
    struct tree *tree = NULL;
    enum err err = ERR_OK;

    if (!state->vote_is_lost || !identity->formed) {
        return ERR_OK;
    }
    tree = tree_new(rows);
    err = tree != NULL ? newest_members_find(tree, &identity->founders, state->last_index, read_log,
                                             log, &newest)
                       : ERR_MEMORY;
    tree_free(tree);
    if (err == ERR_OK && !newest_members_is_alone(&newest, state, identity)) {
        (void)buffer_printf(
            error,
            "%s/log/vote is missing or damaged: this replica has lost its vote; move the data "
            "folder away and start again, and the other replicas rebuild this one",
            folder);
        err = ERR_CORRUPT;
    }
    return err;
}

/* Skips the check if there is no store, which a start would create, or if a pending snapshot will replace it. */
static enum err try_store(const struct config *config, const struct replica_identity *identity,
                          struct log *log, const struct log_state *state, struct buffer *error)
{
    char folder[PATH_BYTES];
    char waiting[PATH_BYTES];
    struct store_options options = {.folder = folder, .read_only = true, .wake = on_wake};
    struct store *store = NULL;
    struct tree *tree = NULL;
    struct kv rows;
    enum err err = ERR_OK;

    (void)snprintf(folder, sizeof(folder), "%s/store", config->data);
    (void)snprintf(waiting, sizeof(waiting), "%s/incoming.complete", config->data);
    if (access(folder, F_OK) != 0 || access(waiting, F_OK) == 0) {
        return ERR_OK;
    }
    err = store_open(&options, &store, error);
    if (err != ERR_OK) {
        return err;
    }
    rows = store_kv(store);
    tree = tree_new(&rows);
    err = tree != NULL ? check_tree(config, tree, log, state, error) : ERR_MEMORY;
    tree_free(tree);
    if (err == ERR_OK) {
        err = data_inspect_vote(config->data, identity, &rows, log, state, error);
    }
    store_close(store);
    return err;
}

enum err data_inspect(const struct config *config, const struct replica_identity *identity,
                      struct buffer *error)
{
    struct log *log = NULL;
    struct log_state state;
    enum err err = identity_refuse_diverged(config->data, error);

    if (err == ERR_OK) {
        err = log_inspect_open(config, /* give_up_damaged */ false, &log, &state, error);
    }
    if (err == ERR_OK && identity->formed && state.last_index == 0) {
        (void)buffer_printf(error, "%s/log is empty, but the identity file says that it held data",
                            config->data);
        err = ERR_CORRUPT;
    }
    err = err == ERR_OK && identity->formed ? try_store(config, identity, log, &state, error) : err;
    log_close(log);
    return err;
}
