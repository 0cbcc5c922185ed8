/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps a deploy from publishing a private key by accident (docs/reference/copying.md, "Secrets and private keys").
 */
#pragma once

#include "fs/ctl/copy/plan/plan.h"

/* Prints an error and returns false if the plan of a local directory would let others read a private key that they cannot
 * read today. The files that match a pattern of `publics` are meant to be read. `watched` has the paths below the top that
 * agents watch, spelled as in subtree_node.path. */
bool put_secrets_check_keys(const struct plan *plan, const char *const *publics,
                            const struct omap *watched);
