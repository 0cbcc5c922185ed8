/* SPDX-License-Identifier: Apache-2.0
 *
 * ZooKeeper clients that talk to the replica of tests/lib/replica_fixture.h packet by packet. An error fails the
 * cmocka test.
 */
#pragma once

#include "server/zk/zk_numbers.h"
#include "tests/lib/replica_fixture.h"

#define ASKER_HEADER_BYTES   20u /* header of an answer: length, xid, zxid, code */
#define ASKER_STAT_BYTES     68u
#define ASKER_MANY           4090 /* nodes that asker_create_many creates: three pages */
#define ASKER_ITERATIONS_MAX 40u  /* any answer is complete after this many iterations */

extern const struct client_origin asker_origin;

/* ---- connections ---- */

/* Connects a client and opens a session for it. */
struct client_conn *asker_new(void);
void asker_leave(struct client_conn *conn);
/* Sends a four-letter word on a new connection, and returns that connection. */
struct client_conn *asker_word(const char *word);
/* Returns the whole answer to a four-letter word. It must come at once, and is valid until the end of the test. */
const char *asker_word_text(const char *word);

/* ---- writing a packet: each `begin` drops the previous packet ---- */

/* A request on one path, or a part of a transaction. */
struct asker_request {
    int32_t type;
    const char *path;
    const char *data;   /* for create and setData; NULL: empty */
    const char *scheme; /* for create: the ACL's scheme, with an empty id; NULL: world:anyone */
    bool watch;         /* for reads */
    int32_t mode;       /* for requests that add, check or remove a watch */
};

#define ASKER_REQUEST(type_, ...) (&(struct asker_request){.type = (type_), .path = __VA_ARGS__})

struct jute_out *asker_begin(int32_t type);
struct jute_out *asker_begin_connect(void);
void asker_put_text(const char *text);
/* Appends a part to a multi or multiRead. */
void asker_put_part(const struct asker_request *part);
#define PUT_PART(...) asker_put_part(ASKER_REQUEST(__VA_ARGS__))
/* Appends the marker after the last part. */
void asker_put_end(void);

/* ---- sending: the replica does not run an iteration ---- */

/* Passes the written packet to the replica. */
enum err asker_send(struct client_conn *conn);
/* Sends a request, which the replica must accept: ASK(conn, ZK_SET_DATA, "/a", .data = "1"). */
void asker_ask(struct client_conn *conn, const struct asker_request *request);
#define ASK(conn, ...) asker_ask(conn, ASKER_REQUEST(__VA_ARGS__))
void asker_authenticate(struct client_conn *conn);

/* ---- answers ---- */

struct asker_answer {
    int32_t xid;
    uint64_t zxid;
    int32_t code;
    struct jute_in body; /* valid until the client takes another answer */
};

/* True if the client has received the next packet completely. */
bool asker_has_answer(const struct client_conn *conn);
/* Takes the next packet, which must be complete. */
struct asker_answer asker_take(struct client_conn *conn);
/* Like asker_take, but first runs iterations until the packet is complete. */
struct asker_answer asker_await(struct client_conn *conn);
/* Like asker_await for an answer with ZK_OK. Returns its body. */
struct jute_in asker_await_ok(struct client_conn *conn);
/* Sends a request and returns the code of its answer, which must come without an iteration. */
#define ASK_NOW(conn, ...) (ASK(conn, __VA_ARGS__), asker_take(conn).code)

/* True if the bytes equal the text. */
bool asker_is(struct jute_bytes bytes, const char *text);
/* Reads the names of a listing. Returns true if `name` is among them. */
bool asker_lists(struct jute_in body, const char *name);
/* Reads the header of a part of a multi or multiRead, which must have this type; -1 is the end marker. */
void asker_take_part(struct jute_in *body, int32_t type);

/* ---- steps that must succeed ---- */

void asker_create(struct client_conn *conn, const char *path);
/* Sends one transaction that creates `count` nodes in `dir` ("": the root), named by the numbers from `first`. */
void asker_send_creates(struct client_conn *conn, const char *dir, size_t first, size_t count);
/* Creates ASKER_MANY such nodes, and takes the answer. */
void asker_create_many(struct client_conn *conn, const char *dir, size_t first);
