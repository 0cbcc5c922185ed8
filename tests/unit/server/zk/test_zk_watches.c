/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the watches of ZooKeeper clients, and of the four-letter words that report watches and connections. A long
 * report is sent in pages while connections and watches come and go.
 */
#include "server/clients/client.h"
#include "tests/lib/asker.h"

#define WATCHES        2500
#define CLIENTS        2500
#define ITERATIONS_MAX 20u

REPLICA_FIXTURE(.zookeeper = {.words = "*"});

/* Returns the number of all watches, as mntr reports it. */
static uint64_t count_watches(void)
{
    static const char key[] = "zk_watch_count\t";
    const char *found = strstr(asker_word_text("mntr"), key);

    assert_non_null(found);
    return strtoull(found + strlen(key), NULL, 10);
}

/* ---- adding and removing watches ---- */

/* Watches a path of `len` bytes that contains `number`. Returns the code of the answer. */
static int32_t watch_long(struct client_conn *conn, size_t len, int number)
{
    char path[PATH_BYTES_MAX + 2] = "";

    for (size_t i = 0; i < len; i++) {
        path[i] = i % 200 == 0 ? '/' : 'x';
    }
    memcpy(path + 1, formatted("%010d", number), 10);
    return ASK_NOW(conn, ZK_EXISTS, path, .watch = true);
}

TEST_F(a_path_that_no_node_can_have_is_not_watched)
{
    struct client_conn *conn = asker_new();

    assert_int_equal(watch_long(conn, PATH_BYTES_MAX + 1, 1), ZK_NO_NODE);
    assert_int_equal(count_watches(), 0);
    assert_int_equal(watch_long(conn, PATH_BYTES_MAX - 1, 1), ZK_NO_NODE);
    assert_int_equal(count_watches(), 1);
}

TEST_F(watches_of_a_connection_have_a_limit)
{
    struct client_conn *conn = asker_new();
    int32_t code = ZK_NO_NODE;

    for (int i = 0; i < 100000 && code == ZK_NO_NODE; i++) {
        code = watch_long(conn, PATH_BYTES_MAX - 1, i);
    }
    assert_int_equal(code, ZK_SYSTEM_ERROR);
    assert_false(conn->closed);
    /* The client may ask again for a path that it already watches. */
    assert_int_equal(watch_long(conn, PATH_BYTES_MAX - 1, 0), ZK_NO_NODE);
    /* The next connection has its own limit. */
    asker_leave(conn);
    assert_int_equal(watch_long(asker_new(), 100, 1), ZK_NO_NODE);
}

TEST_F(each_kind_of_watch_is_removed_by_its_name)
{
    struct client_conn *conn = asker_new();
    enum {
        CHILDREN = 1,
        DATA,
        ANY,
        PERSISTENT,
        RECURSIVE,
    };

    assert_int_equal(ASK_NOW(conn, ZK_ADD_WATCH, "/w", .mode = 0), ZK_OK);
    assert_int_equal(ASK_NOW(conn, ZK_ADD_WATCH, "/w", .mode = 1), ZK_OK);
    assert_int_equal(ASK_NOW(conn, ZK_EXISTS, "/w", .watch = true), ZK_NO_NODE);
    /* A one-time watch exists, so a removal of DATA watches removes only that watch and keeps the persistent ones. */
    assert_int_equal(ASK_NOW(conn, ZK_REMOVE_WATCHES, "/w", .mode = DATA), ZK_OK);
    assert_int_equal(ASK_NOW(conn, ZK_CHECK_WATCHES, "/w", .mode = PERSISTENT), ZK_OK);
    assert_int_equal(ASK_NOW(conn, ZK_REMOVE_WATCHES, "/w", .mode = PERSISTENT), ZK_OK);
    assert_int_equal(ASK_NOW(conn, ZK_CHECK_WATCHES, "/w", .mode = PERSISTENT), ZK_NO_WATCHER);
    assert_int_equal(ASK_NOW(conn, ZK_REMOVE_WATCHES, "/w", .mode = RECURSIVE), ZK_OK);
    assert_int_equal(ASK_NOW(conn, ZK_CHECK_WATCHES, "/w", .mode = ANY), ZK_NO_WATCHER);
    /* DATA and CHILDREN never name a persistent watch. */
    assert_int_equal(ASK_NOW(conn, ZK_ADD_WATCH, "/w", .mode = 0), ZK_OK);
    assert_int_equal(ASK_NOW(conn, ZK_REMOVE_WATCHES, "/w", .mode = DATA), ZK_NO_WATCHER);
    assert_int_equal(ASK_NOW(conn, ZK_REMOVE_WATCHES, "/w", .mode = CHILDREN), ZK_NO_WATCHER);
    assert_int_equal(ASK_NOW(conn, ZK_REMOVE_WATCHES, "/w", .mode = ANY), ZK_OK);
    assert_int_equal(ASK_NOW(conn, ZK_CHECK_WATCHES, "/w", .mode = ANY), ZK_NO_WATCHER);
    assert_int_equal(ASK_NOW(conn, ZK_CHECK_WATCHES, "/w", .mode = 6), ZK_MARSHALLING_ERROR);
}

