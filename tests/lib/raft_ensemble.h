/* SPDX-License-Identifier: Apache-2.0
 *
 * Several Raft cores, each with a disk, and a network between them. Nothing happens unless the test calls a
 * function. A mistake of the caller or a broken rule of Raft aborts (CHECK).
 *
 * Each disk begins with entry 1, the members. All nodes are voters unless the test asks for learners.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buffer.h"
#include "server/raft/raft.h"

#define ENSEMBLE_NODES_MAX 7u

/* An event as an expression, such as RAFT_EVENT(TICK) or RAFT_EVENT(READ, .context = 7). */
#define RAFT_EVENT(...) ((struct raft_event){.type = RAFT_EV_##__VA_ARGS__})

/* The data that one iteration asks to save. */
struct ensemble_save {
    struct ensemble_save *next;
    struct raft_effects effects; /* only the term, the vote and the truncation are used */
    struct raft_entry **entries;
    size_t count;
};

struct ensemble_packet {
    struct ensemble_packet *next;
    struct raft_message message; /* owns references to its entries */
};

struct ensemble_node {
    uint64_t id;
    uint64_t incarnation;
    struct raft *raft; /* NULL: down */
    /* The durable image: entry i is entries[i - 1]. */
    uint64_t term;
    uint64_t vote;
    struct raft_entry **entries;
    size_t entry_count;
    /* Not yet durable, oldest first. */
    struct ensemble_save *saves;
    uint64_t lost_index; /* end of the entries that the node knows it has lost; 0: none */
    uint64_t lost_term;
    uint64_t first_index; /* earlier entries are compacted: only checks see them */
    uint64_t applied_index;
    uint64_t snapshots; /* bit set, by id, of the peers that need a snapshot */
    /* The finished reads. */
    struct raft_read *reads;
    size_t read_count;
    uint64_t deadline_ms;
    size_t saved_entries; /* entries that the core has asked to save */
    size_t fetches;
    uint64_t lives; /* how often it was started */
};

struct ensemble {
    size_t count;
    struct ensemble_node node[ENSEMBLE_NODES_MAX + 1]; /* by id, from 1 */
    struct ensemble_packet *packets;                   /* oldest first */
    struct ensemble_packet **packets_end;
    uint64_t now_ms;
    uint64_t seed;
    bool no_fetch;     /* fetches are answered with "not available" */
    bool ignore_fetch; /* fetches are not answered at all */
    bool no_apply;
    bool by_hand;        /* the test plays the other nodes: no rules are checked */
    struct buffer trace; /* if traced: one line per effect */
    bool traced;
    /* History for the rules: the leader of each term, the votes, the committed entries. */
    struct ensemble_fact *facts;
    size_t fact_count;
    struct raft_entry **committed; /* entry i is committed[i - 1] */
    size_t committed_count;
};

/* Returns a command entry with one reference. */
struct raft_entry *ensemble_entry(uint64_t index, uint64_t term, const char *data);
/* Returns `count` voters with ids from 1 and incarnations from 100. */
struct raft_members ensemble_members(size_t count);
void ensemble_members_remove(struct raft_members *members, size_t position);
struct raft_config ensemble_config(uint64_t id, uint64_t incarnation, uint64_t seed);

/* Makes and starts `count` nodes, at time 1000 ms. The last `learners` nodes do not vote. */
struct ensemble *ensemble_new(size_t count, size_t learners, uint64_t seed);
void ensemble_free(struct ensemble *e);

/* Starts a node from its disk; the tree is at `applied_index`. */
void ensemble_start(struct ensemble *e, uint64_t id, uint64_t applied_index);
/* Crashes a node. The first `pieces` pieces of its unfinished saves reach the disk. The pieces of a save are the
 * record, the truncation, and each entry. */
void ensemble_crash(struct ensemble *e, uint64_t id, size_t pieces);
/* Puts an entry at the end of the disk of a node that is down. */
void ensemble_disk_add(struct ensemble *e, uint64_t id, uint64_t term, const char *data);
/* The disk of a stopped node loses the entries after `last`. If `knows`, the node notices that at its next start. */
void ensemble_disk_lose(struct ensemble *e, uint64_t id, uint64_t last, bool knows);

