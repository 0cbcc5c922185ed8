/* SPDX-License-Identifier: Apache-2.0
 *
 * The tree grants flocks, byte-range locks and the slots of semaphores, and queues the requests that must wait. Most
 * tests lock the root.
 */
#include <errno.h>

#include "tests/lib/rounds.h"
#include "tests/lib/tree_steps.h"

#define SESSIONS 3u
#define END      UINT64_MAX /* the last byte of any node */
#define NO_WAIT  false
#define WAIT     true

/* The tests name these sessions by their index. The sessions share one series of sequence numbers. */
static uint64_t sessions[SESSIONS];

static void open_sessions(void)
{
    for (size_t i = 0; i < SESSIONS; i++) {
        open_session((uint8_t)(100 + i));
        sessions[i] = tested->session;
    }
}

TREE_FIXTURE(open_sessions);

static enum err flock(size_t session, enum lock_type type, bool wait)
{
    tested->session = sessions[session];
    return lock_with(LOCK_FLOCK, type, .owner = 1, .end = END, .wait = wait,
                     .pid = (uint32_t)(40 + session));
}

static enum err range(size_t session, uint64_t owner, enum lock_type type, uint64_t start,
                      uint64_t end, bool wait)
{
    tested->session = sessions[session];
    return lock_with(LOCK_RANGE, type, .owner = owner, .start = start, .end = end, .wait = wait);
}

/* Requests one of `slots` slots of the semaphore; `slots` 0 releases it. */
static enum err slot(size_t session, uint64_t owner, uint64_t slots, bool wait)
{
    enum lock_type type = slots != 0 ? LOCK_WRITE : LOCK_NONE;

    tested->session = sessions[session];
    return lock_with(LOCK_SLOTS, type, .owner = owner, .end = slots, .wait = wait);
}

static enum err cancel_ticket(size_t session, enum lock_space space, uint64_t ticket)
{
    tested->session = sessions[session];
    return lock_with(space, LOCK_NONE, .cancel = ticket);
}

static enum err cancel_command(size_t session, uint64_t sequence)
{
    tested->session = sessions[session];
    return cancel(sequence);
}

/* Takes the answer to a request that must wait, and returns its ticket. */
static uint64_t queued(enum err err)
{
    assert_ok(err);
    assert_true(RESULT.queued);
    assert_true(tree_lock_waits(TREE, ROOT_INO, (enum lock_space)RESULT.lock_space, RESULT.zxid));
    return RESULT.zxid;
}

/* Checks the tickets that the last entry has granted; 0 stands for none. */
static void expect_grants(uint64_t first, uint64_t second)
{
    assert_int_equal(RESULT.grant_count, (first != 0) + (second != 0));
    for (size_t i = 0; i < RESULT.grant_count; i++) {
        expect_fields(RESULT.grants[i], .ticket == (i == 0 ? first : second), .ino == ROOT_INO);
    }
}

static struct tree_lock conflict; /* the lock that is_free has found last */

/* True if an owner that holds nothing could get this lock. */
static bool is_free(enum lock_space space, enum lock_type type, uint64_t start, uint64_t end)
{
    struct tree_lock wanted = {.type = type, .start = start, .end = end};

    return !tree_lock_conflict(TREE, ROOT_INO, space, &wanted, &conflict);
}

TEST_F(readers_share_a_lock_and_a_writer_is_alone)
{
    assert_ok(flock(0, LOCK_READ, NO_WAIT));
    assert_ok(flock(1, LOCK_READ, NO_WAIT));
    assert_err(flock(2, LOCK_WRITE, NO_WAIT), ERR_LOCKED);
    assert_ok(flock(0, LOCK_NONE, NO_WAIT));
    assert_err(flock(2, LOCK_WRITE, NO_WAIT), ERR_LOCKED);
    assert_ok(flock(1, LOCK_NONE, NO_WAIT));
    assert_ok(flock(2, LOCK_WRITE, NO_WAIT));
    assert_err(flock(0, LOCK_READ, NO_WAIT), ERR_LOCKED);
}

