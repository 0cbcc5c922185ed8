/* SPDX-License-Identifier: Apache-2.0
 *
 * Removes a name of a node. Private to server/tree.
 */
#pragma once

#include "server/tree/tree_internal.h"

/* Removes the name by which the node was loaded. If that was the last name, also removes the node. Afterwards
 * attr.links is the number of remaining names. The other attributes are up to date. For a removed node, they show its
 * final state. */
void link_drop(struct apply *apply, struct node *node);
