/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of reads and watches of ZooKeeper clients. Large reads have a limit and take several turns. A client that
 * reconnects sees the changes of mounts.
 */
#include "common/version.h"
#include "server/zk/zk.h"
#include "tests/lib/asker.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"

#define PART_BYTES 9u /* header of a part of a multiRead, and of the end */

static int set_up(void **state)
{
    int status = replica_fixture_begin(
        state, (struct replica_settings){.feature_level = FEATURE_LEVEL_MAX,
                                         .file_bytes_max = 4 * MIB,
                                         .zookeeper = {.words = "mntr, wchs, isro"}});

    replica_fixture_pass_time(*state, 1500); /* The leader checks the level once a second. */
    return status;
}

FIXTURE(struct replica_fixture, set_up, replica_fixture_teardown);

/* Begins a request of this type. */
static struct jute_out begin(struct buffer *packet, int32_t type)
{
    struct jute_out out = {.buffer = packet};

    buffer_clear(packet);
    jute_put_int(&out, 1);
    jute_put_int(&out, type);
    return out;
}

static void put_text(struct jute_out *out, const char *text)
{
    jute_put_bytes(out, text, strlen(text));
}

TEST_F(a_ping_is_answered_under_the_number_of_pings)
{
    struct client_conn *conn = asker_attached(fixture);
    struct buffer packet = {0};

    (void)begin(&packet, ZK_PING); /* with xid 1 */
    asker_send(fixture, conn, &packet);
    assert_int_equal(conn->bytes.len, ASKER_HEADER_BYTES);
    assert_int_equal((int32_t)get_be32(conn->bytes.data + 4), ZK_XID_PING);
}

/* ---- several reads ---- */

static void put_part(struct jute_out *out, int32_t type, const char *path)
{
    jute_put_int(out, type);
    jute_put_bool(out, false);
    jute_put_int(out, -1);
    put_text(out, path);
    jute_put_bool(out, false);
}

static void put_end(struct jute_out *out)
{
    jute_put_int(out, -1);
    jute_put_bool(out, true);
    jute_put_int(out, -1);
}

TEST_F(a_multi_read_above_its_limit_ends_the_connection)
{
    struct client_conn *conn = asker_attached(fixture);
    struct buffer packet = {0};
    struct jute_out out = begin(&packet, ZK_CREATE);
    char *data = calloc(1, MIB);

    assert_non_null(data);
    memset(data, 'x', MIB - 200);
    asker_put_create(&out, "/big", data);
    assert_int_equal(asker_hand_in(fixture, conn, &packet), ERR_OK);
    replica_fixture_turn(fixture);
    buffer_clear(&conn->bytes);

    out = begin(&packet, ZK_MULTI_READ);
    for (int i = 0; i < 1000; i++) {
        put_part(&out, ZK_GET_DATA, "/big");
    }
    put_end(&out);
    assert_int_equal(asker_hand_in(fixture, conn, &packet), ERR_OK);
    for (int i = 0; i < 1000 && !conn->closed; i++) {
        asker_turn_once(fixture);
    }
    assert_true(conn->closed);
    assert_int_equal(conn->bytes.len, 0);
    free(data);
    buffer_done(&packet);
}

/* Reads the header of a part. */
static void take_part(struct jute_in *in, int32_t type)
{
    assert_int_equal(jute_int(in), type);
    assert_int_equal(jute_bool(in), type == -1 && in->left <= PART_BYTES);
    (void)jute_int(in);
}

static void take_names(struct jute_in *in, size_t count)
{
    take_part(in, ZK_GET_CHILDREN);
    assert_int_equal(jute_count(in, 4), count);
    for (size_t i = 0; i < count; i++) {
        (void)jute_bytes(in);
    }
}