TEST_F(flocks_and_ranges_do_not_conflict)
{
    assert_ok(flock(0, LOCK_WRITE, NO_WAIT));
    assert_ok(range(1, 1, LOCK_WRITE, 0, END, NO_WAIT));
}

TEST_F(waiters_are_served_in_order)
{
    assert_ok(flock(0, LOCK_WRITE, NO_WAIT));
    uint64_t first = queued(flock(1, LOCK_READ, WAIT));
    assert_ok(range(1, 1, LOCK_WRITE, 0, 0, NO_WAIT));
    uint64_t second = queued(flock(2, LOCK_READ, WAIT));
    assert_ok(flock(0, LOCK_NONE, NO_WAIT));
    expect_grants(first, second);
    assert_false(tree_lock_waits(TREE, ROOT_INO, LOCK_FLOCK, first));
    assert_int_equal(RESULT.grants[0].session, sessions[1]);

    uint64_t writer = queued(flock(0, LOCK_WRITE, WAIT));
    assert_ok(flock(1, LOCK_NONE, NO_WAIT));
    expect_grants(0, 0);
    assert_err(flock(1, LOCK_READ, NO_WAIT), ERR_LOCKED); /* It must not overtake the writer. */
    assert_ok(flock(2, LOCK_NONE, NO_WAIT));
    expect_grants(writer, 0);
    assert_int_equal(tree_lock_fence(TREE, ROOT_INO), RESULT.zxid);
}

TEST_F(the_holder_of_a_lock_is_not_queued_behind_its_waiters)
{
    assert_ok(range(0, 1, LOCK_READ, 0, 9, NO_WAIT));
    queued(range(1, 1, LOCK_WRITE, 0, 9, WAIT));
    assert_ok(range(0, 1, LOCK_WRITE, 0, 9, NO_WAIT));
    assert_false(is_free(LOCK_RANGE, LOCK_READ, 0, 0));
}

TEST_F(an_flock_that_cannot_be_converted_is_lost)
{
    assert_ok(flock(0, LOCK_READ, NO_WAIT));
    assert_ok(flock(1, LOCK_READ, NO_WAIT));
    assert_err(flock(0, LOCK_WRITE, NO_WAIT), ERR_LOCKED);
    assert_ok(flock(1, LOCK_NONE, NO_WAIT));
    assert_true(is_free(LOCK_FLOCK, LOCK_WRITE, 0, END));
    assert_ok(flock(1, LOCK_WRITE, NO_WAIT));
    assert_ok(flock(1, LOCK_READ, NO_WAIT));
    assert_true(is_free(LOCK_FLOCK, LOCK_READ, 0, END));
}

TEST_F(ranges_are_split_and_joined)
{
    assert_ok(range(0, 1, LOCK_WRITE, 0, 99, NO_WAIT));
    assert_ok(range(0, 1, LOCK_NONE, 40, 59, NO_WAIT));
    assert_true(is_free(LOCK_RANGE, LOCK_WRITE, 40, 59));
    assert_false(is_free(LOCK_RANGE, LOCK_READ, 39, 39));
    assert_false(is_free(LOCK_RANGE, LOCK_READ, 60, 60));
    assert_ok(range(0, 1, LOCK_READ, 10, 19, NO_WAIT));
    assert_true(is_free(LOCK_RANGE, LOCK_READ, 10, 19));

    assert_ok(range(0, 1, LOCK_WRITE, 10, 59, NO_WAIT));
    assert_false(is_free(LOCK_RANGE, LOCK_READ, 0, END));
    expect_fields(conflict, .start == 0, .end == 99, .session == sessions[0]);
    assert_ok(range(0, 1, LOCK_NONE, 0, END, NO_WAIT));
    assert_true(is_free(LOCK_RANGE, LOCK_WRITE, 0, END));
}

TEST_F(a_wait_that_would_deadlock_is_refused)
{
    assert_ok(range(0, 1, LOCK_WRITE, 0, 0, NO_WAIT));
    assert_ok(range(1, 1, LOCK_WRITE, 1, 1, NO_WAIT));
    assert_ok(range(2, 7, LOCK_WRITE, 2, 2, NO_WAIT));
    queued(range(0, 1, LOCK_WRITE, 1, 1, WAIT));
    queued(range(1, 1, LOCK_WRITE, 2, 2, WAIT));
    assert_err(range(2, 7, LOCK_READ, 0, 0, WAIT), ERR_DEADLOCK);
    queued(range(2, 8, LOCK_READ, 0, 0, WAIT)); /* Another owner of that session may wait. */
}

