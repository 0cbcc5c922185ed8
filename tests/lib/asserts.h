/* SPDX-License-Identifier: Apache-2.0
 *
 * Assertions and small helpers that cmocka lacks. A failed assertion reports the line of its caller.
 */
#pragma once

#include "common/base/check.h"
#include "common/base/limits.h"
#include "common/host/parse.h"
#include "tests/lib/test.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

#define UNUSED __attribute__((unused))

#define assert_ok(call) assert_int_equal(call, ERR_OK)

/* Compares two integers in a loop over a table. A failure prints the text `row`. */
#define assert_row_equal(row, actual, expected)                        \
    assert_string_equal(formatted("%s: %jd", row, (intmax_t)(actual)), \
                        formatted("%s: %jd", row, (intmax_t)(expected)))

/* The `len` bytes must equal the string `text`. */
#define assert_bytes(bytes, len, text)         \
    do {                                       \
        assert_int_equal(len, strlen(text));   \
        assert_memory_equal(bytes, text, len); \
    } while (0)

/* Checks that a value with `data` and `len`, such as a struct buffer, holds exactly this text. */
#define assert_text(bytes, text)                                                                 \
    do {                                                                                         \
        const __typeof__(bytes) found_ = (bytes);                                                \
        assert_int_equal(found_.len, strlen(text));                                              \
        assert_memory_equal(found_.len != 0 ? (const void *)found_.data : "", text, found_.len); \
    } while (0)

#define assert_contains(text, part) assert_non_null(strstr((const char *)(text), part))

/* Formats a short text. The result stays valid during the next 15 calls. */
__attribute__((format(printf, 1, 2))) static inline const char *formatted(const char *format, ...)
{
    static char texts[16][4096];
    static size_t calls;
    char *text = texts[calls++ % COUNT(texts)];
    va_list arguments;

    va_start(arguments, format);
    CHECK((size_t)vsnprintf(text, sizeof(texts[0]), format, arguments) < sizeof(texts[0]));
    va_end(arguments);
    return text;
}

/* Copies bytes to a block of exactly their length, so that the address sanitizer sees every read beyond it. The copy
 * is valid until the next call. */
static inline const uint8_t *exact_copy(const void *bytes, size_t len)
{
    static uint8_t *copy;

    free(copy);
    copy = malloc(len != 0 ? len : 1);
    CHECK(copy != NULL);
    return len != 0 ? memcpy(copy, bytes, len) : copy;
}

/* Prints and returns the number in the environment variable SEED, or `otherwise` if it is not set. */
static inline unsigned test_seed(uint64_t otherwise)
{
    const char *given = getenv("SEED");
    uint64_t seed = otherwise;

    assert_true(given == NULL || parse_u64(given, 0, UINT32_MAX, &seed) == ERR_OK);
    printf("# SEED=%u\n", (unsigned)seed);
    return (unsigned)seed;
}
