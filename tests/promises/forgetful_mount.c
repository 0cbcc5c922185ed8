/* SPDX-License-Identifier: Apache-2.0
 *
 * Plants a bug in a copy of the mount program, which promises.bats must find.
 */
#include "common/base/plant.h"

enum plant planted = PLANT_MISSING_NAME_NOT_RECALLED;
