/* SPDX-License-Identifier: Apache-2.0
 *
 * The rules and the scenarios of deploys with batches (docs/reference/deploys.md, "Batches"). That page names each
 * case that the rules exempt.
 */
#include "server/tree/rollout/pin.h"
#include "tests/fleet/world.h"

#define HOSTS_MIN    6u
#define PAUSE_MS_MAX SECONDS(480) /* between two fallbacks of a host */
/* An agent acts on the verdict of its last probe. */
#define VERDICT_MS SECONDS(5)

/* ---- the rules ---- */

/* Returns the last deploy that has admitted hosts, or NULL. */
static const struct job *last_mover(void)
{
    const struct job *last = NULL;

    for (const struct job *job = world.jobs; job < world.jobs + world.job_count; job++) {
        if (job->machine.fleet.batches.number != 0 &&
            (last == NULL || job->locked_ms >= last->locked_ms)) {
            last = job;
        }
    }
    return last;
}

/* True if the host has joined the first batch for a path or a value, or by coming online, and no other batch has followed. */
static bool is_added(const struct job *job, const struct host *host)
{
    uint64_t rank = pin_rank(name_of((const uint8_t *)host->name, strlen(host->name)));
    struct fleet_reach added = job->first_batch;
    bool is_late = MAX(host->disturbed_ms, host->link.back_ms) >= job->locked_ms &&
                   fleet_reach_has(&job->first_batch, rank);

    added.rank = 0;
    added.is_all = false;
    return job->machine.fleet.batches.number == 1 && (is_late || fleet_reach_has(&added, rank));
}

/* True if the host was healthy and online when it chose its version. One that boots or returns catches up at once. */
static bool was_serving(const struct host *host)
{
    uint64_t back_ms = MAX(host->disturbed_ms, host->link.back_ms);

    return !host->is_stopped && host->agent.host.before == VERDICT_HEALTHY &&
           host->sick_ms + VERDICT_MS < host->fetched_ms && back_ms < host->settled_ms;
}

/* True if the host repeats a version that it has refused at its boot. */
static bool is_boot_try(const struct host *host)
{
    const struct agent *agent = &host->agent;

    return !agent->host.has_adopted &&
           agent->round.version.content == agent->host.refused_content && !host->has_caught_up;
}

static bool counts(const struct host *host)
{
    return host->is_up && host->action.kind == AGENT_DO_RELOAD && host->is_counted &&
           was_serving(host);
}

void batches_check_restart(struct host *host)
{
    const struct job *job = last_mover();
    const struct agent *agent = &host->agent;
    uint64_t count = 0;

    if (world.batch == 0 || job == NULL || world.was_edited) {
        return;
    }
    /* The host's own rollback restarts a failed service. */
    host->is_counted =
        !is_added(job, host) && !is_boot_try(host) && agent->state == AGENT_RELOADING;
    if (agent->host.before == VERDICT_HEALTHY) {
        host->has_caught_up = true;
    }
    expect(!counts(host) || agent->round.version.zxid >= agent->report.running_zxid,
           "9: a healthy host does not return to the pinned version by itself");
    for (const struct host *other = world.hosts; other < world.hosts + world.host_count; other++) {
        if (counts(other)) {
            trace("%s is restarting", other->name);
            count++;
        }
    }
    expect(count <= world.batch, "8: no more healthy hosts restart at once than a batch has");
}

void batches_note_restart(struct host *host)
{
    const struct job *job = last_mover();

    /* No batch waits for a host that has hung, or was offline. */
    if (job != NULL && !world.was_edited && counts(host) &&
        MAX(host->disturbed_ms, host->link.back_ms) < job->locked_ms) {
        host->restarted_ms = world.now_ms;
        host->mover = job;
    }
}

void batches_check_pause(const struct job *job)
{
    const struct machine *machine = &job->machine;
    bool follows_left_pin = machine->leftover != LEFTOVER_NONE;

    /* A deploy may announce a batch before it learns that another has its lock. The tree refuses that batch. */
    if (world.batch == 0 || machine->fleet.counts[STANDING_PENDING] == 0 ||
        job != job_last_locked()) {
        return;
    }
    for (const struct host *host = world.hosts; host < world.hosts + world.host_count; host++) {
        bool is_online =
            host->is_up && MAX(host->disturbed_ms, host->link.back_ms) < host->restarted_ms;
        if (is_online && (host->mover == job || follows_left_pin) &&
            host->restarted_ms + job->policy.pause_ms > world.now_ms) {
            trace("%s has restarted at %" PRIu64, host->name, host->restarted_ms);
            expect(false, "11: a batch begins only a pause after the restarts of the last one");
        }
    }
}

