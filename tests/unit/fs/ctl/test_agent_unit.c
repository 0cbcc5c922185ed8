/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/ctl/agent/unit: what the output of systemctl means.
 */
#include "fs/ctl/agent/unit.h"
#include "tests/lib/test.h"

#define LOADED "LoadState=loaded\n"
#define EXITED LOADED "ActiveState=failed\nResult=exit-code\nExecMainStatus="

TEST(status_143_is_a_stop_unless_a_reload_has_caused_it)
{
    struct unit unit = {.name = "app"};

    unit_parse(&unit, EXITED "1\n");
    assert_int_equal(unit.state, UNIT_FAILED);
    unit_parse(&unit, EXITED "143\n");
    assert_int_equal(unit.state, UNIT_STOPPED);
    unit.must_run = true;
    unit_parse(&unit, EXITED "143\n");
    assert_int_equal(unit.state, UNIT_FAILED);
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
