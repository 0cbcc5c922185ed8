/* SPDX-License-Identifier: Apache-2.0
 *
 * Builds the text of `.quorumfs/metrics`. Each value is labelled with the mount point, because a host's collector
 * merges the files of all its mounts.
 */
#include "fs/mount/control/own.h"

#include "common/base/clock.h"
#include "common/host/prometheus.h"
#include "fs/mount/kernel/device.h"
#include "fs/mount/kernel/latency.h"
#include "fs/mount/locks/claim.h"
#include "fs/mount/locks/lease.h"

/* Writes the label `mountpoint="/mnt/q"` as a C string. */
static void put_label(const struct mount *mount, struct buffer *out)
{
    buffer_printf(out, "mountpoint=\"");

    for (const char *at = mount->options->mountpoint; *at != '\0'; at++) {
        bool is_escaped = *at == '\n' || *at == '\\' || *at == '"';
        buffer_printf(out, "%s%c", is_escaped ? "\\" : "", *at == '\n' ? 'n' : *at);
    }
    buffer_printf(out, "\"");
}

static void put_numbers(const struct mount *mount, const char *label, struct buffer *out)
{
    struct client_status status = mount_status(mount);
    uint64_t stale_ms =
        status.stale_since_ms == 0 ? 0 : clock_boottime_ms() - status.stale_since_ms;
    const struct {
        const char *name;
        const char *type;
        const char *help;
        uint64_t value;
    } rows[] = {
        {"mount_connected", "gauge", "1 if the mount is connected to a replica that has a leader",
         status.replica != 0 && status.leader != 0},
        {"mount_stale_seconds", "gauge", "time for which reads may have been stale",
         stale_ms / 1000},
        {"mount_reconnects_total", "counter", "reconnections to a replica", status.reconnects},
        {"mount_calls_total", "counter", "requests to replicas", status.calls},
        {"mount_waiting_requests", "gauge", "requests of programs that wait for an answer",
         latency_waiting(device_latency(mount->device))},
        {"mount_lost_sessions_total", "counter",
         "sessions that were lost while they had locks or ephemeral nodes",
         mount->lease->lost_sessions},
        {"mount_lost_locks_total", "counter", "open files whose locks were lost",
         mount->lease->lost_locks},
        {"mount_lost_nodes_total", "counter", "nodes removed because their session was lost",
         mount->lease->lost_nodes},
        {"mount_stops_jobs", "gauge", "1, because every mount guards jobs", 1},
        {"mount_stopped_jobs_total", "counter", "jobs that the mount has ended",
         claims_stopped_jobs(mount)},
        {"mount_lost_closes_total", "counter",
         "dropped changes that no write or fsync has reported", mount->publishes->lost_closes},
        {"mount_unpublished_files", "gauge", "files with content that is not saved yet",
         status_unpublished(mount)},
        {"mount_cache_bytes", "gauge", "bytes of file content in memory", mount->contents.bytes},
        {"mount_old_versions", "gauge", "old contents of replaced files that readers keep",
         mount->old_versions.count},
        {"mount_old_version_bytes", "gauge", "bytes of those old contents",
         mount->old_versions.bytes},
        {"mount_mirror_failing", "gauge",
         "1 if the mirror is off or its file does not follow the tree",
         mount->mirror_status.health >= WIRE__MIRROR_HEALTH__MIRROR_FAILING},
        {"mount_mirror_left_out_files", "gauge", "files whose data the mirror has not saved",
         mount->mirror_status.left_out},
        {"mount_mirror_age_seconds", "gauge", "time by which the mirror's file is behind the tree",
         mount->mirror_status.age_ms / 1000},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        prometheus_head(out, rows[i].name, rows[i].type, rows[i].help);
        prometheus_value(out, rows[i].name, label, rows[i].value);
    }
}

static void put_options(const struct mount *mount, const char *label, struct buffer *out)
{
    struct buffer labels = {0};
    buffer_printf(&labels, "%s,options=\"%s\"", label, mount->options->shown);
    prometheus_head(out, "mount_info", "gauge",
                    "1; the label has the options that differ from the defaults");
    prometheus_value(out, "mount_info", (const char *)labels.data, 1);
    buffer_done(&labels);
}

/* Writes one value for each kind of request seen so far. */
static void put_kinds(const struct mount *mount, const char *label, bool is_time,
                      struct buffer *out)
{
    const char *name = is_time ? "mount_request_seconds" : "mount_cache_hits_total";
    if (is_time) {
        prometheus_head(out, name, "histogram", "time from a request of the kernel to its answer");
    } else {
        prometheus_head(out, name, "counter", "requests of the kernel answered from memory");
    }
    for (uint32_t kind = 0; kind < LATENCY_KINDS; kind++) {
        const struct latency_kind *latency = latency_of(device_latency(mount->device), kind);
        struct buffer labels = {0};
        if (latency == NULL) {
            continue;
        }
        buffer_printf(&labels, "%s,operation=\"%s\"", label, latency_name(kind));
        const char *text = (const char *)labels.data;
        if (is_time) {
            prometheus_histogram(out, name, text, &latency->time);
        } else {
            prometheus_value(out, name, text, latency->from_memory);
        }
        buffer_done(&labels);
    }
}

void metrics_text(struct task *task)
{
    struct buffer text = {0};
    struct buffer label = {0};
    put_label(task->mount, &label);
    const char *mountpoint = (const char *)label.data;

    put_numbers(task->mount, mountpoint, &text);
    put_options(task->mount, mountpoint, &text);
    put_kinds(task->mount, mountpoint, /* is_time */ true, &text);
    put_kinds(task->mount, mountpoint, /* is_time */ false, &text);
    buffer_done(&label);
    own_reply_text(task, &text, ERR_OK);
}
