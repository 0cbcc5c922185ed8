/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/nodes/name_cache. The fixture's kernel finishes the invalidation of a name only on request. The borrower is a
 * child that spins, so the mount takes it for starved until it has looked twice.
 */
#include "fs/mount/nodes/name_cache.h"

#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "fs/mount/nodes/names.h"
#include "fs/mount/nodes/removed.h"
#include "tests/lib/mount_fixture.h"

static pid_t child;

static void ignore(struct mount *ignored)
{
    (void)ignored;
}

static const char *pending; /* the name that an injection will change */

static bool is_pending(const struct mount *ignored, uint64_t parent, const char *name)
{
    (void)ignored, (void)parent;
    return strcmp(name, pending) == 0;
}

static int setup(void **state)
{
    int result = mount_setup_tree(state);
    child = fork();
    assert_true(child >= 0);
    while (child == 0) {
        (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    }
    mount->name_cache->is_on = true;
    mount->name_cache->recalled = ignore;
    mount->name_cache->is_pending = is_pending;
    pending = "";
    mount->fuse_minor = 38;
    mount->can_expire = true;
    mount->invalidates_thoroughly = true;
    inode_set_name(file, root->ino, "f", 1);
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

static void finish_invalidations(void)
{
    env.names_done = env.pushed_count;
    name_cache_progress(mount);
}

/* Counts the invalidations that drop a dentry. */
static size_t drops(void)
{
    size_t count = 0;
    for (size_t i = 0; i < env.pushed_count; i++) {
        count += env.pushed[i].name[0] != '\0' && !env.pushed[i].attr_only ? 1 : 0;
    }
    return count;
}

/* Lends the file to the starved child, and lets another host rename it to "g" in `dir`. */
static void lend_and_move(void)
{
    assert_true(lends());
    name_cache_note_event(mount, EVENT(RENAMED, .ino = FILE_INO, .to_parent = DIR_INO));
    inode_set_name(file, DIR_INO, "g", 1);
    pending = "f";
    assert_true(name_cache_delays_injection(mount));
    finish_invalidations();
    assert_int_equal(name_cache_gate(mount, root), GATE_AWAITS_NAMES);
    assert_int_equal(name_cache_gate(mount, dir), GATE_AWAITS_NAMES);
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
    assert_int_equal(drops(), 0);
    name_cache_progress(mount);
    assert_int_equal(name_cache_gate(mount, root), GATE_AWAITS_NAMES);
    uint64_t ran_ms = clock_monotonic_ms();
    RUN_UNTIL(name_cache_gate(mount, root) == GATE_OPEN);
    assert_true(clock_monotonic_ms() - ran_ms >= 1000);
}

TEST_F(a_correct_name_waits_for_no_starved_thread_and_is_recalled_again_at_its_next_change)
{
    assert_true(lends());
    name_cache_recall(mount, FILE_INO, RECALL_KEEPING);
    assert_int_equal(name_cache_gate(mount, root), GATE_AWAITS_NAMES);
    finish_invalidations();
    assert_int_equal(name_cache_gate(mount, root), GATE_AWAITS_INODES);
    assert_int_equal(drops(), 0);
    name_cache_note_event(mount, EVENT(REMOVED, .ino = FILE_INO));
    assert_int_equal(drops(), 1);
    assert_int_equal(name_cache_gate(mount, root), GATE_AWAITS_NAMES);
}

TEST_F(the_name_of_a_starved_thread_expires_again_when_the_thread_has_run)
{
    lend_and_move();
    name_cache_note_request(mount, child);
    name_cache_progress(mount);
    assert_int_equal(fixture_invalidations(ROOT_NODEID, "f"), 2);
    assert_int_equal(name_cache_gate(mount, root), GATE_AWAITS_NAMES);
    finish_invalidations();
    assert_int_equal(name_cache_gate(mount, root), GATE_OPEN);
}

TEST_F(the_loan_of_a_starved_thread_follows_an_injected_rename)
{
    lend_and_move();
    assert_false(name_cache_delays_injection(mount));
    name_cache_note_injected_move(mount, FILE_INO, root->ino, "f", DIR_INO, "g");
    assert_int_equal(name_cache_try_gate(mount, root, getpid()), GATE_AWAITS_NAMES);
    assert_int_equal(name_cache_gate(mount, dir), GATE_AWAITS_NAMES);
    finish_invalidations();
    assert_int_equal(name_cache_try_gate(mount, root, getpid()), GATE_OPEN);
    assert_int_equal(name_cache_gate(mount, dir), GATE_AWAITS_INODES);
    name_cache_note_event(mount, EVENT(RENAMED, .ino = FILE_INO, .to_parent = DIR_INO));
    assert_int_equal(fixture_invalidations(DIR_NODEID, "g"), 2);
}

TEST_F(a_name_that_has_come_back_waits_for_its_injections)
{
    lend_and_move();
    name_cache_note_event(mount, EVENT(RENAMED, .ino = FILE_INO, .to_parent = root->ino));
    inode_set_name(file, root->ino, "f", 1);
    finish_invalidations();
    assert_int_equal(name_cache_gate(mount, root), GATE_AWAITS_NAMES);
    pending = "";
    name_cache_progress(mount);
    assert_int_equal(name_cache_gate(mount, root), GATE_AWAITS_INODES);
    assert_int_equal(name_cache_gate(mount, dir), GATE_OPEN);
}

TEST_F(a_name_that_is_removed_during_its_recall_is_dropped)
{
    lend_and_move();
    name_cache_note_event(mount, EVENT(REMOVED, .ino = FILE_INO));
    name_cache_progress(mount);
    assert_int_equal(drops(), 1);
    finish_invalidations();
    assert_int_equal(name_cache_gate(mount, root), GATE_OPEN);
}

TEST_F(after_a_gap_only_a_fresh_answer_confirms_the_name_of_a_starved_thread)
{
    uint64_t old = 0;
    uint64_t fresh = 0;
    assert_true(lends());
    name_cache_note_gap(mount, root);
    finish_invalidations();
    assert_string_equal(name_cache_ask(mount, root, &old), "f");
    assert_null(name_cache_ask(mount, root, &fresh));
    name_cache_note_gap(mount, file);
    assert_string_equal(name_cache_ask(mount, root, &fresh), "f");
    name_cache_answer(mount, old, file);
    name_cache_answer(mount, fresh, dir);
    assert_int_equal(name_cache_gate(mount, root), GATE_AWAITS_NAMES);
    name_cache_answer(mount, fresh, file);
    assert_int_equal(name_cache_gate(mount, root), GATE_AWAITS_INODES);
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
    name_cache_note_reply(mount, root->ino, child);
    assert_int_equal(name_cache_try_gate(mount, root, child), GATE_OPEN);
}

static bool lends_missing(const char *name)
{
    const struct name_offer offer = {.dir = root, .name = name, .tid = child, .may_lend = true};
    names_learn(mount, root, name, strlen(name), NAMES_NO_NODE);
    return name_cache_lend(mount, &offer) > 0.0;
}

TEST_F(one_invalidation_ends_the_loan_of_a_missing_name_although_its_thread_is_starved)
{
    assert_true(lends_missing("new"));
    name_cache_recall_missing(mount, root->ino, "other", 5);
    name_cache_recall_missing(mount, DIR_INO, "new", 3);
    assert_int_equal(name_cache_gate(mount, root), GATE_OPEN);
    name_cache_recall_missing(mount, root->ino, "new", 3);
    assert_int_equal(name_cache_gate(mount, root), GATE_AWAITS_NAMES);
    assert_true(name_cache_delays_injection(mount));
    finish_invalidations();
    assert_int_equal(name_cache_gate(mount, root), GATE_OPEN);
    assert_int_equal(drops(), 0);
}

TEST_F(a_gap_recalls_a_missing_name_and_a_kernel_that_cannot_expire_gets_none)
{
    mount->can_expire = false;
    assert_false(lends_missing("new"));
    mount->can_expire = true;
    assert_true(lends_missing("new"));
    name_cache_note_gap(mount, root);
    assert_int_equal(name_cache_gate(mount, root), GATE_AWAITS_NAMES);
}

TEST_F(a_kernel_that_is_not_thorough_gets_only_names_that_exist)
{
    mount->invalidates_thoroughly = false;
    assert_false(lends_missing("new"));
    assert_true(lends());
}

TEST_F(a_drop_that_may_have_missed_a_running_lookup_is_repeated_when_the_thread_has_run)
{
    mount->invalidates_thoroughly = false;
    assert_true(lends());
    name_cache_note_event(mount, EVENT(REMOVED, .ino = FILE_INO));
    finish_invalidations();
    assert_int_equal(name_cache_gate(mount, root), GATE_AWAITS_NAMES);
    assert_int_equal(fixture_invalidations(FUSE_ROOT_ID, "f"), 1);
    name_cache_note_request(mount, child);
    assert_int_equal(fixture_invalidations(FUSE_ROOT_ID, "f"), 2);
    finish_invalidations();
    assert_int_equal(name_cache_gate(mount, root), GATE_OPEN);
}

TEST_F(a_drop_that_has_found_its_dentry_waits_for_no_thread)
{
    mount->invalidates_thoroughly = false;
    assert_true(lends());
    name_cache_note_event(mount, EVENT(REMOVED, .ino = FILE_INO));
    env.name_found = env.pushed_count;
    finish_invalidations();
    assert_int_equal(name_cache_gate(mount, root), GATE_OPEN);
}

TEST_F(an_invalidation_that_is_not_thorough_waits_for_the_thread_of_a_rename)
{
    mount->invalidates_thoroughly = false;
    assert_true(lends());
    name_cache_note_request(mount, child);
    name_cache_note_rename(mount, (const struct inode *[]){root, dir}, (const char *[]){"f", "g"},
                           false /* exchanges */);
    name_cache_note_reply(mount, DIR_INO, child);
    name_cache_note_event(mount, EVENT(REMOVED, .ino = FILE_INO));
    assert_int_equal(fixture_invalidations(DIR_NODEID, "g"), 0);
    assert_int_equal(name_cache_try_gate(mount, dir, child), GATE_AWAITS_NAMES);
    name_cache_progress(mount);
    assert_int_equal(fixture_invalidations(DIR_NODEID, "g"), 1);
}

TEST_F(the_reply_to_an_injected_rename_ends_the_wait_of_a_drop)
{
    pid_t worker = fork();
    assert_true(worker >= 0);
    if (worker == 0) {
        _exit(0);
    }
    assert_int_equal(waitpid(worker, NULL, 0), worker);
    mount->invalidates_thoroughly = false;
    lend_and_move();
    name_cache_note_injected_move(mount, FILE_INO, root->ino, "f", DIR_INO, "g");
    name_cache_note_event(mount, EVENT(REMOVED, .ino = FILE_INO));
    finish_invalidations();
    assert_int_equal(drops(), 0);
    name_cache_note_reply(mount, DIR_INO, worker);
    name_cache_progress(mount);
    assert_int_equal(drops(), 1);
}

TEST_F(only_the_recall_drops_the_borrowed_name_of_a_removed_file)
{
    mount->invalidates_thoroughly = false;
    assert_true(lends());
    removed_note(mount, file);
    name_cache_note_gap(mount, file);
    assert_int_equal(drops(), 1);
    env.name_found = env.pushed_count;
    finish_invalidations();
    assert_int_equal(name_cache_gate(mount, root), GATE_OPEN);
}

TEST_F(the_name_of_a_removed_file_is_dropped_also_if_its_borrower_has_run_unnoticed)
{
    assert_true(lends());
    assert_int_equal(kill(child, SIGSTOP), 0);
    assert_int_equal(waitpid(child, NULL, WUNTRACED), child);
    removed_note(mount, file);
    assert_int_equal(drops(), 1);
}

TEST_F(only_a_thorough_invalidation_proves_that_a_removal_has_left_its_directory)
{
    mount->invalidates_thoroughly = false;
    assert_true(lends());
    name_cache_note_removal(mount, root, "f");
    assert_int_equal(name_cache_try_gate(mount, root, getpid()), GATE_AWAITS_NAMES);
    finish_invalidations();
    assert_int_equal(name_cache_try_gate(mount, root, getpid()), GATE_AWAITS_NAMES);
    mount->invalidates_thoroughly = true;
    assert_int_equal(name_cache_try_gate(mount, root, getpid()), GATE_AWAITS_NAMES);
    finish_invalidations();
    assert_int_equal(name_cache_try_gate(mount, root, getpid()), GATE_OPEN);
}

TEST_F(missing_names_have_a_limit_that_leaves_room_for_the_others)
{
    size_t lent = 0;
    for (unsigned i = 0; i < 70000; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "%u", i);
        lent += lends_missing(name) ? 1 : 0;
        name_cache_note_request(mount, child);
    }
    assert_int_equal(lent, 8192);
    assert_true(lends_missing("0"));
    assert_true(lends());
}
