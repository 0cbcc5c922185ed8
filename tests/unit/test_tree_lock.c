/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the tree: locks, their waiters, and the effect of a session's end on both.
 */
#include <errno.h>

#include "common/version.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"
#include "tests/lib/tree_fixture.h"

#define SESSIONS 3u

/* The sessions of a test, and the sequence number of the last command. */
struct party {
    struct tree_fixture *fixture;
    uint64_t session[SESSIONS];
    uint64_t sequence;
};

static struct party party_at(struct tree_fixture *fixture, uint32_t level)
{
    struct party party = {.fixture = fixture};

    assert_int_equal(fixture_raise(fixture, level), ERR_OK);
    for (uint8_t i = 0; i < SESSIONS; i++) {
        fixture_open(fixture, (uint8_t)(100 + i));
        party.session[i] = party.fixture->session;
    }
    return party;
}

static enum err apply_lock(struct party *party, unsigned who, Wire__LockOp *lock)
{
    party->fixture->session = party->session[who];
    party->fixture->epoch = 1;
    return fixture_apply_as(party->fixture, ++party->sequence, OP(LOCK, lock, lock));
}

/* An flock of the root by owner 1 of a session. */
static enum err flock(struct party *party, unsigned who, enum lock_type type, bool wait)
{
    Wire__LockOp *lock =
        LOCK_OP(.space = WIRE__LOCK_SPACE__LOCK_SPACE_FLOCK, .owner = 1,
                .type = (Wire__LockType)type, .end = UINT64_MAX, .wait = wait, .pid = 40 + who);
    return apply_lock(party, who, lock);
}

static enum err range(struct party *party, unsigned who, uint64_t owner, enum lock_type type,
                      uint64_t start, uint64_t end, bool wait)
{
    Wire__LockOp *lock =
        LOCK_OP(.space = WIRE__LOCK_SPACE__LOCK_SPACE_RANGE, .owner = owner,
                .type = (Wire__LockType)type, .start = start, .end = end, .wait = wait);
    return apply_lock(party, who, lock);
}

/* Requests one of `slots` slots of the root's semaphore; `slots` 0 releases it. */
static enum err slot(struct party *party, unsigned who, uint64_t owner, uint64_t slots, bool wait)
{
    Wire__LockOp *lock = LOCK_OP(.space = WIRE__LOCK_SPACE__LOCK_SPACE_SLOTS, .owner = owner,
                                 .type = slots != 0 ? WIRE__LOCK_TYPE__LOCK_TYPE_WRITE
                                                    : WIRE__LOCK_TYPE__LOCK_TYPE_NONE,
                                 .end = slots, .wait = wait);
    return apply_lock(party, who, lock);
}

static uint64_t waiting_slot(struct party *party, unsigned who, uint64_t owner, uint64_t slots)
{
    assert_int_equal(slot(party, who, owner, slots, true), ERR_OK);
    assert_true(party->fixture->result.queued);
    return party->fixture->result.zxid;
}

static enum err cancel(struct party *party, unsigned who, enum lock_space space, uint64_t ticket)
{
    return apply_lock(party, who, LOCK_OP(.space = (Wire__LockSpace)space, .cancel = ticket));
}

/* Requests an flock that must wait, and returns its ticket. */
static uint64_t waiting(struct party *party, unsigned who, enum lock_type type)
{
    assert_int_equal(flock(party, who, type, true), ERR_OK);
    assert_true(party->fixture->result.queued);
    assert_true(tree_lock_waits(party->fixture->tree, 0, LOCK_FLOCK, party->fixture->result.zxid));
    return party->fixture->result.zxid;
}

static void expect_grants(const struct party *party, const uint64_t *tickets, size_t count)
{
    const struct tree_result *result = &party->fixture->result;

    assert_int_equal(result->grant_count, count);
    for (size_t i = 0; i < count; i++) {
        assert_int_equal(result->grants[i].ticket, tickets[i]);
        assert_int_equal(result->grants[i].ino, 0);
    }
}

/* True if an owner that holds nothing could get this lock. */
static bool is_free(struct party *party, enum lock_space space, enum lock_type type, uint64_t start,
                    uint64_t end)
{
    struct tree_lock wanted = {.type = type, .start = start, .end = end};
    struct tree_lock found;

    return !tree_lock_conflict(party->fixture->tree, 0, space, &wanted, &found);
}

FIXTURE(struct tree_fixture, fixture_setup, fixture_teardown);