/* Passes one event to the node and carries out its effects. */
enum err ensemble_step(struct ensemble *e, uint64_t id, struct raft_event event);
/* Passes one event to the node; its effects wait for ensemble_iteration. */
enum err ensemble_step_only(struct ensemble *e, uint64_t id, struct raft_event event);
void ensemble_iteration(struct ensemble *e, uint64_t id);

enum err ensemble_propose(struct ensemble *e, uint64_t id, const char *data);
enum err ensemble_read(struct ensemble *e, uint64_t id, uint64_t context);
/* Asks for new members: the caller passes a changed copy of the current ones. */
enum err ensemble_change(struct ensemble *e, uint64_t id, const struct raft_members *wanted);
/* Compacts the node's log so that it begins at `index`. Its tree holds the earlier entries. */
void ensemble_compact(struct ensemble *e, uint64_t id, uint64_t index);
/* Returns a peer that needs a snapshot of the node, or 0. */
uint64_t ensemble_snapshot_wanted(const struct ensemble *e, uint64_t id);
/* The peer installs the node's snapshot and restarts with it, or the transfer fails. */
void ensemble_snapshot(struct ensemble *e, uint64_t id, uint64_t to, bool installed);
/* Injects a message that no node has sent. The caller sets `from` and `to`. */
enum err ensemble_message(struct ensemble *e, struct raft_message message);
/* Moves the clock to the node's deadline, if that lies ahead, and ticks it. */
void ensemble_timeout(struct ensemble *e, uint64_t id);
/* Moves the clock. */
void ensemble_wait(struct ensemble *e, uint64_t ms);
/* Moves the clock and ticks each node whose deadline has come. */
void ensemble_advance(struct ensemble *e, uint64_t ms);
/* Tells a node that its connection to `peer` has broken. */
void ensemble_closed(struct ensemble *e, uint64_t id, uint64_t peer);
/* Ticks a node now. */
void ensemble_tick(struct ensemble *e, uint64_t id);

/* Finish the oldest save of a node, or all its saves. ensemble_sync_one returns false if there was none. */
bool ensemble_sync_one(struct ensemble *e, uint64_t id);
void ensemble_sync(struct ensemble *e, uint64_t id);

/* Return the number of packets; the n-th packet; the oldest packet of a type for node `to` (0: any node), or NULL. */
size_t ensemble_packet_count(const struct ensemble *e);
struct ensemble_packet *ensemble_packet(const struct ensemble *e, size_t n);
struct ensemble_packet *ensemble_find(const struct ensemble *e, enum raft_message_type type,
                                      uint64_t to);
/* Takes the packet out of the network and delivers it, if its receiver is up. */
void ensemble_deliver(struct ensemble *e, struct ensemble_packet *packet);
void ensemble_drop(struct ensemble *e, struct ensemble_packet *packet);
/* Puts a copy of the message at the end of the network. */
void ensemble_send(struct ensemble *e, const struct raft_message *message);
/* Drops all packets from node `from` to node `to`; 0 matches any node. */
void ensemble_drop_all(struct ensemble *e, uint64_t from, uint64_t to);

/* Delivers and syncs until nothing is left. */
void ensemble_settle(struct ensemble *e);
/* Lets the node time out, then calls ensemble_settle. CHECKs that the node leads. */
void ensemble_elect(struct ensemble *e, uint64_t id);

struct raft_status ensemble_status(const struct ensemble *e, uint64_t id);
/* Returns the term of an entry in the node's memory or on its disk; 0: no such entry. */
uint64_t ensemble_entry_term(const struct ensemble *e, uint64_t id, uint64_t index);

const char *ensemble_role_name(enum raft_role role);

/* Appends a reference to a growing array of entries. */
void ensemble_entries_add(struct raft_entry ***entries, size_t *count, struct raft_entry *entry);

/* Checks the rules that must always hold. Every iteration calls it. See raft_ensemble_rules.c. */
void ensemble_check_iteration(struct ensemble *e, uint64_t id);
void ensemble_check_packet(struct ensemble *e, const struct raft_message *message);
void ensemble_check_logs(const struct ensemble *e);
