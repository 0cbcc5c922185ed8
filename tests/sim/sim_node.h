/* SPDX-License-Identifier: Apache-2.0
 *
 * A simulated replica with its disk, its store and its connections to others. Included by sim.h.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/omap.h"
#include "common/wire/wire.h"
#include "server/log/log.h"
#include "server/replica.h"
#include "tests/lib/sim_disk.h"

struct sim;
struct sim_client;

#define SIM_LOG_DIR "/log"

#define SIM_PEERS 8u /* all node ids are below this */

/* ---- events ---- */

typedef void sim_run_fn(struct sim *sim, void *arg);

struct sim_event {
    uint64_t at_us;
    uint64_t number; /* orders events with equal times */
    sim_run_fn *run;
    void *arg;
};

struct sim_save {
    struct sim_save *next;
    struct log_save work; /* holds references to its entries */
};

/* Hashes of the durable entries of a log, starting at index 1. */
struct sim_durable {
    uint64_t *hash;
    size_t count;
    size_t capacity;
};

/* The files of a node's store, and what else is on its disk (sim_space.c). */
struct sim_space {
    uint64_t other_bytes;   /* files of other programs */
    uint64_t files_bytes;   /* with garbage */
    uint64_t reserve_bytes; /* of the log; 0 after it was released */
    uint64_t work_us;       /* duration of a flush or a reclaim */
    unsigned reopens;
    unsigned snapshots;
    bool lacks_store;
    /* A start clears the rest. */
    struct sim_space_run {
        uint64_t active_bytes;   /* rows that no flush has taken yet */
        uint64_t flushing_bytes; /* rows of the running flush */
        struct omap *flushing;   /* owned; the rows at the start of that flush */
        uint64_t flushed_log_bytes;
        uint64_t unpolled_bytes;
        uint64_t needed; /* not 0: the store is blocked */
        struct reclaim_request reclaim;
        bool is_reclaiming;
        uint64_t found_live;
        uint64_t expected_live;
        uint64_t started_us;
        bool must_restart;
        bool must_drop;
    } run;
};

/* The damage in a store (sim_bits.c). It survives a crash. */
struct sim_bits {
    bool has_bad_row;
    uint8_t key[9];
    bool is_found;   /* by a read or a scrub */
    bool has_failed; /* see struct kv */
};

struct sim_node {
    struct sim *sim;
    uint64_t id;
    uint64_t life; /* incremented by each start and crash; events with an older value are dropped */
    bool up;
    bool failed; /* will crash at the end of this iteration, sends nothing any more */
    uint64_t paused_until_us;
    struct sim_event *backlog; /* events that wait for the end of the pause, in order */
    size_t backlog_count;
    size_t backlog_capacity;
    uint64_t clock_ms; /* offset of its monotonic clock from the simulator's */
    int64_t skew_ns;   /* offset of its wall clock */
    int64_t wrong_ns;  /* additional offset while its wall clock is wrong; else 0 */
    struct replica *replica;
    struct replica_identity identity; /* durable */
    /* The ensemble has formed, so the next iteration calls replica_start. */
    bool start_due;
    struct sim_disk *disk;
    struct log_io io;
    struct log *log;
    struct log_state log_state;
    struct sim_durable durable;
    /* The log that the node had acknowledged before it lost its directory or entries. */
    struct sim_durable credit;
    /* The node's incarnation when it had the log in `credit`, or 0 if the node has lost nothing. */
    uint64_t credit_incarnation;
    bool is_damaged; /* its disk may have lost acknowledged entries */
    /* The node has saved another replica's report that the node lost entries. */
    bool has_saved_loss;
    uint64_t term_durable;
    uint64_t vote_durable;
    struct omap *rows;          /* all rows, as the tree sees them */
    struct omap *flushed;       /* the rows that survive a crash */
    struct kv kv;               /* the interface to `rows` */
    struct buffer state_before; /* the state row one entry ago, for a planted bug */
    bool giving[SIM_PEERS];     /* a snapshot to that node is in flight */
    /* A snapshot has replaced the rows, and the log must still be adjusted to it. */
    bool installing;
    struct sim_durable incoming; /* while installing: the entries that the snapshot covers */
    struct sim_space space;
    struct sim_bits bits;
    struct scrub scrub; /* the newest since the start */
    bool has_bad_entry; /* a bit has flipped in the log, in an entry that the store holds */
    uint64_t full_until_us;
    uint64_t sync_us_max;
    uint64_t slow_sync_us; /* if not 0, each sync takes this much longer until the faults end */
    bool is_survivor;      /* the others were restored, and this node's log may contradict theirs */
    bool has_diverged;     /* a survivor has found that out, and will be wiped */
    struct sim_save *saves;
    struct sim_save **saves_end;
    bool saving;
    uint64_t iteration_at_us; /* the wake-up time that the last iteration asked for */
    uint64_t soon_at_us;      /* time of the iteration scheduled for new events, or 0 */
    uint64_t shown_before;    /* the newest zxid that any client had seen when the node started */
    uint64_t applied_seen;
    uint64_t commit_seen;
    uint64_t term_seen;
    bool led;
};

