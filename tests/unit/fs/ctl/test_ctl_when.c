/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/ctl/core/when: moments and durations as people write them.
 */
#include "common/host/parse.h"
#include "fs/ctl/core/when.h"
#include "tests/lib/test.h"

#define ROWS(array) (sizeof(array) / sizeof((array)[0]))
#define NS_PER_S    INT64_C(1000000000)
#define HOUR        INT64_C(3600)
#define DAY         (24 * HOUR)
#define MIDNIGHT    INT64_C(1797724800) /* 2026-12-20 00:00:00 UTC */
#define NOON        (MIDNIGHT + 12 * HOUR)
#define SUMMER      INT64_C(1774746000) /* 2026-03-29 01:00:00 UTC: Berlin's clocks go from 2 to 3 */
#define AUTUMN      INT64_C(1792890000) /* 2026-10-25 01:00:00 UTC: they go from 3 to 2 */
#define BERLIN      "CET-1CEST,M3.5.0,M10.5.0/3"

static void use_zone(const char *zone)
{
    assert_int_equal(setenv("TZ", zone, /* overwrite */ 1), 0);
}

static int64_t ns_of(const char *text, int64_t now_s)
{
    struct when when;

    if (when_parse(text, now_s * NS_PER_S, &when) != ERR_OK) {
        fail_msg("'%s' is refused", text);
    }
    assert_int_equal(when.zxid, 0);
    return when.time_ns;
}

TEST(a_number_is_a_zxid)
{
    struct when when;

    assert_int_equal(when_parse(" 1800\r\n", NOON * NS_PER_S, &when), ERR_OK);
    assert_true(when.zxid == 1800 && when.time_ns == 0);
    assert_int_equal(when_parse("18446744073709551615", NOON * NS_PER_S, &when), ERR_OK);
    assert_true(when.zxid == UINT64_MAX);
}

TEST(now_is_the_newest_state_and_a_printed_moment_is_its_zxid)
{
    struct when when;

    assert_int_equal(when_parse("now", NOON * NS_PER_S, &when), ERR_OK);
    assert_true(when.zxid == 0 && when.time_ns == 0);
    assert_int_equal(when_parse("2026-11-20 07:12:03 +0100 (zxid 5012)", NOON * NS_PER_S, &when),
                     ERR_OK);
    assert_true(when.zxid == 5012 && when.time_ns == 0);
}

TEST(a_local_time_that_has_occurred_twice_is_ambiguous)
{
    static const struct {
        const char *text;
        int64_t now, first, again;
    } rows[] = {
        {"2026-10-25 02:30", NOON, AUTUMN - HOUR / 2, AUTUMN + HOUR / 2},
        {"02:00", AUTUMN + 2 * HOUR, AUTUMN - HOUR, AUTUMN},
        {"yesterday 02:59:59", AUTUMN + DAY, AUTUMN - 1, AUTUMN + HOUR - 1},
        {"02:30", AUTUMN + 60, AUTUMN - HOUR / 2, 0}, /* The second one is still to come. */
        {"2026-10-25 01:59:59", NOON, AUTUMN - HOUR - 1, 0},
        {"2026-10-25 03:00", NOON, AUTUMN + HOUR, 0},
        {"2026-10-25 02:30 +0100", NOON, AUTUMN + HOUR / 2, 0},
    };
    struct when when;

    use_zone(BERLIN);
    for (size_t i = 0; i < ROWS(rows); i++) {
        assert_int_equal(when_parse(rows[i].text, rows[i].now * NS_PER_S, &when), ERR_OK);
        assert_int_equal(when.time_ns, rows[i].first * NS_PER_S);
        assert_int_equal(when.again_ns, rows[i].again * NS_PER_S);
    }
}

