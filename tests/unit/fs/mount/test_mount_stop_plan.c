/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/jobs/stop_plan: when a job gets which signal.
 */
#include "fs/mount/jobs/stop_plan.h"

#include "tests/lib/test.h"

/* The last confirmed ping was at 100 s. */
#define TIMEOUT_MS  64000u
#define LEASE_MS    148000u
#define KILL_MS     156000u
#define WATCHDOG_MS 160000u

static struct stop_plan plan;
static struct stop_facts facts;

static void begin(bool is_strict)
{
    plan = (struct stop_plan){0};
    facts = (struct stop_facts){.lease_until_ms = LEASE_MS,
                                .timeout_ms = TIMEOUT_MS,
                                .is_strict = is_strict,
                                .pause = PAUSE_REFUSED};
}

static enum stop_action step_at(uint64_t now_ms)
{
    facts.now_ms = now_ms;
    return stop_plan_step(&plan, &facts);
}

static void begin_pause(void)
{
    begin(true);
    facts.pause = PAUSE_PENDING;
    assert_int_equal(step_at(LEASE_MS), STOP_PAUSE);
}

static void complete_pause(void)
{
    begin_pause();
    facts.pause = PAUSE_HOLDS;
    assert_int_equal(step_at(LEASE_MS + 1), STOP_WAIT);
}

TEST(a_paused_job_waits_without_a_limit_and_goes_on_with_its_lease)
{
    complete_pause();
    assert_int_equal(step_at(10 * KILL_MS), STOP_WAIT);
    assert_int_equal(stop_plan_next_ms(&plan, &facts), STOP_NEVER);
    assert_int_equal(stop_plan_watchdog_ms(&plan, &facts), STOP_NEVER);
    facts.lease_until_ms = 11 * KILL_MS;
    assert_int_equal(step_at(10 * KILL_MS), STOP_RESUME);
    assert_int_not_equal(stop_plan_watchdog_ms(&plan, &facts), STOP_NEVER);
}

TEST(a_pause_that_is_incomplete_at_seven_eighths_kills)
{
    begin_pause();
    assert_int_equal(stop_plan_watchdog_ms(&plan, &facts), WATCHDOG_MS);
    assert_int_equal(stop_plan_next_ms(&plan, &facts), KILL_MS);
    assert_int_equal(step_at(KILL_MS - 1), STOP_WAIT);
    assert_int_equal(step_at(KILL_MS), STOP_SEND_KILL);
}

TEST(a_paused_job_ends_without_sigterm)
{
    complete_pause();
    facts.is_unmounting = true;
    assert_int_equal(step_at(LEASE_MS + 2), STOP_SEND_KILL);
    complete_pause();
    facts.lease_until_ms = STOP_LEASE_GONE_MS;
    assert_int_equal(step_at(LEASE_MS + 2), STOP_SEND_KILL);
    assert_int_equal(plan.reason, STOP_FOR_SESSION);
    begin_pause();
    facts.pause = PAUSE_SIGNALLED;
    assert_int_equal(step_at(LEASE_MS + 2), STOP_SEND_KILL);
    assert_int_equal(plan.reason, STOP_FOR_SIGNAL);
}

TEST(a_job_that_cannot_be_paused_gets_sigterm_at_the_end_of_the_lease_and_sigkill_at_seven_eighths)
{
    begin(true);
    assert_int_equal(step_at(LEASE_MS - 1), STOP_WAIT);
    assert_int_equal(stop_plan_next_ms(&plan, &facts), LEASE_MS);
    assert_int_equal(step_at(LEASE_MS), STOP_SEND_TERM);
    assert_int_equal(stop_plan_next_ms(&plan, &facts), KILL_MS);
    assert_int_equal(step_at(KILL_MS - 1), STOP_WAIT);
    assert_int_equal(step_at(KILL_MS), STOP_SEND_KILL);
    assert_int_equal(step_at(KILL_MS + 1), STOP_WAIT);
}

TEST(a_job_keeps_the_reason_of_its_first_signal)
{
    begin(true);
    facts.is_unmounting = true;
    assert_int_equal(step_at(LEASE_MS - 1), STOP_SEND_TERM);
    assert_int_equal(step_at(KILL_MS), STOP_SEND_KILL);
    assert_int_equal(plan.reason, STOP_FOR_UNMOUNT);
    begin(true);
    assert_int_equal(step_at(LEASE_MS), STOP_SEND_TERM);
    assert_int_equal(plan.reason, STOP_FOR_LEASE);
    begin(true);
    facts.lease_until_ms = STOP_LEASE_GONE_MS;
    assert_int_equal(step_at(LEASE_MS), STOP_SEND_KILL);
    assert_int_equal(plan.reason, STOP_FOR_SESSION);
}

TEST(a_job_that_the_watchdog_has_hit_is_killed_although_its_lease_lasts)
{
    begin(true);
    facts.has_missed_watchdog = true;
    assert_int_equal(step_at(LEASE_MS - 1), STOP_SEND_KILL);
    assert_int_equal(plan.reason, STOP_FOR_WATCHDOG);
}

