/* SPDX-License-Identifier: Apache-2.0
 *
 * A simulated client and its connection to a replica. Included by sim.h.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/limits.h"
#include "common/wire/wire.h"

struct sim;
struct sim_node;

#define SIM_CLIENTS    4u
#define SIM_WINDOW     4u  /* unanswered writes of a client */
#define SIM_PINGS      64u /* pings whose send times a client remembers */
#define SIM_LOCKED_INO 0u  /* the node that clients lock */

struct client_conn {
    struct client_conn *next_made;
    struct sim_client *owner; /* NULL for a ZooKeeper client */
    struct sim_zk_client *zk_owner;
    struct sim_node *node;
    uint64_t node_life;
    /* NULL if the replica has not accepted the connection, or has dropped it */
    struct client *server;
    bool closed;         /* the client has closed it */
    uint64_t to_node_us; /* time of the last delivery so far; keeps messages in order */
    uint64_t to_client_us;
    uint64_t zxid;       /* the newest zxid that the client has seen on this connection */
    uint64_t event_zxid; /* zxid of the newest event */
    uint64_t zxid_floor; /* the Welcome must carry at least this zxid */
};

enum sim_write_kind {
    SIM_WRITE_SETUP,  /* creates the directory, then the client's register */
    SIM_WRITE_CREATE, /* creates a sequential node */
    SIM_WRITE_SET,    /* sets the client's register */
    SIM_WRITE_UPLOAD, /* uploads a part of the register's next value */
    SIM_WRITE_COMMIT, /* sets the register from its uploaded parts */
    SIM_WRITE_DROP,   /* drops the uploaded parts after some came too late */
    SIM_WRITE_MULTI,  /* atomically creates a sequential node and sets the register */
    SIM_WRITE_XATTR,  /* sets or removes an attribute of the register */
    SIM_WRITE_LINK,   /* gives the register a second name */
    SIM_WRITE_UNLINK, /* removes the second name */
    SIM_WRITE_LOCK,   /* creates an ephemeral node that only one client can have */
    SIM_WRITE_UNLOCK,
    SIM_WRITE_DIR,     /* creates the client's ephemeral directory */
    SIM_WRITE_CHILD,   /* creates a file in that directory */
    SIM_WRITE_SWEEP,   /* removes that directory with its contents */
    SIM_WRITE_TAKE,    /* requests a lock */
    SIM_WRITE_GIVE,    /* releases a lock */
    SIM_WRITE_GIVE_UP, /* cancels a waiting lock request */
    SIM_WRITE_KEY,     /* adds, replaces or removes the client's key */
    SIM_WRITE_OUTSIDE, /* tries to create a node outside the key's directory */
    SIM_WRITE_HISTORY, /* gives the root a history, or writes large data below it */
    SIM_WRITE_LARGE,   /* writes as much data as one entry takes */
    SIM_WRITE_BULK,    /* creates, rewrites or removes a node with much data */
    SIM_WRITE_RARE,    /* any of the remaining operations */
    SIM_WRITE_MOVE,    /* a step of an import */
    SIM_WRITE_CLOSE,   /* closes the session */
};

/* The numbers under which a write was sent in a session that has expired. */
struct sim_first_try {
    uint64_t session; /* 0: there is no such try */
    uint64_t sequence;
    uint8_t password[PASSWORD_BYTES];
};

struct sim_write {
    uint64_t sequence; /* 0: this slot is free */
    enum sim_write_kind kind;
    uint64_t value;
    struct sim_first_try first_try;
    uint64_t
        partner; /* the sequence of the write that this one cancels, or that cancels it; 0: none */
    /* For lock operations, whose `value` is the end of the lock's range or a ticket. */
    Wire__LockSpace space;
    Wire__LockType type;
    bool wait;
};

enum sim_lock_kind {
    SIM_LOCK_FLOCK,
    SIM_LOCK_SLOTS,
    SIM_LOCK_KINDS,
};

enum sim_lock_state {
    SIM_LOCK_NONE,
    SIM_LOCK_ASKED, /* a write for this lock is in flight */
    SIM_LOCK_WAITS,
    SIM_LOCK_HELD, /* valid only while the lease lasts */
};

