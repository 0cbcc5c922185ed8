/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of large reads of ZooKeeper clients: they have a limit, and take several iterations.
 */
#include "tests/lib/asker.h"

REPLICA_FIXTURE(.file_bytes_max = 4 * MIB);

/* Creates /large with this size, as a mount does. */
static void create_large(struct client_conn *conn, uint64_t bytes)
{
    struct client_conn *mount = conn_with_session(&admin_origin);

    asker_create(conn, "/large");
    assert_ok(
        conn_ask(mount, REQUEST_WRITE(AT("/large"), .truncate = true, .truncate_bytes = bytes)));
}

/* ---- multiRead ---- */

static void end_and_send(struct client_conn *conn)
{
    asker_put_end();
    assert_ok(asker_send(conn));
}

static void take_names(struct jute_in *body, size_t count)
{
    asker_take_part(body, ZK_GET_CHILDREN);
    assert_int_equal(jute_count(body, 4), count);
    for (size_t i = 0; i < count; i++) {
        (void)jute_bytes(body);
    }
}

TEST_F(a_multi_read_above_its_limit_ends_the_connection)
{
    struct client_conn *conn = asker_new();

    create_large(conn, MIB - 200);
    (void)asker_begin(ZK_MULTI_READ);
    for (int i = 0; i < 1000; i++) {
        PUT_PART(ZK_GET_DATA, "/large");
    }
    end_and_send(conn);
    replica_fixture_step(fixture, 1000);
    assert_true(conn->closed);
    assert_int_equal(conn->bytes.len, 0);
}

TEST_F(a_multi_read_of_large_directories_takes_several_iterations)
{
    struct client_conn *conn = asker_new();
    struct client_conn *other = asker_new();

    asker_create(conn, "/many");
    asker_create_many(conn, "/many", 0);
    (void)asker_begin(ZK_MULTI_READ);
    PUT_PART(ZK_GET_CHILDREN, "/many");
    PUT_PART(ZK_GET_CHILDREN, "/none");
    PUT_PART(ZK_GET_DATA, "/many/7");
    PUT_PART(ZK_GET_CHILDREN, "/many");
    end_and_send(conn);
    replica_fixture_step(fixture, 1);
    assert_int_equal(conn->bytes.len, 0);
    ASK(other, ZK_DELETE, "/many/8"); /* The first part has begun and does not see this. */
    replica_fixture_iteration(fixture);
    replica_fixture_step(fixture, 10);

    struct asker_answer answer = asker_take(conn);
    struct jute_in body = answer.body;
    assert_int_equal(answer.code, ZK_OK);
    take_names(&body, ASKER_MANY);
    asker_take_part(&body, ZK_ERROR);
    assert_int_equal(jute_int(&body), ZK_NO_NODE);
    asker_take_part(&body, ZK_GET_DATA);
    (void)jute_bytes(&body);
    body = jute_in(body.at + ASKER_STAT_BYTES, body.left - ASKER_STAT_BYTES);
    take_names(&body, ASKER_MANY - 1);
    asker_take_part(&body, -1);
    assert_int_equal(body.left, 0);
}

TEST_F(a_multi_read_with_an_invalid_part_is_refused_as_a_whole)
{
    struct client_conn *conn = asker_new();

    (void)asker_begin(ZK_MULTI_READ);
    PUT_PART(ZK_GET_CHILDREN, "/");
    PUT_PART(ZK_EXISTS, "/");
    end_and_send(conn);
    assert_int_equal(conn->bytes.len, ASKER_HEADER_BYTES);
    assert_int_equal(asker_take(conn).code, ZK_MARSHALLING_ERROR);
}