/* Two threads of one process wait for a lock, and another process is between them. Returns the last answer. */
static enum err wait_twice_around_another(void)
{
    assert_ok(range(0, 1, LOCK_WRITE, 0, END, NO_WAIT));
    queued(range(1, 1, LOCK_WRITE, 0, END, WAIT));
    queued(range(2, 1, LOCK_WRITE, 0, END, WAIT));
    return range(1, 1, LOCK_WRITE, 0, END, WAIT);
}

TEST_F(the_order_of_the_queue_is_no_deadlock_except_at_older_levels)
{
    queued(wait_twice_around_another());
    start_tree(FEATURE_PASSING - 1);
    open_sessions();
    assert_err(wait_twice_around_another(), ERR_DEADLOCK);
}

TEST_F(a_reader_passes_a_writer_if_the_holder_waits_for_that_reader)
{
    make_file("/f", "");
    uint64_t other = RESULT.ino;
    assert_ok(range(0, 1, LOCK_READ, 0, END, NO_WAIT));
    uint64_t writer = queued(range(1, 1, LOCK_WRITE, 0, END, WAIT));
    tested->session = sessions[2];
    assert_ok(lock_with(LOCK_RANGE, LOCK_WRITE, .ino = other, .owner = 1));
    uint64_t reader = queued(range(2, 1, LOCK_READ, 0, END, WAIT));

    tested->session = sessions[0];
    assert_ok(lock_with(LOCK_RANGE, LOCK_WRITE, .ino = other, .owner = 1, .wait = true));
    expect_result(.queued);
    expect_grants(reader, 0);
    assert_true(tree_lock_waits(TREE, ROOT_INO, LOCK_RANGE, writer));
    queued(range(2, 2, LOCK_READ, 0, END, WAIT)); /* Other readers keep their place. */
}

TEST_F(a_cancelled_request_no_longer_waits)
{
    assert_ok(flock(0, LOCK_READ, NO_WAIT));
    uint64_t writer = queued(flock(1, LOCK_WRITE, WAIT));
    uint64_t reader = queued(flock(2, LOCK_READ, WAIT));
    assert_ok(cancel_ticket(2, LOCK_FLOCK, writer)); /* The ticket is another session's. */
    assert_true(tree_lock_waits(TREE, ROOT_INO, LOCK_FLOCK, writer));

    assert_err(cancel_ticket(1, LOCK_FLOCK, writer), ERR_CANCELED);
    expect_grants(reader, 0);
    assert_ok(cancel_ticket(2, LOCK_FLOCK, reader));
    assert_ok(flock(0, LOCK_NONE, NO_WAIT));
    assert_false(is_free(LOCK_FLOCK, LOCK_WRITE, 0, END));
}

TEST_F(a_repeated_answer_says_whether_the_request_still_waits)
{
    assert_ok(flock(0, LOCK_WRITE, NO_WAIT));
    uint64_t ticket = queued(flock(1, LOCK_WRITE, WAIT));
    tested->sequence--;
    assert_ok(flock(1, LOCK_WRITE, WAIT));
    expect_result(.replayed, .queued, .zxid == ticket);

    assert_ok(flock(0, LOCK_NONE, NO_WAIT));
    tested->sequence -= 2;
    assert_ok(flock(1, LOCK_WRITE, WAIT));
    expect_result(.replayed, .queued == false);
}

