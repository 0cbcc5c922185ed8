/* SPDX-License-Identifier: Apache-2.0
 *
 * Configurations: their encoding in a log entry, joint configurations and majorities.
 *
 *     u8 format (2), be64 last id, u8 count, then per member, ids ascending:
 *     be64 id, be64 incarnation, u8 flags (FLAG_...), u8 length of the address, address
 *
 * Decoding refuses extra or missing bytes: log entries contain no unknown fields.
 */
#include "server/raft/raft_internal.h"

#include <string.h>

#define FORMAT       2u
#define HEAD_BYTES   10u
#define MEMBER_BYTES 18u /* size of a member without its address */

#define FLAG_VOTER     1u
#define FLAG_WAS_VOTER 2u
#define FLAG_LEAVING   4u
#define FLAG_JOINING   8u
#define FLAGS_ALL      15u

static uint8_t flags_of(const struct raft_member *member)
{
    return (uint8_t)((member->voter ? FLAG_VOTER : 0) | (member->was_voter ? FLAG_WAS_VOTER : 0) |
                     (member->leaving ? FLAG_LEAVING : 0) | (member->joining ? FLAG_JOINING : 0));
}

void raft_members_encode(const struct raft_members *members, struct buffer *out)
{
    uint8_t bytes[HEAD_BYTES + MEMBERS_MAX * (MEMBER_BYTES + ADDRESS_BYTES_MAX)] = {FORMAT};
    uint8_t *at = bytes + HEAD_BYTES;

    CHECK(members->count > 0 && members->count <= MEMBERS_MAX);
    /* Encode last_id, or the highest id in the list if that id is higher. */
    put_be64(bytes + 1, MAX(members->last_id, members->member[members->count - 1].id));
    bytes[HEAD_BYTES - 1] = (uint8_t)members->count;
    for (size_t i = 0; i < members->count; i++) {
        const struct raft_member *member = &members->member[i];
        size_t address_len = strlen(member->address);
        CHECK_OP(address_len, <=, ADDRESS_BYTES_MAX);
        put_be64(at, member->id);
        put_be64(at + 8, member->incarnation);
        at[16] = flags_of(member);
        at[17] = (uint8_t)address_len;
        memcpy(at + MEMBER_BYTES, member->address, address_len);
        at += MEMBER_BYTES + address_len;
    }
    buffer_append(out, bytes, (size_t)(at - bytes));
}

/* Reads one member and advances *offset past it. False if the bytes are malformed. */
static bool member_decode(const uint8_t *data, size_t len, size_t *offset, struct raft_member *out)
{
    const uint8_t *at = data + *offset;

    if (len - *offset < MEMBER_BYTES) {
        return false;
    }
    out->id = get_be64(at);
    out->incarnation = get_be64(at + 8);
    out->voter = (at[16] & FLAG_VOTER) != 0;
    out->was_voter = (at[16] & FLAG_WAS_VOTER) != 0;
    out->leaving = (at[16] & FLAG_LEAVING) != 0;
    out->joining = (at[16] & FLAG_JOINING) != 0;
    size_t address_len = at[17];
    if (at[16] > FLAGS_ALL || len - *offset - MEMBER_BYTES < address_len ||
        memchr(at + MEMBER_BYTES, 0, address_len) != NULL) {
        return false;
    }
    memcpy(out->address, at + MEMBER_BYTES, address_len);
    out->address[address_len] = 0;
    *offset += MEMBER_BYTES + address_len;
    return true;
}

enum err raft_members_decode(const uint8_t *data, size_t len, struct raft_members *out)
{
    struct raft_members members = {0};
    size_t offset = HEAD_BYTES;
    uint64_t id_before = 0;

    if (len < HEAD_BYTES || data[0] != FORMAT || data[HEAD_BYTES - 1] == 0 ||
        data[HEAD_BYTES - 1] > MEMBERS_MAX) {
        return ERR_MALFORMED;
    }
    members.last_id = get_be64(data + 1);
    members.count = data[HEAD_BYTES - 1];
    for (size_t i = 0; i < members.count; i++) {
        if (!member_decode(data, len, &offset, &members.member[i]) ||
            members.member[i].id <= id_before) {
            return ERR_MALFORMED;
        }
        id_before = members.member[i].id;
    }
    if (offset != len || members.last_id < id_before) {
        return ERR_MALFORMED;
    }
    *out = members;
    return ERR_OK;
}

