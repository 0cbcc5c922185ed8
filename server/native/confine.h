/* SPDX-License-Identifier: Apache-2.0
 *
 * Filters the messages to a client whose key is bound to a directory, so that it learns only about nodes inside that
 * directory (server/tree/tree_client_key.h).
 */
#pragma once

#include "server/native/native.h"

/* Sends the part of the message that the client may see, if any. */
void confined_send(struct replica *replica, struct client *client, const Wire__ToClient *message);
