/* SPDX-License-Identifier: Apache-2.0
 *
 * The program `sim-teeth` shows that the simulator finds bugs. `sim-teeth SEEDS [FIRST]` plants each bug of
 * common/base/plant.h in turn and runs seeds until one fails. The test fails if a bug goes undetected for SEEDS seeds. The
 * output is TAP. `sim-teeth SEEDS FIRST NAME` plants only the named bug. `sim-teeth --plant NAME --seed N` prints the
 * trace of one seed with that bug. The program is built with QUORUMFS_PLANTS; see `make sim-teeth`.
 *
 * Each bug has a process that counts the seeds, and each seed runs in its own process. A seed that also fails without
 * the bug has found a different problem and does not count.
 */
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/logging.h"
#include "common/host/parse.h"
#include "tests/sim/sim.h"

#define GREEN_SEEDS  50u  /* seeds that must pass without a planted bug */
#define EARLY_SCENES 100u /* about three seeds of each scene */
#define SEED_SECONDS 60u
#define JOBS_MAX     64u
#define TEXT_BYTES   512u

enum plant planted;

struct tooth {
    const char *name;
    const char *what;
};

static const struct tooth teeth[PLANT_COUNT] = {
    [PLANT_NONE] = {"none", "nothing is planted"},
    [PLANT_NO_SYNC] = {"no-sync", "the disk says synced and has not done it"},
    [PLANT_VOTE_NOT_SAVED] = {"vote-not-saved", "term and vote are not written"},
    [PLANT_EARLY_SAVED] = {"early-saved", "entries are acknowledged before they are durable"},
    [PLANT_DIR_NOT_SYNCED] = {"folder-not-synced", "the folder of the log is not synced"},
    [PLANT_TRUNCATION_NOT_SYNCED] = {"truncation-not-synced", "a truncation is not durable"},
    [PLANT_WIPED_VOTER] = {"wiped-voter", "a voter whose folder was wiped goes on voting"},
    [PLANT_INDEX_APART] = {"index-apart", "the applied index is not flushed with its rows"},
    [PLANT_DEDUP_DROPPED] = {"dedup-dropped", "kept answers are lost when the leader changes"},
    [PLANT_EVENT_LATE] = {"event-late", "data is shown before the event of its change"},
    [PLANT_RESYNC_LOST] = {"resync-lost", "what changed during a reconnect is not told"},
    [PLANT_SNAPSHOT_TWICE] = {"snapshot-twice", "an entry is applied again after a snapshot"},
    [PLANT_OLD_TERM_COMMIT] = {"old-term-commit",
                               "entries of older terms are committed by counting"},
    [PLANT_HEARTBEAT_COMMIT] = {"heartbeat-commit", "a heartbeat commits beyond what is equal"},
    [PLANT_VOTE_EARLY] = {"vote-early", "a vote is told before it is durable"},
    [PLANT_VOTE_ANY_LOG] = {"vote-any-log", "a candidate with an older log gets votes"},
    [PLANT_APPLY_UNSYNCED] = {"apply-unsynced", "entries are applied that are not durable here"},
    [PLANT_READ_NO_ROUND] = {"read-no-round", "a read index is given without asking a majority"},
    [PLANT_READ_BEFORE_NOOP] = {"read-before-noop", "a leader is ready before its no-op commits"},
    [PLANT_READ_BEHIND_FOLLOWER] = {"read-behind-follower",
                                    "a read index ignores what a follower has committed"},
    [PLANT_COMMIT_ALONE] = {"commit-alone", "a follower commits what only it has on disk"},
    [PLANT_ACK_UNVERIFIED] = {"ack-unverified", "entries of an older leader are acknowledged"},
    [PLANT_EPOCH_IGNORED] = {"epoch-ignored", "numbers of a session are taken in any epoch"},
    [PLANT_CLOSE_OLD_EPOCH] = {"close-old-epoch", "a session that moved is closed by its past"},
    [PLANT_EPHEMERALS_STAY] = {"ephemerals-stay", "ephemeral nodes outlive their session"},
    [PLANT_LOCKS_STAY] = {"locks-stay", "locks outlive their session"},
    [PLANT_QUEUE_SKIPPED] = {"queue-skipped", "a lock is given past those who wait for it"},
    [PLANT_EXPIRE_NEW_LEADER] = {"expire-new-leader", "a new leader gives sessions no time"},
    [PLANT_SERVE_EARLY] = {"serve-early", "a replica serves before it has caught up"},
    [PLANT_LEASE_ALONE] = {"lease-alone", "a replica that is cut off renews leases"},
    [PLANT_RECLAIM_NO_PROMISE] = {"reclaim-no-promise", "a promise is not made again"},
    [PLANT_FORGET_CROSSES] = {"forget-crosses", "a forget takes back a newer promise"},
    [PLANT_COMPACT_UNFLUSHED] = {"compact-unflushed",
                                 "the log loses what the store has not flushed"},
    [PLANT_MARK_IGNORED] = {"mark-ignored", "restored data is noticed by its numbers alone"},
    [PLANT_VOTE_ONE_SLOT] = {"vote-one-slot", "a vote is written to one place of the disk only"},
    [PLANT_LOSS_IGNORED] = {"loss-ignored", "a replica votes without the entries that it has lost"},
    [PLANT_LOSS_NOT_TOLD] = {"loss-not-told", "a replica is not told that its disk is an old copy"},
    [PLANT_LOSS_NOT_SAVED] = {"loss-not-saved", "a replica forgets at a start what it has lost"},
    [PLANT_LOSS_CAMPAIGNS] = {"loss-campaigns", "a replica campaigns without what it has lost"},
    [PLANT_LOSS_NOT_IN_PREVOTE] = {"loss-not-in-prevote", "only a leader tells of an old copy"},
    [PLANT_LOSS_TERM_KEPT] = {"loss-term-kept", "an old copy stays in its old term"},
    [PLANT_MATCH_KEPT] = {"match-kept", "a leader counts on what an old copy no longer has"},
    [PLANT_END_NOT_WRITTEN] = {"end-not-written", "the end of the log is in no second place"},
    [PLANT_END_NOT_CUT] = {"end-not-cut", "the second place names entries that were removed"},
    [PLANT_NEW_NAME_NOT_KEPT] = {"new-name-not-kept", "the past shows a name before its time"},
    [PLANT_CHUNK_NOT_KEPT] = {"chunk-not-kept", "a history does not keep overwritten large data"},
    [PLANT_HORIZON_STAYS] = {"horizon-stays", "a history serves a state whose rows have expired"},
    [PLANT_EXPIRY_BY_DATE] = {"expiry-by-date", "a clock that jumps ahead empties a history"},
    [PLANT_LATE_VOTES_IGNORED] = {"late-votes-ignored", "votes count only until the timeout"},
    [PLANT_PREVOTE_WHILE_SAVING] = {"prevote-while-saving", "a slow candidate yields to its voter"},
    [PLANT_PARTS_IGNORED] = {"parts-ignored", "only whole messages are signs of life"},
    [PLANT_APPENDS_REPEATED] = {"appends-repeated", "appends that are late are sent again"},
    [PLANT_COMMANDS_REPEATED] = {"commands-repeated", "large commands are repeated every second"},
    [PLANT_ONE_LANE] = {"one-lane", "leases wait behind entries"},
    [PLANT_LEASE_NO_ROUND] = {"lease-no-round", "a leader renews leases without a majority"},
    [PLANT_HANDOVER_ALWAYS] = {"handover-always", "a slow leader hands over to equally slow ones"},
    [PLANT_HANDOVER_NEVER] = {"handover-never", "a leader stays although its disk hangs"},
    [PLANT_BEHIND_SERVES] = {"behind-serves", "a replica that stays behind keeps its clients"},
    [PLANT_STUCK_RENEWS] = {"stuck-renews", "a replica that applies nothing renews sessions"},
    [PLANT_CUT_OFF_SERVES] = {"cut-off-serves", "a replica names a leader that it cannot reach"},
    [PLANT_OVERDUE_STAYS] = {"overdue-stays", "a client is not told of an unconfirmed session"},
    [PLANT_LEADERLESS_LEAVES] = {"leaderless-leaves",
                                 "a short outage disconnects ZooKeeper clients"},
    [PLANT_LEADERLESS_ANSWERS] = {"leaderless-answers",
                                  "a replica that is cut off answers every ping"},
    [PLANT_OLD_READS] = {"old-reads", "a slow disk makes the reads of ZooKeeper clients old"},
    [PLANT_READ_OUTWAITS_PINGS] = {"read-outwaits-pings",
                                   "a read waits for a disk until its client leaves"},
    [PLANT_TOUCH_ONCE] = {"touch-once", "a lost touch is not sent again"},
    [PLANT_DRAIN_ALL] = {"drain-all", "a planned stop drains clients that it cannot move"},
    [PLANT_TIMES_DROPPED] = {"times-dropped", "each new leader restarts a dead client's timeout"},
    [PLANT_TIMES_OVER_RENEWAL] = {"times-over-renewal", "inherited times undo a later renewal"},
    [PLANT_TIMES_OF_ANY_TERM] = {"times-of-any-term", "times are inherited past another leader"},
    [PLANT_PRIORITY_IGNORED] = {"priority-ignored", "a higher priority never takes over"},
    [PLANT_PRIORITY_AT_ONCE] = {"priority-at-once", "a higher priority takes over at once"},
    [PLANT_PASTS_MIX] = {"pasts-mix", "the survivor of a restored majority goes on"},
    [PLANT_EXPIRE_NO_ROUND] = {"expire-no-round", "a leader expires sessions without a majority"},
    [PLANT_LEASE_AFTER_COMMIT] = {"lease-after-commit", "leases wait for a new leader's backlog"},
    [PLANT_LEASE_AFTER_ATTACH] = {"lease-after-attach",
                                  "the lease of a moved client waits for the log"},
    [PLANT_VOTE_ALL_SLOTS] = {"vote-all-slots", "a vote overwrites all copies of the last one"},
    [PLANT_RETENTION_ENDS_EARLY] = {"retention-ends-early",
                                    "entries are retained only during a snapshot"},
    [PLANT_RETENTION_STAYS] = {"retention-stays", "entries stay retained for a silent follower"},
    [PLANT_RETENTION_FILLS_DISK] = {"retention-fills-disk",
                                    "retained entries may fill the leader's disk"},
    [PLANT_ROOM_IGNORED] = {"room-ignored", "the tree may take the whole disk"},
    [PLANT_SLOW_IS_FULL] = {"slow-is-full", "a slow store counts as a full disk"},
    [PLANT_MAJORITY_NOT_AWAITED] = {"majority-not-awaited",
                                    "writes go on without space on a majority"},
    [PLANT_MINORITY_AWAITED] = {"minority-awaited", "one slow store stops all writes"},
    [PLANT_SHORT_TAKES_ENTRIES] = {"short-takes-entries",
                                   "a short replica takes entries until it is full"},
    [PLANT_REOPEN_NEVER] = {"reopen-never", "a blocked store stays blocked"},
    [PLANT_REOPEN_ALWAYS] = {"reopen-always", "a store is reopened while its disk stays full"},
    [PLANT_REPLAY_FLUSHES] = {"replay-flushes", "a replay flushes rows that it removes later"},
    [PLANT_REBUILD_NEVER] = {"rebuild-never", "a stuck follower asks for no snapshot"},
    [PLANT_DROP_ALONE] = {"drop-alone", "a store is dropped that a majority needs"},
    [PLANT_PIECE_OVERTAKEN] = {"piece-overtaken", "the pieces of a chunk are joined in any order"},
    [PLANT_DAMAGE_IS_ABSENCE] = {"damage-is-absence", "a damaged row reads as a missing one"},
    [PLANT_SCRUB_NEVER] = {"scrub-never", "no daily scrub runs"},
    [PLANT_SNAPSHOT_UNVERIFIED] = {"snapshot-unverified", "a damaged snapshot is installed"},
    [PLANT_REPAIR_NEVER] = {"repair-never", "a damaged replica asks for no snapshot"},
    [PLANT_DAMAGED_LEADS] = {"damaged-leads", "a damaged leader stays in office"},
    [PLANT_DAMAGED_SERVES] = {"damaged-serves", "a damaged replica keeps its clients"},
    [PLANT_DAMAGED_ALWAYS_ASIDE] = {"damaged-always-aside",
                                    "a damaged replica sends its clients away without a good peer"},
    [PLANT_DAMAGED_DROPPED] = {"damaged-dropped", "a damaged store is dropped for lack of room"},
    [PLANT_OLD_ENTRY_STOPS] = {"old-entry-stops", "a damaged old entry stops a start"},
    [PLANT_BAD_ENTRY_IGNORED] = {"bad-entry-ignored", "a leader keeps reading a damaged entry"},
    [PLANT_PARKED_AGES] = {"parked-ages", "an imported session ages before its client can come"},
    [PLANT_PENDING_ATTACHES] = {"pending-attaches", "a client resumes its session in half a copy"},
    [PLANT_IMPORTED_UNTIMED] = {"imported-untimed", "a replica does not time imported sessions"},
    [PLANT_FIRST_TRY_IGNORED] = {"first-try-ignored", "a new session applies a command again"},
    [PLANT_SECOND_TRY_NOT_KEPT] = {"second-try-not-kept", "a third session does so"},
    [PLANT_SNAPSHOT_LACKS_KEPT] = {"snapshot-lacks-kept",
                                   "a snapshot lacks the answers of expired sessions"},
    [PLANT_LAPSE_IGNORES_WAITERS] = {"lapse-ignores-waiters",
                                     "a session lapses with a wanted lock"},
    [PLANT_LAPSE_KEEPS_NODES] = {"lapse-keeps-nodes", "a session lapses with ephemeral nodes"},
    [PLANT_LAPSED_BLOCKS] = {"lapsed-blocks", "a lapsed lock refuses a request"},
    [PLANT_LAPSED_OUTLIVES_LOCKS] = {"lapsed-outlives-locks",
                                     "a lapsed session returns without its locks"},
    [PLANT_LAPSED_STAYS] = {"lapsed-stays", "a lapsed session outlives its day"},
    [PLANT_LAPSED_NOT_LOADED] = {"lapsed-not-loaded",
                                 "a start or a snapshot overlooks lapsed sessions"},
};

