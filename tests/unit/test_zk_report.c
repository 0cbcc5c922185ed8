/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the four-letter words with a line for each connection or watch: the lines are sent in pages while
 * connections and watches come and go.
 */
#include "common/version.h"
#include "server/clients/client.h"
#include "server/zk/zk.h"
#include "tests/lib/asker.h"
#include "tests/lib/test.h"

#define WATCHES   2500
#define CLIENTS   2500
#define TURNS_MAX 20u

static int setup(void **state)
{
    int status =
        replica_fixture_begin(state, (struct replica_settings){.feature_level = FEATURE_LEVEL_MAX,
                                                               .zookeeper = {.words = "*"}});

    replica_fixture_pass_time(*state, 1500); /* The leader checks the level once a second. */
    return status;
}

FIXTURE(struct replica_fixture, setup, replica_fixture_teardown);

/* The client watches WATCHES paths that do not exist, numbered from `first`. */
static void watch_many(struct replica_fixture *fixture, struct client_conn *conn, int first)
{
    for (int i = first; i < first + WATCHES; i++) {
        struct buffer packet = {0};
        struct jute_out out = {.buffer = &packet};
        char path[16];

        jute_put_int(&out, 1);
        jute_put_int(&out, ZK_EXISTS);
        jute_put_bytes(&out, path, (size_t)snprintf(path, sizeof path, "/%d", i));
        jute_put_bool(&out, true);
        asker_send(fixture, conn, &packet);
    }
    buffer_clear(&conn->bytes);
}

/* Asks for a word that takes more than a page. */
static struct client_conn *begin(struct replica_fixture *fixture, size_t at, const char *word)
{
    struct client_conn *conn = asker_come(fixture, at);

    assert_int_equal(zk_word(fixture->replica, conn->client, (const uint8_t *)word), ERR_OK);
    assert_false(conn->closed);
    assert_int_not_equal(conn->bytes.len, 0);
    return conn;
}

/* Runs turns until the whole answer has arrived. Returns its number of lines. */
static int finish(struct replica_fixture *fixture, struct client_conn *conn)
{
    int lines = 0;

    for (unsigned turns = 0; !conn->closed; turns++) {
        assert_true(turns < TURNS_MAX);
        asker_turn_once(fixture);
    }
    for (size_t i = 0; i < conn->bytes.len; i++) {
        lines += conn->bytes.data[i] == '\n' ? 1 : 0;
    }
    return lines;
}

TEST_F(watches_are_reported_in_pages)
{
    struct client_conn *watching = asker_attached(fixture);
    struct client_conn *conn = NULL;

    watch_many(fixture, watching, 0);
    conn = begin(fixture, 1, "wchc");
    assert_int_equal(finish(fixture, conn), 1 + WATCHES + 1);
    asker_leave(fixture, conn);
    conn = begin(fixture, 1, "wchp");
    assert_int_equal(finish(fixture, conn), 2 * WATCHES + 1);
    asker_leave(fixture, conn);
}

TEST_F(watches_may_be_removed_while_they_are_reported)
{
    static const char *const words[] = {"wchc", "wchp"};

    for (size_t i = 0; i < 2; i++) {
        struct client_conn *watching = asker_attached(fixture);
        struct client_conn *conn = NULL;
        int lines = 0;

        watch_many(fixture, watching, 0);
        conn = begin(fixture, 1, words[i]);
        client_closed(fixture->replica, watching->client);
        buffer_clear(&watching->bytes);
        lines = finish(fixture, conn);
        assert_true(lines > 1 && lines < WATCHES);
        asker_leave(fixture, conn);
    }
}

/* The number of all watches in mntr. */
static uint64_t count_watches(struct replica_fixture *fixture)
{
    static const char key[] = "zk_watch_count\t";
    struct client_conn *conn = asker_come(fixture, 1);
    const char *found = NULL;
    uint64_t count = 0;

    assert_int_equal(zk_word(fixture->replica, conn->client, (const uint8_t *)"mntr"), ERR_OK);
    assert_int_equal(buffer_append(&conn->bytes, "", 1), ERR_OK);
    found = strstr((const char *)conn->bytes.data, key);
    assert_non_null(found);
    count = strtoull(found + sizeof key - 1, NULL, 10);
    client_closed(fixture->replica, conn->client);
    *conn = (struct client_conn){.bytes = conn->bytes};
    buffer_clear(&conn->bytes);
    return count;
}

