/* SPDX-License-Identifier: Apache-2.0
 *
 * The members of the ensemble as shown to ZooKeeper clients in /zookeeper/config.
 *
 * The members are stored in Raft configuration entries, but only commands can change the tree. Those entries also lack
 * the client addresses, which each replica announces itself. So the leader writes the text. It compares the expected
 * text (quorum_text.h) with the one in the tree, and proposes a ConfigOp if they differ. This works for any kind of
 * membership change, and a new leader completes the work of the previous one. An ensemble that never had more than one
 * member publishes nothing, like a standalone ZooKeeper.
 *
 * Thread of the loop.
 */
#pragma once

#include "server/base/state.h"
#include "server/ensemble/quorum_text.h"

/* Lists the members in order, each with the client address to publish. ERR_MEMORY. */
enum err reconfig_servers(const struct replica *replica, const struct raft_members *members,
                          struct quorum_servers *out);

void reconfig_turn(struct replica *replica);

/* On the leader: true if the text in the tree matches the current members. *out_version is the version of that
 * text. */
bool reconfig_is_published(const struct replica *replica, uint64_t *out_version);
