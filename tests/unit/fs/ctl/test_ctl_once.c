/* SPDX-License-Identifier: Apache-2.0
 *
 * The record of `quorumctl once`, and the rules that decide on it.
 */
#include "fs/ctl/run/tick.h"

#include <time.h>

#include "tests/lib/rounds.h"
#include "tests/lib/test.h"

#define HOUR   INT64_C(3600)
#define DAY    (24 * HOUR)
#define THREE  INT64_C(1798858800) /* 2027-01-02T03:00:00Z */
#define TITLES "TICK                 TRY START                SECONDS RESULT   HOST\n"
#define LINE   "2027-01-02T03:00:00Z   1 2027-01-02T03:00:01Z      42 "

static bool parse(const char *text, struct record *out)
{
    return record_parse(text, strlen(text), out);
}

static struct run run_of(int64_t minute, enum run_state state)
{
    return (struct run){.tick = tick_name(THREE + 60 * minute, 0, 60),
                        .try_number = 1,
                        .start_s = THREE + 60 * minute,
                        .state = state,
                        .host = "web1"};
}

static void add(struct record *record, int64_t minute, enum run_state state)
{
    const struct run run = run_of(minute, state);
    record_put(record, &run);
}

TEST(the_stored_format_stays_the_same)
{
    const char *stored =
        TITLES LINE "ok       a\n" LINE "exit-255 b\n" LINE "lost     c\n" LINE "busy     d\n" LINE
                    "running  e\n"
                    "2027-01-02T00:00:00   51 2027-01-02T03:00:01Z       0 claimed  f\n";
    struct buffer text = {0};
    struct record record;

    assert_true(parse(stored, &record));
    assert_int_equal(record.runs[0].start_s, THREE + 1);
    record_format(&record, &text);
    assert_string_equal((const char *)text.data, stored);
    buffer_done(&text);
}

TEST(an_edited_record_is_read_and_other_data_is_refused)
{
    static const char *const others[] = {
        "precious\n",
        "2027-01-02T03:00Z\n",
        LINE "ok a\n",
        TITLES TITLES,
        TITLES "a note\n",
        TITLES LINE "ok\n",
        TITLES LINE "ok a b\n",
        TITLES LINE "fine a\n",
        TITLES LINE "exit-0 a\n",
        TITLES LINE "exit-256 a\n",
        TITLES LINE "ok \033[2J\n",
        TITLES "2027-02-30T03:00:00Z 1 2027-01-02T03:00:01Z 0 ok a\n",
        TITLES "2027-01-02T03:00:00Z 0 2027-01-02T03:00:01Z 0 ok a\n",
    };
    struct buffer text = {0};
    struct record record;

    assert_true(parse("", &record) && parse("\n", &record) && record.count == 0);
    assert_true(parse("\xef\xbb\xbf" TITLES "\r\n" LINE "ok\ta\r\n" LINE "ok b", &record));
    assert_int_equal(record.count, 2);
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++) {
        assert_false(parse(others[i], &record));
    }
    assert_false(record_parse(TITLES, sizeof TITLES, &record)); /* with its NUL */
    buffer_printf(&text, TITLES);
    for (size_t runs = 1; runs <= RECORD_RUNS_MAX + 1; runs++) {
        buffer_printf(&text, LINE "ok a\n");
        assert_int_equal(record_parse(text.data, text.len, &record), runs <= RECORD_RUNS_MAX);
    }
    buffer_done(&text);
}

TEST(any_host_name_becomes_one_word)
{
    struct run run;

    record_set_host(&run, "a b\n\xff");
    assert_string_equal(run.host, "a?b??");
    record_set_host(&run, "");
    assert_string_equal(run.host, "?");
}

TEST(ticks_count_from_local_midnight_also_when_summer_time_ends)
{
    assert_string_equal(tick_name(THREE + 59, HOUR, 60).text, "2027-01-02T03:00:00Z");
    assert_string_equal(tick_name(THREE, 11 * HOUR / 2, HOUR).text, "2027-01-02T02:30:00Z");
    assert_string_equal(tick_name(THREE, -5 * HOUR, DAY).text, "2027-01-01T00:00:00");
    assert_string_equal(tick_name(0, -5 * HOUR, DAY).text, "1969-12-31T00:00:00");
    /* The same local time, before and after the clocks go back. */
    assert_string_not_equal(tick_name(THREE, 2 * HOUR, HOUR).text,
                            tick_name(THREE + HOUR, HOUR, HOUR).text);
    assert_string_equal(tick_name(THREE, 2 * HOUR, 2 * HOUR).text,
                        tick_name(THREE + HOUR, HOUR, 2 * HOUR).text);
}

/* Returns the tick, and sets `out_period` to the C library's name for the same week or month. */
static struct record_word local_tick(time_t now_s, int64_t per_s, struct record_word *out_period)
{
    struct tm local;

