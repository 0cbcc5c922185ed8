/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/tasks/attempt: the requests of one thread, with the replies that they must get.
 */
#include "fs/mount/tasks/attempt.h"

#include "tests/lib/test.h"

#define CHMOD                \
    {                        \
        1, CALL_CHANGES_NODE \
    }
#define RENAME          \
    {                   \
        2, CALL_RENAMES \
    }
#define UNLINK                    \
    {                             \
        3, CALL_REMOVES_OR_WRITES \
    }
#define MKDIR              \
    {                      \
        4, CALL_MAKES_NAME \
    }
#define STAT          \
    {                 \
        5, CALL_OTHER \
    }
#define OPEN          \
    {                 \
        6, CALL_OTHER \
    }
#define HIDDEN          \
    {                   \
        0, CALL_UNKNOWN \
    }

#define JOB   11u
#define OTHER 13u

struct row {
    enum attempt_action action;
    struct attempt_event event;
};

/* ROW(event, action, its facts...). GNU11 allows a row without facts, but clang's -Wpedantic does not. */
#ifdef __clang__
#pragma clang diagnostic ignored "-Wgnu-zero-variadic-macro-arguments"
#endif
#define ROW(what, action, ...)                  \
    {                                           \
        ATTEMPT_##action,                       \
        {                                       \
            .kind = ATTEMPT_##what, __VA_ARGS__ \
        }                                       \
    }
/* NOLINTNEXTLINE(bugprone-macro-parentheses): `c` is an initializer in braces. */
#define LOOKUP(c, p, action) ROW(LOOKUP, action, .call = c, .place = PLACE_##p)
#define MOVED(c, action, ...) \
    ROW(DIR, action, .call = c, .nodeid = JOB, .is_elsewhere = true, __VA_ARGS__)
#define SYNCED     ROW(SYNCED, ANSWER)
#define NOT_SYNCED ROW(NOT_SYNCED, ANSWER)

static void play(struct attempts *state, const struct row *rows, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        enum attempt_action action = attempt_step(state, &rows[i].event);
        if (action != rows[i].action) {
            fail_msg("row %zu gives action %d instead of %d", i + 1, action, rows[i].action);
        }
    }
}

#define PLAY(state, ...)                                    \
    do {                                                    \
        const struct row rows_[] = {__VA_ARGS__};           \
        play(state, rows_, sizeof rows_ / sizeof rows_[0]); \
    } while (0)

#define FRESH (&(struct attempts){0})

TEST(a_first_try_waits_for_nothing_and_is_checked)
{
    PLAY(FRESH, LOOKUP(CHMOD, NEW_PATH, ANSWER), ROW(DIR, ANSWER, .nodeid = JOB),
         LOOKUP(CHMOD, NEXT, ANSWER), ROW(FILE, ANSWER), ROW(REQUEST, CHECK, .call = CHMOD));
}

TEST(after_a_refusal_each_path_waits_for_a_barrier_and_the_change_is_not_checked)
{
    PLAY(FRESH, ROW(REFUSAL, ANSWER, .call = RENAME), LOOKUP(RENAME, NEXT, BARRIER), SYNCED,
         LOOKUP(RENAME, NEXT, ANSWER), LOOKUP(RENAME, NEW_PATH, BARRIER), SYNCED,
         LOOKUP(RENAME, UNCLEAR, BARRIER), SYNCED, ROW(REQUEST, ANSWER, .call = RENAME));
}

TEST(the_barrier_of_the_refused_request_covers_only_the_first_path)
{
    PLAY(FRESH, ROW(REFUSAL, ANSWER, .call = UNLINK, .is_synced = true),
         LOOKUP(UNLINK, NEXT, ANSWER), LOOKUP(UNLINK, NEW_PATH, BARRIER));
}

TEST(another_call_or_a_missing_name_ends_the_care)
{
    PLAY(FRESH, ROW(REFUSAL, ANSWER, .call = MKDIR), LOOKUP(STAT, NEXT, ANSWER),
         ROW(REQUEST, CHECK, .call = MKDIR));
    PLAY(FRESH, ROW(REFUSAL, ANSWER, .call = MKDIR), ROW(REQUEST, CHECK, .call = CHMOD));
    PLAY(FRESH, ROW(REFUSAL, ANSWER, .call = UNLINK), LOOKUP(UNLINK, AFTER_MISS, ANSWER),
         ROW(REQUEST, CHECK, .call = UNLINK));
}

