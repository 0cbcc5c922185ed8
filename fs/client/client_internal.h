/* SPDX-License-Identifier: Apache-2.0
 *
 * State and functions shared by the files of fs/client: client.c (lifetime, timer, turn), attach.c (session, pings,
 * lease), probe.c and scout.c (other replicas), call.c and giveup.c (requests), promises.c (forgets, reclaims),
 * watch.c (streams of changes), hold.c (delayed messages), link.c (connections), servers.c (addresses).
 * Outside this folder only tests include it.
 */
#pragma once

#include <sys/param.h>

#include "common/buffer.h"
#include "common/limits.h"
#include "fs/client/call.h"
#include "fs/client/client.h"
#include "fs/client/link.h"
#include "fs/client/scout.h"
#include "fs/client/servers.h"
#include "fs/client/timers.h"

#define PROTOCOL_VERSION   1u
#define ENSEMBLE_ID_BYTES  CLIENT_ENSEMBLE_BYTES
#define CALL_BUCKETS       4096u /* hash buckets of the table of calls */
#define NODES_PER_MESSAGE  1024u /* nodes in one Forget or Reclaim */
#define RECLAIMS_IN_FLIGHT 4u    /* unanswered Reclaim messages */
#define PING_TIMES         64u   /* number of recent pings whose send times are stored */

/* The state of the connection.
 *
 *      +------> IDLE ---> CONNECTING ---> WELCOMED ---> OPENING ---> OPENED
 *      |         ^            |            | ^             |            |
 *      |         +------------+------------+ +-------------+            |
 *      +----------------------------------------------------------------+
 *
 * IDLE        There is no link. The next attempt starts at retry_ms.
 * CONNECTING  The client waits until deadline_ms for the link and for the answer to its hello.
 * WELCOMED    Reads can be sent. A client stays here if it wants no session, or while no leader is known.
 * OPENING     OpenSession was sent. If the session has expired, the client returns to WELCOMED.
 * OPENED      The session is attached.
 * Each phase falls back to IDLE when the link ends. */
enum phase {
    PHASE_IDLE,
    PHASE_CONNECTING,
    PHASE_WELCOMED,
    PHASE_OPENING,
    PHASE_OPENED,
};

/* Promises that are being reclaimed. */
struct reclaim {
    struct client_promise *promises; /* owned */
    size_t count;
    size_t sent;
    size_t unanswered; /* Reclaim messages without an answer */
    bool active;
    void (*done)(void *arg, enum err err);
    void *arg;
};

/* Invariants:
 *   1. sent_writes is ordered by sequence number. A number below next_sequence that is not in this list belongs to a
 *      write that was answered. So answered_below, the lowest unanswered number, is found at the head of the list.
 *   2. next_sequence <= answered_below + SESSION_WINDOW, because the ensemble stores only that many answers for a
 *      session. Ordinary writes use at most WRITES_IN_FLIGHT_MAX of these slots, so a cancel can always be sent.
 *   3. A write gets its sequence number only when it is first sent. Otherwise a write that fails while waiting would
 *      leave a gap. The number stays in use until the write is answered, even after the caller got ERR_TIMEOUT.
 *   4. Once lease_until_ms has passed, only an attach may extend it (docs/internals/consensus.md, "Leases").
 */
struct client {
    uv_loop_t *loop;
    struct stream_hub hub;
    /* A copy of the caller's options. In this copy `servers` and `resume` are NULL, and `program` is owned. The field
     * `key` below holds a copy of the key. */
    struct client_options options;
    struct tls_psk key;
    struct servers servers;
    struct client_timers timers;
    uv_timer_t timer;
    uv_prepare_t prepare;
    uv_check_t check;
    uv_idle_t idle;    /* active while calls or messages wait, so that the loop does not block */
    uint64_t timer_ms; /* when the timer fires, or UINT64_MAX if it is stopped */
    size_t handles;    /* handles and links not yet closed */
    enum client_state state;
    /* Holds the status fields that the client only passes on to its owner. client_status() fills in the others. */
    struct client_status status;

