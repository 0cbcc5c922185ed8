/* SPDX-License-Identifier: Apache-2.0
 *
 * Parses sizes and durations, as people type them and as our programs print them. See parse.h.
 *
 * Each take_ function advances *at past the text that it has parsed.
 */
#include "common/host/parse.h"

#include <string.h>
#include <strings.h>

#define BILLION 1000000000u
#define DAY_MS  UINT64_C(86400000)

/* A decimal number. Digits after the ninth of the fraction are ignored. */
struct decimal {
    uint64_t whole;
    uint64_t billionths;
};

static const struct {
    const char *words[3]; /* the first two may get a plural s */
    uint64_t ms;
} time_units[] = {
    {{"week", "week", "w"}, 7 * DAY_MS}, {{"day", "day", "d"}, DAY_MS},
    {{"hour", "hr", "h"}, 3600000},      {{"minute", "min", "m"}, 60000},
    {{"second", "sec", "s"}, 1000},      {{"millisecond", "msec", "ms"}, 1},
};

static bool is_digit(char letter)
{
    return letter >= '0' && letter <= '9';
}

static bool take_decimal(const char **at, struct decimal *out)
{
    bool is_valid = is_digit(**at);

    *out = (struct decimal){.whole = 0};
    for (; is_valid && is_digit(**at); (*at)++) {
        is_valid = !__builtin_mul_overflow(out->whole, 10u, &out->whole) &&
                   !__builtin_add_overflow(out->whole, (unsigned)(**at - '0'), &out->whole);
    }
    if (is_valid && **at == '.' && is_digit((*at)[1])) {
        (*at)++;
        for (uint64_t worth = BILLION / 10; is_digit(**at); worth /= 10, (*at)++) {
            out->billionths += (unsigned)(**at - '0') * worth;
        }
    }
    return is_valid;
}

/* Adds `number` times `unit` to *sum, rounded up, so that a small limit does not become 0, which can mean "no limit".
 * Returns false on overflow. */
static bool add_scaled(struct decimal number, uint64_t unit, uint64_t *sum)
{
    uint64_t whole = 0;
    uint64_t fraction = unit / BILLION * number.billionths +
                        (unit % BILLION * number.billionths + BILLION - 1) / BILLION;

    return !__builtin_mul_overflow(number.whole, unit, &whole) &&
           !__builtin_add_overflow(*sum, whole, sum) &&
           !__builtin_add_overflow(*sum, fraction, sum);
}

/* Returns the bytes of a unit such as M, MB or MiB, or 0 if the text is no unit. */
static uint64_t bytes_of_unit(const char *text)
{
    static const char letters[] = "kKmMgGtTpPeE";

    if (text[0] == '\0' || strcasecmp(text, "B") == 0 || strcasecmp(text, "bytes") == 0) {
        return 1;
    }
    const char *letter = strchr(letters, text[0]);
    bool is_unit = letter != NULL && (text[1] == '\0' || strcasecmp(text + 1, "B") == 0 ||
                                      strcasecmp(text + 1, "iB") == 0);
    return is_unit ? UINT64_C(1) << 10 * ((letter - letters) / 2 + 1) : 0;
}

enum err parse_bytes(const char *text, uint64_t min, uint64_t max, uint64_t *out)
{
    struct decimal number;
    uint64_t bytes = 0;

    if (!take_decimal(&text, &number)) {
        return ERR_INVALID;
    }
    uint64_t unit = bytes_of_unit(text + (text[0] == ' ' && text[1] != '\0'));
    if (unit == 0 || (unit == 1 && number.billionths != 0) || !add_scaled(number, unit, &bytes) ||
        bytes < min || bytes > max) {
        return ERR_INVALID;
    }
    *out = bytes;
    return ERR_OK;
}

/* Takes the longest name of a unit, so that "ms" is not read as "m". Returns its milliseconds, or 0 if there is none. */
static uint64_t take_time_unit(const char **at)
{
    size_t longest = 0;
    uint64_t ms = 0;

    for (size_t unit = 0; unit < sizeof time_units / sizeof time_units[0]; unit++) {
        for (size_t i = 0; i < 3; i++) {
            const char *word = time_units[unit].words[i];
            size_t len = strlen(word);
            if (len > longest && strncmp(*at, word, len) == 0) {
                longest = len + (i < 2 && (*at)[len] == 's');
                ms = time_units[unit].ms;
            }
        }
    }
    *at += longest;
    return ms;
}

bool parse_duration_prefix(const char **at, uint64_t *out_ms)
{
    static const char blanks[] = " \t\r\n";
    uint64_t previous_ms = UINT64_MAX;

    *out_ms = 0;
    do {
        struct decimal number;
        if (!take_decimal(at, &number)) {
            return false;
        }
        *at += strspn(*at, blanks);
        uint64_t unit_ms = take_time_unit(at);
        if (unit_ms == 0 || unit_ms >= previous_ms || !add_scaled(number, unit_ms, out_ms)) {
            return false;
        }
        previous_ms = unit_ms;
        *at += strspn(*at, blanks);
    } while (is_digit(**at));
    return true;
}

enum err parse_duration(const char *text, uint64_t unit_ms, uint64_t min_ms, uint64_t max_ms,
                        uint64_t *out_ms)
{
    const char *at = text;
    struct decimal number;
    uint64_t ms = 0;
    bool is_bare = take_decimal(&at, &number) && *at == '\0';
    bool is_valid = is_bare ? unit_ms != 0 && add_scaled(number, unit_ms, &ms)
                            : parse_duration_prefix(&text, &ms) && *text == '\0';

    if (!is_valid || ms < min_ms || ms > max_ms) {
        return ERR_INVALID;
    }
    *out_ms = ms;
    return ERR_OK;
}