TEST(without_ptrace_access_each_lookup_waits_but_only_briefly)
{
    PLAY(FRESH, ROW(REFUSAL, ANSWER, .call = HIDDEN, .is_synced = true),
         LOOKUP(HIDDEN, NEXT, BRIEF_BARRIER), SYNCED, LOOKUP(HIDDEN, NEXT, BRIEF_BARRIER), SYNCED,
         ROW(REQUEST, ANSWER, .call = HIDDEN));
}

TEST(a_change_is_checked_again_after_a_failed_barrier_or_a_skipped_lookup)
{
    PLAY(FRESH, ROW(REFUSAL, ANSWER, .call = RENAME), LOOKUP(RENAME, NEXT, BARRIER), NOT_SYNCED,
         LOOKUP(RENAME, NEW_PATH, ANSWER), ROW(REQUEST, CHECK_AGAIN, .call = RENAME));
    PLAY(FRESH, ROW(REFUSAL, ANSWER, .call = CHMOD),
         ROW(REQUEST, CHECK_AGAIN, .call = CHMOD, .skips_lookup = true));
}

TEST(care_ends_after_the_last_barrier)
{
    struct attempts state = {0};
    PLAY(&state, ROW(REFUSAL, ANSWER, .call = MKDIR));
    for (unsigned i = 0; i < ATTEMPT_BARRIERS_MAX; i++) {
        PLAY(&state, LOOKUP(MKDIR, NEW_PATH, BARRIER), SYNCED);
    }
    PLAY(&state, LOOKUP(MKDIR, NEW_PATH, ANSWER), ROW(REQUEST, CHECK_AGAIN, .call = MKDIR));
    assert_false(state.is_synced);
}

TEST(a_refused_reader_waits_only_to_keep_its_own_barrier)
{
    struct attempts state = {0};
    PLAY(&state, ROW(REFUSAL, ANSWER, .call = OPEN, .is_reader = true),
         LOOKUP(OPEN, NEW_PATH, ANSWER));
    assert_int_equal(state.attempt, ATTEMPT_SAME_PATH);
    PLAY(&state, ROW(FILE, ANSWER), ROW(REQUEST, ANSWER, .call = OPEN, .is_reader = true));
    assert_int_equal(state.attempt, ATTEMPT_LOOKED_UP);
    PLAY(FRESH, ROW(REFUSAL, ANSWER, .call = HIDDEN, .is_reader = true),
         ROW(REQUEST, CHECK_AGAIN, .call = HIDDEN));
    PLAY(FRESH, ROW(REFUSAL, ANSWER, .call = OPEN, .is_reader = true, .is_synced = true),
         LOOKUP(OPEN, NEXT, ANSWER), LOOKUP(OPEN, UNCLEAR, BRIEF_BARRIER));
}

TEST(a_removed_directory_gives_estale_only_if_the_kernel_will_repeat_the_whole_call)
{
    PLAY(FRESH, ROW(NO_DIR, ENOENT, .call = HIDDEN), ROW(NO_DIR, ENOENT, .call = RENAME),
         ROW(NO_DIR, ENOENT, .call = MKDIR), ROW(NO_DIR, ESTALE, .call = STAT),
         LOOKUP(STAT, NEXT, ANSWER), ROW(NO_DIR, ENOENT, .call = STAT));
    PLAY(FRESH, ROW(REFUSAL, ANSWER, .call = CHMOD), ROW(NO_DIR, ENOENT, .call = CHMOD));
}

TEST(the_next_stat_of_a_loop_has_its_second_try_again)
{
    PLAY(FRESH, ROW(NO_DIR, ESTALE, .call = STAT), LOOKUP(STAT, NEXT, ANSWER),
         LOOKUP(STAT, NEW_PATH, ANSWER), ROW(NO_DIR, ESTALE, .call = STAT));
}

TEST(after_a_removed_directory_a_removal_is_careful_and_a_chmod_is_checked)
{
    PLAY(FRESH, ROW(NO_DIR, ESTALE, .call = UNLINK), LOOKUP(UNLINK, NEXT, BARRIER), SYNCED,
         ROW(REQUEST, ANSWER, .call = UNLINK));
    PLAY(FRESH, ROW(NO_DIR, ESTALE, .call = CHMOD), LOOKUP(CHMOD, NEXT, ANSWER),
         ROW(REQUEST, CHECK_AGAIN, .call = CHMOD));
}

