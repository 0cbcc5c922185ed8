/* SPDX-License-Identifier: Apache-2.0
 *
 * One state of the watched path, as the commands of watch --exec get it: a private file, a private copy of a directory,
 * and environment variables.
 */
#pragma once

#include "fs/ctl/checkout.h"

struct state {
    uint64_t zxid; /* the state includes all entries up to this one; 0: nothing was read */
    Wire__Attr attr;
    struct buffer data;
    struct buffer file;   /* name of the private file with the data; empty: there is none */
    struct checkout copy; /* its path is empty if there is no copy */
    bool copy_failed;
    /* A hash of all that the commands get. 0: unknown, because the node's children were not copied. */
    uint64_t content;
    /* Like `content`, but also changes if the same content is written again. */
    uint64_t version;
};

/* Reads the node at ctl->path as it was after the entry `zxid`; 0: as it is now. *out must be zeroed, and needs
 * state_done also after an error. Errors of node_read. */
enum err state_read(struct ctl *ctl, uint64_t zxid, struct state *out);

/* Adds a copy of the subtree, if the node is a directory. With `is_past` the copy is read from the history at
 * state->zxid. Otherwise it succeeds only if nothing changes meanwhile. Returns the errors of checkout_make, and sets
 * copy_failed after an error. */
enum err state_copy(struct ctl *ctl, struct state *state, bool is_past);

/* True if the state holds all that the commands need, and nobody has changed its copy. */
bool state_is_intact(const struct state *state);

/* Writes the private file and sets the environment variables. False: reported on stderr. */
bool state_export(const struct ctl *ctl, struct state *state);

/* Removes the private file. */
void state_unexport(struct state *state);

/* Appends the output of a command, with the watched path in place of the names of the private files. */
void state_rewrite_paths(const struct ctl *ctl, const struct state *state, const uint8_t *output,
                         size_t len, struct buffer *out);

/* Removes all private files and zeroes the struct. */
void state_done(struct state *state);
