/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of how much of the log a replica applies in one turn. They count entries, changes and events, not time,
 * which depends on the machine.
 */
#include "common/version.h"
#include "server/base/state.h"
#include "server/ensemble/upkeep.h"
#include "server/native/native.h"
#include "tests/lib/asker.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"

#define TRANSACTIONS 5

static void make_dir(struct replica_fixture *fixture, struct client_conn *conn, const char *path)
{
    struct buffer packet = {0};
    struct jute_out out = {.buffer = &packet};

    jute_put_int(&out, 1);
    jute_put_int(&out, ZK_CREATE);
    asker_put_create(&out, path, "");
    asker_send(fixture, conn, &packet);
    replica_fixture_turn(fixture);
    buffer_clear(&conn->bytes);
}

FIXTURE(struct replica_fixture, replica_fixture_setup_newest, replica_fixture_teardown);

TEST_F(a_turn_applies_one_large_transaction_at_most)
{
    struct client_conn *conn = asker_attached(fixture);
    char dir[16];

    for (int i = 0; i < TRANSACTIONS; i++) {
        (void)snprintf(dir, sizeof dir, "/%d", i);
        make_dir(fixture, conn, dir);
    }
    uint64_t first = fixture->replica->applied_index;
    fixture->holding = true; /* so that all are committed at once */
    for (int i = 0; i < TRANSACTIONS; i++) {
        (void)snprintf(dir, sizeof dir, "/%d", i);
        asker_make_many(fixture, conn, dir);
    }
    assert_int_equal(fixture->last, first + TRANSACTIONS);
    fixture->holding = false;
    fixture->saved_any = false;
    replica_log_saved(fixture->replica, &fixture->saved);
    for (uint64_t before = first; before < first + TRANSACTIONS;) {
        asker_turn_once(fixture);
        assert_in_range(fixture->replica->applied_index, before, before + 1);
        before = fixture->replica->applied_index;
    }
}

#define CHANGES 6000

/* Applies an entry that has more events than one turn may send. */
static void begin_to_tell(struct replica_fixture *fixture)
{
    struct replica *replica = fixture->replica;
    struct client_conn *conn = asker_attached(fixture);
    struct buffer packet = {0};
    struct jute_out out = {.buffer = &packet};
    char path[16];

    jute_put_int(&out, 1);
    jute_put_int(&out, ZK_MULTI);
    for (int i = 0; i <= CHANGES; i++) {
        jute_put_int(&out, i < CHANGES ? ZK_CREATE : -1);
        jute_put_bool(&out, i == CHANGES);
        jute_put_int(&out, -1);
        (void)snprintf(path, sizeof path, "/%d", i);
        if (i < CHANGES) {
            asker_put_create(&out, path, "");
        }
    }
    asker_send(fixture, conn, &packet);
    asker_turn_once(fixture);
    replica_log_saved(replica, &fixture->saved);
    while (!replica_is_notifying(replica)) {
        assert_true(replica->applied_index < fixture->last);
        asker_turn_once(fixture);
    }
}

TEST_F(the_log_keeps_an_entry_until_all_its_events_are_sent)
{
    struct replica *replica = fixture->replica;

    begin_to_tell(fixture);
    replica->now_ms += 1000;
    (void)upkeep_turn(replica);
    assert_in_range(fixture->first_wanted, 1, replica->applied_index + 1);
    replica_fixture_turn(fixture);
}

/* A client that remembers a wrong mark takes the ensemble for an older copy of itself. */
TEST_F(clients_get_no_mark_until_all_events_of_an_entry_are_sent)
{
    assert_int_not_equal(restored_mark(fixture->replica), 0);
    begin_to_tell(fixture);
    assert_int_equal(restored_mark(fixture->replica), 0);
    replica_fixture_turn(fixture);
    assert_false(replica_is_notifying(fixture->replica));
    assert_int_not_equal(restored_mark(fixture->replica), 0);
}

#define NAMES  900u /* names of one file: each change has an event for each name */
#define CHMODS 6u