TEST_F(a_file_of_a_mount_has_no_children_in_a_multi_read)
{
    struct client_conn *mount = conn_with_session(&admin_origin);
    struct client_conn *conn = asker_new();

    assert_ok(
        conn_ask(mount, REQUEST_CREATE(AT("/file"), .kind = WIRE__KIND__KIND_FILE, .mode = 0666)));
    (void)asker_begin(ZK_MULTI_READ);
    PUT_PART(ZK_GET_CHILDREN, "/file");
    end_and_send(conn);
    assert_true(asker_has_answer(conn));
    struct jute_in body = asker_await_ok(conn);
    take_names(&body, 0);
    asker_take_part(&body, -1);
    assert_int_equal(body.left, 0);
}

/* ---- large files ---- */

TEST_F(only_a_large_file_waits_for_room_for_large_answers)
{
    struct client_conn *conn = asker_new();

    asker_create(conn, "/small");
    create_large(conn, 2 * MIB);
    conn->is_overloaded = true;
    assert_int_equal(ASK_NOW(conn, ZK_GET_DATA, "/small"), ZK_OK);
    ASK(conn, ZK_GET_DATA, "/large");
    replica_fixture_step(fixture, 1);
    assert_int_equal(conn->bytes.len, 0);
    conn->is_overloaded = false;
    replica_fixture_step(fixture, 1);
    assert_true(conn->bytes.len > 2 * MIB);
}

TEST_F(a_client_that_reads_a_large_file_slowly_blocks_no_other_reader)
{
    struct client_conn *slow = asker_new();
    struct client_conn *other = asker_new();

    create_large(slow, 4 * MIB); /* Reading it takes several iterations. */
    ASK(slow, ZK_GET_DATA, "/large");
    while (slow->bytes.len == 0) {
        replica_fixture_step(fixture, 1);
    }
    slow->is_slow = true;
    ASK(other, ZK_GET_DATA, "/large");
    replica_fixture_step(fixture, ASKER_ITERATIONS_MAX);
    assert_true(other->bytes.len > 4 * MIB);
    assert_true(slow->bytes.len < 4 * MIB);
    slow->is_slow = false;
    replica_fixture_step(fixture, ASKER_ITERATIONS_MAX);
    assert_int_equal(slow->bytes.len, other->bytes.len);
}

/* ---- many nodes ---- */

/* Runs the replica for this many iterations. Returns the number that begins the answer, which must have come by then. */
static int32_t count_after(struct client_conn *conn, unsigned iterations)
{
    replica_fixture_step(the_fixture, iterations);
    struct asker_answer answer = asker_take(conn);
    assert_int_equal(answer.code, ZK_OK);
    return jute_int(&answer.body);
}

/* Returns the number of nodes below a path. The answer must come without an iteration exactly if `at_once`. */
static int32_t count_below(struct client_conn *conn, const char *path, bool at_once)
{
    ASK(conn, ZK_GET_ALL_CHILDREN_NUMBER, path);
    assert_int_equal(conn->bytes.len != 0, at_once);
    return count_after(conn, 20);
}

TEST_F(a_large_tree_is_counted_in_several_iterations)
{
    struct client_conn *conn = asker_new();

    asker_create(conn, "/a");
    asker_create(conn, "/a/b");
    asker_create(conn, "/a/c");
    asker_create(conn, "/a/c/d");
    assert_int_equal(count_below(conn, "/a", /* at_once */ true), 3);
    asker_create_many(conn, "/a/b", 0);
    asker_create_many(conn, "/a/c", 0);
    asker_create_many(conn, "/a/b/17", 0);
    assert_int_equal(count_below(conn, "/a", /* at_once */ false), 3 + 3 * ASKER_MANY);
    assert_int_equal(count_below(conn, "/a/b/17", /* at_once */ false), ASKER_MANY);
    assert_int_equal(count_below(conn, "/a/b/18", /* at_once */ true), 0);
}

TEST_F(the_empty_path_is_the_root_however_many_names_it_has)
{
    struct client_conn *conn = asker_new();

    asker_create_many(conn, "", 0);
    ASK(conn, ZK_GET_CHILDREN2, "");
    assert_int_equal(count_after(conn, 5), ASKER_MANY + 1);
}
