/* SPDX-License-Identifier: Apache-2.0
 *
 * The host records, and the list that is made from them.
 */
#include "server/clients/hosts.h"
#include "tests/lib/test.h"

#include <stdlib.h>

#include "server/clients/client.h"
#include "server/clients/host_records.h"
#include "tests/lib/bound_client.h"

#define DAY_MS INT64_C(86400000)

REPLICA_FIXTURE(0);

static struct client_origin add_key(const char *name)
{
    bound.root = conn_with_session(&admin_origin);
    return bound_add_key(name, "/", /* read_only */ false);
}

static struct client_conn *mount(const struct client_origin *origin, const char *host,
                                 const char *version)
{
    struct client_conn *conn = conn_new(origin);
    Wire__ClientHello *hello = WIRE(ClientHello, client_hello, .version = 1, .takes_stale = true,
                                    .host = wire_text(host), .release = wire_text(version));

    conn_hand_in(conn, TO_REPLICA(HELLO, hello, hello));
    return conn;
}

static void leave(struct client_conn *conn)
{
    client_closed(the_fixture->replica, conn->client);
    conn->client = NULL;
    conn->closed = true;
}

/* Takes a record from replica 9, which is no peer, about the replica `replica`. */
static enum err take(uint64_t replica, uint64_t key, const char *name)
{
    Wire__HostRecord *row =
        WIRE(HostRecord, host_record, .replica = replica, .key = key, .name = wire_text(name),
             .mounts = replica == 9 ? 0 : 7, .seen_ms = (int64_t)the_fixture->now_ms);

    return host_records_take(the_fixture->replica, 9,
                             WIRE(HostRecords, host_records, .n_records = 1, .records = &row));
}

static void pass_days(int64_t days)
{
    the_fixture->now_ms += (uint64_t)(days * DAY_MS);
    replica_fixture_pass_time(the_fixture, 1100);
}

/* Reads all pages. Returns the number of rows, and appends "NAME KEY VERSION MOUNTS; " for each. */
static size_t list(struct buffer *out)
{
    char name[HOST_NAME_BYTES_MAX];
    Wire__HostsRead read = WIRE__HOSTS_READ__INIT;
    size_t count = 0;

    for (bool is_end = false; !is_end;) {
        Wire__Hosts *page = NULL;
        assert_ok(hosts_page(the_fixture->replica, &read, &page));
        for (size_t i = 0; i < page->n_hosts; i++) {
            const Wire__Host *row = page->hosts[i];
            buffer_printf(out, "%.*s %.*s %.*s %u; ", (int)row->name.len, row->name.data,
                          (int)row->key.len, row->key.data, (int)row->version.len,
                          row->version.data, row->mounts);
        }
        count += page->n_hosts;
        read.key = page->next_key;
        read.name = wire_bytes(memcpy(name, page->next_name.data, page->next_name.len),
                               page->next_name.len);
        is_end = page->end;
        free(page);
    }
    return count;
}

static void expect_list(const char *expected)
{
    struct buffer text = {0};

    (void)list(&text);
    assert_text(text, expected);
    buffer_done(&text);
}

TEST_F(a_host_shows_its_oldest_connected_version_and_else_its_last)
{
    struct client_conn *old = mount(&admin_origin, "web1", "9.9.0");
    struct client_conn *new = mount(&admin_origin, "web1", "9.10.0");

    expect_list("web1  9.9.0 2; ");
    leave(old);
    expect_list("web1  9.10.0 1; ");
    replica_fixture_pass_time(the_fixture, 100);
    leave(new);
    expect_list("web1  9.10.0 0; ");
}

/* Takes a record of replica 9 from the replica `from`. */
static bool is_idle_after(uint64_t from, bool commands_only)
{
    Wire__HostRecord *row =
        WIRE(HostRecord, host_record, .replica = 9, .name = wire_text("ci"),
             .commands_only = commands_only, .seen_ms = (int64_t)the_fixture->now_ms);

    assert_ok(host_records_take(the_fixture->replica, from,
                                WIRE(HostRecords, host_records, .n_records = 1, .records = &row)));
    return host_records_seek(the_fixture->replica, &(struct host_id){.name = "ci"})->commands_only;
}

TEST_F(a_pipeline_stays_idle_although_an_old_replica_relays_its_record_without_that_flag)
{
    assert_false(is_idle_after(8, /* commands_only */ false));
    assert_true(is_idle_after(9, /* commands_only */ true));
    assert_true(is_idle_after(8, /* commands_only */ false));
    assert_false(is_idle_after(9, /* commands_only */ false));
}

static void report_mirror(struct client_conn *conn, Wire__MirrorHealth health, uint64_t age_ms)
{
    conn_hand_in(
        conn, TO_REPLICA(PING, ping,
                         WIRE(Ping, ping, .ping = 1, .mirror = health, .mirror_age_ms = age_ms)));
}

static void expect_mirror(Wire__MirrorHealth health, uint64_t age_ms)
{
    Wire__Hosts *page = NULL;

    assert_ok(hosts_page(the_fixture->replica, WIRE(HostsRead, hosts_read, ), &page));
    assert_int_equal(page->hosts[0]->mirror, health);
    assert_in_range(page->hosts[0]->mirror_age_ms, age_ms, age_ms + 100);
    free(page);
}

