/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/locks/lifetime and lease: a node is removed when its owner ends, and leaves nothing behind. The
 * processes are real; the test plays the replica.
 */
#include "fs/mount/locks/lifetime.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fs/mount/changes/changes.h"
#include "fs/mount/locks/lease.h"
#include "fs/mount/locks/watched.h"
#include "tests/lib/locks.h"

#define SESSION 77u

static pid_t child;

static int setup(void **state)
{
    (void)mount_setup_tree(state);
    env.status.lease_valid = true;
    dir->attr.lifetime = WIRE__LIFETIME__LIFETIME_PROCESS;
    child = fork();
    while (child == 0) {
        (void)pause();
    }
    assert_true(child > 0);
    return 0;
}

static void child_end(void)
{
    if (child != 0) {
        assert_int_equal(kill(child, SIGKILL), 0);
        assert_int_equal(waitpid(child, NULL, 0), child);
        child = 0;
    }
}

static int teardown(void **state)
{
    child_end();
    return mount_teardown(state);
}

FIXTURE(void, setup, teardown);

static struct lifetime_choice choose(bool opens)
{
    struct lifetime_choice choice = {0};
    const struct creation creation = {.made_by = opens ? MADE_BY_OPEN : MADE_WITHOUT_OPEN,
                                      .tid = child};
    assert_int_equal(lifetime_choose(mount, dir->attr.lifetime, &creation, &choice), ERR_OK);
    return choice;
}

/* Plays the replica's answer that the node was created. The kernel then references the inode. */
static struct inode *answer(const struct lifetime_choice *choice, uint64_t ino, uint64_t owner)
{
    struct inode *inode = fixture_file(ino, ino);
    inode->attr.owner = owner;
    inode->attr.parent = dir->ino;
    lifetime_made(mount, inode, choice->owned);
    return inode;
}

static struct inode *make(uint64_t ino)
{
    const struct lifetime_choice choice = choose(true);
    return answer(&choice, ino, SESSION);
}

/* Checks that the only call removes node 10 and is retried as long as the session lives. */
static void expect_removal(void)
{
    expect_events("remove owned tell_me ino=10");
    assert_int_equal(env.call[0].options.timeout_ms, 0);
}

static void expect_nothing_left(void)
{
    assert_int_equal(mount->lifetimes->owned_nodes, 0);
    assert_int_equal(watched_count(mount), 0);
    assert_null(mount->lifetimes->ending);
}

/* ---- with processes ---- */

TEST_F(a_node_is_removed_when_its_process_ends)
{
    const struct lifetime_choice choice = choose(false);
    assert_true(choice.ephemeral);
    assert_int_equal(choice.holder, child);
    (void)answer(&choice, 10, SESSION);
    assert_int_equal(mount->lifetimes->owned_nodes, 1);
    assert_int_equal(watched_count(mount), 1);
    (void)uv_run(&env.loop, UV_RUN_NOWAIT);
    expect_events("");
    child_end();
    RUN_UNTIL(env.call_count >= 1);
    expect_removal();
    expect_nothing_left();
    fixture_answer(&env.call[0], ERR_OK, NULL);
    assert_int_equal(mount->lifetimes->nodes, 0);
}

TEST_F(a_node_is_removed_at_once_if_its_process_ended_before_the_answer)
{
    const struct lifetime_choice choice = choose(false);
    child_end();
    RUN_UNTIL(watched_count(mount) == 0);
    expect_events("");
    (void)answer(&choice, 10, SESSION);
    expect_removal();
    expect_nothing_left();
}

TEST_F(a_process_is_watched_once_for_all_its_nodes)
{
    for (uint64_t ino = 10; ino < 20; ino++) {
        (void)make(ino);
    }
    assert_int_equal(mount->lifetimes->owned_nodes, 10);
    assert_int_equal(watched_count(mount), 1);
    child_end();
    RUN_UNTIL(env.call_count >= 10);
    expect_nothing_left();
}

TEST_F(all_removals_are_sent_a_few_at_a_time)
{
    for (uint64_t ino = 10; ino < 110; ino++) {
        (void)make(ino);
    }
    child_end();
    RUN_UNTIL(env.call_count >= 64);
    assert_int_equal(env.call_count, 64);
    for (size_t i = 0; i < 100; i++) {
        fixture_answer(&env.call[i], i % 2 == 0 ? ERR_OK : ERR_NO_NODE, NULL);
    }
    assert_int_equal(env.call_count, 100);
    assert_int_equal(mount->lifetimes->nodes, 0);
    expect_nothing_left();
}

TEST_F(a_removal_that_finds_the_client_full_is_sent_later)
{
    (void)make(10);
    env.call_err = ERR_LIMIT;
    child_end();
    RUN_UNTIL(watched_count(mount) == 0);
    assert_int_equal(mount->lifetimes->owned_nodes, 1);
    env.call_err = ERR_OK;
    RUN_UNTIL(env.call_count >= 1);
    expect_removal();
    expect_nothing_left();
}

TEST_F(a_process_is_not_watched_after_others_have_removed_its_node)
{
    (void)make(10);
    changes_event(mount,
                  EVENT(REMOVED, .zxid = 50, .parent = DIR_INO, .ino = 10, .name = wire_text("n")));
    expect_nothing_left();
    child_end();
    (void)uv_run(&env.loop, UV_RUN_NOWAIT);
    expect_events("");
}