TEST_F(a_multi_read_of_large_directories_takes_turns)
{
    struct client_conn *conn = asker_attached(fixture);
    struct client_conn *other = asker_attached_at(fixture, 1);
    struct buffer packet = {0};
    struct jute_out out = begin(&packet, ZK_MULTI_READ);
    struct jute_in in;

    asker_ask(fixture, conn, ZK_CREATE, "/many");
    asker_make_many(fixture, conn, "/many");
    put_part(&out, ZK_GET_CHILDREN, "/many");
    put_part(&out, ZK_GET_CHILDREN, "/none");
    put_part(&out, ZK_GET_DATA, "/many/7");
    put_part(&out, ZK_GET_CHILDREN, "/many");
    put_end(&out);
    assert_int_equal(asker_hand_in(fixture, conn, &packet), ERR_OK);
    asker_turn_once(fixture);
    assert_int_equal(conn->bytes.len, 0);
    asker_ask(fixture, other, ZK_DELETE, "/many/8"); /* after the first part's state */
    replica_fixture_turn(fixture);
    for (int i = 0; i < 10; i++) {
        asker_turn_once(fixture);
    }
    assert_int_equal(asker_code(conn), 0);
    in = jute_in(conn->bytes.data + ASKER_HEADER_BYTES,
                 get_be32(conn->bytes.data) + 4 - ASKER_HEADER_BYTES);
    take_names(&in, ASKER_MANY);
    take_part(&in, ZK_ERROR);
    assert_int_equal(jute_int(&in), ZK_NO_NODE);
    take_part(&in, ZK_GET_DATA);
    (void)jute_bytes(&in);
    in.at += 68; /* its Stat */
    in.left -= 68;
    take_names(&in, ASKER_MANY - 1);
    take_part(&in, -1);
    assert_false(in.bad);
    assert_int_equal(in.left, 0);
    buffer_done(&packet);
}

TEST_F(a_multi_read_with_an_invalid_part_is_refused_as_a_whole)
{
    struct client_conn *conn = asker_attached(fixture);
    struct buffer packet = {0};
    struct jute_out out = begin(&packet, ZK_MULTI_READ);

    put_part(&out, ZK_GET_CHILDREN, "/");
    put_part(&out, ZK_EXISTS, "/");
    put_end(&out);
    assert_int_equal(asker_hand_in(fixture, conn, &packet), ERR_OK);
    assert_int_equal(asker_code(conn), ZK_MARSHALLING_ERROR);
    assert_int_equal(conn->bytes.len, ASKER_HEADER_BYTES);
    buffer_done(&packet);
}

TEST_F(a_file_of_a_mount_has_no_names_in_a_multi_read)
{
    struct client_conn *mount = replica_fixture_attached(fixture);
    struct client_conn *conn = asker_attached_at(fixture, 1);
    struct buffer packet = {0};
    struct jute_out out = {0};
    struct jute_in in;

    replica_fixture_send_op(
        fixture, mount, 1,
        REQUEST_CREATE(AT("/file"), .kind = WIRE__KIND__KIND_FILE, .mode = 0666)->op);
    assert_int_equal(mount->answer_err, ERR_OK);

    out = begin(&packet, ZK_MULTI_READ);
    put_part(&out, ZK_GET_CHILDREN, "/file");
    put_end(&out);
    buffer_clear(&conn->bytes);
    asker_send(fixture, conn, &packet);
    assert_int_equal(asker_code(conn), ZK_OK);
    in = jute_in(conn->bytes.data + ASKER_HEADER_BYTES, conn->bytes.len - ASKER_HEADER_BYTES);
    take_names(&in, 0);
    take_part(&in, -1);
    assert_int_equal(in.left, 0);
}

/* Makes /large. */
static void make_large(struct replica_fixture *fixture, struct client_conn *conn, uint64_t bytes)
{
    struct client_conn *mount = replica_fixture_attached(fixture);

    asker_ask(fixture, conn, ZK_CREATE, "/large");
    replica_fixture_turn(fixture);
    replica_fixture_send_op(
        fixture, mount, 1,
        REQUEST_WRITE(AT("/large"), .truncate = true, .truncate_bytes = bytes)->op);
    assert_int_equal(mount->answer_err, ERR_OK);
    buffer_clear(&conn->bytes);
}

TEST_F(only_a_large_file_waits_for_room_for_large_answers)
{
    struct client_conn *conn = asker_attached_at(fixture, 1);

    asker_ask(fixture, conn, ZK_CREATE, "/small");
    make_large(fixture, conn, 2 * MIB);
    conn->is_overloaded = true;
    asker_ask(fixture, conn, ZK_GET_DATA, "/small");
    assert_int_equal(asker_code(conn), 0);
    buffer_clear(&conn->bytes);
    asker_ask(fixture, conn, ZK_GET_DATA, "/large");
    asker_turn_once(fixture);
    assert_int_equal(conn->bytes.len, 0);
    conn->is_overloaded = false;
    asker_turn_once(fixture);
    assert_true(conn->bytes.len > 2 * MIB);
}

