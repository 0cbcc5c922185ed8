/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/ops in cases that a real kernel and replica do not produce on demand.
 *
 * link: -Wl,--wrap=calloc
 */
#include "fs/mount/ops/ops.h"

#include <fcntl.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "fs/mount/files/mapped.h"
#include "fs/mount/nodes/moved.h"
#include "fs/mount/nodes/names.h"
#include "fs/mount/replay/replay_internal.h"
#include "fs/mount/tasks/retry.h"
#include "tests/lib/locks.h"
#include "tests/lib/test.h"

static struct mount *const mount = &locks.fixture.mount;
static struct stat replied_attr;
static bool calloc_fails;

void *__real_calloc(size_t count, size_t size);
void *__wrap_calloc(size_t count, size_t size);

void *__wrap_calloc(size_t count, size_t size)
{
    return calloc_fails ? NULL : __real_calloc(count, size);
}

int fuse_reply_attr(fuse_req_t req, const struct stat *attr, double attr_timeout)
{
    (void)attr_timeout;
    replied_attr = *attr;
    return fuse_reply_err(req, 0);
}

FIXTURE(void, locks_setup, locks_teardown);

TEST_F(a_committed_exchange_succeeds_even_if_no_further_call_can_start)
{
    (void)fixture_held(&locks.fixture, 1, WIRE__KIND__KIND_DIR, 2);
    ops_rename(locks_request(), FUSE_ROOT_ID, "a", FUSE_ROOT_ID, "b", RENAME_EXCHANGE);
    assert_int_equal(locks.fixture.call[0].op, WIRE__OP__BODY_RENAME);
    locks.fixture.call_err = ERR_LIMIT;
    fixture_answer(&locks.fixture, 0, ERR_OK, WIRE(Answer, answer, .zxid = 5));
    locks_invalidate();
    assert_int_equal(locks.replies[0], 0);
}

TEST_F(one_setattr_sets_mode_and_length_of_a_removed_file)
{
    struct fuse_file_info fi = {.fh = (uint64_t)(uintptr_t)locks.handle};
    struct stat wanted = {.st_mode = 0600, .st_size = 7};
    locks.file->gone = true;
    ops_setattr(locks_request(), locks.file->kinode.nodeid, &wanted,
                FUSE_SET_ATTR_MODE | FUSE_SET_ATTR_SIZE, &fi);
    assert_int_equal(locks.replies[0], 0);
    assert_int_equal(replied_attr.st_mode & 07777, 0600);
    assert_int_equal(replied_attr.st_size, 7);
}

TEST_F(pages_are_tracked_until_the_last_close_after_a_failed_allocation)
{
    struct inode *file = fixture_held(&locks.fixture, LOCKS_INO + 1, WIRE__KIND__KIND_FILE, 3);
    calloc_fails = true;
    mapped_open(mount, file);
    calloc_fails = false;
    mapped_open(mount, file);
    mapped_close(file);
    mapped_note_read(file, 0, "page", 4, 4096);
    assert_true(mapped_write_back_of(mount, file));
    mapped_close(file);
    assert_null(file->mapped);
}

/* ---- directories that another host has moved ---- */

#define DIR_INO 20u

int fuse_reply_entry(fuse_req_t req, const struct fuse_entry_param *e)
{
    (void)e;
    return fuse_reply_err(req, 0);
}

/* Returns a directory that has moved from "old" to "new". The replay of the move is queued. */
static struct inode *dir_with_queued_move(void)
{
    struct inode *root = fixture_held(&locks.fixture, 1, WIRE__KIND__KIND_DIR, 2);
    struct inode *dir = fixture_held(&locks.fixture, DIR_INO, WIRE__KIND__KIND_DIR, 3);
    inode_set_name(dir, root->ino, "new", 3);
    names_learn(mount, root, "new", 3, DIR_INO);
    assert_int_equal(replay_open(mount, eventfd(0, EFD_CLOEXEC)), ERR_OK);
    const struct replay_subject from = replay_subject(root->ino, "old", dir, FACE_DIR);
    const struct replay_subject to = replay_subject(root->ino, "new", dir, FACE_DIR);
    replay_queue_move(mount->replay, &from, &to);
    return dir;
}

static void on_replay_closed(void *arg)
{
    (void)arg;
}

/* Looks the directory up, and checks that the mount expects a retry. Returns true if the lookup paused the workers. */
static bool lookup_expects_retry_and_pauses(void)
{
    ops_lookup(locks_request(), FUSE_ROOT_ID, "new");
    bool is_paused = mount->replay->paused_until_ms != 0;
    replay_close(mount, on_replay_closed, NULL);
    assert_int_equal(locks.replies[0], 0);
    assert_true(retry_is_possible(mount, getpid()));
    return is_paused;
}

TEST_F(a_retry_is_expected_for_a_moved_directory_that_the_kernel_has_forgotten)
{
    struct inode *dir = dir_with_queued_move();
    moved_note(mount, dir);
    inode_forget(mount, inode_nodeid(mount, DIR_INO, FACE_DIR), dir->nlookup[FACE_DIR]);
    assert_true(lookup_expects_retry_and_pauses());
}

TEST_F(a_retry_is_expected_until_an_old_move_is_replayed_but_workers_go_on)
{
    (void)dir_with_queued_move();
    assert_false(lookup_expects_retry_and_pauses());
}
