/* SPDX-License-Identifier: Apache-2.0
 *
 * Defines version_text. This file is compiled separately for each program, with QUORUMFS_BUILD set to the output of
 * packaging/version.sh. Tests get only the release number, so that they need not be relinked after each commit.
 */
#include "common/base/version.h"

#include <stdio.h>
#include <string.h>

#ifndef QUORUMFS_BUILD
#define QUORUMFS_BUILD QUORUMFS_RELEASE
#endif

#ifndef QUORUMFS_LIBRARIES
#define QUORUMFS_LIBRARIES ""
#endif

const char version_text[] = QUORUMFS_BUILD;

void version_print(const char *program)
{
    (void)printf("%s %s\n%s", program, version_text, QUORUMFS_LIBRARIES);
}

bool version_is_too_old(const void *version, size_t len)
{
    char text[32] = ""; /* The time and the commit after the release number do not matter. */

    if (len != 0) {
        memcpy(text, version, len < sizeof text ? len : sizeof text - 1);
    }
    return strverscmp(text, QUORUMFS_RELEASE_MIN) < 0;
}
