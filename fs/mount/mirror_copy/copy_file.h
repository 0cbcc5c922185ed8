/* SPDX-License-Identifier: Apache-2.0
 *
 * Converts between a copy and the bytes of its file. This module does no I/O.
 *
 * The file is a sequence of frames (common/wire/frame.h), each with one MirrorRecord of wire.proto:
 *
 *     head  part part ... commit  part ... commit  ...
 *
 * A part holds the records of a node, or a further piece of its data. A save appends the parts that have changed, and a
 * commit. Once those are durable, it overwrites the contents of the obsolete parts with zeros. The records of a directory
 * list its children, so a removal needs no part of its own. The state of the file is that of its last commit.
 *
 * Format 1 has the records of nodes in the place of parts, each node with all its data. It is only read.
 */
#pragma once

#include "fs/mount/mirror_copy/copy.h"
#include "fs/mount/mirror_copy/mirror_dir.h"

#define COPY_FILE_FORMAT 2u

/* The writer's state of a file. Starts zeroed, except for the first two fields. */
struct copy_file {
    bool with_private;        /* save the data of private nodes too */
    bool is_private;          /* the mount's options make every node private */
    size_t bytes;             /* length of the file; 0 makes the next save replace it */
    size_t obsolete_bytes;    /* the part of that length that a replacement would save */
    struct saved_node *nodes; /* what the file holds, by ino */
};

void copy_file_done(struct copy_file *file);

/* Fills in the change that brings the file up to date. *out must be zeroed; the caller frees it with mirror_dir_change_done.
 * If the change is not made, the caller must set file->bytes to 0. Fails with ERR_BUSY if the copy lacks names, or the
 * ACL of a directory that might be public, and with ERR_MEMORY. */
enum err copy_file_encode(struct copy_file *file, struct copy *copy, const Wire__MirrorHead *head,
                          int64_t time_ns, struct mirror_dir_change *out);

/* Sets is_public of all nodes. A node is public if every user of the host can read it under at least one of its names.
 * Fails as copy_file_encode does. */
enum err copy_file_find_public(const struct copy_file *file, struct copy *copy);

/* True if a save omits data or extended attributes of the node because it is not public. */
bool copy_file_withholds(const struct copy_file *file, const struct copy_node *node);

struct copy_loaded {
    Wire__MirrorRecord *head; /* free it with wire_free */
    struct copy *copy;
    int64_t time_ns;
    size_t good_bytes; /* the length of the file up to the commit that was used */
};

/* Reads a file. Fails with ERR_CORRUPT if it has no complete state, with ERR_UNSUPPORTED if it has another format, or
 * with ERR_MEMORY. *out then holds nothing that must be freed. */
enum err copy_file_decode(const uint8_t *bytes, size_t len, struct copy_loaded *out);
