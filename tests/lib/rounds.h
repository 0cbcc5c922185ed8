/* SPDX-License-Identifier: Apache-2.0
 *
 * Shortens random tests under AddressSanitizer, where they run ten times slower. `make check` runs all their rounds in
 * the ordinary build.
 */
#pragma once

#include <stdlib.h>

/* Returns how many of its rounds a test runs: a third under AddressSanitizer, unless SOAK is set. */
static inline unsigned test_rounds(unsigned all)
{
#ifdef __SANITIZE_ADDRESS__
    if (getenv("SOAK") == NULL) {
        return all / 3;
    }
#endif
    return all;
}
