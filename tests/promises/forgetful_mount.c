/* SPDX-License-Identifier: Apache-2.0
 *
 * Plants the bug that $PLANT names in a copy of the mount program, which promises.bats must find.
 */
#include <stdlib.h>
#include <string.h>

#include "common/base/plant.h"

enum plant planted;

__attribute__((constructor)) static void choose_plant(void)
{
    static const struct {
        const char *name;
        enum plant plant;
    } plants[] = {
        {"missing-name", PLANT_MISSING_NAME_NOT_RECALLED},
        {"first-try", PLANT_FIRST_TRY_FORGOTTEN},
        {"fence", PLANT_LOST_LOCK_NO_FENCE},
    };
    const char *name = getenv("PLANT");

    for (size_t i = 0; name != NULL && i < sizeof plants / sizeof plants[0]; i++) {
        if (strcmp(name, plants[i].name) == 0) {
            planted = plants[i].plant;
        }
    }
}
