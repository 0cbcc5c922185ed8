/* SPDX-License-Identifier: Apache-2.0
 *
 * The members of the ensemble as shown to ZooKeeper clients in /zookeeper/config.
 *
 * Members live in Raft configuration entries, only commands change the tree, and only a replica itself knows its
 * client address. So the leader writes the text: it compares the expected text (quorum_text.h) with the one in the
 * tree, and proposes a ConfigOp if they differ. This works for any kind of membership change, and a new leader
 * finishes unfinished work. An ensemble that never had more than one member publishes nothing, like a standalone
 * ZooKeeper.
 *
 * Thread of the loop.
 */
#ifndef QUORUMFS_SERVER_ENSEMBLE_RECONFIG_H
#define QUORUMFS_SERVER_ENSEMBLE_RECONFIG_H

#include "server/base/state.h"
#include "server/ensemble/quorum_text.h"

/* Lists the members in order, each with the client address to publish. ERR_MEMORY. */
enum err reconfig_servers(const struct replica *replica, const struct raft_members *members,
                          struct quorum_servers *out);

void reconfig_turn(struct replica *replica);

/* On the leader: true if the text in the tree matches the current members. *out_version is the version of that
 * text. */
bool reconfig_is_published(const struct replica *replica, uint64_t *out_version);

#endif
