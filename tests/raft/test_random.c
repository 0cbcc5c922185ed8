/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs ensembles of Raft cores with random faults: lost, duplicated and reordered messages, partitions, crashes and slow
 * disks. raft_ensemble_rules.c checks the rules of Raft at every step. At the end the faults stop, and the nodes must
 * agree.
 *
 * RAFT_SEED=n runs one seed and prints its trace. RAFT_SEEDS=n runs that many seeds.
 */
#include <inttypes.h>

#include "tests/lib/asserts.h"
#include "tests/lib/raft_ensemble.h"
#include "tests/lib/rounds.h"

#define SEEDS        test_rounds(300)
#define STEPS        10000u
#define HEAL_MS_MAX  20000u
#define PACKETS_MAX  400u
#define READS_MAX    4096u
#define CHANCE_WHOLE 1000u

static struct ensemble *e;

static struct run {
    uint64_t random;
    uint64_t loss; /* probability, in thousandths */
    uint64_t doubled;
    uint64_t reordered;
    uint64_t crash;
    uint64_t slow_disk;
    uint64_t change;
    uint64_t compact;
    bool cut[ENSEMBLE_NODES_MAX + 1][ENSEMBLE_NODES_MAX + 1]; /* from, to */
    uint64_t read_floor[READS_MAX];
    uint64_t read_count;
    uint64_t proposals;
} run;

/* These count the progress of all runs. */
static uint64_t reads_answered;
static uint64_t changes;
static uint64_t snapshots;

static uint64_t draw(uint64_t below)
{
    run.random ^= run.random << 13;
    run.random ^= run.random >> 7;
    run.random ^= run.random << 17;
    return run.random % below;
}

static bool chance(uint64_t thousandths)
{
    return draw(CHANCE_WHOLE) < thousandths;
}

static uint64_t any_node(void)
{
    return 1 + draw(e->count);
}

/* Checks that each read sees every entry that was committed on any node when the read began. */
static void check_reads(uint64_t id)
{
    struct ensemble_node *node = &e->node[id];

    for (size_t i = 0; i < node->read_count; i++) {
        const struct raft_read *read = &node->reads[i];
        if (read->err == ERR_OK) {
            CHECK_OP(read->index, >=, run.read_floor[read->context]);
            reads_answered++;
        } else {
            CHECK_OP(read->err, ==, ERR_NO_LEADER);
        }
    }
    node->read_count = 0;
}

static void do_network(void)
{
    size_t count = ensemble_packet_count(e);

    if (count == 0) {
        return;
    }
    struct ensemble_packet *packet = ensemble_packet(e, chance(run.reordered) ? draw(count) : 0);
    if (run.cut[packet->message.from][packet->message.to] || chance(run.loss) ||
        count > PACKETS_MAX) {
        ensemble_drop(e, packet);
        return;
    }
    if (chance(run.doubled)) {
        ensemble_send(e, &packet->message);
    }
    ensemble_deliver(e, packet);
}

static void do_client(uint64_t id)
{
    if (!chance(300)) {
        run.proposals += ensemble_propose(e, id, formatted("%" PRIu64, run.proposals)) == ERR_OK;
    } else if (run.read_count < READS_MAX) {
        run.read_floor[run.read_count] = e->committed_count;
        assert_ok(ensemble_read(e, id, run.read_count++));
    }
}

/* Starts a node whose store may lack the entries that it applied last. */
static void start(uint64_t id)
{
    const struct ensemble_node *node = &e->node[id];
    uint64_t least = node->first_index > 1 ? node->first_index - 1 : 1;

    ensemble_start(e, id, least + draw(node->applied_index - least + 1));
}

static void do_crash(uint64_t id)
{
    if (e->node[id].raft == NULL) {
        start(id);
        return;
    }
    ensemble_crash(e, id, draw(12));
    for (uint64_t other = 1; other <= e->count; other++) {
        if (other != id && e->node[other].raft != NULL && chance(700)) {
            ensemble_closed(e, other, id);
        }
    }
}

/* Proposes a random new set of voters, and sometimes removes one node from the members. */
static void do_change(uint64_t id)
{
    struct raft_members wanted = ensemble_members(e->count);
    uint64_t learners = draw(1u << e->count);

    if (e->node[id].raft == NULL) {
        return;
    }
    for (size_t i = 0; i < e->count; i++) {
        wanted.member[i].voter = (learners >> i & 1) == 0;
    }
    if (chance(300)) {
        ensemble_members_remove(&wanted, draw(wanted.count));
    }
    changes += ensemble_change(e, id, &wanted) == ERR_OK;
}

static void take_snapshot(uint64_t id, bool installed)
{
    uint64_t to = ensemble_snapshot_wanted(e, id);
    uint64_t applied = e->node[to].applied_index;

    ensemble_snapshot(e, id, to, installed);
    snapshots += e->node[to].applied_index > applied ? 1 : 0;
}

static void do_compact(uint64_t id)
{
    struct ensemble_node *node = &e->node[id];

    if (node->snapshots != 0) {
        take_snapshot(id, chance(700));
    } else if (node->applied_index > node->first_index && chance(run.compact)) {
        ensemble_compact(e, id,
                         node->first_index + 1 + draw(node->applied_index - node->first_index + 1));
    }
}

