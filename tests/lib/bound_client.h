/* SPDX-License-Identifier: Apache-2.0
 *
 * A replica with two clients: root on its host, and a client whose key is bound to /in. The fixture checks every
 * message to the bound client: a name, number or byte from outside /in fails the test.
 */
#pragma once

#include "tests/lib/replica_fixture.h"

/* fs/client/request.h has no macro for this request. */
#define REQUEST_KEY(...) REQUEST_OP(KEY, key, WIRE(KeyOp, key_op, .name = __VA_ARGS__))

#define OUT_MARK         "secret" /* in every name and in all data outside */
#define OUTSIDE          "/" OUT_MARK
#define BOUND_EVENTS_MAX 32u

/* The nodes of the tree. */
enum bound_node {
    IN_DIR,
    IN_FILE,
    IN_BELOW,
    OUT_DIR,
    OUT_FILE,
    NODES,
};

extern const char *const bound_paths[NODES];

struct bound_event {
    Wire__EventKind kind;
    uint64_t ino;
    uint64_t parent;
    bool has_attr;
};

extern struct bound {
    struct client_conn *root;
    struct client_conn *conn; /* the bound client */
    bool is_read_only;
    uint64_t ino[NODES];
    size_t event_count; /* events sent to the bound client */
    struct bound_event events[BOUND_EVENTS_MAX];
    enum err watch_err;
    struct buffer changes; /* received WatchChanges: "kind path; " for each change */
} bound;

/* cmocka's setup and teardown. */
int bound_setup(void **state);
int bound_setup_read_only(void **state);
int bound_teardown(void **state);

/* Sends a request of the bound client, like conn_ask. */
#define BOUND_ASK(request) conn_ask(bound.conn, request)
/* Sends a request of root, which must succeed. */
#define ROOT_DOES(request)      assert_ok(conn_ask(bound.root, request))
#define ROOT_RENAMES(from, to_) ROOT_DOES(REQUEST_RENAME(AT(from), .to = AT(to_)))

/* Root creates one of the nodes, unless it exists. */
void bound_make(enum bound_node node);
/* Restores the nodes inside /in, and removes /in/new. */
void bound_restore(void);

/* Root adds a key. Returns the origin of a client that has it. */
struct client_origin bound_add_key(const char *name, const char *path, bool read_only);
/* Returns the attributes of a node that exists. */
struct node_attr bound_attr(const char *path);