TEST_F(readers_share_and_a_writer_is_alone)
{
    struct party party = party_at(fixture, FEATURE_LEVEL_MAX);

    assert_int_equal(flock(&party, 0, LOCK_READ, false), ERR_OK);
    assert_int_equal(flock(&party, 1, LOCK_READ, false), ERR_OK);
    assert_int_equal(flock(&party, 2, LOCK_WRITE, false), ERR_LOCKED);
    assert_int_equal(flock(&party, 0, LOCK_NONE, false), ERR_OK);
    assert_int_equal(flock(&party, 2, LOCK_WRITE, false), ERR_LOCKED);
    assert_int_equal(flock(&party, 1, LOCK_NONE, false), ERR_OK);
    assert_int_equal(flock(&party, 2, LOCK_WRITE, false), ERR_OK);
    assert_int_equal(flock(&party, 0, LOCK_READ, false), ERR_LOCKED);
}

TEST_F(flocks_and_ranges_do_not_conflict)
{
    struct party party = party_at(fixture, FEATURE_LEVEL_MAX);

    assert_int_equal(flock(&party, 0, LOCK_WRITE, false), ERR_OK);
    assert_int_equal(range(&party, 1, 1, LOCK_WRITE, 0, UINT64_MAX, false), ERR_OK);
}

TEST_F(waiters_are_served_in_order)
{
    struct party party = party_at(fixture, FEATURE_LEVEL_MAX);
    uint64_t readers[2];
    uint64_t writer = 0;

    assert_int_equal(flock(&party, 0, LOCK_WRITE, false), ERR_OK);
    readers[0] = waiting(&party, 1, LOCK_READ);
    assert_int_equal(range(&party, 1, 1, LOCK_WRITE, 0, 0, false), ERR_OK); /* no conflict */
    readers[1] = waiting(&party, 2, LOCK_READ);
    assert_int_equal(flock(&party, 0, LOCK_NONE, false), ERR_OK);
    expect_grants(&party, readers, 2);
    assert_false(tree_lock_waits(party.fixture->tree, 0, LOCK_FLOCK, readers[0]));
    assert_int_equal(party.fixture->result.grants[0].session, party.session[1]);

    writer = waiting(&party, 0, LOCK_WRITE);
    assert_int_equal(flock(&party, 1, LOCK_NONE, false), ERR_OK);
    expect_grants(&party, NULL, 0);
    /* A reader does not overtake the writer that waits. */
    assert_int_equal(flock(&party, 1, LOCK_READ, false), ERR_LOCKED);
    assert_int_equal(flock(&party, 2, LOCK_NONE, false), ERR_OK);
    expect_grants(&party, &writer, 1);
    assert_int_equal(tree_lock_fence(party.fixture->tree, 0), party.fixture->result.zxid);
}

TEST_F(the_holder_of_a_lock_is_not_queued_behind_its_waiters)
{
    struct party party = party_at(fixture, FEATURE_LEVEL_MAX);

    assert_int_equal(range(&party, 0, 1, LOCK_READ, 0, 9, false), ERR_OK);
    assert_int_equal(range(&party, 1, 1, LOCK_WRITE, 0, 9, true), ERR_OK);
    assert_true(party.fixture->result.queued);
    assert_int_equal(range(&party, 0, 1, LOCK_WRITE, 0, 9, false), ERR_OK);
    assert_false(is_free(&party, LOCK_RANGE, LOCK_READ, 0, 0));
}

TEST_F(an_flock_that_cannot_be_converted_is_lost)
{
    struct party party = party_at(fixture, FEATURE_LEVEL_MAX);

    assert_int_equal(flock(&party, 0, LOCK_READ, false), ERR_OK);
    assert_int_equal(flock(&party, 1, LOCK_READ, false), ERR_OK);
    assert_int_equal(flock(&party, 0, LOCK_WRITE, false), ERR_LOCKED);
    assert_int_equal(flock(&party, 1, LOCK_NONE, false), ERR_OK);
    assert_true(is_free(&party, LOCK_FLOCK, LOCK_WRITE, 0, UINT64_MAX));
    assert_int_equal(flock(&party, 1, LOCK_WRITE, false), ERR_OK);
    assert_int_equal(flock(&party, 1, LOCK_READ, false), ERR_OK);
    assert_true(is_free(&party, LOCK_FLOCK, LOCK_READ, 0, UINT64_MAX));
}

