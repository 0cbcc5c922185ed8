/* SPDX-License-Identifier: Apache-2.0
 *
 * Completes a change of the attributes of a node. Private to server/tree.
 */
#pragma once

#include "server/tree/tree_internal.h"

/* Sets the ctime and the azxid of a node to those of the current entry. Call this when its attributes change. */
void attr_touch(const struct apply *apply, struct node_attr *attr);
/* Call after changing a node's attributes. Advances azxid, stores the node, reports the change and sets the command's
 * result. Returns ERR_OK. */
enum err attr_commit(struct apply *apply, struct node *node);
/* Call when the node's mode, owner, group or ACL is set. Increments aversion. If the node is a file that was never
 * written, also adds `permissions` to attr->permissions_set. `permissions` is a sum of PERMISSIONS_SET_* bits. */
void attr_note_permissions(const struct tree *tree, struct node_attr *attr, unsigned permissions);