/* ---- renames while a client is away ---- */

enum event {
    NONE = 0,
    DELETED = 2,
    DATA_CHANGED = 3,
    CHILDREN_CHANGED = 4,
};

static uint64_t newest_zxid(struct client_conn *conn)
{
    buffer_clear(&conn->bytes);
    ASK(conn, ZK_EXISTS, "/");
    return asker_take(conn).zxid;
}

/* Returns the event for a client that restores its watch on a path and last saw `zxid`. */
static int32_t missed(struct client_conn *conn, uint64_t zxid, const char *path, bool children)
{
    struct jute_out *out = asker_begin(ZK_SET_WATCHES);

    jute_put_long(out, (int64_t)zxid);
    for (int list = 0; list < 3; list++) {
        bool has_path = list == (children ? 2 : 0);
        jute_put_int(out, has_path);
        if (has_path) {
            asker_put_text(path);
        }
    }
    buffer_clear(&conn->bytes); /* Drop the events of earlier watches. */
    assert_ok(asker_send(conn));
    struct asker_answer first = asker_take(conn);
    return first.xid == ZK_XID_EVENT ? jute_int(&first.body) : NONE;
}

TEST_F(a_client_that_was_away_does_not_miss_a_rename)
{
    static const char *const paths[] = {"/a", "/a/f", "/a/g", "/b", "/b/f", "/c", "/c/f"};
    struct client_conn *mount = conn_with_session(&admin_origin);
    struct client_conn *conn = asker_new();

    for (size_t i = 0; i < COUNT(paths); i++) {
        asker_create(conn, paths[i]);
    }
    uint64_t before = newest_zxid(conn);
    assert_int_equal(missed(conn, before, "/a/f", /* children */ false), NONE);
    assert_ok(conn_ask(mount, REQUEST_RENAME(AT("/a/g"), .to = AT("/a/f"))));
    assert_int_equal(missed(conn, before, "/a/f", false), DATA_CHANGED);
    assert_int_equal(missed(conn, before, "/a/f", true), CHILDREN_CHANGED);
    assert_int_equal(missed(conn, before, "/a/g", false), DELETED);
    assert_int_equal(missed(conn, before, "/b/f", false), NONE);

    /* The contents of a directory have moved with it. */
    before = newest_zxid(conn);
    assert_int_equal(missed(conn, before, "/a/f", false), NONE);
    assert_ok(conn_ask(mount, REQUEST_RENAME(AT("/b"), .to = AT("/c"), .exchange = true)));
    assert_int_equal(missed(conn, before, "/b/f", false), DATA_CHANGED);
    assert_int_equal(missed(conn, before, "/c/f", false), DATA_CHANGED);
    assert_int_equal(missed(conn, before, "/c", true), CHILDREN_CHANGED);
    assert_int_equal(missed(conn, before, "/a/f", false), NONE);
    assert_int_equal(missed(conn, newest_zxid(conn), "/c/f", false), NONE);
}

TEST_F(a_client_that_was_away_hears_nothing_of_nodes_that_it_may_not_read)
{
    struct client_conn *mount = conn_with_session(&admin_origin);
    struct client_conn *conn = asker_new();
    uint64_t before = newest_zxid(conn);

    assert_ok(
        conn_ask(mount, REQUEST_CREATE(AT("/open"), .kind = WIRE__KIND__KIND_FILE, .mode = 0644)));
    assert_ok(conn_ask(mount,
                       REQUEST_CREATE(AT("/secret"), .kind = WIRE__KIND__KIND_FILE, .mode = 0600)));
    assert_ok(
        conn_ask(mount, REQUEST_CREATE(AT("/closed"), .kind = WIRE__KIND__KIND_DIR, .mode = 0700)));
    assert_ok(conn_ask(
        mount, REQUEST_CREATE(AT("/closed/f"), .kind = WIRE__KIND__KIND_FILE, .mode = 0644)));
    assert_int_equal(missed(conn, before, "/open", /* children */ false), DATA_CHANGED);
    assert_int_equal(missed(conn, before, "/secret", false), NONE);
    assert_int_equal(missed(conn, before, "/closed", true), NONE);
    assert_int_equal(missed(conn, before, "/closed/f", false), NONE);
}

