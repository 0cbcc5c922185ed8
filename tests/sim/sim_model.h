/* SPDX-License-Identifier: Apache-2.0
 *
 * The model of the log. Included by sim.h.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/limits.h"
#include "common/base/omap.h"
#include "common/wire/wire.h"
#include "server/raft/raft.h"

struct sim;
struct sim_client;
struct sim_durable;
struct sim_locks;
struct sim_model;
struct sim_node;
struct sim_write;

/* The header of a value in `nodes`. The node's data follows the header. */
struct model_node {
    uint64_t ino;
    uint64_t owner;
    uint64_t within; /* session of its ephemeral parent directory; 0: none */
    uint64_t creates;
    uint64_t xattr;   /* value of the node's attribute; 0: none */
    uint32_t mode;    /* set by a SetattrOp; 0: none */
    int64_t birth_ns; /* set by a StampOp; 0: none */
};

struct sim_model *sim_model_new(void);
void sim_model_free(struct sim_model *model);
/* Tells the model that a node has applied this entry. */
void sim_model_applied(struct sim_node *node, struct raft_entry *entry);
/* Drops the entries after the first `count`, with their effects. */
void sim_model_cut(struct sim *sim, uint64_t count);
uint64_t sim_model_count(const struct sim *sim);
/* Returns sim_entry_hash of the entry applied at `index`, or 0 if none was applied. */
uint64_t sim_model_hash(const struct sim *sim, uint64_t index);
/* Returns the index of the first applied entry that `durable` lacks, or 0 if none is missing. */
uint64_t sim_model_missing(const struct sim *sim, const struct sim_durable *durable);
uint64_t sim_entry_hash(const struct raft_entry *entry);
/* Fails unless the answer equals the model's result for the command at its zxid. */
void sim_model_check_write(struct sim_client *client, const struct sim_write *write,
                           const Wire__Answer *answer);
/* Fails unless the answer shows the register as it is at its zxid. */
void sim_model_check_read(struct sim_client *client, const Wire__Answer *answer);
/* Returns the newest zxid <= `zxid` that changed the register of client `of`, or 0 if there is none. */
uint64_t sim_model_register_zxid(const struct sim *sim, uint64_t of, uint64_t zxid);
/* Returns the time at which the session's close was first applied, or UINT64_MAX if it has not been applied yet. */
uint64_t sim_model_closed_us(const struct sim *sim, uint64_t session);
/* Compares the tree of a replica that has applied everything with the model. */
void sim_model_check_tree(struct sim_node *node);
const struct omap *sim_model_nodes(const struct sim *sim);
const struct sim_locks *sim_model_locks(const struct sim *sim);
/* Makes the comparisons that are possible after each entry. The replica must have applied every entry of the model. */
void sim_model_check_step(struct sim_node *node);
/* Returns the time since which the session is lapsed, or 0. */
uint64_t sim_model_lapsed_us(const struct sim *sim, uint64_t session);
/* Returns the next live session that is not lapsed after `after`, or 0 if there is none. */
uint64_t sim_model_session(const struct sim *sim, uint64_t after);

/* ---- its sessions (sim_model_session.c) ---- */

struct model_session {
    uint64_t id;
    uint64_t epoch;
    bool is_imported;
    bool may_lapse;
    uint64_t lapsed_us; /* 0: it is not lapsed */
    bool has_answers;   /* it has expired, and they were not dropped since */
    int64_t closed_ns;  /* the date of the entry that has ended it */
    uint8_t opened_by[16];
    uint8_t nonce[16];
    uint8_t password[PASSWORD_BYTES];
    uint64_t closed_us; /* UINT64_MAX: still open */
};

struct sim_sessions {
    struct model_session *items; /* by ascending id */
    size_t count;
    bool is_closed;    /* by an import */
    bool are_admitted; /* the imported ones */
    int64_t now_ns;    /* the date of the last entry */
    int64_t latest_ns; /* of any entry; a majority with a wrong clock makes dates jump */
};

