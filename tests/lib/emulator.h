/* SPDX-License-Identifier: Apache-2.0
 *
 * For unit tests that `make ARCH=arm64 unit` cannot run.
 */
#pragma once

#include "tests/lib/test.h"

/* Under qemu-user a program cannot execute itself, become a subreaper or make a pid namespace.
 * /proc shows the emulator's name, and that it catches every signal. */
static inline void skip_if_emulated(void)
{
    if (getenv("QUORUMFS_EMULATOR") != NULL) {
        skip();
    }
}
