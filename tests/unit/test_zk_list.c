/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of listings of directories with many pages. An answer shows the names of one moment, whatever changes
 * meanwhile, and is sent as fast as the client reads it.
 */
#include <unistd.h>

#include "common/version.h"
#include "server/zk/zk_internal.h"
#include "tests/lib/asker.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"

#define NAMES       21000u /* possible names in each directory */
#define DIRS        2u
#define ROUNDS      15u
#define CHANGES_MAX 30u /* changes in one entry */
#define TURNS_MAX   40u

static struct zk_dir_cache *dir_cache_of(const struct replica_fixture *fixture)
{
    return &fixture->replica->zk->dir_cache;
}

/* Other names take all of the memory, so that listings are read twice. */
static int set_up_without_dir_cache(void **state)
{
    int status = replica_fixture_setup_newest(state);

    dir_cache_of(*state)->memory = ZK_DIR_CACHE_BYTES_MAX;
    return status;
}

static int tear_down_without_dir_cache(void **state)
{
    dir_cache_of(*state)->memory -= ZK_DIR_CACHE_BYTES_MAX;
    return replica_fixture_teardown(state);
}

/* Empties the cache, as if no client had listed a directory for a long time. */
static void clear_dir_cache(struct replica_fixture *fixture)
{
    struct zk_dir_cache *dir_cache = dir_cache_of(fixture);

    while (!TAILQ_EMPTY(&dir_cache->complete)) {
        TAILQ_FIRST(&dir_cache->complete)->used_ms =
            fixture->replica->now_ms - ZK_DIR_CACHE_IDLE_MS;
        replica_fixture_turn(fixture);
    }
    assert_null(dir_cache->by_ino);
}

/* ---- requests and answers ---- */

static void list(struct replica_fixture *fixture, struct client_conn *conn, const char *path,
                 bool watches)
{
    struct buffer packet = {0};
    struct jute_out out = {.buffer = &packet};

    jute_put_int(&out, 1);
    jute_put_int(&out, ZK_GET_CHILDREN2);
    jute_put_bytes(&out, path, strlen(path));
    jute_put_bool(&out, watches);
    asker_send(fixture, conn, &packet);
}

/* A multiRead of one directory. */
static void read_multi(struct replica_fixture *fixture, struct client_conn *conn, const char *path)
{
    struct buffer packet = {0};
    struct jute_out out = {.buffer = &packet};

    jute_put_int(&out, 1);
    jute_put_int(&out, ZK_MULTI_READ);
    jute_put_int(&out, ZK_GET_CHILDREN);
    jute_put_bool(&out, false);
    jute_put_int(&out, -1);
    jute_put_bytes(&out, path, strlen(path));
    jute_put_bool(&out, false);
    jute_put_int(&out, -1);
    jute_put_bool(&out, true);
    jute_put_int(&out, -1);
    asker_send(fixture, conn, &packet);
}

static bool is_whole(const struct client_conn *conn)
{
    return conn->bytes.len >= 4 && conn->bytes.len >= 4 + get_be32(conn->bytes.data);
}

static void turn_until_whole(struct replica_fixture *fixture, struct client_conn *conn)
{
    for (unsigned i = 0; i < TURNS_MAX && !is_whole(conn); i++) {
        asker_turn_once(fixture);
    }
    assert_true(is_whole(conn));
}

/* Reads the names, which are numbers. Each may appear only once. */
static void take_names(struct jute_in *in, bool out_there[static NAMES])
{
    size_t count = jute_count(in, 4);

    memset(out_there, 0, NAMES * sizeof *out_there);
    for (size_t i = 0; i < count; i++) {
        struct jute_bytes name = jute_bytes(in);
        char text[16] = "";
        unsigned long number = 0;
        assert_true(!in->bad && name.len < sizeof text);
        memcpy(text, name.data, name.len);
        number = strtoul(text, NULL, 10);
        assert_true(number < NAMES);
        assert_false(out_there[number]);
        out_there[number] = true;
    }
    assert_false(in->bad);
}

/* ---- random changes, with a model ---- */

struct model {
    struct replica_fixture *fixture;
    struct client_conn *mount;
    uint64_t sequence;
    uint64_t seed;
    bool there[DIRS][NAMES];
};

static size_t pick(struct model *model, size_t count)
{
    model->seed ^= model->seed << 13;
    model->seed ^= model->seed >> 7;
    model->seed ^= model->seed << 17;
    return (size_t)(model->seed % count);
}

