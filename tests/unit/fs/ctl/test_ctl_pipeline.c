/* SPDX-License-Identifier: Apache-2.0
 *
 * Pipelines of requests, while no replica answers.
 */
#include "fs/ctl/core/ctl.h"
#include "tests/lib/test.h"

TEST(a_signal_cancels_the_requests_of_a_full_pipeline)
{
    const struct command command = {.name = "test"};
    struct ctl ctl = {
        .command = &command, .servers = "unix:/nonexistent/sock", .timeout_ms = 600000};
    struct pipeline pipeline = {.ctl = &ctl, .count_max = 2};

    assert_true(ctl_connect(&ctl, /* session */ false));
    for (size_t i = 0; i <= pipeline.count_max; i++) {
        ctl.interrupted = i == pipeline.count_max;
        assert_int_equal(pipeline_send(&pipeline, REQUEST_LOOKUP(AT_PATH("/a", 2))), ERR_OK);
    }
    assert_int_equal(pipeline_wait(&pipeline), ERR_CANCELED);
    ctl_close(&ctl);
}
