/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/locks/range_set.
 */
#include "fs/mount/locks/range_set.h"

#include "tests/lib/test.h"

TEST(a_set_is_empty_when_its_last_byte_is_removed)
{
    struct range_set set = {0};
    range_set_add(&set, 0, UINT64_MAX);
    range_set_add(&set, 5, 5);
    range_set_remove(&set, 3, 7);
    range_set_remove(&set, 0, 2);
    range_set_remove(&set, 9, UINT64_MAX);
    assert_int_equal(set.count, 1);
    range_set_remove(&set, 8, 8);
    assert_int_equal(set.count, 0);
}

TEST(a_full_set_forgets_no_byte)
{
    for (uint64_t kept = 0; kept < 3 * RANGE_SET_MAX; kept++) {
        struct range_set set = {0};
        for (uint64_t i = 0; i < 3 * RANGE_SET_MAX; i++) {
            range_set_add(&set, 2 * i + 1, 2 * i + 1);
        }
        range_set_remove(&set, 0, 2 * kept);
        range_set_remove(&set, 2 * kept + 2, UINT64_MAX);
        assert_int_equal(set.count, 1);
    }
}
