/* SPDX-License-Identifier: Apache-2.0
 *
 * The hashes that a replica and a mirror must compute alike (docs/internals/replica.md, "Mirrors"). They are part of
 * the protocol and of the mirror's file, so they never change.
 *
 * The digest of a directory is the sum of digest_of_child over its names. Equal digests mean equal subtrees. A zxid
 * alone could not show that, because a restored ensemble uses zxids a second time.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/wire/wire.h"

/* True for a directory with a lifetime. A mirror holds such a directory, but not its children. */
bool digest_is_border(const Wire__Attr *attr);

/* True if the node can have children, and a mirror holds them. */
bool digest_has_children(const Wire__Attr *attr);

/* Returns the share of one name in the digest of its directory. `digest` is the digest of the child itself, or 0 if
 * digest_has_children is false. */
uint64_t digest_of_child(uint64_t cookie, const Wire__Attr *attr, uint64_t digest);

/* Returns the cookie of a name: a hash of 63 bits, at least 16. The children of a directory are ordered by it. */
uint64_t digest_cookie(const void *name, size_t len);