TEST_F(the_end_of_a_session_passes_its_locks_on)
{
    assert_ok(flock(0, LOCK_WRITE, NO_WAIT));
    for (size_t i = 0; i < 50; i++) {
        assert_ok(range(0, i, LOCK_WRITE, 2 * i, 2 * i, NO_WAIT));
    }
    queued(flock(1, LOCK_WRITE, WAIT));
    uint64_t ticket = queued(flock(2, LOCK_WRITE, WAIT));

    assert_ok(close_session(sessions[1]));
    expect_grants(0, 0);
    assert_ok(close_session(sessions[0]));
    expect_grants(ticket, 0);
    assert_true(is_free(LOCK_RANGE, LOCK_WRITE, 0, END));
    assert_ok(close_session(sessions[2]));
    assert_true(is_free(LOCK_FLOCK, LOCK_WRITE, 0, END));
}

TEST_F(an_untrusted_client_locks_only_nodes_that_it_may_read)
{
    make_with("/file", NODE_FILE, .mode = 0600);
    become_user(1000);
    assert_err(lock_with(LOCK_RANGE, LOCK_READ, .ino = attr_of("/file").ino), ERR_ACCESS);
    become_trusted();
    assert_ok(lock_with(LOCK_RANGE, LOCK_READ, .ino = attr_of("/file").ino));
    assert_err(lock_with(LOCK_RANGE, LOCK_READ, .ino = 1000000), ERR_STALE);
}

TEST_F(an_untrusted_client_locks_a_removed_file)
{
    make_with("/file", NODE_FILE, .mode = 0644);
    uint64_t ino = attr_of("/file").ino;
    assert_ok(remove_file("/file"));
    become_user(1000);
    assert_ok(lock_with(LOCK_RANGE, LOCK_WRITE, .ino = ino));
    assert_err(lock_with(LOCK_RANGE, LOCK_WRITE, .ino = ino + 1), ERR_STALE);
}

TEST_F(malformed_locks_are_refused)
{
    assert_err(lock_with(/* space */ 0, LOCK_NONE), ERR_MALFORMED);
    assert_err(range(0, 1, LOCK_READ, 5, 4, NO_WAIT), ERR_MALFORMED);
    assert_err(range(0, 1, LOCK_NONE, 0, 4, WAIT), ERR_MALFORMED);
    assert_err(lock_with(LOCK_FLOCK, LOCK_READ, .end = 0), ERR_MALFORMED);
    assert_err(lock_with(LOCK_FLOCK, LOCK_READ, .end = END, .cancel = 1), ERR_MALFORMED);
    assert_err(lock_with(LOCK_SLOTS, LOCK_READ, .end = 1), ERR_MALFORMED);
    assert_err(lock_with(LOCK_SLOTS, LOCK_WRITE, .end = 0), ERR_MALFORMED);
    assert_err(lock_with(LOCK_SLOTS, LOCK_WRITE, .start = 1, .end = 1), ERR_MALFORMED);
    assert_ok(lock_with(LOCK_SLOTS, LOCK_WRITE, .end = END));
}

static enum err flock_node(size_t session, uint64_t ino, enum lock_type type, bool wait)
{
    tested->session = sessions[session];
    return lock_with(LOCK_FLOCK, type, .ino = ino, .owner = 1, .end = END, .wait = wait);
}

/* docs/reference/locks.md names this limit. */
TEST_F(the_number_of_locks_of_a_session_is_limited)
{
    const uint64_t last = LOCKS_PER_SESSION_MAX + 1;

    make_numbered_files("/", last);
    for (uint64_t ino = 1; ino < last; ino++) {
        assert_ok(flock_node(0, ino, LOCK_WRITE, NO_WAIT));
    }
    assert_err(flock_node(0, last, LOCK_WRITE, NO_WAIT), ERR_LOCKS_FULL);
    assert_err(flock_node(0, last, LOCK_WRITE, WAIT), ERR_LOCKS_FULL);
    assert_ok(flock_node(1, last, LOCK_WRITE, WAIT));
    assert_ok(flock_node(0, 1, LOCK_NONE, NO_WAIT));
    assert_ok(flock_node(0, 1, LOCK_WRITE, NO_WAIT));
    assert_int_equal(err_errno(ERR_LOCKS_FULL), ENOLCK);
}

