/* SPDX-License-Identifier: Apache-2.0
 *
 * Parses and formats moments, and formats durations. See when.h.
 *
 * Each take_ function advances *at past the text that it has parsed. If a take_ function other than take_word fails,
 * *at is undefined.
 */
#include "fs/ctl/core/when.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "common/base/clock.h"
#include "common/base/limits.h"
#include "common/host/parse.h"

#define NS_PER_S  1000000000
#define NS_PER_MS 1000000
#define DAY_S     86400
#define YEAR_ZERO 1900 /* the year from which tm_year counts */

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

/* Parses the fraction of a second, if there is one. */
static bool take_fraction(const char **at, long *out_ns)
{
    if (!take_word(at, ".")) {
        return true;
    }
    bool has_digits = is_digit(**at);
    for (long worth_ns = NS_PER_S / 10; is_digit(**at); worth_ns /= 10, (*at)++) {
        *out_ns += (**at - '0') * worth_ns;
    }
    return has_digits;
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
    return take_digits(at, 2, 59, &out->second) && take_fraction(at, &out->ns);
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

/* Returns the offset of the local zone from UTC at this time, in seconds. */
static long offset_at(time_t time)
{
    struct tm parts = {0};

    (void)localtime_r(&time, &parts);
    return parts.tm_gmtoff;
}

static int64_t ns_of(time_t seconds, long ns)
{
    return clock_date_ns(&(struct timespec){.tv_sec = seconds, .tv_nsec = ns});
}

static struct when time_on(struct tm day, const struct time_of_day *time)
{
    day.tm_hour = time->hour;
    day.tm_min = time->minute;
    day.tm_sec = time->second;
    time_t as_utc = timegm(&day);
    if (time->has_zone) {
        return (struct when){.time_ns = ns_of(as_utc - time->offset_s, time->ns)};
    }
    long before = offset_at(as_utc - DAY_S);
    long after = offset_at(as_utc + DAY_S);
    if (before > after && offset_at(as_utc - before) == before &&
        offset_at(as_utc - after) == after) {
        return (struct when){.time_ns = ns_of(as_utc - before, time->ns),
                             .again_ns = ns_of(as_utc - after, time->ns)};
    }
    day.tm_isdst = -1;
    return (struct when){.time_ns = ns_of(mktime(&day), time->ns)};
}

/* Returns the given time of day on the date `days` days before today. Days are counted in the zone of `time`. */
static struct when time_days_ago(int64_t now_ns, int days, const struct time_of_day *time)
{
    time_t now = (time_t)(now_ns / NS_PER_S) + time->offset_s;
    struct tm day = {0};

    if (time->has_zone) {
        (void)gmtime_r(&now, &day);
    } else {
        (void)localtime_r(&now, &day);
    }
    day.tm_mday -= days;
    return time_on(day, time);
}

static bool parse_ago(const char *at, int64_t now_ns, struct when *out)
{
    uint64_t ms = 0;

    if (!parse_duration_prefix(&at, &ms) || ms < 1000 || ms > HISTORY_KEEP_MS_MAX) {
        return false;
    }
    (void)take_word(&at, "ago");
    *out = (struct when){.time_ns = now_ns - (int64_t)ms * NS_PER_MS};
    return is_end(at);
}

static bool parse_seconds(const char *at, struct when *out)
{
    uint64_t seconds = 0;
    long ns = 0;

    if (!take_word(&at, "@") || !take_number(&at, &seconds) || seconds > INT64_MAX ||
        !take_fraction(&at, &ns)) {
        return false;
    }
    *out = (struct when){.time_ns = ns_of((time_t)seconds, ns)};
    return is_end(at);
}

static bool parse_recent(const char *at, int64_t now_ns, struct when *out)
{
    struct time_of_day time = {0};
    bool is_yesterday = take_word(&at, "yesterday");

    skip_blanks(&at);
    if (is_yesterday && is_end(at)) {
        *out = (struct when){.time_ns = now_ns - (int64_t)DAY_S * NS_PER_S};
        return true;
    }
    if (!parse_time_of_day(at, &time)) {
        return false;
    }
    *out = time_days_ago(now_ns, 0, &time);
    if (is_yesterday || out->time_ns > now_ns) {
        *out = time_days_ago(now_ns, 1, &time);
    }
    return true;
}

static bool parse_date(const char *at, struct when *out)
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
    *out = time_on(day, &time);
    return true;
}

/* Parses a zxid, alone or after its time, as our messages print it. */
static bool parse_zxid(const char *text, uint64_t *out)
{
    const char *at = strstr(text, "(zxid ");
    char time[sizeof(struct when_text)];
    struct when ignored;

    if (at == NULL) {
        return take_number(&text, out) && *out != 0 && is_end(text);
    }
    (void)snprintf(time, sizeof time, "%.*s", (int)(at - text), text);
    return parse_date(time, &ignored) && take_word(&at, "(zxid ") && take_number(&at, out) &&
           *out != 0 && take_word(&at, ")") && is_end(at);
}

enum err when_parse(const char *text, int64_t now_ns, struct when *out)
{
    struct when when;
    uint64_t zxid = 0;

    tzset();
    skip_blanks(&text);
    const char *at = text;
    if ((take_word(&at, "now") && is_end(at)) || parse_zxid(text, &zxid)) {
        *out = (struct when){.zxid = zxid};
        return ERR_OK;
    }
    if (!parse_ago(text, now_ns, &when) && !parse_seconds(text, &when) &&
        !parse_recent(text, now_ns, &when) && !parse_date(text, &when)) {
        return ERR_INVALID;
    }
    /* struct when needs a positive time, so a time before 1970 becomes 1 ns. That is harmless, because no history is
     * that old. A repetition that is still to come cannot be meant. */
    *out =
        (struct when){.time_ns = when.time_ns > 0 ? when.time_ns : 1,
                      .again_ns = when.again_ns > 0 && when.again_ns <= now_ns ? when.again_ns : 0};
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
    static const struct {
        const char *name;
        uint64_t ms;
    } units[] = {{"day", 1000ull * DAY_S}, {"hour", 3600000}, {"minute", 60000}, {"second", 1000}};
    struct when_text out;

    (void)snprintf(out.text, sizeof out.text, "%" PRIu64 " ms", ms);
    for (size_t i = 0; i < sizeof units / sizeof units[0]; i++) {
        if (ms % units[i].ms == 0) {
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
