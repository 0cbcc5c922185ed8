/* SPDX-License-Identifier: Apache-2.0
 *
 * The data of the status page, as JSON: the state of this replica, the members, the last minutes, sessions, locks,
 * slow changes, large directories, rollouts. Long lists are truncated, and `more` or `more_locks` is then set.
 *
 * Also the health checks for load balancers and supervisors. Without a majority a replica still answers reads, which
 * may be stale, but accepts no change.
 */
#include <inttypes.h>
#include <protobuf-c/protobuf-c.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/version.h"
#include "server/base/state.h"
#include "server/clients/client.h"
#include "server/clients/session.h"
#include "server/ensemble/health.h"
#include "server/ensemble/members.h"
#include "server/ensemble/reconfig.h"
#include "server/ensemble/space.h"
#include "server/http/answer.h"
#include "server/http/lock_table.h"
#include "server/http/rollout_survey.h"
#include "server/http/time_series.h"
#include "server/native/native.h"

#define SESSIONS_SHOWN 200u

/* ---- health and members ---- */

static enum err report_health(const struct replica *replica, bool is_good_anyway,
                              struct answer *answer)
{
    struct health health;

    health_evaluate(replica, &health);
    bool is_good = is_good_anyway || health.state != HEALTH_NO_CHANGES;
    answer->status = is_good ? 200 : 503;
    buffer_printf(&answer->body, "%s\n", is_good ? "ok" : health.refusal);
    return ERR_OK;
}

enum err answer_health(const struct question *question, struct answer *answer)
{
    return report_health(question->replica, question->replica->serving, answer);
}

enum err answer_ready(const struct question *question, struct answer *answer)
{
    return report_health(question->replica, /* is_good_anyway */ false, answer);
}

static json_t *number_if(bool is_known, json_int_t value)
{
    return is_known ? json_integer(value) : json_null();
}

static json_t *member_json(const struct health_member *member, const char *clients)
{
    bool is_up = !member->has[RISK_UNREACHABLE];
    bool has_disk = member->version != NULL;

    return json_pack("{s:I, s:o, s:o, s:s, s:b, s:b, s:I, s:o, s:s?, s:o, s:o, s:o}", "id",
                     (json_int_t)member->id, "address",
                     json_of_name(member->address, strlen(member->address)), "clients",
                     json_of_name(clients, strlen(clients)), "role", member->role, "is_self",
                     member->is_self, "is_up", is_up, "lag",
                     member->has_lag ? (json_int_t)member->lag_entries : -1, "unreachable_since_s",
                     number_if(!is_up, member->unreachable_since_s), "version", member->version,
                     "disk_bytes", number_if(has_disk, (json_int_t)member->disk_bytes),
                     "disk_free_bytes", number_if(has_disk, (json_int_t)member->disk_free_bytes),
                     "clock_ahead_ms", number_if(member->has_clock, member->clock_ahead_ms));
}

static json_t *members_json(struct replica *replica, const struct health *health)
{
    struct quorum_servers servers = {.count = 0};
    json_t *list = json_array();

    if (replica->identity.formed) {
        reconfig_servers(replica, members_now(replica), &servers);
    }
    for (size_t i = 0; i < health->member_count; i++) {
        const char *clients = i < servers.count ? servers.server[i].clients : "";
        (void)json_array_append_new(list, member_json(&health->member[i], clients));
    }
    return list;
}

static json_t *health_json(const struct health *health)
{
    json_t *reasons = json_array();

    for (size_t i = 0; i < health->reason_count; i++) {
        const struct health_reason *reason = &health->reason[i];
        (void)json_array_append_new(
            reasons, json_pack("{s:s, s:I, s:s}", "kind", health_risk_name(reason->risk), "member",
                               (json_int_t)reason->member, "text", reason->text));
    }
    return json_pack("{s:s, s:s, s:i, s:o}", "state", health_state_name(health->state), "summary",
                     health->summary, "spare_voters", health->spare_voters, "reasons", reasons);
}

static json_t *space_json(const struct replica *replica)
{
    const struct space_parts space = space_parts(replica);

    return json_pack("{s:I, s:I, s:I, s:I, s:I}", "tree_bytes", (json_int_t)space.tree,
                     "history_bytes", (json_int_t)space.history, "log_bytes", (json_int_t)space.log,
                     "garbage_bytes", (json_int_t)space.garbage, "writable_bytes",
                     (json_int_t)space.writable);
}

/* ---- the last minutes ---- */

static json_t *time_series_json(const struct time_series *series)
{
    size_t count = series->count < TIME_SERIES_STEPS ? series->count : TIME_SERIES_STEPS;
    json_t *list = json_array();

    for (size_t i = series->count - count; i < series->count; i++) {
        const struct time_series_step *step = &series->step[i % TIME_SERIES_STEPS];
        (void)json_array_append_new(
            list, json_pack("[f, f, f, f]", (double)step->changes * 1000 / TIME_SERIES_STEP_MS,
                            (double)step->reads * 1000 / TIME_SERIES_STEP_MS,
                            (double)step->change_us / 1000, (double)step->sync_us / 1000));
    }
    return list;
}

/* ---- sessions ---- */

/* Formats a session id in hexadecimal, with the prefix 0x. Users copy the id to quorumctl. Without the prefix,
 * quorumctl would read the id as a decimal number. */
static json_t *session_id_json(uint64_t id)
{
    return json_sprintf("0x%" PRIx64, id);
}

struct session_list {
    struct tree_session session[SESSIONS_SHOWN];
    size_t count;
    bool has_more;
};

