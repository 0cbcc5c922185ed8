/* SPDX-License-Identifier: Apache-2.0
 *
 * A session lapses at its timeout if nobody wants its locks, and a lock makes a mount's O_EXCL file persistent.
 */
#include "server/tree/tree_internal.h"
#include "tests/lib/tree_steps.h"

#define END     UINT64_MAX /* the last byte of any node */
#define NO_WAIT false
#define WAIT    true
#define CROWD   2000u

enum kind_of_client {
    COMMAND,
    SOFT_MOUNT,
    HARD_MOUNT,
};

static const uint8_t password[PASSWORD_BYTES] = {7};
static uint64_t nonces;
static uint64_t living; /* the fixture's own session */
static uint64_t mount;
static uint64_t file; /* /d/f */

static ProtobufCBinaryData new_nonce(void)
{
    static uint8_t nonce[16] = {0xee};

    put_be64(nonce + 8, ++nonces);
    return wire_bytes(nonce, sizeof nonce);
}

static enum err apply_alone(Wire__Op *op)
{
    return fixture_apply_command(tested, WIRE(Command, command, .op = op));
}

static uint64_t open_as(enum kind_of_client kind)
{
    assert_ok(apply_alone(OP(
        SESSION_OPEN, session_open,
        WIRE(SessionOpenOp, session_open_op, .password = wire_bytes(password, sizeof password),
             .nonce = new_nonce(), .is_mount = kind != COMMAND, .may_lapse = kind == HARD_MOUNT))));
    return RESULT.session;
}

static enum err attach(uint64_t session)
{
    return apply_alone(OP(SESSION_ATTACH, session_attach,
                          WIRE(SessionAttachOp, session_attach_op, .session = session,
                               .password = wire_bytes(password, sizeof password),
                               .nonce = new_nonce(), .is_mount = true, .may_lapse = true)));
}

static struct tree_session info_of(uint64_t session)
{
    struct tree_session info = {.id = 0};

    (void)tree_session_get(TREE, session, &info);
    return info;
}

#define exists(session)    (info_of(session).id != 0)
#define is_lapsed(session) (info_of(session).lapsed_ns != 0)

/* Returns true if the session has lapsed. */
static bool time_out(uint64_t session)
{
    assert_ok(apply_alone(OP(SESSION_CLOSE, session_close,
                             WIRE(SessionCloseOp, session_close_op, .session = session,
                                  .epoch = info_of(session).epoch, .may_lapse = true))));
    expect_result(.session_lapsed == is_lapsed(session), .session_closed == !exists(session));
    assert_true(RESULT.session_lapsed != RESULT.session_closed);
    return RESULT.session_lapsed;
}

static void use(uint64_t session)
{
    tested->session = session;
    tested->epoch = info_of(session).epoch;
}

static enum err flock_node(uint64_t session, uint64_t ino, enum lock_type type, bool wait)
{
    use(session);
    enum err err = lock_with(LOCK_FLOCK, type, .ino = ino, .owner = 1, .end = END, .wait = wait);
    use(living);
    return err;
}

#define flock(session, type, wait) flock_node(session, file, type, wait)

static enum err range(uint64_t session, enum lock_type type, uint64_t start, uint64_t end,
                      bool wait)
{
    use(session);
    return lock_with(LOCK_RANGE, type, .ino = file, .owner = 1, .start = start, .end = end,
                     .wait = wait);
}

static enum err slot(uint64_t session, uint64_t slots, bool wait)
{
    use(session);
    return lock_with(LOCK_SLOTS, LOCK_WRITE, .ino = file, .owner = 1, .end = slots, .wait = wait);
}

static uint64_t lapsed_holder(enum lock_type type)
{
    uint64_t session = open_as(HARD_MOUNT);

    assert_ok(flock(session, type, NO_WAIT));
    assert_true(time_out(session));
    return session;
}

static void prepare(void)
{
    living = tested->session;
    make_dir("/d");
    make_file("/d/f", "text");
    file = RESULT.ino;
    make_dir("/locks");
    assert_ok(set_lifetime("/locks", LIFE_LOCK));
    mount = open_as(tree_feature_level(TREE) >= FEATURE_LAPSES ? HARD_MOUNT : COMMAND);
}

TREE_FIXTURE(prepare);

/* ---- lapsing and returning ---- */