/* Sends one command that gives /f all its names if `links`, else changes its mode CHMODS times. */
static void send_many(struct replica_fixture *fixture, struct client_conn *conn, uint64_t sequence,
                      bool links)
{
    static struct {
        Wire__Part part;
        Wire__LinkOp link;
        Wire__Address to;
        char path[16];
    } names[NAMES];
    static Wire__Part *parts[NAMES];

    Wire__Address *file = AT("/f");
    Wire__SetattrOp *chmod = SETATTR_OP(.at = file, .set_mode = true);
    for (unsigned i = 0; i < NAMES; i++) {
        int len = snprintf(names[i].path, sizeof names[i].path, "/f%u", i);
        parts[i] = &names[i].part;
        wire__part__init(parts[i]);
        wire__address__init(&names[i].to);
        wire__link_op__init(&names[i].link);
        names[i].to.path = wire_bytes(names[i].path, (size_t)len);
        names[i].link.at = file;
        names[i].link.to = &names[i].to;
        parts[i]->body_case = links ? WIRE__PART__BODY_LINK : WIRE__PART__BODY_SETATTR;
        if (links) {
            parts[i]->link = &names[i].link;
        } else {
            parts[i]->setattr = chmod;
        }
    }
    Wire__Request *request = WIRE(Request, request, .call = sequence, .sequence = sequence,
                                  .body_case = WIRE__REQUEST__BODY_OP,
                                  .op = REQUEST_MULTI(parts, links ? NAMES : CHMODS)->op);
    replica_fixture_send(fixture, conn, request);
    asker_turn_once(fixture);
}

/* Otherwise the pings of clients would go unheard. */
TEST_F(clients_are_heard_between_two_entries_with_many_events)
{
    struct replica *replica = fixture->replica;
    struct client_conn *conn = replica_fixture_attached(fixture);
    bool is_heard = false;

    replica_fixture_send_op(fixture, conn, 1,
                            REQUEST_CREATE(AT("/f"), .kind = WIRE__KIND__KIND_FILE)->op);
    send_many(fixture, conn, 2, /* links */ true);
    while (conn->answer_call != 2) {
        replica_fixture_turn(fixture);
    }
    assert_int_equal(conn->answer_err, ERR_OK);
    fixture->holding = true;
    send_many(fixture, conn, 3, /* links */ false);
    send_many(fixture, conn, 4, /* links */ false);
    fixture->holding = false;
    fixture->saved_any = false;
    replica_log_saved(replica, &fixture->saved);
    while (replica->applied_index < fixture->last) {
        asker_turn_once(fixture);
        is_heard = is_heard ||
                   (replica->applied_index == fixture->last - 1 && !replica_is_notifying(replica));
    }
    assert_true(is_heard);
}

static int setup_old(void **state)
{
    return replica_fixture_begin(state, (struct replica_settings){.feature_level = FEATURE_LINKS});
}

#define WRITES 300u

/* Sends a small transaction that causes much work: `writes` parts, each a truncate to 1 MiB. */
static int32_t grow(struct replica_fixture *fixture, struct client_conn *conn, uint64_t sequence,
                    size_t writes)
{
    static Wire__Part parts[WRITES];
    static Wire__Part *pointers[WRITES];

    Wire__WriteOp *write =
        WRITE_OP(.at = AT_INO(ROOT_INO), .truncate = true, .truncate_bytes = FILE_BYTES_MAX);
    for (size_t i = 0; i < writes; i++) {
        wire__part__init(&parts[i]);
        parts[i].body_case = WIRE__PART__BODY_WRITE;
        parts[i].write = write;
        pointers[i] = &parts[i];
    }
    replica_fixture_send_op(fixture, conn, sequence, REQUEST_MULTI(pointers, writes)->op);
    return conn->answer_err;
}

TEST_WITH(a_transaction_of_an_old_ensemble_takes_a_bounded_memory, setup_old,
          replica_fixture_teardown)
{
    struct client_conn *conn = replica_fixture_attached(fixture);
    uint64_t before = fixture->last;

    assert_int_equal(grow(fixture, conn, 1, WRITES), ERR_LIMIT);
    assert_int_equal(fixture->last, before);
    assert_int_equal(grow(fixture, conn, 1, 2), ERR_OK);
    assert_true(fixture->last > before);
}