const struct raft_member *raft_members_find(const struct raft_members *members, uint64_t id)
{
    for (size_t i = 0; i < members->count; i++) {
        if (members->member[i].id == id) {
            return &members->member[i];
        }
    }
    return NULL;
}

size_t raft_members_voters(const struct raft_members *members)
{
    size_t voters = 0;

    for (size_t i = 0; i < members->count; i++) {
        voters += members->member[i].voter ? 1 : 0;
    }
    return voters;
}

bool raft_members_is_joint(const struct raft_members *members)
{
    for (size_t i = 0; i < members->count; i++) {
        if (members->member[i].was_voter) {
            return true;
        }
    }
    return false;
}

bool raft_members_can_follow(const struct raft_members *now, const struct raft_members *wanted)
{
    uint64_t id_before = 0;

    if (wanted->count == 0 || wanted->count > MEMBERS_MAX || raft_members_voters(wanted) == 0) {
        return false;
    }
    for (size_t i = 0; i < wanted->count; i++) {
        const struct raft_member *member = &wanted->member[i];
        const struct raft_member *other = raft_members_find(now, member->id);
        if (member->id <= id_before || member->was_voter || member->leaving) {
            return false;
        }
        /* A voter's incarnation must be known and must not change, because a configuration cannot count votes from two
         * incarnations of one id. To replace an incarnation, first demote the member to a learner. */
        if (member->voter && member->incarnation == 0) {
            return false;
        }
        if (other != NULL && (member->voter || other->voter) &&
            other->incarnation != member->incarnation) {
            return false;
        }
        id_before = member->id;
    }
    return true;
}

/* True if a member leaves or the set of voters changes. */
static bool needs_joint(const struct raft_members *now, const struct raft_members *wanted)
{
    for (size_t i = 0; i < now->count; i++) {
        const struct raft_member *after = raft_members_find(wanted, now->member[i].id);
        if (after == NULL || after->voter != now->member[i].voter) {
            return true;
        }
    }
    /* All current members keep their status. So the set of voters changes only if a new voter joins. The number of
     * voters then differs. */
    return raft_members_voters(wanted) != raft_members_voters(now);
}

/* Puts a member into its place by id. */
static enum err insert(struct raft_members *members, const struct raft_member *member)
{
    size_t at = members->count;

    if (at == MEMBERS_MAX) {
        return ERR_LIMIT;
    }
    while (at > 0 && members->member[at - 1].id > member->id) {
        members->member[at] = members->member[at - 1];
        at--;
    }
    members->member[at] = *member;
    members->count++;
    return ERR_OK;
}

enum err raft_members_between(const struct raft_members *now, const struct raft_members *wanted,
                              struct raft_members *out)
{
    enum err err = ERR_OK;

    *out = *wanted;
    out->last_id = MAX(wanted->last_id, now->last_id);
    if (!needs_joint(now, wanted)) {
        return ERR_OK;
    }
    for (size_t i = 0; i < out->count; i++) {
        const struct raft_member *before = raft_members_find(now, out->member[i].id);
        out->member[i].was_voter = before != NULL && before->voter;
    }
    for (size_t i = 0; i < now->count && err == ERR_OK; i++) {
        struct raft_member leaver = now->member[i];
        if (raft_members_find(wanted, leaver.id) == NULL) {
            leaver.was_voter = leaver.voter;
            leaver.voter = false;
            leaver.leaving = true;
            err = insert(out, &leaver);
        }
    }
    return err;
}

struct raft_members raft_members_final(const struct raft_members *joint)
{
    struct raft_members final = {.last_id = joint->last_id};

    for (size_t i = 0; i < joint->count; i++) {
        struct raft_member member = joint->member[i];
        if (!member.leaving) {
            member.was_voter = false;
            final.member[final.count++] = member;
        }
    }
    return final;
}

uint64_t raft_quorum(uint64_t *values, size_t count)
{
    if (count == 0) {
        return 0;
    }
    for (size_t i = 1; i < count; i++) {
        uint64_t value = values[i];
        size_t at = i;
        while (at > 0 && values[at - 1] < value) {
            values[at] = values[at - 1];
            at--;
        }
        values[at] = value;
    }
    return values[count / 2];
}