/* ---- reports ---- */

/* The client watches `count` paths that do not exist, numbered from `first`. Returns the client. */
static struct client_conn *watch_many(struct client_conn *conn, int first, int count)
{
    for (int i = first; i < first + count; i++) {
        assert_int_equal(ASK_NOW(conn, ZK_EXISTS, formatted("/%d", i), .watch = true), ZK_NO_NODE);
    }
    return conn;
}

/* Asks for a report that takes more than a page. */
static struct client_conn *begin_report(const char *word)
{
    struct client_conn *conn = asker_word(word);

    assert_false(conn->closed);
    assert_int_not_equal(conn->bytes.len, 0);
    return conn;
}

/* Runs iterations until the whole report has arrived. Returns its number of lines. */
static int finish_report(struct client_conn *conn)
{
    int lines = 0;

    replica_fixture_step(the_fixture, ITERATIONS_MAX);
    assert_true(conn->closed);
    for (size_t i = 0; i < conn->bytes.len; i++) {
        lines += conn->bytes.data[i] == '\n';
    }
    asker_leave(conn);
    return lines;
}

TEST_F(watches_are_reported_in_pages)
{
    (void)watch_many(asker_new(), 0, WATCHES);
    assert_int_equal(finish_report(begin_report("wchc")), 1 + WATCHES + 1);
    assert_int_equal(finish_report(begin_report("wchp")), 2 * WATCHES + 1);
}

TEST_F(watches_may_be_removed_while_they_are_reported)
{
    for (int i = 0; i < 2; i++) {
        struct client_conn *watching = watch_many(asker_new(), 0, WATCHES);
        struct client_conn *report = begin_report(i == 0 ? "wchc" : "wchp");
        client_closed(fixture->replica, watching->client);
        assert_in_range(finish_report(report), 2, WATCHES - 1);
    }
}

TEST_F(many_watches_of_a_client_are_removed_in_several_iterations)
{
    client_closed(fixture->replica, watch_many(asker_new(), 0, 4 * WATCHES)->client);
    assert_in_range(count_watches(), 1, 4 * WATCHES - 1);
    replica_fixture_step(fixture, ITERATIONS_MAX);
    assert_int_equal(count_watches(), 0);
}

static void expect_totals(int connections, int paths, int watches)
{
    assert_string_equal(asker_word_text("wchs"),
                        formatted("%d connections watching %d paths\nTotal watches:%d\n",
                                  connections, paths, watches));
}

TEST_F(the_totals_follow_the_watches_as_they_come_and_go)
{
    struct client_conn *one = asker_new();
    struct client_conn *other = asker_new();

    expect_totals(0, 0, 0);
    (void)watch_many(one, 0, WATCHES);
    (void)watch_many(one, 0, WATCHES);
    expect_totals(1, WATCHES, WATCHES);
    (void)watch_many(other, WATCHES - 1, WATCHES);
    expect_totals(2, 2 * WATCHES - 1, 2 * WATCHES);
    asker_leave(one);
    replica_fixture_step(fixture, ITERATIONS_MAX);
    expect_totals(1, WATCHES, WATCHES);
}

TEST_F(connections_are_reported_in_pages_and_may_close_meanwhile)
{
    static struct client_conn conns[CLIENTS];
    struct jute_out *out = asker_begin_connect();

    /* Each client asks for session 1 with a password that is too short. Such a request needs no log entry. */
    out->buffer->len = 16;
    jute_put_long(out, 1);
    asker_put_text("short");
    for (size_t i = 0; i < CLIENTS; i++) {
        conns[i].client = client_opened(fixture->replica, &conns[i], &asker_origin);
        assert_ok(asker_send(&conns[i]));
        buffer_done(&conns[i].bytes);
    }
    assert_in_range(finish_report(begin_report("dump")), CLIENTS + 7,
                    CLIENTS + 9); /* with headings */
    struct client_conn *report = begin_report("cons");
    /* Close the newer half of the connections. The report lists the newest first, so it has already sent most of them,
     * and its next page would begin with one that is now closed. */
    for (size_t i = CLIENTS - 1; i >= CLIENTS / 2; i--) {
        client_closed(fixture->replica, conns[i].client);
    }
    assert_in_range(finish_report(report), CLIENTS / 2 + 2, CLIENTS);
}