/* ---- one seed ---- */

static void on_abort(int signal_number)
{
    static const char text[] = "a CHECK of the replica\n";
    (void)signal_number;
    ssize_t written = write(STDOUT_FILENO, text, sizeof text - 1);
    _exit(written >= 0 ? 1 : 2);
}

static _Noreturn void run_in_child(enum plant plant, uint64_t seed, int out)
{
    struct sim_totals totals = {0};
    CHECK(dup2(out, STDOUT_FILENO) >= 0);
    if (freopen("/dev/null", "w", stderr) == NULL) {
        _exit(2);
    }
    (void)signal(SIGABRT, on_abort);
    (void)alarm(SEED_SECONDS);
    planted = plant;
    sim_run(seed, plant, false /* no trace */, &totals);
    _exit(0);
}

/* Shortens the output of a failed run to the message of the failed check, without the seed. The input is `... us: what
 * (a, b)` or a line from on_abort. */
static void shorten(char *text)
{
    char *from = strstr(text, " us: ");
    char *to = strstr(text, " (");
    from = from != NULL ? from + strlen(" us: ") : text;
    if (to != NULL && to > from) {
        *to = '\0';
    }
    from[strcspn(from, "\n")] = '\0';
    memmove(text, from, strlen(from) + 1);
}

/* Returns true if the seed fails, with the reason in `why`. */
static bool fails(enum plant plant, uint64_t seed, char why[static TEXT_BYTES])
{
    int ends[2];
    size_t len = 0;
    ssize_t got = 1;
    int status = 0;
    CHECK(pipe(ends) == 0);
    pid_t child = fork();
    CHECK(child >= 0);
    if (child == 0) {
        run_in_child(plant, seed, ends[1]);
    }
    (void)close(ends[1]);
    while (got > 0 && len < TEXT_BYTES - 1) {
        got = read(ends[0], why + len, TEXT_BYTES - 1 - len);
        len += got > 0 ? (size_t)got : 0;
    }
    (void)close(ends[0]);
    why[len] = '\0';
    CHECK(waitpid(child, &status, 0) == child);
    if (WIFSIGNALED(status)) {
        (void)snprintf(why, TEXT_BYTES, "%s",
                       WTERMSIG(status) == SIGALRM ? "it does not end" : "it crashes");
        return true;
    }
    shorten(why);
    return WEXITSTATUS(status) != 0;
}

