/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the tree: writes that were made under a lock.
 */
#include "common/version.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"
#include "tests/lib/tree_fixture.h"

static enum err write_under(struct tree_fixture *fixture, uint64_t fence)
{
    return fixture_write_with(fixture, "/f",
                              WRITE_OP(.append = wire_bytes("x", 1), .fence = fence));
}

/* Returns the zxid of the grant. */
static uint64_t lock_file(struct tree_fixture *fixture, enum lock_type type)
{
    Wire__LockOp lock = WIRE__LOCK_OP__INIT;

    lock.ino = fixture_attr(fixture, "/f").ino;
    lock.space = WIRE__LOCK_SPACE__LOCK_SPACE_FLOCK;
    lock.owner = 1;
    lock.type = (Wire__LockType)type;
    lock.end = UINT64_MAX;
    assert_int_equal(fixture_apply(fixture, OP(LOCK, lock, &lock)), ERR_OK);
    return fixture->result.zxid;
}

FIXTURE(struct tree_fixture, fixture_setup, fixture_teardown);

TEST_F(write_under_a_lock_is_refused_when_the_lock_is_gone)
{
    uint64_t fence = 0;

    assert_int_equal(fixture_raise(fixture, FEATURE_GUARDS), ERR_OK);
    assert_int_equal(fixture_create(fixture, "/f", NODE_FILE, NULL), ERR_OK);
    fence = lock_file(fixture, LOCK_READ);
    assert_int_equal(write_under(fixture, fence), ERR_OK);
    /* A converted lock is still the lock of this session. */
    (void)lock_file(fixture, LOCK_WRITE);
    assert_int_equal(write_under(fixture, fence), ERR_OK);
    (void)lock_file(fixture, LOCK_NONE);
    assert_int_equal(write_under(fixture, fence), ERR_LOCK_LOST);
    assert_int_equal(write_under(fixture, 0), ERR_OK); /* made without a lock */
    /* Another session holds the lock now, so writes made under the old lock are refused. */
    fixture_open(fixture, 7);
    assert_int_equal(write_under(fixture, lock_file(fixture, LOCK_WRITE)), ERR_OK);
    assert_int_equal(write_under(fixture, fence), ERR_LOCK_LOST);
    fixture_expect_data(fixture, "/f", "xxxx");
}
