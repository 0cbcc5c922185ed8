/* SPDX-License-Identifier: Apache-2.0
 *
 * State and functions shared by the files of fs/client: client.c (lifetime, timer, turn), attach.c (connection,
 * session, pings, lease), probe.c (search for a leader), learn.c (other replicas), call.c, giveup.c and older.c
 * (requests), events.c (events, forgets, reclaims), watch.c (streams of changes), message.c (messages), link.c
 * (frames), servers.c (addresses). Outside this folder only tests include it.
 */
#pragma once

#include "common/buffer.h"
#include "common/limits.h"
#include "fs/client/client.h"
#include "fs/client/message.h"
#include "fs/client/servers.h"

#define PROTOCOL_VERSION   1u
#define ENSEMBLE_ID_BYTES  16u
#define CALLS_MAX          16384u      /* calls that have not ended; above: ERR_LIMIT */
#define CALLS_BYTES_MAX    (64u * MIB) /* total request size of unfinished calls */
#define CALL_BUCKETS       4096u       /* hash buckets of the table of calls */
#define FORGETS_MAX        65536u      /* unsent forgets; extra ones are dropped */
#define NODES_PER_MESSAGE  1024u       /* nodes in one Forget or Reclaim */
#define RECLAIMS_IN_FLIGHT 4u          /* unanswered Reclaim messages */
#define PING_TIMES         64u         /* remembered send times of pings */

/* All timeouts and intervals of a client, in milliseconds. */
struct client_timers {
    uint32_t connect_ms;     /* from connect to Welcome */
    uint32_t open_ms;        /* from OpenSession to Opened, while a leader is known */
    uint32_t good_ms;        /* a connection that lasts this long resets `failures` */
    uint32_t ping_ms;        /* between pings; at most a sixth of the session timeout */
    uint32_t ping_busy_ms;   /* ping interval during calls, to notice a frozen replica sooner */
    uint32_t pong_limit_ms;  /* how long the replica may be silent after a ping */
    uint32_t backoff_min_ms; /* between two attempts, after all servers were tried once */
    uint32_t backoff_max_ms;
    uint32_t refused_min_ms; /* replaces backoff_min_ms while all servers refuse us */
    uint32_t refused_max_ms;
    uint32_t probe_after_ms; /* time without a leader before other servers are probed */
    uint32_t probe_ms;       /* between two probes */
    uint32_t cancel_ms;      /* time to wait for the outcome of a cancel */
    uint32_t close_ms;       /* time to wait for the close of the session */
};

enum call_state {
    CALL_WAITING, /* unsent, no sequence; in waiting_reads or waiting_writes */
    CALL_SENT,    /* in sent_reads or sent_writes, and in the table */
    CALL_ENDING,  /* in `ending`, end_err is set; done is called in the next turn */
};

enum give_up {
    GIVE_UP_NOT,
    GIVE_UP_DEADLINE,
    GIVE_UP_CANCEL,
    GIVE_UP_OLDER, /* the client has moved to an older replica */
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
    enum give_up give_up; /* sent writes only: why the write is being canceled */
    struct call *cancel;  /* the cancel of this write, once the write is given up */
    struct call *target;  /* cancels only: the write to be canceled */
    enum err end_err;
    bool write;
    struct buffer frame;    /* the ToReplica as it was or will be sent */
    client_answer_fn *done; /* NULL: a cancel, or a write whose caller was told ERR_TIMEOUT */
    void *arg;
};

/* The state of the connection.
 *
 *      +------> IDLE ---> CONNECTING ---> WELCOMED ---> OPENING ---> OPENED
 *      |         ^            |            | ^             |            |
 *      |         +------------+------------+ +-------------+            |
 *      +----------------------------------------------------------------+
 *
 * IDLE: no link; the next attempt is at retry_ms. CONNECTING: the link is being made or the hello
 * is unanswered, until deadline_ms. WELCOMED: reads can be sent. A client stays here if it wants no session, or while
 * no leader is known. OPENING: OpenSession is sent; an expired session leads back to WELCOMED. OPENED: the session is
 * attached. Each phase falls back to IDLE when the link ends. */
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
 *   1. sent_writes is ordered by sequence. Its only gaps up to next_sequence are answered writes,
 *      so its head gives answered_below.
 *   2. next_sequence <= answered_below + SESSION_WINDOW: the slot of a new write is free. Writes
 *      other than cancels use at most WRITES_IN_FLIGHT_MAX slots, so a cancel can always be sent.
 *   3. A sequence number is assigned at the first send, so that a waiting write that fails leaves
 *      no gap. Only an answer releases it, even if the caller got ERR_TIMEOUT long before.
 *   4. lease_until_ms grows only while it lies in the future, except by an attach
 *      (docs/consensus.md, "Leases").
 */