    assert_non_null(localtime_r(&now_s, &local));
    assert_true(strftime(out_period->text, sizeof out_period->text,
                         per_s == TICK_MONTH ? "%Y-%m" : "%G-%V", &local) != 0);
    return tick_name(now_s, local.tm_gmtoff, per_s);
}

static void expect_start_of_period(struct record_word tick, int64_t per_s)
{
    struct tm start = {0};
    const char *rest = strptime(tick.text, "%Y-%m-%d", &start);

    assert_non_null(rest);
    assert_string_equal(rest, "T00:00:00");
    assert_int_equal(per_s == TICK_MONTH ? start.tm_mday : start.tm_wday, 1);
}

TEST(two_starts_share_a_tick_only_within_a_week_or_month_of_the_local_calendar)
{
    /* Summer time in both hemispheres, also of half an hour, and with changes at the start of a week or a month. */
    static const char *const zones[] = {"UTC0",
                                        "CET-1CEST,M3.5.0,M10.5.0/3",
                                        "AAA-10:30BBB-11,M10.1.0,M4.1.0",
                                        "AAA+4BBB,M9.1.1/0,M4.1.1/0",
                                        "AAA-3:30BBB,J60/0,J305/0",
                                        "AAA-14",
                                        "AAA+12"};
    /* 2000 and 2028 are leap years, and 2100 is none. 2026 has 53 weeks. */
    static const int64_t years[] = {2000, 2026, 2028, 2100};
    unsigned leap_days = 0;

    for (unsigned seed = 1; seed <= test_rounds(56); seed++) {
        unsigned random = seed;
        int64_t per_s = seed / 28 % 2 == 0 ? TICK_MONTH : 7 * DAY;
        int64_t first_s = (years[seed % 4] - 1970) * 1461 * DAY / 4 - 10 * DAY;
        struct record_word last_period;

        assert_int_equal(setenv("TZ", zones[seed % 7], 1), 0);
        tzset();
        struct record_word last_tick = local_tick(first_s, per_s, &last_period);
        for (int64_t step_s = first_s; step_s < first_s + 385 * DAY;
             step_s += (1 + rand_r(&random) % 6) * HOUR / 2) {
            /* The last second of a period, or its first one, if the step lies on its border. */
            time_t now_s = step_s - rand_r(&random) % 2;
            struct record_word period;
            struct record_word tick = local_tick(now_s, per_s, &period);
            bool is_new = strcmp(period.text, last_period.text) != 0;
            if (is_new != (strcmp(tick.text, last_tick.text) != 0)) {
                fail_msg("seed %u: the tick %s in %s follows %s in %s", seed, tick.text,
                         period.text, last_tick.text, last_period.text);
            }
            expect_start_of_period(tick, per_s);
            leap_days += strstr(record_time(now_s, true).text, "-02-29") != NULL;
            last_tick = tick;
            last_period = period;
        }
    }
    assert_int_equal(unsetenv("TZ"), 0);
    tzset();
    assert_true(leap_days > 0);
}

TEST(a_full_record_keeps_the_last_success_and_the_current_run)
{
    struct record record = {0};

    add(&record, 0, RUN_OK);
    add(&record, 1, RUN_OK);
    add(&record, 2, RUN_RUNNING);
    for (int64_t minute = 3; minute < 300; minute++) {
        add(&record, minute, RUN_BUSY);
    }
    assert_int_equal(record.count, 100);
    assert_int_equal(record.runs[0].start_s, THREE + 60);
    assert_int_equal(record.runs[1].state, RUN_RUNNING);
    assert_string_equal(record.runs[2].tick.text, run_of(202, RUN_BUSY).tick.text);
}

TEST(a_holder_marks_runs_and_old_claims_as_lost_but_no_fresh_claim)
{
    struct tick_caller caller = {.run = run_of(3, RUN_RUNNING), .patience_s = 73};
    struct record record = {0};

    add(&record, 0, RUN_RUNNING);
    add(&record, 1, RUN_CLAIMED);
    add(&record, 2, RUN_CLAIMED);
    add(&record, 3, RUN_CLAIMED);
    assert_int_equal(tick_move(&caller, &record), TICK_WRITE);
    assert_int_equal(caller.lost.count, 2);
    assert_int_equal(record.runs[0].state, RUN_LOST);
    assert_int_equal(record.runs[2].state, RUN_CLAIMED);
    caller.run = run_of(1, RUN_RUNNING);
    assert_int_equal(tick_move(&caller, &record), TICK_OVERTAKEN);
}

TEST(the_check_goes_by_the_end_of_the_newest_success_that_is_not_far_ahead)
{
    struct record record = {0};

    add(&record, 0, RUN_OK);
    record.runs[0].seconds = 100;
    add(&record, -500, RUN_OK);
    add(&record, 2, RUN_FAILED);
    add(&record, 500000, RUN_OK);
    assert_true(tick_check(&record, THREE + 160, 60).is_recent);
    assert_false(tick_check(&record, THREE + 161, 60).is_recent);
    assert_true(tick_check(&record, THREE + 40, 60).is_recent);
    assert_false(tick_check(&record, THREE + 39, 60).is_recent);
    assert_ptr_equal(tick_check(&record, THREE - HOUR, DAY).success, &record.runs[1]);
}

