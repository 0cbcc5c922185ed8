/* SPDX-License-Identifier: Apache-2.0
 *
 * The simulator runs a whole ensemble with its clients in one thread, in virtual time, from one seed. The replica, the
 * Raft core, the log and the tree are the real code. The network, disk, clock and RocksDB are simulated. A failed check
 * prints the seed and ends the process.
 *
 *     sim_world.c                           time, random numbers, faults
 *     sim_net.c                             connections between replicas
 *     sim_node.c, sim_save.c, sim_store.c   a replica, its log and its store
 *     sim_space.c                           the space on its disk
 *     sim_serve.c                           connections between clients and replicas
 *     sim_client.c                          a client
 *     sim_load.c, sim_lock.c, sim_key.c,
 *     sim_history.c, sim_rare.c             the requests of a client
 *     sim_model.c, sim_model_*.c            the model of the log
 *     sim_check.c                           invariants of the replicas
 *     sim_scene.c                           slow disks and links, with checks of progress
 *     sim_scene_sessions.c, sim_zk_client.c scenes with ZooKeeper sessions
 *     sim_scene_move.c                      the scene of a move from ZooKeeper
 *     sim_scene_lapse.c                     the scene of a lapsed session
 *     sim_scene_leaders.c                   scenes of a change of leader
 *     sim_scene_space.c                     scenes of small and full disks
 *     sim_scene_bits.c, sim_bits.c          scenes of bad bits; bad rows and scrubs
 *     sim_restore.c                         restores of all data directories from older copies
 *     sim_damage.c                          a disk that returns other bytes than were written
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/omap.h"
#include "common/base/plant.h"
#include "common/wire/wire.h"
#include "tests/sim/sim_client.h"
#include "tests/sim/sim_model.h"
#include "tests/sim/sim_node.h"

#define SIM_NODES_MAX 5u      /* < SIM_PEERS */
#define SIM_ADDRESS   "sim:1" /* the address of every node */

/* ---- rates, drawn per seed ---- */

struct sim_rates {
    uint32_t loss_ppm; /* loss of messages between replicas */
    uint32_t duplicate_ppm;
    uint32_t split_ppm;      /* an append is split in two, and one half may be lost */
    bool in_order;           /* messages between two replicas do not overtake each other */
    uint64_t delay_us_max;   /* longest delay of a message */
    uint64_t batch_us_max;   /* how long a replica gathers events before its iteration */
    uint64_t sync_us_max;    /* duration of a write to disk */
    uint32_t depose_ppm;     /* chance that a new leader crashes soon */
    uint64_t lead_us_max;    /* how long such a leader leads before it crashes */
    uint64_t restart_us_max; /* time that a crashed replica is down */
    uint64_t crash_every_us; /* mean time between crashes; 0: never (as for all *_every_us) */
    uint64_t cut_every_us;   /* changes of the partition */
    uint64_t break_every_us; /* broken connections between replicas */
    uint64_t pause_every_us; /* pauses of a replica */
    /* chance that a replica pauses just when it is asked to become leader */
    uint32_t stall_ppm;
    uint64_t full_every_us;   /* periods in which a store accepts no writes */
    uint64_t hand_every_us;   /* leaders that are told to transfer leadership */
    uint64_t error_every_us;  /* failing file calls */
    uint64_t flush_every_us;  /* flushes of a store */
    uint64_t clock_every_us;  /* wall clocks that jump by days, and back */
    uint64_t wipe_at_us;      /* when one replica loses its directory; 0: never */
    uint64_t change_every_us; /* changes of the members */
    uint64_t log_keep_bytes;
    size_t segment_bytes;
    size_t tail_bytes;      /* entries kept in memory, on disks without a size; 0: the default */
    uint32_t leave_ppm;     /* per tick: a client changes its replica */
    uint32_t abandon_ppm;   /* per tick: a client forgets its session */
    uint32_t close_ppm;     /* per tick: a client closes its session */
    uint32_t away_ppm;      /* per tick: a client stays away until its session is about to expire */
    uint64_t slow_every_us; /* a disk becomes slow, or fast again */
    uint64_t link_bytes_ms; /* speed of each direction of a link; 0: unlimited */
    uint64_t queue_us;      /* on such a link, other messages wait this long behind entries */
    uint32_t session_ms;    /* the clients' session timeout */
    uint64_t copy_at_us;    /* all data directories are copied, to be put back later; 0: never */
    uint64_t damage_at_us;  /* when one disk is damaged or reverts to an old copy; 0: never */
    uint64_t disk_bytes;    /* the size of each disk; 0: unknown, and never full */
    uint64_t
        ballast_bytes; /* until the faults end, each store and each snapshot is this much larger */
    uint64_t snapshot_us; /* each snapshot takes this much longer */
};

