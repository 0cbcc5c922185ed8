/* SPDX-License-Identifier: Apache-2.0
 *
 * Shortens names that are too long for a client: a mount is limited by its kernel, and older programs to 255 bytes.
 * Such a client is sent short names (tree_short_name), and may use them in its requests. Event loop thread only.
 */
#pragma once

#include "common/wire.h"

struct client;
struct replica;

/* Sends a message with all overlong names shortened. Modifies the names in the message's lists in place. */
void short_names_send(struct replica *replica, struct client *client,
                      const Wire__ToClient *message);
