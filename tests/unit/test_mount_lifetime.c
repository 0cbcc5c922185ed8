/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/lifetime and lease: a node is removed when its owner ends, and leaves nothing behind. The
 * processes are real; the test plays the replica.
 */
#include "fs/mount/locks/lifetime.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fs/mount/changes.h"
#include "fs/mount/locks/lease.h"
#include "fs/mount/locks/watched.h"
#include "tests/lib/mount_fixture.h"
#include "tests/lib/test.h"

#define SESSION 77u

static struct mount_fixture env;
static struct mount *const mount = &env.mount;
static struct inode *dir;
static pid_t child;

static pid_t child_start(void)
{
    pid_t pid = fork();
    if (pid == 0) {
        for (;;) {
            (void)pause();
        }
    }
    assert_true(pid > 0);
    return pid;
}

static int setup(void **state)
{
    (void)state;
    mount_fixture_open(&env);
    env.status.lease_valid = true;
    dir = fixture_held(&env, 2, WIRE__KIND__KIND_DIR, 1);
    dir->attr.lifetime = WIRE__LIFETIME__LIFETIME_PROCESS;
    child = child_start();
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
    (void)state;
    child_end();
    mount_fixture_close(&env);
    return 0;
}

FIXTURE(void, setup, teardown);

/* Runs the loop until the mount has made `count` calls. */
static void run_until_calls(size_t count)
{
    while (env.call_count < count) {
        (void)uv_run(&env.loop, UV_RUN_ONCE);
    }
}

static void run_until_nobody_is_watched(void)
{
    while (watched_count(mount) > 0) {
        (void)uv_run(&env.loop, UV_RUN_ONCE);
    }
}

static struct lifetime_choice choose(bool opens)
{
    struct lifetime_choice choice = {0};
    assert_int_equal(lifetime_choose(mount, dir->attr.lifetime, opens, child, &choice), ERR_OK);
    return choice;
}

/* Plays the replica's answer that the node was created. The kernel then references the inode. */
static struct inode *answer(const struct lifetime_choice *choice, uint64_t ino, uint64_t owner)
{
    struct inode *inode = fixture_held(&env, ino, WIRE__KIND__KIND_FILE, ino);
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

static void assert_removal(size_t index, uint64_t ino)
{
    const struct fixture_call *call = &env.call[index];
    assert_int_equal(call->op, WIRE__OP__BODY_REMOVE);
    assert_int_equal(call->ino, ino);
    assert_true(call->owned);
    assert_true(call->tell_me);
    assert_int_equal(call->options.timeout_ms, 0);
}

static void assert_nothing_left(void)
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
    assert_int_equal(env.call_count, 0);
    child_end();
    run_until_calls(1);
    assert_removal(0, 10);
    assert_nothing_left();
    fixture_answer(&env, 0, ERR_OK, NULL);
    assert_int_equal(mount->lifetimes->removals, 0);
}

TEST_F(a_node_is_removed_at_once_if_its_process_ended_before_the_answer)
{
    const struct lifetime_choice choice = choose(false);
    child_end();
    run_until_nobody_is_watched();
    assert_int_equal(env.call_count, 0);
    (void)answer(&choice, 10, SESSION);
    assert_int_equal(env.call_count, 1);
    assert_removal(0, 10);
    assert_nothing_left();
}

TEST_F(a_process_is_watched_once_for_all_its_nodes)
{
    for (uint64_t ino = 10; ino < 20; ino++) {
        (void)make(ino);
    }
    assert_int_equal(mount->lifetimes->owned_nodes, 10);
    assert_int_equal(watched_count(mount), 1);
    child_end();
    run_until_calls(10);
    assert_nothing_left();
}

TEST_F(all_removals_are_sent_a_few_at_a_time)
{
    for (uint64_t ino = 10; ino < 110; ino++) {
        (void)make(ino);
    }
    child_end();
    run_until_calls(64);
    assert_int_equal(env.call_count, 64);
    for (size_t i = 0; i < 100; i++) {
        fixture_answer(&env, i, i % 2 == 0 ? ERR_OK : ERR_NO_NODE, NULL);
    }
    assert_int_equal(env.call_count, 100);
    assert_int_equal(mount->lifetimes->removals, 0);
    assert_nothing_left();
}

TEST_F(a_removal_that_finds_the_client_full_is_sent_later)
{
    (void)make(10);
    env.call_err = ERR_LIMIT;
    child_end();
    run_until_nobody_is_watched();
    assert_int_equal(mount->lifetimes->owned_nodes, 1);
    env.call_err = ERR_OK;
    run_until_calls(1);
    assert_removal(0, 10);
    assert_nothing_left();
}

TEST_F(a_process_is_not_watched_after_others_have_removed_its_node)
{
    struct inode *inode = make(10);
    Wire__Event *event = WIRE(Event, event, .kind = WIRE__EVENT_KIND__EVENT_REMOVED, .zxid = 50,
                              .parent = dir->ino, .ino = inode->ino, .name = wire_bytes("n", 1));
    changes_event(mount, event);
    assert_nothing_left();
    child_end();
    (void)uv_run(&env.loop, UV_RUN_NOWAIT);
    assert_int_equal(env.call_count, 0);
}