TEST_F(ranges_are_split_and_joined)
{
    struct party party = party_at(fixture, FEATURE_LEVEL_MAX);
    struct tree_lock wanted = {.type = LOCK_READ, .start = 0, .end = UINT64_MAX};
    struct tree_lock found;

    assert_int_equal(range(&party, 0, 1, LOCK_WRITE, 0, 99, false), ERR_OK);
    assert_int_equal(range(&party, 0, 1, LOCK_NONE, 40, 59, false), ERR_OK);
    assert_true(is_free(&party, LOCK_RANGE, LOCK_WRITE, 40, 59));
    assert_false(is_free(&party, LOCK_RANGE, LOCK_READ, 39, 39));
    assert_false(is_free(&party, LOCK_RANGE, LOCK_READ, 60, 60));
    assert_int_equal(range(&party, 0, 1, LOCK_READ, 10, 19, false), ERR_OK);
    assert_true(is_free(&party, LOCK_RANGE, LOCK_READ, 10, 19));
    assert_int_equal(range(&party, 0, 1, LOCK_WRITE, 10, 59, false), ERR_OK);
    assert_true(tree_lock_conflict(party.fixture->tree, 0, LOCK_RANGE, &wanted, &found));
    assert_int_equal(found.start, 0);
    assert_int_equal(found.end, 99);
    assert_int_equal(found.session, party.session[0]);
    assert_int_equal(range(&party, 0, 1, LOCK_NONE, 0, UINT64_MAX, false), ERR_OK);
    assert_true(is_free(&party, LOCK_RANGE, LOCK_WRITE, 0, UINT64_MAX));
}

TEST_F(a_wait_that_would_deadlock_is_refused)
{
    struct party party = party_at(fixture, FEATURE_LEVEL_MAX);

    assert_int_equal(range(&party, 0, 1, LOCK_WRITE, 0, 0, false), ERR_OK);
    assert_int_equal(range(&party, 1, 1, LOCK_WRITE, 1, 1, false), ERR_OK);
    assert_int_equal(range(&party, 2, 7, LOCK_WRITE, 2, 2, false), ERR_OK);
    assert_int_equal(range(&party, 0, 1, LOCK_WRITE, 1, 1, true), ERR_OK);
    assert_int_equal(range(&party, 1, 1, LOCK_WRITE, 2, 2, true), ERR_OK);
    assert_int_equal(range(&party, 2, 7, LOCK_READ, 0, 0, true), ERR_DEADLOCK);
    assert_int_equal(range(&party, 2, 8, LOCK_READ, 0, 0, true), ERR_OK); /* another owner */
    assert_true(party.fixture->result.queued);
}

TEST_F(a_cancelled_request_no_longer_waits)
{
    struct party party = party_at(fixture, FEATURE_LEVEL_MAX);
    uint64_t writer = 0;
    uint64_t reader = 0;

    assert_int_equal(flock(&party, 0, LOCK_READ, false), ERR_OK);
    writer = waiting(&party, 1, LOCK_WRITE);
    reader = waiting(&party, 2, LOCK_READ);
    /* another session's ticket: no effect */
    assert_int_equal(cancel(&party, 2, LOCK_FLOCK, writer), ERR_OK);
    assert_true(tree_lock_waits(party.fixture->tree, 0, LOCK_FLOCK, writer));
    assert_int_equal(cancel(&party, 1, LOCK_FLOCK, writer), ERR_CANCELED);
    expect_grants(&party, &reader, 1);
    assert_int_equal(cancel(&party, 2, LOCK_FLOCK, reader), ERR_OK);
    assert_int_equal(flock(&party, 0, LOCK_NONE, false), ERR_OK);
    assert_false(is_free(&party, LOCK_FLOCK, LOCK_WRITE, 0, UINT64_MAX));
}

TEST_F(a_repeated_answer_says_whether_the_request_still_waits)
{
    struct party party = party_at(fixture, FEATURE_LEVEL_MAX);
    uint64_t ticket = 0;

    assert_int_equal(flock(&party, 0, LOCK_WRITE, false), ERR_OK);
    ticket = waiting(&party, 1, LOCK_WRITE);
    party.sequence--;
    assert_int_equal(flock(&party, 1, LOCK_WRITE, true), ERR_OK);
    assert_true(party.fixture->result.replayed);
    assert_true(party.fixture->result.queued);
    assert_int_equal(party.fixture->result.zxid, ticket);
    assert_int_equal(flock(&party, 0, LOCK_NONE, false), ERR_OK);
    party.sequence -= 2;
    assert_int_equal(flock(&party, 1, LOCK_WRITE, true), ERR_OK);
    assert_true(party.fixture->result.replayed);
    assert_false(party.fixture->result.queued);
}

