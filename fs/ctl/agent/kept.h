/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps the last state that worked for --back, as --exec has got it: with the files that the check has rendered. With
 * --state, it outlives the agent. The functions block.
 */
#pragma once

#include "fs/ctl/agent/state.h"

/* The caller sets the first three fields and zeroes the rest. */
struct kept {
    struct ctl *ctl;
    struct workdir *workdir;
    const char *name;     /* the watched path */
    struct buffer record; /* describes the kept state; empty if there is none */
    uint64_t next_hash;   /* of the copy that kept_prepare has made */
};

/* Loads what an earlier watch has kept. */
void kept_open(struct kept *kept);

/* Copies the state before --exec can change it. On failure, returns false and sets errno. */
bool kept_prepare(struct kept *kept, const struct state *state);

/* Makes the prepared state the kept one. */
void kept_commit(struct kept *kept, const struct state *state);

/* Notes the new zxid if this state has the kept content. */
void kept_confirm(struct kept *kept, const struct state *state);

/* Returns state.content of the kept state, even if its files are gone, or 0. */
uint64_t kept_content(const struct kept *kept);

/* Fills an empty state with a new private copy, which has new times. Returns false if the kept state is missing, damaged
 * or older than `zxid`, or sets out->local_errno. Call state_done in any case. */
bool kept_take(struct kept *kept, uint64_t zxid, struct state *out);

void kept_close(struct kept *kept);
