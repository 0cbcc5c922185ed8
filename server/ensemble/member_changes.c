/* SPDX-License-Identifier: Apache-2.0
 *
 * The leader changes the members, at the request of an operator or a ZooKeeper client, or on its own
 * (docs/internals/consensus.md, "Members").
 *
 * A new replica becomes a voter in three steps. First it is added as a joining learner whose incarnation is unknown.
 * When its hello arrives, its incarnation is recorded. When it has caught up, it becomes a voter. Each step is one
 * membership change, made by whichever replica is the leader at that time.
 *
 * A voter that comes back with a wiped data directory has a new incarnation. It is demoted to a learner, and then takes
 * the same steps. The demotion happens only if the old incarnation is silent. If the old incarnation still answers, no
 * data was lost. An operator has merely given the same id to two processes.
 *
 * Invariant: a new id must be higher than all earlier ones, so no id is used twice.
 */
#include "server/ensemble/member_changes.h"

#include <inttypes.h>
#include <string.h>
#include <strings.h>

#include "common/base/check.h"
#include "common/base/logging.h"
#include "common/host/parse.h"
#include "server/ensemble/members.h"
#include "server/ensemble/reconfig.h"
#include "server/ensemble/reports.h"
#include "server/ensemble/upkeep.h"

#define CHECK_MS 100u /* how often the leader checks whether a membership change is due */
/* a learner can become a voter if it lacks at most this many log entries */
#define CAUGHT_UP  1000u
#define HOST_BYTES 256u

/* ---- requested changes ---- */

static enum err change(const struct replica *replica, const struct raft_members *wanted)
{
    return replica_step(replica, &(struct raft_event){.type = RAFT_EV_CHANGE, .members = wanted});
}

static struct raft_member *find(struct raft_members *members, uint64_t id)
{
    for (size_t i = 0; i < members->count; i++) {
        if (members->member[i].id == id) {
            return &members->member[i];
        }
    }
    return NULL;
}

/* Sets a member's address, which must be unique. */
static enum err set_address(const struct raft_members *members, const ProtobufCBinaryData *address,
                            struct raft_member *member)
{
    char text[sizeof member->address] = "";
    char host[HOST_BYTES];
    uint16_t port = 0;

    if (address->len == 0 || address->len >= sizeof text ||
        memchr(address->data, '\0', address->len) != NULL) {
        return ERR_INVALID;
    }
    memcpy(text, address->data, address->len);
    if (parse_address(text, 0, host, sizeof host, &port) != ERR_OK || port == 0) {
        return ERR_INVALID;
    }
    for (size_t i = 0; i < members->count; i++) {
        const struct raft_member *other = &members->member[i];
        if (other->id != member->id && strcasecmp(other->address, text) == 0) {
            return ERR_ADDRESS_USED;
        }
    }
    memcpy(member->address, text, sizeof text);
    return ERR_OK;
}

static enum err add(struct raft_members *members, uint64_t id, const ProtobufCBinaryData *address)
{
    struct raft_member member = {.id = id, .joining = true};
    enum err err = id != 0 ? set_address(members, address, &member) : ERR_INVALID;
    const struct raft_member *known = find(members, id);

    if (err == ERR_INVALID) {
        return err;
    }
    /* Succeed if the member has been added already. The request might be a retry after a lost answer. */
    if (known != NULL && (known->voter || known->joining) &&
        strcasecmp(known->address, member.address) == 0) {
        return ERR_OK;
    }
    if (id <= members->last_id) {
        return ERR_MEMBER_USED;
    }
    if (err != ERR_OK) {
        return err;
    }
    if (members->count == MEMBERS_MAX) {
        return ERR_MEMBERS_FULL;
    }
    members->member[members->count++] = member;
    members->last_id = id;
    return ERR_OK;
}

static void drop(struct raft_members *members, const struct raft_member *member)
{
    size_t at = (size_t)(member - members->member);

    memmove(&members->member[at], &members->member[at + 1],
            (members->count - at - 1) * sizeof members->member[0]);
    members->count--;
}

/* Applies the requested change to `members`. */
static enum err edit(const Wire__MembersChange *wanted, struct raft_members *members)
{
    struct raft_member *member = find(members, wanted->id);
    bool is_end_of_vote = wanted->action == WIRE__MEMBERS_ACTION__MEMBERS_REMOVE ||
                          wanted->action == WIRE__MEMBERS_ACTION__MEMBERS_DEMOTE;