TEST_F(the_end_of_a_session_passes_its_locks_on)
{
    struct party party = party_at(fixture, FEATURE_LEVEL_MAX);
    uint64_t ticket = 0;

    assert_int_equal(flock(&party, 0, LOCK_WRITE, false), ERR_OK);
    for (uint64_t i = 0; i < 50; i++) {
        assert_int_equal(range(&party, 0, i, LOCK_WRITE, 2 * i, 2 * i, false), ERR_OK);
    }
    (void)waiting(&party, 1, LOCK_WRITE);
    ticket = waiting(&party, 2, LOCK_WRITE);
    assert_int_equal(fixture_close(party.fixture, party.session[1], 1), ERR_OK);
    expect_grants(&party, NULL, 0);
    assert_int_equal(fixture_close(party.fixture, party.session[0], 1), ERR_OK);
    expect_grants(&party, &ticket, 1);
    assert_true(is_free(&party, LOCK_RANGE, LOCK_WRITE, 0, UINT64_MAX));
    assert_int_equal(fixture_close(party.fixture, party.session[2], 1), ERR_OK);
    assert_true(is_free(&party, LOCK_FLOCK, LOCK_WRITE, 0, UINT64_MAX));
}

TEST_F(an_untrusted_client_locks_only_nodes_that_it_may_read)
{
    struct party party = party_at(fixture, FEATURE_LEVEL_MAX);
    Wire__LockOp lock = WIRE__LOCK_OP__INIT;

    party.fixture->session = party.session[0];
    party.fixture->epoch = 1;
    party.fixture->sequence = 1000;
    assert_int_equal(fixture_create(party.fixture, "/file", NODE_FILE, "x"), ERR_OK);
    lock.ino = fixture_attr(party.fixture, "/file").ino;
    lock.space = WIRE__LOCK_SPACE__LOCK_SPACE_RANGE;
    lock.type = WIRE__LOCK_TYPE__LOCK_TYPE_READ;
    Wire__SetattrOp *mode = SETATTR_OP(.set_mode = true, .mode = 0600);
    assert_int_equal(fixture_setattr(party.fixture, "/file", mode), ERR_OK);
    fixture_become(party.fixture, 1000, 1000);
    assert_int_equal(apply_lock(&party, 1, &lock), ERR_ACCESS);
    fixture_become_trusted(party.fixture);
    assert_int_equal(apply_lock(&party, 1, &lock), ERR_OK);
    lock.ino = 1000000;
    assert_int_equal(apply_lock(&party, 1, &lock), ERR_STALE);
}

TEST_F(malformed_locks_are_refused)
{
    struct party party = party_at(fixture, FEATURE_LEVEL_MAX);
    Wire__LockOp lock = WIRE__LOCK_OP__INIT;

    assert_int_equal(apply_lock(&party, 0, &lock), ERR_MALFORMED); /* the lock space is missing */
    assert_int_equal(range(&party, 0, 1, LOCK_READ, 5, 4, false), ERR_MALFORMED);
    assert_int_equal(range(&party, 0, 1, LOCK_NONE, 0, 4, true), ERR_MALFORMED);
    lock.space = WIRE__LOCK_SPACE__LOCK_SPACE_FLOCK;
    lock.type = WIRE__LOCK_TYPE__LOCK_TYPE_READ;
    /* an flock must cover the whole node */
    assert_int_equal(apply_lock(&party, 0, &lock), ERR_MALFORMED);
    lock.end = UINT64_MAX;
    lock.cancel = 1;
    assert_int_equal(apply_lock(&party, 0, &lock), ERR_MALFORMED);
}

/* ---- requests whose caller gave up ---- */

static enum err take_back(struct party *party, unsigned who, uint64_t sequence)
{
    party->fixture->session = party->session[who];
    return fixture_apply_as(party->fixture, ++party->sequence, REQUEST_CANCEL(sequence)->op);
}

TEST_F(a_lock_whose_request_is_cancelled_is_released)
{
    struct party party = party_at(fixture, FEATURE_LEVEL_MAX);
    uint64_t asked = 0;
    uint64_t ticket = 0;

    assert_int_equal(flock(&party, 0, LOCK_WRITE, false), ERR_OK);
    asked = party.sequence;
    ticket = waiting(&party, 1, LOCK_WRITE);
    assert_int_equal(take_back(&party, 0, asked), ERR_CANCELED);
    expect_grants(&party, &ticket, 1);
    /* A repeated cancel finds no lock left. */
    assert_int_equal(take_back(&party, 0, asked), ERR_CANCELED);
    expect_grants(&party, NULL, 0);
    assert_int_equal(range(&party, 0, 1, LOCK_READ, 3, 5, false), ERR_OK);
    assert_int_equal(take_back(&party, 0, party.sequence), ERR_CANCELED);
    assert_int_equal(slot(&party, 0, 1, 1, false), ERR_OK);
    assert_int_equal(take_back(&party, 0, party.sequence), ERR_CANCELED);
    assert_int_equal(tree_session_locks(party.fixture->tree, party.session[0]), 0);
}

