/* SPDX-License-Identifier: Apache-2.0
 *
 * A move is an import that keeps ZooKeeper's sessions and zxids. Include it through tree.h.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct tree;
struct tree_session;

/* True if the session is imported, but the move has not finished whole. No client can attach to such a session. */
bool tree_session_is_pending(const struct tree *tree, const struct tree_session *session);

/* True if `id` is an imported session that no client has resumed. */
bool tree_session_has_not_returned(struct tree *tree, uint64_t id);

/* True if a client that returns from ZooKeeper with session `id` has seen changes that the files of the last move lacked.
 * *out_zxid is then the newest transaction of those files. */
bool tree_move_lacks(struct tree *tree, uint64_t id, uint64_t zxid_seen, uint64_t *out_zxid);