TEST_F(a_host_shows_its_worst_mirror_which_ages_when_the_host_is_away)
{
    pass_days(1);
    struct client_conn *good = mount(&admin_origin, "web1", "1");
    struct client_conn *bad = mount(&admin_origin, "web1", "1");

    report_mirror(good, WIRE__MIRROR_HEALTH__MIRROR_WHOLE, 900);
    report_mirror(bad, WIRE__MIRROR_HEALTH__MIRROR_FAILING, 60000);
    expect_mirror(WIRE__MIRROR_HEALTH__MIRROR_FAILING, 60000);
    leave(bad);
    expect_mirror(WIRE__MIRROR_HEALTH__MIRROR_WHOLE, 0);
    leave(good);
    replica_fixture_pass_time(the_fixture, 5000);
    expect_mirror(WIRE__MIRROR_HEALTH__MIRROR_WHOLE, 5000);
    (void)mount(&admin_origin, "web1", "1");
    expect_mirror(WIRE__MIRROR_HEALTH__MIRROR_NONE, 0);
}

TEST_F(a_silent_host_without_a_session_is_away_until_it_speaks)
{
    struct client_conn *conn = mount(&admin_origin, "web1", "1");

    replica_fixture_pass_time(the_fixture, 28000);
    expect_list("web1  1 1; ");
    replica_fixture_pass_time(the_fixture, 4000);
    expect_list("web1  1 0; ");
    conn_send_ping(conn, 1);
    expect_list("web1  1 1; ");
}

TEST_F(recording_and_listing_make_no_log_entry)
{
    uint64_t last = the_fixture->last;

    leave(mount(&admin_origin, "web1", "1"));
    replica_fixture_pass_time(the_fixture, 2000);
    expect_list("web1  1 0; ");
    assert_int_equal(the_fixture->last, last);
}

TEST_F(after_thirty_days_an_away_host_is_forgotten_and_its_key_is_unused)
{
    const struct client_origin staying = add_key("staying");
    const struct client_origin leaving = add_key("leaving");

    expect_list(" staying  0;  leaving  0; ");
    struct client_conn *conn = mount(&staying, "a", "1");
    leave(mount(&leaving, "b", "1"));
    int64_t left_ms = (int64_t)the_fixture->now_ms;
    pass_days(29);
    conn_send_ping(conn, 1);
    expect_list("a staying 1 1; b leaving 1 0; ");
    pass_days(2);
    conn_send_ping(conn, 2);
    expect_list("a staying 1 1;  leaving  0; ");
    const struct host_record *use =
        host_records_seek(the_fixture->replica, &(struct host_id){.key = leaving.key});
    assert_int_equal(use->seen_ms, left_ms);
    assert_null(host_records_next(use));
}

TEST_F(only_a_replica_itself_says_what_is_connected_to_it)
{
    leave(mount(&admin_origin, "web1", "9.0.0"));
    assert_ok(take(the_fixture->replica->identity.id, 0, "web1"));
    expect_list("web1  9.0.0 0; ");
    assert_int_equal(take(0, 0, "web1"), ERR_MALFORMED);
    assert_int_equal(take(9, 0, formatted("%065d", 0)), ERR_MALFORMED);
}

TEST_F(a_full_table_lists_each_host_once_and_still_records_the_use_of_a_key)
{
    const struct client_origin origin = add_key("late");
    struct buffer text = {0};
    char name[16];

    for (unsigned i = 0; i < HOST_RECORDS_MAX; i++) {
        (void)snprintf(name, sizeof name, "h%u", i / 2);
        assert_ok(take(8 + i % 2, 0, name));
    }
    (void)mount(&origin, "refused", "1");
    assert_true(host_records_are_full(the_fixture->replica));
    assert_int_equal(list(&text), HOST_RECORDS_MAX / 2);
    assert_null(strstr((char *)text.data, "late"));
    pass_days(1); /* A crowded table forgets early. */
    assert_false(host_records_are_full(the_fixture->replica));
    buffer_done(&text);
}

TEST_F(a_file_that_is_cut_or_damaged_anywhere_is_refused)
{
    struct replica *replica = the_fixture->replica;
    struct client_conn *conn = mount(&admin_origin, "web1", "1");
    struct buffer file = {0};

    assert_ok(host_records_pack(replica, &file));
    leave(conn);
    host_records_free(replica->host_records);
    replica->host_records = host_records_new();
    for (size_t i = 1; i < file.len; i++) {
        assert_int_equal(host_records_unpack(replica, file.data, i), ERR_MALFORMED);
        file.data[i] ^= 1;
        assert_int_equal(host_records_unpack(replica, file.data, file.len), ERR_MALFORMED);
        file.data[i] ^= 1;
    }
    expect_list("");
    assert_ok(host_records_unpack(replica, file.data, file.len));
    expect_list("web1  1 0; ");
    buffer_done(&file);
}

TEST_F(a_key_that_loses_a_secret_loses_its_connections_but_not_its_sessions)
{
    static const uint8_t next[KEY_SECRET_BYTES] = {2};
    const struct client_origin origin = add_key("web1");
    struct client_conn *conn = conn_with_session(&origin);
    struct tree_secrets secrets;
    struct tree_session session;

    ROOT_DOES(
        REQUEST_KEY(wire_text("web1"), .replace = true, .secret = wire_bytes(next, sizeof next)));
    assert_false(conn->closed);
    ROOT_DOES(REQUEST_KEY(wire_text("web1"), .retire = true));
    assert_true(conn->closed);
    replica_fixture_pass_time(the_fixture, 1000);
    assert_true(tree_session_get(the_fixture->replica->tree, conn->session, &session));
    assert_true(client_secrets_of_key(the_fixture->replica, "web1", &secrets));
    assert_memory_equal(secrets.current, next, sizeof next);
    assert_false(secrets.has_next);
    assert_true(secrets.zxid > origin.key);
}
