/* SPDX-License-Identifier: Apache-2.0
 *
 * The leader removes empty containers, nodes whose time to live has ended, and expired changes of histories.
 */
#pragma once

#include "server/base/state.h"

void reaper_iteration(struct replica *replica);
