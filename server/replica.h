/* SPDX-License-Identifier: Apache-2.0
 *
 * A replica without its process. It opens no socket and no file and reads no clock: the environment (server/host
 * and server/net; in tests the simulator) reports events to it and provides its callbacks (replica_env).
 *
 * In each turn of its loop, the environment calls any of the event functions below and then replica_turn(). That call
 * carries out all effects: it saves and sends entries, applies them, and then sends answers and events. All functions
 * are called by the thread of the loop.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "server/base/env.h"
#include "server/tree/kv.h"

/* `kv` holds the rows of the tree. NULL: no memory. */
struct replica *replica_new(const struct replica_options *options, const struct replica_env *env,
                            const struct kv *kv, uint64_t now_ms);
void replica_free(struct replica *replica);

/* Starts consensus. Requires identity.formed, and at least entry 1 in the log. `state` describes the log after log_open
 * (and the append of entry 1). ERR_CORRUPT: the log and the tree do not match, for example because of a gap between
 * them. ERR_UNSUPPORTED: the tree has a feature level that this program does not know. */
enum err replica_start(struct replica *replica, const struct log_state *state, uint64_t now_ms);

/* Advances the monotonic time to `now_ms`. Call it before handing in events, which use this time. */
void replica_time(struct replica *replica, uint64_t now_ms);

/* ---- events: log ---- */
void replica_log_saved(struct replica *replica, const struct log_saved *saved);

/* The peer has installed a snapshot as of entry `index`, or has failed to (0). */
void replica_snapshot_ended(struct replica *replica, uint64_t id, uint64_t index);

/* Returns the index and term of the last applied entry. */
uint64_t replica_applied(const struct replica *replica, uint64_t *out_term);

/* ---- events: peers ---- */

/* Fills in this replica's hello. */
void replica_own_hello(const struct replica *replica, struct replica_hello *out);

/* Handles the hello of a replica that has proved the key. ERR_OK: go on. ERR_STRANGER: close the connection; the
 * peer is of another ensemble, or is not a member and knows no newer members than we do. A peer counts as a member
 * only if the members list its incarnation. *out_why (may be NULL) gets the reason for a refusal and advice for the
 * operator. */
enum err replica_peer_hello(struct replica *replica, const struct replica_hello *hello,
                            const char **out_why);

/* True if unencrypted peers are refused, because all members can encrypt. */
bool replica_must_encrypt(const struct replica *replica);

/* The connection TO that peer is up: pending messages can be sent, and forwarded commands resent. */
void replica_peer_connected(struct replica *replica, uint64_t id);

/* The connection FROM that peer is gone. */
void replica_peer_closed(struct replica *replica, uint64_t id);

/* A message from a peer after its hello. The caller keeps the message and its entries (the core
 * takes references of its own). ERR_MALFORMED: close the connection. */
enum err replica_peer_raft(struct replica *replica, const struct raft_message *message);
enum err replica_peer_message(struct replica *replica, uint64_t from,
                              const Wire__PeerMessage *message);

/* ---- events: clients ----
 *
 * Connection events are in server/clients/client.h. Messages go to server/native/native.h or server/zk/zk.h. */

/* ---- the turn ---- */

/* Runs one turn at `now_ms` (monotonic) and `time_ns` (CLOCK_REALTIME): does all the work that the events require.
 * Returns the deadline for the next call (monotonic ms). */
uint64_t replica_turn(struct replica *replica, uint64_t now_ms, int64_t time_ns);

/* True while the notifications of an entry span several turns. No client request may be handed in meanwhile. */
bool replica_is_notifying(const struct replica *replica);

/* True once this replica serves clients. It does so when it has applied a commit index that the current leader
 * confirmed (docs/consensus.md, "Reads"). */
bool replica_is_serving(const struct replica *replica);

/* Hands leadership over if this is the leader (before a planned stop). */
void replica_transfer_leader(struct replica *replica);

void replica_raft_status(const struct replica *replica, struct raft_status *out);