TEST_F(a_session_keeps_its_unwanted_locks_and_returns_to_them)
{
    assert_ok(flock(mount, LOCK_WRITE, NO_WAIT));
    assert_true(time_out(mount));
    assert_true(time_out(mount)); /* The leader may repeat its entry. */
    reopen();
    assert_int_equal(tree_lapsed_sessions(TREE), 1);
    assert_err(flock(mount, LOCK_NONE, NO_WAIT), ERR_SESSION_MOVED);

    assert_ok(attach(mount));
    expect_result(.epoch == 2, .session_attached);
    assert_int_equal(tree_lapsed_sessions(TREE), 0);
    assert_err(flock(living, LOCK_READ, NO_WAIT), ERR_LOCKED);
    assert_err(close_session(mount), ERR_SESSION_MOVED);
    assert_int_equal(count_tree_rows("L"), 1);
}

TEST_F(a_session_ends_unless_it_has_asked_and_has_only_locks)
{
    uint64_t soft = open_as(SOFT_MOUNT);
    uint64_t with_node = open_as(HARD_MOUNT);

    assert_ok(flock(soft, LOCK_READ, NO_WAIT));
    assert_ok(flock(with_node, LOCK_READ, NO_WAIT));
    use(with_node);
    make_ephemeral("/node", NODE_FILE);
    assert_false(time_out(soft));
    assert_false(time_out(with_node));
    assert_false(time_out(mount));
    assert_int_equal(tree_lock_count(TREE), 0);
}

TEST_F(a_session_lapses_with_a_thousand_locks_but_not_with_more)
{
    for (uint64_t i = 0; i < ENDING_LOCKS_MAX; i++) {
        assert_ok(range(mount, LOCK_WRITE, 2 * i, 2 * i, NO_WAIT));
    }
    assert_true(time_out(mount));
    assert_ok(attach(mount));
    assert_ok(flock(mount, LOCK_WRITE, NO_WAIT));
    assert_false(time_out(mount));
    assert_ok(fixture_close(tested, mount, /* epoch */ 2)); /* removes the last lock */
}

TEST_F(a_session_ends_if_a_waiting_request_conflicts_with_its_lock_or_request)
{
    uint64_t waiter = open_as(HARD_MOUNT);

    assert_ok(flock(mount, LOCK_WRITE, NO_WAIT));
    assert_ok(flock(waiter, LOCK_READ, WAIT));
    assert_ok(flock(living, LOCK_WRITE, WAIT));
    assert_false(time_out(waiter));
    assert_false(time_out(mount));
    expect_result(.grant_count == 1, .grants[0].session == living);
}

TEST_F(a_lapsed_request_for_a_write_lock_counts_as_waiting)
{
    uint64_t upgrader = open_as(HARD_MOUNT);

    assert_ok(range(mount, LOCK_READ, 0, END, NO_WAIT));
    assert_ok(range(upgrader, LOCK_READ, 0, END, NO_WAIT));
    assert_ok(range(upgrader, LOCK_WRITE, 0, END, WAIT));
    assert_true(time_out(upgrader));
    assert_false(time_out(mount));
    assert_ok(range(living, LOCK_READ, 5, 5, NO_WAIT));
    assert_false(exists(upgrader));
    assert_int_equal(count_tree_rows("L"), 1);
}

TEST_F(a_plain_close_ends_a_lapsed_session)
{
    uint64_t session = lapsed_holder(LOCK_WRITE);

    assert_ok(close_session(session));
    assert_int_equal(count_tree_rows("L"), 0);
    assert_int_equal(tree_lapsed_sessions(TREE), 0);
    assert_err(attach(session), ERR_SESSION_EXPIRED);
}

TEST_F(no_session_lapses_that_a_restore_has_barred)
{
    assert_ok(flock(mount, LOCK_WRITE, NO_WAIT));
    tree_set_origin(TREE, &(struct tree_origin){.index = last_zxid() + 1000});
    assert_false(time_out(mount));
}

TEST_AT_LEVEL(a_session_of_the_previous_level_lapses_after_its_next_attach, FEATURE_LAPSES - 1)
{
    assert_ok(flock(mount, LOCK_WRITE, NO_WAIT));
    assert_err(attach(mount), ERR_MALFORMED);
    raise_level(FEATURE_LAPSES);
    assert_ok(attach(mount));
    expect_result(.session_is_mount);
    assert_true(time_out(mount));
    assert_ok(flock(living, LOCK_WRITE, NO_WAIT));
    assert_int_equal(count_tree_rows("L"), 1);
}

/* ---- rivals ---- */