    if (wanted->action == WIRE__MEMBERS_ACTION__MEMBERS_ADD) {
        return add(members, wanted->id, &wanted->address);
    }
    if (!is_end_of_vote && wanted->action != WIRE__MEMBERS_ACTION__MEMBERS_PROMOTE &&
        wanted->action != WIRE__MEMBERS_ACTION__MEMBERS_MOVE) {
        return ERR_INVALID;
    }
    if (member == NULL) {
        return ERR_MEMBER_NONE;
    }
    if (wanted->action == WIRE__MEMBERS_ACTION__MEMBERS_MOVE) {
        return set_address(members, &wanted->address, member);
    }
    if (is_end_of_vote && member->voter && raft_members_voters(members) == 1) {
        return ERR_LAST_VOTER;
    }
    if (wanted->action == WIRE__MEMBERS_ACTION__MEMBERS_REMOVE) {
        drop(members, member);
    } else if (wanted->action == WIRE__MEMBERS_ACTION__MEMBERS_DEMOTE) {
        member->voter = false;
        member->joining = false;
    } else {
        member->joining = !member->voter;
    }
    return ERR_OK;
}

/* True if replica `id` would give up leadership again right after taking over. That happens if its disk is nearly full
 * while some other voter has space. */
static bool would_hand_over_again(const struct replica *replica, uint64_t id)
{
    return upkeep_is_low(replica, id) &&
           (!upkeep_is_low(replica, replica->identity.id) ||
            handover_successor(replica, members_now(replica), /* has_space */ true) != 0);
}

/* Starts a leadership transfer. Refuses a transfer that cannot succeed, because the attempt would only delay writes. */
static enum err transfer(const struct replica *replica, uint64_t id)
{
    const struct raft_members *members = members_now(replica);
    struct raft_event event = {.type = RAFT_EV_TRANSFER, .peer = id};

    if (id == replica->identity.id) {
        return ERR_OK;
    }
    if (id == 0 && raft_members_voters(members) == 1) {
        return ERR_LAST_VOTER;
    }
    if (id == 0) {
        event.peer = handover_choice(replica, members);
    }
    struct progress progress = reports_progress(replica, event.peer);
    if (would_hand_over_again(replica, event.peer)) {
        return ERR_MEMBER_FULL;
    }
    if (event.peer == 0 || progress.absence.is_absent || progress.is_behind) {
        return ERR_MEMBER_AWAY;
    }
    return replica_step(replica, &event);
}

static const struct raft_peer_status *status_of(const struct raft_status *status, uint64_t id)
{
    for (size_t i = 0; i < status->peer_count; i++) {
        if (status->peer[i].id == id) {
            return &status->peer[i];
        }
    }
    return NULL;
}

/* True if a majority of the new voters is connected. Without such a majority, the membership change would stop the
 * ensemble. */
static bool has_quorum(const struct replica *replica, const struct raft_status *status,
                       const struct raft_members *members)
{
    size_t up = 0;

    for (size_t i = 0; i < members->count; i++) {
        const struct raft_member *member = &members->member[i];
        const struct raft_peer_status *known = status_of(status, member->id);
        bool is_up = member->id == replica->identity.id ||
                     (known != NULL && known->active && replica_is_connected(replica, member->id));
        up += member->voter && is_up;
    }
    return up > raft_members_voters(members) / 2;
}

/* Makes all of these changes, or none. */
static enum err try_parts(const struct replica *replica, Wire__MembersChange *const *parts,
                          size_t count)
{
    struct raft_members members = *members_now(replica);
    struct raft_status status;

    raft_status(replica->raft, &status);
    enum err err = status.change_ready ? ERR_OK : ERR_MEMBERS_BUSY;
    for (size_t i = 0; i < count && err == ERR_OK; i++) {
        err = edit(parts[i], &members);
    }
    if (err == ERR_OK && replica->options.lacks_peer_port &&
        members.count > members_now(replica)->count) {
        err = ERR_NO_PEER_PORT; /* The new member could never answer. */
    }
    if (err == ERR_OK && !has_quorum(replica, &status, &members)) {
        err = ERR_NO_QUORUM;
    }
    if (err != ERR_OK || count == 0) {
        return err;
    }
    const struct raft_member *self = raft_members_find(&members, replica->identity.id);
    if (self == NULL || !self->voter) {
        /* This replica would no longer be a voter, so the next leader must make the change. */
        handover(replica, &members);
        return ERR_MEMBERS_BUSY;
    }
    return change(replica, &members);
}

/* Makes all of these changes or none, and logs the result. Leader only. */
static enum err execute_parts(const struct replica *replica, Wire__MembersChange *const *parts,
                              size_t count)
{
    enum err err = try_parts(replica, parts, count);

    /* Do not log a request that was refused because it came too early. Clients repeat such requests, and the messages
     * would flood the log. */
    for (size_t i = 0; i < count && err != ERR_MEMBERS_BUSY && err != ERR_NO_QUORUM; i++) {
        log_info("replica", "members_change", "action=%d id=%" PRIu64 " address=\"%.*s\" err=%s",
                 (int)parts[i]->action, parts[i]->id, (int)parts[i]->address.len,
                 (const char *)parts[i]->address.data, err_name(err));
    }
    return err;
}

