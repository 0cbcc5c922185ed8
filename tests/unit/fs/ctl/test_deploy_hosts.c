/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests which host a failed deploy names in its last line.
 */
#include "fs/ctl/deploy/deploy_hosts.h"
#include "tests/lib/test.h"

static void assert_failure(enum standing web1, enum standing web2, const char *expected)
{
    struct fleet_host hosts[] = {
        {.report = WIRE(HostReport, host_report, .host = wire_text("web1")),
         .standing = web1,
         .was_healthy = true},
        {.report = WIRE(HostReport, host_report, .host = wire_text("web2")),
         .standing = web2,
         .was_healthy = true},
    };
    const struct deploy_policy policy = {.share_count = 0};
    struct deploy deploy = {
        .machine = {.policy = &policy, .stage = 1, .fleet = {.hosts = hosts, .host_count = 2}}};

    deploy_note_failure(&deploy);
    assert_string_equal(deploy.failure, expected);
}

TEST(a_failed_host_is_named_before_a_stopped_one)
{
    assert_failure(STANDING_STOPPED, STANDING_SLOW, "web2 has not finished in time in stage 1/1");
    assert_failure(STANDING_LOST, STANDING_STOPPED, "web1 has gone offline in stage 1/1");
    assert_failure(STANDING_HEALTHY, STANDING_STOPPED, "web2 has its service stopped in stage 1/1");
}