/* A change that can be made, and its messages. */
struct name_change {
    Wire__Part part;
    Wire__CreateOp create;
    Wire__RemoveOp remove;
    Wire__RenameOp rename;
    Wire__Address from;
    Wire__Address to;
    char paths[2][32];
};

static Wire__Address *address(Wire__Address *at, char path[static 32], size_t dir, size_t name)
{
    int len = snprintf(path, 32, "/%zu/%zu", dir, name);

    *at = (Wire__Address)WIRE__ADDRESS__INIT;
    at->path = wire_bytes(path, (size_t)len);
    return at;
}

static void make_change(struct model *model, struct name_change *change)
{
    size_t dir = pick(model, 4) == 0 ? 1 : 0;
    size_t to_dir = pick(model, 4) == 0 ? 1 : 0;
    size_t name = pick(model, NAMES);
    /* Few names, so that they come and go again. */
    size_t to_name = pick(model, 2) == 0 ? pick(model, NAMES) : name;
    bool *from = &model->there[dir][name];
    bool *to = &model->there[to_dir][to_name];

    change->part = (Wire__Part)WIRE__PART__INIT;
    if (!*from) {
        change->create = (Wire__CreateOp)WIRE__CREATE_OP__INIT;
        change->create.at = address(&change->from, change->paths[0], dir, name);
        change->create.kind = WIRE__KIND__KIND_PLAIN;
        change->part.body_case = WIRE__PART__BODY_CREATE;
        change->part.create = &change->create;
        *from = true;
    } else if (pick(model, 2) == 0) {
        change->remove = (Wire__RemoveOp)WIRE__REMOVE_OP__INIT;
        change->remove.at = address(&change->from, change->paths[0], dir, name);
        change->part.body_case = WIRE__PART__BODY_REMOVE;
        change->part.remove = &change->remove;
        *from = false;
    } else {
        change->rename = (Wire__RenameOp)WIRE__RENAME_OP__INIT;
        change->rename.from = address(&change->from, change->paths[0], dir, name);
        change->rename.to = address(&change->to, change->paths[1], to_dir, to_name);
        change->rename.exchange = *to && pick(model, 2) == 0;
        change->part.body_case = WIRE__PART__BODY_RENAME;
        change->part.rename = &change->rename;
        *from = change->rename.exchange || from == to;
        *to = true;
    }
}

/* Applies one entry with several random changes. */
static void change_some(struct model *model)
{
    struct name_change changes[CHANGES_MAX];
    Wire__Part *parts[CHANGES_MAX];
    Wire__MultiOp multi = WIRE__MULTI_OP__INIT;

    multi.n_parts = 1 + pick(model, CHANGES_MAX);
    multi.parts = parts;
    for (size_t i = 0; i < multi.n_parts; i++) {
        make_change(model, &changes[i]);
        parts[i] = &changes[i].part;
    }
    replica_fixture_send_op(model->fixture, model->mount, ++model->sequence,
                            OP(MULTI, multi, &multi));
    assert_int_equal(model->mount->answer_err, ERR_OK);
}

static void begin_model(struct model *model, struct replica_fixture *fixture,
                        struct client_conn *conn)
{
    const char *given = getenv("SEED");

    *model = (struct model){.fixture = fixture, .mount = replica_fixture_attached(fixture)};
    model->seed = given != NULL ? strtoull(given, NULL, 10) : (uint64_t)getpid() * 2654435761u + 1;
    print_message("SEED=%llu\n", (unsigned long long)model->seed);
    asker_ask(fixture, conn, ZK_CREATE, "/0");
    asker_ask(fixture, conn, ZK_CREATE, "/1");
    for (size_t first = 0; first + ASKER_MANY <= NAMES; first += ASKER_MANY) {
        asker_make_many_from(fixture, conn, "/0", first);
        memset(model->there[0] + first, true, ASKER_MANY * sizeof(bool));
    }
}

/* ---- tests ---- */