/* The history of the ensemble, as the checks remember it. */
struct sim_known {
    struct omap *acked;   /* data of acknowledged creates */
    struct omap *digests; /* index -> digest */
    struct omap *leaders; /* term -> leader */
    struct omap *votes;   /* term, node -> candidate */
    uint64_t last_term;   /* the newest term that had a leader */
    uint64_t zxid_shown;  /* the newest state that any client has seen */
    uint64_t saved_us;    /* when the root's history first held a change, or 0 */
};

#define SIM_SECOND_US UINT64_C(1000000)

struct sim_script {
    const char *name;
    void (*begin)(struct sim *sim);
    void (*check)(struct sim *sim); /* runs ten times a second; may be NULL */
    uint64_t duration_us;
    uint64_t patience_us;
    uint32_t session_ms;
    void (*prepare)(
        struct sim *sim); /* changes the rates and the nodes before they start; may be NULL */
};

/* The scene that a seed plays (sim_scene.c). */
struct sim_scene {
    const struct sim_script *script; /* NULL: the seed mixes faults instead */
    uint64_t leaders;                /* how many terms had a leader before the scene */
    uint64_t leaders_max;            /* how many more may have one */
    bool leases_may_end;
    bool loses_entries;      /* no entry or command reaches another replica */
    bool sends_once;         /* nothing is lost, so no entry may cross a slow link twice */
    struct sim_node *victim; /* the node that the scene is about, or NULL */
    uint64_t doomed_session; /* the session of client 0, if that client is not healthy */
    unsigned step;           /* how far the script has come */
    uint64_t step_us;        /* since when */
    bool has_lapses;         /* mounts ask to lapse, as they do outside scenes */
    bool shares_locks;       /* clients ask only for shared flocks */
    bool may_refuse;         /* writes may be refused for lack of space */
    bool may_fill;           /* a disk may get full */
    uint64_t refusals;
    struct sim_zk_client zk[SIM_ZK_CLIENTS];
    size_t zk_count;
    bool zk_must_stay;   /* no ZooKeeper client may be disconnected */
    uint64_t zk_applied; /* the newest entry that any replica had applied at the last look */
    struct sim_move {
        bool gives_up;
        bool has_ports;        /* replicas that start announce a client port */
        uint64_t reachable_us; /* no client can have resumed its session before this */
    } move;
    struct sim_progress {
        uint64_t writes;
        uint64_t reads;
        uint64_t at_us;
    } progress[SIM_CLIENTS];
};

struct sim {
    uint64_t seed;
    uint64_t random;
    bool trace;
    enum plant plant; /* the bug that is planted in the simulated environment */
    uint64_t faults_until_us;
    bool healing; /* no more faults */
    uint64_t healed_us;
    bool quiet; /* no more requests */
    bool ended; /* nothing new starts: the queue drains */
    uint64_t now_us;
    uint64_t fingerprint; /* a hash of all events */
    uint64_t last_event;
    struct sim_event *heap;
    size_t heap_count;
    size_t heap_capacity;
    struct sim_rates rates;
    size_t node_count; /* including future members */
    size_t founders;   /* the first `founders` nodes form the ensemble */
    struct sim_node node[SIM_NODES_MAX];
    bool cut[SIM_NODES_MAX][SIM_NODES_MAX];             /* [from][to]: messages are lost */
    struct sim_link link[SIM_NODES_MAX][SIM_NODES_MAX]; /* [lower][higher] */
    struct sim_client client[SIM_CLIENTS];
    struct client_conn *conns;
    struct sim_model *model;
    uint64_t unready_us; /* when a leader was last seen that had not applied its first entry */
    struct sim_known known;
    uint64_t operations; /* see sim_totals */
    struct sim_scene scene;
    struct sim_damage *damage; /* the disk fault in progress; NULL: none */
};

/* ---- world (sim_world.c) ---- */

