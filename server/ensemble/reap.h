/* SPDX-License-Identifier: Apache-2.0
 *
 * The leader removes empty containers, and nodes whose time to live has ended.
 */
#ifndef QUORUMFS_SERVER_ENSEMBLE_REAP_H
#define QUORUMFS_SERVER_ENSEMBLE_REAP_H

#include "server/base/state.h"

struct reaper;

struct reaper *reaper_new(void); /* NULL: no memory */
void reaper_free(struct reaper *reaper);
void reaper_turn(const struct replica *replica);

#endif
