/* SPDX-License-Identifier: Apache-2.0
 *
 * Notices an `exclude` that was meant as a list, as in `exclude = a b` or `exclude = ["a"]`. Such a pattern matches
 * nothing, so it protects nothing. A name may have spaces too, so only the names that exist can tell.
 */
#pragma once

#include "fs/ctl/core/local/files.h"

/* Returns false and appends to `problem` if a pattern matches no name in these two directories, but one of its words does.
 * `patterns` ends with NULL. Blocks. */
bool excludes_check(const char *const *patterns, const char *copy, const char *place,
                    struct buffer *problem);
