/* SPDX-License-Identifier: Apache-2.0
 *
 * Founds an ensemble, and lets an empty replica join one.
 */
#pragma once

#include "server/base/state.h"

/* Handles the Form that tells an empty replica its ensemble, and ignores a repeated one. ERR_MALFORMED; ERR_STRANGER:
 * this replica is not a member. */
enum err forming_join(struct replica *replica, const Wire__Form *form);
/* Founds the ensemble if this replica may. Once the ensemble exists, sends a Form to the members that are empty. */
void forming_turn(struct replica *replica);
