/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps a record of each session that a relay has opened, until the session is closed or must have timed out.
 */
#include "fs/mount/control/relay_sessions.h"

#include <stdlib.h>
#include <sys/param.h>

#include <utlist.h>

struct relay_session {
    struct relay_session *prev;
    struct relay_session *next;
    uint32_t uid;
    uint32_t refs;
    uint64_t id;         /* 0 until a replica has opened the session */
    uint32_t timeout_ms; /* 0 if the session does not exist */
    uint64_t end_ms;     /* counts only without references */
};

enum err relay_sessions_take(struct relay_session **list, uint32_t uid,
                             const Wire__OpenSession *open, uint64_t now_ms,
                             struct relay_session **out)
{
    struct relay_session *session = NULL;
    size_t count = 0;
    size_t of_user = 0;

    relay_sessions_expire(list, now_ms);
    for (struct relay_session *each = *list; each != NULL; each = each->next) {
        count++;
        of_user += each->uid == uid ? 1 : 0;
        session = each->uid == uid && each->id != 0 && each->id == open->session ? each : session;
    }
    if (session == NULL) {
        if (count >= RELAYS_MAX || of_user >= RELAYS_USER_MAX) {
            return ERR_LIMIT;
        }
        session = xcalloc(1, sizeof *session);
        session->uid = uid;
        session->timeout_ms = SESSION_TIMEOUT_MS_DEFAULT;
        DL_APPEND(*list, session);
    }
    session->timeout_ms = MAX(session->timeout_ms, MIN(open->timeout_ms, SESSION_TIMEOUT_MS_MAX));
    session->refs++;
    *out = session;
    return ERR_OK;
}

void relay_session_opened(struct relay_session *session, const Wire__Opened *opened)
{
    if (opened->err == ERR_OK) {
        session->id = opened->session;
        session->timeout_ms = opened->timeout_ms;
    } else if (session->id == 0 || opened->err == ERR_SESSION_EXPIRED) {
        relay_session_closed(session);
    }
}

void relay_session_closed(struct relay_session *session)
{
    session->timeout_ms = 0;
}

void relay_session_release(struct relay_session *session, uint64_t now_ms)
{
    if (session != NULL) {
        session->refs--;
        session->end_ms = now_ms + session->timeout_ms;
    }
}

void relay_sessions_expire(struct relay_session **list, uint64_t now_ms)
{
    struct relay_session *session = NULL;
    struct relay_session *next = NULL;

    DL_FOREACH_SAFE(*list, session, next)
    {
        if (session->refs == 0 && session->end_ms <= now_ms) {
            DL_DELETE(*list, session);
            free(session);
        }
    }
}
