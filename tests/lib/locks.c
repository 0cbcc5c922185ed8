/* SPDX-License-Identifier: Apache-2.0
 *
 * The steps of locks.h.
 */
#include "tests/lib/locks.h"

#include "common/base/clock.h"
#include "fs/mount/kernel/order.h"
#include "fs/mount/ops/ops.h"
#include "fs/mount/publish/reader.h"

struct handle *locker;

int locks_setup(void **state)
{
    (void)mount_setup_file(state);
    mount->direct_maps = true;
    env.status.session = LOCKS_SESSION;
    env.status.lease_valid = true;
    locker = file_open(O_RDWR, getpid());
    assert_int_equal(reader_open(mount, locker, &file->kinode, 0, NULL), ERR_OK);
    return 0;
}

int locks_teardown(void **state)
{
    assert_null(mount->tasks->first);
    while (mount->handles != NULL) {
        owner_release_handle(mount->handles);
        handle_close(mount, mount->handles);
    }
    return mount_teardown(state);
}

void locks_request(struct handle *handle, struct lock_wanted wanted)
{
    const struct fuse_file_info fi = {.fh = (uint64_t)(uintptr_t)handle};
    const char *name = wanted.space == WIRE__LOCK_SPACE__LOCK_SPACE_FLOCK ? "flock" : "fcntl";
    name = wanted.type == WIRE__LOCK_TYPE__LOCK_TYPE_NONE ? "F_UNLCK" : name;
    wanted.owner = wanted.owner != 0 ? wanted.owner : USUAL_OWNER;
    wanted.end = UINT64_MAX;
    lock_change(fixture_request(name), &fi, &wanted);
}

void locks_lock(struct handle *handle)
{
    locks_ask(handle, RANGE, WRITE, .wait = true, .pid = (uint32_t)getpid());
}

void locks_unlock(void)
{
    /* The kernel does not name the process that unlocks. */
    locks_ask(locker, RANGE, NONE, .wait = true);
}

void locks_take_lock(void)
{
    locks_lock(locker);
    locks_answer("lock");
    expect_events("lock; fcntl -> OK");
}

void locks_take_flock(void)
{
    locks_ask(locker, FLOCK, WRITE, );
    locks_answer("lock");
    expect_events("lock flock; flock -> OK");
}

void locks_queue(void)
{
    locks_lock(locker);
    answer_ok("lock", .queued = true, .zxid = LOCKS_TICKET);
    expect_events("lock");
}

void locks_write(struct handle *handle)
{
    file_write(0, "x");
    handle_note_write(handle, getpid());
    owner_guard(handle);
}

void locks_close(struct handle *handle)
{
    struct fuse_file_info fi = {.fh = (uint64_t)(uintptr_t)handle, .lock_owner = USUAL_OWNER};
    ops_flush(fixture_request("close"), FILE_NODEID, &fi);
}

void locks_answer(const char *prefix)
{
    answer_ok(prefix, .zxid = LOCKS_TICKET);
}

void locks_commit(void)
{
    answer_ok("write", .zxid = 50, .attr = ATTR(FILE, FILE_INO, 50, .version = 1, .data_bytes = 1));
    locks_invalidate();
}

void locks_grant(void)
{
    lock_granted(mount, WIRE(Event, event, .ticket = LOCKS_TICKET));
}

void locks_shorten_lease(void)
{
    env.status.lease_until_ms = clock_boottime_ms() + LOCKS_LEASE_MS;
    env.holds_lease = true;
}

void locks_wait(void)
{
    size_t before = env.events.len;
    env.holds_lease = false;
    RUN_UNTIL(env.events.len > before);
}

void locks_invalidate(void)
{
    env.inodes_done = env.inodes_given;
    order_progress(mount);
}
