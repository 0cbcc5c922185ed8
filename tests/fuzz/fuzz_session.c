/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes a whole ZooKeeper connection to a new replica, which must send back only whole packets. The first byte of the
 * input selects how the connection behaves:
 *
 *     bit 0  it begins with a valid ConnectRequest, so that the input becomes requests of a session
 *     bit 1  it begins with a four-letter word
 *     bit 2  the client reads slowly, so answers sometimes wait for buffer space
 *
 * The rest of the input is split into packets as the real network code would. The corpus has one packet of each type.
 */
#include <string.h>

#include "common/base/check.h"
#include "server/clients/client.h"
#include "server/zk/zk.h"
#include "tests/lib/replica_fixture.h"

#define PACKETS_MAX 100u /* the log of the fixture holds no more than 256 entries */

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum {
    BEGIN_CONNECT = 1,
    BEGIN_WORD = 2,
    BEGIN_SLOW = 4,
};

/* A ConnectRequest: protocol 0, no zxid seen, timeout 10 s, no session, 16 bytes of password, not read-only. */
static const uint8_t connect_request[45] = {[14] = 0x27, [15] = 0x10, [27] = 16};

static void check_packets(const struct buffer *bytes)
{
    size_t at = 0;

    while (at < bytes->len) {
        CHECK(bytes->len - at >= 4);
        CHECK(get_be32(bytes->data + at) <= bytes->len - at - 4);
        at += 4 + get_be32(bytes->data + at);
    }
}

static enum err take(struct replica_fixture *fixture, struct client_conn *conn,
                     const uint8_t *packet, size_t len)
{
    enum err err = zk_packet(fixture->replica, conn->client, packet, len);

    CHECK(err == ERR_OK || err == ERR_MALFORMED || err == ERR_NOT_READY || err == ERR_TOO_BIG);
    replica_fixture_iteration(fixture);
    return err;
}

static void take_packets(struct replica_fixture *fixture, struct client_conn *conn,
                         const uint8_t *data, size_t size, bool is_slow)
{
    enum err err = ERR_OK;

    for (size_t i = 0; i < PACKETS_MAX && size >= 4 && err == ERR_OK && !conn->closed; i++) {
        size_t len = get_be32(data);
        if (len > size - 4) {
            break;
        }
        conn->is_slow = is_slow && i % 2 == 0;
        err = take(fixture, conn, data + 4, len);
        data += 4 + len;
        size -= 4 + len;
    }
    conn->is_slow = false;
    replica_fixture_iteration(fixture);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct replica_settings settings = {
        .zookeeper = {.connections_max = 1, .words = "*"},
    };
    static const struct client_origin origin = {.uid = 65534, .address = "127.0.0.1:1"};
    struct replica_fixture *fixture = NULL;
    struct client_conn *conn = NULL;
    void *state = NULL;

    if (size == 0) {
        return 0;
    }
    CHECK(replica_fixture_begin(&state, settings) == 0);
    fixture = state;
    conn = &fixture->conn[0];
    conn->client = client_opened(fixture->replica, conn, &origin);
    CHECK(conn->client != NULL);
    if ((data[0] & BEGIN_WORD) != 0 && size >= 5) {
        (void)zk_word(fixture->replica, conn->client, data + 1);
    } else {
        if ((data[0] & BEGIN_CONNECT) != 0) {
            CHECK(take(fixture, conn, connect_request, sizeof(connect_request)) == ERR_OK);
        }
        take_packets(fixture, conn, data + 1, size - 1, (data[0] & BEGIN_SLOW) != 0);
        check_packets(&conn->bytes);
    }
    client_closed(fixture->replica, conn->client);
    replica_fixture_iteration(fixture);
    CHECK(replica_fixture_teardown(&state) == 0);
    return 0;
}