    /* Connection. */
    enum phase phase;
    struct link *link;
    size_t server;   /* index of the connected server, or of the server to try next */
    size_t failures; /* recent connections that failed or broke; lengthens pauses and timeouts */
    uint64_t retry_ms;
    uint64_t deadline_ms;
    bool is_deadline_extended; /* the connect deadline has been extended */
    /* time at which `failures` can be reset; UINT64_MAX while not attached */
    uint64_t good_ms;
    /* connection that asks another server for a leader (probe.c), or NULL */
    struct link *probe;
    size_t probe_server;
    uint64_t probe_next_ms;
    struct scout scout;
    uint32_t replica_clients; /* connections of the replica, from its last Pong */
    uint64_t leaderless_ms;   /* when the leader was lost, or 0 while a leader is known */
    uint64_t learn_ms;        /* earliest time to ask for the members again */
    uint64_t replica;
    uint64_t leader;
    /* id from the first replica reached; replicas with another id are skipped */
    uint8_t ensemble[ENSEMBLE_ID_BYTES];
    bool has_ensemble;
    bool other_ensemble_logged; /* a replica of another ensemble was met and logged */
    uint64_t key_refused_ms;    /* first refusal of the key since the last Welcome, or 0 */
    bool is_reading_key;        /* counts in `handles` */
    uint64_t reconnects;
    uint64_t stale_since_ms;
    uint32_t replica_level; /* feature level from Welcome; initially FEATURE_LEVEL_MAX */
    char *root;             /* directory to which the key is confined (owned), or NULL */

    /* Pings of this link. */
    uint64_t last_ping;
    uint64_t confirmed_ping;
    uint64_t ping_last_ms;
    uint64_t silent_since_ms; /* start of the silence while a ping is unanswered; otherwise 0 */
    bool is_pong_overdue;     /* the pong is overdue, so other servers are probed (probe.c) */
    bool is_behind_events;    /* events have arrived since the last ping was sent */
    uint64_t slow_ms;         /* recent round-trip time of pings (a maximum that decays) */
    uint32_t asked_ping_ms;   /* ping interval requested by the latest pong */
    uint64_t ping_boot_ms[PING_TIMES];
    Wire__MirrorHealth mirror_health; /* see Ping */
    uint64_t mirror_age_ms;

    /* Session. */
    uint64_t session;
    uint64_t epoch;
    uint32_t timeout_ms;
    uint8_t password[PASSWORD_BYTES];
    uint64_t open_boot_ms; /* send time of OpenSession */
    uint64_t open_ns;      /* the same by CLOCK_MONOTONIC */
    uint64_t lease_until_ms;
    uint64_t zxid_seen;
    /* zxid of the newest log entry whose hash is known, or 0; `mark` is that hash */
    uint64_t marked_zxid;
    uint64_t mark;
    /* True from a restore of the ensemble (from an older copy) until client_reclaim has finished. Writes are refused
     * meanwhile, because a cached inode number might now belong to a different node. */
    bool is_restored;

    /* Calls. */
    struct call *waiting_reads;
    struct call *waiting_writes;
    struct call *sent_reads;
    struct call *sent_writes;
    struct call *ending;
    struct call *bucket[CALL_BUCKETS];
    uint64_t last_call;
    uint64_t next_sequence;
    uint64_t calls_wake_ms; /* time of the next deadline check; no call has an earlier deadline */
    uint64_t written_call;  /* id of the last write that succeeded */
    uint64_t written_ms;    /* when its answer arrived */
    uint64_t piece_ms;      /* when the last piece of a long answer arrived */
    size_t call_count;
    size_t call_bytes;
    /* A write timed out for lack of a leader. Cleared when a leader is known again. */
    bool no_leader_failed;

    /* Promises. */
    Wire__Forget__One *forgets;
    size_t forget_count;
    size_t forget_capacity;
    uint64_t last_batch;
    struct reclaim reclaim;

    /* Watches. */
    struct client_watch *watches;
    uint64_t last_watch;
    bool has_watches; /* the replica of this link supports watches */

