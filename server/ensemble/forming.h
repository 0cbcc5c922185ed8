/* SPDX-License-Identifier: Apache-2.0
 *
 * Founds an ensemble, and lets an empty replica join one.
 */
#pragma once

#include "server/base/state.h"

/* True if this replica founds the ensemble now; *out is then its new identity. */
bool forming_found(const struct replica *replica, struct replica_identity *out);
/* Handles the Form that tells this empty replica its ensemble. ERR_OK: *out is its new identity. ERR_MALFORMED;
 * ERR_STRANGER: it is not a member. */
enum err forming_join(const struct replica *replica, const Wire__Form *form,
                      struct replica_identity *out);
/* Sends a Form to the members that are empty. */
void forming_turn(const struct replica *replica);
