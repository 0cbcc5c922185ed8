/* SPDX-License-Identifier: Apache-2.0
 *
 * Hard links: files with several names. Private to server/tree.
 */
#pragma once

#include "server/tree/nodes/node.h"

/* ---- rows ---- */

/* The content of the 'N' row of a hard link. */
struct link_row {
    enum node_kind kind;
    uint64_t ino;
    /* The zxid of the log entry that gave the file this name. 0 if this is the file's original name. */
    uint64_t moved;
};

/* Returns false if the 'N' row holds a whole node instead of a link. */
bool link_row_decode(const uint8_t *row, size_t len, struct link_row *out);
/* Replaces *row with the row of the linked file. Fills in *out with the file's attributes as seen through this link. */
void link_load_attr(struct tree *tree, const struct link_row *link, uint64_t parent,
                    struct buffer *row, struct node_attr *out);
/* Gets the attributes of a child from its 'N' row. */
void link_child_attr(struct tree *tree, uint64_t parent, const uint8_t *row, size_t len,
                     struct node_attr *out);
/* The key of the 'P' row of one name. */
struct row_key key_of_link(uint64_t ino, uint64_t parent, struct node_name name);
/* Writes the rows for the name that is set in `node`. */
void link_store_name(struct tree *tree, const struct node *node);

/* ---- names ---- */

/* One name of a node; valid until the next call that lists names. */
struct link_name {
    uint64_t parent;
    struct node_name name;
};

/* The first name of a hard-linked file. Names are ordered by directory, then by name. */
struct link_name link_first_name(struct tree *tree, uint64_t ino);
/* Lists the node's names for link_name_at and returns their number. */
size_t link_names(struct tree *tree, const struct node *node);
const struct link_name *link_name_at(const struct tree *tree, size_t i);
/* Loads a node by a name that it has in the directory `parent`. Returns false if there is no such node. */
bool link_load_in(struct tree *tree, uint64_t ino, uint64_t parent, struct node *out);
/* Loads the node `ino` under the name that the log entry `zxid` gave it. Returns false if that name is gone or can no
 * longer be identified. *out might then hold the node under a different name. */
bool link_load_made(struct tree *tree, uint64_t ino, uint64_t zxid, struct node *out);