TEST_F(the_first_try_ends_the_whole_session_and_gets_the_lock)
{
    assert_ok(flock(mount, LOCK_WRITE, NO_WAIT));
    assert_ok(flock_node(mount, ROOT_INO, LOCK_WRITE, NO_WAIT));
    assert_true(time_out(mount));
    assert_ok(flock(living, LOCK_READ, NO_WAIT));
    expect_result(.queued == false, .session == living, .ended_count == 1, .ended[0] == mount);
    assert_int_equal(tree_lock_count(TREE), 1);
    assert_err(attach(mount), ERR_SESSION_EXPIRED);
}

TEST_F(a_compatible_lock_and_a_hopeless_try_end_nothing)
{
    uint64_t session = lapsed_holder(LOCK_READ);

    assert_ok(flock(living, LOCK_READ, NO_WAIT));
    assert_err(flock(mount, LOCK_WRITE, NO_WAIT), ERR_LOCKED);
    assert_ok(range(mount, LOCK_WRITE, 0, END, NO_WAIT));
    assert_true(is_lapsed(session));

    assert_ok(flock(mount, LOCK_WRITE, WAIT));
    expect_result(.queued, .ended_count == 1);
}

TEST_F(a_request_ends_only_the_sessions_whose_bytes_it_wants)
{
    uint64_t other = open_as(HARD_MOUNT);

    assert_ok(range(mount, LOCK_WRITE, 0, 9, NO_WAIT));
    assert_ok(range(other, LOCK_WRITE, 10, 19, NO_WAIT));
    assert_true(time_out(mount) && time_out(other));
    assert_ok(range(living, LOCK_WRITE, 19, 30, NO_WAIT));
    assert_true(is_lapsed(mount) && !exists(other));
}

TEST_F(a_lapsed_request_is_granted_and_then_gives_way_like_a_lock)
{
    assert_ok(flock(living, LOCK_WRITE, NO_WAIT));
    assert_ok(flock(mount, LOCK_WRITE, WAIT));
    assert_true(time_out(mount));
    assert_ok(flock(living, LOCK_NONE, NO_WAIT));
    expect_result(.grant_count == 1);
    assert_true(is_lapsed(mount));
    assert_ok(flock(living, LOCK_WRITE, NO_WAIT));
    assert_false(exists(mount));
    assert_int_equal(count_tree_rows("L"), 1);
}

TEST_F(a_waiter_does_not_queue_behind_a_lapsed_request)
{
    assert_ok(flock(living, LOCK_WRITE, NO_WAIT));
    assert_ok(flock(mount, LOCK_WRITE, WAIT));
    assert_true(time_out(mount));
    assert_ok(flock(open_as(COMMAND), LOCK_READ, WAIT));
    expect_result(.queued, .ended_count == 1);
}

TEST_F(a_semaphore_frees_only_as_many_slots_as_it_needs)
{
    uint64_t other = open_as(HARD_MOUNT);

    assert_ok(slot(mount, 3, NO_WAIT));
    assert_ok(slot(other, 3, NO_WAIT));
    assert_true(time_out(mount) && time_out(other));
    assert_ok(slot(living, 3, NO_WAIT));
    assert_err(slot(open_as(COMMAND), 1, NO_WAIT), ERR_LOCKED);
    assert_int_equal(tree_lapsed_sessions(TREE), 2);
    assert_ok(slot(open_as(COMMAND), 3, NO_WAIT));
    assert_int_equal(tree_lapsed_sessions(TREE), 1);
}

static size_t count_rivals(enum lock_type type)
{
    const struct tree_lock wanted = {.type = type, .end = END};
    struct buffer rivals = {0};

    tree_lock_lapsed_rivals(TREE, file, LOCK_FLOCK, &wanted, &rivals);
    size_t count = rivals.len / 8;
    buffer_done(&rivals);
    return count;
}

TEST_F(a_test_names_a_living_holder_or_else_the_sessions_to_end)
{
    const struct tree_lock wanted = {.type = LOCK_WRITE, .end = END};
    struct tree_lock found;

    assert_ok(flock(mount, LOCK_READ, NO_WAIT));
    assert_true(time_out(mount));
    assert_int_equal(count_rivals(LOCK_READ), 0);
    assert_int_equal(count_rivals(LOCK_WRITE), 1);
    uint64_t later = open_as(COMMAND);
    assert_ok(flock(later, LOCK_READ, NO_WAIT));
    assert_int_equal(count_rivals(LOCK_WRITE), 0);
    assert_true(tree_lock_conflict(TREE, file, LOCK_FLOCK, &wanted, &found));
    assert_int_equal(found.session, later);
}