void batches_check_commit(const struct host *host)
{
    const struct agent *agent = &host->agent;
    bool has_gone_back = agent->round.version.is_fallback && host->installed != host->previous &&
                         agent->round.version.zxid < agent->report.running_zxid;

    expect(!has_gone_back || host->healthy_ms >= host->loaded_ms || host->is_stopped ||
               host->has_exited,
           "12: a held host stays on the pinned version only if that has made it healthy");
}

/* A host whose fallback has failed in the faults may need one more. */
static void await_fallbacks(void)
{
    uint64_t last_ms = 0;

    for (size_t i = 0; i < world.host_count; i++) {
        last_ms = MAX(last_ms, world.hosts[i].agent.host.fallback_ms);
    }
    if (last_ms != 0) {
        run_for(MIN(MAX(last_ms, world.now_ms) - world.now_ms, PAUSE_MS_MAX) + SECONDS(30));
    }
}

void batches_check_end(void)
{
    await_fallbacks();
    for (const struct host *host = world.hosts; host < world.hosts + world.host_count; host++) {
        uint64_t pinned_zxid = world.batch != 0 && host->is_up ? ensemble_pinned_zxid(host) : 0;
        const struct version *pinned = ensemble_files(pinned_zxid)->versions[host->path];
        if (pinned_zxid != 0 && !host->loaded->is_kept &&
            host_effect(host, pinned) == EFFECT_NONE) {
            expect(host_effect(host, host->loaded) != EFFECT_SICKENS || host->is_stopped,
                   "10: an unhealthy host returns to the pinned version by itself");
        }
    }
}

/* ---- the scenarios ---- */

static size_t count_hosts_on(const struct version *version)
{
    size_t count = 0;

    for (size_t i = 0; i < world.host_count; i++) {
        count += world.hosts[i].loaded == version;
    }
    return count;
}

static struct job *start(struct deploy_policy policy, enum effect effect)
{
    return job_start(policy, NULL, (struct version){.effect = effect},
                     policy.aborts ? 0 : ALL_PATHS);
}

static struct job *start_batches(enum effect effect)
{
    return start((struct deploy_policy){.batch.value = world.batch}, effect);
}

/* Cancels a good deploy at some point after its second batch. Returns its version. */
static const struct version *cancel_deploy(void)
{
    struct job *job = start_batches(EFFECT_NONE);

    while (job->machine.fleet.batches.number < 3 && job->state <= JOB_RUNNING) {
        run_for(TICK_MS);
    }
    run_for(dice(0, world.restart_ms / 2));
    if (one_in(2)) {
        job_kill(job);
    } else {
        job->is_interrupted = true;
    }
    return job->versions[0];
}

/* Returns a host that a cancelled deploy has left on its version. */
static struct host *leave_host_ahead(void)
{
    const struct version *version = cancel_deploy();
    struct host *host = world.hosts;

    run_for(SECONDS(90));
    while (host->loaded != version && host + 1 < world.hosts + world.host_count) {
        host++;
    }
    return host;
}

static bool the_next_deploy_inherits_the_batch_and_restarts_each_host_once(void)
{
    (void)cancel_deploy();
    struct job *job = start((struct deploy_policy){.aborts = false}, EFFECT_NONE);
    bool holds = run_to_end(job) == DEPLOY_DONE;

    for (size_t i = 0; i < world.host_count; i++) {
        holds = holds && world.hosts[i].reloads <= 2;
    }
    return holds && count_hosts_on(job->versions[0]) == world.host_count;
}

static bool an_abort_goes_back_in_batches_even_after_a_killed_one(void)
{
    (void)cancel_deploy();
    struct job *killed = start((struct deploy_policy){.aborts = true}, EFFECT_NONE);
    run_for(dice(0, 2 * world.restart_ms));
    job_kill(killed);
    return run_to_end(start((struct deploy_policy){.aborts = true}, EFFECT_NONE)) == DEPLOY_DONE &&
           count_hosts_on(world.versions) == world.host_count &&
           ensemble_pinned_zxid(world.hosts) == 0;
}

