/* SPDX-License-Identifier: Apache-2.0
 *
 * The Prometheus metrics of a replica, one table row each. packaging/monitoring has a dashboard and alerts for them.
 */
#include <inttypes.h>
#include <protobuf-c/protobuf-c.h>

#include "common/prometheus.h"
#include "common/version.h"
#include "server/base/state.h"
#include "server/clients/client.h"
#include "server/clients/proposal.h"
#include "server/clients/session.h"
#include "server/ensemble/health.h"
#include "server/http/answer.h"
#include "server/http/histories.h"
#include "server/http/metrics_health.h"
#include "server/http/rollout_survey.h"
#include "server/native/native.h"

/* The sources of the metrics, collected once per request. */
struct sources {
    struct replica *replica;
    struct raft_status raft;
    struct replica_host host;
    struct health health;
    uint64_t disk_bytes;
    uint64_t disk_free_bytes;
};

struct metric {
    const char *name; /* without the prefix quorumfs_ */
    const char *type;
    const char *help;
    uint64_t (*value)(const struct sources *sources);
};

/* ---- values ---- */

#define VALUE(name, expression)                         \
    static uint64_t name(const struct sources *sources) \
    {                                                   \
        return (uint64_t)(expression);                  \
    }

VALUE(get_up, sources->replica->serving)
VALUE(get_ready, sources->health.state != HEALTH_NO_CHANGES)
VALUE(get_is_leader, sources->replica->leader == sources->replica->identity.id)
VALUE(get_term, sources->raft.term)
VALUE(get_commit, sources->raft.commit_index)
VALUE(get_applied, sources->replica->applied_index)
VALUE(get_lag, sources->raft.commit_index > sources->replica->applied_index
                   ? sources->raft.commit_index - sources->replica->applied_index
                   : 0)
VALUE(get_level, tree_feature_level(sources->replica->tree))
VALUE(get_nodes, tree_node_count(sources->replica->tree))
VALUE(get_data, tree_data_bytes(sources->replica->tree))
VALUE(get_sessions, sessions_count(sources->replica->sessions))
VALUE(get_locks, tree_lock_count(sources->replica->tree))
VALUE(get_promises, watches_count(sources->replica->watches))
VALUE(get_connections, sources->replica->clients->count)
VALUE(get_pending, proposals_count(sources->replica->proposals))
VALUE(get_pending_bytes, proposals_bytes(sources->replica->proposals))
VALUE(get_reads, sources->replica->stats.reads)
VALUE(get_events, sources->replica->events_sent)
VALUE(get_store_bytes, sources->host.store_bytes)
VALUE(get_log_bytes, sources->host.log_bytes)
VALUE(get_disk, sources->disk_bytes)
VALUE(get_disk_free, sources->disk_free_bytes)
VALUE(get_files, sources->host.files_open)
VALUE(get_files_max, sources->host.files_max)
VALUE(get_uptime, (sources->replica->now_ms - sources->replica->started_ms) / 1000)

static const struct metric metrics[] = {
    {"up", "gauge", "1 if this replica answers reads", get_up},
    {"ready", "gauge", "1 if this replica accepts changes", get_ready},
    {"is_leader", "gauge", "1 if this replica is the leader", get_is_leader},
    {"term", "gauge", "Raft term; each election begins a new one", get_term},
    {"commit_index", "gauge", "index of the last entry that a majority has on disk", get_commit},
    {"applied_index", "gauge", "index of the last entry applied to the tree", get_applied},
    {"apply_lag_entries", "gauge", "committed entries that are not applied yet", get_lag},
    {"feature_level", "gauge", "feature level of the ensemble", get_level},
    {"nodes", "gauge", "nodes in the tree", get_nodes},
    {"data_bytes", "gauge", "bytes of data in all nodes", get_data},
    {"sessions", "gauge", "sessions in the ensemble", get_sessions},
    {"locks", "gauge", "held locks and waiting lock requests in the ensemble", get_locks},
    {"promises", "gauge", "nodes cached by mounts, whose changes this replica must report",
     get_promises},
    {"connections", "gauge", "client connections of this replica", get_connections},
    {"pending_changes", "gauge", "changes from clients of this replica that are not applied yet",
     get_pending},
    {"pending_bytes", "gauge", "bytes of the pending changes", get_pending_bytes},
    {"reads_total", "counter", "read requests of clients", get_reads},
    {"watch_events_total", "counter", "watch events sent to ZooKeeper clients", get_events},
    {"store_bytes", "gauge", "size of the tree's files on disk", get_store_bytes},
    {"log_bytes", "gauge", "size of the log's files on disk", get_log_bytes},
    {"disk_bytes", "gauge", "size of the file system of the data folder", get_disk},
    {"disk_free_bytes", "gauge", "free space in the file system of the data folder", get_disk_free},
    {"open_files", "gauge", "open file descriptors of the process", get_files},
    {"open_files_max", "gauge", "limit of open file descriptors", get_files_max},
    {"uptime_seconds", "gauge", "time since the start of the process", get_uptime},
};

