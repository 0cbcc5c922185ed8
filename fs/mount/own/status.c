/* SPDX-License-Identifier: Apache-2.0
 *
 * Builds the text of `.quorumfs/status` and `.quorumfs/members`.
 */
#include "fs/mount/own/status.h"

#include "common/clock.h"
#include "fs/mount/locks/lease.h"
#include "fs/mount/locks/lifetime.h"
#include "fs/mount/locks/watched.h"
#include "fs/mount/own/own.h"
#include "fs/mount/replay/replay.h"

/* ---- status ---- */

static const char *state_of(const struct mount *mount, const struct client_status *status)
{
    if (status->state == CLIENT_LOST) {
        return "session lost";
    }
    if (status->replica == 0) {
        return "no replica";
    }
    if (status->leader == 0) {
        return "no leader";
    }
    return mount->events_missing ? "catching up" : "ok";
}

uint64_t status_unpublished(const struct mount *mount)
{
    uint64_t count = 0;
    for (const struct inode *inode = mount->inodes; inode != NULL; inode = inode->hh.next) {
        count += inode->publish != NULL;
    }
    return count;
}

static enum err write_status(const struct mount *mount, struct buffer *out)
{
    struct client_status status;
    struct replay_stats replay = replay_stats(mount);
    client_status(mount->client, &status);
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
        {"content_bytes", mount->cached_bytes},
        {"file_bytes_max", mount_file_bytes_max(mount)},
        {"replayed", replay.done},
        {"replay_waiting", replay.waiting},
        {"replay_dropped", replay.dropped},
        {"requests", mount->requests},
        {"calls", status.calls},
        {"read_only", mount->options->read_only},
    };
    enum err err = buffer_printf(out, "state %s\nserver %s\n", state_of(mount, &status),
                                 status.server[0] != '\0' ? status.server : "-");
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0] && err == ERR_OK; i++) {
        err =
            buffer_printf(out, "%s %llu\n", numbers[i].name, (unsigned long long)numbers[i].value);
    }
    return err;
}

void status_text(struct task *task)
{
    struct buffer text = {0};
    enum err err = write_status(task->mount, &text);
    own_reply_text(task, &text, err);
}

/* ---- members ---- */

static enum err write_members(const Wire__Answer *answer, struct buffer *out)
{
    enum err err = ERR_OK;
    for (size_t i = 0; i < answer->n_members && err == ERR_OK; i++) {
        const Wire__Member *member = answer->members[i];
        err = buffer_printf(out, "%llu %.*s %s %s\n", (unsigned long long)member->id,
                            (int)member->address.len, (const char *)member->address.data,
                            member->voter ? "voter" : "learner",
                            member->connected ? "connected" : "-");
    }
    return err;
}

static void members_answered(struct task *task, enum err err, const Wire__Answer *answer)
{
    struct buffer text = {0};
    if (err == ERR_OK) {
        err = write_members(answer, &text);
    }
    own_reply_text(task, &text, err);
}

void members_text(struct task *task)
{
    task_call(task, REQUEST_MEMBERS(), members_answered);
}
