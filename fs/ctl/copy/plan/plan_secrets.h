/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps the plan of a directory from changing a .qsecrets by accident, which could bring a revoked password back
 * (docs/using/templates.md, "The file of secrets"). The plan of a single file names that file, so it may change it.
 */
#pragma once

#include "fs/ctl/copy/plan/plan.h"

/* A format, which takes the path of the file. */
#define PLAN_SECRETS_STAY \
    "the secrets in %s stay as they are; to change or remove them, name that file itself"

/* Which of the present files stay as they are. */
enum plan_secrets {
    SECRETS_STAY_WITH_DIR, /* those that the source lacks, unless it lacks their directory too */
    SECRETS_STAY_UNLESS_GIVEN, /* those that the source lacks */
    SECRETS_STAY,              /* all */
};

/* Sets is_kept_secrets and is_unrecorded on these nodes of `today`, so that a plan leaves them alone. */
void plan_secrets_keep(const struct subtree *wanted, struct subtree *today, enum plan_secrets rule);

/* Warns of each such file that the finished plan would otherwise have changed or removed, and of each file that it brings
 * back from the history. */
void plan_secrets_warn(const struct plan *plan);
