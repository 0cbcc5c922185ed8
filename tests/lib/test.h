/* SPDX-License-Identifier: Apache-2.0
 *
 * Defines cmocka tests that register themselves, and includes the headers that nearly every test needs.
 *
 * The tests of a file run in the order of their lines. A file needs a `main` only if it has work to do before
 * `test_run_all`.
 */
#pragma once

#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

/* Defines a test without a fixture. The body follows. */
#define TEST(name) TEST_DEFINE(name, void, NULL, NULL, unused)

/* Names the fixture of a file's TEST_F tests: its type, and the cmocka functions that run before and after each test.
 * Either function may be NULL. The type is `void` if `setup` stores no state. */
#define FIXTURE(type, setup, teardown)                                           \
    typedef __typeof__(type) test_fixture;                                       \
    __attribute__((unused)) static const CMFixtureFunction test_setup = (setup); \
    __attribute__((unused)) static const CMFixtureFunction test_teardown = (teardown)

/* Defines a test with the file's fixture. In the body, `fixture` points to the state that `setup` stored. */
#define TEST_F(name) TEST_WITH(name, test_setup, test_teardown)

/* Like TEST_F, but with other functions before and after the test. */
#define TEST_WITH(name, setup, teardown) TEST_DEFINE(name, test_fixture, setup, teardown, fixture)

/* NOLINTBEGIN(bugprone-macro-parentheses): `type` and `parameter` are parts of a declaration. */
#define TEST_DEFINE(name, type, setup, teardown, parameter)                                     \
    static void name(type *parameter);                                                          \
    static void name##_run(void **state)                                                        \
    {                                                                                           \
        name(*state);                                                                           \
    }                                                                                           \
    __attribute__((constructor)) static void name##_register(void)                              \
    {                                                                                           \
        test_register((struct CMUnitTest){#name, name##_run, setup, teardown, NULL}, __LINE__); \
    }                                                                                           \
    static void name(__attribute__((unused)) type *parameter)
/* NOLINTEND(bugprone-macro-parentheses) */

/* Adds a test. It runs after those with the same or a lower `line`. */
void test_register(struct CMUnitTest test, int line);

/* Runs all tests, or those with $TEST_WORD in their name, and returns the exit status. A word that matches nothing fails.
 * `setup` and `teardown` run once for all of them; either may be NULL. */
int test_run_all(CMFixtureFunction setup, CMFixtureFunction teardown);
