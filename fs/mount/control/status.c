/* SPDX-License-Identifier: Apache-2.0
 *
 * Builds the text of `.quorumfs/status` and `.quorumfs/members`.
 */
#include "fs/mount/control/own.h"

#include <inttypes.h>
#include <string.h>

#include "common/base/clock.h"
#include "common/base/text.h"
#include "common/host/key_file.h"
#include "fs/mount/inject/inject.h"
#include "fs/mount/locks/claim.h"
#include "fs/mount/locks/lease.h"
#include "fs/mount/locks/lifetime.h"
#include "fs/mount/locks/watched.h"
#include "fs/mount/nodes/name_cache.h"

/* ---- status ---- */

static const char *state_of(struct mount *mount, const struct client_status *status)
{
    if (status->is_key_refused) {
        return "key refused";
    }
    if (status->state == CLIENT_LOST) {
        return "session lost";
    }
    if (status->replica == 0) {
        return "no replica";
    }
    if (status->leader == 0) {
        return status->is_behind ? "replica behind" : "no leader";
    }
    if (inode_find(mount, mount->root_ino)->gone) {
        return "directory removed";
    }
    return mount->events_missing || !status->is_attached ? "catching up" : "ok";
}

const char *status_state(struct mount *mount)
{
    const struct client_status status = mount_status(mount);
    return state_of(mount, &status);
}

uint64_t status_unpublished(const struct mount *mount)
{
    uint64_t count = 0;
    for (const struct inode *inode = mount->inodes; inode != NULL; inode = inode->hh.next) {
        count += inode->publish != NULL;
    }
    return count;
}

static void put_mirror(const struct mirror_status *mirror, struct buffer *out)
{
    const char *error = mirror->reason != NULL    ? mirror->reason
                        : mirror->save_errno != 0 ? strerror(mirror->save_errno)
                                                  : "-";
    buffer_printf(out,
                  "mirror %s\nmirror_nodes %" PRIu64 "\nmirror_bytes %" PRIu64
                  "\nmirror_zxid %" PRIu64 "\nmirror_saved_zxid %" PRIu64
                  "\nmirror_error %s\nmirror_health %s\nmirror_age_ms %" PRIu64
                  "\nmirror_left_out %" PRIu64 "\n",
                  mirror->state, mirror->nodes, mirror->bytes, mirror->zxid, mirror->saved_zxid,
                  error, wire_mirror_health(mirror->health), mirror->age_ms, mirror->left_out);
}

void status_text(struct task *task)
{
    struct mount *mount = task->mount;
    struct client_status status = mount_status(mount);
    struct inject_stats injection = inject_stats(mount);
    uint64_t stale_ms =
        status.stale_since_ms == 0 ? 0 : clock_boottime_ms() - status.stale_since_ms;
    uint64_t lag =
        status.zxid_seen > status.replica_zxid ? status.zxid_seen - status.replica_zxid : 0;
    const struct {
        const char *name;
        uint64_t value;
    } numbers[] = {
        {"session", status.session},
        {"replica", status.replica},
        {"leader", status.leader},
        {"zxid", status.zxid_seen},
        {"lag", lag},
        {"stale_ms", stale_ms},
        {"reconnects", status.reconnects},
        {"restores", status.restores},
        {"lost_closes", mount->publishes->lost_closes},
        {"lost_sessions", mount->lease->lost_sessions},
        {"lost_locks", mount->lease->lost_locks},
        {"lost_nodes", mount->lease->lost_nodes},
        {"kept_nodes", mount->lifetimes->owned_nodes},
        {"kept_by", watched_count(mount)},
        {"unpublished", status_unpublished(mount)},
        {"nodes", HASH_COUNT(mount->inodes)},
        {"content_bytes", mount->contents.bytes},
        {"old_versions", mount->old_versions.count},
        {"old_version_bytes", mount->old_versions.bytes},
        {"file_bytes_max", mount_file_bytes_max(mount)},
        {"replayed", injection.done},
        {"replay_waiting", injection.waiting},
        {"replay_dropped", injection.dropped},
        {"requests", mount->requests},
        {"calls", status.calls},
        {"read_only", mount->options->read_only},
        {"name_cache", mount->name_cache->is_on},
        {"stopped_jobs", claims_stopped_jobs(mount)},
    };
    struct buffer text = {0};
    buffer_printf(&text, "state %s\nserver %s\n", state_of(mount, &status),
                  status.server[0] != '\0' ? status.server : "-");
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        buffer_printf(&text, "%s %" PRIu64 "\n", numbers[i].name, numbers[i].value);
    }
    buffer_printf(&text, "lineage %016" PRIx64 "%016" PRIx64 "\nroster %s\n",
                  get_be64(status.lineage), get_be64(status.lineage + 8), status.roster);
    const char *reason = mount->name_cache->off_reason;
    buffer_printf(&text, "name_cache_off %s\n", reason != NULL ? reason : "-");
    buffer_printf(&text, "options %s\nsource ", mount->options->shown);
    text_escape(&text, mount->options->source, strlen(mount->options->source),
                /* blanks_too */ false);
    buffer_printf(&text, "\nkey_fingerprint %s\n",
                  status.key != NULL ? key_file_fingerprint(status.key->secret).text : "-");
    if (mount->mirror != NULL) {
        put_mirror(&mount->mirror_status, &text);
    }
    own_reply_text(task, &text, ERR_OK);
}

/* ---- members ---- */

static void members_answered(struct task *task, enum err err, const Wire__Answer *answer)
{
    struct buffer text = {0};
    for (size_t i = 0; err == ERR_OK && i < answer->n_members; i++) {
        const Wire__Member *member = answer->members[i];
        buffer_printf(&text, "%" PRIu64 " %.*s %s %s\n", member->id, (int)member->address.len,
                      (const char *)member->address.data, member->voter ? "voter" : "learner",
                      member->connected ? "connected" : "-");
    }
    own_reply_text(task, &text, err);
}

void members_text(struct task *task)
{
    task_call(task, REQUEST_MEMBERS(), members_answered);
}
