/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of common/base/utf8.
 */
#include "common/base/utf8.h"

#include <jansson.h>

#include "tests/lib/asserts.h"

static size_t fit(const char *text, size_t bytes_max)
{
    return utf8_fit((const uint8_t *)text, strlen(text), bytes_max);
}

TEST(each_length_gives_its_code_point)
{
    static const struct {
        const char *text;
        uint32_t point;
    } cases[] = {
        {"a", 'a'}, {"\xC3\xA4", 0xE4}, {"\xE2\x82\xAC", 0x20AC}, {"\xF4\x8F\xBF\xBF", 0x10FFFF}};

    for (size_t i = 0; i < COUNT(cases); i++) {
        const uint8_t *bytes = (const uint8_t *)cases[i].text;
        uint32_t point = 0;
        assert_int_equal(utf8_decode(bytes, i + 2, &point), i + 1);
        assert_int_equal(point, cases[i].point);
        assert_true(i == 0 || utf8_decode(bytes, i, &point) == 0);
    }
}

/* The first two bytes decide whether a character is overlong, a surrogate or too large. */
TEST(the_decoder_accepts_what_jansson_accepts)
{
    for (unsigned start = 0; start <= UINT16_MAX; start++) {
        const uint8_t bytes[] = {(uint8_t)(start >> 8), (uint8_t)start, 0x80, 0xBF};
        uint32_t point = 0;
        size_t valid_len = 0;
        for (size_t len = sizeof bytes; len > 0; len--) {
            json_t *text = json_stringn((const char *)bytes, len);
            valid_len = text != NULL ? len : valid_len;
            json_decref(text);
        }
        assert_int_equal(utf8_decode(bytes, sizeof bytes, &point), valid_len);
    }
}

TEST(a_cut_splits_no_character_and_drops_at_most_three_other_bytes)
{
    assert_int_equal(fit("ab", 2), 2);
    assert_int_equal(fit("a\xC3\xA4z", 2), 1);
    assert_int_equal(fit("a\xC3\xA4z", 3), 3);
    assert_int_equal(fit("\xF0\x9F\x98\x80", 3), 0);
    assert_int_equal(fit("\x80\x80\x80\x80\x80\x80", 5), 2);
    assert_int_equal(fit("\x80\x80", 1), 0);
}

TEST(only_a_whole_byte_order_mark_counts)
{
    assert_int_equal(utf8_bom_bytes(UTF8_BOM "a", 4), 3);
    assert_int_equal(utf8_bom_bytes(UTF8_BOM, 2), 0);
    assert_int_equal(utf8_bom_bytes(NULL, 0), 0);
}
