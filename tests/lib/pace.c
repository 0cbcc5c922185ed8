/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides when loads rest. It uses the machine's clock, so that all programs agree.
 */
#include "tests/lib/pace.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clock.h"

bool pace_ask(void)
{
    static uint64_t iteration;
    static unsigned asked;
    const char *steady = getenv("LOAD_STEADY");
    uint64_t now = clock_monotonic_ms() / PACE_ITERATION_MS;

    if (now != iteration) {
        iteration = now;
        asked = 0;
    }
    if (asked >= PACE_ASKS && (steady == NULL || strcmp(steady, "1") != 0)) {
        return false;
    }
    asked++;
    return true;
}