static bool an_abort_stops_at_the_first_batch_that_it_breaks(void)
{
    const struct version *version = leave_host_ahead()->loaded;
    size_t moved = count_hosts_on(version);

    world.versions[0].effect = EFFECT_SICKENS;
    bool holds =
        run_to_end(start((struct deploy_policy){.aborts = true}, EFFECT_NONE)) == DEPLOY_REFUSED;
    run_for(SECONDS(60));
    return holds && count_hosts_on(version) == moved - world.batch;
}

static bool only_an_unhealthy_host_leaves_its_version(void)
{
    struct host *host = leave_host_ahead();
    const struct version *version = host->loaded;
    size_t moved = count_hosts_on(version);

    host->sick_until_ms = world.now_ms + SECONDS(15);
    run_for(SECONDS(90));
    return host->loaded == world.versions && count_hosts_on(version) == moved - 1;
}

static bool held_hosts_refuse_a_pinned_version_that_crashes_and_still_go_on_in_batches(void)
{
    const struct version *version = leave_host_ahead()->loaded;
    size_t moved = count_hosts_on(version);

    world.versions[0].effect = EFFECT_CRASHES;
    world.dependency_ms = world.now_ms + SECONDS(one_in(2) ? 15 : 200);
    run_for(SECONDS(300));
    return count_hosts_on(version) == moved &&
           run_to_end(start_batches(EFFECT_NONE)) == DEPLOY_DONE;
}

/* Leaves some hosts held at a new version, and marks them in `out`. Returns that version. */
static struct version *hold_hosts(bool out[static HOSTS_MAX])
{
    struct version *version = &world.versions[leave_host_ahead()->loaded - world.versions];

    for (size_t i = 0; i < world.host_count; i++) {
        out[i] = world.hosts[i].agent.host.is_held && world.hosts[i].loaded == version;
    }
    return version;
}

static bool all_serve(const bool *hosts, const struct version *version)
{
    for (size_t i = 0; i < world.host_count; i++) {
        const struct host *host = &world.hosts[i];
        if (hosts[i] && (host->loaded != version || host->agent.health.verdict != VERDICT_HEALTHY ||
                         host->agent.report.is_refused)) {
            return false;
        }
    }
    return true;
}

/* The dependency that all hosts share is down for a while. Returns once the last tries of the hosts are over. */
static void fail_dependency(uint64_t ms)
{
    world.dependency_ms = world.now_ms + ms;
    run_for(ms + 2 * world.restart_ms + SECONDS(40));
}

static bool an_outage_leaves_no_held_host_on_a_retired_version(void)
{
    bool held[HOSTS_MAX] = {false};
    const struct version *version = hold_hosts(held);
    static const enum effect retirements[] = {EFFECT_SICKENS, EFFECT_FAILS_RELOAD,
                                              EFFECT_FAILS_CHECK};

    world.versions[0].effect = retirements[dice(0, 2)];
    world.recovery_ms = 0;
    fail_dependency(SECONDS(one_in(2) ? 10 : 900));
    bool holds = all_serve(held, version);
    world.versions[0].effect = EFFECT_NONE;
    return holds;
}

static bool a_version_that_fails_late_is_left_also_in_or_after_an_outage(void)
{
    bool held[HOSTS_MAX] = {false};
    struct version *version = hold_hosts(held);
    uint64_t outage_ms = 2 * world.restart_ms + SECONDS(dice(30, 600));

    version->effect = EFFECT_SICKENS;
    version->delay_ms = 0;
    if (one_in(2)) {
        /* The first tries fail on both versions. */
        fail_dependency(outage_ms);
    } else if (one_in(2)) {
        world.versions[0].effect = EFFECT_SICKENS;
        version->effect = EFFECT_NONE;
        fail_dependency(outage_ms);
        world.versions[0].effect = EFFECT_NONE;
        version->effect = EFFECT_SICKENS;
    }
    run_for(PAUSE_MS_MAX + 2 * world.restart_ms + SECONDS(30));
    return all_serve(held, world.versions);
}

