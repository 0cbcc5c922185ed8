/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the names by which browsers may ask for the pages of a replica.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "server/http/http.h"

static const struct http_names names = {.name = {"0.0.0.0", "", "db1"}};

static void addresses_and_own_names_are_known(void **state)
{
    static const char *const known[] = {"127.0.0.1", "127.0.0.1:8080", "[::1]:8080",
                                        "10.1.2.3",  "localhost:8080", "LocalHost",
                                        "db1",       "DB1:8080"};

    (void)state;
    for (size_t i = 0; i < sizeof(known) / sizeof(known[0]); i++) {
        assert_true(http_host_is_known(&names, known[i]));
    }
}

/* Otherwise a stranger's page could read ours by DNS rebinding. */
static void names_of_strangers_are_refused(void **state)
{
    static const char *const unknown[] = {"evil.example",
                                          "db1.evil.example",
                                          "localhost.evil.example",
                                          "127.0.0.1.evil.example",
                                          "",
                                          ":8080",
                                          "db1:x",
                                          "[::1"};

    (void)state;
    for (size_t i = 0; i < sizeof(unknown) / sizeof(unknown[0]); i++) {
        assert_false(http_host_is_known(&names, unknown[i]));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(addresses_and_own_names_are_known),
        cmocka_unit_test(names_of_strangers_are_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
