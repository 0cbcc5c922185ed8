/* SPDX-License-Identifier: Apache-2.0
 *
 * The conditions of a command (wire.proto, Seen). Private to server/tree.
 */
#pragma once

#include "server/tree/tree_internal.h"

/* True if the conditions pass the checks that do not need the tree. */
bool seen_is_valid(const Wire__Command *command);

/* Fails with ERR_SUPERSEDED unless all conditions hold. Changes nothing, but overwrites tree->scratch.at. */
enum err seen_check(const struct apply *apply, const Wire__Command *command);
