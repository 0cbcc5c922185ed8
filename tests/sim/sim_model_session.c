/* SPDX-License-Identifier: Apache-2.0
 *
 * The sessions of the model.
 */
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/limits.h"
#include "tests/sim/sim.h"

/* Returns the position of the first session whose id is at least `id`. */
static size_t position_of(const struct sim_sessions *sessions, uint64_t id)
{
    size_t low = 0;
    size_t high = sessions->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (sessions->items[middle].id < id) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static struct model_session *add(struct sim_sessions *sessions, uint64_t id,
                                 ProtobufCBinaryData password)
{
    size_t at = position_of(sessions, id);
    sessions->items = reallocarray(sessions->items, sessions->count + 1, sizeof *sessions->items);
    CHECK(sessions->items != NULL);
    struct model_session *session = &sessions->items[at];
    memmove(session + 1, session, (sessions->count++ - at) * sizeof *session);
    *session = (struct model_session){.id = id, .closed_us = UINT64_MAX};
    memcpy(session->password, password.data, sizeof session->password);
    return session;
}

struct model_session *sim_sessions_find(const struct sim_sessions *sessions, uint64_t id)
{
    size_t at = position_of(sessions, id);
    return at < sessions->count && sessions->items[at].id == id ? &sessions->items[at] : NULL;
}

struct model_session *sim_sessions_living(const struct sim_sessions *sessions, uint64_t id)
{
    struct model_session *session = sim_sessions_find(sessions, id);
    return session != NULL && session->closed_us == UINT64_MAX ? session : NULL;
}

bool sim_session_keeps_answers(const struct model_session *session, int64_t date_ns)
{
    return session->has_answers &&
           date_ns - session->closed_ns <= KEPT_ANSWERS_S * INT64_C(1000000000);
}

void sim_sessions_drop_outdated(struct sim_sessions *sessions)
{
    for (size_t i = 0; i < sessions->count; i++) {
        struct model_session *session = &sessions->items[i];
        session->has_answers = sim_session_keeps_answers(session, sessions->now_ns);
    }
}

enum err sim_sessions_open(struct sim_sessions *sessions, uint64_t index,
                           const Wire__SessionOpenOp *op)
{
    for (size_t i = 0; i < sessions->count; i++) {
        const struct model_session *session = &sessions->items[i];
        if (session->closed_us == UINT64_MAX &&
            memcmp(session->opened_by, op->nonce.data, sizeof session->opened_by) == 0) {
            return ERR_OK;
        }
    }
    if (op->in_order && sessions->is_closed) {
        return ERR_NOT_READY;
    }
    struct model_session *session = add(sessions, index, op->password);
    session->epoch = 1;
    session->may_lapse = op->may_lapse;
    memcpy(session->opened_by, op->nonce.data, sizeof session->opened_by);
    memcpy(session->nonce, op->nonce.data, sizeof session->nonce);
    return ERR_OK;
}

enum err sim_sessions_attach(struct sim_sessions *sessions, const Wire__SessionAttachOp *op)
{
    struct model_session *session = sim_sessions_living(sessions, op->session);
    if (session == NULL) {
        return ERR_SESSION_EXPIRED;
    }
    if (memcmp(session->password, op->password.data, sizeof session->password) != 0 ||
        (session->is_imported && !sessions->are_admitted)) {
        return ERR_BAD_PASSWORD;
    }
    if (session->lapsed_us != 0 ||
        memcmp(session->nonce, op->nonce.data, sizeof session->nonce) != 0) {
        session->lapsed_us = 0;
        session->may_lapse = op->may_lapse;
        session->epoch++;
        memcpy(session->nonce, op->nonce.data, sizeof session->nonce);
    }
    return ERR_OK;
}

void sim_sessions_import(struct sim_sessions *sessions, const Wire__ZxidOp *op)
{
    for (size_t i = 0; i < op->n_sessions; i++) {
        add(sessions, op->sessions[i]->id, op->sessions[i]->password)->is_imported = true;
    }
    sessions->is_closed = op->closes || (sessions->is_closed && !op->opens);
    sessions->are_admitted = sessions->are_admitted || op->admits;
}
