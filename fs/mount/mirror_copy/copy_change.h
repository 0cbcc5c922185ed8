/* SPDX-License-Identifier: Apache-2.0
 *
 * Applies what a replica sends to a copy: events, and pages of listings. Both arrive in one ordered stream, so each is
 * newer than all that came before it. Call copy_sweep after each function.
 */
#pragma once

#include "fs/mount/mirror_copy/copy.h"

/* Applies an event. `is_current` is false if the copy might have missed earlier changes. The event then says nothing
 * about the data and the extended attributes that it does not carry, so they are dropped. */
void copy_apply_event(struct copy *copy, const Wire__Event *event, bool is_current);

/* Applies the attributes and the digest that a replica has for a node, as MirrorRead and listings report them. A
 * directory with another digest then needs a listing. Returns the node. */
struct copy_node *copy_apply_state(struct copy *copy, const Wire__Attr *attr, uint64_t digest);

/* Applies the answer to a ChildrenRead that began after the cookie `after`. The answer must be well-formed
 * (listing_is_well_formed). */
void copy_apply_page(struct copy *copy, struct copy_node *dir, uint64_t after,
                     const Wire__Answer *page);
