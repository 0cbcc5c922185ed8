/* SPDX-License-Identifier: Apache-2.0
 *
 * Moves the sessions of a replica to other replicas before a planned stop (docs/internals/replica.md, "Planned stops"). Event
 * loop thread only.
 */
#pragma once

#include "server/base/state.h"

/* Sets replica->drain, unless there are only a few clients. */
void drain_begin(struct replica *replica);
/* Sends more clients away. Calls drain_end when all have moved that can, or after 25 s. */
void drain_iteration(struct replica *replica);
void drain_end(struct replica *replica);