/* This holds whether the names are in memory, are being loaded, or are read twice. */
static void change_during_listing(struct replica_fixture *fixture)
{
    struct client_conn *conn = asker_attached_at(fixture, 1);
    struct model *model = malloc(sizeof *model);
    bool expected[NAMES] = {false};
    bool there[NAMES];

    assert_non_null(model);
    begin_model(model, fixture, conn);
    for (unsigned round = 0; round < ROUNDS; round++) {
        struct jute_in in;
        if (round % 2 == 1) {
            clear_dir_cache(fixture);
        }
        buffer_clear(&conn->bytes);
        list(fixture, conn, "/0", /* watches */ false);
        for (unsigned i = 0; i < TURNS_MAX && !is_whole(conn); i++) {
            bool has_begun = conn->bytes.len != 0;
            asker_turn_once(fixture);
            if (!has_begun && conn->bytes.len != 0) {
                memcpy(expected, model->there[0], sizeof expected);
            }
            conn->is_slow = true; /* the client reads nothing while the changes are applied */
            change_some(model);
            conn->is_slow = false;
        }
        assert_true(is_whole(conn));
        assert_int_equal(asker_code(conn), 0);
        in = jute_in(conn->bytes.data + ASKER_HEADER_BYTES, conn->bytes.len - ASKER_HEADER_BYTES);
        take_names(&in, there);
        assert_memory_equal(there, expected, sizeof there);
        assert_int_equal(in.left, 68); /* the Stat */
    }
    free(model);
}

FIXTURE(struct replica_fixture, replica_fixture_setup_newest, replica_fixture_teardown);

TEST_F(a_listing_shows_the_moment_when_its_sending_begins)
{
    change_during_listing(fixture);
}

TEST_WITH(a_listing_shows_the_moment_when_its_sending_begins_without_the_cache,
          set_up_without_dir_cache, tear_down_without_dir_cache)
{
    change_during_listing(fixture);
}

TEST_F(a_part_of_a_multi_read_is_the_state_of_its_beginning)
{
    struct client_conn *conn = asker_attached_at(fixture, 1);
    struct model *model = malloc(sizeof *model);
    bool expected[NAMES];
    bool there[NAMES];

    assert_non_null(model);
    begin_model(model, fixture, conn);
    for (unsigned round = 0; round < ROUNDS; round++) {
        struct jute_in in;
        buffer_clear(&conn->bytes);
        read_multi(fixture, conn, "/0");
        memcpy(expected, model->there[0], sizeof expected);
        asker_turn_once(fixture);
        change_some(model);
        turn_until_whole(fixture, conn);
        in = jute_in(conn->bytes.data + ASKER_HEADER_BYTES + 9,
                     conn->bytes.len - ASKER_HEADER_BYTES - 9);
        take_names(&in, there);
        assert_memory_equal(there, expected, sizeof there);
        assert_int_equal(in.left, 9); /* the end marker of the multiRead */
    }
    free(model);
}

static void remove_during_listing(struct replica_fixture *fixture)
{
    struct client_conn *conn = asker_attached_at(fixture, 1);
    struct client_conn *other = asker_attached_at(fixture, 2);
    struct buffer packet = {0};
    struct jute_out out = {.buffer = &packet};
    bool there[NAMES];
    struct jute_in in;

    asker_ask(fixture, conn, ZK_CREATE, "/0");
    asker_make_many(fixture, conn, "/0");
    list(fixture, conn, "/0", /* watches */ false);
    for (unsigned i = 0; i < TURNS_MAX && conn->bytes.len == 0; i++) {
        asker_turn_once(fixture);
    }
    conn->is_slow = true;
    jute_put_int(&out, 1);
    jute_put_int(&out, ZK_MULTI);
    for (int i = 0; i <= ASKER_MANY; i++) {
        char path[32] = "/0";
        if (i < ASKER_MANY) {
            (void)snprintf(path, sizeof path, "/0/%d", i);
        }
        jute_put_int(&out, ZK_DELETE);
        jute_put_bool(&out, false);
        jute_put_int(&out, -1);
        jute_put_bytes(&out, path, strlen(path));
        jute_put_int(&out, -1);
    }
    jute_put_int(&out, -1);
    jute_put_bool(&out, true);
    jute_put_int(&out, -1);
    assert_int_equal(asker_hand_in(fixture, other, &packet), ERR_OK);
    replica_fixture_turn(fixture);
    turn_until_whole(fixture, other);
    assert_int_equal(asker_code(other), 0);
    conn->is_slow = false;
    turn_until_whole(fixture, conn);
    in = jute_in(conn->bytes.data + ASKER_HEADER_BYTES, conn->bytes.len - ASKER_HEADER_BYTES);
    take_names(&in, there);
    for (size_t i = 0; i < ASKER_MANY; i++) {
        assert_true(there[i]);
    }
    buffer_done(&packet);
}