/* The rows of such locks have the older format. */
TEST_F(locks_from_before_a_level_are_passed_on_after_it)
{
    start_tree(FEATURE_FILES);
    open_sessions();
    assert_ok(flock(0, LOCK_WRITE, NO_WAIT));
    uint64_t first = queued(flock(1, LOCK_WRITE, WAIT));
    raise_level(FEATURE_ZOOKEEPER);
    uint64_t second = queued(flock(2, LOCK_WRITE, WAIT));
    assert_ok(flock(0, LOCK_NONE, NO_WAIT));
    expect_grants(first, 0);
    raise_level(FEATURE_CLIENTS);
    assert_ok(flock(1, LOCK_NONE, NO_WAIT));
    expect_grants(second, 0);
}

#define write_under(zxid) write_with("/f", .append = wire_text("x"), .fence = (zxid))

TEST_F(a_write_under_a_lock_is_refused_when_the_lock_is_gone)
{
    start_tree(FEATURE_GUARDS);
    open_sessions();
    make_file("/f", NULL);
    uint64_t ino = RESULT.ino;
    assert_ok(flock_node(0, ino, LOCK_READ, NO_WAIT));
    uint64_t fence = RESULT.zxid;
    assert_ok(write_under(fence));
    assert_ok(flock_node(0, ino, LOCK_WRITE, NO_WAIT));
    assert_ok(write_under(fence)); /* A converted lock is still the lock of this session. */

    assert_ok(flock_node(0, ino, LOCK_NONE, NO_WAIT));
    assert_err(write_under(fence), ERR_LOCK_LOST);
    assert_ok(write_under(0)); /* This write was made without a lock. */

    /* A session that was opened after the fence cannot have held that lock, so its write under the old fence is
     * refused. */
    open_session(7);
    assert_ok(lock_with(LOCK_FLOCK, LOCK_WRITE, .ino = ino, .owner = 1, .end = END));
    assert_ok(write_under(RESULT.zxid));
    assert_err(write_under(fence), ERR_LOCK_LOST);
    expect_data("/f", "xxxx");
}

/* Prints the lock as "flock held 0 40 1007;": space, state, index of the session, pid and time. */
static bool print_lock(void *arg, enum lock_space space, bool waits, const struct tree_lock *lock)
{
    buffer_printf(arg, "%s %s %d %u %d;",
                  space == LOCK_FLOCK   ? "flock"
                  : space == LOCK_RANGE ? "range"
                                        : "other",
                  waits ? "waits" : "held", (int)(lock->session - sessions[0]), lock->pid,
                  (int)lock->since_ns);
    return true;
}

static void expect_locks(uint64_t count, const char *text)
{
    struct buffer list = {0};

    tree_locks_of_node(TREE, ROOT_INO, print_lock, &list);
    assert_text(list, text);
    assert_int_equal(tree_lock_count(TREE), count);
    buffer_done(&list);
}

TEST_F(holders_and_waiters_of_a_node_are_listed_with_their_times)
{
    start_tree(FEATURE_CLIENTS);
    open_sessions();
    tested->now_ns = 5000;
    for (size_t i = 0; i < SESSIONS; i++) {
        assert_ok(flock(i, LOCK_WRITE, WAIT));
    }
    assert_ok(range(1, 1, LOCK_READ, 0, END, WAIT));
    reopen();
    expect_locks(4, "flock held 0 40 5000;flock waits 1 41 5001;flock waits 2 42 5002;"
                    "range held 1 0 5003;");

    /* A granted waiter is listed with the time of its grant. */
    assert_ok(flock(0, LOCK_NONE, NO_WAIT));
    expect_locks(3, "flock held 1 41 5004;flock waits 2 42 5002;range held 1 0 5003;");
}

/* ---- commands whose caller has given up ---- */

TEST_F(a_lock_whose_command_is_cancelled_is_released)
{
    assert_ok(flock(0, LOCK_WRITE, NO_WAIT));
    uint64_t command = tested->sequence;
    uint64_t ticket = queued(flock(1, LOCK_WRITE, WAIT));
    assert_err(cancel_command(0, command), ERR_CANCELED);
    expect_grants(ticket, 0);
    assert_err(cancel_command(0, command), ERR_CANCELED);
    expect_grants(0, 0);

    assert_ok(range(0, 1, LOCK_READ, 3, 5, NO_WAIT));
    assert_err(cancel_command(0, tested->sequence), ERR_CANCELED);
    assert_ok(slot(0, 1, 1, NO_WAIT));
    assert_err(cancel_command(0, tested->sequence), ERR_CANCELED);
    assert_int_equal(tree_session_locks(TREE, sessions[0]), 0);
}

