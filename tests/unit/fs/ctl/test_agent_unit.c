/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/ctl/agent/unit: what the output of systemctl means.
 */
#include "fs/ctl/agent/machine/unit.h"
#include "tests/lib/test.h"

#define LOADED "LoadState=loaded\n"
/* The unit has started at the time 10, and was active from 20 to 40. */
#define RAN                                                                    \
    LOADED "InactiveExitTimestampMonotonic=10\nActiveEnterTimestampMonotonic=" \
           "20\nActiveExitTimestampMonotonic=40\n"
#define STOPPED  RAN "ExecMainExitTimestampMonotonic=50\n"
#define EXITED   RAN "ExecMainExitTimestampMonotonic=30\n"
#define INACTIVE "ActiveState=inactive\nResult=success\n"
#define FAILED   "ActiveState=failed\nResult="

TEST(the_order_of_two_times_tells_a_stop_from_an_exit)
{
    static const struct {
        const char *output;
        enum unit_state state;
    } cases[] = {
        {STOPPED INACTIVE, UNIT_STOPPED},
        {STOPPED FAILED "exit-code\nExecMainStatus=143", UNIT_STOPPED},
        {STOPPED FAILED "timeout", UNIT_STOPPED},
        {STOPPED FAILED "exit-code\nExecMainStatus=1\nType=notify", UNIT_FAILED},
        {STOPPED FAILED "core-dump\nType=notify-reload", UNIT_FAILED},
        {STOPPED FAILED "timeout\nType=notify", UNIT_STOPPED},
        {STOPPED FAILED "exit-code\nExecMainStatus=143\nType=notify", UNIT_STOPPED},
        {STOPPED FAILED "exit-code\nExecMainStatus=0\nType=notify", UNIT_STOPPED},
        {STOPPED INACTIVE "Type=notify", UNIT_STOPPED},
        {STOPPED FAILED "watchdog", UNIT_FAILED},
        {"InactiveExitTimestampMonotonic=60\n" STOPPED FAILED "exit-code", UNIT_FAILED},
        {RAN FAILED "exit-code\nRemainAfterExit=yes", UNIT_STOPPED},
        {EXITED INACTIVE, UNIT_EXITED},
        {EXITED FAILED "exit-code\nExecMainStatus=0", UNIT_EXITED},
        {EXITED FAILED "exit-code\nExecMainStatus=143", UNIT_FAILED},
        {EXITED FAILED "start-limit-hit\nExecMainStatus=0", UNIT_FAILED},
        {EXITED INACTIVE "TriggeredBy=app.timer", UNIT_STOPPED},
        {LOADED INACTIVE, UNIT_STOPPED},
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct unit unit = {.name = "app"};
        unit_parse(&unit, cases[i].output);
        assert_int_equal(unit.state, cases[i].state);
        unit.must_run = true;
        unit_parse(&unit, cases[i].output);
        assert_int_equal(unit.state, UNIT_FAILED);
    }
}

TEST(a_stop_between_two_restarts_is_a_stop_even_after_a_reload)
{
    struct unit unit = {.name = "app", .must_run = true};

    unit_parse(&unit, EXITED "ActiveState=inactive\nResult=exit-code\nExecMainStatus=1");
    assert_int_equal(unit.state, UNIT_STOPPED);
}

TEST(only_a_forking_unit_that_had_a_process_can_lose_its_daemon)
{
    struct unit unit = {.name = "app"};

    unit_parse(&unit, LOADED "Type=forking\nActiveState=active\nSubState=exited");
    assert_false(unit_has_lost_daemon(&unit));
    unit_parse(&unit, LOADED "Type=forking\nActiveState=active\nSubState=running");
    assert_false(unit_has_lost_daemon(&unit));
    unit_parse(&unit, LOADED "Type=forking\nActiveState=active\nSubState=exited");
    assert_true(unit_has_lost_daemon(&unit));
}

TEST(the_socket_decides_for_an_inactive_unit)
{
    static const char *const sockets[] = {[UNIT_STOPPED] = "ActiveState=inactive",
                                          [UNIT_LISTENING] = "ActiveState=active",
                                          [UNIT_FAILED] = "ActiveState=failed"};
    struct unit unit = {.name = "app"};

    for (size_t expected = 0; expected <= UNIT_FAILED; expected++) {
        if (sockets[expected] != NULL) {
            unit_parse(&unit, LOADED "ActiveState=inactive\nTriggeredBy=app.timer web.socket\n");
            assert_string_equal(unit.socket, "web.socket");
            unit_parse_socket(&unit, sockets[expected]);
            assert_int_equal(unit.state, expected);
        }
    }
    unit_parse(&unit, LOADED "ActiveState=inactive\nTriggeredBy=app.timer\n");
    assert_string_equal(unit.socket, "");
}

TEST(only_a_unit_that_runs_nothing_stands_for_its_own_instances)
{
    const char *output = "Type=oneshot\nId=db.service\nPropagatesReloadTo=db@-.service "
                         "dbus.service \"db@a\\\\x2db.service\"\n";
    char name[UNIT_NAME_BYTES];

    assert_true(unit_find_instance(output, 0, name));
    assert_string_equal(name, "db@-.service");
    assert_true(unit_find_instance(output, 1, name));
    assert_string_equal(name, "db@a\\x2db.service");
    assert_false(unit_find_instance(output, 2, name));
    assert_false(unit_find_instance("Type=simple\nId=db.service\nPropagatesReloadTo=db@a.service\n",
                                    0, name));
}
