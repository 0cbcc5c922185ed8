/* SPDX-License-Identifier: Apache-2.0
 *
 * Publishes the members of the ensemble to ZooKeeper clients as text in /zookeeper/config.
 *
 * The members are stored in Raft configuration entries. Applying such an entry cannot update the text, for two reasons.
 * Only commands can change the tree. And the text needs the client addresses, which each replica announces separately.
 *
 * So the leader regularly compares the expected text (quorum_text.h) with the text in the tree, and proposes a ConfigOp
 * if they differ. This covers every kind of membership change, even one that was made by a previous leader. An ensemble
 * that never had more than one member publishes nothing, like a standalone ZooKeeper.
 *
 * Curator replaces its connect string by the client addresses in the text, and so loses its chroot and its proxy. So the
 * text names them only on request. The tree keeps them apart from the text, because mounts need them. They leave the text only
 * when the leader has heard from all members that none asks for them.
 *
 * A client address is empty if its replica has none or has never run. A loopback address appears only while no replica has
 * another kind. The version is the zxid of the change, in hexadecimal.
 *
 * Event loop thread only.
 */
#pragma once

#include "server/base/state.h"
#include "server/ensemble/quorum_text.h"

/* Lists the members in order, each with its address for clients. */
void reconfig_servers(const struct replica *replica, const struct raft_members *members,
                      struct quorum_servers *out);

/* Returns what this replica's settings say about the addresses in the text; never ZK_PUBLISH_UNKNOWN. */
enum zk_publish reconfig_own_wish(const struct replica *replica);

void reconfig_iteration(struct replica *replica);

/* On the leader: gives the text a new version, although the members stay the same. This fires the watches on the text,
 * as each reconfig does in ZooKeeper. Fails like replica_propose_op. */
enum err reconfig_renew(const struct replica *replica);

/* On the leader: true if the text in the tree matches the current members. *out_version is the version of that
 * text. */
bool reconfig_is_published(const struct replica *replica, uint64_t *out_version);
