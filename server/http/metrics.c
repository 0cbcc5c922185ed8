/* SPDX-License-Identifier: Apache-2.0
 *
 * The Prometheus metrics of a replica, and of the members. packaging/monitoring has a dashboard and alerts.
 *
 * A snapshot counts through whichever replica it was saved, and all replicas remember its time. A restored ensemble begins
 * without one.
 */
#include <inttypes.h>
#include <protobuf-c/protobuf-c.h>

#include "common/base/logging_queue.h"
#include "common/base/version.h"
#include "common/host/prometheus.h"
#include "server/base/state.h"
#include "server/clients/audit.h"
#include "server/clients/client.h"
#include "server/clients/proposal.h"
#include "server/clients/session.h"
#include "server/ensemble/health.h"
#include "server/ensemble/space.h"
#include "server/http/answer.h"
#include "server/http/rollout_survey.h"
#include "server/native/native.h"

static void head(struct buffer *out, const char *name, const char *type, const char *help)
{
    prometheus_head(out, name, type, help);
}

static void gauge(struct buffer *out, const char *name, const char *help, uint64_t value)
{
    head(out, name, "gauge", help);
    prometheus_value(out, name, "", value);
}

static void counter(struct buffer *out, const char *name, const char *help, uint64_t value)
{
    head(out, name, "counter", help);
    prometheus_value(out, name, "", value);
}

static void histogram(struct buffer *out, const char *name, const char *help,
                      const struct histogram *from)
{
    head(out, name, "histogram", help);
    prometheus_histogram(out, name, "", from);
}

/* ---- this replica ---- */

static void put_replica(struct buffer *out, struct replica *replica, const struct health *health)
{
    struct raft_status raft;
    uint64_t applied = replica->applied_index;

    replica_raft_status(replica, &raft);
    head(out, "info", "gauge", "version of the program");
    buffer_printf(out, "quorumfs_info{version=\"%s\",id=\"%" PRIu64 "\"} 1\n", version_text,
                  replica->identity.id);
    gauge(out, "up", "1 if this replica answers reads", replica->serving);
    gauge(out, "ready", "1 if this replica accepts changes", health->state != HEALTH_NO_CHANGES);
    gauge(out, "is_leader", "1 if this replica is the leader",
          replica->leader == replica->identity.id);
    gauge(out, "term", "Raft term; each election begins a new one", raft.term);
    gauge(out, "commit_index", "index of the last entry that a majority has on disk",
          raft.commit_index);
    gauge(out, "applied_index", "index of the last entry applied to the tree", applied);
    gauge(out, "apply_lag_entries", "committed entries that are not applied yet",
          raft.commit_index > applied ? raft.commit_index - applied : 0);
    gauge(out, "feature_level", "feature level of the ensemble", tree_feature_level(replica->tree));
    gauge(out, "nodes", "nodes in the tree", tree_node_count(replica->tree));
    gauge(out, "data_bytes", "bytes of data in all nodes", tree_data_bytes(replica->tree));
    gauge(out, "sessions", "sessions in the ensemble", sessions_count(replica->sessions));
    gauge(out, "lapsed_sessions", "sessions that have timed out, and keep locks that nobody wants",
          tree_lapsed_sessions(replica->tree));
    gauge(out, "locks", "held locks and waiting lock requests in the ensemble",
          tree_lock_count(replica->tree));
    gauge(out, "promises", "nodes cached by mounts, whose changes this replica must report",
          promises_count(replica->promises));
    gauge(out, "connections", "client connections of this replica", replica->clients->count);
    gauge(out, "pending_changes", "changes from clients of this replica that are not applied yet",
          proposals_count(replica->proposals) + replica->clients->shares.held_count);
    gauge(out, "pending_bytes", "bytes of the pending changes",
          proposals_bytes(replica->proposals) + replica->clients->shares.held_bytes);
    counter(out, "reads_total", "read requests of clients", replica->stats.reads);
    counter(out, "watch_events_total", "watch events sent to ZooKeeper clients",
            replica->events_sent);
    counter(out, "refused_requests_total", "requests for which a client lacked the permission",
            replica->audit->lines.refused_requests);
    counter(out, "refused_logins_total", "clients that failed to prove who they are",
            replica->audit->lines.refused_logins);
    counter(out, "lost_log_lines_total", "lines that the reader of standard error did not get",
            logging_queue_lost());
}

