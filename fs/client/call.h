/* SPDX-License-Identifier: Apache-2.0
 *
 * Functions on calls that call.c, giveup.c and older.c share.
 */
#pragma once

#include "fs/client/client_internal.h"

#define TRY_AGAIN_MS 100u /* pause after a failed allocation */

/* ---- call.c ---- */

/* Add a call to the table by its id, or remove it. Both update call_count and call_bytes. */
void call_enter(struct client *client, struct call *call);
void call_leave(struct client *client, struct call *call);
void call_free(struct call *call);

/* Removes a call from its list and the table. `done` is called in the next turn; a call without
 * `done` is freed. */
void call_end(struct client *client, struct call *call, enum err err);

/* Ends a call with its answer: `done` is called now. */
void call_finish(struct client *client, struct call *call, enum err err,
                 const Wire__Answer *answer);

/* Schedules the next check of the deadlines for at_ms or earlier. */
void call_wake(struct client *client, uint64_t at_ms);

/* True if the session has a free slot for the next write. */
bool call_window_is_open(const struct client *client);

/* Packs the request into call->frame with the call's current numbers. ERR_MEMORY, ERR_TOO_BIG: no frame. */
enum err call_pack(struct client *client, struct call *call, Wire__Request *request);

/* ---- older.c ---- */

/* Downgrades a request for the current replica. ERR_OLD_REPLICAS if that is impossible. */
enum err older_downgrade(const struct client *client, Wire__Request *request);

/* ---- giveup.c ---- */

/* Cancels a sent write that this replica would not understand. The write ends with ERR_OLD_REPLICAS unless it was
 * already applied. */
void giveup_older(struct client *client, struct call *call);

/* Handles the answer of a cancel: ends the cancel and its write. */
void giveup_canceled(struct client *client, struct call *cancel, enum err err,
                     const Wire__Answer *answer);

/* True if the write's own answer may end it. False if the write must wait for the answer to its cancel. */
bool giveup_may_end(struct client *client, struct call *call, enum err err);