/* ---- callers in a random order ---- */

#define TICKS   3u
#define CALLERS 9u

struct actor {
    struct tick_caller caller;
    size_t tick;
    struct record wanted; /* what its conditional write would store */
    unsigned version;     /* the condition of that write, or 0 if the actor has yet to read */
    bool has_ended;
};

struct model {
    unsigned seed, random;
    struct record record;
    unsigned version;
    const struct actor *holder;
    struct actor actors[CALLERS];
    unsigned runs[TICKS];
    bool has_succeeded[TICKS], has_failed[TICKS];
};

static bool one_in(struct model *model, int count)
{
    return rand_r(&model->random) % count == 0;
}

static void end(struct model *model, struct actor *actor, bool fails)
{
    actor->has_ended = true;
    model->has_failed[actor->tick] |= fails;
    if (model->holder == actor) {
        model->holder = NULL;
    }
}

/* Does what once.c does after a move. */
static void go_on(struct model *model, struct actor *actor)
{
    struct run *run = &actor->caller.run;

    actor->caller.is_unsure = false;
    if (run->state == RUN_CLAIMED) {
        run->state = RUN_RUNNING;
    } else if (run->state == RUN_RUNNING) {
        if (model->has_succeeded[actor->tick] ||
            model->runs[actor->tick]++ > actor->caller.retries) {
            fail_msg("seed %u: a tick runs too often", model->seed);
        }
        run->state = one_in(model, 2) ? RUN_OK : RUN_FAILED;
    } else {
        model->has_succeeded[actor->tick] |= run->state == RUN_OK;
        end(model, actor, run->state != RUN_OK);
    }
}

static void read_step(struct model *model, struct actor *actor)
{
    actor->wanted = model->record;
    enum tick_verdict verdict = tick_move(&actor->caller, &actor->wanted);
    if (verdict == TICK_WRITE) {
        actor->version = model->version;
    } else if (verdict == TICK_WRITTEN) {
        go_on(model, actor);
    } else {
        end(model, actor, verdict == TICK_OVERTAKEN || actor->caller.run.state == RUN_BUSY);
    }
}

static void write_step(struct model *model, struct actor *actor)
{
    bool is_answered = !one_in(model, 3);
    bool is_applied = actor->version == model->version && (is_answered || one_in(model, 2));

    actor->version = 0;
    if (is_applied) {
        model->record = actor->wanted;
        model->version++;
    }
    if (!is_answered) {
        actor->caller.is_unsure = true;
    } else if (is_applied) {
        go_on(model, actor);
    }
}

static void step(struct model *model, struct actor *actor)
{
    struct run *run = &actor->caller.run;

    if (one_in(model, 100)) {
        end(model, actor, /* fails */ true);
    } else if (actor->version != 0) {
        write_step(model, actor);
    } else if (run->state != RUN_RUNNING || model->holder == actor) {
        read_step(model, actor);
    } else if (model->holder == NULL) {
        model->holder = actor;
    } else if (run->try_number == 1) {
        run->state = RUN_BUSY;
    }
}

static void play(struct model *model)
{
    uint32_t retries = one_in(model, 2) ? 0 : 1 + model->seed % 2;

    for (size_t i = 0; i < CALLERS; i++) {
        struct actor *actor = &model->actors[i];
        actor->tick = i % TICKS;
        actor->caller.run = run_of((int64_t)actor->tick, RUN_CLAIMED);
        actor->caller.retries = retries;
        actor->caller.patience_s = 73;
        record_set_host(&actor->caller.run, one_in(model, 2) ? "web1" : "web2");
    }
    for (size_t left = CALLERS; left > 0;) {
        struct actor *actor = &model->actors[(unsigned)rand_r(&model->random) % CALLERS];
        while (!actor->has_ended && !one_in(model, 3)) {
            step(model, actor);
            left -= actor->has_ended;
        }
    }
}

TEST(no_tick_runs_too_often_or_is_skipped_silently_in_any_order_of_steps)
{
    static struct model model;
    unsigned retried = 0;

    for (unsigned seed = 1; seed <= test_rounds(3000); seed++) {
        model = (struct model){.seed = seed, .random = seed, .version = 1};
        play(&model);
        for (size_t tick = 0; tick < TICKS; tick++) {
            if (!model.has_succeeded[tick] && !model.has_failed[tick]) {
                fail_msg("seed %u: all callers of a tick exit with 0 without a success", seed);
            }
            retried += model.runs[tick] > 1;
        }
    }
    assert_true(retried > 0);
}
