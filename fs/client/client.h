/* SPDX-License-Identifier: Apache-2.0
 *
 * The session of a program with the ensemble: finds a replica, opens a session (or none, for pure
 * reads), numbers writes, resends them after a reconnect with the same numbers, enforces deadlines,
 * renews the lease, delivers events in commit order.
 *
 * A client belongs to the ensemble of the first replica that it reaches. Replicas of another
 * ensemble are skipped, which is logged once.
 *
 * All functions run on the thread of the loop given to client_new. Callbacks come from the loop,
 * never from within client_call.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <uv.h>

#include "common/err.h"
#include "common/limits.h"
#include "common/wire.h"
#include "fs/client/request.h"
#include "net/tls.h"

struct client;
struct call;

enum client_state {
    CLIENT_CONNECTING, /* no replica is connected; the client tries the servers in turn */
    CLIENT_READY,      /* a replica answers; the session (if wanted) is attached */
    /* The session has expired. The client opens a new one and then reports CLIENT_READY with the new id. */
    CLIENT_LOST,
};

/* The credentials of a session. */
struct client_key {
    uint64_t session; /* 0: none */
    uint8_t password[PASSWORD_BYTES];
};

struct client_options {
    /* "unix:/path,host:port,...", tried round-robin in this order. A mount reorders them (servers_spread). */
    const char *servers;
    const char *program; /* for the replica's status */
    /* this host's name in that status; NULL: the host name. Must outlive the client */
    const char *host;
    /* pre-shared key for encryption and mutual authentication, or NULL. Copied */
    const struct tls_psk *key;
    bool session;        /* false: reads only */
    bool promises;       /* for mounts: receive pushed changes and discover the other replicas */
    uint32_t timeout_ms; /* session timeout; 0: default */
    /* Not NULL: attach to this session of a process that has ended, instead of opening one. The
     * session can be closed, but not used for writes, because the numbers of its writes are
     * unknown. CLIENT_LOST: it has expired. Copied. */
    const struct client_key *resume;
    /* newest zxid that an earlier client saw; this client reads no older state */
    uint64_t zxid_seen;
    /* Each callback may be NULL. `event` delivers the changes in commit order; the event is valid during the callback.
     * `state` is called when enum client_state or the replica changes. After a reconnect a mount must reclaim its
     * promises (client_reclaim). */
    void (*event)(void *arg, const Wire__Event *event);
    void (*state)(void *arg, enum client_state state);
    /* A replica is running but not serving, and reports why. Valid during the callback. */
    void (*health)(void *arg, const Wire__Health *health);
    void *arg;
};

/* ERR_INVALID (bad `servers`; `error` gets a message), ERR_MEMORY. Connecting starts when the loop
 * runs. */
enum err client_new(uv_loop_t *loop, const struct client_options *options, struct client **out,
                    struct buffer *error);

/* Closes the session with a log entry (waits at most 1 s), ends all calls with ERR_CLOSED, frees
 * the client and calls `done`. */
void client_close(struct client *client, void (*done)(void *arg), void *arg);

/* Is called exactly once for each call. err: ERR_OK or the precise cause, from the replica or from here:
 *   ERR_NO_LEADER  no leader for the whole deadline and certainly not applied (never sent, or the
 *                  cancel that followed it was applied first)
 *   ERR_TIMEOUT    the outcome is unknown, because the cancel got no answer in time either
 *   ERR_CANCELED   client_cancel, certainly not applied
 *   ERR_SESSION_EXPIRED (also for writes after a restore, until client_reclaim has ended), ERR_CLOSED
 * answer: NULL unless err came with an answer; valid during the callback. */
typedef void client_answer_fn(void *arg, enum err err, const Wire__Answer *answer);

struct call_options {
    uint32_t timeout_ms; /* 0: wait for ever */
    client_answer_fn *done;
    void *arg;
};

/* Sends a request, and fills in its `call`, `sequence`, `answered_below` and `zxid_seen`. The request is packed at
 * once, so the caller's pointers are not kept. Writes need a session. Returns a handle that is valid until `done`, or
 * NULL (ERR_MEMORY, ERR_LIMIT, ERR_OLD_REPLICAS in *out_err; done is not called).
 *
 * Calls wait in order while there is no replica. Writes also wait while the window of unanswered writes is full. Once a
 * write has failed with ERR_NO_LEADER, further writes fail at once until a leader is seen (Pong, Welcome), except those
 * with timeout_ms 0. */
struct call *client_call(struct client *client, Wire__Request *request,
                         const struct call_options *options, enum err *out_err);

/* Cancels a call. An unsent call or a sent read ends with ERR_CANCELED on the next turn. For a sent write the client
 * sends a cancel command. The call then ends with ERR_CANCELED or, if the write took effect, with the write's
 * answer. */
void client_cancel(struct client *client, struct call *call);

/* Tells the replica that the kernel dropped nodes. Batched: sent at the end of the loop turn. */
void client_forget(struct client *client, uint64_t ino, uint64_t grant);

/* Reclaims promises after a reconnect, given as (ino, newest known zxid) pairs. `done` is called
 * when the replica has answered all of them, after its RESYNC events. ERR_CLOSED: the connection
 * broke again; reclaim again after the next state callback. */
struct client_promise {
    uint64_t ino;
    uint64_t zxid;
};
enum err client_reclaim(struct client *client, const struct client_promise *promises, size_t count,
                        void (*done)(void *arg, enum err err), void *arg);

struct client_status {
    enum client_state state;
    uint64_t session;
    uint64_t epoch;
    uint64_t replica;
    uint64_t leader;       /* 0: the replica knows none */
    uint64_t zxid_seen;    /* newest state that was answered or pushed */
    uint64_t replica_zxid; /* the replica's applied index, from its last Pong */
    uint64_t calls;        /* requests to the replica, heartbeats not counted */
    uint64_t reconnects;
    /* How often the ensemble was restored from an older copy. Everything cached before may be
     * wrong. */
    uint64_t restores;
    uint64_t file_bytes_max;
    bool quotas;             /* the newest answer says that there are quotas */
    bool histories;          /* the newest answer says that there are histories */
    bool lease_valid;        /* no other session can have our locks at this moment */
    uint64_t lease_until_ms; /* CLOCK_BOOTTIME; 0: no session */
    /* The granted session timeout. The session outlasts the lease by at least a quarter of it. */
    uint32_t timeout_ms;
    uint64_t stale_since_ms; /* CLOCK_BOOTTIME; 0: connected and a leader is known */
    const char *server;      /* the address in use, "" if none; valid until the next turn */
    bool trusted;
    bool read_only;   /* the key may only read */
    bool no_root;     /* the key may not act as root: requests must set Request.identity */
    const char *root; /* the directory to which the key is confined; "/": the whole tree */
};
void client_status(const struct client *client, struct client_status *out);

/* The newest state that was answered or pushed. */
uint64_t client_zxid_seen(const struct client *client);

/* Appends why each server is unusable: "db1: connection refused; db2: unknown host". For a client
 * that is not connected. */
void client_explain(const struct client *client, struct buffer *out);

/* Gets the session's key, with which another process can close the session if this one cannot. */
void client_get_key(const struct client *client, struct client_key *out);
