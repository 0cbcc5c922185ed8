/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the parsers of ZooKeeper's requests. An input is one packet of an open session, and the corpus has one of each type.
 *
 * A new replica costs as much as a hundred requests, so inputs share one until its log is half full. A failure that
 * depends on earlier inputs repeats only with the same seed. fuzz_session.c gives each input a replica of its own.
 */
#include "common/base/check.h"
#include "server/clients/client.h"
#include "server/zk/zk.h"
#include "tests/lib/replica_fixture.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void *fixture;

static void open_session(struct client_conn *conn)
{
    static const struct client_origin origin = {.uid = 65534, .address = "127.0.0.1:1"};
    /* A new session with a timeout of 10 s. */
    static const uint8_t request[45] = {[14] = 0x27, [15] = 0x10, [27] = 16};
    uint64_t last_index = the_fixture->last;

    conn->closed = false;
    conn->client = client_opened(the_fixture->replica, conn, &origin);
    CHECK(conn->client != NULL);
    CHECK(zk_packet(the_fixture->replica, conn->client, request, sizeof request) == ERR_OK);
    replica_fixture_iteration(fixture);
    CHECK(!conn->closed &&
          conn->client->session > last_index); /* Its id is the index of its entry. */
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct replica_settings settings = {0};

    if (fixture == NULL) {
        CHECK(replica_fixture_begin(&fixture, settings) == 0);
    }
    struct client_conn *conn = &the_fixture->conn[0];
    if (conn->client == NULL) {
        open_session(conn);
    }
    buffer_clear(&conn->bytes);
    enum err err = zk_packet(the_fixture->replica, conn->client, data, size);
    CHECK(err == ERR_OK || err == ERR_MALFORMED || err == ERR_NOT_READY || err == ERR_TOO_BIG);
    replica_fixture_iteration(fixture);

    /* A request without an answer would hold up all later ones. */
    bool is_log_used = the_fixture->last > ENTRIES_MAX / 2;
    if (err != ERR_OK || conn->closed || conn->bytes.len == 0 || is_log_used) {
        client_closed(the_fixture->replica, conn->client);
        conn->client = NULL;
    }
    if (is_log_used) {
        CHECK(replica_fixture_teardown(&fixture) == 0);
        fixture = NULL;
    }
    return 0;
}
