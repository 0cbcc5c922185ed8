/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/nodes/name_cache. The fixture's kernel never finishes the invalidation of a name. The borrower is a
 * child that spins, so the mount takes it for starved until it has looked twice.
 */
#include "fs/mount/nodes/name_cache.h"

#include <poll.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "fs/mount/nodes/names.h"
#include "tests/lib/mount_fixture.h"

static pid_t child;

static int setup(void **state)
{
    int result = mount_setup_tree(state);
    child = fork();
    assert_true(child >= 0);
    while (child == 0) {
        (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    }
    mount->name_cache->is_on = true;
    mount->fuse_minor = 38;
    inode_add_lookup(file, FILE_NODEID);
    names_learn(mount, root, "f", 1, FILE_INO);
    return result;
}

static int teardown(void **state)
{
    assert_int_equal(kill(child, SIGKILL), 0);
    assert_int_equal(waitpid(child, NULL, 0), child);
    return mount_teardown(state);
}

FIXTURE(void, setup, teardown);

static bool lends(void)
{
    const struct name_offer offer = {.dir = root,
                                     .name = "f",
                                     .node = file,
                                     .nodeid = FILE_NODEID,
                                     .tid = child,
                                     .may_lend = true};
    return name_cache_lend(mount, &offer) > 0.0;
}

TEST_F(nothing_is_lent_that_is_linked_unpromised_or_newly_changed)
{
    file->attr.links = 2;
    assert_false(lends());
    file->attr.links = 0;
    root->promised = false;
    assert_false(lends());
    root->promised = true;
    mount->name_cache->quiet_ms = 3000;
    assert_true(lends());
    name_cache_note_change(mount, root);
    assert_false(lends());
}

TEST_F(a_gate_that_closes_again_during_a_wait_stays_closed)
{
    assert_true(lends());
    name_cache_note_change(mount, file);
    assert_int_equal(env.attr_drops, 1);
    uint64_t closings = mount->name_cache->closings;
    name_cache_note_change(mount, file);
    name_cache_open_gate(mount, root, closings);
    assert_int_equal(name_cache_gate(mount, root), GATE_AWAITS_INODES);
    name_cache_open_gate(mount, root, mount->name_cache->closings);
    assert_int_equal(name_cache_gate(mount, root), GATE_OPEN);
}

TEST_F(nothing_is_lent_to_a_thread_of_low_priority)
{
    assert_int_equal(setpriority(PRIO_PROCESS, (id_t)child, 19), 0);
    assert_false(lends());
}

TEST_F(a_drain_lends_nothing_and_ends_when_the_loans_have_run_out)
{
    assert_true(lends());
    name_cache_note_request(mount, child);
    uint64_t ran_ms = clock_monotonic_ms();
    assert_false(name_cache_drain(mount));
    assert_false(lends());
    RUN_UNTIL(name_cache_drain(mount));
    assert_true(clock_monotonic_ms() - ran_ms >= 1000);
}

TEST_F(the_loan_of_a_starved_thread_is_not_dropped_and_runs_out_a_second_after_the_thread_has_run)
{
    assert_true(lends());
    name_cache_recall(mount, FILE_INO, RECALL_KEEPING);
    /* duration: longer than the loan. The loop must not run, or it would look at the child. */
    (void)poll(NULL, 0, 1100);
    name_cache_progress(mount);
    assert_int_equal(fixture_invalidations(ROOT_NODEID, "f"), 0);
    name_cache_progress(mount);
    assert_int_equal(name_cache_gate(mount, root), GATE_AWAITS_NAMES);
    uint64_t ran_ms = clock_monotonic_ms();
    RUN_UNTIL(name_cache_gate(mount, root) == GATE_OPEN);
    assert_true(clock_monotonic_ms() - ran_ms >= 1000);
}

TEST_F(a_loan_follows_a_rename_by_this_host)
{
    assert_true(lends());
    name_cache_note_request(mount, child);
    name_cache_note_rename(mount, (const struct inode *[]){root, dir}, (const char *[]){"f", "g"},
                           false /* exchanges */);
    assert_int_equal(name_cache_gate(mount, root), GATE_AWAITS_NAMES);
    name_cache_note_event(mount, EVENT(REMOVED, .ino = FILE_INO));
    assert_int_equal(fixture_invalidations(DIR_NODEID, "g"), 1);
    assert_int_equal(name_cache_gate(mount, dir), GATE_AWAITS_NAMES);
}

TEST_F(a_removal_by_this_host_closes_the_gate_until_its_thread_comes_back)
{
    assert_true(lends());
    name_cache_note_removal(mount, root, "f");
    assert_int_equal(name_cache_try_gate(mount, root, getpid()), GATE_AWAITS_NAMES);
    name_cache_note_reply(mount, root, child);
    assert_int_equal(name_cache_try_gate(mount, root, child), GATE_OPEN);
}