TEST_F(all_sessions_that_one_entry_ends_keep_their_answers_for_a_week)
{
    uint64_t sessions[3];
    uint64_t sequences[COUNT(sessions)];

    for (size_t i = 0; i < COUNT(sessions); i++) {
        sessions[i] = lapsed_holder(LOCK_READ);
        sequences[i] = tested->sequence;
    }
    assert_ok(flock(living, LOCK_WRITE, NO_WAIT));
    expect_result(.ended_count == COUNT(sessions));
    for (size_t i = 0; i < COUNT(sessions); i++) {
        assert_true(tree_session_has_applied(TREE, sessions[i], sequences[i]));
    }
    tested->now_ns += (KEPT_ANSWERS_S + 1) * INT64_C(1000000000);
    assert_ok(close_session(mount));
    for (size_t i = 0; i < COUNT(sessions); i++) {
        assert_false(tree_session_has_applied(TREE, sessions[i], sequences[i]));
    }
}

/* ---- paths ---- */

static void expect_no_return(uint64_t session)
{
    assert_err(attach(session), ERR_SESSION_EXPIRED);
    expect_result(.ended_count == 1, .ended[0] == session);
    assert_int_equal(count_tree_rows("L"), 0);
}

TEST_F(a_session_does_not_return_after_its_file_was_moved_replaced_or_removed)
{
    uint64_t session = lapsed_holder(LOCK_WRITE);
    assert_ok(rename_node("/d", "/e"));
    expect_no_return(session);

    session = lapsed_holder(LOCK_WRITE);
    assert_ok(rename_node("/e/f", "/e/g"));
    assert_ok(rename_node("/e/g", "/e/f"));
    expect_no_return(session);

    session = lapsed_holder(LOCK_WRITE);
    make_file("/e/new", "");
    assert_ok(rename_node("/e/new", "/e/f"));
    expect_no_return(session);
}

TEST_F(a_write_and_a_rename_before_the_grant_do_not_keep_a_session_out)
{
    assert_ok(rename_node("/d", "/e"));
    assert_ok(link_node("/e/f", "/other"));
    uint64_t session = lapsed_holder(LOCK_WRITE);
    assert_ok(write_text("/e/f", "new"));
    assert_ok(attach(session));
}

/* Returns a lapsed session that has byte 0, and waits for byte 1 of `living`. */
static uint64_t lapsed_neighbour(void)
{
    uint64_t session = open_as(HARD_MOUNT);

    assert_ok(range(living, LOCK_WRITE, 1, 1, NO_WAIT));
    assert_ok(range(session, LOCK_WRITE, 0, 0, NO_WAIT));
    assert_ok(range(session, LOCK_WRITE, 1, 1, WAIT));
    assert_true(time_out(session));
    use(living);
    return session;
}

TEST_F(a_grant_that_joins_two_ranges_does_not_hide_a_rename)
{
    uint64_t session = lapsed_neighbour();
    assert_ok(range(living, LOCK_NONE, 1, 1, NO_WAIT));
    assert_ok(attach(session));
    assert_ok(range(session, LOCK_NONE, 0, END, NO_WAIT));

    session = lapsed_neighbour();
    assert_ok(rename_node("/d", "/e"));
    assert_ok(range(living, LOCK_NONE, 1, 1, NO_WAIT));
    expect_no_return(session);
}

TEST_F(each_name_of_a_locked_file_counts)
{
    make_dir("/z");
    assert_ok(link_node("/d/f", "/z/f"));
    uint64_t session = lapsed_holder(LOCK_WRITE);
    assert_ok(rename_node("/z", "/y"));
    expect_no_return(session);

    session = lapsed_holder(LOCK_WRITE);
    assert_ok(apply(TRANSACTION(PART_REMOVE("/y/f"))));
    expect_no_return(session);
}

/* ---- crowds ---- */

static size_t rows_seen;
static struct kv plain_kv;

typedef bool kv_each_fn(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                        size_t value_len);

struct counted_scan {
    kv_each_fn *each;
    void *arg;
};

static bool count_row(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                      size_t value_len)
{
    const struct counted_scan *scan = arg;

    rows_seen++;
    return scan->each(scan->arg, key, key_len, value, value_len);
}

static void counting_scan(void *context, const void *from, size_t len, size_t prefix_len,
                          kv_each_fn *each, void *arg)
{
    plain_kv.scan(context, from, len, prefix_len, count_row, &(struct counted_scan){each, arg});
}