TEST_F(a_wait_whose_request_is_canceled_ends_also_when_it_was_granted)
{
    struct party party = party_at(fixture, FEATURE_LEVEL_MAX);
    uint64_t asked[2];

    assert_int_equal(flock(&party, 0, LOCK_WRITE, false), ERR_OK);
    (void)waiting(&party, 1, LOCK_WRITE);
    asked[0] = party.sequence;
    (void)waiting(&party, 2, LOCK_WRITE);
    asked[1] = party.sequence;
    assert_int_equal(take_back(&party, 2, asked[1]), ERR_CANCELED);
    assert_int_equal(flock(&party, 0, LOCK_NONE, false), ERR_OK);
    assert_false(is_free(&party, LOCK_FLOCK, LOCK_WRITE, 0, UINT64_MAX));
    assert_int_equal(take_back(&party, 1, asked[0]), ERR_CANCELED);
    assert_true(is_free(&party, LOCK_FLOCK, LOCK_WRITE, 0, UINT64_MAX));
}

TEST_F(a_lock_that_its_owner_had_or_has_again_survives_a_cancel)
{
    struct party party = party_at(fixture, FEATURE_LEVEL_MAX);
    uint64_t asked = 0;

    assert_int_equal(flock(&party, 0, LOCK_WRITE, false), ERR_OK);
    asked = party.sequence;
    assert_int_equal(flock(&party, 0, LOCK_WRITE, false), ERR_OK);
    /* The owner had the lock before this command. */
    assert_int_equal(take_back(&party, 0, party.sequence), ERR_OK);
    assert_int_equal(flock(&party, 0, LOCK_NONE, false), ERR_OK);
    assert_int_equal(flock(&party, 0, LOCK_WRITE, false), ERR_OK);
    /* The lock now held comes from a later command. */
    assert_int_equal(take_back(&party, 0, asked), ERR_OK);
    assert_false(is_free(&party, LOCK_FLOCK, LOCK_READ, 0, UINT64_MAX));

    assert_int_equal(range(&party, 0, 1, LOCK_READ, 0, 9, false), ERR_OK);
    assert_int_equal(range(&party, 0, 1, LOCK_READ, 5, 19, false), ERR_OK);
    assert_int_equal(take_back(&party, 0, party.sequence), ERR_OK);
    assert_false(is_free(&party, LOCK_RANGE, LOCK_WRITE, 0, 9));
}

/* ---- against a model of each owner's lock on each byte ---- */

#define OWNERS 6u /* two owners per session */
#define BYTES  12u
#define WAITS  64u
#define STEPS  20000u

struct model_wait {
    uint64_t ticket;
    unsigned owner;
    enum lock_type type;
    unsigned start;
    unsigned end;
};

struct model {
    enum lock_type held[OWNERS][BYTES];
    struct model_wait waits[WAITS];
    size_t wait_count;
};

static bool model_holds(const struct model *model, unsigned owner)
{
    for (unsigned byte = 0; byte < BYTES; byte++) {
        if (model->held[owner][byte] != LOCK_NONE) {
            return true;
        }
    }
    return false;
}

/* True if `owner` blocks the wait, either by a lock that it holds or as one of the first `before` waiters. */
static bool model_blocks(const struct model *model, unsigned owner, const struct model_wait *wait,
                         size_t before)
{
    if (owner == wait->owner) {
        return false;
    }
    for (unsigned byte = wait->start; byte <= wait->end; byte++) {
        if (model->held[owner][byte] == LOCK_WRITE ||
            (model->held[owner][byte] == LOCK_READ && wait->type == LOCK_WRITE)) {
            return true;
        }
    }
    for (size_t i = 0; i < before && !model_holds(model, wait->owner); i++) {
        const struct model_wait *other = &model->waits[i];
        bool is_apart = other->start > wait->end || other->end < wait->start;
        if (other->owner == owner && !is_apart &&
            (other->type == LOCK_WRITE || wait->type == LOCK_WRITE)) {
            return true;
        }
    }
    return false;
}

static bool model_is_blocked(const struct model *model, const struct model_wait *wait,
                             size_t before)
{
    for (unsigned owner = 0; owner < OWNERS; owner++) {
        if (model_blocks(model, owner, wait, before)) {
            return true;
        }
    }
    return false;
}