TEST_F(a_client_that_reads_a_large_file_slowly_blocks_no_other_reader)
{
    struct client_conn *slow = asker_attached_at(fixture, 1);
    struct client_conn *other = asker_attached_at(fixture, 2);

    make_large(fixture, slow, 4 * MIB); /* reading it takes several turns */
    asker_ask(fixture, slow, ZK_GET_DATA, "/large");
    while (slow->bytes.len == 0) {
        asker_turn_once(fixture);
    }
    slow->is_slow = true;
    assert_true(slow->bytes.len < 4 * MIB);
    asker_ask(fixture, other, ZK_GET_DATA, "/large");
    for (int i = 0; i < 40; i++) {
        asker_turn_once(fixture);
    }
    assert_true(other->bytes.len > 4 * MIB);
    assert_true(slow->bytes.len < 4 * MIB);
    slow->is_slow = false;
    for (int i = 0; i < 40; i++) {
        asker_turn_once(fixture);
    }
    assert_int_equal(slow->bytes.len, other->bytes.len);
}

/* ---- many nodes ---- */

/* Checks the number of nodes below a path. The answer must come without a turn exactly if `at_once`. */
static void expect_below(struct replica_fixture *fixture, struct client_conn *conn,
                         const char *path, uint32_t count, bool at_once)
{
    struct buffer packet = {0};
    struct jute_out out = begin(&packet, ZK_GET_ALL_CHILDREN_NUMBER);

    buffer_clear(&conn->bytes);
    put_text(&out, path);
    assert_int_equal(asker_hand_in(fixture, conn, &packet), ERR_OK);
    assert_int_equal(conn->bytes.len != 0, at_once);
    for (int i = 0; i < 20; i++) {
        asker_turn_once(fixture);
    }
    assert_int_equal(asker_code(conn), 0);
    assert_int_equal(get_be32(conn->bytes.data + ASKER_HEADER_BYTES), count);
    buffer_done(&packet);
}

TEST_F(a_large_tree_is_counted_by_turns)
{
    struct client_conn *conn = asker_attached(fixture);

    asker_ask(fixture, conn, ZK_CREATE, "/a");
    asker_ask(fixture, conn, ZK_CREATE, "/a/b");
    asker_ask(fixture, conn, ZK_CREATE, "/a/c");
    asker_ask(fixture, conn, ZK_CREATE, "/a/c/d");
    replica_fixture_turn(fixture);
    expect_below(fixture, conn, "/a", 3, /* at_once */ true);
    asker_make_many(fixture, conn, "/a/b");
    asker_make_many(fixture, conn, "/a/c");
    asker_make_many(fixture, conn, "/a/b/17");
    expect_below(fixture, conn, "/a", 3 + 3 * ASKER_MANY, /* at_once */ false);
    expect_below(fixture, conn, "/a/b/17", ASKER_MANY, /* at_once */ false);
    expect_below(fixture, conn, "/a/b/18", 0, /* at_once */ true);
}

TEST_F(the_empty_path_is_the_root_however_many_names_it_has)
{
    struct client_conn *conn = asker_attached(fixture);

    asker_make_many(fixture, conn, "");
    asker_ask(fixture, conn, ZK_GET_CHILDREN2, "");
    for (int i = 0; i < 5; i++) {
        asker_turn_once(fixture);
    }
    assert_int_equal(asker_code(conn), 0);
    assert_int_equal(get_be32(conn->bytes.data + ASKER_HEADER_BYTES), ASKER_MANY + 1);
}

/* ---- watches ---- */

/* The answer to a four-letter word, from a connection of its own. */
static const char *ask_word(struct replica_fixture *fixture, const char *word)
{
    struct client_conn *conn = asker_come(fixture, 2);

    assert_int_equal(zk_word(fixture->replica, conn->client, (const uint8_t *)word), ERR_OK);
    assert_int_equal(buffer_append_u8(&conn->bytes, 0), ERR_OK);
    asker_leave(fixture, conn);
    return (const char *)conn->bytes.data; /* the buffer is cleared, but its bytes remain */
}