static bool a_held_host_outlasts_a_stop_and_a_slow_boot_but_a_new_one_is_pinned(void)
{
    struct host *host = leave_host_ahead();
    const struct version *version = host->loaded;

    host->is_stopped = true;
    run_for(SECONDS(20));
    host->is_stopped = false;
    host_stop(host, /* is_clean */ one_in(2), world.now_ms + dice(TICK_MS, SECONDS(20)));
    host->sick_until_ms = host->wake_ms + SECONDS(9);
    run_for(SECONDS(60));
    /* Without a new start of the unit, only the agent's own start tells that the service may still need time. */
    host_stop(host, /* is_clean */ true, world.now_ms);
    run_for(TICK_MS);
    host->started_ms = host->ready_ms = 0;
    host->sick_until_ms = world.now_ms + SECONDS(9);
    const struct host *new = host_add(0);
    run_for(SECONDS(90));
    return host->loaded == version && version != world.versions && new->loaded == world.versions;
}

static bool a_failed_first_batch_rolls_back_unless_a_host_is_ahead(void)
{
    bool holds = run_to_end(start_batches(EFFECT_SICKENS)) == DEPLOY_REFUSED &&
                 ensemble_pinned_zxid(world.hosts) == 0 &&
                 ensemble_files(0)->versions[0] == world.versions;
    run_for(SECONDS(60));
    const struct version *version = leave_host_ahead()->loaded;
    size_t moved = count_hosts_on(version);

    holds = holds && run_to_end(start_batches(EFFECT_FAILS_CHECK)) == DEPLOY_REFUSED;
    run_for(SECONDS(60));
    return holds && ensemble_pinned_zxid(world.hosts) != 0 && count_hosts_on(version) == moved;
}

static bool bakes_follow_stages_and_no_tolerance_hurries_a_batch(void)
{
    const struct deploy_policy policy = {.batch.value = world.batch,
                                         .share_count = 1,
                                         .shares = {{true, SHARE_WHOLE / 2}},
                                         .tolerance = {true, SHARE_WHOLE},
                                         .bake_ms = SECONDS(10)};
    struct job *job = start(policy, EFFECT_NONE);

    return run_to_end(job) == DEPLOY_DONE && job->stages_passed == 2 &&
           count_hosts_on(job->versions[0]) == world.host_count;
}

static bool a_batch_waits_for_a_tolerated_host_in_its_splay(void)
{
    const struct deploy_policy policy = {.batch.value = world.batch,
                                         .tolerance = {true, SHARE_WHOLE}};

    for (size_t i = 0; i < world.host_count; i++) {
        world.hosts[i].agent.schedule.delay_ms = dice(0, SECONDS(60));
    }
    struct job *job = start(policy, EFFECT_NONE);
    return run_to_end(job) == DEPLOY_DONE && count_hosts_on(job->versions[0]) == world.host_count;
}

static bool a_host_that_boots_into_its_batch_tries_a_bad_version_once(void)
{
    /* The bake keeps the pin until a host of the last batch has booted. */
    const struct deploy_policy policy = {
        .batch.value = world.batch, .bake_ms = SECONDS(5), .tolerance = {true, SHARE_WHOLE}};
    const struct version version = {.effect = EFFECT_SICKENS, .first_victim = world.host_count - 1};
    struct host *host = &world.hosts[version.first_victim];
    struct job *job = job_start(policy, NULL, version, ALL_PATHS);

    world.recovery_ms = one_in(2) ? 0 : world.restart_ms + SECONDS(15);
    while (host->fetched != job->versions[0] && job->state <= JOB_RUNNING) {
        run_for(TICK_MS);
    }
    host_stop(host, /* is_clean */ true, world.now_ms);
    (void)run_to_end(job);
    run_for(SECONDS(200));
    return host->reloads == 2 && host->loaded == world.versions;
}

static struct job *start_pause(struct deploy_policy policy)
{
    struct job *job = start(policy, EFFECT_NONE);

    while (!machine_is_resting(&job->machine) && job->state <= JOB_RUNNING) {
        run_for(TICK_MS);
    }
    return job;
}

static bool a_host_that_fails_at_the_end_of_a_pause_keeps_the_next_batch_back(void)
{
    struct job *job =
        start_pause((struct deploy_policy){.batch.value = world.batch, .pause_ms = SECONDS(30)});
    struct host *host = world.hosts;

    while (host->loaded != job->versions[0] && host + 1 < world.hosts + world.host_count) {
        host++;
    }
    run_for(machine_left_ms(&job->machine) - SECONDS(2));
    if (one_in(2)) {
        host_stop(host, /* is_clean */ false, world.now_ms + SECONDS(60));
    } else {
        host->sick_until_ms = world.now_ms + SECONDS(60);
    }
    return run_to_end(job) > DEPLOY_PARTIAL && job->machine.fleet.batches.number == 1;
}