TEST_F(a_pending_removal_is_dropped_if_the_node_is_gone)
{
    struct inode *inode = make(10);
    env.call_err = ERR_LIMIT;
    child_end();
    RUN_UNTIL(watched_count(mount) == 0);
    lifetime_drop(mount, inode->owned);
    expect_nothing_left();
}

TEST_F(a_node_without_an_owner_is_not_tied_to_a_process)
{
    const struct lifetime_choice choice = choose(false);
    (void)answer(&choice, 10, 0 /* in an ephemeral directory */);
    expect_nothing_left();
}

TEST_F(a_failed_create_leaves_nothing)
{
    lifetime_drop(mount, choose(false).owned);
    expect_nothing_left();
}

/* ---- without a process ---- */

TEST_F(the_node_of_an_invisible_caller_ends_with_the_session)
{
    struct lifetime_choice choice = {0};
    const struct creation creation = {.made_by = MADE_WITHOUT_OPEN, .tid = 0};
    assert_int_equal(lifetime_choose(mount, dir->attr.lifetime, &creation, &choice), ERR_OK);
    assert_true(choice.ephemeral && watched_count(mount) == 0 && mount->lifetimes->nodes == 1);
    lifetime_drop(mount, choice.owned);
    assert_true(mount->lifetimes->foreign_logged);
}

TEST_F(the_lifetimes_persistent_and_session_watch_no_process)
{
    dir->attr.lifetime = WIRE__LIFETIME__LIFETIME_PERSISTENT;
    struct lifetime_choice choice = choose(true);
    assert_true(!choice.ephemeral && choice.owned == NULL);
    dir->attr.lifetime = WIRE__LIFETIME__LIFETIME_SESSION;
    choice = choose(true);
    assert_true(choice.ephemeral && watched_count(mount) == 0 && mount->lifetimes->nodes == 1);
    lifetime_drop(mount, choice.owned);
    expect_nothing_left();
}

/* ---- with open files ---- */

static struct handle *make_open(uint64_t ino)
{
    dir->attr.lifetime = WIRE__LIFETIME__LIFETIME_FD;
    struct inode *inode = make(ino);
    struct handle *handle = handle_open(mount, inode, O_RDWR, child);
    assert_non_null(handle);
    lifetime_opened(mount, inode, handle);
    return handle;
}

TEST_F(an_fd_node_ends_with_the_open_file_that_made_it)
{
    struct handle *maker = make_open(10);
    struct handle *reader = handle_open(mount, maker->inode, O_RDONLY, child);
    lifetime_opened(mount, maker->inode, reader); /* A second open changes nothing. */
    lifetime_closed(mount, reader);
    handle_close(mount, reader);
    child_end();
    (void)uv_run(&env.loop, UV_RUN_NOWAIT);
    expect_events("");
    lifetime_closed(mount, maker);
    handle_close(mount, maker);
    expect_removal();
    expect_nothing_left();
}

TEST_F(only_files_end_with_an_open_file)
{
    dir->attr.lifetime = WIRE__LIFETIME__LIFETIME_FD;
    const struct lifetime_choice choice = choose(false);
    assert_true(!choice.ephemeral && choice.owned == NULL);
}

TEST_F(an_fd_node_that_could_not_be_opened_is_removed_at_once)
{
    dir->attr.lifetime = WIRE__LIFETIME__LIFETIME_FD;
    struct inode *inode = make(10);
    lifetime_opened(mount, inode, NULL);
    expect_removal();
}

/* ---- the session ---- */

TEST_F(a_lost_session_removes_all_nodes_and_kills_the_open_files)
{
    (void)make(10);
    (void)make(11);
    struct handle *maker = make_open(12);
    struct handle *other = handle_open(mount, dir, O_RDONLY, child);
    assert_false(maker->dead);
    env.call_err = ERR_LIMIT;
    lease_session_lost(mount);
    expect_nothing_left();
    assert_int_equal(mount->lease->lost_sessions, 1);
    assert_int_equal(mount->lease->lost_nodes, 3);
    assert_int_equal(mount->lease->lost_locks, 0);
    assert_true(maker->dead);
    assert_false(other->dead);
    child_end();
    (void)uv_run(&env.loop, UV_RUN_NOWAIT);
    expect_events("");
}

TEST_F(an_fd_node_is_in_doubt_without_a_lease_and_stays_until_its_close)
{
    struct handle *maker = make_open(10);
    env.status.lease_valid = false;
    assert_true(doubt_covers(mount, maker));
    env.status.lease_valid = true;
    assert_false(doubt_covers(mount, maker) || maker->dead);
    expect_events("");
    assert_true(lease_is_needed(mount));
    locks_invalidate();
    lifetime_closed(mount, maker);
    expect_removal();
}

TEST_F(an_fd_node_that_is_closed_without_a_lease_is_removed_when_the_lease_returns)
{
    struct handle *maker = make_open(10);
    env.status.lease_valid = false;
    lifetime_closed(mount, maker);
    expect_events("");
    env.status.lease_valid = true;
    RUN_UNTIL(mount->lifetimes->held == NULL);
    expect_removal();
}
