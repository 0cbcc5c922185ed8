/* SPDX-License-Identifier: Apache-2.0
 *
 * A call is one request of a client. call.c sends calls and matches their answers; giveup.c ends the calls that get no
 * answer in time.
 */
#pragma once

#include "fs/client/client.h"

#define TRY_AGAIN_MS 100u /* pause after a failed allocation */

enum call_state {
    CALL_WAITING, /* unsent, no sequence; in waiting_reads or waiting_writes */
    CALL_SENT,    /* in sent_reads or sent_writes, and in the table */
    CALL_ENDING,  /* in `ending`, end_err is set; done is called in the next turn */
};

/* One request. */
struct call {
    struct call *prev; /* in exactly one list of the client */
    struct call *next;
    struct call *bucket_next;
    uint64_t id;
    uint64_t sequence;    /* writes only: assigned at the first send */
    uint64_t deadline_ms; /* of the loop's clock; UINT64_MAX: none */
    enum call_state state;
    enum err give_up; /* the caller's error if the write's cancel succeeds; ERR_OK: not given up */
    struct call *cancel; /* the cancel of this write, once the write is given up */
    struct call *target; /* cancels only: the write to be canceled */
    enum err end_err;
    bool write;
    struct buffer frame;    /* the ToReplica as it was or will be sent */
    client_answer_fn *done; /* NULL: a cancel, or a write whose caller was told ERR_TIMEOUT */
    void *arg;
};

/* ---- call.c ---- */

/* Matches an answer to its call. */
void calls_answer(struct client *client, Wire__Answer *answer);
/* Sends waiting calls as long as the link takes them. */
void calls_send(struct client *client);
/* Call after an attach. Resends the unanswered writes in order, with their original sequence numbers. */
void calls_resend(struct client *client);
/* Requeues the sent reads after a disconnect. */
void calls_detached(struct client *client);
/* Ends all writes with ERR_SESSION_EXPIRED; numbering starts anew. */
void calls_expired(struct client *client);
void calls_end_all(struct client *client, enum err err);
/* Calls `done` of all calls that were in `ending` at the start. */
void calls_deliver(struct client *client);

/* Creates a waiting call that is in no list or table yet. NULL: no memory. */
struct call *call_new(struct client *client, bool write, const struct call_options *options);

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

/* Packs the request into call->frame with the call's current numbers. ERR_MEMORY, ERR_TOO_BIG: no frame. */
enum err call_pack(struct client *client, struct call *call, Wire__Request *request);

/* ---- giveup.c ---- */

/* Handles the calls whose deadline has passed. */
void calls_expire(struct client *client, uint64_t now_ms);

/* Cancels a sent write. It ends with the error `why` unless it was already applied. */
void giveup_write(struct client *client, struct call *call, enum err why);

/* Handles the answer of a cancel: ends the cancel and its write. */
void giveup_canceled(struct client *client, struct call *cancel, enum err err,
                     const Wire__Answer *answer);

/* True if the write's own answer may end it. False if the write must wait for the answer to its cancel. */
bool giveup_may_end(struct client *client, struct call *call, enum err err);