TEST_F(a_wait_whose_command_is_cancelled_ends_even_if_it_was_granted)
{
    assert_ok(flock(0, LOCK_WRITE, NO_WAIT));
    queued(flock(1, LOCK_WRITE, WAIT));
    uint64_t command = tested->sequence;
    queued(flock(2, LOCK_WRITE, WAIT));
    assert_err(cancel_command(2, tested->sequence), ERR_CANCELED);

    assert_ok(flock(0, LOCK_NONE, NO_WAIT));
    assert_false(is_free(LOCK_FLOCK, LOCK_WRITE, 0, END));
    assert_err(cancel_command(1, command), ERR_CANCELED);
    assert_true(is_free(LOCK_FLOCK, LOCK_WRITE, 0, END));
}

TEST_F(a_cancel_keeps_a_lock_that_comes_from_an_earlier_or_later_command)
{
    assert_ok(flock(0, LOCK_WRITE, NO_WAIT));
    uint64_t first = tested->sequence;
    assert_ok(flock(0, LOCK_WRITE, NO_WAIT));
    assert_ok(cancel_command(0, tested->sequence));
    assert_ok(flock(0, LOCK_NONE, NO_WAIT));
    assert_ok(flock(0, LOCK_WRITE, NO_WAIT));
    assert_ok(cancel_command(0, first));
    assert_false(is_free(LOCK_FLOCK, LOCK_READ, 0, END));

    assert_ok(range(0, 1, LOCK_READ, 0, 9, NO_WAIT));
    assert_ok(range(0, 1, LOCK_READ, 5, 19, NO_WAIT));
    assert_ok(cancel_command(0, tested->sequence));
    assert_false(is_free(LOCK_RANGE, LOCK_WRITE, 0, 9));
}

/* ---- semaphores ---- */

TEST_F(a_semaphore_admits_as_many_holders_as_each_request_allows)
{
    assert_ok(slot(0, 1, 2, NO_WAIT));
    assert_true(is_free(LOCK_SLOTS, LOCK_WRITE, 0, 2));
    assert_ok(slot(1, 1, 2, NO_WAIT));
    assert_false(is_free(LOCK_SLOTS, LOCK_WRITE, 0, 2));
    assert_int_equal(conflict.session, sessions[1]);
    assert_int_equal(tree_lock_fence(TREE, ROOT_INO), RESULT.zxid);
    assert_err(slot(0, 2, 2, NO_WAIT), ERR_LOCKED);
    assert_err(slot(2, 1, 2, NO_WAIT), ERR_LOCKED);
    assert_ok(slot(2, 1, 3, NO_WAIT));
    assert_ok(flock(2, LOCK_WRITE, NO_WAIT)); /* Locks of the other spaces do not conflict. */

    assert_ok(slot(0, 1, 0, NO_WAIT));
    assert_err(slot(0, 2, 2, NO_WAIT), ERR_LOCKED);
    assert_ok(slot(1, 1, 0, NO_WAIT));
    assert_ok(slot(0, 2, 2, NO_WAIT));
}

TEST_F(the_holder_of_a_slot_keeps_it_when_asking_again)
{
    assert_ok(slot(0, 1, 1, NO_WAIT));
    uint64_t fence = tree_lock_fence(TREE, ROOT_INO);
    assert_ok(slot(0, 1, 1, WAIT));
    assert_false(RESULT.queued);
    assert_int_equal(tree_lock_fence(TREE, ROOT_INO), fence);
    assert_ok(slot(0, 1, 0, NO_WAIT));
    assert_int_equal(tree_lock_fence(TREE, ROOT_INO), 0);
    assert_ok(slot(0, 1, 0, NO_WAIT));
}