/* ---- text ---- */

/* Writes one histogram for each kind of request that has occurred. `kinds` is indexed by the field numbers of `of`. */
static enum err put_kinds(struct buffer *out, const char *name,
                          const ProtobufCMessageDescriptor *of, const struct histogram *kinds,
                          unsigned count)
{
    enum err err = ERR_OK;

    for (unsigned i = 0; i < count && err == ERR_OK; i++) {
        const ProtobufCFieldDescriptor *field = protobuf_c_message_descriptor_get_field(of, i);
        char label[64];
        if (field != NULL && histogram_count(&kinds[i]) != 0) {
            (void)snprintf(label, sizeof(label), "operation=\"%s\"", field->name);
            err = prometheus_histogram(out, name, label, &kinds[i]);
        }
    }
    return err;
}

static enum err put_requests(struct buffer *out, const struct stats *stats)
{
    enum err err = prometheus_head(out, "change_seconds", "histogram",
                                   "time from the arrival of a change to its answer");

    if (err != ERR_OK) {
        return err;
    }
    err =
        put_kinds(out, "change_seconds", &wire__op__descriptor, stats->operation, STATS_OPERATIONS);
    if (err != ERR_OK) {
        return err;
    }
    err = prometheus_head(
        out, "read_seconds", "histogram",
        "time from the arrival of a read to its answer; one read in 16 is measured");
    if (err != ERR_OK) {
        return err;
    }
    return put_kinds(out, "read_seconds", &wire__request__descriptor, stats->read, STATS_READS);
}

static enum err put_latencies(struct buffer *out, const struct stats *stats)
{
    const struct {
        const char *name;
        const char *help;
        const struct histogram *from;
    } rows[] = {
        {"log_sync_seconds", "time to write and sync a group of log entries", &stats->sync},
        {"commit_seconds", "time on the leader from appending an entry to committing it",
         &stats->commit},
        {"apply_seconds", "time to apply a group of committed entries", &stats->apply},
    };
    enum err err = ERR_OK;

    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]) && err == ERR_OK; i++) {
        err = prometheus_head(out, rows[i].name, "histogram", rows[i].help);
        if (err == ERR_OK) {
            err = prometheus_histogram(out, rows[i].name, "", rows[i].from);
        }
    }
    return err;
}

enum err answer_metrics(const struct question *question, struct answer *answer)
{
    struct replica *replica = question->replica;
    const struct replica_env *env = &replica->env;
    struct sources sources = {.replica = replica};
    struct buffer *out = &answer->body;
    enum err err = buffer_printf(out,
                                 "# HELP quorumfs_info version of the program\n"
                                 "# TYPE quorumfs_info gauge\n"
                                 "quorumfs_info{version=\"%s\",id=\"%" PRIu64 "\"} 1\n",
                                 version_text, replica->identity.id);

    replica_raft_status(replica, &sources.raft);
    health_evaluate(replica, &sources.health);
    env->host(env->context, &sources.host);
    env->disk_space(env->context, &sources.disk_bytes, &sources.disk_free_bytes);
    for (size_t i = 0; i < sizeof(metrics) / sizeof(metrics[0]) && err == ERR_OK; i++) {
        const struct metric *metric = &metrics[i];
        err = prometheus_head(out, metric->name, metric->type, metric->help);
        if (err == ERR_OK) {
            err = prometheus_value(out, metric->name, "", metric->value(&sources));
        }
    }
    if (err == ERR_OK) {
        err = put_latencies(out, &replica->stats);
    }
    if (err == ERR_OK) {
        err = put_requests(out, &replica->stats);
    }
    if (err == ERR_OK) {
        err = histories_metrics(replica, out);
    }
    if (err == ERR_OK) {
        err = rollout_survey_metrics(question->survey, out);
    }
    answer->type = "text/plain; version=0.0.4";
    if (err != ERR_OK) {
        return err;
    }
    return metrics_put_health(out, &sources.health);
}
