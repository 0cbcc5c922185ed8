/* SPDX-License-Identifier: Apache-2.0
 *
 * Removal of staging directories. Private to server/tree.
 */
#pragma once

#include "server/tree/tree_internal.h"

/* Removes the contents of a staging directory until the entry has `changes_max` changes. Returns true if the directory
 * is empty now, and for every other kind of node. */
bool staging_drop(struct apply *apply, uint64_t ino, size_t changes_max);