/* ---- one bug ---- */

/* Returns the seeds from `first` on, in the order in which to try them. Many bugs need one particular scene, so the first
 * seeds with a scene take turns with the other seeds. The caller frees the array. */
static uint64_t *order_seeds(uint64_t seeds, uint64_t first)
{
    uint64_t *order = calloc(seeds, sizeof *order);
    uint64_t scenes_end = MIN(seeds, (uint64_t)EARLY_SCENES * SIM_SCENE_EVERY);
    uint64_t scene = (SIM_SCENE_EVERY - first % SIM_SCENE_EVERY) % SIM_SCENE_EVERY;
    size_t count = 0;
    CHECK(order != NULL);
    for (uint64_t i = 0; i < seeds; i++) {
        if (i >= scenes_end || (first + i) % SIM_SCENE_EVERY != 0) {
            order[count++] = first + i;
        }
        if (scene < scenes_end) {
            order[count++] = first + scene;
            scene += SIM_SCENE_EVERY;
        }
    }
    CHECK(count == seeds);
    return order;
}

/* Prints the result in one line. Returns true if it is the expected result. */
static bool hunt(enum plant plant, uint64_t seeds, uint64_t first, char line[static TEXT_BYTES])
{
    char why[TEXT_BYTES];
    char other[TEXT_BYTES];
    const struct tooth *tooth = &teeth[plant];
    uint64_t i = 0;
    if (plant >= PLANT_DAMAGE_IS_ABSENCE && plant <= PLANT_BAD_ENTRY_IGNORED) {
        first = SIM_BITS_SEED + first % SIM_BITS_SEEDS; /* Only these seeds have bad bits. */
    }
    uint64_t *order = order_seeds(seeds, first);
    while (i < seeds && (!fails(plant, order[i], why) || fails(PLANT_NONE, order[i], other))) {
        i++;
    }
    if (i < seeds) {
        (void)snprintf(line, TEXT_BYTES,
                       "%s: %s: found by seed %" PRIu64 " after %" PRIu64 ": %.200s", tooth->name,
                       tooth->what, order[i], i + 1, why);
    } else {
        (void)snprintf(line, TEXT_BYTES, "%s: %s: not found in %" PRIu64 " seeds", tooth->name,
                       tooth->what, seeds);
    }
    free(order);
    return i < seeds;
}

