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

static void keep_tests_with(const char *word)
{
    size_t kept = 0;

    for (size_t i = 0; i < count; i++) {
        if (strstr(tests[i].name, word) != NULL) {
            tests[kept++] = tests[i];
        }
    }
    count = kept;
}

int test_run_all(CMFixtureFunction setup, CMFixtureFunction teardown)
{
    const char *word = getenv("TEST_WORD");

    CHECK(count > 0);
    if (word != NULL) {
        keep_tests_with(word);
        if (count == 0) {
            (void)fprintf(stderr, "no test has \"%s\" in its name\n", word);
            return 1;
        }
    }
    return _cmocka_run_group_tests("tests", tests, count, setup, teardown) == 0 ? 0 : 1;
}
