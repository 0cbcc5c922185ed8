/* SPDX-License-Identifier: Apache-2.0
 *
 * A fake replica for the tests of fs/client. It listens on a unix socket on the test's loop, records requests, and
 * answers as its fields say.
 */
#pragma once

#include <uv.h>

#include "common/wire/wire.h"

#define FAKE_REQUESTS_MAX 1024u

struct fake_conn;

/* The record of a Request. */
struct fake_request {
    uint64_t call;
    uint64_t sequence;
    uint64_t answered_below;
    uint64_t zxid_seen;
    char text[48]; /* "lookup", "write 1", "cancel 2 of 1"...: its kind and sequence number */
};

struct fake_replica {
    uv_loop_t *loop;
    uv_pipe_t listener;
    char path[96];
    struct fake_conn *conn; /* the newest connection; NULL: none */

    /* Behaviour, set by the test. */
    bool mute;              /* answers nothing at all */
    bool answering;         /* answers requests with OK */
    bool ignores_opens;     /* does not answer OpenSession */
    bool confirming;        /* pongs confirm their ping */
    uint32_t levels_behind; /* it reports FEATURE_LEVEL_MAX minus this */
    uint64_t leader;
    uint8_t ensemble;  /* every byte of the ensemble's id */
    int32_t hello_err; /* if not 0, this error is sent instead of the Welcome */
    int32_t open_err;
    bool restored;    /* reports that the ensemble was restored from an older copy */
    uint64_t session; /* id returned when OpenSession asks for a new session */
    uint32_t timeout_ms;
    uint32_t ping_ms;      /* the ping interval that it asks clients to use */
    uint64_t zxid;         /* zxid in answers; grows with each answer */
    uint64_t changes_from; /* as in Welcome */
    uint64_t mark;         /* hash of its newest log entry; 0 if it reports none */

    /* Records of the received messages. */
    size_t connections;
    size_t hellos;
    size_t opens;
    uint64_t open_session; /* session in the last OpenSession */
    uint64_t open_zxid_seen;
    uint64_t open_mark;
    uint64_t epoch;
    size_t pings;
    struct fake_request request[FAKE_REQUESTS_MAX];
    size_t request_count;
    size_t forget_messages;
    size_t forget_nodes;
    size_t reclaim_messages;
    size_t reclaim_nodes;
    uint64_t reclaim_batch; /* batch of the last Reclaim */
    size_t watches;
    uint64_t watch; /* id in the last Watch */
    bool watch_has_since;
    uint64_t watch_zxid;
    uint32_t watch_skip;
    size_t watch_mores;
    size_t unwatches;
};

/* Listens in `dir`. Defaults: answers all, leader 1, session 7, timeout 10 s. */
void fake_start(struct fake_replica *fake, uv_loop_t *loop, const char *dir, int number);
/* Closes the listener, if it is open, and the connection; run the loop afterwards. */
void fake_stop(struct fake_replica *fake);
/* Breaks the newest connection. */
void fake_break(struct fake_replica *fake);

/* Answers the request with this index. */
void fake_answer(struct fake_replica *fake, size_t index, int32_t err);
void fake_pong(struct fake_replica *fake);
void fake_event(struct fake_replica *fake, uint64_t zxid, uint64_t ino);
void fake_reclaimed(struct fake_replica *fake, uint64_t batch);
void fake_send(struct fake_replica *fake, const Wire__ToClient *message);
void fake_bytes(struct fake_replica *fake, const void *bytes, size_t len);
