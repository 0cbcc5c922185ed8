/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides what a dropped name becomes (docs/reference/agent.md, "Dropped names"). Does no I/O.
 *
 * The host numbers its changes of version. A version is a hash of names and data, so a rollback is recognised however it
 * was made. Here the host has a `key` of its own:
 *
 *     serial   version      key on the host
 *     1        A            the host's
 *     2        B, with key  taken over
 *     3        C, with key
 *     4        D            removed: somebody wants it gone
 *     5        A            the host's again, because A ran before 2
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define VERSIONS_MAX 256u /* far more than anybody rolls back; 4 KiB */
#define SERIAL_FIRST 1u

struct known_version {
    uint64_t hash;
    uint64_t serial; /* when it first ran */
};

/* The versions that the host has run. Starts zeroed. */
struct versions {
    uint64_t serial; /* of the installed version */
    size_t count;
    struct known_version
        known[VERSIONS_MAX]; /* the installed version first, then by their last use */
};

/* The host's original of a name. All zeros if there is none. */
struct takeover {
    uint64_t type;    /* its S_IFMT bits */
    uint64_t copy;    /* its number, as in originals.h */
    uint64_t serial;  /* 0 if it is unknown */
    bool is_by_check; /* the tree has not had the name since */
};

/* Notes that the host runs this version now. */
void takeover_note_version(struct versions *versions, uint64_t hash);

/* True if the original returns when the version `hash`, which lacks the name, follows the installed one. */
bool takeover_ends(const struct takeover *takeover, const struct versions *versions, uint64_t hash);