TEST_F(many_watches_of_a_client_are_removed_in_parts)
{
    struct client_conn *watching = asker_attached(fixture);

    for (int i = 0; i < 4; i++) {
        watch_many(fixture, watching, i * WATCHES);
    }
    client_closed(fixture->replica, watching->client);
    assert_in_range(count_watches(fixture), 1, 4 * WATCHES - 1);
    for (unsigned turns = 0; turns < TURNS_MAX; turns++) {
        asker_turn_once(fixture);
    }
    assert_int_equal(count_watches(fixture), 0);
}

/* Checks the answer to wchs. */
static void assert_watched(struct replica_fixture *fixture, int connections, int paths, int watches)
{
    struct client_conn *conn = asker_come(fixture, 2);
    char wanted[96];
    int len =
        snprintf(wanted, sizeof wanted, "%d connections watching %d paths\nTotal watches:%d\n",
                 connections, paths, watches);

    assert_int_equal(zk_word(fixture->replica, conn->client, (const uint8_t *)"wchs"), ERR_OK);
    assert_int_equal(conn->bytes.len, len);
    assert_memory_equal(conn->bytes.data, wanted, (size_t)len);
    asker_leave(fixture, conn);
}

/* Watches are counted as they come and go, not on request. */
TEST_F(the_sums_of_all_watches_are_known)
{
    struct client_conn *one = asker_attached(fixture);
    struct client_conn *other = asker_attached_at(fixture, 1);

    assert_watched(fixture, 0, 0, 0);
    watch_many(fixture, one, 0);
    watch_many(fixture, one, 0);
    assert_watched(fixture, 1, WATCHES, WATCHES);
    watch_many(fixture, other, WATCHES - 1);
    assert_watched(fixture, 2, 2 * WATCHES - 1, 2 * WATCHES);
    asker_leave(fixture, one);
    for (unsigned turns = 0; turns < TURNS_MAX; turns++) {
        asker_turn_once(fixture);
    }
    assert_watched(fixture, 1, WATCHES, WATCHES);
}

/* Makes a connection without a session, by asking for an impossible session. */
static void connect_in_vain(struct replica_fixture *fixture, struct client_conn *conn)
{
    static const struct client_origin origin = {.uid = 65534, .address = "127.0.0.1:1"};
    struct buffer packet = {0};
    struct jute_out out = {.buffer = &packet};

    conn->client = client_opened(fixture->replica, conn, &origin);
    assert_non_null(conn->client);
    jute_put_int(&out, 0);
    jute_put_long(&out, 0);
    jute_put_int(&out, 10000);
    jute_put_long(&out, 1);
    jute_put_bytes(&out, "short", 5);
    asker_send(fixture, conn, &packet);
    buffer_done(&conn->bytes);
}

TEST_F(connections_are_reported_in_pages_and_may_close_meanwhile)
{
    struct client_conn *conns = calloc(CLIENTS, sizeof *conns);
    struct client_conn *conn = NULL;
    int left = CLIENTS;

    assert_non_null(conns);
    for (size_t i = 0; i < CLIENTS; i++) {
        connect_in_vain(fixture, &conns[i]);
    }
    conn = begin(fixture, 0, "dump");
    assert_in_range(finish(fixture, conn), CLIENTS + 7, CLIENTS + 9); /* plus some headings */
    asker_leave(fixture, conn);
    conn = begin(fixture, 0, "cons");
    /* The newest come first: most of these are reported by now, and the next page begins among them. */
    for (size_t i = CLIENTS - 1; i >= CLIENTS / 2; i--) {
        client_closed(fixture->replica, conns[i].client);
        left--;
    }
    assert_in_range(finish(fixture, conn), left + 2, CLIENTS);
    asker_leave(fixture, conn);
    for (size_t i = 0; i < CLIENTS / 2; i++) {
        client_closed(fixture->replica, conns[i].client);
    }
    free(conns);
}
