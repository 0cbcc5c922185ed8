/* SPDX-License-Identifier: Apache-2.0
 *
 * The health of the ensemble (server/ensemble/health.h) as a message of the native protocol.
 */
#include "server/native/status_health.h"

#include <string.h>

static ProtobufCBinaryData text_of(const char *text)
{
    return wire_bytes(text, text != NULL ? strlen(text) : 0);
}

static void fill_member(const struct health_member *member, Wire__MemberHealth *row)
{
    wire__member_health__init(row);
    row->id = member->id;
    row->address = text_of(member->address);
    row->role = text_of(member->role);
    row->unreachable = member->has[RISK_UNREACHABLE];
    row->unreachable_since_s = member->unreachable_since_s;
    row->version = text_of(member->version);
    row->disk_bytes = member->disk_bytes;
    row->disk_free_bytes = member->disk_free_bytes;
    row->clock_known = member->has_clock;
    row->clock_ahead_ms = member->clock_ahead_ms;
    row->lag_known = member->has_lag;
    row->lag_entries = member->lag_entries;
}

void status_health_fill(const struct replica *replica, const struct client *client,
                        struct status_health *out)
{
    const struct health *health = &out->health;
    Wire__Health *message = &out->message;

    health_evaluate(replica, &out->health);
    wire__health__init(message);
    message->state = text_of(health_state_name(health->state));
    message->spare_voters = health->spare_voters;
    if (client->origin.is_bound) {
        return;
    }
    message->summary = text_of(health->summary);
    message->n_members = health->member_count;
    message->members = out->member_pointers;
    for (size_t i = 0; i < health->member_count; i++) {
        fill_member(&health->member[i], &out->members[i]);
        out->member_pointers[i] = &out->members[i];
    }
    message->n_reasons = health->reason_count;
    message->reasons = out->reason_pointers;
    for (size_t i = 0; i < health->reason_count; i++) {
        wire__health_reason__init(&out->reasons[i]);
        out->reasons[i].kind = text_of(health_risk_name(health->reason[i].risk));
        out->reasons[i].member = health->reason[i].member;
        out->reasons[i].text = text_of(health->reason[i].text);
        out->reason_pointers[i] = &out->reasons[i];
    }
}
