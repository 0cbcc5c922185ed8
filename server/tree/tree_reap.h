/* SPDX-License-Identifier: Apache-2.0
 *
 * The age of the ensemble, and the nodes that expire by it. Private to server/tree.
 */
#pragma once

#include "server/tree/tree.h"

/* Raises the recorded age of the ensemble to at least `age_ms`, and returns the recorded age. */
uint64_t age_raise(struct tree *tree, uint64_t age_ms);
/* True if a log entry should record `age_ms` as the ensemble's age, because the recorded age is too far behind. */
bool age_is_due(struct tree *tree, uint64_t age_ms);
/* Registers or unregisters a container or a node with a time to live. Ignores other nodes. */
void reapable_added(struct tree *tree, const struct node_attr *attr);
void reapable_removed(struct tree *tree, const struct node_attr *attr);
/* Restarts the node's time to live, if any, after its data was written or its mtime set. */
void reapable_renew(struct tree *tree, const struct node_attr *attr);
