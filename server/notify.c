/* SPDX-License-Identifier: Apache-2.0
 *
 * Notifies clients of an applied entry. First its changes are recorded (recent_changes.h) and sent to all watchers.
 * Then the answer is sent to the requesting client. Sending the notifications can take several iterations. A transaction can
 * have 65,536 changes, and a change can have 50,000 watchers.
 *
 * Invariant: until all notifications are sent, client requests wait (replica_is_notifying) and no other code reads
 * the tree for a client. So no client sees the effect of an entry before its notification.
 */
#include "server/clients/audit.h"
#include "server/clients/command.h"
#include "server/clients/leases.h"
#include "server/clients/recent_changes.h"
#include "server/ensemble/agreement.h"
#include "server/ensemble/scrubs.h"
#include "server/native/native.h"
#include "server/replica.h"
#include "server/replica_internal.h"
#include "server/zk/zk.h"

#define ITERATION_CHANGES \
    1500u           /* changes per iteration: about 8 ms if all the work is watch events */
#define WATCHERS 8u /* this many watch events cost as much work as one change */

/* Records a directory's number of children in the list of the largest directories. */
static void note_directory(struct stats *stats, uint64_t ino, uint64_t children)
{
    struct stats_large *to = &stats->large[0];

    for (size_t i = 0; i < STATS_LARGE; i++) {
        struct stats_large *large = &stats->large[i];
        if (large->ino == ino && large->children != 0) {
            large->children = children;
            return;
        }
        to = large->children < to->children ? large : to;
    }
    if (children > to->children) {
        *to = (struct stats_large){.ino = ino, .children = children};
    }
}

void notify_begin(struct replica *replica, uint64_t index, const struct tree_result *result)
{
    replica->loop->notifier = (struct notifier){
        .index = index, .result = *result, .maker = native_maker(replica, result)};
    for (size_t i = 0; i < result->change_count; i++) {
        const struct node_attr *parent = &result->changes[i].parent_attr;
        if (parent->children >= STATS_LARGE_MIN) {
            note_directory(&replica->stats, parent->ino, parent->children);
        }
    }
    if (result->pin_path.len != 0) {
        recent_changes_add_pin(replica->recent_changes, index, result->pin_path,
                               result->pin_change);
    }
    zk_events_begin(replica, result);
}

static void notify_change(struct replica *replica, const struct notifier *notifier, size_t at)
{
    const struct tree_result *result = &notifier->result;
    /* Only mounts use `unfinished` and `stays_open`. So if nothing else has changed, ZooKeeper clients hear nothing. */
    bool is_for_all = !result->changes[at].only_finished;

    if (is_for_all) {
        zk_names_apply_change(replica, &result->changes[at]);
    }
    recent_changes_add(replica->recent_changes, replica->tree, result->changes,
                       result->change_count, at, notifier->maker);
    audit_change(replica, result, at, recent_changes_newest(replica->recent_changes));
    native_event(replica, result, at, notifier->maker);
    if (is_for_all) {
        zk_event(replica, result, recent_changes_newest(replica->recent_changes));
    }
}

void notify_end(struct replica *replica, uint64_t index)
{
    replica->loop->notifier.index = 0;
    replica->applied_index = index;
    agreement_applied(replica);
    scrubs_applied(replica);
}

size_t notify_continue(struct replica *replica)
{
    struct notifier *notifier = &replica->loop->notifier;
    const struct tree_result *result = &notifier->result;
    uint64_t events_before = replica->events_sent;
    size_t work = 0;

    for (size_t sent = 1; notifier->sent < result->change_count && work < ITERATION_CHANGES;
         sent++) {
        notify_change(replica, notifier, notifier->sent++);
        work = sent + (size_t)(replica->events_sent - events_before) / WATCHERS;
    }
    if (notifier->sent < result->change_count) {
        return work;
    }
    notify_end(replica, notifier->index);
    /* Send the lock grants after the changes. When a client gets the lock of a dead session, the client then already
     * knows that the session's nodes are gone. */
    native_grants(replica, result);
    leases_follow(replica, result);
    commands_applied(replica, result);
    return work;
}

bool replica_is_notifying(const struct replica *replica)
{
    return replica->loop->notifier.index != 0;
}
