/* SPDX-License-Identifier: Apache-2.0
 *
 * Paces loads so that they leave processor time to other tests. Time is divided into iterations. At the start of each iteration
 * a program sends PACE_ASKS requests at full speed, and then rests until the next iteration. Iterations begin at the same moment
 * in all programs, so their requests collide as often as they would without rests.
 */
#pragma once

#include <stdbool.h>

#define PACE_ITERATION_MS 100u
#define PACE_LOOK_MS      5u /* how often a resting program checks for the next iteration */
#define PACE_ASKS         25u

/* Counts a request of this program. Returns false if the request must wait for a later iteration. With LOAD_STEADY=1 in
 * the environment, as in `make soak`, it always returns true. */
bool pace_ask(void);
