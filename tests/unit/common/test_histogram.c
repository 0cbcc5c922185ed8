/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of common/host/histogram.
 */
#include "common/host/histogram.h"
#include "tests/lib/test.h"

TEST(a_time_counts_in_the_first_bucket_that_holds_it)
{
    struct histogram histogram = {0};

    histogram_add(&histogram, 0);
    histogram_add(&histogram, 100);
    histogram_add(&histogram, 101);
    histogram_add(&histogram, UINT64_C(3600000000));
    assert_int_equal(histogram.bucket[0], 2);
    assert_int_equal(histogram.bucket[1], 1);
    assert_int_equal(histogram.longer, 1);
    assert_int_equal(histogram_count(&histogram), 4);
    assert_int_equal(histogram.total_us, UINT64_C(3600000201));
}

TEST(a_quantile_is_the_bound_of_the_bucket_where_it_lies)
{
    struct histogram histogram = {0};

    assert_int_equal(histogram_quantile_us(&histogram, 0.99), 0);
    for (unsigned i = 0; i < 99; i++) {
        histogram_add(&histogram, 150);
    }
    histogram_add(&histogram, 5000);
    assert_int_equal(histogram_quantile_us(&histogram, 0.5), 200);
    assert_int_equal(histogram_quantile_us(&histogram, 0.99), 200);
    assert_int_equal(histogram_quantile_us(&histogram, 1), 6400);
}

TEST(the_difference_of_two_copies_has_the_times_between_them)
{
    struct histogram histogram = {0};
    struct histogram both = {0};

    histogram_add(&histogram, 50);
    struct histogram before = histogram;
    histogram_add(&histogram, 50);
    histogram_add(&histogram, UINT64_MAX / 4);
    struct histogram since = histogram_since(&histogram, &before);
    assert_int_equal(since.bucket[0], 1);
    assert_int_equal(since.longer, 1);
    histogram_join(&both, &before);
    histogram_join(&both, &since);
    assert_memory_equal(&both, &histogram, sizeof(both));
}
