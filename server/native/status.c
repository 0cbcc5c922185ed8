/* SPDX-License-Identifier: Apache-2.0
 *
 * Administrative requests: StatusRead, MembersRead and SessionsRead, membership changes, saving a snapshot, and
 * killing a session.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/logging.h"
#include "server/base/state.h"
#include "server/clients/command.h"
#include "server/clients/member_requests.h"
#include "server/clients/session.h"
#include "server/ensemble/members.h"
#include "server/ensemble/reconfig.h"
#include "server/native/native.h"
#include "server/native/status_health.h"

static const char *role_name(enum raft_role role)
{
    switch (role) {
    case RAFT_LEADER:
        return "leader";
    case RAFT_FOLLOWER:
        return "follower";
    case RAFT_CANDIDATE:
    case RAFT_PRE_CANDIDATE:
        return "candidate";
    }
    return "unknown";
}

void status_answer(struct replica *replica, struct client *client, uint64_t call)
{
    struct raft_status raft;
    replica_raft_status(replica, &raft);
    const char *role = role_name(raft.role);
    Wire__Status status = WIRE__STATUS__INIT;
    status.replica = replica->identity.id;
    status.role = wire_bytes(role, strlen(role));
    status.term = raft.term;
    status.leader = raft.leader;
    status.commit_index = raft.commit_index;
    status.applied_index = replica->applied_index;
    status.durable_index = raft.durable_index;
    status.sessions = sessions_count(replica->sessions);
    status.connections = replica->clients->count;
    status.nodes = tree_node_count(replica->tree);
    status.data_bytes = tree_data_bytes(replica->tree);
    status.promises = watches_count(replica->watches);
    status.uptime_ms = replica->now_ms - replica->started_ms;
    status.feature_level = tree_feature_level(replica->tree);
    status.zookeeper_zxid = tree_zookeeper_zxid(replica->tree, replica->applied_index);
    status.feature_level_known = replica->options.feature_level;
    status.ensemble = wire_bytes(replica->identity.ensemble, ENSEMBLE_ID_BYTES);
    struct status_health health;
    status_health_fill(replica, client, &health);
    status.health = &health.message;
    status.refusal = wire_bytes(health.health.refusal, strlen(health.health.refusal));
    Wire__Answer answer = WIRE__ANSWER__INIT;
    answer.call = call;
    answer.zxid = replica->applied_index;
    answer.status = &status;
    answer_send(replica, client, &answer);
}

void status_members_answer(struct replica *replica, struct client *client, uint64_t call)
{
    struct raft_status raft;
    replica_raft_status(replica, &raft);
    const struct raft_members *members = members_now(replica);
    Wire__Member rows[MEMBERS_MAX];
    Wire__Member *pointers[MEMBERS_MAX];
    struct quorum_servers servers = {.count = 0};
    enum err err = reconfig_servers(replica, members, &servers);
    if (err != ERR_OK) {
        answer_error(replica, client, call, err);
        return;
    }
    for (size_t i = 0; i < members->count; i++) {
        const struct raft_member *member = &members->member[i];
        wire__member__init(&rows[i]);
        rows[i].id = member->id;
        rows[i].address = wire_bytes(member->address, strlen(member->address));
        rows[i].clients = wire_bytes(servers.server[i].clients, strlen(servers.server[i].clients));
        rows[i].voter = member->voter;
        rows[i].joining = member->joining;
        rows[i].changing = raft_members_is_joint(members) && member->was_voter != member->voter;
        rows[i].incarnation = member->incarnation;
        rows[i].connected =
            member->id == replica->identity.id || replica_is_connected(replica, member->id);
        rows[i].match_index = member->id == replica->identity.id ? raft.durable_index : 0;
        for (size_t p = 0; p < raft.peer_count; p++) {
            if (raft.peer[p].id == member->id) {
                rows[i].match_index = raft.peer[p].match_index;
            }
        }
        pointers[i] = &rows[i];
    }
    Wire__Answer answer = WIRE__ANSWER__INIT;
    answer.call = call;
    answer.zxid = replica->applied_index;
    answer.n_members = members->count;
    answer.members = pointers;
    answer_send(replica, client, &answer);
}

void status_members_change(struct replica *replica, struct client *client,
                           const Wire__Request *request)
{
    enum err err =
        member_requests_begin(replica, client, request->call, request->members_change, NULL);
    if (err != ERR_OK) {
        answer_error(replica, client, request->call, err);
    }
}

void save_answer(struct replica *replica, struct client *client, const Wire__Request *request)
{
    const struct replica_env *env = &replica->env;
    struct save_state state = {.is_ready = false};
    enum err err =
        env->save != NULL ? env->save(env->context, request->save, &state) : ERR_UNSUPPORTED;
    if (err != ERR_OK) {
        answer_error(replica, client, request->call, err);
        return;
    }
    Wire__Saved saved = WIRE__SAVED__INIT;
    saved.ready = state.is_ready;
    saved.bytes = state.bytes;
    saved.path = wire_bytes(state.path, strlen(state.path));
    Wire__Answer answer = WIRE__ANSWER__INIT;
    answer.call = request->call;
    answer.zxid = replica->applied_index;
    answer.saved = &saved;
    answer_send(replica, client, &answer);
}

/* ---- sessions ---- */

