/* SPDX-License-Identifier: Apache-2.0
 *
 * Parses and formats moments and durations. See when.h.
 *
 * Each take_ function advances *at past the text that it has parsed. If a take_ function other than take_word fails,
 * *at is undefined.
 */
#include "fs/ctl/when.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "common/clock.h"
#include "common/limits.h"

#define NS_PER_S  1000000000
#define NS_PER_MS 1000000
#define DAY_S     86400
#define YEAR_ZERO 1900 /* the year from which tm_year counts */

static const struct {
    const char *letter;
    const char *name; /* NULL for a unit that is parsed but never printed */
    uint64_t ms;
} units[] = {{"w", NULL, 7000ull * DAY_S},
             {"d", "day", 1000ull * DAY_S},
             {"h", "hour", 3600000},
             {"m", "minute", 60000},
             {"s", "second", 1000}};
#define UNITS (sizeof units / sizeof units[0])

struct time_of_day {
    int hour;
    int minute;
    int second;
    long ns;
    bool has_zone;
    int offset_s; /* the zone's offset, in seconds east of UTC */
};

/* ---- words and numbers ---- */

static bool is_digit(char letter)
{
    return letter >= '0' && letter <= '9';
}

static void skip_blanks(const char **at)
{
    *at += strspn(*at, " \t\r\n");
}

static bool is_end(const char *at)
{
    skip_blanks(&at);
    return *at == '\0';
}

static bool take_word(const char **at, const char *word)
{
    size_t len = strlen(word);
    bool is_there = strncmp(*at, word, len) == 0;

    *at += is_there ? len : 0;
    return is_there;
}

static bool take_number(const char **at, uint64_t *out)
{
    bool is_valid = is_digit(**at);

    for (*out = 0; is_valid && is_digit(**at); (*at)++) {
        is_valid = !__builtin_mul_overflow(*out, 10u, out) &&
                   !__builtin_add_overflow(*out, (unsigned)(**at - '0'), out);
    }
    return is_valid;
}

/* Parses a number of exactly `digits` digits. Returns false if there is none, or if it exceeds `max`. */
static bool take_digits(const char **at, int digits, int max, int *out)
{
    for (*out = 0; digits > 0 && is_digit(**at); digits--, (*at)++) {
        *out = *out * 10 + (**at - '0');
    }
    return digits == 0 && *out <= max;
}

static bool take_duration(const char **at, uint64_t *out_ms)
{
    uint64_t count = 0;

    if (!take_number(at, &count) || count == 0) {
        return false;
    }
    for (size_t i = 0; i < UNITS; i++) {
        if (take_word(at, units[i].letter)) {
            return !__builtin_mul_overflow(count, units[i].ms, out_ms) &&
                   *out_ms <= HISTORY_KEEP_MS_MAX;
        }
    }
    return false;
}

/* ---- dates and times ---- */

static bool take_zone(const char **at, struct time_of_day *out)
{
    int hours = 0;
    int minutes = 0;

    skip_blanks(at);
    out->has_zone = **at != '\0';
    if (!out->has_zone || take_word(at, "Z") || take_word(at, "UTC")) {
        return true;
    }
    bool is_west = take_word(at, "-");
    if ((!is_west && !take_word(at, "+")) || !take_digits(at, 2, 23, &hours)) {
        return false;
    }
    if ((take_word(at, ":") || is_digit(**at)) && !take_digits(at, 2, 59, &minutes)) {
        return false;
    }
    out->offset_s = (hours * 3600 + minutes * 60) * (is_west ? -1 : 1);
    return true;
}

static bool take_seconds(const char **at, struct time_of_day *out)
{
    if (!take_digits(at, 2, 59, &out->second)) {
        return false;
    }
    if (!take_word(at, ".")) {
        return true;
    }
    bool has_digits = is_digit(**at);
    for (long worth_ns = NS_PER_S / 10; is_digit(**at); worth_ns /= 10, (*at)++) {
        out->ns += (**at - '0') * worth_ns;
    }
    return has_digits;
}

/* Parses a time of day, which must extend to the end of the text. */
static bool parse_time_of_day(const char *at, struct time_of_day *out)
{
    int hour_digits = at[0] != '\0' && at[1] == ':' ? 1 : 2;

    return take_digits(&at, hour_digits, 23, &out->hour) && take_word(&at, ":") &&
           take_digits(&at, 2, 59, &out->minute) &&
           (!take_word(&at, ":") || take_seconds(&at, out)) && take_zone(&at, out) && is_end(at);
}

static bool take_date(const char **at, struct tm *out)
{
    int year = 0;
    int month = 0;
    int day = 0;

    if (!take_digits(at, 4, 9999, &year) || !take_word(at, "-") ||
        !take_digits(at, 2, 12, &month) || !take_word(at, "-") || !take_digits(at, 2, 31, &day)) {
        return false;
    }
    *out = (struct tm){.tm_year = year - YEAR_ZERO, .tm_mon = month - 1, .tm_mday = day};
    /* Reject an invalid day, such as April 31. timegm moves such a day into another month. */
    (void)timegm(out);
    return out->tm_mon == month - 1;
}

