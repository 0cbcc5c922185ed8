/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of common/base/nearest.
 */
#include "common/base/nearest.h"
#include "tests/lib/test.h"

static const char *nearest_to(const char *word)
{
    static const char *const names[] = {"exec",    "exclude",         "state", "health",
                                        "install", "health-interval", "id"};
    struct nearest nearest = {.word = word};

    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        nearest_offer(&nearest, names[i]);
    }
    return nearest.name != NULL ? nearest.name : "none";
}

TEST(a_mistyped_name_finds_the_nearest_one)
{
    assert_string_equal(nearest_to("exce"), "exec");
    assert_string_equal(nearest_to("excludes"), "exclude");
    assert_string_equal(nearest_to("instal"), "install");
    assert_string_equal(nearest_to("HEALTH_INTERVALL"), "health-interval");
}

TEST(another_word_finds_nothing)
{
    char word[NEAREST_BYTES_MAX + 2] = "";

    assert_string_equal(nearest_to("colour"), "none");
    assert_string_equal(nearest_to("ip"), "none");
    assert_string_equal(nearest_to(word), "none");
    memset(word, 'e', sizeof word - 1);
    assert_string_equal(nearest_to(word), "none");
    assert_string_equal(nearest_hint(&(struct nearest){.word = word}).text, "");
}
