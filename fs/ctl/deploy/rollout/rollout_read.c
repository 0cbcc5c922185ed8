/* SPDX-License-Identifier: Apache-2.0
 *
 * The reads that `rollout` and `deploy` share. They poll, because the ensemble sends no event when a host reports.
 */
#include <stdlib.h>
#include <string.h>

#include "fs/ctl/core/resolve.h"
#include "fs/ctl/deploy/rollout/rollout.h"

#define PAGES_PER_PAUSE 4u

static ProtobufCBinaryData variable(const char *name)
{
    const char *value = getenv(name);

    return wire_bytes(value, value != NULL ? strlen(value) : 0);
}

static enum err read_table(struct ctl *ctl, Wire__RolloutRead *read, struct rollout_table *table)
{
    read->except_path = variable("QUORUMFS_TARGET");
    read->except_host = variable("QUORUMFS_HOST");
    return rollout_table_read(ctl, read, table);
}

enum err rollout_read(struct ctl *ctl, uint64_t begin_zxid, unsigned flags,
                      struct rollout_table *table)
{
    return rollout_read_at(ctl, wire_bytes(ctl->path.data, ctl->path.len), begin_zxid, flags,
                           table);
}

enum err rollout_read_at(struct ctl *ctl, ProtobufCBinaryData path, uint64_t begin_zxid,
                         unsigned flags, struct rollout_table *table)
{
    /* A key that may deploy the path sees as much here as in its deploy. */
    return read_table(ctl,
                      WIRE(RolloutRead, rollout_read, .at = AT_PATH(path.data, path.len),
                           .all_reports = (flags & ROLLOUT_ALL_REPORTS) != 0,
                           .without_bystanders = (flags & ROLLOUT_WITHOUT_BYSTANDERS) != 0,
                           .begin_zxid = begin_zxid, .for_deploy = true),
                      table);
}

enum err rollout_read_names(struct ctl *ctl, uint64_t begin_zxid, struct rollout_table *table)
{
    return read_table(ctl,
                      WIRE(RolloutRead, rollout_read, .at = AT_TARGET(ctl), .all_reports = true,
                           .begin_zxid = begin_zxid, .for_deploy = true, .with_names = true,
                           .without_bystanders = true),
                      table);
}

void rollout_pause(struct ctl *ctl, const struct rollout_table *table)
{
    for (size_t i = 0; i <= table->pages.count / PAGES_PER_PAUSE; i++) {
        ctl_pause(ctl);
    }
}

/* Returns false unless the replica answers that it has no leader. */
static bool explain_no_leader(struct ctl *ctl, const char *argument)
{
    struct client_status client;
    Wire__Answer *answer = NULL;
    size_t reachable = 0;

    client_status(ctl->client, &client);
    if (client.server[0] == '\0' || ctl_ask(ctl, REQUEST_STATUS(), &answer) != ERR_OK) {
        return false;
    }
    const Wire__Health *health = answer->status != NULL ? answer->status->health : NULL;
    bool has_none = health != NULL && answer->status->leader == 0;
    for (size_t i = 0; has_none && i < health->n_members; i++) {
        reachable += !health->members[i]->unreachable;
    }
    client_status(ctl->client, &client);
    if (has_none && health->n_members == 0) { /* A key for one directory sees no members. */
        (void)ctl_fail_because(ctl, argument, ERR_NO_LEADER,
                               "%s has no leader; nothing was changed", client.server);
    } else if (has_none) {
        (void)ctl_fail_because(
            ctl, argument, ERR_NO_LEADER,
            "%s has no leader, and reaches %zu of %zu replicas; nothing was changed", client.server,
            reachable, health->n_members);
    }
    ctl_free(answer);
    return has_none;
}

bool rollout_open(struct ctl *ctl, const char *argument, uint32_t session_ms)
{
    const struct client_options options = {.session = session_ms != 0, .timeout_ms = session_ms};

    if (ctl_end(ctl, argument, ctl_path(ctl, argument, &ctl->path)) != CTL_OK ||
        !ctl_connect_as(ctl, &options)) {
        return false;
    }
    enum err err = ctl_ask(ctl, REQUEST_SYNC(), NULL);
    if ((err == ERR_TIMEOUT || err == ERR_NO_LEADER) && explain_no_leader(ctl, argument)) {
        return false;
    }
    if (err == ERR_OK) {
        err = resolve_now(ctl, resolve_default(ctl), /* changes */ options.session, &ctl->path);
    }
    return ctl_end(ctl, argument, err) == CTL_OK;
}

uint64_t rollout_change_name(struct ctl *ctl, ProtobufCBinaryData path, uint64_t zxid)
{
    struct last_change change;
    bool is_known = zxid != 0 && path.len != 0 &&
                    moment_last_change(ctl, path, zxid, &change) == ERR_OK && change.zxid <= zxid;

    return is_known ? change.zxid : zxid;
}

uint64_t rollout_oldest_zxid(struct ctl *ctl, ProtobufCBinaryData path)
{
    Wire__Answer *answer = NULL;

    (void)ctl_ask(ctl, REQUEST_HISTORY_READ(AT_PATH(path.data, path.len)), &answer);
    uint64_t zxid = answer != NULL && answer->history != NULL ? answer->history->since_zxid : 0;
    ctl_free(answer);
    return zxid;
}