const struct sim_sessions *sim_model_sessions(const struct sim *sim);
struct model_session *sim_sessions_find(const struct sim_sessions *sessions, uint64_t id);
struct model_session *sim_sessions_living(const struct sim_sessions *sessions, uint64_t id);
bool sim_session_keeps_answers(const struct model_session *session, int64_t date_ns);
/* Forgets the answers that are older than a week. They stay lost if the date then goes back. */
void sim_sessions_drop_outdated(struct sim_sessions *sessions);
enum err sim_sessions_open(struct sim_sessions *sessions, uint64_t index,
                           const Wire__SessionOpenOp *op);
enum err sim_sessions_attach(struct sim_sessions *sessions, const Wire__SessionAttachOp *op);
/* Knows only one import, into an empty tree. */
void sim_sessions_import(struct sim_sessions *sessions, const Wire__ZxidOp *op);

/* ---- their timeouts (sim_model_lapse.c) ---- */

/* Fails if the session's client still has its lease. A client that closed or forgot its session is exempt. */
void sim_lease_check_end(struct sim *sim, uint64_t session);
/* Call at a session's timeout. Returns false if it must end instead. */
bool sim_lapse_begin(struct sim *sim, struct model_session *session);
void sim_sessions_check_lapsed(struct sim_node *node, const struct sim_sessions *sessions);

/* ---- its nodes (sim_model_check.c) ---- */

void sim_nodes_check(struct sim_node *node, const struct omap *nodes);

/* ---- its registers with two names (sim_model_link.c) ---- */

size_t sim_register_of(const Wire__Address *at);
/* Copies the new value of the register at `changed` to its other hard link. */
void sim_links_follow(struct omap *nodes, const Wire__Address *changed);
enum err sim_links_add(struct omap *nodes, const Wire__LinkOp *op, char *name, size_t name_bytes);
size_t sim_links_count(const struct omap *nodes);

/* ---- its remaining operations (sim_rare.c) ---- */

enum err sim_rare_apply(struct omap *nodes, bool has_history, const Wire__Op *op);

#define SIM_CHUNK_UPLOAD (UINT64_C(1) << 40) /* Uploads from this id on hold a chunk. */

/* Apply a piece of a chunk, and the write that uses the chunk. A new upload takes an id. */
enum err sim_rare_add_piece(struct omap *parts, const Wire__Command *command, uint64_t *last_ino);
enum err sim_rare_use_chunk(struct omap *parts, const struct omap *nodes,
                            const Wire__Command *command);

/* ---- the kinds of operations (sim_operations.c) ---- */

/* Returns the set of the kinds in an operation and its parts. */
uint64_t sim_operations_in(const Wire__Op *op);
/* Returns the name of a kind that the protocol has and the set lacks, or NULL. */
const char *sim_operations_missing(uint64_t set);

/* ---- its locks (sim_model_lock.c) ---- */

struct sim_locks *sim_locks_new(void);
void sim_locks_free(struct sim_locks *locks);
enum err sim_locks_apply(struct sim_locks *locks, uint64_t index, uint64_t session,
                         const Wire__LockOp *op, bool *out_queued);
/* True if the session has locks or requests, and no waiting request conflicts with them. */
bool sim_locks_are_unwanted(const struct sim_locks *locks, uint64_t session);
/* Returns the next lapsed session that must end for this operation, or 0. */
uint64_t sim_locks_lapsed_rival(const struct sim *sim, uint64_t session, const Wire__LockOp *op);
/* Drops the locks of a session that ends at `index`. */
void sim_locks_drop(struct sim_locks *locks, uint64_t index, uint64_t session);
/* Returns the index of the entry that granted the request `ticket`, or 0 if it was not granted. */
uint64_t sim_locks_granted(const struct sim_locks *locks, uint64_t ticket);
/* True if the request `ticket` was still waiting after entry `zxid`. */
bool sim_locks_waited(const struct sim_locks *locks, uint64_t ticket, uint64_t zxid);
void sim_locks_check(struct sim_node *node, const struct sim_locks *locks);

/* ---- keys (sim_key.c): the id of each client's key ---- */

enum err sim_keys_change(uint64_t keys[SIM_CLIENTS], uint64_t index, const Wire__KeyOp *op);
/* Returns the expected result of an operation outside the key's directory. */
enum err sim_keys_outside(const uint64_t keys[SIM_CLIENTS], uint64_t key);
