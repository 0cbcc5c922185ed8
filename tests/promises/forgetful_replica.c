/* SPDX-License-Identifier: Apache-2.0
 *
 * Plants the bug that $PLANT names in a copy of quorumd, which promises.bats must find.
 */
#include <stdlib.h>
#include <string.h>

#include "common/base/plant.h"

enum plant planted;

__attribute__((constructor)) static void choose_plant(void)
{
    const char *name = getenv("PLANT");

    if (name != NULL && strcmp(name, "lapsed-blocks") == 0) {
        planted = PLANT_LAPSED_BLOCKS;
    } else if (name != NULL && strcmp(name, "lapsed-returns") == 0) {
        planted = PLANT_LAPSED_OUTLIVES_LOCKS;
    }
}
