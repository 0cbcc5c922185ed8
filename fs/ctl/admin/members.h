/* SPDX-License-Identifier: Apache-2.0
 *
 * Declarations shared by the files of `quorumctl members`. Deadlines are on the monotonic clock.
 */
#pragma once

#include "fs/ctl/admin/setup.h"

#define MEMBERS_ID_MAX 65535u

/* ---- members.c ---- */

/* Returns when the leader has accepted the change, which may still be lost. */
enum err members_request(struct ctl *ctl, const Wire__MembersChange *change, uint64_t until_ms);

/* Makes the change, and waits until it is complete. On failure, prints an error and returns false. */
bool members_apply(struct ctl *ctl, const Wire__MembersChange *change, uint64_t until_ms);

/* ---- members_add.c ---- */

/* Makes `host`, where `quorumctl setup --add` waits, a voter. Removes the member on `old` unless that is NULL. Connects by
 * itself. On failure, prints an error and returns false. */
bool members_add_host(struct ctl *ctl, const struct setup_host *host, const struct setup_host *old,
                      uint64_t wait_ms);

/* ---- members_offer.c ---- */

/* What a new host inherits from this host's replica. Starts zeroed. */
struct offer {
    struct buffer key;
    struct buffer settings; /* lines of quorumd.conf, as a C string */
    uint64_t priority;      /* for a host that takes clients */
};

/* On failure, prints an error and returns false. Call offer_done in any case. */
bool offer_read(struct offer *out);
void offer_done(struct offer *offer);

/* ---- members_key.c ---- */

/* Warns of the keys that may belong to the host of a member that leaves. */
void members_warn_of_keys(struct ctl *ctl, const Wire__Member *member);

/* Removes the key of a dead member's host, and warns of those keys about which it is in doubt. On failure, prints
 * an error and returns false. */
bool members_remove_keys(struct ctl *ctl, const Wire__Member *member);