TEST_F(slots_are_granted_in_the_order_of_the_requests)
{
    assert_ok(slot(0, 1, 2, NO_WAIT));
    assert_ok(slot(0, 2, 2, NO_WAIT));
    uint64_t first = queued(slot(1, 1, 1, WAIT));  /* It needs both holders to release. */
    uint64_t second = queued(slot(2, 1, 5, WAIT)); /* It would fit, but must not overtake. */
    assert_err(slot(2, 2, 5, NO_WAIT), ERR_LOCKED);
    uint64_t third = queued(slot(2, 3, 2, WAIT));

    assert_ok(slot(0, 1, 0, NO_WAIT));
    expect_grants(0, 0);
    assert_ok(slot(0, 2, 0, NO_WAIT));
    expect_grants(first, second);
    assert_ok(slot(1, 1, 0, NO_WAIT));
    expect_grants(third, 0);
}

TEST_F(a_wait_for_a_slot_can_be_repeated_and_cancelled)
{
    assert_ok(slot(0, 1, 1, NO_WAIT));
    uint64_t first = queued(slot(1, 1, 1, WAIT));
    tested->sequence--;
    assert_ok(slot(1, 1, 1, WAIT));
    expect_result(.replayed, .queued);

    uint64_t second = queued(slot(2, 1, 2, WAIT));
    assert_err(cancel_ticket(1, LOCK_SLOTS, first), ERR_CANCELED);
    expect_grants(second, 0);
    assert_ok(cancel_ticket(2, LOCK_SLOTS, second)); /* The slot is already granted. */
}

TEST_F(slots_are_released_with_their_session)
{
    assert_ok(slot(0, 1, 2, NO_WAIT));
    assert_ok(slot(0, 2, 2, NO_WAIT));
    queued(slot(0, 3, 2, WAIT));
    uint64_t ticket = queued(slot(1, 1, 2, WAIT));
    assert_ok(close_session(sessions[0]));
    expect_grants(ticket, 0);
}

/* ---- against a model of each owner's lock on each byte ---- */

#define OWNERS     6u /* two in each session */
#define FILE_BYTES 12u

struct request {
    uint64_t ticket;
    size_t owner;
    enum lock_type type;
    size_t start;
    size_t end;
    bool passes;
};

static enum lock_type held[OWNERS][FILE_BYTES];
static struct request waits[64];
static size_t wait_count;

/* Returns the strongest lock of the owner on these bytes. */
static enum lock_type strongest(size_t owner, size_t start, size_t end)
{
    enum lock_type type = LOCK_NONE;

    for (size_t byte = start; byte <= end; byte++) {
        type = held[owner][byte] > type ? held[owner][byte] : type;
    }
    return type;
}

static bool conflicts(enum lock_type a, enum lock_type b)
{
    return a != LOCK_NONE && b != LOCK_NONE && (a == LOCK_WRITE || b == LOCK_WRITE);
}

/* True if `owner` blocks the request, either by a lock that it holds or as one of the first `before` waiters. */
static bool blocks(size_t owner, const struct request *request, size_t before)
{
    bool must_queue = !request->passes && strongest(request->owner, 0, FILE_BYTES - 1) == LOCK_NONE;
    bool is_blocked = conflicts(strongest(owner, request->start, request->end), request->type);

    for (const struct request *other = waits; must_queue && other < waits + before; other++) {
        bool overlaps = other->start <= request->end && other->end >= request->start;
        is_blocked |= other->owner == owner && overlaps && conflicts(other->type, request->type);
    }
    return is_blocked && owner != request->owner;
}

/* Returns the owners that block the request, one bit for each. */
static unsigned blockers(const struct request *request, size_t before)
{
    unsigned owners = 0;

    for (size_t owner = 0; owner < OWNERS; owner++) {
        owners |= blocks(owner, request, before) ? 1u << owner : 0;
    }
    return owners;
}

/* Returns the owners that the request would wait for, directly or through other owners. */
static unsigned awaited(const struct request *request, bool through_queue)
{
    unsigned reached = blockers(request, through_queue ? wait_count : 0);

    for (unsigned before = 0; reached != before;) {
        before = reached;
        for (size_t i = 0; i < wait_count; i++) {
            bool is_reached = (reached & 1u << waits[i].owner) != 0;
            reached |= is_reached ? blockers(&waits[i], through_queue ? i : 0) : 0;
        }
    }
    return reached;
}

