/* SPDX-License-Identifier: Apache-2.0
 *
 * Compiled once more for each program, with the text of packaging/version.sh. Tests have the release alone, so that a
 * new commit links none of them again.
 */
#include "common/version.h"

#ifndef QUORUMFS_BUILD
#define QUORUMFS_BUILD QUORUMFS_RELEASE
#endif

const char version_text[] = QUORUMFS_BUILD;