static void expect_linear_work(bool crowd_waits)
{
    static uint64_t sessions[CROWD];

    assert_ok(flock(living, crowd_waits ? LOCK_WRITE : LOCK_READ, NO_WAIT));
    plain_kv = TREE->kv;
    TREE->kv.scan = counting_scan;
    rows_seen = 0;
    for (size_t i = 0; i < CROWD; i++) {
        sessions[i] = open_as(HARD_MOUNT);
        assert_ok(flock(sessions[i], LOCK_READ, WAIT));
    }
    for (size_t i = 0; i < CROWD; i++) {
        assert_true(time_out(sessions[i]));
    }
    for (size_t i = 0; i < CROWD / 2; i++) {
        assert_ok(attach(sessions[i]));
        assert_ok(flock(sessions[i], LOCK_READ, WAIT));
    }
    assert_ok(flock(mount, LOCK_WRITE, WAIT));
    expect_result(.ended_count == CROWD / 2);
    TREE->kv = plain_kv;
    assert_in_range(rows_seen, CROWD, 30 * CROWD);
}

TEST_F(a_crowd_of_holders_lapses_returns_and_ends_with_linear_work)
{
    expect_linear_work(/* crowd_waits */ false);
}

TEST_F(a_crowd_of_waiters_lapses_returns_and_ends_with_linear_work)
{
    expect_linear_work(/* crowd_waits */ true);
}

/* ---- O_EXCL files of a lock directory ---- */

static uint64_t make_owned(uint64_t session, const char *path, enum node_kind kind)
{
    use(session);
    make_ephemeral(path, kind);
    return RESULT.ino;
}

TEST_F(a_granted_or_queued_lock_makes_the_file_of_a_mount_persistent)
{
    uint64_t soft = open_as(SOFT_MOUNT);
    uint64_t ino = make_owned(soft, "/locks/f", NODE_FILE);

    assert_ok(flock_node(living, ino, LOCK_NONE, NO_WAIT));
    expect_attr("/locks/f", .owner == soft);
    assert_ok(flock_node(living, ino, LOCK_READ, NO_WAIT));
    expect_result(.change_count == 1, .changes[0].kind == CHANGE_ATTR, .changes[0].attr.owner == 0);
    assert_int_equal(tree_session_ephemerals(TREE, soft), 0);
    assert_ok(close_session(soft));
    expect_attr("/locks/f", .owner == 0, .lifetime == LIFE_PERSISTENT);
}

TEST_F(a_lock_keeps_all_names_of_a_file_and_no_history_shows_them_earlier)
{
    assert_ok(set_history("/locks", KEEP));
    file = make_owned(mount, "/locks/tmp", NODE_FILE);
    assert_ok(link_node("/locks/tmp", "/locks/f"));
    uint64_t before = last_zxid();
    assert_ok(range(mount, LOCK_WRITE, 0, END, NO_WAIT));
    expect_result(.change_count == 2);
    uint64_t after = last_zxid();
    assert_true(time_out(mount));
    use(living);
    assert_ok(remove_file("/locks/tmp"));
    expect_attr("/locks/f", .owner == 0, .links == 1);
    assert_err(lookup_at(BY_PATH("/locks/f"), .zxid = before), ERR_NO_NODE);
    assert_err(lookup_at(BY_PATH("/locks/tmp"), .zxid = before), ERR_NO_NODE);
    assert_ok(lookup_at(BY_PATH("/locks/tmp"), .zxid = after));
}

TEST_F(a_lock_leaves_other_ephemeral_nodes_to_their_sessions)
{
    uint64_t inos[6] = {make_owned(open_as(COMMAND), "/locks/registered", NODE_FILE)};

    inos[1] = make_owned(mount, "/d/no-lock", NODE_FILE);
    inos[2] = make_owned(mount, "/locks/dir", NODE_DIR);
    inos[3] = make_owned(mount, "/locks/dir/f", NODE_FILE);
    inos[4] = make_owned(mount, "/locks/linked", NODE_FILE);
    assert_ok(link_node("/locks/linked", "/locks/dir/linked"));
    inos[5] = make_owned(mount, "/locks/moved", NODE_FILE);
    assert_ok(rename_node("/locks/moved", "/locks/dir/moved"));
    for (size_t i = 0; i < COUNT(inos); i++) {
        assert_ok(flock_node(mount, inos[i], LOCK_WRITE, NO_WAIT));
        expect_result(.change_count == 0);
    }
    file = make_owned(mount, "/locks/slots", NODE_FILE);
    assert_ok(slot(mount, 2, NO_WAIT));
    expect_result(.change_count == 0);
}