static int64_t time_on(struct tm day, const struct time_of_day *time)
{
    day.tm_hour = time->hour;
    day.tm_min = time->minute;
    day.tm_sec = time->second;
    day.tm_isdst = -1;
    time_t seconds = time->has_zone ? timegm(&day) - time->offset_s : mktime(&day);
    return clock_date_ns(&(struct timespec){.tv_sec = seconds, .tv_nsec = time->ns});
}

/* Returns the given time of day on the date `days` days before today. Days are counted in the zone of `time`. */
static int64_t time_days_ago(int64_t now_ns, int days, const struct time_of_day *time)
{
    time_t now = (time_t)(now_ns / NS_PER_S) + time->offset_s;
    struct tm day = {0};

    (void)(time->has_zone ? gmtime_r(&now, &day) : localtime_r(&now, &day));
    day.tm_mday -= days;
    return time_on(day, time);
}

static bool parse_ago(const char *at, int64_t now_ns, int64_t *out_ns)
{
    uint64_t ms = 0;

    if (!take_duration(&at, &ms)) {
        return false;
    }
    skip_blanks(&at);
    (void)take_word(&at, "ago");
    *out_ns = now_ns - (int64_t)ms * NS_PER_MS;
    return is_end(at);
}

static bool parse_recent(const char *at, int64_t now_ns, int64_t *out_ns)
{
    struct time_of_day time = {0};
    bool is_yesterday = take_word(&at, "yesterday");

    skip_blanks(&at);
    if (is_yesterday && is_end(at)) {
        *out_ns = now_ns - (int64_t)DAY_S * NS_PER_S;
        return true;
    }
    if (!parse_time_of_day(at, &time)) {
        return false;
    }
    *out_ns = time_days_ago(now_ns, 0, &time);
    if (is_yesterday || *out_ns > now_ns) {
        *out_ns = time_days_ago(now_ns, 1, &time);
    }
    return true;
}

static bool parse_date(const char *at, int64_t *out_ns)
{
    struct time_of_day time = {0};
    struct tm day;

    if (!take_date(&at, &day)) {
        return false;
    }
    if (!is_end(at)) {
        if (!take_word(&at, "T") && !take_word(&at, " ")) {
            return false;
        }
        skip_blanks(&at);
        if (!parse_time_of_day(at, &time)) {
            return false;
        }
    }
    *out_ns = time_on(day, &time);
    return true;
}

enum err when_parse(const char *text, int64_t now_ns, struct when *out)
{
    uint64_t zxid = 0;
    int64_t time_ns = 0;

    tzset();
    skip_blanks(&text);
    const char *at = text;
    if (take_number(&at, &zxid) && zxid != 0 && is_end(at)) {
        *out = (struct when){.zxid = zxid};
        return ERR_OK;
    }
    if (!parse_ago(text, now_ns, &time_ns) && !parse_recent(text, now_ns, &time_ns) &&
        !parse_date(text, &time_ns)) {
        return ERR_INVALID;
    }
    /* struct when needs a positive time, so a time before 1970 becomes 1 ns. That is harmless, because no history is
     * that old. */
    *out = (struct when){.time_ns = time_ns > 0 ? time_ns : 1};
    return ERR_OK;
}

enum err when_parse_duration(const char *text, uint64_t *out_ms)
{
    uint64_t ms = 0;

    if (!take_duration(&text, &ms) || *text != '\0') {
        return ERR_INVALID;
    }
    *out_ms = ms;
    return ERR_OK;
}

struct when_text when_format(int64_t time_ns)
{
    struct when_text out = {"?"};
    time_t seconds = (time_t)(time_ns / NS_PER_S);
    struct tm parts;

    tzset();
    if (localtime_r(&seconds, &parts) == NULL) {
        return out;
    }
    if (parts.tm_gmtoff == 0) {
        (void)strftime(out.text, sizeof out.text, "%Y-%m-%d %H:%M:%S UTC", &parts);
    } else {
        (void)strftime(out.text, sizeof out.text, "%Y-%m-%d %H:%M:%S %z", &parts);
    }
    return out;
}

struct when_text when_format_duration(uint64_t ms)
{
    struct when_text out;

    (void)snprintf(out.text, sizeof out.text, "%" PRIu64 " ms", ms);
    for (size_t i = 0; i < UNITS; i++) {
        if (units[i].name != NULL && ms % units[i].ms == 0) {
            (void)snprintf(out.text, sizeof out.text, "%" PRIu64 " %s%s", ms / units[i].ms,
                           units[i].name, ms == units[i].ms ? "" : "s");
            break;
        }
    }
    return out;
}

bool when_is_utc(void)
{
    tzset();
    return timezone == 0 && daylight == 0;
}