TEST_F(a_pending_removal_is_dropped_if_the_node_is_gone)
{
    struct inode *inode = make(10);
    env.call_err = ERR_LIMIT;
    child_end();
    run_until_nobody_is_watched();
    lifetime_forget(mount, inode);
    assert_nothing_left();
}

TEST_F(the_node_that_a_rename_replaces_is_forgotten)
{
    struct inode *one = make(10);
    struct inode *other = make(11);
    inode_set_name(one, one->attr.parent, "one", 3);
    inode_set_name(other, other->attr.parent, "other", 5);
    lifetime_note_replaced(mount, dir->ino, "none", 4);
    lifetime_note_replaced(mount, dir->ino + 1, "one", 3);
    assert_int_equal(mount->lifetimes->owned_nodes, 2);
    lifetime_note_replaced(mount, dir->ino, "one", 3);
    assert_null(one->owned);
    assert_non_null(other->owned);
}

TEST_F(a_node_without_an_owner_is_not_tied_to_a_process)
{
    const struct lifetime_choice choice = choose(false);
    (void)answer(&choice, 10, 0 /* in an ephemeral directory */);
    assert_nothing_left();
}

TEST_F(a_failed_create_leaves_nothing)
{
    const struct lifetime_choice choice = choose(false);
    lifetime_drop(mount, choice.owned);
    assert_nothing_left();
}

/* ---- without a process ---- */

TEST_F(the_node_of_an_invisible_caller_ends_with_the_session)
{
    struct lifetime_choice choice = {0};
    assert_int_equal(lifetime_choose(mount, dir->attr.lifetime, /* opens */ false, 0, &choice),
                     ERR_OK);
    assert_true(choice.ephemeral);
    assert_null(choice.owned);
    assert_true(mount->lifetimes->foreign_logged);
}

TEST_F(the_lifetimes_persistent_and_session_watch_no_process)
{
    dir->attr.lifetime = WIRE__LIFETIME__LIFETIME_PERSISTENT;
    struct lifetime_choice choice = choose(true);
    assert_false(choice.ephemeral);
    assert_null(choice.owned);
    dir->attr.lifetime = WIRE__LIFETIME__LIFETIME_SESSION;
    choice = choose(true);
    assert_true(choice.ephemeral);
    assert_null(choice.owned);
    assert_nothing_left();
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
    lifetime_opened(mount, maker->inode, reader); /* changes nothing */
    lifetime_closed(mount, reader);
    handle_close(mount, reader);
    child_end();
    (void)uv_run(&env.loop, UV_RUN_NOWAIT);
    assert_int_equal(env.call_count, 0);
    lifetime_closed(mount, maker);
    handle_close(mount, maker);
    assert_int_equal(env.call_count, 1);
    assert_removal(0, 10);
    assert_nothing_left();
}

TEST_F(only_files_end_with_an_open_file)
{
    dir->attr.lifetime = WIRE__LIFETIME__LIFETIME_FD;
    const struct lifetime_choice choice = choose(false);
    assert_false(choice.ephemeral);
    assert_null(choice.owned);
}

TEST_F(an_fd_node_that_could_not_be_opened_is_removed_at_once)
{
    dir->attr.lifetime = WIRE__LIFETIME__LIFETIME_FD;
    struct inode *inode = make(10);
    lifetime_opened(mount, inode, NULL);
    assert_int_equal(env.call_count, 1);
    assert_removal(0, 10);
}

/* ---- the session ---- */

TEST_F(a_lost_session_removes_all_nodes_and_kills_the_open_files)
{
    (void)make(10);
    (void)make(11);
    struct handle *maker = make_open(12);
    struct handle *other = handle_open(mount, dir, O_RDONLY, child);
    assert_false(lease_is_dead(mount, maker));
    env.call_err = ERR_LIMIT;
    lease_session_lost(mount);
    assert_nothing_left();
    assert_int_equal(mount->lease->lost_sessions, 1);
    assert_int_equal(mount->lease->lost_nodes, 3);
    assert_int_equal(mount->lease->lost_locks, 0);
    assert_true(lease_is_dead(mount, maker));
    assert_false(lease_is_dead(mount, other));
    child_end();
    (void)uv_run(&env.loop, UV_RUN_NOWAIT);
    assert_int_equal(env.call_count, 0);
    handle_close(mount, maker);
    handle_close(mount, other);
}

TEST_F(without_a_lease_an_fd_node_counts_for_nothing)
{
    struct handle *maker = make_open(10);
    env.status.lease_valid = false;
    assert_true(lease_is_dead(mount, maker));
    /* The mount removes the node in case the session is still alive. */
    assert_int_equal(env.call_count, 1);
    assert_removal(0, 10);
    env.status.lease_valid = true;
    assert_true(lease_is_dead(mount, maker));
    handle_close(mount, maker);
}
