/* SPDX-License-Identifier: Apache-2.0
 *
 * Recognises a submodule that `git clone` or `git archive` has left out.
 */
#pragma once

#include <stdbool.h>

/* True if this line of a .gitmodules file sets `path` to the given value. */
bool submodule_line_names(const char *line, const char *path);

/* True if a .gitmodules file above this directory names it, and it has no .git. `dir` is absolute and has no links. */
bool submodule_is_missing(const char *dir);
