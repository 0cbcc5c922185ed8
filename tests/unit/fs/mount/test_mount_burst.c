/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/kernel/burst.
 */
#include "fs/mount/kernel/burst.h"

#include "tests/lib/test.h"

/* Serves requests with this gap, and returns after how many of them the mount polls. */
static unsigned serve(struct burst *burst, unsigned count, uint64_t gap_ns)
{
    unsigned polls = 0;
    for (unsigned i = 0; i < count; i++) {
        uint64_t now_ns = burst->replied_ns + gap_ns;
        bool begins = burst_note_request(burst, now_ns);
        burst_note_reply(burst, now_ns);
        polls += burst_polls(burst, now_ns) ? 1 : 0;
        assert_int_equal(begins, polls == 1);
    }
    return polls;
}

TEST(only_a_long_run_of_quick_requests_is_a_burst)
{
    struct burst burst = {0};
    assert_int_equal(serve(&burst, BURST_REQUESTS - 1, 1000), 0);
    assert_int_equal(serve(&burst, 1000, 1000000), 0);
    assert_int_equal(serve(&burst, BURST_REQUESTS + 9, 1000), 10);
}

TEST(a_poll_in_vain_ends_the_burst)
{
    struct burst burst = {0};
    assert_int_equal(serve(&burst, BURST_REQUESTS, 1000), 1);
    assert_true(burst_polls(&burst, burst.replied_ns + BURST_POLL_NS - 1));
    assert_false(burst_polls(&burst, burst.replied_ns + BURST_POLL_NS));
    assert_int_equal(serve(&burst, BURST_REQUESTS - 1, BURST_POLL_NS), 0);
}
