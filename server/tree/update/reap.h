/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps track of containers and of nodes with a time to live. Private to server/tree.
 */
#pragma once

#include "server/tree/tree_internal.h"

/* Raises the recorded age of the ensemble to at least `age_ms`, and returns the recorded age. */
uint64_t age_raise(struct tree *tree, uint64_t age_ms);
/* True if a log entry should update the recorded age of the ensemble, because that age lags far behind `age_ms`. */
bool age_is_due(struct tree *tree, uint64_t age_ms);
/* Registers or unregisters a container or a node with a time to live. Ignores other nodes. */
void reapable_added(struct tree *tree, const struct node_attr *attr);
void reapable_removed(struct tree *tree, const struct node_attr *attr);
/* Restarts the node's time to live, if any, after its data was written or its mtime set. */
void reapable_renew(struct tree *tree, const struct node_attr *attr);