struct client {
    uv_loop_t *loop;
    struct stream_hub hub;
    struct client_options options; /* servers, resume: NULL; program: owned; key: see below */
    struct tls_psk key;
    struct servers servers;
    struct client_timers timers;
    uv_timer_t timer;
    uv_prepare_t prepare;
    uv_check_t check;
    uv_idle_t idle;    /* active while `ending` waits for the next turn */
    uint64_t timer_ms; /* when the timer fires; UINT64_MAX: stopped */
    size_t handles;    /* handles and links not yet closed */
    enum client_state state;

    /* Connection. */
    enum phase phase;
    struct link *link;
    size_t server; /* index of the link's server, or of the next one to try */
    size_t failures;
    uint64_t retry_ms;
    uint64_t deadline_ms;
    bool is_deadline_extended; /* the connect deadline has been extended */
    uint64_t good_ms;          /* when `failures` may be reset; UINT64_MAX: not attached */
    struct link *probe;        /* asks another server for a leader while our replica knows none */
    size_t probe_server;
    uint64_t probe_next_ms;
    uint64_t leaderless_ms; /* when the leader was lost; 0: a leader is known */
    uint64_t learn_ms;      /* earliest time to ask for the members again */
    uint64_t replica;
    uint64_t leader;
    uint64_t replica_zxid;
    uint64_t file_bytes_max;
    bool quotas, histories;              /* the newest answer says that such settings exist */
    uint8_t ensemble[ENSEMBLE_ID_BYTES]; /* the first replica's; other ensembles are skipped */
    bool has_ensemble;
    bool other_ensemble_logged; /* a replica of another ensemble was met and logged */
    uint64_t reconnects;
    uint64_t stale_since_ms;
    bool trusted;
    bool read_only;
    bool no_root;
    uint32_t replica_level; /* feature level from Welcome; initially FEATURE_LEVEL_MAX */
    char *root; /* directory to which the key is confined, owned; NULL: the whole tree */

    /* Pings of this link. */
    uint64_t last_ping;
    uint64_t confirmed_ping;
    uint64_t ping_last_ms;
    uint64_t silent_since_ms; /* start of the silence since a ping; 0: no ping is unanswered */
    bool is_pong_overdue;     /* the pong is overdue, so other servers are probed (probe.c) */
    uint64_t slow_ms;         /* recent round-trip time of pings (decaying maximum) */
    uint32_t asked_ping_ms;   /* ping interval requested by the latest pong */
    uint64_t ping_boot_ms[PING_TIMES];

    /* Session. */
    uint64_t session;
    uint64_t epoch;
    uint32_t timeout_ms;
    uint8_t password[PASSWORD_BYTES];
    uint64_t open_boot_ms; /* send time of OpenSession */
    uint64_t lease_until_ms;
    uint64_t zxid_seen;
    uint64_t marked_zxid; /* newest entry whose hash is known, in `mark`; 0: none */
    uint64_t mark;
    uint64_t restores;
    bool is_restored; /* restored and not yet reclaimed: inode numbers may be stale */

    /* Calls. */
    uint64_t calls; /* total number made */
    struct call *waiting_reads;
    struct call *waiting_writes;
    struct call *sent_reads;
    struct call *sent_writes;
    struct call *ending;
    struct call *bucket[CALL_BUCKETS];
    uint64_t last_call;
    uint64_t next_sequence;
    uint64_t calls_wake_ms; /* not later than the earliest deadline */
    size_t call_count;
    size_t call_bytes;
    bool no_leader_failed; /* a write has failed with ERR_NO_LEADER; cleared by a leader */

