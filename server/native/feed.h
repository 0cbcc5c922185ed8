/* SPDX-License-Identifier: Apache-2.0
 *
 * Streams of changes ("feeds") for clients. Each client reads its streams at its own pace.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/wire/wire.h"

struct client;
struct feeds;
struct replica;

struct feeds *feeds_new(void);
void feeds_free(struct feeds *feeds); /* accepts NULL; all clients must be closed */
/* Starts a stream. Fails with ERR_MALFORMED if the stream's number is in use. Other errors are sent to the client. */
enum err feeds_watch(struct replica *replica, struct client *client, const Wire__Watch *watch);
void feeds_more(const struct client *client, uint64_t watch);
void feeds_unwatch(struct replica *replica, struct client *client, uint64_t watch);
void feeds_client_closed(struct replica *replica, struct client *client);
/* Sends pending changes. Returns true if work remains for the next iteration. */
bool feeds_iteration(struct replica *replica);
/* Sends the client's streams their last message before a planned stop, without waiting for the rate limits. */
void feeds_stopping(struct replica *replica, struct client *client);
/* Returns the time when the streams that wait for the rate limit can continue. Returns UINT64_MAX if no stream is
 * waiting. */
uint64_t feeds_deadline_ms(const struct replica *replica);
