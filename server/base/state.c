/* SPDX-License-Identifier: Apache-2.0
 *
 * Gives the modules of a replica access to the consensus core.
 */
#include "server/base/state.h"

#include "common/check.h"
#include "common/version.h"

#define READS_FOR_ONE 16u /* one read in this many is timed */

enum err replica_step(const struct replica *replica, struct raft_event *event)
{
    event->now_ms = replica->now_ms;
    enum err err = raft_step(replica->raft, event);
    if (err == ERR_MEMORY) {
        replica->env.fail(replica->env.context, err, "consensus step");
    }
    return err;
}

enum err replica_propose(const struct replica *replica, const void *bytes, size_t len)
{
    struct raft_entry *entry = raft_entry_new(RAFT_ENTRY_COMMAND, bytes, len);
    if (entry == NULL) {
        replica->env.fail(replica->env.context, ERR_MEMORY, "new entry");
        return ERR_MEMORY;
    }
    entry->time_ns = replica->time_ns;
    bool may_go_back = tree_feature_level(replica->tree) >= FEATURE_GUARDS;
    struct raft_event event = {
        .type = RAFT_EV_PROPOSE, .entry = entry, .time_back_ns = may_go_back ? TIME_BACK_NS : 0};
    enum err err = replica_step(replica, &event);
    raft_entry_unref(entry);
    return err;
}

enum err replica_propose_op(const struct replica *replica, Wire__Op *op)
{
    Wire__Command command = WIRE__COMMAND__INIT;
    command.op = op;
    struct buffer bytes = {0};
    enum err err = wire_pack(&command.base, &bytes);
    if (err == ERR_OK) {
        err = replica_propose(replica, bytes.data, bytes.len);
    } else {
        replica->env.fail(replica->env.context, err, "packing an operation of the ensemble");
    }
    buffer_done(&bytes);
    return err;
}

uint64_t replica_clock_us(const struct replica *replica)
{
    return replica->env.clock_us != NULL ? replica->env.clock_us(replica->env.context)
                                         : replica->now_ms * 1000;
}

uint64_t replica_read_begins(struct replica *replica)
{
    return replica->stats.reads++ % READS_FOR_ONE == 0 ? replica_clock_us(replica) : 0;
}

void replica_read_ends(struct replica *replica, unsigned kind, uint64_t begin_us)
{
    CHECK(kind < STATS_READS);
    if (begin_us != 0) {
        histogram_add(&replica->stats.read[kind], replica_clock_us(replica) - begin_us);
    }
}

void replica_raft_status(const struct replica *replica, struct raft_status *out)
{
    *out = (struct raft_status){.role = RAFT_FOLLOWER};
    if (replica->raft != NULL) {
        raft_status(replica->raft, out);
    }
}