TEST_F(a_listing_is_whole_if_its_directory_is_removed_while_it_is_sent)
{
    remove_during_listing(fixture);
}

TEST_WITH(a_listing_is_whole_if_its_directory_is_removed_while_it_is_sent_without_the_cache,
          set_up_without_dir_cache, tear_down_without_dir_cache)
{
    remove_during_listing(fixture);
}

TEST_WITH(a_slow_client_is_sent_a_page_when_it_has_room_and_others_are_served,
          set_up_without_dir_cache, tear_down_without_dir_cache)
{
    struct client_conn *conn = asker_attached_at(fixture, 0);
    struct client_conn *other = asker_attached_at(fixture, 1);
    size_t len = 0;

    asker_ask(fixture, conn, ZK_CREATE, "/0");
    asker_make_many(fixture, conn, "/0");
    list(fixture, conn, "/0", /* watches */ false);
    for (unsigned turns = 0; !is_whole(conn); turns++) {
        assert_true(turns < TURNS_MAX);
        conn->is_slow = false;
        asker_turn_once(fixture);
        assert_true(conn->bytes.len - len <= ZK_LISTING_PAGE * 8);
        len = conn->bytes.len;
        conn->is_slow = true;
        buffer_clear(&other->bytes);
        asker_ask(fixture, other, ZK_EXISTS, "/0");
        assert_int_equal(asker_code(other), 0);
        replica_fixture_turn(fixture);
        assert_int_equal(conn->bytes.len, len);
    }
    /* The connection is usable afterwards. */
    conn->is_slow = false;
    buffer_clear(&conn->bytes);
    asker_ask(fixture, conn, ZK_EXISTS, "/none");
    assert_int_equal(asker_code(conn), ZK_NO_NODE);
}

/* Begins a listing whose names are still coming into memory. */
static void list_what_is_read(struct replica_fixture *fixture, struct client_conn *conn)
{
    asker_ask(fixture, conn, ZK_CREATE, "/0");
    for (size_t first = 0; first + ASKER_MANY <= NAMES; first += ASKER_MANY) {
        asker_make_many_from(fixture, conn, "/0", first);
    }
    clear_dir_cache(fixture);
    buffer_clear(&conn->bytes);
    list(fixture, conn, "/0", /* watches */ false);
    asker_turn_once(fixture);
    assert_false(TAILQ_EMPTY(&dir_cache_of(fixture)->loading));
}

TEST_F(names_that_cannot_be_kept_are_read_in_another_way)
{
    struct client_conn *conn = asker_attached_at(fixture, 0);
    struct client_conn *other = asker_attached_at(fixture, 1);
    struct zk_dir_cache *dir_cache = dir_cache_of(fixture);
    bool there[NAMES];
    struct jute_in in;

    list_what_is_read(fixture, conn);
    dir_cache->memory += ZK_DIR_CACHE_BYTES_MAX;
    asker_turn_once(fixture);
    assert_null(dir_cache->by_ino);
    asker_ask(fixture, other, ZK_CREATE, "/0/20999");
    replica_fixture_turn(fixture);
    assert_int_equal(conn->bytes.len, 0);
    dir_cache->memory -= ZK_DIR_CACHE_BYTES_MAX;
    turn_until_whole(fixture, conn);
    assert_null(dir_cache->by_ino);
    in = jute_in(conn->bytes.data + ASKER_HEADER_BYTES, conn->bytes.len - ASKER_HEADER_BYTES);
    take_names(&in, there);
    assert_true(there[20999]);
}

TEST_F(names_stay_in_memory_until_nobody_has_listed_them_for_long)
{
    struct client_conn *conn = asker_attached_at(fixture, 0);
    struct client_conn *other = asker_attached_at(fixture, 1);
    struct zk_cached_dir *cached = NULL;
    size_t len = 0;

    list_what_is_read(fixture, conn);
    cached = TAILQ_FIRST(&dir_cache_of(fixture)->loading);
    list(fixture, other, "/0", /* watches */ false);
    turn_until_whole(fixture, conn);
    turn_until_whole(fixture, other);
    assert_memory_equal(conn->bytes.data, other->bytes.data, conn->bytes.len);
    len = conn->bytes.len;
    buffer_clear(&conn->bytes);
    asker_ask(fixture, other, ZK_DELETE, "/0/7");
    replica_fixture_turn(fixture);
    list(fixture, conn, "/0", /* watches */ false);
    turn_until_whole(fixture, conn);
    assert_int_equal(conn->bytes.len, len - strlen("7") - 4);
    assert_ptr_equal(TAILQ_FIRST(&dir_cache_of(fixture)->complete), cached);
    clear_dir_cache(fixture);
    assert_int_equal(dir_cache_of(fixture)->memory, 0);
}