TEST(a_job_that_the_watchdog_has_ended_while_it_was_being_paused_gets_its_reason)
{
    begin(true);
    facts.pause = PAUSE_PENDING;
    assert_int_equal(step_at(LEASE_MS), STOP_PAUSE);
    facts.has_missed_watchdog = facts.has_ended = true;
    assert_int_equal(step_at(LEASE_MS + 1), STOP_SEND_KILL);
    assert_int_equal(plan.reason, STOP_FOR_WATCHDOG);
    assert_int_equal(step_at(LEASE_MS + 2), STOP_FINISH);
}

TEST(neither_a_lease_that_returns_nor_a_lost_lock_saves_a_job)
{
    begin(true);
    assert_int_equal(step_at(LEASE_MS), STOP_SEND_TERM);
    facts.lease_until_ms = 2 * LEASE_MS;
    facts.is_strict = false;
    assert_int_equal(step_at(KILL_MS - 1), STOP_WAIT);
    assert_int_equal(step_at(KILL_MS), STOP_SEND_KILL);
}

TEST(a_late_step_or_a_lost_session_kills_at_once)
{
    begin(true);
    assert_int_equal(step_at(KILL_MS), STOP_SEND_KILL);
    begin(true);
    facts.lease_until_ms = 0;
    assert_int_equal(step_at(100000), STOP_SEND_KILL);
}

TEST(a_killed_job_keeps_its_locks_until_it_has_ended)
{
    begin(true);
    assert_int_equal(step_at(KILL_MS), STOP_SEND_KILL);
    assert_int_equal(step_at(10 * KILL_MS), STOP_WAIT);
    assert_int_equal(stop_plan_next_ms(&plan, &facts), STOP_NEVER);
    facts.has_ended = true;
    assert_int_equal(step_at(10 * KILL_MS), STOP_FINISH);
}

TEST(an_unmount_gives_a_job_20_s_and_does_not_wait_for_it_forever)
{
    begin(true);
    facts.is_unmounting = true;
    assert_int_equal(step_at(100000), STOP_SEND_TERM);
    assert_int_equal(step_at(119999), STOP_WAIT);
    assert_int_equal(step_at(120000), STOP_SEND_KILL);
    assert_int_equal(step_at(120000 + STOP_KILLED_MS - 1), STOP_WAIT);
    assert_int_equal(step_at(120000 + STOP_KILLED_MS), STOP_GIVE_UP);
}

TEST(the_end_of_the_lease_shortens_the_time_of_an_unmount)
{
    begin(true);
    facts.is_unmounting = true;
    assert_int_equal(step_at(LEASE_MS - 1000), STOP_SEND_TERM);
    assert_int_equal(stop_plan_next_ms(&plan, &facts), LEASE_MS);
    assert_int_equal(step_at(LEASE_MS), STOP_WAIT);
    assert_int_equal(step_at(KILL_MS), STOP_SEND_KILL);
}

TEST(the_death_of_the_serving_process_kills_at_once)
{
    begin(true);
    facts.has_lost_server = true;
    assert_int_equal(step_at(100000), STOP_SEND_KILL);
    begin(true);
    assert_int_equal(step_at(LEASE_MS), STOP_SEND_TERM);
    facts.has_lost_server = true;
    assert_int_equal(step_at(LEASE_MS), STOP_SEND_KILL);
}

TEST(the_watchdog_fires_between_sigkill_and_the_end_of_the_session)
{
    begin(true);
    assert_int_equal(stop_plan_watchdog_ms(&plan, &facts), WATCHDOG_MS);
    assert_int_equal(step_at(LEASE_MS), STOP_SEND_TERM);
    assert_int_equal(stop_plan_watchdog_ms(&plan, &facts), WATCHDOG_MS);
    assert_int_equal(step_at(KILL_MS), STOP_SEND_KILL);
    assert_int_equal(stop_plan_watchdog_ms(&plan, &facts), STOP_NEVER);
}

TEST(for_a_lock_that_makes_no_job_only_a_shutdown_signals_and_nothing_kills)
{
    begin(false);
    facts.is_unmounting = true;
    facts.has_lost_server = true;
    assert_int_equal(step_at(KILL_MS), STOP_WAIT);
    assert_int_equal(stop_plan_next_ms(&plan, &facts), STOP_NEVER);
    facts.is_shutdown = true;
    assert_int_equal(step_at(KILL_MS), STOP_SEND_TERM);
    assert_int_equal(stop_plan_watchdog_ms(&plan, &facts), STOP_NEVER);
    assert_int_equal(step_at(KILL_MS + STOP_GRACE_MS - 1), STOP_WAIT);
    assert_int_equal(step_at(KILL_MS + STOP_GRACE_MS), STOP_GIVE_UP);
}