static void model_take(struct model *model, const struct model_wait *wait)
{
    for (unsigned byte = wait->start; byte <= wait->end; byte++) {
        model->held[wait->owner][byte] = wait->type;
    }
}

/* Checks the grants of the newest entry, and applies them to the model. */
static void model_grant(struct model *model, const struct tree_result *result)
{
    size_t granted = 0;

    for (size_t i = 0; i < model->wait_count;) {
        struct model_wait wait = model->waits[i];
        if (model_is_blocked(model, &wait, i)) {
            i++;
            continue;
        }
        memmove(&model->waits[i], &model->waits[i + 1], (model->wait_count - i - 1) * sizeof(wait));
        model->wait_count--;
        model_take(model, &wait);
        assert_true(granted < result->grant_count);
        assert_int_equal(result->grants[granted].ticket, wait.ticket);
        granted++;
        i = 0;
    }
    assert_int_equal(granted, result->grant_count);
}

/* True if `from` waits for `to`, directly or through other owners. */
static bool model_waits_for(const struct model *model, unsigned from, unsigned to)
{
    bool reached[OWNERS] = {false};
    bool is_more = true;

    reached[from] = true;
    while (is_more) {
        is_more = false;
        for (size_t i = 0; i < model->wait_count; i++) {
            const struct model_wait *wait = &model->waits[i];
            for (unsigned owner = 0; owner < OWNERS && reached[wait->owner]; owner++) {
                if (!reached[owner] && model_blocks(model, owner, wait, i)) {
                    reached[owner] = true;
                    is_more = true;
                }
            }
        }
    }
    return from != to && reached[to];
}

static bool model_is_deadlock(const struct model *model, const struct model_wait *wanted)
{
    for (unsigned owner = 0; owner < OWNERS; owner++) {
        if (model_blocks(model, owner, wanted, model->wait_count) &&
            model_waits_for(model, owner, wanted->owner)) {
            return true;
        }
    }
    return false;
}

static void model_check(const struct model *model, struct party *party)
{
    for (unsigned byte = 0; byte < BYTES; byte++) {
        bool is_read = false;
        bool is_written = false;
        for (unsigned owner = 0; owner < OWNERS; owner++) {
            is_read = is_read || model->held[owner][byte] != LOCK_NONE;
            is_written = is_written || model->held[owner][byte] == LOCK_WRITE;
        }
        assert_int_equal(is_free(party, LOCK_RANGE, LOCK_READ, byte, byte), !is_written);
        assert_int_equal(is_free(party, LOCK_RANGE, LOCK_WRITE, byte, byte), !is_read);
    }
}

static void model_step(struct model *model, struct party *party, uint64_t random)
{
    struct model_wait wanted = {
        .owner = (unsigned)(random % OWNERS),
        .type = (enum lock_type)((random >> 8) % 3),
        .start = (unsigned)((random >> 16) % BYTES),
    };
    bool wait = wanted.type != LOCK_NONE && (random >> 24) % 2 == 0 && model->wait_count < WAITS;
    enum err expected = ERR_OK;
    bool is_queued = false;

    wanted.end = wanted.start + (unsigned)((random >> 32) % (BYTES - wanted.start));
    if (wanted.type == LOCK_NONE && (random >> 40) % 2 == 0) {
        wanted.start = 0;
        wanted.end = BYTES - 1;
    }
    if (wanted.type != LOCK_NONE && model_is_blocked(model, &wanted, model->wait_count)) {
        expected = !wait ? ERR_LOCKED : model_is_deadlock(model, &wanted) ? ERR_DEADLOCK : ERR_OK;
        is_queued = expected == ERR_OK;
    } else {
        model_take(model, &wanted);
    }
    assert_int_equal(range(party, wanted.owner / 2, wanted.owner % 2, wanted.type, wanted.start,
                           wanted.end, wait),
                     expected);
    assert_int_equal(party->fixture->result.queued, is_queued);
    if (is_queued) {
        wanted.ticket = party->fixture->result.zxid;
        model->waits[model->wait_count++] = wanted;
    }
    model_grant(model, &party->fixture->result);
}

TEST_F(random_locks_are_as_the_model_says)
{
    struct party party = party_at(fixture, FEATURE_LEVEL_MAX);
    struct model model = {0};
    uint64_t random = 4242;

    for (unsigned i = 0; i < STEPS; i++) {
        model_step(&model, &party, fixture_random(&random));
        model_check(&model, &party);
        if (i % 1000 == 0) {
            fixture_reopen(party.fixture);
        }
    }
    for (unsigned i = 0; i < SESSIONS; i++) {
        assert_int_equal(fixture_close(party.fixture, party.session[i], 1), ERR_OK);
    }
    assert_true(is_free(&party, LOCK_RANGE, LOCK_WRITE, 0, UINT64_MAX));
}

