/* SPDX-License-Identifier: Apache-2.0
 *
 * Formats changes as lines for quorumctl watch and `.quorumfs/events`. Paths are escaped (text_escape), so each path is
 * one word.
 *
 *     ZXID EVENT PATH VERSION [NEW-PATH]     a change
 *     ZXID gap FROM-TO                       changes that the replica no longer has
 */
#pragma once

#include "common/base/buffer.h"
#include "common/wire/wire.h"

/* Returns the name of the event: created, data, attr, removed, renamed or exchanged. */
const char *watch_text_event(const Wire__Change *change);

/* Appends the line for a change. The paths in the line are relative to the directory `root`, which appears as "/".
 * Changes outside `root` are omitted. A rename into `root` appears as "created". A rename out of `root` appears as
 * "removed". */
void watch_text_change(const Wire__Change *change, const char *root, struct buffer *out);
void watch_text_gap(uint64_t from, uint64_t to, struct buffer *out);
