/* SPDX-License-Identifier: Apache-2.0
 *
 * The leader removes empty containers, and nodes whose time to live has ended.
 */
#pragma once

#include "server/base/state.h"

struct reaper;

struct reaper *reaper_new(void); /* NULL: no memory */
void reaper_free(struct reaper *reaper);
void reaper_turn(const struct replica *replica);