/* Runs the same build with no bug planted. These runs must pass, or every bug would falsely seem to be found. */
static bool graze(uint64_t first, char line[static TEXT_BYTES])
{
    char why[TEXT_BYTES];
    for (uint64_t i = 0; i < GREEN_SEEDS; i++) {
        if (fails(PLANT_NONE, first + i, why)) {
            (void)snprintf(line, TEXT_BYTES, "without a bug seed %" PRIu64 " fails: %.200s",
                           first + i, why);
            return false;
        }
    }
    (void)snprintf(line, TEXT_BYTES, "without a bug %u seeds hold", GREEN_SEEDS);
    return true;
}

/* ---- all bugs, some at a time ---- */

struct job {
    pid_t pid; /* 0: this slot is free */
    FILE *said;
};

static void job_begin(struct job *job, enum plant plant, uint64_t seeds, uint64_t first)
{
    job->said = tmpfile();
    CHECK(job->said != NULL);
    job->pid = fork();
    CHECK(job->pid >= 0);
    if (job->pid == 0) {
        char line[TEXT_BYTES];
        bool is_ok = plant == PLANT_NONE ? graze(first, line) : hunt(plant, seeds, first, line);
        (void)fputs(line, job->said);
        (void)fflush(job->said);
        _exit(is_ok ? 0 : 1);
    }
}

