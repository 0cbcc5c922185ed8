/* SPDX-License-Identifier: Apache-2.0
 *
 * Fills in the fields of a native client's operation that only a replica can know. The admitting replica writes them
 * into each change, also inside a transaction, because the tree has no configuration and a client may claim
 * anything.
 */
#pragma once

#include "common/buffer.h"
#include "common/wire.h"

struct op_context {
    uint32_t level;           /* feature level of the ensemble (common/version.h) */
    const struct buffer *acl; /* default ACL, for ZooKeeper clients, of new nodes; empty: none */
    uint64_t file_bytes_max;
    uint64_t fence;  /* the fence of the request */
    uint64_t key;    /* id of the client's key; 0: none */
    bool is_admin;   /* may state the key with which a restored node was made */
    bool keeps_face; /* the client's kernel keeps an open node's type (file or directory) */
    bool is_old;     /* an older mount: a node that it shows as a file may be a directory by now */
};

/* A completed operation. Points into the original operation and into the ACL. */
struct complete_op {
    Wire__Op op;
    struct complete_change *changes; /* one, or one per part of the transaction; owned */
    Wire__MultiOp multi;
    Wire__Part **pointers; /* owned */
};

/* Always call complete_op_done afterwards, also after an error. ERR_MEMORY; ERR_UNSUPPORTED: a transaction with
 * staged parts. */
enum err complete_op_init(struct complete_op *complete, const Wire__Op *op,
                          const struct op_context *context);
void complete_op_done(struct complete_op *complete);