TEST_F(a_directory_that_grows_has_its_names_in_memory)
{
    struct client_conn *conn = asker_attached_at(fixture, 0);

    asker_ask(fixture, conn, ZK_CREATE, "/0");
    asker_make_many(fixture, conn, "/0");
    replica_fixture_turn(fixture);
    assert_non_null(TAILQ_FIRST(&dir_cache_of(fixture)->complete));
    assert_int_equal(TAILQ_FIRST(&dir_cache_of(fixture)->complete)->packed.count, ASKER_MANY);
}

TEST_WITH(listings_of_several_clients_are_sent_side_by_side, set_up_without_dir_cache,
          tear_down_without_dir_cache)
{
    struct client_conn *conn = asker_attached_at(fixture, 0);
    struct client_conn *other = asker_attached_at(fixture, 1);
    bool both = false;

    asker_ask(fixture, conn, ZK_CREATE, "/0");
    asker_make_many(fixture, conn, "/0");
    list(fixture, conn, "/0", /* watches */ false);
    list(fixture, other, "/0", /* watches */ false);
    for (unsigned i = 0; i < TURNS_MAX && !(is_whole(conn) && is_whole(other)); i++) {
        asker_turn_once(fixture);
        both = both || (conn->bytes.len != 0 && !is_whole(conn) && other->bytes.len != 0 &&
                        !is_whole(other));
    }
    assert_true(both);
    assert_int_equal(conn->bytes.len, other->bytes.len);
    assert_memory_equal(conn->bytes.data, other->bytes.data, conn->bytes.len);
}

/* A single send must not hold both the end of one packet and the start of the next. */
static void take_apart(void *context, struct client_conn *conn, const void *bytes, size_t len)
{
    size_t before = conn->bytes.len;

    (void)context;
    assert_int_equal(buffer_append(&conn->bytes, bytes, len), ERR_OK);
    for (size_t at = 0; at + 4 <= conn->bytes.len; at += 4 + get_be32(conn->bytes.data + at)) {
        assert_true(at <= before || at == conn->bytes.len);
    }
}

static void send_packets_during_listing(struct replica_fixture *fixture)
{
    struct client_conn *conn = asker_attached_at(fixture, 0);
    struct client_conn *other = asker_attached_at(fixture, 1);
    struct buffer packet = {0};
    struct jute_out out = {.buffer = &packet};
    struct jute_in in;

    fixture->replica->env.client_send_bytes = take_apart;
    asker_ask(fixture, conn, ZK_CREATE, "/0");
    asker_make_many(fixture, conn, "/0");
    list(fixture, conn, "/0", /* watches */ true);
    for (unsigned i = 0; i < TURNS_MAX && conn->bytes.len == 0; i++) {
        asker_turn_once(fixture);
    }
    assert_false(is_whole(conn));
    conn->is_slow = true;
    asker_ask(fixture, other, ZK_CREATE, "/0/new");
    replica_fixture_turn(fixture);
    jute_put_int(&out, ZK_XID_AUTH);
    jute_put_int(&out, ZK_AUTH);
    jute_put_int(&out, 0);
    jute_put_bytes(&out, "digest", 6);
    jute_put_bytes(&out, "a:b", 3);
    assert_int_equal(asker_hand_in(fixture, conn, &packet), ERR_OK);
    asker_ask(fixture, conn, ZK_EXISTS, "/none");
    conn->is_slow = false;
    turn_until_whole(fixture, conn);
    asker_turn_once(fixture);

    in = jute_in(conn->bytes.data, conn->bytes.len);
    assert_int_equal(jute_bytes(&in).len, get_be32(conn->bytes.data));
    in = jute_in(in.at + 4, in.left - 4); /* skips the length of the event */
    assert_int_equal(jute_int(&in), ZK_XID_EVENT);
    (void)jute_long(&in);
    (void)jute_int(&in);
    assert_int_equal(jute_int(&in), 4); /* the children have changed */
    (void)jute_int(&in);
    assert_int_equal(jute_bytes(&in).len, 2);
    (void)jute_int(&in);
    assert_int_equal(jute_int(&in), ZK_XID_AUTH);
    (void)jute_long(&in);
    (void)jute_int(&in);
    (void)jute_int(&in);
    assert_int_equal(jute_int(&in), 1);
    (void)jute_long(&in);
    assert_int_equal(jute_int(&in), ZK_NO_NODE);
    assert_false(in.bad);
    assert_int_equal(in.left, 0);
    buffer_done(&packet);
}

