/* SPDX-License-Identifier: Apache-2.0
 *
 * Converts between a copy and the bytes of its file. This module does no I/O.
 *
 * The file is a sequence of frames (common/frame.h), each with one MirrorRecord of wire.proto:
 *
 *     head  node node ... commit  node ... commit  ...
 *
 * A save appends the nodes that have changed, and a commit. The record of a directory lists its children, so a removal
 * needs no record of its own. The state of the file is that of the last commit before the first damaged frame.
 */
#pragma once

#include "fs/mount/mirror/copy.h"

#define COPY_FILE_FORMAT 1u

/* The writer's state of a file. */
struct copy_file {
    bool with_private; /* save the data of private nodes too */
    bool is_private;   /* the mount's options make every node private */
    size_t bytes;      /* length of the file; 0 makes the next save replace it */
    size_t secrets;    /* private nodes whose data or extended attributes are in the file */
};

/* Appends the bytes that bring the file up to date to `out`. If *out_is_whole is set, they must replace the file.
 * Otherwise they must be appended to it. If that fails, the caller must set file->bytes to 0. The names in the copy
 * must be complete. Fails with ERR_BUSY if the copy lacks data that belongs into the file, or with ERR_MEMORY. */
enum err copy_file_encode(struct copy_file *file, struct copy *copy, const Wire__MirrorHead *head,
                          int64_t time_ns, struct buffer *out, bool *out_is_whole);

struct copy_loaded {
    Wire__MirrorRecord *head; /* free it with wire_free */
    struct copy *copy;
    int64_t time_ns;
    size_t good_bytes; /* the length of the file up to the commit that was used */
};

/* Reads a file. Fails with ERR_CORRUPT if it has no complete state, with ERR_UNSUPPORTED if it has another format, or
 * with ERR_MEMORY. *out then holds nothing that must be freed. */
enum err copy_file_decode(const uint8_t *bytes, size_t len, struct copy_loaded *out);
