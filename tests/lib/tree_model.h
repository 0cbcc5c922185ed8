/* SPDX-License-Identifier: Apache-2.0
 *
 * The simplest possible model of the tree: an array of nodes with linear search. test_tree_model.c applies the same
 * operations to the model and to the tree.
 */
#pragma once

#include "tests/lib/tree_fixture.h"

#define NODES_MAX   1024u
#define MODEL_BYTES 3000u /* the most bytes of one write */

/* One name. A file with several names has one node per name, all with the same data. */
struct model_node {
    bool live;
    size_t parent;
    char name;
    enum node_kind kind;
    uint64_t ino;
    uint8_t *data;
    size_t data_len;
    uint32_t version;
    uint64_t creates;
    uint64_t nodes_max; /* quota; both 0: none */
    uint64_t bytes_max;
    bool owned;          /* ephemeral; the model has only one session */
    enum node_face kept; /* the face that a mount kept when it wrote the data */
    size_t file;         /* if not 0, an id shared by all names of one file */
};

struct model {
    struct model_node nodes[NODES_MAX];
    size_t count; /* nodes ever made; the root is node 0 */
};

/* Operations by path, as those of the fixture; each name in a path is one letter. */
enum err model_create(struct model *model, const char *path, enum node_kind kind, bool ephemeral,
                      const ProtobufCBinaryData *bytes);
enum err model_remove(struct model *model, const char *path, Wire__RemoveWhat what);
enum err model_remove_subtree(struct model *model, const char *path);
enum err model_rename(struct model *model, const char *from, const char *to, int flags);
enum err model_link(struct model *model, const char *path, const char *to);
enum err model_write(struct model *model, const char *path, const Wire__WriteOp *op);
enum err model_quota(struct model *model, const char *path, const Wire__QuotaOp *op);

size_t model_children(const struct model *model, size_t parent, bool dirs_only);
size_t model_links(const struct model *model, size_t node);
/* True if new nodes in this directory end with the session. */
bool model_is_kept(const struct model *model, size_t dir);
void model_path(const struct model *model, size_t at, char *path);
void model_set_data(struct model_node *node, const uint8_t *data, size_t len);
