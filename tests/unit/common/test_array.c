/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of common/base/array.
 */
#include "common/base/array.h"

#include <stdint.h>

#include "tests/lib/asserts.h"
#include "tests/lib/test.h"

TEST(an_array_keeps_its_items_while_it_grows_and_can_append_one_of_them)
{
    ARRAY(uint64_t) numbers = {0};

    ARRAY_APPEND(&numbers, 0);
    while (numbers.count < 1000) {
        ARRAY_APPEND(&numbers, numbers.items[numbers.count - 1] + 3);
    }
    for (size_t i = 0; i < numbers.count; i++) {
        assert_int_equal(numbers.items[i], 3 * i);
    }
    ARRAY_DONE(&numbers);
    assert_int_equal(numbers.count + numbers.capacity, 0);
}
