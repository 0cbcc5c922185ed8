/* SPDX-License-Identifier: Apache-2.0
 *
 * The health of the ensemble for a native client. Event loop thread only.
 */
#pragma once

#include "server/clients/client.h"
#include "server/ensemble/health.h"

/* `message` points into the other fields. */
struct status_health {
    struct health health;
    Wire__Health message;
    Wire__MemberHealth members[MEMBERS_MAX];
    Wire__MemberHealth *member_pointers[MEMBERS_MAX];
    Wire__HealthReason reasons[MEMBERS_MAX * HEALTH_RISKS];
    Wire__HealthReason *reason_pointers[MEMBERS_MAX * HEALTH_RISKS];
};

/* A client whose key is bound to a directory gets the state, but nothing about the members. */
void status_health_fill(const struct replica *replica, const struct client *client,
                        struct status_health *out);