/* A client's knowledge of its lock of one kind. */
struct sim_lock {
    enum sim_lock_state state;
    Wire__LockType type;
    uint64_t end;
    uint64_t ticket;
    uint64_t since; /* zxid of the grant */
    uint64_t call;  /* call number of the LockRead in flight; 0: none */
};

/* A client's cached copy of a register. The replica has promised to report changes to the register. */
struct sim_cached {
    bool valid;
    uint64_t ino;
    uint64_t zxid;
    uint64_t grant;
};

struct sim_client {
    struct sim *sim;
    uint64_t id;
    struct client_conn *conn;
    uint64_t silent; /* The replica whose Welcome the client is waiting for, or 0. */
    bool promises;
    bool attached;
    bool must_move;   /* leaves its replica at the next tick */
    bool is_pinned;   /* knows only its current replica */
    bool reclaiming;  /* the cache is not yet known to be fresh */
    bool closing;     /* has asked for the end of its session */
    bool holds_nonce; /* the last open is unanswered, so the nonce may be reused */
    uint64_t session;
    uint64_t epoch;
    uint8_t password[PASSWORD_BYTES];
    uint8_t nonce[16];
    uint64_t nonce_us; /* when the nonce was first sent */
    uint64_t last_sequence;
    struct sim_write write[SIM_WINDOW];
    struct sim_cached cached[SIM_CLIENTS];
    bool has_lock;
    struct sim_lock lock[SIM_LOCK_KINDS];
    uint64_t dir_ino; /* the client's ephemeral directory, or 0 if unknown */
    uint64_t last_call;
    uint64_t read_call; /* call number of the read in flight; 0: none */
    uint64_t read_of;   /* the client whose register is being read */
    uint64_t read_floor;
    uint64_t zxid_seen;
    uint64_t seen_hash;   /* sim_model_hash of entry zxid_seen */
    uint64_t marked_zxid; /* The newest entry whose mark the client knows, or 0. */
    uint64_t mark;
    uint64_t marked_hash; /* sim_model_hash of entry marked_zxid */
    uint64_t hello_us;
    uint64_t away_until_us; /* the client stays away until then, unless the faults end */
    uint64_t nap_until_us;  /* likewise, but the client keeps its connection */
    uint64_t last_heard_us;
    uint64_t ping; /* number of the last ping on this connection */
    uint64_t ping_at_us;
    uint64_t ping_us[SIM_PINGS];
    uint64_t lease_us; /* send time of this session's last confirmed message */
    uint64_t setup;    /* number of setup writes done */
    uint64_t values;   /* the last value used for a write */
    uint64_t writes_done;
    uint64_t reads_done;
    uint64_t writes_at_heal;
};

/* ---- clients of a node (sim_serve.c) ---- */

void sim_serve_send(void *context, struct client_conn *conn, const Wire__ToClient *message);
void sim_serve_close(void *context, struct client_conn *conn, const char *reason);
void sim_serve_resume(void *context, struct client_conn *conn);
void sim_serve_crashed(struct sim_node *node);
struct client_conn *sim_serve_accept(struct sim_client *client, struct sim_node *node);
void sim_serve_post(struct client_conn *conn, const Wire__ToReplica *message); /* NULL: close */

void sim_serve_send_bytes(void *context, struct client_conn *conn, const void *bytes, size_t len);
void sim_serve_post_bytes(struct client_conn *conn, const void *bytes, size_t len);

/* ---- ZooKeeper clients (sim_zk_client.c) ---- */

#define SIM_ZK_CLIENTS 24u

struct sim_zk_client {
    struct client_conn *conn;
    bool is_connected; /* the replica has answered, so the client trusts its session */
    size_t next_node;
    uint64_t timeout_us;
    uint64_t session;
    uint8_t password[PASSWORD_BYTES];
    uint64_t sent_us;
    uint64_t heard_us;
    uint64_t read_us;    /* when the unanswered read was sent; 0: there is none */
    uint64_t read_index; /* that read must show this entry */
};