/* A page of sessions being collected. */
struct page {
    uint64_t key; /* if not 0, list only the sessions of this key */
    size_t count;
    bool is_full; /* more sessions follow */
    Wire__Session *pointers[SESSIONS_PAGE_MAX];
    Wire__Session rows[SESSIONS_PAGE_MAX];
    struct client_name names[SESSIONS_PAGE_MAX];
};

static bool page_add(void *arg, const struct tree_session *session)
{
    struct page *page = arg;
    if (page->key != 0 && session->key != page->key) {
        return true;
    }
    page->is_full = page->count == SESSIONS_PAGE_MAX;
    if (!page->is_full) {
        Wire__Session *row = &page->rows[page->count];
        wire__session__init(row);
        row->id = session->id;
        row->epoch = session->epoch;
        row->timeout_ms = session->timeout_ms;
        page->names[page->count] = session->client;
        page->pointers[page->count++] = row;
    }
    return !page->is_full;
}

/* Adds the details that the tree's session listing lacks. */
static void fill_in(struct replica *replica, Wire__Session *row, const struct client_name *name)
{
    const struct session *session = sessions_find(replica->sessions, row->id);
    row->ephemerals = tree_session_ephemerals(replica->tree, row->id);
    row->locks = tree_session_locks(replica->tree, row->id);
    row->changes = session != NULL ? session->changes : 0;
    if (session != NULL && session->client != NULL) {
        const struct client *client = session->client;
        row->is_here = true;
        row->address = wire_bytes(client->origin.address, strlen(client->origin.address));
        row->reads = client->reads;
        name = &client->name; /* known even if the session predates stored names */
    }
    row->host = wire_bytes(name->host, strlen(name->host));
    row->program = wire_bytes(name->program, strlen(name->program));
}

void status_sessions_answer(struct replica *replica, struct client *client,
                            const Wire__Request *request)
{
    struct page *page = calloc(1, sizeof *page);
    if (page == NULL) {
        answer_error(replica, client, request->call, ERR_MEMORY);
        return;
    }
    page->key = client->origin.is_bound ? client->origin.key : 0;
    tree_sessions(replica->tree, request->sessions->after, page_add, page);
    for (size_t i = 0; i < page->count; i++) {
        fill_in(replica, &page->rows[i], &page->names[i]);
    }
    Wire__Answer answer = WIRE__ANSWER__INIT;
    answer.call = request->call;
    answer.zxid = replica->applied_index;
    answer.n_sessions = page->count;
    answer.sessions = page->pointers;
    answer.end = !page->is_full;
    answer_send(replica, client, &answer);
    free(page);
}

/* The session's client notices at once, because it loses its connection. An unreachable client assumes that it holds
 * its locks until its lease ends, although others already hold them. A fence (the zxid of a lock) tells the two holders
 * apart. */
void session_kill(struct replica *replica, struct client *client, const Wire__Request *request)
{
    const struct session *session =
        sessions_find(replica->sessions, request->session_kill->session);
    enum err err = ERR_OK;
    if (session == NULL) {
        err = ERR_SESSION_EXPIRED;
    } else {
        err = command_kill(replica, client, request->call, session->id, session->epoch);
    }
    if (err != ERR_OK) {
        answer_error(replica, client, request->call, err);
        return;
    }
    log_info("request", "session_kill", "session=%" PRIu64 " epoch=%" PRIu64 " by=%s", session->id,
             session->epoch, client->origin.address);
}