static void do_rare(uint64_t id)
{
    uint64_t other = any_node();
    uint64_t kind = draw(6);
    bool is_up = e->node[id].raft != NULL;

    if (kind == 0) {
        run.cut[id][other] = true;
    } else if (kind <= 2) {
        for (uint64_t i = 1; i <= e->count; i++) {
            run.cut[id][i] = false;
            run.cut[i][id] = false;
        }
    } else if (kind == 3 && is_up && other != id) {
        (void)ensemble_step(e, id, RAFT_EVENT(TRANSFER, .peer = other));
    } else if (kind == 4 && is_up) {
        (void)ensemble_step(e, id, RAFT_EVENT(STALLED));
    } else if (kind == 5 && is_up && other != id) {
        ensemble_drop_all(e, other, id);
        ensemble_closed(e, id, other);
    }
}

static void do_step(void)
{
    uint64_t id = any_node();
    uint64_t kind = draw(CHANCE_WHOLE);
    bool is_up = e->node[id].raft != NULL;

    if (kind < 500) {
        for (uint64_t i = draw(4); i < 4; i++) {
            do_network();
        }
    } else if (kind < 750) {
        if (!chance(run.slow_disk)) {
            (void)ensemble_sync_one(e, id);
        }
    } else if (kind < 830) {
        ensemble_advance(e, draw(15));
    } else if (kind < 970) {
        if (is_up && kind < 950) {
            do_client(id);
        } else if (is_up) {
            do_compact(id);
        }
    } else if (chance(run.crash)) {
        do_crash(id);
    } else if (chance(run.change)) {
        do_change(id);
    } else if (chance(300)) {
        do_rare(id);
    }
    for (id = 1; id <= e->count; id++) {
        check_reads(id);
    }
}

/* True if there is a leader and every node has applied every entry. */
static bool agreed(void)
{
    bool leader = false;

    for (uint64_t id = 1; id <= e->count; id++) {
        struct raft_status status = ensemble_status(e, id);
        leader = leader || status.leader_ready;
        if (status.applied_index != e->committed_count || status.last_index != e->committed_count) {
            return false;
        }
    }
    return leader;
}

/* Starts all nodes and ends the faults; the nodes must then agree soon. */
static void heal(void)
{
    const struct raft_members all_voters = ensemble_members(e->count);
    uint64_t end_ms = e->now_ms + HEAL_MS_MAX;

    for (uint64_t id = 1; id <= e->count; id++) {
        if (e->node[id].raft == NULL) {
            start(id);
        }
    }
    do {
        CHECK_OP(e->now_ms, <, end_ms);
        ensemble_advance(e, 5);
        ensemble_settle(e);
        for (uint64_t id = 1; id <= e->count; id++) {
            if (e->node[id].snapshots != 0) {
                take_snapshot(id, /* installed */ true);
            }
            const struct raft_members *now = raft_members(e->node[id].raft);
            if (raft_members_is_joint(now) || raft_members_voters(now) < e->count) {
                (void)ensemble_change(e, id, &all_voters); /* Only a leader accepts this. */
            }
        }
    } while (!agreed());
    ensemble_check_logs(e);
}

static void run_seed(uint64_t seed, bool traced)
{
    static const size_t counts[] = {3, 3, 3, 5, 5, 1, 4, 2};

    run = (struct run){.random = (seed + 1) * UINT64_C(0x9E3779B97F4A7C15)};
    run.loss = draw(3) * draw(100);
    run.doubled = draw(3) * draw(100);
    run.reordered = draw(2) * draw(600);
    run.crash = draw(3) * draw(300);
    run.slow_disk = draw(3) * draw(450);
    run.change = draw(2) * draw(300);
    run.compact = draw(2) * draw(900);
    e = ensemble_new(counts[draw(8)], 0, seed);
    e->traced = traced;
    e->no_apply = draw(10) == 0;
    for (size_t i = 0; i < STEPS; i++) {
        do_step();
    }
    ensemble_check_logs(e);
    e->no_apply = false;
    heal();
}

static uint64_t number_of(const char *variable, uint64_t otherwise)
{
    const char *text = getenv(variable);
    uint64_t number = otherwise;

    if (text != NULL && parse_u64(text, 0, UINT32_MAX, &number) != ERR_OK) {
        fail_msg("%s is not a number", variable);
    }
    return number;
}

TEST(the_rules_of_raft_hold_in_random_runs)
{
    uint64_t seeds = number_of("RAFT_SEEDS", SEEDS);
    uint64_t only = number_of("RAFT_SEED", UINT64_MAX);
    uint64_t committed = 0;

    for (uint64_t seed = 0; seed < seeds; seed++) {
        if (only != UINT64_MAX && seed != only) {
            continue;
        }
        /* Print the seed first, so that it is the last line if a violated rule aborts the run. */
        fprintf(stderr, "RAFT_SEED=%" PRIu64 "\n", seed);
        run_seed(seed, only != UINT64_MAX);
        committed += e->committed_count;
        if (only != UINT64_MAX) {
            fputs((const char *)e->trace.data, stderr);
        }
        ensemble_free(e);
    }
    /* The runs must have made progress. */
    if (only == UINT64_MAX) {
        assert_true(committed > 100 * seeds);
        assert_true(reads_answered > 20 * seeds);
        assert_true(changes > seeds);
        assert_true(snapshots > seeds / 10);
    }
    fprintf(stderr,
            "committed=%" PRIu64 " reads=%" PRIu64 " changes=%" PRIu64 " snapshots=%" PRIu64 "\n",
            committed, reads_answered, changes, snapshots);
}

TEST(the_same_events_have_the_same_effects)
{
    for (uint64_t seed = 0; seed < 8; seed++) {
        run_seed(seed, /* traced */ true);
        struct ensemble *first = e;
        run_seed(seed, /* traced */ true);
        assert_true(first->trace.len > 1000);
        assert_bytes(e->trace.data, e->trace.len, (const char *)first->trace.data);
        ensemble_free(first);
        ensemble_free(e);
    }
}