/* Sends a read, unless the client is not connected or still awaits one. The answer must show the entry `index`. */
void sim_zk_read(struct sim_zk_client *client, uint64_t index);
/* Starts a client at the node with this position. */
void sim_zk_start(struct sim *sim, size_t node, uint32_t timeout_ms);
void sim_zk_ping_all(struct sim *sim, void *arg); /* an event: each connected client pings now */
void sim_zk_receive(struct client_conn *conn, const struct buffer *packet); /* NULL: closed */

/* ---- clients (sim_client.c) and their requests (sim_load.c) ---- */

void sim_client_init(struct sim *sim, struct sim_client *client, uint64_t id);
void sim_client_receive(struct client_conn *conn, const Wire__ToClient *message); /* NULL: closed */
void sim_client_leave(struct sim_client *client);
/* Call this before all replicas are restored from older copies. The client loses its connection, and later its
 * lease. */
void sim_client_cut_off(struct sim_client *client);
bool sim_client_has_lease(const struct sim_client *client);

void sim_load_tick(struct sim_client *client);
/* Starts the write under the next sequence number. Returns false if the window is full. */
bool sim_load_begin(struct sim_client *client, const struct sim_write *write);
void sim_load_send(struct sim_client *client, const struct sim_write *write, Wire__Op *op);
size_t sim_load_room(const struct sim_client *client); /* free places in the window */
void sim_load_resend(struct sim_client *client);
/* Begins a create if there is room. Unless it `arrives`, it is lost on its way. */
void sim_load_create(struct sim_client *client, bool arrives);
void sim_load_answered(struct sim_client *client, const Wire__Answer *answer);
void sim_load_event(struct sim_client *client, const Wire__Event *event);
void sim_load_reclaim(struct sim_client *client);
/* Checks that the client's cache is at least as fresh as the state `zxid`, which the client has just seen. */
void sim_load_shown(struct sim_client *client, uint64_t zxid);
void sim_load_close(struct sim_client *client);

/* ---- their keys (sim_key.c) ---- */

/* Chooses the connection's key for this message. A request with an identity uses the client's key, if that key exists.
 * All other messages use no key. */
void sim_key_use(struct sim_node *node, struct client_conn *conn, const Wire__ToReplica *message);

/* ---- the history of the root (sim_history.c) ---- */

void sim_history_begin(struct sim_client *client);
/* True if a pin cannot conflict with the limits of the history. */
bool sim_history_allows_pins(const struct sim *sim);
void sim_history_send(struct sim_client *client, const struct sim_write *write);
/* Reads an earlier state from a replica that has applied entries. */
void sim_history_check_step(struct sim_node *node);
void sim_history_check_end(struct sim_node *node);

/* ---- the remaining operations (sim_rare.c) ---- */

#define SIM_BULK_BYTES (32u * KIB)

enum sim_bulk_action {
    SIM_BULK_CREATE,
    SIM_BULK_REWRITE,
    SIM_BULK_REMOVE,
    SIM_BULK_ACTIONS,
};

/* Lets the first client that has room in its window change the bulk node with this number. */
void sim_bulk_begin(struct sim *sim, enum sim_bulk_action action, uint64_t number);
bool sim_bulk_exists(const struct sim *sim, uint64_t number);
void sim_bulk_send(struct sim_client *client, const struct sim_write *write);

void sim_rare_begin(struct sim_client *client);
void sim_rare_send(struct sim_client *client, const struct sim_write *write);

/* ---- their locks (sim_lock.c) ---- */

/* Requests or releases a lock, at random. */
void sim_lock_begin(struct sim_client *client);
void sim_lock_fill(const struct sim_write *write, Wire__LockOp *out);
void sim_lock_answered(struct sim_client *client, const struct sim_write *write,
                       const Wire__Answer *answer);
void sim_lock_granted(struct sim_client *client, const Wire__Event *event);
/* Call this after the client has reattached to its session, to resume its lock requests. */
void sim_lock_ask_again(struct sim_client *client);
/* Returns false if the answer is not for a LockRead. */
bool sim_lock_read_answered(struct sim_client *client, const Wire__Answer *answer);
/* Checks that no two clients consider themselves holders of conflicting locks. */
void sim_lock_check(struct sim_client *client);