/* ---- semaphores ---- */

TEST_F(a_semaphore_has_as_many_holders_as_they_ask_for)
{
    struct party party = party_at(fixture, FEATURE_LEVEL_MAX);
    struct tree_lock wanted = {.type = LOCK_WRITE, .end = 2};
    struct tree_lock found;

    assert_int_equal(slot(&party, 0, 1, 2, false), ERR_OK);
    assert_false(tree_lock_conflict(party.fixture->tree, 0, LOCK_SLOTS, &wanted, &found));
    assert_int_equal(slot(&party, 1, 1, 2, false), ERR_OK);
    assert_true(tree_lock_conflict(party.fixture->tree, 0, LOCK_SLOTS, &wanted, &found));
    assert_int_equal(found.session, party.session[1]);
    assert_int_equal(tree_lock_fence(party.fixture->tree, 0), party.fixture->result.zxid);
    assert_int_equal(slot(&party, 0, 2, 2, false), ERR_LOCKED);
    assert_int_equal(slot(&party, 2, 1, 2, false), ERR_LOCKED);
    assert_int_equal(slot(&party, 2, 1, 3, false), ERR_OK);
    /* Locks of the other spaces do not conflict. */
    assert_int_equal(flock(&party, 2, LOCK_WRITE, false), ERR_OK);
    assert_int_equal(slot(&party, 0, 1, 0, false), ERR_OK);
    assert_int_equal(slot(&party, 0, 2, 2, false), ERR_LOCKED);
    assert_int_equal(slot(&party, 1, 1, 0, false), ERR_OK);
    assert_int_equal(slot(&party, 0, 2, 2, false), ERR_OK);
}

TEST_F(the_holder_of_a_slot_keeps_it_when_asking_again)
{
    struct party party = party_at(fixture, FEATURE_LEVEL_MAX);
    uint64_t fence = 0;

    assert_int_equal(slot(&party, 0, 1, 1, false), ERR_OK);
    fence = tree_lock_fence(party.fixture->tree, 0);
    assert_int_equal(slot(&party, 0, 1, 1, true), ERR_OK);
    assert_false(party.fixture->result.queued);
    assert_int_equal(tree_lock_fence(party.fixture->tree, 0), fence);
    assert_int_equal(slot(&party, 0, 1, 0, false), ERR_OK);
    assert_int_equal(tree_lock_fence(party.fixture->tree, 0), 0);
    assert_int_equal(slot(&party, 0, 1, 0, false), ERR_OK);
}

TEST_F(slots_are_granted_in_the_order_of_the_requests)
{
    struct party party = party_at(fixture, FEATURE_LEVEL_MAX);
    uint64_t tickets[3];

    assert_int_equal(slot(&party, 0, 1, 2, false), ERR_OK);
    assert_int_equal(slot(&party, 0, 2, 2, false), ERR_OK);
    tickets[0] = waiting_slot(&party, 1, 1, 1); /* needs both holders to release */
    tickets[1] = waiting_slot(&party, 2, 1, 5); /* would fit, but must not overtake */
    assert_int_equal(slot(&party, 2, 2, 5, false), ERR_LOCKED);
    tickets[2] = waiting_slot(&party, 2, 3, 2);
    assert_int_equal(slot(&party, 0, 1, 0, false), ERR_OK);
    expect_grants(&party, NULL, 0);
    assert_int_equal(slot(&party, 0, 2, 0, false), ERR_OK);
    expect_grants(&party, tickets, 2);
    assert_int_equal(slot(&party, 1, 1, 0, false), ERR_OK);
    expect_grants(&party, tickets + 2, 1);
}

TEST_F(a_wait_for_a_slot_can_be_cancelled_and_queried)
{
    struct party party = party_at(fixture, FEATURE_LEVEL_MAX);
    uint64_t tickets[2];

    assert_int_equal(slot(&party, 0, 1, 1, false), ERR_OK);
    tickets[0] = waiting_slot(&party, 1, 1, 1);
    party.sequence--;
    assert_int_equal(slot(&party, 1, 1, 1, true), ERR_OK);
    assert_true(party.fixture->result.replayed && party.fixture->result.queued);
    tickets[1] = waiting_slot(&party, 2, 1, 2);
    assert_true(tree_lock_waits(party.fixture->tree, 0, LOCK_SLOTS, tickets[1]));
    assert_int_equal(cancel(&party, 1, LOCK_SLOTS, tickets[0]), ERR_CANCELED);
    expect_grants(&party, tickets + 1, 1);
    /* the slot is already granted */
    assert_int_equal(cancel(&party, 2, LOCK_SLOTS, tickets[1]), ERR_OK);
}

