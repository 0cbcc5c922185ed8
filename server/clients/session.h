/* SPDX-License-Identifier: Apache-2.0
 *
 * The state of sessions that a replica keeps in addition to their rows in the tree: which local connection holds
 * each, which were heard from recently, and (on the leader) when each expires (docs/consensus.md, "Sessions"). Event
 * loop thread only.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/table.h"
#include "server/base/env.h"

/* One session of the ensemble. Lives from its open entry to its close entry. */
struct session {
    uint64_t id;
    uint64_t epoch;
    uint32_t timeout_ms;
    uint64_t key;            /* the session ends if this key is removed; 0: none */
    bool has_lost_key;       /* the key was removed: the session expires now, even if touched */
    uint64_t deadline_ms;    /* leader: expiry time */
    uint64_t close_asked_ms; /* leader: when the close was proposed; 0: not proposed */
    uint64_t changes;        /* number of the session's commands that this replica has applied */
    struct client *client;   /* attached here with this epoch, or NULL */
    uint64_t attachment;     /* number of the attachment; pings count from 1 in each */
    uint64_t ping;           /* newest ping of `client` */
    bool touched;            /* heard from since the last batch */
    UT_hash_handle hh;
};

struct sessions;
struct tree;

struct sessions *sessions_new(void); /* NULL: no memory */
void sessions_free(struct sessions *sessions);

/* Adds or updates a session that was opened, attached to, or found in the tree at startup. The deadline becomes now
 * + timeout. ERR_MEMORY. */
enum err sessions_set(struct sessions *sessions, uint64_t id, uint64_t epoch, uint32_t timeout_ms,
                      uint64_t now_ms);

/* NULL: unknown. The pointer is valid until sessions_remove of this id. */
struct session *sessions_find(struct sessions *sessions, uint64_t id);
void sessions_remove(struct sessions *sessions, uint64_t id);
size_t sessions_count(const struct sessions *sessions);

/* Notes that the session's client was heard from. */
void session_touch(struct sessions *sessions, struct session *session);

/* Makes a new batch of the sessions touched since the last call. Copies up to `max` ids, sets *out_batch to the
 * batch number and returns the count; 0: none. The batch and its current pings are kept until it is confirmed or 64
 * newer batches exist. */
size_t sessions_take_batch(struct sessions *sessions, uint64_t *ids, size_t max,
                           uint64_t *out_batch);

/* Session ids in the order of their batch. */
struct session_ids {
    const uint64_t *ids;
    size_t count;
};

/* The leader has confirmed its leadership after receiving the batch `number`. Calls each(), with the confirmed ping,
 * for every session of the batch that is not in `except` and still has the same attachment here. */
void sessions_confirm_batch(struct sessions *sessions, uint64_t number, struct session_ids except,
                            void (*each)(void *arg, struct session *session, uint64_t ping),
                            void *arg);

/* Leader: extends the deadline of a session. Returns false if the session is unknown or its close was proposed. The
 * client must then get no confirmation of its ping. */
bool sessions_extend(struct sessions *sessions, uint64_t id, uint64_t now_ms);

/* Marks the sessions whose key is no longer in the tree, so that they expire at once. */
void sessions_check_keys(struct sessions *sessions, struct tree *tree);

/* Leader: gives every session its full timeout from now, because a new leader does not know when each was last heard
 * from. */
void sessions_extend_all(struct sessions *sessions, uint64_t now_ms);

/* Leader: postpones all deadlines by `gap_ms`, the time for which this process was stalled. */
void sessions_shift(struct sessions *sessions, uint64_t gap_ms);

/* Leader: calls each() for the expired sessions whose close was not proposed in the last second. each() returns true
 * if it proposed the close; the session is then marked. */
void sessions_expired(struct sessions *sessions, uint64_t now_ms,
                      bool (*each)(void *arg, struct session *session), void *arg);