/* True if the member with this id was permanently removed. A removed id is missing from the committed member list, and
 * is at most last_id (the highest id that any member ever had). Ids are never reused. */
static bool was_removed(const struct replica *replica, uint64_t id)
{
    uint64_t index = 0;
    const struct raft_members *members = members_committed(replica, &index);

    return id != 0 && id <= members->last_id && raft_members_find(members, id) == NULL;
}

/* True if the reconfig leaves each member in the role that ZooKeeper clients see. */
static bool keeps_roles(const struct replica *replica, const Wire__Reconfig *reconfig)
{
    for (size_t i = 0; i < reconfig->n_changes; i++) {
        const Wire__MembersChange *part = reconfig->changes[i];
        const struct raft_member *member = raft_members_find(members_now(replica), part->id);
        if (part->action != WIRE__MEMBERS_ACTION__MEMBERS_DEMOTE || member == NULL ||
            member->voter) {
            return false;
        }
    }
    return true;
}

static enum err execute_reconfig(const struct replica *replica, const Wire__Reconfig *reconfig)
{
    uint64_t version = 0;

    if (!reconfig_is_published(replica, &version)) {
        return ERR_MEMBERS_BUSY; /* The tree does not show the newest members yet. */
    }
    if (version != reconfig->version) {
        return ERR_BAD_VERSION;
    }
    bool renews = keeps_roles(replica, reconfig);
    enum err err = execute_parts(replica, reconfig->changes, reconfig->n_changes);
    return err == ERR_OK && renews ? reconfig_renew(replica) : err;
}

enum err member_changes_execute(const struct replica *replica, Wire__MembersChange *change,
                                const Wire__Reconfig *reconfig)
{
    struct raft_status status;

    raft_status(replica->raft, &status);
    if (status.role != RAFT_LEADER) {
        return ERR_NO_LEADER;
    }
    if (change == NULL) {
        CHECK(reconfig != NULL);
        return execute_reconfig(replica, reconfig);
    }
    if (change->action == WIRE__MEMBERS_ACTION__MEMBERS_TRANSFER) {
        return transfer(replica, change->id);
    }
    if (change->action == WIRE__MEMBERS_ACTION__MEMBERS_REMOVE &&
        was_removed(replica, change->id)) {
        return ERR_OK; /* The request is a retry after a lost answer. */
    }
    return execute_parts(replica, &change, 1);
}

/* ---- changes by the leader itself ---- */

/* Makes the change that is due for this member, if any: demotes a voter whose data directory was wiped, records a new
 * incarnation, or promotes a joining learner that has caught up. Returns true if `member` was changed. */
static bool step(const struct replica *replica, const struct raft_status *status,
                 struct raft_member *member)
{
    const struct peer *peer = peers_find(replica->peers, member->id);
    const struct raft_peer_status *known = status_of(status, member->id);
    /* True if the member has come back with a different data directory. This test compares incarnations and does not ask
     * whether the directory is empty. The reason is that an earlier leader might have begun to fill the directory, and then
     * failed before committing the membership change. */
    bool is_other = peer != NULL && peer->known && peer->incarnation != member->incarnation &&
                    replica_is_connected(replica, member->id);

    if (known == NULL) {
        return false;
    }
    if (is_other && !known->active && member->voter) {
        log_warn("replica", "member_wiped", "peer=%" PRIu64 " action=\"replaced\"", member->id);
        member->voter = false;
        member->joining = true;
        return true;
    }
    if (is_other && !known->active) {
        member->incarnation = peer->incarnation;
        return true;
    }
    if (member->joining && !member->voter && member->incarnation != 0 && known->active &&
        !known->snapshot && known->match_index + CAUGHT_UP >= status->commit_index &&
        known->match_index > 0) {
        member->voter = true;
        member->joining = false;
        return true;
    }
    return false;
}

void member_changes_iteration(struct replica *replica)
{
    struct raft_members members = *members_now(replica);
    struct raft_status status;

    raft_status(replica->raft, &status);
    if (!status.change_ready || replica->now_ms < replica->member_changes.due_ms) {
        return;
    }
    replica->member_changes.due_ms = replica->now_ms + CHECK_MS;
    for (size_t i = 0; i < members.count; i++) {
        if (step(replica, &status, &members.member[i])) {
            enum err err = change(replica, &members);
            log_info("replica", "members_step", "peer=%" PRIu64 " voter=%d err=%s",
                     members.member[i].id, members.member[i].voter ? 1 : 0, err_name(err));
            return;
        }
    }
}
