/* SPDX-License-Identifier: Apache-2.0
 *
 * The replica of an ensemble of one, with clients, a log that becomes durable when the test says
 * so, and a clock that the test moves. Only one fixture exists at a time. An error fails the cmocka test.
 */
#pragma once

#include "common/base/limits.h"
#include "common/base/version.h"
#include "common/wire/jute.h"
#include "server/replica.h"
#include "tests/lib/asserts.h"
#include "tests/lib/kv_memory.h"
#include "tests/lib/messages.h"

#define ENTRIES_MAX 1024u
#define CONNS_MAX   400u
#define TIMEOUT_MS  3000u

#define OTHER_INCARNATION 6u /* incarnation of replica 2, if the test has one */

/* The test's end of a client's connection. */
struct client_conn {
    struct client *client;
    bool closed;
    bool is_slow;       /* the connection has no room for any answer */
    bool is_overloaded; /* the connection has no room for a large answer */

    /* A native client has these fields. */
    uint64_t call;       /* number of the last request */
    uint64_t sequence;   /* number of the last operation */
    bool wants_promises; /* conn_with_session sets it for a client with a key */
    bool welcomed;
    uint64_t file_bytes_max;
    size_t opened_count;
    int32_t opened_err;
    uint64_t session;
    uint64_t epoch;
    uint8_t password[PASSWORD_BYTES];
    size_t answer_count;
    Wire__Answer *answer; /* a copy of the last answer */
    size_t pong_count;
    uint64_t leader; /* as named by the last pong */
    uint64_t confirmed_ping;

    /* A ZooKeeper client has these fields. */
    struct buffer bytes; /* received and not yet taken */
    struct buffer taken; /* the last packet that was taken */
};

struct replica_fixture {
    struct replica *replica;
    struct omap *rows;
    struct kv kv;
    uint64_t now_ms;
    uint64_t due_ms; /* the wake-up time that the last iteration asked for */
    struct raft_entry *entries[ENTRIES_MAX]; /* indexed by log index */
    uint64_t last;
    uint64_t first_wanted; /* earlier entries may be compacted */
    bool delays_saves;     /* finished saves are not reported to the replica */
    bool saved_any;
    struct log_saved saved;
    uint16_t random; /* how often the replica has got "random" bytes */
    struct client_conn conn[CONNS_MAX];
    size_t conn_count;
    struct buffer packet; /* the ZooKeeper packet that the test is writing */
    struct jute_out packet_out;
    size_t refused_count; /* ForwardRefused messages sent; the next fields are from the last one */
    uint64_t refused_round;
    uint64_t refused_first;
    bool has_other;                /* the ensemble has a second replica, with id 2 */
    struct raft_message raft_sent; /* the last Raft message that the replica sent */
    bool is_cold;                  /* all rows are cold, on a disk that does not answer */
    size_t cold_looks;             /* how often the replica found a row cold */
    size_t room_looks;             /* how often the replica asked whether a client has room */
    struct disk_use disk;          /* what the store reports */
    size_t reclaims;               /* how often the replica asked the store to reclaim */
    /* If set, it is called with each message to a client. */
    void (*on_message)(const struct client_conn *conn, const Wire__ToClient *message);
};

/* The configuration of the replica. */
struct replica_settings {
    bool leaving;   /* one of two voters, being removed: it neither leads nor serves */
    bool recovered; /* after leaving, it was recovered as an ensemble of one */
    uint64_t file_bytes_max;
    uint32_t reap_ms;
    struct zk_options zookeeper;
};

/* The fixture of the running test. */
extern struct replica_fixture *the_fixture;

/* Founds and starts the replica, which then leads and serves at the newest feature level. *state is the fixture. */
int replica_fixture_begin(void **state, struct replica_settings settings);
int replica_fixture_teardown(void **state);

/* Defines a cmocka setup. The other arguments are the fields of struct replica_settings. */
#define REPLICA_SETUP(name, ...)                                                     \
    static int name(void **state)                                                    \
    {                                                                                \
        return replica_fixture_begin(state, (struct replica_settings){__VA_ARGS__}); \
    }

/* Gives each TEST_F of the file a replica with these settings, or with the defaults for 0. */
#define REPLICA_FIXTURE(...)                  \
    REPLICA_SETUP(replica_setup, __VA_ARGS__) \
    FIXTURE(struct replica_fixture, replica_setup, replica_fixture_teardown)

/* Defines a test whose replica has other settings than the rest of the file. */
#define TEST_REPLICA(name, ...)              \
    REPLICA_SETUP(name##_setup, __VA_ARGS__) \
    TEST_WITH(name, name##_setup, replica_fixture_teardown)

/* Runs iterations until nothing more becomes durable. */
void replica_fixture_iteration(struct replica_fixture *fixture);
void replica_fixture_pass_time(struct replica_fixture *fixture, uint64_t ms);
/* Runs exactly `count` iterations. The clock stands still and nothing becomes durable. */
void replica_fixture_step(struct replica_fixture *fixture, unsigned count);
/* Runs all iterations that need no time to pass. */
void replica_fixture_run_until_idle(struct replica_fixture *fixture);
/* Ends `delays_saves`, and reports all delayed saves to the replica at once. */
void replica_fixture_finish_saves(struct replica_fixture *fixture);

/* Connects a client that has sent nothing yet. */
struct client_conn *conn_new(const struct client_origin *origin);

/* ---- native clients ---- */

extern const struct client_origin admin_origin;

/* Sends the hello of a new connection, which must be welcomed. Returns `conn`. */
struct client_conn *conn_greet(struct client_conn *conn);
/* Asks for a new session, or for the session of `owner`. The replica does not run an iteration. */
void conn_ask_session(struct client_conn *conn, const struct client_conn *owner,
                      const char nonce[static 16]);
/* Connects a client and opens a session for it. */
struct client_conn *conn_with_session(const struct client_origin *origin);

/* These functions pass a message to the replica, which must accept it and does not run an iteration. */
void conn_hand_in(struct client_conn *conn, const Wire__ToReplica *message);
void conn_send(struct client_conn *conn, Wire__Request *request);
void conn_send_close(struct client_conn *conn);
void conn_send_ping(struct client_conn *conn, uint64_t number);

/* Returns the result of the client's last request, which must have been answered. */
enum err conn_result(const struct client_conn *conn);
/* Sends a request and runs the replica's turns. Returns the result of the one answer, or the error that would end the
 * connection. */
enum err conn_ask(struct client_conn *conn, Wire__Request *request);
