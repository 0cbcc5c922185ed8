/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of listings of directories with many pages. An answer shows the names of one moment, whatever changes
 * meanwhile, and is sent as fast as the client reads it.
 */
#include <unistd.h>

#include "server/zk/zk_internal.h"
#include "tests/lib/asker.h"
#include "tests/lib/rounds.h"

#define NAMES       21000u /* possible names in each directory */
#define DIRS        2u
#define ROUNDS      test_rounds(15)
#define CHANGES_MAX 30u /* changes in one entry */

REPLICA_FIXTURE(0);

static struct zk_dir_cache *dir_cache(void)
{
    return &the_fixture->replica->zk->dir_cache;
}

/* The cache counts as full, so a listing reads the directory twice: first its size, then its names. */
static int setup_uncached(void **state)
{
    (void)replica_setup(state);
    dir_cache()->memory = ZK_DIR_CACHE_BYTES_MAX;
    return 0;
}

static int teardown_uncached(void **state)
{
    dir_cache()->memory -= ZK_DIR_CACHE_BYTES_MAX;
    return replica_fixture_teardown(state);
}

#define TEST_UNCACHED(name) TEST_WITH(name, setup_uncached, teardown_uncached)

/* Defines a test that runs twice: with the cache of names and without it. */
#define TEST_BOTH(name)                      \
    static void name(test_fixture *fixture); \
    TEST_UNCACHED(name##_without_the_cache)  \
    {                                        \
        name(fixture);                       \
    }                                        \
    TEST_F(name)

/* Empties the cache, as if no client had listed a directory for a long time. */
static void clear_dir_cache(void)
{
    while (!TAILQ_EMPTY(&dir_cache()->complete)) {
        TAILQ_FIRST(&dir_cache()->complete)->used_ms =
            the_fixture->replica->now_ms - ZK_DIR_CACHE_IDLE_MS;
        replica_fixture_iteration(the_fixture);
    }
    assert_null(dir_cache()->by_ino);
}

/* Returns a new client that has created /0 with `batches` times ASKER_MANY children. */
static struct client_conn *with_large_dir(size_t batches)
{
    struct client_conn *conn = asker_new();

    asker_create(conn, "/0");
    for (size_t i = 0; i < batches; i++) {
        asker_create_many(conn, "/0", i * ASKER_MANY);
    }
    return conn;
}

/* Requests a listing of /0. The client stops reading after the first bytes. */
static void begin_listing(struct client_conn *conn, bool watch)
{
    ASK(conn, ZK_GET_CHILDREN2, "/0", .watch = watch);
    for (unsigned i = 0; i < ASKER_ITERATIONS_MAX && conn->bytes.len == 0; i++) {
        replica_fixture_step(the_fixture, 1);
    }
    assert_true(conn->bytes.len != 0 && !asker_has_answer(conn));
    conn->is_slow = true;
}

/* Reads the names, which are numbers and may appear only once. Returns a flag for each, valid until the next call. */
static const bool *take_names(struct jute_in *in)
{
    static bool listed[NAMES];

    memset(listed, 0, sizeof listed);
    for (size_t left = jute_count(in, 4); left > 0; left--) {
        struct jute_bytes name = jute_bytes(in);
        assert_true(!in->bad && name.len < 16);
        size_t number =
            strtoul(formatted("%.*s", (int)name.len, (const char *)name.data), NULL, 10);
        assert_true(number < NAMES && !listed[number]);
        listed[number] = true;
    }
    assert_false(in->bad);
    return listed;
}

/* ---- random changes, with a model ---- */

static struct model {
    struct client_conn *mount;
    unsigned seed;
    bool exists[DIRS][NAMES];
} model;

static size_t pick(size_t count)
{
    return (size_t)rand_r(&model.seed) % count;
}

/* The messages of one change. */
struct name_change {
    Wire__Part part;
    Wire__CreateOp create;
    Wire__RemoveOp remove;
    Wire__RenameOp rename;
    Wire__Address at[2];
    char paths[2][32];
};

/* Sets one of the change's two addresses. Returns the model's flag for that name. */
static bool *pick_dir(struct name_change *change, size_t which, size_t name)
{
    size_t dir = pick(4) == 0 ? 1 : 0;

    (void)snprintf(change->paths[which], sizeof change->paths[which], "/%zu/%zu", dir, name);
    change->at[which] = *AT(change->paths[which]);
    return &model.exists[dir][name];
}

static Wire__Part *make_change(struct name_change *change)
{
    size_t name = pick(NAMES);
    bool *from = pick_dir(change, 0, name);
    bool *to = pick_dir(change, 1, pick(2) == 0 ? pick(NAMES) : name);

    if (!*from) {
        change->create = *CREATE_OP(.at = change->at, .kind = WIRE__KIND__KIND_PLAIN);
        change->part = *PART(CREATE, create, &change->create);
        *from = true;
    } else if (pick(2) == 0) {
        change->remove = *REMOVE_OP(.at = change->at);
        change->part = *PART(REMOVE, remove, &change->remove);
        *from = false;
    } else {
        change->rename = *WIRE(RenameOp, rename_op, .from = &change->at[0], .to = &change->at[1],
                               .exchange = *to && pick(2) == 0);
        change->part = *PART(RENAME, rename, &change->rename);
        *from = change->rename.exchange;
        *to = true;
    }
    return &change->part;
}

/* Applies one entry with several random changes. */
static void change_some(void)
{
    struct name_change changes[CHANGES_MAX];
    Wire__Part *parts[CHANGES_MAX];
    size_t count = 1 + pick(CHANGES_MAX);

    for (size_t i = 0; i < count; i++) {
        parts[i] = make_change(&changes[i]);
    }
    assert_ok(conn_ask(model.mount, REQUEST_MULTI(parts, count)));
}

static struct client_conn *begin_model(void)
{
    struct client_conn *conn = with_large_dir(NAMES / ASKER_MANY);

    model = (struct model){.mount = conn_with_session(&admin_origin)};
    model.seed = test_seed((uint64_t)getpid());
    memset(model.exists[0], true, NAMES - NAMES % ASKER_MANY);
    asker_create(conn, "/1");
    return conn;
}

/* ---- changes during a listing ---- */

/* In the variant with the cache, even rounds find the names in the cache, and odd rounds must load them first. */
TEST_BOTH(a_listing_shows_the_moment_when_its_sending_begins)
{
    struct client_conn *conn = begin_model();
    bool expected[NAMES] = {false};

    for (unsigned round = 0; round < ROUNDS; round++) {
        if (round % 2 == 1) {
            clear_dir_cache();
        }
        ASK(conn, ZK_GET_CHILDREN2, "/0");
        for (unsigned i = 0; i < ASKER_ITERATIONS_MAX && !asker_has_answer(conn); i++) {
            bool has_begun = conn->bytes.len != 0;
            replica_fixture_step(fixture, 1);
            if (!has_begun && conn->bytes.len != 0) {
                memcpy(expected, model.exists[0], sizeof expected);
            }
            conn->is_slow = true;
            change_some();
            conn->is_slow = false;
        }
        assert_true(asker_has_answer(conn));
        struct jute_in body = asker_await_ok(conn);
        assert_memory_equal(take_names(&body), expected, sizeof expected);
        assert_int_equal(body.left, ASKER_STAT_BYTES);
    }
}

TEST_F(a_part_of_a_multi_read_shows_the_moment_when_it_begins)
{
    struct client_conn *conn = begin_model();
    bool expected[NAMES];

    for (unsigned round = 0; round < ROUNDS; round++) {
        (void)asker_begin(ZK_MULTI_READ);
        PUT_PART(ZK_GET_CHILDREN, "/0");
        asker_put_end();
        assert_ok(asker_send(conn));
        memcpy(expected, model.exists[0], sizeof expected);
        replica_fixture_step(fixture, 1);
        change_some();
        struct jute_in body = asker_await_ok(conn);
        asker_take_part(&body, ZK_GET_CHILDREN);
        assert_memory_equal(take_names(&body), expected, sizeof expected);
        asker_take_part(&body, -1);
        assert_int_equal(body.left, 0);
    }
}

TEST_F(a_listing_does_not_show_later_writes_of_other_clients)
{
    struct client_conn *other = asker_new();
    struct client_conn *conn = with_large_dir(1);

    ASK(conn, ZK_GET_CHILDREN2, "/0");
    replica_fixture_step(fixture, 1);
    assert_int_equal(conn->bytes.len, ASKER_HEADER_BYTES + 4); /* no names yet */
    ASK(other, ZK_CREATE, "/0/new");
    ASK(other, ZK_DELETE, "/0/7");
    ASK(other, ZK_DELETE, "/0/8");
    ASK(other, ZK_CREATE, "/0/8");
    replica_fixture_iteration(fixture);
    replica_fixture_step(fixture, 4);
    struct jute_in names = asker_take(conn).body;
    assert_false(asker_lists(names, "new"));
    assert_true(asker_lists(names, "7") && asker_lists(names, "8") && asker_lists(names, "2499"));
    assert_int_equal(jute_int(&names), ASKER_MANY);
    assert_int_equal(conn->bytes.len, 0);
}

TEST_F(a_listing_does_not_show_later_writes_of_its_session)
{
    struct client_conn *conn = with_large_dir(1);

    ASK(conn, ZK_GET_CHILDREN2, "/0");
    replica_fixture_step(fixture, 1);
    ASK(conn, ZK_CREATE, "/0/new");
    ASK(conn, ZK_EXISTS, "/0/new");
    replica_fixture_run_until_idle(fixture);
    struct jute_in names = asker_take(conn).body;
    assert_false(asker_lists(names, "new"));
    assert_int_equal(jute_int(&names), ASKER_MANY);
    assert_int_equal(asker_take(conn).code, ZK_OK);
    assert_int_equal(asker_take(conn).code, ZK_OK);
}

TEST_BOTH(a_listing_is_whole_if_its_directory_is_removed_while_it_is_sent)
{
    struct client_conn *other = asker_new();
    struct client_conn *conn = with_large_dir(1);

    begin_listing(conn, /* watch */ false);
    (void)asker_begin(ZK_MULTI);
    for (int i = 0; i < ASKER_MANY; i++) {
        PUT_PART(ZK_DELETE, formatted("/0/%d", i));
    }
    PUT_PART(ZK_DELETE, "/0");
    asker_put_end();
    assert_ok(asker_send(other));
    (void)asker_await_ok(other);
    conn->is_slow = false;
    struct jute_in body = asker_await_ok(conn);
    assert_null(memchr(take_names(&body), false, ASKER_MANY));
}

TEST_F(a_listing_of_a_missing_directory_fails_at_once)
{
    struct client_conn *conn = with_large_dir(1);

    assert_int_equal(ASK_NOW(conn, ZK_GET_CHILDREN2, "/none"), ZK_NO_NODE);
}

TEST_F(a_client_that_leaves_during_its_listing_is_forgotten)
{
    struct client_conn *conn = with_large_dir(1);

    begin_listing(conn, /* watch */ true);
    conn->is_slow = false;
    asker_leave(conn);
    struct client_conn *next = asker_new();
    ASK(next, ZK_DELETE, "/0/7");
    (void)asker_await_ok(next);
    assert_int_equal(conn->bytes.len, 0);
}

/* ---- the cache of names ---- */

/* Returns a client whose listing of /0 waits while the names are loaded into the cache. */
static struct client_conn *list_while_loading(void)
{
    struct client_conn *conn = with_large_dir(NAMES / ASKER_MANY);

    clear_dir_cache();
    ASK(conn, ZK_GET_CHILDREN2, "/0");
    replica_fixture_step(the_fixture, 1);
    assert_false(TAILQ_EMPTY(&dir_cache()->loading));
    return conn;
}

TEST_F(a_listing_goes_on_without_the_cache_if_that_fills_up)
{
    struct client_conn *other = asker_new();
    struct client_conn *conn = list_while_loading();

    dir_cache()->memory += ZK_DIR_CACHE_BYTES_MAX;
    replica_fixture_step(fixture, 1);
    assert_null(dir_cache()->by_ino);
    asker_create(other, "/0/20999");
    assert_int_equal(conn->bytes.len, 0);
    dir_cache()->memory -= ZK_DIR_CACHE_BYTES_MAX;
    struct jute_in body = asker_await_ok(conn);
    assert_null(dir_cache()->by_ino);
    assert_true(take_names(&body)[20999]);
}

/* Both clients get the same answer. Returns its length. */
static size_t expect_same_answer(struct client_conn *conn, struct client_conn *other)
{
    size_t len = asker_await_ok(conn).left;

    assert_int_equal(asker_await_ok(other).left, len);
    assert_memory_equal(conn->taken.data, other->taken.data, conn->taken.len);
    return len;
}

TEST_F(names_stay_cached_until_nobody_has_listed_them_for_long)
{
    struct client_conn *other = asker_new();
    struct client_conn *conn = list_while_loading();
    struct zk_cached_dir *cached = TAILQ_FIRST(&dir_cache()->loading);

    ASK(other, ZK_GET_CHILDREN2, "/0");
    size_t len = expect_same_answer(conn, other);
    ASK(other, ZK_DELETE, "/0/7");
    replica_fixture_iteration(fixture);
    ASK(conn, ZK_GET_CHILDREN2, "/0");
    assert_int_equal(asker_await_ok(conn).left, len - strlen("7") - 4);
    assert_ptr_equal(TAILQ_FIRST(&dir_cache()->complete), cached);
    clear_dir_cache();
    assert_int_equal(dir_cache()->memory, 0);
}

TEST_F(a_directory_that_grows_has_its_names_cached)
{
    (void)with_large_dir(1);
    replica_fixture_iteration(fixture);
    assert_non_null(TAILQ_FIRST(&dir_cache()->complete));
    assert_int_equal(TAILQ_FIRST(&dir_cache()->complete)->packed.count, ASKER_MANY);
}

/* ---- other packets during a listing ---- */

TEST_UNCACHED(a_slow_client_is_sent_a_page_when_it_has_room_and_others_are_served)
{
    struct client_conn *other = asker_new();
    struct client_conn *conn = with_large_dir(1);
    size_t len = 0;

    ASK(conn, ZK_GET_CHILDREN2, "/0");
    for (unsigned iterations = 0; !asker_has_answer(conn); iterations++) {
        assert_true(iterations < ASKER_ITERATIONS_MAX);
        replica_fixture_step(fixture, 1);
        assert_true(conn->bytes.len - len <= ZK_LISTING_PAGE * 8);
        len = conn->bytes.len;
        conn->is_slow = true;
        assert_int_equal(ASK_NOW(other, ZK_EXISTS, "/0"), ZK_OK);
        replica_fixture_iteration(fixture);
        assert_int_equal(conn->bytes.len, len);
        conn->is_slow = false;
    }
    (void)asker_take(conn);
    assert_int_equal(ASK_NOW(conn, ZK_EXISTS, "/none"), ZK_NO_NODE);
}

TEST_UNCACHED(listings_of_several_clients_are_sent_side_by_side)
{
    struct client_conn *other = asker_new();
    struct client_conn *conn = with_large_dir(1);

    ASK(conn, ZK_GET_CHILDREN2, "/0");
    ASK(other, ZK_GET_CHILDREN2, "/0");
    for (unsigned iterations = 0; conn->bytes.len == 0 || other->bytes.len == 0; iterations++) {
        assert_true(iterations < ASKER_ITERATIONS_MAX);
        replica_fixture_step(fixture, 1);
    }
    assert_false(asker_has_answer(conn) || asker_has_answer(other));
    (void)expect_same_answer(conn, other);
}

/* A single send must not hold both the end of one packet and the start of the next. */
static void check_send(UNUSED void *context, struct client_conn *conn, const void *bytes,
                       size_t len)
{
    size_t before = conn->bytes.len;

    buffer_append(&conn->bytes, bytes, len);
    for (size_t at = 0; at + 4 <= conn->bytes.len; at += 4 + get_be32(conn->bytes.data + at)) {
        assert_true(at <= before || at == conn->bytes.len);
    }
}

TEST_BOTH(packets_that_come_while_a_listing_is_sent_follow_it_in_order)
{
    struct client_conn *other = asker_new();
    struct client_conn *conn = with_large_dir(1);

    fixture->replica->env.client_send_bytes = check_send;
    begin_listing(conn, /* watch */ true);
    asker_create(other, "/0/new");
    asker_authenticate(conn);
    ASK(conn, ZK_EXISTS, "/none");
    conn->is_slow = false;
    (void)asker_await_ok(conn);
    replica_fixture_step(fixture, 1);

    struct asker_answer event = asker_take(conn);
    assert_int_equal(event.xid, ZK_XID_EVENT);
    assert_int_equal(jute_int(&event.body), 4); /* the children have changed */
    (void)jute_int(&event.body);
    assert_true(asker_is(jute_bytes(&event.body), "/0"));
    assert_int_equal(event.body.left, 0);
    assert_int_equal(conn->bytes.len, 2 * ASKER_HEADER_BYTES);
    assert_int_equal(asker_take(conn).xid, ZK_XID_AUTH);
    struct asker_answer exists = asker_take(conn);
    assert_int_equal(exists.xid, 1);
    assert_int_equal(exists.code, ZK_NO_NODE);
}

TEST_BOTH(packets_that_wait_for_a_listing_have_a_limit)
{
    struct client_conn *other = asker_new();
    struct client_conn *conn = with_large_dir(1);
    char path[4000] = "";
    size_t events_bytes = 0;

    for (size_t len = 0; len + 250 < sizeof path; len += 250) {
        if (len != 0) {
            asker_create(conn, path);
        }
        memset(path + len, 'x', 250);
        path[len] = '/';
    }
    assert_int_equal(ASK_NOW(conn, ZK_ADD_WATCH, "/", .mode = 1 /* recursive */), ZK_OK);
    begin_listing(conn, /* watch */ false);
    for (; !conn->closed; events_bytes += 240 * strlen(path)) {
        assert_true(events_bytes < SEND_QUEUE_BYTES_MAX);
        (void)asker_begin(ZK_MULTI);
        for (int i = 0; i < 240; i++) {
            PUT_PART(i % 2 == 0 ? ZK_CREATE : ZK_DELETE, path);
        }
        asker_put_end();
        assert_ok(asker_send(other));
        (void)asker_await_ok(other);
    }
    assert_true(events_bytes > SEND_QUEUE_BYTES_MAX / 10 * 9);
    assert_false(asker_has_answer(conn));
}
