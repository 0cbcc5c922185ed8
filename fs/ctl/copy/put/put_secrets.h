/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps a deploy from publishing a private key by accident (docs/reference/deploys.md, "Secrets and private keys").
 *
 * The guard applies to a new file, to a new key in a public file, and to a file or directory whose mode opens. An encrypted
 * key counts. If a directory opens, the excluded files below it are read too.
 */
#pragma once

#include "fs/ctl/copy/plan/plan.h"

/* Prints an error and returns false if the plan of a local directory would let others read a private key that they cannot
 * read today. The files that match a pattern of `publics` are meant to be read. `watched` has the paths below the top that
 * agents watch, spelled as in subtree_node.path. */
bool put_secrets_check_keys(const struct plan *plan, const char *const *publics,
                            const struct omap *watched);
