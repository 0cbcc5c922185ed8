/* SPDX-License-Identifier: Apache-2.0
 *
 * Gives the modules of a replica access to the consensus core.
 */
#include "server/base/state.h"

#include "common/base/check.h"
#include "common/base/version.h"

#define READS_FOR_ONE 16u /* one read in this many is timed */

enum err replica_step(const struct replica *replica, struct raft_event *event)
{
    event->now_ms = replica->now_ms;
    return raft_step(replica->raft, event);
}

void replica_signal(const struct replica *replica, struct raft_event event)
{
    if (replica->raft != NULL) {
        (void)replica_step(replica, &event);
    }
}

enum err replica_ask_read_index(const struct replica *replica, enum read_purpose purpose,
                                uint64_t number)
{
    uint64_t context = (uint64_t)purpose << READ_PURPOSE_SHIFT | number;

    return replica_step(replica, &(struct raft_event){.type = RAFT_EV_READ, .context = context});
}

enum err replica_pack(const Wire__Command *command, struct raft_entry **out)
{
    size_t len = wire__command__get_packed_size(command);

    if (len > COMMAND_BYTES_MAX) {
        return ERR_TOO_BIG;
    }
    *out = raft_entry_new(RAFT_ENTRY_COMMAND, /* data */ NULL, len);
    wire_pack_to(&command->base, (*out)->data, len);
    return ERR_OK;
}

static enum err append(const struct replica *replica, struct raft_entry *entry)
{
    bool may_go_back = tree_feature_level(replica->tree) >= FEATURE_GUARDS;
    struct raft_event event = {
        .type = RAFT_EV_PROPOSE, .entry = entry, .time_back_ns = may_go_back ? TIME_BACK_NS : 0};

    entry->time_ns = replica->time_ns;
    return replica_step(replica, &event);
}

enum err replica_propose(const struct replica *replica, const void *bytes, size_t len)
{
    struct raft_entry *entry = raft_entry_new(RAFT_ENTRY_COMMAND, bytes, len);
    enum err err = append(replica, entry);
    raft_entry_unref(entry);
    return err;
}

enum err replica_propose_entry(const struct replica *replica, struct raft_entry *entry)
{
    /* An entry that already has an index is shared with the log and must not change, so propose a copy. */
    if (entry->index != 0) {
        return replica_propose(replica, entry->data, entry->len);
    }
    return append(replica, entry);
}

enum err replica_propose_op(const struct replica *replica, Wire__Op *op)
{
    struct raft_entry *entry = NULL;
    enum err err = replica_pack(WIRE(Command, command, .op = op), &entry);

    if (err != ERR_OK) {
        replica->env.fail(replica->env.context, err, "packing an operation of the ensemble");
        return err;
    }
    err = append(replica, entry);
    raft_entry_unref(entry);
    return err;
}

uint64_t replica_clock_us(const struct replica *replica)
{
    return replica->env.clock_us != NULL ? replica->env.clock_us(replica->env.context)
                                         : replica->now_ms * 1000;
}

bool replica_is_connected(const struct replica *replica, uint64_t id)
{
    return replica->env.peer_is_connected(replica->env.context, id);
}

uint64_t replica_reached_leader(const struct replica *replica)
{
    return replica->is_cut_off ? 0 : replica->leader;
}

uint64_t replica_shown_leader(const struct replica *replica)
{
    return replica->serving ? replica_reached_leader(replica) : 0;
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

const char *replica_role_name(enum raft_role role)
{
    if (role == RAFT_LEADER) {
        return "leader";
    }
    return role == RAFT_FOLLOWER ? "follower" : "candidate";
}