static void put_process(struct buffer *out, const struct replica *replica)
{
    struct replica_host host = {0};
    const struct space_parts space = space_parts(replica);
    struct disk_use use;

    replica->env.host(replica->env.context, &host);
    replica->env.disk_use(replica->env.context, &use);
    gauge(out, "store_bytes", "size of the tree's files on disk", host.store_bytes);
    gauge(out, "log_bytes", "size of the log's files on disk", host.log_bytes);
    gauge(out, "disk_bytes", "size of the file system of the data directory", use.total);
    gauge(out, "disk_free_bytes", "free space in the file system of the data directory", use.free);
    gauge(out, "garbage_bytes", "part of store_bytes that is not reclaimed yet", space.garbage);
    gauge(out, "writable_bytes", "how much clients may still add to the tree", space.writable);
    gauge(out, "open_files", "open file descriptors of the process", host.files_open);
    gauge(out, "open_files_max", "limit of open file descriptors", host.files_max);
    gauge(out, "uptime_seconds", "time since the start of the process",
          (replica->now_ms - replica->started_ms) / 1000);
}

/* Writes one histogram for each kind of request that has occurred. `kinds` is indexed by the field numbers of `of`. */
static void put_kinds(struct buffer *out, const char *name, const char *help,
                      const ProtobufCMessageDescriptor *of, const struct histogram *kinds,
                      unsigned count)
{
    head(out, name, "histogram", help);
    for (unsigned i = 0; i < count; i++) {
        const ProtobufCFieldDescriptor *field = protobuf_c_message_descriptor_get_field(of, i);
        char label[64];
        if (field != NULL && histogram_count(&kinds[i]) != 0) {
            (void)snprintf(label, sizeof(label), "operation=\"%s\"", field->name);
            prometheus_histogram(out, name, label, &kinds[i]);
        }
    }
}

static void put_latencies(struct buffer *out, const struct stats *stats)
{
    histogram(out, "log_sync_seconds", "time to write and sync a group of log entries",
              &stats->sync);
    histogram(out, "commit_seconds", "time on the leader from appending an entry to committing it",
              &stats->commit);
    histogram(out, "apply_seconds", "time to apply a group of committed entries", &stats->apply);
    put_kinds(out, "change_seconds", "time from the arrival of a change to its answer",
              &wire__op__descriptor, stats->operation, STATS_OPERATIONS);
    put_kinds(out, "read_seconds",
              "time from the arrival of a read to its answer; one read in 16 is measured",
              &wire__request__descriptor, stats->read, STATS_READS);
}

/* ---- the members ----
 * Every replica shows all members, so one scrape target is enough for the alerts. */

#define MEMBER_GAUGES 6u

struct member_gauge {
    const char *name;
    const char *help;
    bool is_known;
    double value;
};

static struct member_gauge member_gauge(const struct health_member *member, size_t index)
{
    const struct member_gauge gauges[MEMBER_GAUGES] = {
        {"member_up", "1 if both this replica and the leader reach the member", true,
         member->has[RISK_UNREACHABLE] ? 0 : 1},
        {"member_disk_bytes", "size of the file system of the member's data directory",
         member->version != NULL, (double)member->disk_bytes},
        {"member_disk_free_bytes", "free space in the file system of the data directory",
         member->version != NULL, (double)member->disk_free_bytes},
        {"member_clock_ahead_seconds", "how far the member's clock is ahead of the agreed time",
         member->has_clock, (double)member->clock_ahead_ms / 1000},
        {"member_lag_entries", "log entries that the member lacks, according to the leader",
         member->has_lag, (double)member->lag_entries},
        {"member_certificate_expiry_seconds",
         "Unix time at which the first of the member's certificates expires",
         member->certificates.until_s != 0, (double)member->certificates.until_s},
    };

