/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of server/clients/audit for what real clients cannot time, on the replica of an ensemble of one. The tests read
 * stderr through a pipe. tests/cluster/audit.bats has the ordinary cases.
 */
#include <fcntl.h>
#include <unistd.h>

/* <fcntl.h> defines unused macros with these names. */
#undef LOCK_READ
#undef LOCK_WRITE
#include "common/base/logging.h"
#include "server/base/state.h"
#include "server/clients/client.h"
#include "tests/lib/replica_fixture.h"

static int real_stderr;
static int ends[2];

static int setup(void **state)
{
    int result = replica_fixture_begin(state, (struct replica_settings){0});

    the_fixture->replica->options.audit_paths = (struct audit_paths){.count = 1, .path = {"/app"}};
    logging_set_level(LOG_LEVEL_ERROR);
    real_stderr = dup(STDERR_FILENO);
    return result != 0 || pipe2(ends, O_NONBLOCK) != 0 || dup2(ends[1], STDERR_FILENO) < 0;
}

static int teardown(void **state)
{
    return replica_fixture_teardown(state) != 0 || dup2(real_stderr, STDERR_FILENO) < 0 ||
           close(real_stderr) != 0 || close(ends[0]) != 0 || close(ends[1]) != 0;
}

FIXTURE(struct replica_fixture, setup, teardown);

/* Returns the lines since the last call. */
static const char *new_lines(void)
{
    static char text[65536];
    ssize_t len = read(ends[0], text, sizeof text - 1);

    text[len > 0 ? len : 0] = '\0';
    return text;
}

static void expect_one_line(const char *event, const char *fields)
{
    const char *text = new_lines();

    assert_contains(text, event);
    assert_contains(text, fields);
    assert_string_equal(strchr(text, '\n'), "\n");
}

/* Returns a client that has made /app/file, and sets the inode number of /app. */
static struct client_conn *with_file(uint64_t *out_dir)
{
    struct client_conn *conn = conn_with_session(&admin_origin);

    assert_ok(conn_ask(conn, REQUEST_CREATE(AT("/app"), .kind = WIRE__KIND__KIND_DIR)));
    *out_dir = conn->answer->attr->ino;
    assert_ok(conn_ask(conn, REQUEST_CREATE(AT("/app/file"), .kind = WIRE__KIND__KIND_FILE)));
    (void)new_lines();
    return conn;
}

static void disconnect(struct client_conn *conn)
{
    client_closed(the_fixture->replica, conn->client);
    conn->client = NULL;
    conn->closed = true;
}

/* Lets the client leave while its removal of /app/file is in the log, but not committed. */
static void remove_and_leave(struct replica_fixture *fixture)
{
    uint64_t dir = 0;
    struct client_conn *conn = with_file(&dir);

    fixture->delays_saves = true;
    conn_send(conn, REQUEST_REMOVE(AT_NAME(dir, "file", 4)));
    replica_fixture_step(fixture, 3);
    disconnect(conn);
    assert_string_equal(new_lines(), "");
}

TEST_F(a_client_that_leaves_before_the_answer_still_gets_its_line)
{
    remove_and_leave(fixture);
    replica_fixture_finish_saves(fixture);
    replica_fixture_run_until_idle(fixture);
    expect_one_line("event=remove key=- ", " path=/app/file result=OK ");
    replica_fixture_pass_time(fixture, 20000);
    assert_string_equal(new_lines(), "");
}

TEST_F(a_command_that_is_not_applied_in_time_is_logged_as_unknown)
{
    remove_and_leave(fixture);
    replica_fixture_pass_time(fixture, 20000);
    expect_one_line("event=remove key=- ", " path=/app/file result=UNKNOWN zxid=0\n");
}

TEST_F(a_repeated_command_says_so)
{
    uint64_t dir = 0;
    struct client_conn *conn = with_file(&dir);

    assert_ok(conn_ask(conn, REQUEST_REMOVE(AT_NAME(dir, "file", 4))));
    uint64_t zxid = conn->answer->zxid;
    expect_one_line("event=remove ", formatted(" path=/app/file result=OK zxid=%d\n", (int)zxid));
    conn->sequence--;
    assert_ok(conn_ask(conn, REQUEST_REMOVE(AT_NAME(dir, "file", 4))));
    expect_one_line("event=remove ",
                    formatted(" path=/app/file result=OK zxid=%d repeated=1\n", (int)zxid));
}

TEST_F(malformed_operations_are_logged_without_harm)
{
    struct client_conn *conn = conn_with_session(&admin_origin);

    assert_int_equal(
        conn_ask(conn, REQUEST_OP(QUOTA, quota, WIRE(QuotaOp, quota_op, .set_nodes = true))),
        ERR_MALFORMED);
    expect_one_line("event=quota ", " nodes=0 result=MALFORMED ");
    Wire__HistoryOp *history = WIRE(HistoryOp, history_op, .at = AT_NAME(999, "x", 1));
    assert_int_not_equal(conn_ask(conn, REQUEST_OP(HISTORY, history, history)), ERR_OK);
    expect_one_line("event=history_keep ", " path=#999/x result=");
}
