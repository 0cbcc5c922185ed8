/* SPDX-License-Identifier: Apache-2.0
 *
 * The output of deploy --dry-run --diff.
 */
#pragma once

#include "fs/ctl/restore/restore_plan.h"

/* Prints the lines that the plan changes, except those of private files. Prints none if a pattern of `privates` matches
 * no file, because any file may be the secret. Returns false after it has printed an error. */
bool deploy_print_diff(const struct plan *plan, const char *const *privates);