/* A connection between two nodes. */
struct sim_link {
    bool up;
    uint64_t number; /* connection number; messages of earlier connections are dropped */
    /* Used with in_order: the time of the last delivery to the node with the lower id [0] and the higher id [1]. */
    uint64_t last_us[2];
    uint64_t busy_us[2]; /* on a slow link: when the last entries will have been transmitted */
    uint64_t sent_index; /* the last entry that has entered a slow link */
};

/* Copies the first `count` hashes. The caller frees `hash`. */
struct sim_durable sim_durable_copy(const struct sim_durable *from, uint64_t count);

/* ---- network between replicas (sim_net.c) ---- */

void sim_net_send_raft(void *context, const struct raft_message *message);
void sim_net_send(void *context, uint64_t to, const Wire__PeerMessage *message);
bool sim_net_is_connected(void *context, uint64_t id);
/* Open the connections of a starting node, and break those of a crashed node. */
void sim_net_open(struct sim_node *node);
void sim_net_close(struct sim_node *node);
void sim_net_break(struct sim *sim, struct sim_node *a, struct sim_node *b);

/* ---- nodes (sim_node.c) ---- */

void sim_node_init(struct sim *sim, struct sim_node *node, uint64_t id);
void sim_node_start(struct sim_node *node);
/* starts it at that time, if it is down */
void sim_node_start_at(struct sim_node *node, uint64_t at_us);
void sim_node_crash(struct sim_node *node);
void sim_node_stop(struct sim_node *node); /* stops the node, if it is up; it restarts later */
void sim_node_wipe(struct sim_node *node);
void sim_node_pause(struct sim_node *node, uint64_t until_us);
void sim_node_done(struct sim_node *node); /* frees the memory of a stopped node */
/* Copies a stopped node's directory and the simulator's records about it. Either put the copy back once, or free it. */
void sim_node_copy(struct sim_node *to, const struct sim_node *from);
void sim_node_put_back(struct sim_node *node, const struct sim_node *copy);
bool sim_node_is_running(const struct sim_node *node);
/* Call this before passing an event to the replica. Returns false if the event is put off until the pause ends. */
bool sim_node_awake(struct sim_node *node, sim_run_fn *run, void *arg);
/* Updates the replica's clock. Call this before passing events to it. */
void sim_node_time(struct sim_node *node);
void sim_node_iteration(struct sim_node *node);
void sim_node_soon(struct sim_node *node); /* schedules an iteration to handle new events */

/* ---- log of a node (sim_save.c) ---- */

void sim_save_submit(void *context, const struct log_save *work);
enum err sim_save_read(void *context, uint64_t index, size_t bytes_max, size_t count_max,
                       struct raft_entry **out, size_t *out_count);