TEST(a_reader_gets_an_alias_only_after_the_kernel_has_failed_to_move_the_directory)
{
    PLAY(FRESH, MOVED(STAT, ANSWER), ROW(DIR, ANSWER, .nodeid = OTHER), MOVED(STAT, ALIAS));
    PLAY(FRESH, MOVED(STAT, ANSWER), ROW(ENTER, ANSWER, .nodeid = JOB), MOVED(STAT, ANSWER));
    PLAY(FRESH, MOVED(STAT, ANSWER), MOVED(STAT, ANSWER, .was_returned = true));
    PLAY(FRESH, MOVED(STAT, ANSWER, .cannot_fail = true), MOVED(STAT, ANSWER));
    PLAY(FRESH, MOVED(STAT, ANSWER), LOOKUP(OPEN, UNCLEAR, ANSWER), MOVED(OPEN, ANSWER));
}

TEST(a_call_without_a_second_try_gets_an_alias_at_once)
{
    PLAY(FRESH, MOVED(MKDIR, ALIAS), MOVED(STAT, ALIAS, .would_loop = true),
         ROW(REFUSAL, ANSWER, .call = CHMOD), MOVED(CHMOD, ALIAS));
}

TEST(a_rename_is_offered_a_moved_directory_only_after_a_barrier_has_confirmed_its_walk)
{
    PLAY(FRESH, MOVED(RENAME, BARRIER), SYNCED, MOVED(RENAME, ANSWER, .has_waited = true),
         LOOKUP(RENAME, NEW_PATH, BARRIER), SYNCED, MOVED(RENAME, ALIAS),
         ROW(REQUEST, ANSWER, .call = RENAME));
    PLAY(FRESH, MOVED(RENAME, BARRIER), NOT_SYNCED, MOVED(RENAME, ALIAS, .has_waited = true),
         ROW(REQUEST, CHECK, .call = RENAME));
}

TEST(a_state_from_the_previous_mount_process_belongs_to_the_next_call_that_is_seen)
{
    struct attempts state = {.attempt = ATTEMPT_UNASKED, .barriers = ATTEMPT_BARRIERS_MAX};
    PLAY(&state, LOOKUP(RENAME, NEXT, BARRIER), SYNCED, MOVED(RENAME, ALIAS),
         LOOKUP(STAT, NEW_PATH, ANSWER));
    assert_true(attempt_is_idle(&state));
}

TEST(an_open_is_repeated_if_its_path_has_changed_and_the_estale_is_harmless_or_worth_it)
{
    static const struct {
        struct open_verdict verdict; /* needs_retry, is_outdated */
        struct open_facts facts;
    } rows[] = {
        {{false, false}, {.writes = true, .is_empty = true}},
        {{true, true}, {.is_removed = true}},
        {{true, true}, {.has_moved = true}},
        {{true, false}, {.writes = true, .has_new_permissions = true}},
        /* The second try of a careful thread. */
        {{false, false}, {ATTEMPT_LOOKED_UP, .writes = true, .has_moved = true}},
        {{false, true}, {ATTEMPT_UNASKED, .writes = true, .has_moved = true}},
        /* The second try may be spent. */
        {{true, true}, {ATTEMPT_UNASKED, .is_doubtful = true, .writes = true, .has_moved = true}},
        {{true, false}, {.is_doubtful = true, .writes = true, .has_new_permissions = true}},
        {{false, true}, {.is_doubtful = true, .writes = true, .is_removed = true}},
        {{true, true},
         {.is_doubtful = true, .writes = true, .is_removed = true, .is_removed_elsewhere = true}},
        {{false, true}, {.is_doubtful = true, .has_moved = true}},
        {{true, true}, {.is_doubtful = true, .is_empty = true, .has_moved = true}},
        {{false, true},
         {ATTEMPT_LOOKED_UP, .is_doubtful = true, .is_empty = true, .has_moved = true}},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct open_verdict verdict = attempt_judge_open(&rows[i].facts);
        if (verdict.needs_retry != rows[i].verdict.needs_retry ||
            verdict.is_outdated != rows[i].verdict.is_outdated) {
            fail_msg("row %zu gives {%d, %d}", i + 1, verdict.needs_retry, verdict.is_outdated);
        }
    }
}
