/* SPDX-License-Identifier: Apache-2.0
 *
 * Membership changes that clients request. Event loop thread only.
 */
#pragma once

#include "server/base/state.h"

/* Sends `change` or `reconfig` to the leader on behalf of a client. Set one of the two, and pass NULL for the other.
 * client_protocol.members_answered reports the outcome, possibly before this call returns. Fails with ERR_NO_LEADER or
 * ERR_LIMIT, and then sends nothing. */
enum err member_requests_begin(struct replica *replica, struct client *client, uint64_t call,
                               Wire__MembersChange *change, Wire__Reconfig *reconfig);
void member_requests_client_closed(struct replica *replica, const struct client *client);
/* Times out the requests that the leader has not answered. */
void member_requests_iteration(struct replica *replica);

/* Handles a request from another replica that believes this replica to be the leader. Fails with ERR_MALFORMED. */
enum err member_requests_take(struct replica *replica, uint64_t from,
                              const Wire__MembersAsk *request);
/* Handles the leader's reply. */
void member_requests_answered(struct replica *replica, const Wire__MembersTold *reply);