static bool a_bake_counts_towards_a_pause_and_neither_counts_against_the_limit(void)
{
    const struct deploy_policy policy = {.batch.value = world.batch,
                                         .share_count = 1,
                                         .shares = {{false, 1}},
                                         .bake_ms = SECONDS(one_in(2) ? 70 : 100),
                                         .pause_ms = SECONDS(80),
                                         .has_limit = true,
                                         .wait_ms = world.restart_ms + SECONDS(15)};
    struct job *job = start_pause(policy);

    run_for(MAX(policy.bake_ms, policy.pause_ms) - SECONDS(1));
    bool holds = job->machine.stage == 1;
    run_for(SECONDS(15));
    return holds && job->machine.stage == 2 && run_to_end(job) == DEPLOY_DONE;
}

/* Returns true if the deploy's next batch begins only a pause after the last host has loaded another version. */
static bool next_batch_waits(const struct job *job, uint32_t number, const struct version *version)
{
    size_t count = count_hosts_on(version);
    uint64_t changed_ms = world.now_ms;

    while (job->machine.fleet.batches.number < number && job->state <= JOB_RUNNING) {
        if (count_hosts_on(version) != count) {
            count = count_hosts_on(version);
            changed_ms = world.now_ms;
        }
        run_for(TICK_MS);
    }
    return job->state > JOB_RUNNING || world.now_ms + TICK_MS >= changed_ms + job->policy.pause_ms;
}

static bool a_host_that_comes_late_starts_the_pause_again(void)
{
    for (size_t i = 0; i < world.host_count; i += 2) {
        host_stop(&world.hosts[i], /* is_clean */ true, world.now_ms + SECONDS(50));
    }
    run_for(SECONDS(1));
    const struct job *job =
        start_pause((struct deploy_policy){.batch.value = world.batch, .pause_ms = SECONDS(90)});
    return next_batch_waits(job, 2, job->versions[0]);
}

static bool a_pause_follows_a_dead_deploy_that_had_no_batches(void)
{
    struct job *dead = start_pause((struct deploy_policy){.bake_ms = SECONDS(60)});

    job_kill(dead);
    const struct job *job = start(
        (struct deploy_policy){.batch.value = world.batch, .pause_ms = SECONDS(90)}, EFFECT_NONE);
    return next_batch_waits(job, 1, dead->versions[0]);
}

static const struct scenario scenarios[] = {
    SCENARIO(the_next_deploy_inherits_the_batch_and_restarts_each_host_once),
    SCENARIO(an_abort_goes_back_in_batches_even_after_a_killed_one),
    SCENARIO(an_abort_stops_at_the_first_batch_that_it_breaks),
    SCENARIO(only_an_unhealthy_host_leaves_its_version),
    SCENARIO(held_hosts_refuse_a_pinned_version_that_crashes_and_still_go_on_in_batches),
    SCENARIO(an_outage_leaves_no_held_host_on_a_retired_version),
    SCENARIO(a_version_that_fails_late_is_left_also_in_or_after_an_outage),
    SCENARIO(a_held_host_outlasts_a_stop_and_a_slow_boot_but_a_new_one_is_pinned),
    SCENARIO(a_failed_first_batch_rolls_back_unless_a_host_is_ahead),
    SCENARIO(bakes_follow_stages_and_no_tolerance_hurries_a_batch),
    SCENARIO(a_batch_waits_for_a_tolerated_host_in_its_splay),
    SCENARIO(a_host_that_boots_into_its_batch_tries_a_bad_version_once),
    SCENARIO(a_host_that_fails_at_the_end_of_a_pause_keeps_the_next_batch_back),
    SCENARIO(a_bake_counts_towards_a_pause_and_neither_counts_against_the_limit),
    SCENARIO(a_host_that_comes_late_starts_the_pause_again),
    SCENARIO(a_pause_follows_a_dead_deploy_that_had_no_batches),
};

void batches_run_scenario(uint64_t number, size_t host_count)
{
    const struct scenario *scenario = &scenarios[number % (sizeof scenarios / sizeof scenarios[0])];

    world_open(MAX(host_count, HOSTS_MIN), /* path_count */ 1);
    world.restart_ms = SECONDS(one_in(3) ? 40 : 8);
    expect(scenario->holds(), scenario->name);
}