TEST_F(packets_that_come_while_a_listing_is_sent_follow_it_in_order)
{
    send_packets_during_listing(fixture);
}

TEST_WITH(packets_that_come_while_a_listing_is_sent_follow_it_in_order_without_the_cache,
          set_up_without_dir_cache, tear_down_without_dir_cache)
{
    send_packets_during_listing(fixture);
}

/* Makes and deletes a node again and again, as one command. */
static void flap(struct replica_fixture *fixture, struct client_conn *conn, const char *path)
{
    struct buffer packet = {0};
    struct jute_out out = {.buffer = &packet};

    jute_put_int(&out, 1);
    jute_put_int(&out, ZK_MULTI);
    for (int i = 0; i < 240; i++) {
        jute_put_int(&out, i % 2 == 0 ? ZK_CREATE : ZK_DELETE);
        jute_put_bool(&out, false);
        jute_put_int(&out, -1);
        if (i % 2 == 0) {
            asker_put_create(&out, path, "");
        } else {
            jute_put_bytes(&out, path, strlen(path));
            jute_put_int(&out, -1);
        }
    }
    jute_put_int(&out, -1);
    jute_put_bool(&out, true);
    jute_put_int(&out, -1);
    buffer_clear(&conn->bytes);
    assert_int_equal(asker_hand_in(fixture, conn, &packet), ERR_OK);
    replica_fixture_turn(fixture);
    assert_int_equal(asker_code(conn), 0);
    buffer_done(&packet);
}

static void flood_during_listing(struct replica_fixture *fixture)
{
    struct client_conn *conn = asker_attached_at(fixture, 0);
    struct client_conn *other = asker_attached_at(fixture, 1);
    struct buffer packet = {0};
    struct jute_out out = {.buffer = &packet};
    char path[4000] = "";
    size_t events_bytes = 0;

    for (size_t len = 0; len + 250 < sizeof path; len += 250) {
        asker_ask(fixture, conn, ZK_CREATE, len != 0 ? path : "/0");
        memset(path + len, 'x', 250);
        path[len] = '/';
    }
    asker_make_many(fixture, conn, "/0");
    jute_put_int(&out, 1);
    jute_put_int(&out, ZK_ADD_WATCH);
    jute_put_bytes(&out, "/", 1);
    jute_put_int(&out, 1); /* recursive mode */
    assert_int_equal(asker_hand_in(fixture, conn, &packet), ERR_OK);
    buffer_clear(&conn->bytes);
    list(fixture, conn, "/0", /* watches */ false);
    for (unsigned i = 0; i < TURNS_MAX && conn->bytes.len == 0; i++) {
        asker_turn_once(fixture);
    }
    conn->is_slow = true;
    while (!conn->closed) {
        assert_true(events_bytes < SEND_QUEUE_BYTES_MAX);
        flap(fixture, other, path);
        events_bytes += 240 * strlen(path);
    }
    assert_true(events_bytes > SEND_QUEUE_BYTES_MAX / 10 * 9);
    assert_false(is_whole(conn));
    buffer_done(&packet);
}

TEST_F(packets_that_wait_for_a_listing_have_a_limit)
{
    flood_during_listing(fixture);
}

TEST_WITH(packets_that_wait_for_a_listing_have_a_limit_without_the_cache, set_up_without_dir_cache,
          tear_down_without_dir_cache)
{
    flood_during_listing(fixture);
}

TEST_F(a_client_that_leaves_during_its_listing_is_forgotten)
{
    struct client_conn *conn = asker_attached(fixture);

    asker_ask(fixture, conn, ZK_CREATE, "/0");
    asker_make_many(fixture, conn, "/0");
    list(fixture, conn, "/0", /* watches */ true);
    for (unsigned i = 0; i < TURNS_MAX && conn->bytes.len == 0; i++) {
        asker_turn_once(fixture);
    }
    assert_false(is_whole(conn));
    asker_leave(fixture, conn);
    conn = asker_attached(fixture);
    asker_ask(fixture, conn, ZK_DELETE, "/0/7");
    replica_fixture_turn(fixture);
    assert_int_equal(asker_code(conn), 0);
}
