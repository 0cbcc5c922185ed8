/* SPDX-License-Identifier: Apache-2.0
 *
 * State and functions shared by the files of fs/client. Outside this directory only tests include it.
 */
#pragma once

#include <sys/param.h>

#include "common/base/array.h"
#include "fs/client/attach.h"
#include "fs/client/call.h"
#include "fs/client/servers.h"

#define NODES_PER_MESSAGE  1024u /* nodes in one Forget or Reclaim */
#define RECLAIMS_IN_FLIGHT 4u    /* unanswered Reclaim messages */

/* client.c has the values; tests shorten them. */
struct client_timers {
    uint32_t connect_ms;     /* time limit from connecting until the Welcome */
    uint32_t open_ms;        /* time limit from OpenSession until Opened, if a leader is known */
    uint32_t good_ms;        /* a connection that lasts this long resets `failures` */
    uint32_t ping_ms;        /* interval between pings; at most a sixth of the session timeout */
    uint32_t ping_busy_ms;   /* ping interval during calls, to notice a frozen replica sooner */
    uint32_t pong_limit_ms;  /* how long the replica may be silent after a ping */
    uint32_t backoff_min_ms; /* pause between attempts, once every server was tried */
    uint32_t backoff_max_ms;
    uint32_t refused_min_ms; /* replaces backoff_min_ms while all servers refuse us */
    uint32_t refused_max_ms;
    uint32_t probe_after_ms; /* time without a leader before other servers are probed */
    uint32_t probe_ms;       /* interval between probes */
    uint32_t scout_ms;       /* mean pause before a look for a better replica */
    uint32_t alone_ms;       /* how long a new mount looks for a leader before it does without */
    uint32_t cancel_ms;      /* time to wait for the outcome of a cancel */
    uint32_t close_ms;       /* time to wait for the close of the session */
};

struct client_promises {
    ARRAY(Wire__Forget__One) forgets; /* not sent yet */
    uint64_t last_batch;
    struct reclaim {
        struct client_promise *promises; /* owned; NULL if no reclaim is running */
        size_t count;
        size_t sent;
        size_t unanswered; /* Reclaim messages without an answer */
        void (*done)(void *arg, enum err err);
        void *arg;
    } reclaim;
    uint64_t outdated_zxid; /* the state for which this connection has last called `outdated` */
};

struct key_renewal {
    uint64_t refused_ms; /* first refusal of the key since the last Welcome, or 0 */
    bool is_reading;     /* counts in client.handles */
};

struct client_iteration {
    uv_timer_t timer;
    uint64_t timer_ms; /* when the timer fires, or UINT64_MAX if it is stopped */
    uv_prepare_t prepare;
    uv_check_t check;
    uv_idle_t idle; /* active while calls or messages wait, so that the loop does not block */
};

enum client_life {
    CLIENT_RUNNING,
    CLIENT_CLOSING, /* client_close waits for the end of the session and of the calls */
    CLIENT_CLOSED,  /* the last handle that closes frees the client */
};

struct client_closing {
    uint64_t call; /* id of the SessionCloseOp on this link, or 0 */
    uint64_t deadline_ms;
    void (*done)(void *arg);
    void *arg;
};

struct client {
    uv_loop_t *loop;
    struct stream_hub hub;
    struct client_options options; /* `servers` and `resume` are NULL, and `program` is owned */
    struct tls_psk key;            /* options.key points here */
    struct client_timers timers;
    enum client_life life;
    size_t handles;              /* handles and links not yet closed */
    struct client_status status; /* client_status() adds the fields that are kept elsewhere */
    struct servers servers;
    size_t server; /* index of the connected server, or of the server to try next */
    enum phase phase;
    struct link *link;
    struct replica_facts replica;
    uint64_t leader;
    uint64_t zxid_seen;

    struct client_iteration iteration; /* client.c */
    struct client_closing close;       /* client.c */
    struct attach attach;              /* attach.c */
    struct client_session session;     /* session.c */
    struct pings pings;                /* ping.c */
    struct probe probe;                /* probe.c */
    struct discovery discovery;        /* discovery.c */
    struct scout scout;                /* scout.c */
    struct calls calls;                /* call.c, giveup.c */
    struct client_promises promises;   /* promises.c */
    struct key_renewal renewal;        /* key_renewal.c */
    struct client_watch *watches;      /* watch.c */
    uint64_t last_watch;
};

static inline bool client_is_closing(const struct client *client)
{
    return client->life != CLIENT_RUNNING;
}

/* A closing client still reconnects to end its session. Its locks and its places in queues would otherwise block others
 * for a whole session timeout. */
static inline bool client_needs_replica(const struct client *client)
{
    return !client_is_closing(client) || client->session.id != 0;
}

static inline bool client_is_long_lived(const struct client *client)
{
    return client->options.session || client->watches != NULL;
}

/* Returns the server that the client is connected to or, without a link, the server to try next. */
static inline struct server *client_server(struct client *client)
{
    return &client->servers.list[client->server];
}

static inline bool attach_is_in_trouble(const struct client *client)
{
    return client->leader == 0 || client->pings.pong == PONG_OVERDUE || client->replica.is_stopping;
}

/* Limits `ms` to the session timeout divided by `divisor`, if that timeout is known. */
static inline uint64_t session_within_timeout(const struct client *client, uint64_t ms,
                                              uint32_t divisor)
{
    return client->session.timeout_ms == 0 ? ms : MIN(ms, client->session.timeout_ms / divisor);
}

/* ---- client.c ---- */
/* Call this when a handle or a link has been closed. Frees the client if it is closed and has no handles left. */
void client_handle_closed(struct client *client);
/* Sets the state and calls the owner's state callback. That callback may call any function of client.h. */
void client_notify_state(struct client *client, enum client_state state);
/* Corrects status.clock_offset_ns. The ensemble's clock has shown `time_ns` between `asked_ns` (CLOCK_MONOTONIC) and
 * now. Ignores a time of 0. */
void client_note_time(struct client *client, int64_t time_ns, uint64_t asked_ns);
/* Records the current time as the start of possibly stale reads, unless a start is already recorded. */
void client_note_stale(struct client *client);

/* ---- hold.c ---- */
/* Offers a message on client->link to client_options.holds. Returns true if it was taken. */
bool hold_offer(struct client *client, Wire__ToClient *message);
/* Starts the call's time limit again if its answer was held back. */
void hold_end(struct client *client, struct call *call);

/* ---- promises.c ---- */
void promises_reclaimed(struct client *client, const Wire__Reclaimed *reclaimed);
/* Call for an answer to a session that is not attached. */
void promises_note_unattached(struct client *client, uint64_t zxid);
void promises_detached(struct client *client);
/* Sends the pending Forget messages and the next Reclaim messages. */
void promises_send(struct client *client);

/* ---- watch.c ---- */
void watches_changes(struct client *client, const Wire__WatchChanges *message);
/* The position of the watch that is furthest behind, or UINT64_MAX. */
uint64_t watches_oldest_zxid(const struct client *client);
/* Call when the link is gone, so that the watches are registered again on the next link. */
void watches_detached(struct client *client);
/* Resets each watch to zxid 0, so that the replica reports a gap to the watch. Call this after the ensemble was
 * restored from an older copy. A restore makes the zxids of the watches meaningless. */
void watches_restored(struct client *client);
/* Sends the watches that the replica of this link does not have yet. */
void watches_send(struct client *client);

/* ---- key_renewal.c ---- */
/* Call when a replica has refused the key. */
void key_refused(struct client *client);
