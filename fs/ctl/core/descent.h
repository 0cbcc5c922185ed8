/* SPDX-License-Identifier: Apache-2.0
 *
 * Lists many directories in rounds, so that the round trips of a recursive command depend on the depth of the tree. Unlike
 * subtree.h, it keeps only one round in memory, and goes on after a directory that cannot be listed.
 *
 *     descent_add(&descent, top, attr, tag);
 *     while ((err = descent_next(&descent)) == ERR_OK && descent.round.count != 0) {
 *         for each page in descent.round: use its entries, and call descent_add for subdirectories
 *     }
 *     descent_done(&descent);
 */
#pragma once

#include "common/base/array.h"
#include "fs/ctl/core/ctl.h"

/* A part of a directory's listing. */
struct descent_page {
    char *path;   /* of the directory; owned */
    size_t tag;   /* as given to descent_add */
    size_t bytes; /* the expected size of the answer */
    uint64_t cookie;
    enum err err;
    Wire__Answer *answer; /* owned; NULL after an error. Each entry has its `attr` set */
};

NAMED_ARRAY(descent_pages, struct descent_page);

/* The caller sets the first two fields, and zeroes the rest. */
struct descent {
    struct ctl *ctl;
    uint64_t zxid; /* to read at; 0 reads the current state */
    struct descent_pages waiting;
    struct descent_pages round; /* in no particular order; valid until the next descent_next */
};

/* Queues the directory with this absolute path. */
void descent_add(struct descent *descent, const char *path, const Wire__Attr *attr, size_t tag);

/* Reads the next round, which is empty at the end. A page carries the errors that concern only its directory: ERR_NO_NODE,
 * ERR_NOT_DIR, ERR_ACCESS and ERR_NAME_TOO_LONG. Any other error is returned. */
enum err descent_next(struct descent *descent);

/* Returns the absolute path of an entry, which the caller frees. */
char *descent_path(const struct descent_page *page, const Wire__Entry *entry);

void descent_done(struct descent *descent);
