/* SPDX-License-Identifier: Apache-2.0
 *
 * Counts what a session changes, for quorumctl top and the status page.
 */
#pragma once

#include <stdint.h>

struct tree_result;

#define USAGE_DIRECTORIES 4u

/* Starts zeroed. The counts cover the commands that this replica has applied since its start. */
struct usage {
    uint64_t changes; /* commands */
    uint64_t nodes;   /* nodes that they created, changed or removed */
    uint64_t bytes;   /* size of the commands */
    uint64_t aged_ms; /* when the counts of the directories were last halved */
    struct usage_directory {
        uint64_t ino;
        uint64_t count; /* 0: the slot is free */
    } directory[USAGE_DIRECTORIES];
};

void usage_add(struct usage *usage, const struct tree_result *result, uint64_t now_ms);

/* Finds the directory in which the session changed most nodes during its last seconds of work. Returns UINT64_MAX if it
 * has changed none. */
uint64_t usage_directory(const struct usage *usage);
