/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/ops in cases that a real kernel and replica do not produce on demand.
 */
#include "fs/mount/ops/ops.h"

#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

#include <cmocka.h>

#include "tests/lib/locks.h"

static struct mount *const mount = &locks.fixture.mount;

static void a_committed_exchange_succeeds_even_if_no_further_call_can_start(void **state)
{
    (void)state;
    (void)fixture_held(&locks.fixture, 1, WIRE__KIND__KIND_DIR, 2);
    ops_rename(locks_request(), FUSE_ROOT_ID, "a", FUSE_ROOT_ID, "b", RENAME_EXCHANGE);
    assert_int_equal(locks.fixture.call[0].op, WIRE__OP__BODY_RENAME);
    locks.fixture.call_err = ERR_LIMIT;
    fixture_answer(&locks.fixture, 0, ERR_OK, WIRE(Answer, answer, .zxid = 5));
    locks_invalidate();
    assert_int_equal(locks.replies[0], 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(
            a_committed_exchange_succeeds_even_if_no_further_call_can_start, locks_setup,
            locks_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
