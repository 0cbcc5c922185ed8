/* SPDX-License-Identifier: Apache-2.0
 *
 * Counts the sessions that local users have opened through relays (relay.c). A session outlasts its relay by its timeout,
 * so a limit on relays alone would let one user fill the ensemble's table of sessions. Does no I/O.
 */
#pragma once

#include <stdint.h>

#include "common/base/limits.h"
#include "common/wire/wire.h"

#define RELAYS_USER_MAX (RELAYS_MAX / 4) /* so that one user cannot shut out the others */

/* An element of a list. The list starts as a NULL pointer. */
struct relay_session;

/* Counts the session that a user asks for, and sets *out to a reference. A session that is counted already needs no
 * room. Fails with ERR_LIMIT if the user has RELAYS_USER_MAX sessions or all users have RELAYS_MAX. */
enum err relay_sessions_take(struct relay_session **list, uint32_t uid,
                             const Wire__OpenSession *open, uint64_t now_ms,
                             struct relay_session **out);

/* Notes the replica's answer. Only a session that it has opened, or has not answered for yet, counts on after its
 * release. */
void relay_session_opened(struct relay_session *session, const Wire__Opened *opened);

/* Notes that the replica has closed the session. */
void relay_session_closed(struct relay_session *session);

/* Drops a reference, which may be NULL. The session counts until its timeout has passed. */
void relay_session_release(struct relay_session *session, uint64_t now_ms);

/* Frees the sessions without a reference that have timed out. */
void relay_sessions_expire(struct relay_session **list, uint64_t now_ms);