TEST_F(slots_are_released_with_their_session)
{
    struct party party = party_at(fixture, FEATURE_LEVEL_MAX);
    uint64_t ticket = 0;

    assert_int_equal(slot(&party, 0, 1, 2, false), ERR_OK);
    assert_int_equal(slot(&party, 0, 2, 2, false), ERR_OK);
    (void)waiting_slot(&party, 0, 3, 2);
    ticket = waiting_slot(&party, 1, 1, 2);
    assert_int_equal(fixture_close(party.fixture, party.session[0], 1), ERR_OK);
    expect_grants(&party, &ticket, 1);
}

TEST_F(a_slot_is_taken_whole_and_by_writers_only)
{
    struct party party = party_at(fixture, FEATURE_LEVEL_MAX);

    Wire__LockOp *lock = LOCK_OP(.space = WIRE__LOCK_SPACE__LOCK_SPACE_SLOTS,
                                 .type = WIRE__LOCK_TYPE__LOCK_TYPE_READ, .end = 1);
    assert_int_equal(apply_lock(&party, 0, lock), ERR_MALFORMED);
    lock->type = WIRE__LOCK_TYPE__LOCK_TYPE_WRITE;
    lock->end = 0;
    assert_int_equal(apply_lock(&party, 0, lock), ERR_MALFORMED);
    lock->start = 1;
    lock->end = 1;
    assert_int_equal(apply_lock(&party, 0, lock), ERR_MALFORMED);
    lock->start = 0;
    lock->end = UINT64_MAX;
    assert_int_equal(apply_lock(&party, 0, lock), ERR_OK);
}

/* quorumfs(8) documents this limit under ENOLCK. */
TEST_F(a_session_has_a_limit_of_locks)
{
    struct party party = party_at(fixture, FEATURE_LEVEL_MAX);
    char path[32];

    for (unsigned i = 0; i <= LOCKS_PER_SESSION_MAX; i++) {
        (void)snprintf(path, sizeof path, "/%u", i);
        assert_int_equal(fixture_create(party.fixture, path, NODE_FILE, ""), ERR_OK);
    }
    party.sequence = party.fixture->sequence;
    Wire__LockOp *lock = LOCK_OP(.space = WIRE__LOCK_SPACE__LOCK_SPACE_FLOCK, .owner = 1,
                                 .type = WIRE__LOCK_TYPE__LOCK_TYPE_WRITE, .end = UINT64_MAX);
    for (lock->ino = 1; lock->ino <= LOCKS_PER_SESSION_MAX; lock->ino++) {
        assert_int_equal(apply_lock(&party, 0, lock), ERR_OK);
    }
    assert_int_equal(apply_lock(&party, 0, lock), ERR_LOCKS_FULL);
    lock->wait = true;
    assert_int_equal(apply_lock(&party, 0, lock), ERR_LOCKS_FULL);
    assert_int_equal(apply_lock(&party, 1, lock), ERR_OK);
    lock->ino = 1;
    lock->wait = false;
    lock->type = WIRE__LOCK_TYPE__LOCK_TYPE_NONE;
    assert_int_equal(apply_lock(&party, 0, lock), ERR_OK);
    lock->type = WIRE__LOCK_TYPE__LOCK_TYPE_WRITE;
    assert_int_equal(apply_lock(&party, 0, lock), ERR_OK);
    assert_int_equal(err_errno(ERR_LOCKS_FULL), ENOLCK);
}

/* The rows of such locks have the older format. */
TEST_F(locks_from_before_a_level_are_passed_on_after_it)
{
    struct party party = party_at(fixture, FEATURE_FILES);
    uint64_t tickets[2];

    assert_int_equal(flock(&party, 0, LOCK_WRITE, false), ERR_OK);
    tickets[0] = waiting(&party, 1, LOCK_WRITE);
    assert_int_equal(fixture_raise(fixture, FEATURE_ZOOKEEPER), ERR_OK);
    tickets[1] = waiting(&party, 2, LOCK_WRITE);
    assert_int_equal(flock(&party, 0, LOCK_NONE, false), ERR_OK);
    expect_grants(&party, &tickets[0], 1);
    assert_int_equal(fixture_raise(fixture, FEATURE_CLIENTS), ERR_OK);
    assert_int_equal(flock(&party, 1, LOCK_NONE, false), ERR_OK);
    expect_grants(&party, &tickets[1], 1);
}