static bool add_session(void *arg, const struct tree_session *session)
{
    struct session_list *list = arg;

    list->has_more = list->count == SESSIONS_SHOWN;
    if (!list->has_more) {
        list->session[list->count++] = *session;
    }
    return !list->has_more;
}

/* Address and read count are known only for clients connected to this replica. */
static json_t *session_json(struct replica *replica, const struct tree_session *from)
{
    const struct session *session = sessions_find(replica->sessions, from->id);
    const struct client *client = session != NULL ? session->client : NULL;
    const struct client_name *name = client != NULL ? &client->name : &from->client;
    json_t *json = json_pack("{s:o, s:i, s:I, s:I, s:o, s:o, s:I}", "id", session_id_json(from->id),
                             "timeout_ms", (int)from->timeout_ms, "ephemerals",
                             (json_int_t)tree_session_ephemerals(replica->tree, from->id), "locks",
                             (json_int_t)tree_session_locks(replica->tree, from->id), "host",
                             json_of_name(name->host, strlen(name->host)), "program",
                             json_of_name(name->program, strlen(name->program)), "changes",
                             (json_int_t)(session != NULL ? session->usage.changes : 0));

    if (client != NULL) {
        (void)json_object_set_new(json, "address", json_string(client->origin.address));
        (void)json_object_set_new(json, "reads", json_integer((json_int_t)client->reads));
    }
    return json;
}

static void put_sessions(struct replica *replica, json_t *to)
{
    AUTO_FREE struct session_list *sessions = xcalloc(1, sizeof(*sessions));
    json_t *list = json_array();

    tree_sessions(replica->tree, 0, add_session, sessions);
    for (size_t i = 0; i < sessions->count; i++) {
        (void)json_array_append_new(list, session_json(replica, &sessions->session[i]));
    }
    (void)json_object_set_new(to, "more", json_boolean(sessions->has_more));
    (void)json_object_set_new(to, "sessions", list);
}

/* ---- slow changes and large directories ---- */

static json_t *slow_json(struct replica *replica)
{
    const struct stats *stats = &replica->stats;
    json_t *list = json_array();

    for (uint32_t i = 0; i < STATS_SLOW; i++) {
        const struct stats_slow *slow = stats_slow(stats, i);
        const ProtobufCFieldDescriptor *field =
            protobuf_c_message_descriptor_get_field(&wire__op__descriptor, slow->operation);
        if (slow->at_ms == 0 || field == NULL) {
            continue;
        }
        (void)json_array_append_new(
            list, json_pack("{s:s, s:f, s:f, s:f, s:I, s:s, s:o}", "operation", field->name, "ms",
                            (double)slow->us / 1000, "offered_ms", (double)slow->offered_us / 1000,
                            "agreed_ms", (double)slow->agreed_us / 1000, "seconds_ago",
                            (json_int_t)((replica->now_ms - slow->at_ms) / 1000), "client",
                            slow->client, "path", json_of_path(replica, slow->ino)));
    }
    return list;
}

static int compare_children(const void *a, const void *b)
{
    const struct stats_large *left = a;
    const struct stats_large *right = b;

    return (left->children < right->children) - (left->children > right->children);
}

static json_t *large_json(struct replica *replica)
{
    struct stats_large large[STATS_LARGE];
    json_t *list = json_array();

    memcpy(large, replica->stats.large, sizeof(large));
    qsort(large, STATS_LARGE, sizeof(large[0]), compare_children);
    for (size_t i = 0; i < STATS_LARGE && large[i].children != 0; i++) {
        (void)json_array_append_new(list, json_pack("{s:o, s:I}", "path",
                                                    json_of_path(replica, large[i].ino), "children",
                                                    (json_int_t)large[i].children));
    }
    return list;
}

enum err answer_status(const struct question *question, struct answer *answer)
{
    struct replica *replica = question->replica;
    struct health health;

    health_evaluate(replica, &health);
    const char *refusal = health.state == HEALTH_NO_CHANGES ? health.refusal : NULL;
    json_t *json = json_pack("{s:s, s:I, s:I, s:I, s:s?, s:I, s:I, s:I, s:I, s:I, s:I}", "version",
                             version_text, "replica", (json_int_t)replica->identity.id, "leader",
                             (json_int_t)replica->leader, "term", (json_int_t)replica->term,
                             "refusal", refusal, "applied", (json_int_t)replica->applied_index,
                             "nodes", (json_int_t)tree_node_count(replica->tree), "data_bytes",
                             (json_int_t)tree_data_bytes(replica->tree), "uptime_s",
                             (json_int_t)((replica->now_ms - replica->started_ms) / 1000), "step_s",
                             (json_int_t)(TIME_SERIES_STEP_MS / 1000), "connections",
                             (json_int_t)replica->clients->count);

    (void)json_object_set_new(json, "time_ms", json_integer(replica->time_ns / 1000000));
    (void)json_object_set_new(json, "health", health_json(&health));
    (void)json_object_set_new(json, "members", members_json(replica, &health));
    (void)json_object_set_new(json, "space", space_json(replica));
    (void)json_object_set_new(json, "past", time_series_json(question->series));
    (void)json_object_set_new(json, "slow", slow_json(replica));
    (void)json_object_set_new(json, "large", large_json(replica));
    (void)json_object_set_new(json, "rollouts", rollout_survey_json(question->survey));
    put_sessions(replica, json);
    lock_table_put(replica, json);
    return answer_json(answer, json);
}