static bool job_end(struct job *jobs, size_t count, size_t number)
{
    char line[TEXT_BYTES] = "";
    int status = 0;
    pid_t pid = wait(&status);
    size_t i = 0;
    while (i < count && jobs[i].pid != pid) {
        i++;
    }
    CHECK(pid > 0 && i < count);
    rewind(jobs[i].said);
    if (fgets(line, sizeof line, jobs[i].said) == NULL) {
        (void)snprintf(line, sizeof line, "a hunt ended without a word");
    }
    (void)fclose(jobs[i].said);
    jobs[i].pid = 0;
    bool is_ok = WIFEXITED(status) && WEXITSTATUS(status) == 0;
    printf("%s %zu - %s\n", is_ok ? "ok" : "not ok", number, line);
    (void)fflush(stdout);
    return is_ok;
}

/* Tests the planted bugs from `plant` up to, but not including, `end`. */
static int test(uint64_t seeds, uint64_t first, int plant, int end)
{
    struct job jobs[JOBS_MAX] = {0};
    long processors = sysconf(_SC_NPROCESSORS_ONLN);
    size_t at_once = processors < 1 ? 1 : processors > JOBS_MAX ? JOBS_MAX : (size_t)processors;
    size_t count = (size_t)(end - plant);
    size_t running = 0;
    size_t ended = 0;
    size_t failures = 0;
    printf("1..%zu\n", count);
    (void)fflush(stdout);
    while (ended < count) {
        if (running == at_once || plant == end) {
            failures += job_end(jobs, at_once, ++ended) ? 0 : 1;
            running--;
            continue;
        }
        size_t i = 0;
        while (jobs[i].pid != 0) {
            i++;
        }
        job_begin(&jobs[i], (enum plant)plant, seeds, first);
        plant++;
        running++;
    }
    return failures == 0 ? 0 : 1;
}

