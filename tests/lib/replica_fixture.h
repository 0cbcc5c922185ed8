/* SPDX-License-Identifier: Apache-2.0
 *
 * The replica of an ensemble of one, with clients, a log that becomes durable when the test says
 * so, and a clock that the test moves. An error fails the cmocka test.
 */
#pragma once

#include "common/limits.h"
#include "server/replica.h"
#include "tests/lib/kv_memory.h"

#define ENTRIES_MAX 1024u
#define CONNS_MAX   100u
#define TIMEOUT_MS  3000u

#define OTHER_INCARNATION 6u /* incarnation of replica 2, if the test has one */

/* The contents of the last messages to one client. */
struct client_conn {
    struct client *client;
    bool closed;
    bool welcomed;
    uint64_t file_bytes_max;
    size_t opened_count;
    int32_t opened_err;
    uint64_t session;
    uint64_t epoch;
    uint8_t password[PASSWORD_BYTES];
    size_t answer_count;
    uint64_t answer_call;
    int32_t answer_err;
    uint64_t answer_ino;  /* ino in the answer's attributes, or of the removed node; else 0 */
    size_t session_count; /* sessions in the answer; first_* describe the first one */
    uint64_t first_session;
    uint64_t first_locks;
    uint64_t first_ephemerals;
    bool first_is_here;
    char first_program[PROGRAM_BYTES_MAX + 1];
    bool end;
    bool has_quota;
    uint64_t quota_nodes;
    uint64_t quota_nodes_max;
    uint64_t confirmed_ping;
    struct buffer bytes; /* all bytes sent to a ZooKeeper client */
    bool is_slow;        /* the connection has no room for any answer */
    bool is_overloaded;  /* the connection has no room for a large answer */
};

struct replica_fixture {
    struct replica *replica;
    struct omap *rows;
    struct kv kv;
    uint64_t now_ms;
    uint64_t due_ms;                         /* the wake-up time that the last turn asked for */
    struct raft_entry *entries[ENTRIES_MAX]; /* indexed by log index */
    uint64_t last;
    uint64_t first_wanted; /* earlier entries may be compacted */
    bool holding;          /* finished saves are not reported to the replica */
    bool saved_any;
    struct log_saved saved;
    uint8_t random;                     /* the last "random" byte given to the replica */
    struct client_conn conn[CONNS_MAX]; /* [2] is not trusted */
    size_t refused_count; /* ForwardRefused messages sent; the next fields are from the last one */
    uint64_t refused_round;
    uint64_t refused_first;
    bool has_other;           /* the ensemble has a second replica, with id 2 */
    struct raft_message said; /* the last Raft message that the replica sent */
    bool is_far;              /* all rows are cold, on a disk that does not answer */
    size_t far_looks;         /* how often the replica found a row cold */
    size_t room_looks;        /* how often the replica asked whether a client has room */
    /* If set, it is called with each message to a client. */
    void (*told)(struct replica_fixture *fixture, const struct client_conn *conn,
                 const Wire__ToClient *message);
};

/* The configuration of the replica. */
struct replica_settings {
    bool leaving;   /* one of two voters, being removed: it neither leads nor serves */
    bool recovered; /* after leaving, it was recovered as an ensemble of one */
    uint32_t feature_level;
    uint64_t file_bytes_max;
    uint32_t reap_ms;
    struct zk_options zookeeper;
};

/* Founds and starts the replica, which then leads and serves. *state is the fixture, for the teardown. */
int replica_fixture_begin(void **state, struct replica_settings settings);
/* cmocka's setup for a replica at the newest feature level. */
int replica_fixture_setup_newest(void **state);
int replica_fixture_teardown(void **state);

/* Runs turns until nothing more becomes durable. */
void replica_fixture_turn(struct replica_fixture *fixture);
void replica_fixture_pass_time(struct replica_fixture *fixture, uint64_t ms);

/* Connects one of fixture->conn, which must be welcomed. */
void replica_fixture_connect(struct replica_fixture *fixture, struct client_conn *conn);
/* Like replica_fixture_connect, with the given origin. */
void replica_fixture_connect_as(struct replica_fixture *fixture, struct client_conn *conn,
                                const struct client_origin *origin);
/* Opens a session, or attaches to the session of `owner`. */
void replica_fixture_ask_session(struct replica_fixture *fixture, struct client_conn *conn,
                                 const struct client_conn *owner, const char nonce[static 16]);
/* Returns the first client with a session, after the feature level was raised. */
struct client_conn *replica_fixture_attached(struct replica_fixture *fixture);

/* These functions pass a message to the replica, which does not run a turn. */
void replica_fixture_hand_in(struct replica_fixture *fixture, struct client_conn *conn,
                             const Wire__ToReplica *message);
void replica_fixture_send(struct replica_fixture *fixture, struct client_conn *conn,
                          Wire__Request *request);
void replica_fixture_send_close(struct replica_fixture *fixture, struct client_conn *conn,
                                uint64_t call);
void replica_fixture_send_sync(struct replica_fixture *fixture, struct client_conn *conn,
                               uint64_t call);
void replica_fixture_send_ping(struct replica_fixture *fixture, struct client_conn *conn,
                               uint64_t number);
/* Sends an operation of the client's session with this sequence number, and runs the replica's turns. */
void replica_fixture_send_op(struct replica_fixture *fixture, struct client_conn *conn,
                             uint64_t sequence, Wire__Op *op);