/* exists() with a watch. */
static int32_t watch_once(struct replica_fixture *fixture, struct client_conn *conn,
                          const char *path)
{
    struct buffer packet = {0};
    struct jute_out out = begin(&packet, ZK_EXISTS);

    put_text(&out, path);
    jute_put_bool(&out, true);
    buffer_clear(&conn->bytes);
    asker_send(fixture, conn, &packet);
    return asker_code(conn);
}

/* Like watch_once, on a path of `len` bytes made from `number`. */
static int32_t watch_long(struct replica_fixture *fixture, struct client_conn *conn, size_t len,
                          int number)
{
    char *path = calloc(1, len + 1);
    int32_t code = 0;

    assert_non_null(path);
    for (size_t i = 0; i < len; i++) {
        path[i] = i % 200 == 0 ? '/' : 'x';
    }
    (void)snprintf(path + 1, 11, "%010d", number);
    path[11] = 'x';
    code = watch_once(fixture, conn, path);
    free(path);
    return code;
}

TEST_F(a_path_that_no_node_can_have_is_not_watched)
{
    struct client_conn *conn = asker_attached(fixture);

    assert_int_equal(watch_long(fixture, conn, PATH_BYTES_MAX + 1, 1), ZK_NO_NODE);
    assert_non_null(strstr(ask_word(fixture, "mntr"), "zk_watch_count\t0\n"));
    assert_int_equal(watch_long(fixture, conn, PATH_BYTES_MAX - 1, 1), ZK_NO_NODE);
    assert_non_null(strstr(ask_word(fixture, "mntr"), "zk_watch_count\t1\n"));
}

TEST_F(watches_of_a_connection_have_a_limit)
{
    struct client_conn *conn = asker_attached(fixture);
    int32_t code = ZK_NO_NODE;
    int count = 0;

    while (count < 100000 && code == ZK_NO_NODE) {
        code = watch_long(fixture, conn, PATH_BYTES_MAX - 1, count++);
    }
    assert_int_equal(code, ZK_SYSTEM_ERROR);
    assert_false(conn->closed);
    /* The client may ask again for a path that it already watches. */
    assert_int_equal(watch_long(fixture, conn, PATH_BYTES_MAX - 1, 0), ZK_NO_NODE);
    /* The next connection has its own limit. */
    asker_leave(fixture, conn);
    assert_int_equal(watch_long(fixture, asker_attached(fixture), 100, 1), ZK_NO_NODE);
}

/* Sends a request that adds, checks or removes a watch in this mode. */
static int32_t ask_watch(struct replica_fixture *fixture, struct client_conn *conn, int32_t type,
                         int32_t mode)
{
    struct buffer packet = {0};
    struct jute_out out = begin(&packet, type);

    put_text(&out, "/w");
    jute_put_int(&out, mode);
    buffer_clear(&conn->bytes);
    asker_send(fixture, conn, &packet);
    return asker_code(conn);
}

TEST_F(each_kind_of_watch_is_removed_by_its_name)
{
    struct client_conn *conn = asker_attached(fixture);
    enum {
        CHILDREN = 1,
        DATA,
        ANY,
        PERSISTENT,
        RECURSIVE,
    };

    for (int32_t mode = 0; mode < 2; mode++) {
        assert_int_equal(ask_watch(fixture, conn, ZK_ADD_WATCH, mode), ZK_OK);
    }
    assert_int_equal(watch_once(fixture, conn, "/w"), ZK_NO_NODE);
    /* Removing DATA watches leaves persistent watches alone, as long as a one-time watch exists. */
    assert_int_equal(ask_watch(fixture, conn, ZK_REMOVE_WATCHES, DATA), ZK_OK);
    assert_int_equal(ask_watch(fixture, conn, ZK_CHECK_WATCHES, PERSISTENT), ZK_OK);
    assert_int_equal(ask_watch(fixture, conn, ZK_REMOVE_WATCHES, PERSISTENT), ZK_OK);
    assert_int_equal(ask_watch(fixture, conn, ZK_CHECK_WATCHES, PERSISTENT), ZK_NO_WATCHER);
    assert_int_equal(ask_watch(fixture, conn, ZK_REMOVE_WATCHES, RECURSIVE), ZK_OK);
    assert_int_equal(ask_watch(fixture, conn, ZK_CHECK_WATCHES, ANY), ZK_NO_WATCHER);
    /* Clients before 3.9 can name persistent watches only as DATA or CHILDREN. */
    assert_int_equal(ask_watch(fixture, conn, ZK_ADD_WATCH, 0), ZK_OK);
    assert_int_equal(ask_watch(fixture, conn, ZK_REMOVE_WATCHES, DATA), ZK_OK);
    assert_int_equal(ask_watch(fixture, conn, ZK_REMOVE_WATCHES, CHILDREN), ZK_OK);
    assert_int_equal(ask_watch(fixture, conn, ZK_CHECK_WATCHES, ANY), ZK_NO_WATCHER);
    assert_int_equal(ask_watch(fixture, conn, ZK_CHECK_WATCHES, 6), ZK_MARSHALLING_ERROR);
}

