/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of a client that moves to a better replica.
 */
#include "tests/lib/client_bench.h"

static void expect_merit(const char *list, size_t server, size_t in_use, enum server_merit merit)
{
    static struct servers servers;

    assert_int_equal(servers_parse(list, &servers, &(struct buffer){0}), ERR_OK);
    servers_learn(&servers, "203.0.113.9", 9, 0);
    assert_int_equal(servers_compare(&servers, server, in_use), merit);
    servers_done(&servers);
}

TEST(named_servers_beat_learned_ones_and_those_on_this_host_beat_the_rest)
{
    expect_merit("203.0.113.1", 0, 1, SERVER_BETTER);
    expect_merit("203.0.113.1", 1, 0, SERVER_WORSE);
    expect_merit("203.0.113.1", 0, 0, SERVER_WORSE);
    expect_merit("203.0.113.1,203.0.113.2", 1, 0, SERVER_EQUAL);
    expect_merit("127.0.0.1,203.0.113.2", 0, 1, SERVER_BETTER);
    expect_merit("127.0.0.1,203.0.113.2", 1, 0, SERVER_WORSE);
    expect_merit("unix:/a,unix:/b", 0, 1, SERVER_BETTER);
    expect_merit("unix:/a,unix:/b", 1, 0, SERVER_WORSE);
}

TEST(a_name_behind_which_different_replicas_answer_is_compared_with_itself)
{
    static struct servers servers;

    assert_int_equal(servers_parse("203.0.113.1", &servers, &(struct buffer){0}), ERR_OK);
    server_note_welcome(&servers.list[0], 1);
    server_note_welcome(&servers.list[0], 1);
    assert_int_equal(servers_compare(&servers, 0, 0), SERVER_WORSE);
    server_note_welcome(&servers.list[0], 2);
    assert_int_equal(servers_compare(&servers, 0, 0), SERVER_EQUAL);
    servers_done(&servers);
}

TEST_F(a_client_moves_back_with_its_session_once_the_first_replica_has_a_leader)
{
    bench.timers.scout_ms = 40;
    bench_attach(2);
    first->leader = 0;
    fake_break(first);
    wait_ready(2);
    RUN_UNTIL(first->hellos >= 3);
    assert_int_equal(first->opens, 1);
    first->leader = 1;
    wait_ready(3);
    assert_int_equal(first->opens, 2);
    assert_int_equal(first->open_session, first->session);
    assert_int_equal(second->opens, 1);
}

TEST_F(a_client_stays_until_the_better_replica_remembers_all_changes_that_it_lacks)
{
    bench.timers.scout_ms = 40;
    bench_attach(2);
    first->changes_from = 1000;
    fake_break(first);
    wait_ready(2);
    RUN_UNTIL(first->hellos >= 3);
    assert_int_equal(first->opens, 1);
    first->changes_from = 0;
    wait_ready(3);
}

TEST(a_full_list_forgets_former_members_but_not_the_named_server_or_the_one_in_use)
{
    struct servers servers;
    struct buffer error = {0};
    char name[16];

    assert_int_equal(servers_parse("named", &servers, &error), ERR_OK);
    assert_true(servers_learn(&servers, "used", 4, 0));
    for (unsigned member = 0; member < 3 * SERVERS_MAX; member++) {
        for (size_t i = 0; i < servers.count; i++) {
            servers.list[i].is_member = false;
        }
        assert_int_equal(servers_learn(&servers, "stays", 5, 1), member == 0);
        size_t len = (size_t)snprintf(name, sizeof name, "host%u", member);
        assert_true(servers_learn(&servers, name, len, 1));
    }
    assert_string_equal(servers.list[0].address, "named");
    assert_string_equal(servers.list[1].address, "used");
    assert_true(servers.list[2].is_member);
    servers_done(&servers);
}
