/* SPDX-License-Identifier: Apache-2.0
 *
 * Notifies clients of an applied entry: its changes go to the history and to all watchers, then its answer goes to
 * the client that asked. A transaction may have 65,536 changes, and a change 50,000 watchers, so this may take
 * several turns.
 *
 * Invariant: until all notifications are sent, client requests wait (replica_is_telling) and no other code reads
 * the tree for a client. So no client sees the effect of an entry before its notification.
 */
#include "server/clients/command.h"
#include "server/clients/history.h"
#include "server/clients/leases.h"
#include "server/conductor.h"
#include "server/ensemble/agreement.h"
#include "server/native/event.h"
#include "server/replica.h"
#include "server/zk/zk.h"

#define TURN_CHANGES 5000u /* changes per turn: about 5 ms */
#define WATCHERS     8u    /* this many watch events cost as much as one change */

static void note_directories(struct replica *replica, const struct tree_result *result)
{
    for (size_t i = 0; i < result->change_count; i++) {
        const struct node_attr *parent = &result->changes[i].parent_attr;
        if (parent->children >= FIGURES_LARGE_MIN) {
            figures_note_directory(&replica->figures, parent->ino, parent->children);
        }
    }
}

void telling_begin(struct replica *replica, uint64_t index, const struct tree_result *result)
{
    replica->conductor->telling =
        (struct telling){.index = index, .result = *result, .maker = native_maker(replica, result)};
    note_directories(replica, result);
    zk_events_begin(replica, result);
}

static void tell(struct replica *replica, const struct telling *telling, size_t at)
{
    const struct tree_result *result = &telling->result;

    if (result->changes[at].only_finished) { /* Only mounts have a use for it. */
        native_event(replica, &result->changes[at], telling->maker);
        return;
    }
    zk_names_told(replica, &result->changes[at]);
    history_add(replica->history, replica->tree, result->changes, result->change_count, at);
    native_event(replica, &result->changes[at], telling->maker);
    zk_event(replica, result, history_newest(replica->history));
}

void telling_end(struct replica *replica, uint64_t index)
{
    replica->conductor->telling.index = 0;
    replica->applied_index = index;
    agreement_applied(replica);
}

size_t telling_go_on(struct replica *replica)
{
    struct telling *telling = &replica->conductor->telling;
    const struct tree_result *result = &telling->result;
    uint64_t events_before = replica->events_sent;
    size_t work = 0;

    for (size_t told = 1; telling->told < result->change_count && work < TURN_CHANGES; told++) {
        tell(replica, telling, telling->told++);
        work = told + (size_t)(replica->events_sent - events_before) / WATCHERS;
    }
    if (telling->told < result->change_count) {
        return work;
    }
    telling_end(replica, telling->index);
    /* Grants follow the changes, so that the new holder of a dead session's lock knows that the session's nodes are
     * gone. */
    native_grants(replica, result);
    leases_follow(replica, result);
    commands_applied(replica, result);
    return work;
}

bool replica_is_telling(const struct replica *replica)
{
    return replica->conductor->telling.index != 0;
}
