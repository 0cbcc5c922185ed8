/* SPDX-License-Identifier: Apache-2.0
 *
 * Copies a file or a directory of the tree, as of one moment, into a private local folder.
 *
 * The copy has the data, permission bits and modification times of the nodes, and also their owners if root makes it.
 * It has no set-user-ID and set-group-ID bits, extended attributes, devices, FIFOs or sockets. Its owner may read each
 * file and change each directory. Symbolic links are copied and never followed. The data of a directory is a file, as
 * in mounts.
 */
#pragma once

#include "fs/ctl/ctl.h"

/* The caller may set the first three fields, and zeroes the rest. */
struct checkout {
    size_t nodes_max;     /* 0: SUBTREE_NODES_MAX */
    uint64_t bytes_max;   /* limit for the data of all nodes; 0: none */
    bool is_strict;       /* a copy of today's state fails if any node changes meanwhile */
    struct buffer folder; /* private folder in $TMPDIR or /tmp, mode 0700; empty: none */
    struct buffer path;   /* path of the copy, inside `folder`; a C string */
    Wire__Attr attr;      /* of the node that was copied */
    uint64_t stamp;       /* a hash of the inode numbers, versions and times of all nodes */
};

/* Copies the node at `path`, a C string, as it was after the entry `zxid`. With zxid 0 it copies today's state, which
 * may change meanwhile. *out needs checkout_done also after an error.
 *
 * ERR_NO_NODE: there is no such node. ERR_BAD_VERSION: today's state has changed; try again. ERR_IO: a local file could
 * not be written; reported on stderr. ERR_INVALID: the node is a device, a FIFO or a socket. ERR_TOO_BIG: a
 * limit is exceeded. Errors of subtree_read. */
enum err checkout_make(struct ctl *ctl, const struct buffer *path, uint64_t zxid,
                       struct checkout *out);

/* Removes the folder with all its content, including files added later, and zeroes the struct. */
void checkout_done(struct checkout *checkout);
