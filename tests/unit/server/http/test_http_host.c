/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the names by which browsers may ask for the pages of a replica.
 */
#include "server/http/http.h"
#include "tests/lib/asserts.h"

static const struct http_names names = {.name = {"0.0.0.0", "", "db1"}};

TEST(addresses_and_own_names_are_known)
{
    static const char *const known[] = {"127.0.0.1", "127.0.0.1:8080", "[::1]:8080",
                                        "10.1.2.3",  "localhost:8080", "LocalHost",
                                        "db1",       "DB1:8080"};

    for (size_t i = 0; i < COUNT(known); i++) {
        assert_true(http_host_is_known(&names, known[i]));
    }
}

/* Otherwise a stranger's page could read ours by DNS rebinding. */
TEST(names_of_strangers_are_refused)
{
    assert_false(http_host_is_known(&names, "evil.example"));
    assert_false(http_host_is_known(&names, "db1.evil.example"));
    assert_false(http_host_is_known(&names, "localhost.evil.example"));
    assert_false(http_host_is_known(&names, "127.0.0.1.evil.example"));
    assert_false(http_host_is_known(&names, ""));
    assert_false(http_host_is_known(&names, ":8080"));
    assert_false(http_host_is_known(&names, "db1:x"));
    assert_false(http_host_is_known(&names, "[::1"));
}
