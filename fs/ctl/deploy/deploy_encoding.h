/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps a deploy from succeeding with values that no agent can read.
 */
#pragma once

#include "fs/ctl/deploy/deploy_context.h"

/* Returns false after an error message if the new version would have a .qvalues or .qsecrets in UTF-16. The file can come
 * from the source or from an earlier version, or stay in the tree. Each file of the tree costs a round trip. */
bool deploy_check_encodings(const struct deploy *deploy, const struct plan *plan);
