/* SPDX-License-Identifier: Apache-2.0
 *
 * The names below a watched directory that are none of the agent's files. Their changes cause no check and no reload.
 *
 * These are the data of version control, vim's .NAME.swp to .NAME.swa and .NAME.swx, Emacs's .#NAME and #NAME#, and the
 * names of `exclude`. The agent still reports the zxid of such a change, so that no deploy waits for it.
 */
#pragma once

#include <stdbool.h>

/* True if `exclude` keeps this name from having any effect on the host. `excludes` may be NULL. `path` is relative to the
 * watched directory, and begins with a slash. */
bool left_out_by_excludes(const char *const *excludes, const char *path, bool is_dir);

/* True if an agent whose `path` names this template has no use for the name. */
bool left_out_beside_template(const char *template_name, const char *path);

/* True if subtree_left_out or `exclude` covers the name. */
bool left_out_has(const char *const *excludes, const char *path, bool is_dir);