uint64_t sim_random(struct sim *sim, uint64_t below); /* a bound of 0 gives 64 random bits */
bool sim_chance(struct sim *sim, uint32_t ppm);
void sim_at(struct sim *sim, uint64_t at_us, sim_run_fn *run, void *arg);
void sim_note(struct sim *sim, uint64_t value); /* mixes `value` into the fingerprint */
void sim_trace(struct sim *sim, const char *format, ...) __attribute__((format(printf, 2, 3)));
_Noreturn void sim_failed(struct sim *sim, const char *what, uint64_t a, uint64_t b);
void *sim_new(size_t bytes); /* zeroed; never NULL */

struct sim_totals {
    uint64_t writes;
    uint64_t reads;
    uint64_t fingerprint;
    uint64_t operations; /* the kinds that were applied, see sim_operations_in */
};

/* Runs one seed to its end with all checks. */
void sim_run(uint64_t seed, enum plant plant, bool trace, struct sim_totals *totals);

/* ---- scenes (sim_scene.c) ---- */

#define SIM_SCENE_EVERY 7u /* seeds; the scenes take turns */
/* Decides whether this seed plays a scene. If so, sets the nodes, the rates and the end of the faults. */
bool sim_scene_draw(struct sim *sim);
/* Returns the lowest seed that plays scene number `at`, or 0 if there are fewer scenes. */
uint64_t sim_scene_seed(size_t at);
struct sim_node *sim_scene_leader(struct sim *sim); /* NULL: none */
uint64_t sim_scene_played_us(const struct sim *sim);
/* Breaks the node's connections to the other replicas, which notice that at once, and lets no further message pass. */
void sim_scene_cut_off(struct sim *sim, struct sim_node *node);

#define SIM_SESSION_SCRIPTS 7u
extern const struct sim_script sim_session_scripts[SIM_SESSION_SCRIPTS]; /* sim_scene_sessions.c */
extern const struct sim_script sim_move_script;                          /* sim_scene_move.c */
extern const struct sim_script sim_lapse_script;                         /* sim_scene_lapse.c */
void sim_move_send(struct sim_client *client, const struct sim_write *write);
#define SIM_SPACE_SCRIPTS 8u
extern const struct sim_script sim_space_scripts[SIM_SPACE_SCRIPTS]; /* sim_scene_space.c */
#define SIM_LEADER_SCRIPTS 3u
extern const struct sim_script sim_leader_scripts[SIM_LEADER_SCRIPTS]; /* sim_scene_leaders.c */
/* These scenes have their own range of seeds, which plays them in turn. */
#define SIM_BITS_SEED    UINT64_C(1000000)
#define SIM_BITS_SEEDS   100000u
#define SIM_BITS_SCRIPTS 7u
extern const struct sim_script sim_bits_scripts[SIM_BITS_SCRIPTS]; /* sim_scene_bits.c */

/* ---- older copies (sim_restore.c) ---- */

void sim_known_done(struct sim_known *known);
/* An event: the directories of all nodes are copied, and put back at a later time. The victim of a scene keeps its
 * directory, and returns later than the others. */
void sim_copy_all(struct sim *sim, void *arg);

/* ---- damaged disks (sim_damage.c) ---- */

/* An event: one disk gets a bad sector, zeros at the end of its log, or is replaced by an older copy. */
void sim_damage_begin(struct sim *sim, void *arg);
/* True if a message that arrives now must be dropped, because the replica with an older copy has not yet been contacted
 * by its witness (see sim_damage.c). `message` is NULL for messages that are not for the Raft core. */
bool sim_damage_drops(struct sim *sim, uint64_t from, uint64_t to,
                      const struct raft_message *message);

/* ---- checks (sim_check.c) ---- */

/* Records the `value` of `key`. Fails if `key` had another value before. */
void sim_only_one(struct sim *sim, struct omap *map, uint64_t key, uint64_t value,
                  const char *what);
void sim_check_node(struct sim_node *node);
/* Fails unless the entry, which some replica has applied, is durable in the logs of a majority. */
void sim_check_majority(struct sim *sim, uint64_t index, uint64_t hash);
/* Called when a replica has become leader. May schedule its crash (sim_world.c). */
void sim_new_leader(struct sim_node *node);
/* Called when a replica is asked to become leader. The replica may be paused, so that it acts on the request too
 * late. */
void sim_asked_to_lead(struct sim_node *node);
void sim_check_end(struct sim *sim);