TEST(each_form_names_its_time)
{
    static const struct {
        const char *text;
        int64_t seconds;
    } rows[] = {
        {"30s", NOON - 30},
        {"5m", NOON - 300},
        {"2h ago", NOON - 2 * HOUR},
        {"3d", NOON - 3 * DAY},
        {"1w", NOON - 7 * DAY},
        {"1h30m", NOON - HOUR - 1800},
        {"1h0m5s", NOON - HOUR - 5},
        {"10 minutes ago", NOON - 600},
        {"1 week 2 days 1 hr 5min ago", NOON - 9 * DAY - HOUR - 300},
        {"@1797724800", MIDNIGHT},
        {"yesterday", NOON - DAY},
        {"yesterday 9:00", NOON - DAY - 3 * HOUR},
        {"yesterday 18:00", NOON - DAY + 6 * HOUR},
        {"09:00:07", NOON - 3 * HOUR + 7},
        {"12:00", NOON},
        {"12:00:01", NOON - DAY + 1},
        {"2026-12-20", MIDNIGHT},
        {"2026-12-20  18:00", NOON + 6 * HOUR},
        {"2026-12-20T18:00:00Z", NOON + 6 * HOUR},
        {"2026-12-20 18:00 +05:30", NOON + HOUR / 2},
        {"2026-12-20 18:00-0100", NOON + 7 * HOUR},
        {"01:00 +14", NOON - HOUR}, /* In that time zone it is already tomorrow. */
        {"2024-02-29", INT64_C(1709164800)},
    };

    use_zone("UTC");
    for (size_t i = 0; i < ROWS(rows); i++) {
        assert_int_equal(ns_of(rows[i].text, NOON), rows[i].seconds * NS_PER_S);
    }
    assert_int_equal(ns_of("2026-12-20 12:00:00.1234567899 UTC", NOON),
                     NOON * NS_PER_S + 123456789);
}

TEST(times_without_a_zone_are_local)
{
    use_zone(BERLIN);
    assert_false(when_is_utc());
    assert_int_equal(ns_of("12:30", NOON), (NOON - HOUR / 2) * NS_PER_S);
    assert_int_equal(ns_of("11:30 UTC", NOON), (NOON - HOUR / 2) * NS_PER_S);
    assert_int_equal(ns_of("2026-03-29 03:00", NOON), SUMMER * NS_PER_S);
    assert_int_equal(ns_of("23:00", SUMMER), (SUMMER - 3 * HOUR) * NS_PER_S);
    assert_string_equal(when_format(SUMMER * NS_PER_S).text, "2026-03-29 03:00:00 +0200");
    use_zone("UTC");
    assert_true(when_is_utc());
    assert_string_equal(when_format(SUMMER * NS_PER_S).text, "2026-03-29 01:00:00 UTC");
}

TEST(distant_dates_stay_in_their_direction)
{
    assert_int_equal(ns_of("0000-01-01", NOON), 1);
    assert_int_equal(ns_of("36500d", NOON), 1);
    assert_true(ns_of("9999-12-31 23:59:59.9", NOON) > INT64_MAX - 2 * NS_PER_S);
}

/* Checks that each text is refused and leaves the result alone. */
#define expect_refused(...) expect_all_refused((const char *const[]){__VA_ARGS__, NULL})

static void expect_all_refused(const char *const *texts)
{
    for (; *texts != NULL; texts++) {
        struct when when = {.zxid = 77};
        if (when_parse(*texts, NOON * NS_PER_S, &when) != ERR_INVALID) {
            fail_msg("'%s' is accepted", *texts);
        }
        assert_true(when.zxid == 77 && when.time_ns == 0);
    }
}

TEST(other_texts_are_refused)
{
    expect_refused("", " ", "0", "-5", "18446744073709551616");
    expect_refused("0m", "5M", "5ms", "5 months", "30m1h", "1h1h", "1h30", "1,5h", "-5m",
                   "5m later", "36501d", "18446744073709551615w");
    expect_refused("nowhere", "yesterdays", "@", "@-1", "@1.", "@9223372036854775808");
    expect_refused("(zxid 5)", "5m (zxid 5)", "2026-12-20 (zxid 0)", "2026-12-20 (zxid 5");
    expect_refused("24:00", "18:60", "18:0", "18:00:60", "18:", "18:00:00.", "118:00");
    expect_refused("18:00 CET", "18:00 +1", "18:00 +24", "18:00 +01:", "18:00Z1");
    expect_refused("2026-02-29", "2026-13-01", "2026-00-10", "2026-12-00", "2026-12", "26-12-20");
    expect_refused("2026-12-2018:00", "2026-12-20T", "2026-12-20 18", "\xd9\xa1");
}

TEST(durations_are_shown_exactly)
{
    static const char *const rows[][2] = {{"1s", "1 second"},
                                          {"90m", "90 minutes"},
                                          {"36h", "36 hours"},
                                          {"24h", "1 day"},
                                          {"2w", "14 days"}};
    uint64_t ms = 0;

    for (size_t i = 0; i < ROWS(rows); i++) {
        assert_int_equal(parse_duration(rows[i][0], 0, 0, UINT64_MAX, &ms), ERR_OK);
        assert_string_equal(when_format_duration(ms).text, rows[i][1]);
    }
    assert_int_equal(ms, 14 * DAY * 1000);
    assert_string_equal(when_format_duration(1500).text, "1500 ms");
}