    /* Events. */
    Wire__Forget__One *forgets;
    size_t forget_count;
    size_t forget_capacity;
    uint64_t last_batch;
    struct reclaim reclaim;

    /* Watches. */
    struct client_watch *watches;
    uint64_t last_watch;
    bool watches_known; /* the replica of this link supports watches */

    /* Closing. */
    bool closing;
    bool torn_down;
    uint64_t close_call; /* id of the unanswered SessionCloseOp; 0: none */
    uint64_t close_ms;
    void (*closed)(void *arg);
    void *closed_arg;
};

/* ---- client.c ---- */

/* Replaces the timeouts; for tests, before the loop runs. */
void client_set_timers(struct client *client, const struct client_timers *timers);

/* Closes all handles. Called again as each one closes; the last call frees the client. */
void client_tear_down(struct client *client);

/* Sets the state and notifies the owner, whose callback may call any function of client.h. */
void client_notify_state(struct client *client, enum client_state state);

/* ---- attach.c ---- */
extern const struct link_events attach_link_events;

/* Connects, pings, probes and handles timeouts when they are due. */
void attach_tick(struct client *client, uint64_t now_ms);
/* When attach_tick is due next. */
uint64_t attach_due_ms(const struct client *client);
/* Postpones the deadlines by gap_ms after this process was stalled, so that the replica does not seem slow. */
void attach_shift(struct client *client, uint64_t gap_ms);
/* Leaves the replica; goes to the next server, or tries the same one again. */
void attach_lost(struct client *client, const char *reason, bool same_server);
/* Leaves a replica that has refused this client. */
void attach_refused(struct client *client, const char *reason);
/* Call when the ensemble reports that the session has expired. */
void attach_expired(struct client *client);
void attach_stop(struct client *client);
/* True if the sender of `welcome` belongs to our ensemble. The first replica decides which that is. */
bool attach_is_ours(struct client *client, size_t server, const Wire__Welcome *welcome);
/* Switches to a link on which `welcome` has just arrived. */
void attach_adopt(struct client *client, struct link *link, size_t server,
                  const Wire__Welcome *welcome);

/* ---- probe.c ---- */
bool probe_is_wanted(const struct client *client);
void probe_message(struct client *client, const Wire__ToClient *message);
void probe_tick(struct client *client, uint64_t now_ms);
void probe_close(struct client *client);

/* ---- learn.c ---- */
/* Asks the replica for the client addresses of all members. Rate-limited. */
void learn_servers(struct client *client);

/* ---- call.c ---- */
bool calls_reads_flow(const struct client *client);
bool calls_writes_flow(const struct client *client);
void calls_answer(struct client *client, Wire__Answer *answer);
/* Sends waiting calls as long as the link takes them. */
void calls_pump(struct client *client);
/* Call after an attach. Resends the unanswered writes in order, with their original sequence numbers. */
void calls_resend(struct client *client);
void calls_detached(struct client *client); /* Requeues the sent reads after a disconnect. */
/* Ends all writes with ERR_SESSION_EXPIRED; numbering starts anew. */
void calls_expired(struct client *client);
void calls_end_all(struct client *client, enum err err);
/* Calls `done` of all calls that were in `ending` at the start. */
void calls_drain(struct client *client);

/* ---- giveup.c ---- */
/* Handles the calls whose deadline has passed. */
void calls_expire(struct client *client, uint64_t now_ms);

/* ---- events.c ---- */
void events_event(struct client *client, const Wire__Event *event);
void events_reclaimed(struct client *client, const Wire__Reclaimed *reclaimed);
void events_detached(struct client *client);
/* Sends forgets and the next part of a reclaim. */
void events_pump(struct client *client);
void events_done(struct client *client);

/* ---- watch.c ---- */
void watches_changes(struct client *client, const Wire__WatchChanges *message);
/* The link is gone. */
void watches_detached(struct client *client);
/* Call after the ensemble was restored from an older copy. Watches restart, and the replica reports a gap. */
void watches_restored(struct client *client);
/* Sends the watches that the replica of this link does not have yet. */
void watches_pump(struct client *client);
