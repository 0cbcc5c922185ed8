/* SPDX-License-Identifier: Apache-2.0
 *
 * A command that is repeated after its session has expired is applied exactly once, or fails with ERR_ANSWER_LOST.
 */
#include "tests/lib/tree_steps.h"

#define APPEND  REQUEST_WRITE(AT("/f"), .append = wire_text("x"))->op
#define WEEK_NS (KEPT_ANSWERS_S * INT64_C(1000000000))

/* A command of a session whose password consists of `seed`. */
struct
try {
    uint64_t session;
    uint64_t sequence;
    uint8_t seed;
};

static uint8_t last_seed;

static void prepare(void)
{
    last_seed = 1;
    assert_ok(fixture_create(tested, "/f", NODE_FILE, ""));
}

TREE_FIXTURE(prepare);

static struct try next_try(void)
{
    return (struct try){tested->session, tested->sequence + 1, last_seed};
}

static void lose_session(void)
{
    assert_ok(close_session(tested->session));
    open_session(++last_seed);
}

static enum err repeat_as(uint64_t sequence, struct try first, Wire__Op *op)
{
    uint8_t password[PASSWORD_BYTES];

    memset(password, first.seed, sizeof password);
    return fixture_apply_command(
        tested, WIRE(Command, command, .session = tested->session, .epoch = tested->epoch,
                     .sequence = sequence, .identity = &tested->identity, .op = op,
                     .first_try = WIRE(FirstTry, first_try, .session = first.session,
                                       .sequence = first.sequence,
                                       .password = wire_bytes(password, sizeof password))));
}

static enum err repeat(struct try first, Wire__Op *op)
{
    return repeat_as(++tested->sequence, first, op);
}

/* Appends once, and loses the session. */
static struct try append_unanswered(void)
{
    const struct try first = next_try();

    assert_ok(fixture_apply(tested, APPEND));
    lose_session();
    return first;
}

TEST_F(a_command_that_was_applied_gets_its_answer_in_each_later_session)
{
    const struct try first = append_unanswered();

    for (unsigned i = 0; i < 3; i++) {
        reopen();
        assert_ok(repeat(first, APPEND));
        assert_true(RESULT.replayed);
        assert_ok(repeat_as(tested->sequence, first, APPEND));
        lose_session();
    }
    expect_data("/f", "x");
}

TEST_F(a_command_that_never_arrived_is_applied_by_its_second_try_only)
{
    const struct try first = next_try();

    for (unsigned i = 0; i < 3; i++) {
        lose_session();
        assert_ok(repeat(first, APPEND));
        assert_int_equal(RESULT.replayed, i > 0);
    }
    expect_data("/f", "x");
}

TEST_F(a_cancel_finds_the_answer_of_the_first_try)
{
    assert_ok(repeat(append_unanswered(), APPEND));
    uint64_t sequence = tested->sequence;
    assert_ok(fixture_apply(tested, REQUEST_CANCEL(sequence)->op));
}

TEST_F(only_the_owner_of_a_session_can_read_or_write_its_answers)
{
    const struct try unsent = {tested->session, tested->sequence + 2, last_seed};
    const struct try first = append_unanswered();

    assert_err(repeat((struct try){first.session, first.sequence, last_seed}, APPEND),
               ERR_ANSWER_LOST);
    assert_err(repeat((struct try){unsent.session, unsent.sequence, last_seed}, APPEND),
               ERR_ANSWER_LOST);
    expect_data("/f", "x");
    assert_ok(repeat(unsent, APPEND));
    expect_data("/f", "xx");
}

TEST_F(a_first_try_needs_a_session_that_has_expired)
{
    const struct try living = next_try();

    open_session(++last_seed);
    assert_err(repeat(living, APPEND), ERR_ANSWER_LOST);
    assert_ok(fixture_apply_command(
        tested,
        WIRE(Command, command,
             .op = REQUEST_SESSION_CLOSE(living.session, .epoch = 1, .by_client = true)->op)));
    assert_err(repeat(living, APPEND), ERR_ANSWER_LOST);
    assert_err(repeat((struct try){0, 1, 1}, APPEND), ERR_MALFORMED);
    expect_data("/f", "");
}

TEST_F(answers_are_kept_for_a_week)
{
    const struct try first = append_unanswered();

    tested->now_ns += WEEK_NS - 1000;
    assert_ok(repeat(first, APPEND));
    tested->now_ns += 2000;
    assert_err(repeat(first, APPEND), ERR_ANSWER_LOST);
    lose_session();
    tested->now_ns -= WEEK_NS; /* The rows are gone, whatever the clock says. */
    assert_err(repeat(first, APPEND), ERR_ANSWER_LOST);
    expect_data("/f", "x");
}

TEST_F(the_oldest_answers_go_when_there_are_too_many)
{
    const struct try oldest = append_unanswered();
    const struct try second = append_unanswered();

    /* Each session counts as a KiB, and its answers. */
    for (size_t i = 0; i < KEPT_ANSWERS_BYTES_MAX / KIB - 3; i++) {
        assert_ok(close_session(tested->session));
        open_session(last_seed);
    }
    assert_ok(repeat(oldest, APPEND));
    lose_session();
    assert_err(repeat(oldest, APPEND), ERR_ANSWER_LOST);
    assert_ok(repeat(second, APPEND));
    expect_data("/f", "xx");
}