    return gauges[index];
}

static void put_member_gauge(struct buffer *out, const struct health *health, size_t index)
{
    struct member_gauge row = member_gauge(&(struct health_member){0}, index);

    head(out, row.name, "gauge", row.help);
    for (size_t i = 0; i < health->member_count; i++) {
        row = member_gauge(&health->member[i], index);
        if (row.is_known) {
            buffer_printf(out, "quorumfs_%s{member=\"%" PRIu64 "\"} %.16g\n", row.name,
                          health->member[i].id, row.value);
        }
    }
}

static void put_health(struct buffer *out, const struct health *health)
{
    const struct health_member *end = health->member + health->member_count;

    head(out, "health", "gauge", "1 if this replica sees the ensemble in this state");
    for (unsigned i = 0; i < HEALTH_STATES; i++) {
        buffer_printf(out, "quorumfs_health{state=\"%s\"} %d\n",
                      health_state_name((enum health_state)i), health->state == i ? 1 : 0);
    }
    head(out, "spare_voters", "gauge",
         "how many more voters can fail before changes stop; negative if there is no majority");
    buffer_printf(out, "quorumfs_spare_voters %d\n", health->spare_voters);
    for (size_t i = 0; i < MEMBER_GAUGES; i++) {
        put_member_gauge(out, health, i);
    }
    head(out, "member_info", "gauge",
         "program version of each reachable member; 'unknown' if the member reports none");
    for (const struct health_member *member = health->member; member < end; member++) {
        if (!member->has[RISK_UNREACHABLE]) {
            buffer_printf(out, "quorumfs_member_info{member=\"%" PRIu64 "\",version=\"%s\"} 1\n",
                          member->id, member->version != NULL ? member->version : "unknown");
        }
    }
    head(out, "member_risk", "gauge", "1 if the member has this problem");
    for (const struct health_member *member = health->member; member < end; member++) {
        for (unsigned risk = 0; risk < HEALTH_RISKS; risk++) {
            buffer_printf(out, "quorumfs_member_risk{member=\"%" PRIu64 "\",reason=\"%s\"} %d\n",
                          member->id, health_risk_name((enum health_risk)risk),
                          member->has[risk] ? 1 : 0);
        }
    }
}

static void put_disk_times(struct buffer *out, const struct replica *replica)
{
    const struct disk_times *times = replica->env.disk_times;

    if (times == NULL) {
        return;
    }
    head(out, "last_damage_seconds", "gauge",
         "Unix time at which this replica last found corrupt or unreadable data; 0: never");
    buffer_printf(out, "quorumfs_last_damage_seconds{member=\"%" PRIu64 "\"} %" PRIu64 "\n",
                  replica->identity.id, times->damaged_s);
    head(out, "last_scrub_seconds", "gauge",
         "Unix time of this replica's last scrub that found all data intact; 0: never");
    buffer_printf(out, "quorumfs_last_scrub_seconds{member=\"%" PRIu64 "\"} %" PRIu64 "\n",
                  replica->identity.id, times->scrubbed_s);
    gauge(out, "last_snapshot_seconds",
          "Unix time at which a snapshot was last saved, through any replica; 0: never",
          times->snapshot_saved_s);
}

enum err answer_metrics(const struct question *question, struct answer *answer)
{
    struct replica *replica = question->replica;
    struct buffer *out = &answer->body;
    struct health health;

    health_evaluate(replica, &health);
    put_replica(out, replica, &health);
    put_process(out, replica);
    put_disk_times(out, replica);
    put_latencies(out, &replica->stats);
    histories_metrics(replica, out);
    rollout_survey_metrics(question->survey, out);
    put_health(out, &health);
    answer->type = "text/plain; version=0.0.4";
    return ERR_OK;
}
