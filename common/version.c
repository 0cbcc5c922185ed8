/* SPDX-License-Identifier: Apache-2.0
 *
 * Defines version_text. This file is compiled separately for each program, with the output of packaging/version.sh.
 * Tests get only the release number, so that a new commit does not relink them.
 */
#include "common/version.h"

#ifndef QUORUMFS_BUILD
#define QUORUMFS_BUILD QUORUMFS_RELEASE
#endif

const char version_text[] = QUORUMFS_BUILD;
