/* SPDX-License-Identifier: Apache-2.0
 *
 * The list of a test program's tests.
 */
#include "tests/lib/test.h"

#include "common/base/check.h"

#define TESTS_MAX 256

static struct CMUnitTest tests[TESTS_MAX];
static int lines[TESTS_MAX];
static size_t count;

/* Sorts by line, because the compiler may run constructors in any order. */
void test_register(struct CMUnitTest test, int line)
{
    CHECK(count < TESTS_MAX);
    size_t place = count++;
    for (; place > 0 && lines[place - 1] > line; place--) {
        tests[place] = tests[place - 1];
        lines[place] = lines[place - 1];
    }
    tests[place] = test;
    lines[place] = line;
}

int test_run_all(CMFixtureFunction setup, CMFixtureFunction teardown)
{
    CHECK(count > 0);
    return _cmocka_run_group_tests("tests", tests, count, setup, teardown) == 0 ? 0 : 1;
}
