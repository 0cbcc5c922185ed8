/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/mirror_copy/backlog: the next copy moves only from the end of one log entry to the end of another.
 */
#include "fs/mount/mirror_copy/backlog.h"

#include "tests/lib/asserts.h"
#include "tests/lib/test.h"

struct waiting {
    struct backlog backlog;
    struct copy *copy;
};

static int setup(void **state)
{
    struct waiting *waiting = calloc(1, sizeof *waiting);
    assert_non_null(waiting);
    waiting->copy = copy_new(WIRE(Attr, attr, .ino = 1, .kind = WIRE__KIND__KIND_DIR));
    *state = waiting;
    return 0;
}

static int teardown(void **state)
{
    struct waiting *waiting = *state;
    copy_free(waiting->copy);
    free(waiting);
    return 0;
}

FIXTURE(struct waiting, setup, teardown);

static void add(struct waiting *waiting, const Wire__ToClient *message)
{
    struct buffer packed = {0};
    ProtobufCMessage *owned = NULL;
    assert_ok(wire_pack(&message->base, &packed));
    assert_ok(wire_unpack(&wire__to_client__descriptor, packed.data, packed.len, &owned));
    buffer_done(&packed);
    backlog_add(&waiting->backlog, (Wire__ToClient *)owned);
}

#define ADD_CHANGE(...)                                                                         \
    add(fixture,                                                                                \
        WIRE_TO_CLIENT(EVENT, .event = WIRE(Event, event, .kind = WIRE__EVENT_KIND__EVENT_ATTR, \
                                            __VA_ARGS__)))

static void add_answer(struct waiting *waiting, uint64_t zxid)
{
    add(waiting, WIRE_TO_CLIENT(ANSWER, .answer = WIRE(Answer, answer, .zxid = zxid)));
    backlog_note_zxid(&waiting->backlog, zxid);
}

static uint64_t apply(struct waiting *waiting)
{
    (void)backlog_apply(&waiting->backlog, waiting->copy, true /* is_current */);
    return waiting->copy->zxid;
}

/* `expected` has an "e" for each event that the mount may get now, and an "a" for each answer. */
static void expect_taken(struct waiting *waiting, const char *expected)
{
    struct backlog_item *next = NULL;
    for (struct backlog_item *item = backlog_take(&waiting->backlog); item != NULL; item = next) {
        next = item->next;
        assert_int_equal(item->message->body_case == WIRE__TO_CLIENT__BODY_EVENT ? 'e' : 'a',
                         *expected++);
        backlog_item_free(item);
    }
    assert_string_equal(expected, "");
}

TEST_F(an_entry_ends_with_its_last_event_with_a_later_entry_or_with_a_pong)
{
    ADD_CHANGE(.zxid = 5, .more = true);
    assert_int_equal(apply(fixture), 0);
    ADD_CHANGE(.zxid = 5);
    ADD_CHANGE(.zxid = 6, .more = true);
    assert_int_equal(apply(fixture), 5);
    ADD_CHANGE(.zxid = 7, .more = true);
    backlog_note_zxid(&fixture->backlog, 6);
    assert_int_equal(apply(fixture), 6);
    backlog_note_zxid(&fixture->backlog, 7);
    assert_int_equal(apply(fixture), 7);
    expect_taken(fixture, "eeee");
    assert_int_equal(fixture->backlog.bytes, 0);
}

TEST_F(an_own_change_waits_for_its_answer)
{
    ADD_CHANGE(.zxid = 5, .own = true);
    assert_int_equal(apply(fixture), 0);
    add_answer(fixture, 5);
    assert_int_equal(apply(fixture), 5);
    expect_taken(fixture, "ea");
}

TEST_F(an_answer_waits_for_the_changes_before_it_and_for_no_later_one)
{
    ADD_CHANGE(.zxid = 5);
    assert_int_equal(apply(fixture), 5);
    add_answer(fixture, 5);
    ADD_CHANGE(.zxid = 6);
    add_answer(fixture, 6);
    expect_taken(fixture, "ea");
    ADD_CHANGE(.zxid = 7, .more = true);
    backlog_give_up(&fixture->backlog);
    backlog_drop_changes(&fixture->backlog);
    expect_taken(fixture, "a");
    assert_true(backlog_is_empty(&fixture->backlog));
}
