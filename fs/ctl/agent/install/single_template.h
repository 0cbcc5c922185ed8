/* SPDX-License-Identifier: Apache-2.0
 *
 * Lets an agent install one template as one file (docs/using/templates.md, "One file"). A template needs the values beside
 * it, so the agent watches and copies its directory. That copy then becomes the copy of a single file:
 *
 *     the directory in the tree     the private directory, for `install = /etc/cache.conf`
 *     app.conf.qtmpl                cache.conf.qtmpl, which render.h turns into cache.conf
 *     .qvalues, .qsecrets           the same
 *     other.conf.qtmpl              OTHER_TEMPLATES/other.conf.qtmpl, until render.h has noted the names that it uses
 *     README                        nothing
 *
 * A version that has neither the template nor its result as a plain file fails.
 */
#pragma once

#include "fs/ctl/agent/install/checkout.h"

#define OTHER_TEMPLATES ".quorumfs-other-templates"

/* A version from before the template may have its result as a plain file, which is then taken. Blocks. On failure, returns
 * false and sets copy->local_errno. */
bool single_template_pick(struct checkout *copy, const char *template_name);
