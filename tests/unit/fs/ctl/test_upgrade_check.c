/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/ctl/admin/upgrade_check, and of the versions that it compares.
 */
#include "fs/ctl/admin/upgrade_check.h"

#include "common/base/version.h"
#include "tests/lib/asserts.h"

#define HOST(version_text, is_connected)                                              \
    WIRE(Host, host, .name = wire_text("web\n1"), .version = wire_text(version_text), \
         .connected = (is_connected))

static void expect_verdict(uint32_t level, const Wire__Host *host, const Wire__Hosts *page,
                           size_t obstacles, const char *note)
{
    const Wire__Host *hosts[] = {HOST(QUORUMFS_RELEASE_MIN, true), host};
    const struct upgrade_facts facts = {
        .feature_level = level, .hosts = hosts, .host_count = COUNT(hosts), .last_page = page};
    struct buffer notes = {0};

    assert_int_equal(upgrade_check(&facts, &notes), obstacles);
    if (note == NULL) {
        assert_int_equal(notes.len, 0);
    } else {
        assert_contains(notes.data, note);
    }
    buffer_done(&notes);
}

static const Wire__Hosts complete = WIRE__HOSTS__INIT;

TEST(the_previous_release_and_later_ones_are_ready)
{
    expect_verdict(FEATURE_LEVEL_MIN, HOST(QUORUMFS_RELEASE_MIN "+20270105.120000.9cd08dd8", true),
                   &complete, 0, NULL);
    expect_verdict(FEATURE_LEVEL_MAX, HOST("10.0.0", true), &complete, 0, NULL);
}

TEST(a_held_level_is_an_obstacle)
{
    expect_verdict(FEATURE_LEVEL_MIN - 1, HOST(QUORUMFS_RELEASE, true), &complete, 1,
                   "remove feature_level");
}

TEST(an_older_host_is_an_obstacle_only_while_it_is_connected)
{
    expect_verdict(FEATURE_LEVEL_MIN, HOST("0.9.0", true), &complete, 1, "web\\x0a1 runs 0.9.0");
    expect_verdict(FEATURE_LEVEL_MIN, HOST("", true), &complete, 1, "an unknown version");
    expect_verdict(FEATURE_LEVEL_MIN, HOST("0.10.0+2027", false), &complete, 0,
                   "before it returns");
}

TEST(a_list_that_may_lack_hosts_is_an_obstacle)
{
    uint64_t member = 3;

    expect_verdict(FEATURE_LEVEL_MIN, HOST(QUORUMFS_RELEASE, true),
                   WIRE(Hosts, hosts, .n_unheard = 1, .unheard = &member), 1, "member 3");
    expect_verdict(FEATURE_LEVEL_MIN, HOST(QUORUMFS_RELEASE, true),
                   WIRE(Hosts, hosts, .is_full = true), 1, "is full");
}