/* ---- */

/* Returns the planted bug with this name. Exits if there is none. */
static int plant_of(const char *name)
{
    int plant = 0;
    while (plant < PLANT_COUNT && strcmp(name, teeth[plant].name) != 0) {
        plant++;
    }
    if (plant == PLANT_COUNT) {
        fprintf(stderr, "sim-teeth: no such bug: %s\n", name);
        exit(2);
    }
    return plant;
}

static int show(int plant, uint64_t seed)
{
    struct sim_totals totals = {0};
    logging_set_level(LOG_LEVEL_INFO);
    (void)setvbuf(stdout, NULL, _IOLBF, 0);
    planted = (enum plant)plant;
    sim_run(seed, planted, true /* trace */, &totals);
    printf("nothing was found\n");
    return 0;
}

int main(int argc, char **argv)
{
    uint64_t seeds = 2000;
    uint64_t first = 1;
    bool is_show = argc == 5 && strcmp(argv[1], "--plant") == 0 && strcmp(argv[3], "--seed") == 0;
    logging_set_level(LOG_LEVEL_ERROR);
    if (is_show && parse_u64(argv[4], 0, UINT64_MAX, &first) == ERR_OK) {
        return show(plant_of(argv[2]), first);
    }
    if (is_show || argc > 4 || (argc > 1 && parse_u64(argv[1], 1, 100000000, &seeds) != ERR_OK) ||
        (argc > 2 && parse_u64(argv[2], 0, UINT64_MAX, &first) != ERR_OK)) {
        fprintf(stderr,
                "usage: sim-teeth [SEEDS [FIRST [NAME]]] | sim-teeth --plant NAME --seed N\n");
        return 2;
    }
    int plant = argc > 3 ? plant_of(argv[3]) : PLANT_NONE;
    return test(seeds, first, plant, argc > 3 ? plant + 1 : PLANT_COUNT);
}
