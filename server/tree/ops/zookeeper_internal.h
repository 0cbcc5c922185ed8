/* SPDX-License-Identifier: Apache-2.0
 *
 * What the rest of the tree needs of ops/zookeeper.c. Private to server/tree.
 */
#pragma once

#include "server/tree/tree_internal.h"

void zxid_bases_load(struct tree *tree);
void import_target_load(struct tree *tree);
/* Creates /zookeeper and the children that clients expect, where they are missing. */
void zookeeper_nodes_make(const struct apply *apply);