/* ---- renames ---- */

static void move(struct replica_fixture *fixture, struct client_conn *mount, uint64_t sequence,
                 const char *from, const char *to, bool exchange)
{
    replica_fixture_send_op(fixture, mount, sequence,
                            REQUEST_RENAME(AT(from), .to = AT(to), .exchange = exchange)->op);
    assert_int_equal(mount->answer_err, ERR_OK);
}

static uint64_t newest_zxid(struct replica_fixture *fixture, struct client_conn *conn)
{
    buffer_clear(&conn->bytes);
    asker_ask(fixture, conn, ZK_EXISTS, "/");
    return get_be64(conn->bytes.data + 8);
}

/* Returns the type of the event for a client that has watched a path and last saw `zxid`; 0: none. */
static int32_t missed(struct replica_fixture *fixture, struct client_conn *conn, uint64_t zxid,
                      const char *path, bool children)
{
    struct buffer packet = {0};
    struct jute_out out = begin(&packet, ZK_SET_WATCHES);
    int32_t type = 0;

    jute_put_long(&out, (int64_t)zxid);
    for (int list = 0; list < 3; list++) {
        bool is_it = list == (children ? 2 : 0);
        jute_put_int(&out, is_it ? 1 : 0);
        if (is_it) {
            put_text(&out, path);
        }
    }
    buffer_clear(&conn->bytes);
    assert_int_equal(asker_hand_in(fixture, conn, &packet), ERR_OK);
    if (conn->bytes.len > ASKER_HEADER_BYTES) {
        type = (int32_t)get_be32(conn->bytes.data + ASKER_HEADER_BYTES);
    }
    buffer_done(&packet);
    return type;
}

TEST_F(a_client_that_was_away_does_not_miss_a_rename)
{
    static const char *const paths[] = {"/a", "/a/f", "/a/g", "/b", "/b/f", "/c", "/c/f"};
    struct client_conn *mount = replica_fixture_attached(fixture);
    struct client_conn *conn = asker_attached_at(fixture, 1);
    uint64_t before = 0;

    for (size_t i = 0; i < sizeof(paths) / sizeof(paths[0]); i++) {
        asker_ask(fixture, conn, ZK_CREATE, paths[i]);
    }
    replica_fixture_turn(fixture);
    before = newest_zxid(fixture, conn);
    assert_int_equal(missed(fixture, conn, before, "/a/f", /* children */ false), 0);
    move(fixture, mount, 1, "/a/g", "/a/f", /* exchange */ false);
    assert_int_equal(missed(fixture, conn, before, "/a/f", false), 3);
    assert_int_equal(missed(fixture, conn, before, "/a/f", true), 4);
    assert_int_equal(missed(fixture, conn, before, "/a/g", false), 2);
    assert_int_equal(missed(fixture, conn, before, "/b/f", false), 0);

    /* The contents of a directory have moved with it. */
    before = newest_zxid(fixture, conn);
    assert_int_equal(missed(fixture, conn, before, "/a/f", false), 0);
    move(fixture, mount, 2, "/b", "/c", /* exchange */ true);
    assert_int_equal(missed(fixture, conn, before, "/b/f", false), 3);
    assert_int_equal(missed(fixture, conn, before, "/c/f", false), 3);
    assert_int_equal(missed(fixture, conn, before, "/c", true), 4);
    assert_int_equal(missed(fixture, conn, before, "/a/f", false), 0);
    before = newest_zxid(fixture, conn);
    assert_int_equal(missed(fixture, conn, before, "/c/f", false), 0);
}
