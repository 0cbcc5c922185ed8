/* SPDX-License-Identifier: Apache-2.0
 *
 * The fixture for tests of locks on a mount; see locks.h. It builds on mount_fixture.c and, like that file, is
 * linked before the libraries.
 */
#include "tests/lib/locks.h"

#include <fcntl.h>
#include <unistd.h>

#include "common/clock.h"
#include "fs/mount/files/publish.h"
#include "fs/mount/files/version.h"
#include "fs/mount/kernel/order.h"
#include "fs/mount/locks/lock.h"
#include "fs/mount/locks/owner.h"
#include "fs/mount/ops/ops.h"
#include "tests/lib/test.h"

struct locks_fixture locks;

static struct mount *const mount = &locks.fixture.mount;
static fuse_interrupt_func_t interrupt; /* interrupt callback of the newest request */
static void *interrupted;

/* ---- instead of libfuse ---- */

fuse_req_t locks_request(void)
{
    assert_true(locks.requests < LOCKS_REQUESTS_MAX);
    locks.replies[locks.requests] = LOCKS_UNANSWERED;
    return (fuse_req_t)(void *)&locks.replies[locks.requests++];
}

int fuse_reply_err(fuse_req_t req, int err)
{
    int *reply = (int *)(void *)req;
    assert_int_equal(*reply, LOCKS_UNANSWERED);
    *reply = err;
    return 0;
}

void fuse_req_interrupt_func(fuse_req_t req, fuse_interrupt_func_t func, void *data)
{
    (void)req;
    interrupt = func;
    interrupted = data;
}

const struct fuse_ctx *fuse_req_ctx(fuse_req_t req)
{
    static struct fuse_ctx context;
    (void)req;
    context.pid = getpid();
    return &context;
}

void *fuse_req_userdata(fuse_req_t req)
{
    (void)req;
    return mount;
}

/* ---- the mount ---- */

int locks_setup(void **state)
{
    (void)state;
    mount_fixture_open(&locks.fixture);
    mount->direct_maps = true;
    locks.requests = 0;
    locks.fixture.status.session = LOCKS_SESSION;
    locks.fixture.status.lease_valid = true;
    locks.file = fixture_held(&locks.fixture, LOCKS_INO, WIRE__KIND__KIND_FILE, 3);
    locks.handle = handle_open(mount, locks.file, O_RDWR, getpid());
    assert_non_null(locks.handle);
    assert_int_equal(version_open(mount, locks.handle, &locks.file->kinode, 0), ERR_OK);
    return 0;
}

int locks_teardown(void **state)
{
    (void)state;
    assert_null(mount->tasks->first);
    owner_release_handle(locks.handle);
    handle_close(mount, locks.handle);
    mount_fixture_close(&locks.fixture);
    return 0;
}

void locks_ask_for(struct handle *through, struct lock_wanted wanted)
{
    const struct fuse_file_info fi = {.fh = (uint64_t)(uintptr_t)through};
    wanted.owner = wanted.owner != 0 ? wanted.owner : LOCKS_OWNER;
    wanted.end = UINT64_MAX;
    lock_change(locks_request(), &fi, &wanted);
}

void locks_ask_through(struct handle *through, Wire__LockType type)
{
    /* The kernel does not name the owner of the lock that it releases. */
    pid_t pid = type == WIRE__LOCK_TYPE__LOCK_TYPE_NONE ? 0 : getpid();
    locks_ask_for(through, (struct lock_wanted){.space = WIRE__LOCK_SPACE__LOCK_SPACE_RANGE,
                                                .type = type,
                                                .wait = true,
                                                .pid = (uint32_t)pid});
}

void locks_ask(void)
{
    locks_ask_through(locks.handle, WIRE__LOCK_TYPE__LOCK_TYPE_WRITE);
}

void locks_answer(size_t index, enum err err, bool queued)
{
    fixture_answer(&locks.fixture, index, err,
                   err == ERR_OK ? WIRE(Answer, answer, .queued = queued, .zxid = LOCKS_TICKET)
                                 : NULL);
}

void locks_expect_lock_op(size_t index, Wire__LockType type, uint64_t cancel)
{
    assert_true(index < locks.fixture.call_count);
    assert_int_equal(locks.fixture.call[index].op, WIRE__OP__BODY_LOCK);
    assert_int_equal(locks.fixture.call[index].ino, LOCKS_INO);
    assert_int_equal(locks.fixture.call[index].lock_cancel, cancel);
    if (cancel == 0) {
        assert_int_equal(locks.fixture.call[index].lock_type, type);
        assert_int_equal(locks.fixture.call[index].lock_owner, LOCKS_OWNER);
    }
}

void locks_expect_give_back(size_t index)
{
    locks_expect_lock_op(index, WIRE__LOCK_TYPE__LOCK_TYPE_NONE, 0);
}

void locks_end_lease(size_t request)
{
    while (locks.replies[request] == LOCKS_UNANSWERED) {
        (void)uv_run(&locks.fixture.loop, UV_RUN_ONCE);
    }
}

void locks_begin_lease(void)
{
    locks.fixture.status.lease_until_ms = clock_boottime_ms() + LOCKS_LEASE_MS;
}

void locks_interrupt(size_t request)
{
    interrupt((fuse_req_t)(void *)&locks.replies[request], interrupted);
}

void locks_write_through(struct handle *through)
{
    assert_int_equal(publish_write(mount, locks.file, 0, "x", 1), ERR_OK);
    handle_note_write(through, getpid());
    owner_guard(through);
}

void locks_write_x(void)
{
    locks_write_through(locks.handle);
}

void locks_invalidate(void)
{
    locks.fixture.inodes_done = locks.fixture.inodes_given;
    order_progress(mount);
}

void locks_commit(size_t index)
{
    Wire__Attr attr = fixture_attr(LOCKS_INO, WIRE__KIND__KIND_FILE, 50);
    attr.version = 1;
    attr.data_bytes = 1;
    fixture_answer(&locks.fixture, index, ERR_OK, WIRE(Answer, answer, .zxid = 50, .attr = &attr));
    locks_invalidate();
}

void locks_take_lock(void)
{
    locks_ask();
    locks_answer(0, ERR_OK, false);
    assert_int_equal(locks.replies[0], 0);
}

void locks_take_flock(void)
{
    locks_ask_for(locks.handle, (struct lock_wanted){.space = WIRE__LOCK_SPACE__LOCK_SPACE_FLOCK,
                                                     .type = WIRE__LOCK_TYPE__LOCK_TYPE_WRITE});
    locks_answer(0, ERR_OK, false);
    assert_int_equal(locks.replies[0], 0);
}

void locks_grant(void)
{
    lock_granted(mount, WIRE(Event, event, .ticket = LOCKS_TICKET));
}

void locks_close_through(struct handle *through)
{
    struct fuse_file_info fi = {.fh = (uint64_t)(uintptr_t)through, .lock_owner = LOCKS_OWNER};
    ops_flush(locks_request(), LOCKS_INO << 1, &fi);
}

void locks_wait_for_calls(size_t count)
{
    while (locks.fixture.call_count < count) {
        (void)uv_run(&locks.fixture.loop, UV_RUN_ONCE);
    }
    assert_int_equal(locks.fixture.call_count, count);
}