    /* Closing. */
    bool closing;
    bool torn_down;
    uint64_t close_call; /* id of the unanswered SessionCloseOp, or 0 */
    uint64_t close_ms;
    void (*closed)(void *arg);
    void *closed_arg;
};

/* Returns the server that the client is connected to or, without a link, the server to try next. */
static inline struct server *client_server(struct client *client)
{
    return &client->servers.list[client->server];
}

/* True if the client has seen changes that its replica had not applied when it last reported. */
static inline bool client_is_ahead(const struct client *client)
{
    return client->zxid_seen > client->status.replica_zxid;
}

/* ---- client.c ---- */

/* Replaces the client's timeouts. Tests call this before the loop runs. */
void client_set_timers(struct client *client, const struct client_timers *timers);

/* Call this when a handle or a link has been closed. Frees the client if it is torn down and has no handles left. */
void client_handle_closed(struct client *client);

/* Sets the state and calls the owner's state callback. That callback may call any function of client.h. */
void client_notify_state(struct client *client, enum client_state state);

/* Corrects status.clock_offset_ns. The ensemble's clock has shown `time_ns` between `asked_ns` (CLOCK_MONOTONIC) and
 * now. Ignores a time of 0. */
void client_note_time(struct client *client, int64_t time_ns, uint64_t asked_ns);
/* Follows a jump of the ensemble's clock, which a pong has shown after `took_ms`. */
void client_note_clock_jump(struct client *client, int64_t time_ns, uint64_t took_ms);

/* ---- attach.c ---- */

enum leave {
    LEAVE_FOR_NEXT, /* try the next server */
    LEAVE_REFUSED,  /* try the next server, because this one has refused the client */
    LEAVE_FOR_SAME, /* connect to the same server again */
};

/* Call when bytes have arrived on client->link. The pong may be waiting behind a large answer on a slow link. */
void attach_heard(struct client *client);
/* Handles a message on client->link. */
void attach_message(struct client *client, Wire__ToClient *message);
/* Connects, pings, probes and handles timeouts when they are due. */
void attach_tick(struct client *client, uint64_t now_ms);
/* When attach_tick is due next. */
uint64_t attach_due_ms(const struct client *client);
/* Postpones the deadlines by gap_ms after this process was stalled, so that the replica does not seem slow. */
void attach_shift(struct client *client, uint64_t gap_ms);
/* Closes the link and schedules the next attempt. `reason` is a phrase for a message. */
void attach_leave(struct client *client, const char *reason, enum leave how);
/* Call when the ensemble reports that the session has expired. */
void attach_expired(struct client *client);
void attach_stop(struct client *client);
/* True if the sender of `welcome` belongs to our ensemble. The first replica that the client reached defines our
 * ensemble. */
bool attach_is_ours(struct client *client, size_t server, const Wire__Welcome *welcome);
/* Switches to a link on which `welcome` has just arrived. `reason` is a phrase for a message. */
void attach_adopt(struct client *client, struct link *link, size_t server,
                  const Wire__Welcome *welcome, const char *reason);
/* True if the link has its Welcome and, if the client uses a session, that session is attached. */
bool attach_has_worked(const struct client *client);
const char *attach_why_no_leader(const struct client *client); /* a phrase for a message */

/* ---- hold.c ---- */
/* Offers a message on client->link to client_options.holds. Returns true if it was taken. */
bool hold_offer(struct client *client, Wire__ToClient *message);
/* Starts the call's time limit again if its answer was held back. */
void hold_end(struct client *client, struct call *call);

/* ---- probe.c ---- */
bool probe_is_wanted(const struct client *client);
void probe_message(struct client *client, const Wire__ToClient *message);
void probe_tick(struct client *client, uint64_t now_ms);
void probe_close(struct client *client);
/* Asks the replica for the client addresses of all members. Rate-limited. */
void probe_learn_servers(struct client *client);

/* ---- promises.c ---- */
void promises_reclaimed(struct client *client, const Wire__Reclaimed *reclaimed);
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