static bool closes_cycle(const struct request *request, bool through_queue)
{
    return (awaited(request, through_queue) & 1u << request->owner) != 0;
}

static void grant(const struct request *request)
{
    for (size_t byte = request->start; byte <= request->end; byte++) {
        held[request->owner][byte] = request->type;
    }
}

/* Grants the waits that the model allows. They must be the last entry's grants from number `granted` on. Returns the
 * number of the next grant. */
static size_t grant_waits(size_t granted)
{
    for (size_t i = 0; i < wait_count;) {
        if (blockers(&waits[i], i) != 0) {
            i++;
            continue;
        }
        assert_true(granted < RESULT.grant_count);
        assert_int_equal(RESULT.grants[granted++].ticket, waits[i].ticket);
        grant(&waits[i]);
        wait_count--;
        memmove(&waits[i], &waits[i + 1], (wait_count - i) * sizeof(waits[0]));
        i = 0;
    }
    return granted;
}

/* Breaks the cycle that the request closes through the queue, if any. Returns the number of grants that this causes. */
static size_t pass_queue(struct request *request)
{
    request->passes = closes_cycle(request, true);
    if (!closes_cycle(request, true)) {
        return 0;
    }
    unsigned owners = awaited(request, true);
    for (size_t i = 0; i < wait_count; i++) {
        waits[i].passes |= (owners & 1u << waits[i].owner) != 0;
    }
    assert_false(closes_cycle(request, true));
    return grant_waits(0);
}

static void request_random_range(uint64_t random)
{
    struct request wanted = {.owner = random % OWNERS,
                             .type = (enum lock_type)((random >> 8) % 3),
                             .start = (random >> 16) % FILE_BYTES};
    bool wait = wanted.type != LOCK_NONE && (random >> 24) % 2 == 0 && wait_count < COUNT(waits);

    wanted.end = wanted.start + (random >> 32) % (FILE_BYTES - wanted.start);
    if (wanted.type == LOCK_NONE && (random >> 40) % 2 == 0) {
        wanted.start = 0;
        wanted.end = FILE_BYTES - 1;
    }

    enum err err =
        range(wanted.owner / 2, wanted.owner % 2, wanted.type, wanted.start, wanted.end, wait);
    bool is_deadlock = wait && closes_cycle(&wanted, false);
    size_t granted = wait && !is_deadlock ? pass_queue(&wanted) : 0;
    if (blockers(&wanted, wait_count) == 0) {
        expect_result(.err == ERR_OK, .queued == false);
        grant(&wanted);
    } else if (!wait || is_deadlock) {
        expect_result(.err == (wait ? ERR_DEADLOCK : ERR_LOCKED), .queued == false);
    } else {
        wanted.ticket = queued(err);
        waits[wait_count++] = wanted;
    }
    assert_int_equal(grant_waits(granted), RESULT.grant_count);
}

static void expect_locks_on(size_t byte)
{
    enum lock_type type = LOCK_NONE;

    for (size_t owner = 0; owner < OWNERS; owner++) {
        type = held[owner][byte] > type ? held[owner][byte] : type;
    }
    assert_int_equal(is_free(LOCK_RANGE, LOCK_READ, byte, byte), type != LOCK_WRITE);
    assert_int_equal(is_free(LOCK_RANGE, LOCK_WRITE, byte, byte), type == LOCK_NONE);
}

TEST_F(random_locks_agree_with_the_model)
{
    random_state = 4242;
    for (size_t i = 0; i < test_rounds(20000); i++) {
        request_random_range(fixture_random(&random_state));
        for (size_t byte = 0; byte < FILE_BYTES; byte++) {
            expect_locks_on(byte);
        }
        if (i % 1000 == 0) {
            reopen();
        }
    }

    for (size_t i = 0; i < SESSIONS; i++) {
        assert_ok(close_session(sessions[i]));
    }
    assert_true(is_free(LOCK_RANGE, LOCK_WRITE, 0, END));
}
