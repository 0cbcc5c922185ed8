/* SPDX-License-Identifier: Apache-2.0
 *
 * ZooKeeper clients that talk to the replica of a test packet by packet. An error fails the cmocka test.
 */
#pragma once

#include "common/jute.h"
#include "server/zk/zk_numbers.h"
#include "tests/lib/replica_fixture.h"

#define ASKER_HEADER_BYTES 20u  /* header of an answer: length, xid, zxid, code */
#define ASKER_MANY         4090 /* nodes that asker_make_many creates: three pages */

/* Connect and disconnect fixture->conn[at]. */
struct client_conn *asker_come(struct replica_fixture *fixture, size_t at);
void asker_leave(struct replica_fixture *fixture, struct client_conn *conn);

/* Passes a packet, without its length, to the replica. The replica does not run a turn. */
enum err asker_hand_in(struct replica_fixture *fixture, struct client_conn *conn,
                       const struct buffer *packet);

/* Like asker_hand_in, but the replica must accept the packet. Frees the packet. */
void asker_send(struct replica_fixture *fixture, struct client_conn *conn, struct buffer *packet);

void asker_put_connect(struct jute_out *out);
/* Connects fixture->conn[at] and opens a session. */
struct client_conn *asker_attached_at(struct replica_fixture *fixture, size_t at);
struct client_conn *asker_attached(struct replica_fixture *fixture);

/* Appends a CreateRequest whose ACL is open to everybody. */
void asker_put_create(struct jute_out *out, const char *path, const char *data);
/* Passes a request on one path to the replica, which must accept it. */
void asker_ask(struct replica_fixture *fixture, struct client_conn *conn, int32_t type,
               const char *path);
/* Creates ASKER_MANY nodes in an existing directory ("": the root), in one command. */
void asker_make_many(struct replica_fixture *fixture, struct client_conn *conn, const char *dir);
/* Like asker_make_many, with names numbered from `first`. */
void asker_make_many_from(struct replica_fixture *fixture, struct client_conn *conn,
                          const char *dir, size_t first);

/* Runs one turn without moving the clock. */
void asker_turn_once(struct replica_fixture *fixture);
/* Returns the error code of the first answer that the client received. */
int32_t asker_code(const struct client_conn *conn);
