/* SPDX-License-Identifier: Apache-2.0
 *
 * Creates a replica from its modules, starts it from the log and the tree, and frees it.
 */
#include "server/replica.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/logging.h"
#include "server/clients/audit.h"
#include "server/clients/client.h"
#include "server/clients/drain.h"
#include "server/clients/leases.h"
#include "server/clients/proposal.h"
#include "server/clients/recent_changes.h"
#include "server/clients/session.h"
#include "server/clients/wait.h"
#include "server/ensemble/agreed_time.h"
#include "server/ensemble/agreement.h"
#include "server/ensemble/members.h"
#include "server/ensemble/reports.h"
#include "server/native/feed.h"
#include "server/native/promises.h"
#include "server/native/recent_data.h"
#include "server/native/removed_nodes.h"
#include "server/native/subtrees.h"
#include "server/replica_internal.h"
#include "server/zk/zk.h"

/* Parses the default ACL, which the configuration has already validated. */
static void default_acl_read(struct replica *replica, const char *text)
{
    if (text[0] == '\0') {
        return;
    }
    CHECK(acl_parse(text, strlen(text), &replica->default_acl) == ERR_OK);
    replica->is_free_of_modes = replica->default_acl.len != 0 &&
                                acl_is_open(replica->default_acl.data, replica->default_acl.len);
}

static void make_modules(struct replica *replica)
{
    replica->loop = xcalloc(1, sizeof *replica->loop);
    replica->agreed_time = xcalloc(1, sizeof *replica->agreed_time);
    replica->agreement = xcalloc(1, sizeof *replica->agreement);
    replica->peers = xcalloc(1, sizeof *replica->peers);
    replica->reports = xcalloc(1, sizeof *replica->reports);
    replica->audit = audit_new();
    replica->clients = clients_new();
    replica->waits = waits_new();
    replica->host_records = host_records_new();
    replica->leases = leases_new();
    replica->sessions = sessions_new();
    replica->promises = promises_new();
    replica->subtrees = subtrees_new();
    replica->recent_data = recent_data_new();
    replica->proposals = proposals_new(replica->options.seed);
    replica->feeds = feeds_new();
    replica->zk = zk_new(&replica->options.zookeeper);
}

static void make_modules_of_tree(struct replica *replica)
{
    replica->origin = tree_origin(replica->tree);
    replica->applied_index = tree_applied_index(replica->tree);
    replica->removed_nodes = removed_nodes_new(replica->tree, replica->promises);
    replica->recent_changes =
        recent_changes_new(replica->applied_index, RECENT_CHANGES_MAX, RECENT_CHANGES_BYTES_MAX);
}

struct replica *replica_new(const struct replica_options *options, const struct replica_env *env,
                            const struct kv *kv, uint64_t now_ms)
{
    struct tree *tree = tree_new(kv);

    if (tree == NULL) {
        return NULL;
    }
    struct replica *replica = xcalloc(1, sizeof *replica);
    replica->tree = tree;
    replica->env = *env;
    replica->options = *options;
    replica->identity = options->identity;
    replica->now_ms = now_ms;
    replica->started_ms = now_ms;
    make_modules(replica);
    make_modules_of_tree(replica);
    default_acl_read(replica, options->zookeeper.default_acl);
    replica->loop->deadline_ms = now_ms;
    replica->loop->serving_index = UINT64_MAX;
    members_follow(replica, /* before the first entry */ 0);
    return replica;
}

void replica_free(struct replica *replica)
{
    if (replica == NULL) {
        return;
    }
    clients_free(replica);
    audit_free(replica);
    drain_end(replica);
    host_records_free(replica->host_records);
    buffer_done(&replica->default_acl);
    zk_free(replica->zk);
    feeds_free(replica->feeds);
    recent_changes_free(replica->recent_changes);
    proposals_free(replica->proposals);
    removed_nodes_free(replica->removed_nodes);
    subtrees_free(replica->subtrees);
    recent_data_free(replica->recent_data);
    promises_free(replica->promises);
    sessions_free(replica->sessions);
    leases_free(replica->leases);
    waits_free(replica->waits);
    free(replica->reports);
    free(replica->peers);
    free(replica->agreement);
    free(replica->agreed_time);
    raft_entry_unref(replica->loop->unfinished);
    free(replica->loop);
    tree_free(replica->tree);
    raft_free(replica->raft);
    free(replica);
}

/* ---- start ---- */

/* Called at startup for each session in the tree. Adds the session to the session table. */
static bool session_found(void *arg, const struct tree_session *session)
{
    leases_take_session(arg, session);
    return true;
}

/* True if the log matches the tree. The log must begin no later than applied_index + 1, and must end no earlier than
 * applied_index. The log entry at applied_index must have the term that the tree has recorded. */
static bool log_fits_tree(struct replica *replica, const struct log_state *state)
{
    uint64_t applied = replica->applied_index;
    uint64_t term = 0;
    if (state->first_index > applied + 1 || state->last_index < applied) {
        return false;
    }
    return applied < state->first_index ||
           (replica->env.log_term(replica->env.context, applied, &term) == ERR_OK &&
            term == tree_applied_term(replica->tree));
}

enum err replica_start(struct replica *replica, const struct log_state *state, uint64_t now_ms)
{
    CHECK(replica->raft == NULL);
    CHECK(replica->identity.formed);
    if (!agreement_knows_level(replica)) {
        return ERR_UNSUPPORTED;
    }
    if (!log_fits_tree(replica, state)) {
        log_error("replica", "log_does_not_fit",
                  "applied=%" PRIu64 " first=%" PRIu64 " last=%" PRIu64 " action=\"does not vote\"",
                  replica->applied_index, state->first_index, state->last_index);
        return ERR_CORRUPT;
    }
    struct newest_members newest;
    TRY(newest_members_find(replica->tree, &replica->identity.founders, state->last_index,
                            replica->env.log_read, replica->env.context, &newest));
    struct raft_start start = {
        .term = state->term,
        .vote = state->vote,
        .first_index = state->first_index,
        .last_index = state->last_index,
        .last_term = state->last_term,
        .last_time_ns =
            state->last_time_ns != 0 ? state->last_time_ns : tree_applied_time_ns(replica->tree),
        .applied_index = replica->applied_index,
        .members = newest.members,
        .members_index = newest.index,
        .members_before = newest.before,
        .members_before_index = newest.before_index,
        .now_ms = now_ms,
    };
    TRY(losses_check(replica, state, &newest, &start));
    const struct raft_config config = {
        .id = replica->identity.id,
        .incarnation = replica->identity.incarnation,
        .seed = replica->options.seed,
        .tail_bytes_max = replica->options.tail_bytes_max,
        .heartbeat_ms = replica->options.heartbeat_ms,
        .election_min_ms = replica->options.election_min_ms,
        .election_max_ms = replica->options.election_max_ms,
    };
    replica->now_ms = now_ms;
    replica->loop->apply_index = replica->applied_index;
    replica->loop->old_commit_index = state->commit_index;
    tree_sessions(replica->tree, 0, session_found, replica);
    sessions_check_keys(replica->sessions, replica->tree);
    replica->raft = raft_new(&config, &start);
    members_follow(replica, start.members_index);
    audit_started(replica);
    return ERR_OK;
}