enum err sim_save_term(void *context, uint64_t index, uint64_t *out_term);
uint64_t sim_save_index_of_bytes(void *context, uint64_t bytes);
void sim_save_compact(void *context, uint64_t index);
/* Returns false if the log refuses to open because its disk is damaged. */
bool sim_save_open(struct sim_node *node);
/* Call this after a snapshot has replaced the rows. Makes the log continue after the snapshot. */
void sim_save_fit(struct sim_node *node);
void sim_save_found(struct sim_node *node, const struct replica_identity *identity);
void sim_save_crash(struct sim_node *node);

/* ---- the disk of a node that is down (sim_sectors.c) ---- */

/* Checks, on a copy of the disk, that a new vote survives a bad sector, and that the previous vote survives a crash
 * that ruins all sectors of the new one. */
void sim_sectors_check_vote(struct sim_node *node);
/* Corrupts one sector of a random file with zeros, random bytes or one flipped bit. */
void sim_sectors_spoil_one(struct sim_node *node);
/* Flips a bit in the oldest segment of the log. The node may be up. */
void sim_sectors_spoil_oldest(struct sim_node *node);
/* The last written sectors of the log become zeros, or are cut off. */
void sim_sectors_lose_end(struct sim_node *node);
/* Checks, on a copy of the disk, that the log detects a flipped bit in its last group of entries, in any state that a
 * crash has left. */
void sim_sectors_check_last_group(struct sim_node *node);

/* ---- store of a node (sim_store.c) ---- */

struct kv sim_store_kv(struct sim_node *node);
bool sim_store_is_full(void *context);
/* Makes *to a copy of `from`. */
void sim_store_copy(struct omap **to, const struct omap *from);
void sim_store_flush(struct sim_node *node);
/* If PLANT_SNAPSHOT_TWICE is planted, lowers the applied index in `rows`. Returns the number of entries subtracted. */
uint64_t sim_store_tear(struct sim_node *node, struct omap *rows);
void sim_store_crash(struct sim_node *node);
void sim_store_wipe(struct sim_node *node);

/* ---- bad bits in the store of a node (sim_bits.c) ---- */

/* Damages the first row of the data of `ino`. */
void sim_bits_spoil(struct sim_node *node, uint64_t ino);
/* True if the row is bad. The store then knows of its damage. */
bool sim_bits_read_fails(struct sim_node *node, const void *key, size_t key_len);
/* The callbacks of struct replica_env. A scrub takes no time. */
void sim_bits_scrub_begin(void *context, uint64_t index);
struct scrub sim_bits_scrub_get(void *context);

/* ---- space on the disk of a node (sim_space.c) ---- */

/* The callbacks of struct replica_env. */
void sim_space_poll(void *context, uint64_t now_ms, uint64_t log_bytes);
void sim_space_use(void *context, struct disk_use *out);
bool sim_space_reclaim(void *context, const struct reclaim_request *request);
void sim_space_reopen(void *context);
void sim_space_drop(void *context);

void sim_space_start(struct sim_node *node);
void sim_space_crash(struct sim_node *node);
/* Call when the durable rows were replaced by other means than a flush. */
void sim_space_replaced(struct sim_node *node);
void sim_space_note_rows(struct sim_node *node, uint64_t bytes);
bool sim_space_is_full(const struct sim_node *node);
bool sim_space_is_low(const struct sim_node *node);
/* True if the log can write this much. */
bool sim_space_fits_log(struct sim_node *node, uint64_t bytes);
uint64_t sim_space_free(const struct sim_node *node);
/* Flushes at once, for a snapshot. Returns the size of its files, or 0 if the disk is full. */
uint64_t sim_space_checkpoint(struct sim_node *node);

/* ---- snapshots between nodes (sim_snapshot.c) ---- */

void sim_snapshot_wanted(void *context, uint64_t to);
