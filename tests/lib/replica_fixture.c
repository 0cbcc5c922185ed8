/* SPDX-License-Identifier: Apache-2.0
 *
 * The fixture of the tests of the replica.
 */
#include "tests/lib/replica_fixture.h"

#include "common/logging.h"
#include "common/version.h"
#include "server/clients/client.h"
#include "server/native/native.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"

static struct replica_fixture *the_fixture; /* for kv callbacks, whose context is the map */

/* ---- the environment ---- */

static void send_raft(void *context, const struct raft_message *message)
{
    struct replica_fixture *fixture = context;
    if (!fixture->has_other) {
        fail_msg("a message to nobody");
    }
    fixture->said = *message;
}

static void send_peer(void *context, uint64_t replica, const Wire__PeerMessage *message)
{
    struct replica_fixture *fixture = context;
    (void)replica;
    if (message->body_case == WIRE__PEER_MESSAGE__BODY_REPORT) {
        return;
    }
    if (message->body_case != WIRE__PEER_MESSAGE__BODY_FORWARD_REFUSED) {
        fail_msg("a message to nobody");
    }
    fixture->refused_count++;
    fixture->refused_round = message->forward_refused->round;
    fixture->refused_first = message->forward_refused->first;
}

static bool is_connected(void *context, uint64_t replica)
{
    (void)context;
    (void)replica;
    return false;
}

static void note_opened(struct client_conn *conn, const Wire__Opened *opened)
{
    conn->opened_count++;
    conn->opened_err = opened->err;
    conn->session = opened->session;
    conn->epoch = opened->epoch;
    if (opened->err == 0) {
        assert_int_equal(opened->password.len, PASSWORD_BYTES);
        memcpy(conn->password, opened->password.data, PASSWORD_BYTES);
    }
}

static void note_answer(struct client_conn *conn, const Wire__Answer *answer)
{
    conn->answer_count++;
    conn->answer_call = answer->call;
    conn->answer_err = answer->err;
    conn->answer_ino = answer->attr != NULL ? answer->attr->ino : answer->removed_ino;
    conn->session_count = answer->n_sessions;
    conn->end = answer->end;
    conn->has_quota = answer->quota != NULL;
    conn->quota_nodes = conn->has_quota ? answer->quota->nodes : 0;
    conn->quota_nodes_max = conn->has_quota ? answer->quota->nodes_max : 0;
    if (answer->n_sessions != 0) {
        const Wire__Session *first = answer->sessions[0];
        conn->first_session = first->id;
        conn->first_locks = first->locks;
        conn->first_ephemerals = first->ephemerals;
        conn->first_is_here = first->is_here;
        (void)snprintf(conn->first_program, sizeof conn->first_program, "%.*s",
                       (int)first->program.len, (const char *)first->program.data);
    }
}

static void send_client(void *context, struct client_conn *conn, const Wire__ToClient *message)
{
    struct replica_fixture *fixture = context;
    if (fixture->told != NULL) {
        fixture->told(fixture, conn, message);
    }
    if (message->body_case == WIRE__TO_CLIENT__BODY_WELCOME) {
        conn->welcomed = true;
        conn->file_bytes_max = message->welcome->file_bytes_max;
    } else if (message->body_case == WIRE__TO_CLIENT__BODY_OPENED) {
        note_opened(conn, message->opened);
    } else if (message->body_case == WIRE__TO_CLIENT__BODY_ANSWER) {
        note_answer(conn, message->answer);
    } else if (message->body_case == WIRE__TO_CLIENT__BODY_PONG) {
        conn->confirmed_ping = message->pong->confirmed_ping;
    }
}

static bool has_room(void *context, struct client_conn *conn, bool for_large)
{
    ((struct replica_fixture *)context)->room_looks++;
    return !conn->is_slow && !(for_large && conn->is_overloaded);
}

static void send_bytes(void *context, struct client_conn *conn, const void *bytes, size_t len)
{
    (void)context;
    assert_int_equal(buffer_append(&conn->bytes, bytes, len), ERR_OK);
}

static void close_client(void *context, struct client_conn *conn, const char *reason)
{
    (void)context;
    (void)reason;
    conn->closed = true;
}

static void resume_client(void *context, struct client_conn *conn)
{
    (void)context;
    (void)conn;
}

static enum err submit(void *context, const struct log_save *save)
{
    struct replica_fixture *fixture = context;
    assert_false(save->truncate);
    if (save->save_term) {
        fixture->saved.term_saved = true;
        fixture->saved.term = save->term;
        fixture->saved_any = true;
    }
    for (size_t i = 0; i < save->entry_count; i++) {
        assert_int_equal(save->entries[i]->index, fixture->last + 1);
        assert_true(fixture->last + 1 < ENTRIES_MAX);
        fixture->last++;
        fixture->entries[fixture->last] = raft_entry_ref(save->entries[i]);
        fixture->saved.log_saved = true;
        fixture->saved.index = fixture->last;
        fixture->saved.entry_term = save->entries[i]->term;
        fixture->saved_any = true;
    }
    return ERR_OK;
}

static enum err read_log(void *context, uint64_t index, size_t bytes_max, size_t count_max,
                         struct raft_entry **out, size_t *out_count)
{
    struct replica_fixture *fixture = context;
    (void)bytes_max;
    *out_count = 0;
    for (; index <= fixture->last && *out_count < count_max; index++) {
        out[(*out_count)++] = raft_entry_ref(fixture->entries[index]);
    }
    return *out_count > 0 ? ERR_OK : ERR_NO_NODE;
}

static enum err read_term(void *context, uint64_t index, uint64_t *out_term)
{
    struct replica_fixture *fixture = context;
    if (index == 0 || index > fixture->last) {
        return ERR_NO_NODE;
    }
    *out_term = fixture->entries[index]->term;
    return ERR_OK;
}

static bool is_cached(void *context, const void *key, size_t key_len, size_t prefix_len)
{
    (void)context;
    (void)key;
    (void)key_len;
    (void)prefix_len;
    the_fixture->far_looks += the_fixture->is_far ? 1 : 0;
    return !the_fixture->is_far;
}

static bool store_is_full(void *context)
{
    (void)context;
    return false;
}

static void store_poll(void *context, uint64_t now_ms, uint64_t log_bytes)
{
    (void)context;
    (void)now_ms;
    (void)log_bytes;
}

static void disk_space(void *context, uint64_t *out_total, uint64_t *out_free)
{
    (void)context;
    *out_total = 0;
    *out_free = 0;
}

static void formed(void *context, const struct replica_identity *identity)
{
    (void)context;
    (void)identity;
    fail_msg("it was formed before");
}

static void describe_host(void *context, struct replica_host *out)
{
    (void)context;
    out->client_port = 2181;
}

static void random_bytes(void *context, void *to, size_t count)
{
    struct replica_fixture *fixture = context;

    memset(to, ++fixture->random, count); /* No two sessions have the same nonce. */
}

static void failed(void *context, enum err err, const char *what)
{
    (void)context;
    fail_msg("%s: %s", what, err_name(err));
}

/* ---- the fixture ---- */

void replica_fixture_turn(struct replica_fixture *fixture)
{
    bool again = true;
    while (again) {
        fixture->due_ms =
            replica_turn(fixture->replica, fixture->now_ms, (int64_t)fixture->now_ms * 1000000);
        again = fixture->saved_any && !fixture->holding;
        if (again) {
            struct log_saved saved = fixture->saved;
            fixture->saved = (struct log_saved){.index = 0};
            fixture->saved_any = false;
            replica_log_saved(fixture->replica, &saved);
        }
    }
}

void replica_fixture_pass_time(struct replica_fixture *fixture, uint64_t ms)
{
    for (uint64_t until_ms = fixture->now_ms + ms; fixture->now_ms < until_ms;) {
        fixture->now_ms += 10;
        replica_fixture_turn(fixture);
    }
}

void replica_fixture_hand_in(struct replica_fixture *fixture, struct client_conn *conn,
                             const Wire__ToReplica *message)
{
    replica_time(fixture->replica, fixture->now_ms);
    assert_int_equal(native_message(fixture->replica, conn->client, message), ERR_OK);
}

void replica_fixture_connect(struct replica_fixture *fixture, struct client_conn *conn)
{
    bool trusted = conn != &fixture->conn[2];
    const struct client_origin origin = {.trusted = trusted, .admin = trusted, .address = "test"};
    replica_fixture_connect_as(fixture, conn, &origin);
}

void replica_fixture_connect_as(struct replica_fixture *fixture, struct client_conn *conn,
                                const struct client_origin *origin)
{
    *conn = (struct client_conn){.client = NULL};
    conn->client = client_opened(fixture->replica, conn, origin);
    assert_non_null(conn->client);
    replica_fixture_hand_in(fixture, conn,
                            TO_REPLICA(HELLO, hello,
                                       WIRE(ClientHello, client_hello, .version = 1,
                                            .program = wire_bytes("test", 4))));
    assert_true(conn->welcomed);
}

void replica_fixture_ask_session(struct replica_fixture *fixture, struct client_conn *conn,
                                 const struct client_conn *owner, const char nonce[static 16])
{
    Wire__OpenSession *open =
        WIRE(OpenSession, open_session, .timeout_ms = TIMEOUT_MS, .nonce = wire_bytes(nonce, 16));
    if (owner != NULL) {
        open->session = owner->session;
        open->password = wire_bytes(owner->password, PASSWORD_BYTES);
    }
    replica_fixture_hand_in(fixture, conn, TO_REPLICA(OPEN, open, open));
}

void replica_fixture_send(struct replica_fixture *fixture, struct client_conn *conn,
                          Wire__Request *request)
{
    replica_fixture_hand_in(fixture, conn, TO_REPLICA(REQUEST, request, request));
}

void replica_fixture_send_close(struct replica_fixture *fixture, struct client_conn *conn,
                                uint64_t call)
{
    Wire__Request *request =
        WIRE(Request, request, .call = call, .body_case = WIRE__REQUEST__BODY_OP,
             .op = OP(SESSION_CLOSE, session_close, WIRE(SessionCloseOp, session_close_op, )));
    replica_fixture_send(fixture, conn, request);
}

void replica_fixture_send_sync(struct replica_fixture *fixture, struct client_conn *conn,
                               uint64_t call)
{
    replica_fixture_send(fixture, conn,
                         WIRE(Request, request, .call = call, .body_case = WIRE__REQUEST__BODY_SYNC,
                              .sync = WIRE(SyncRead, sync_read, )));
}

void replica_fixture_send_ping(struct replica_fixture *fixture, struct client_conn *conn,
                               uint64_t number)
{
    replica_fixture_hand_in(fixture, conn,
                            TO_REPLICA(PING, ping, WIRE(Ping, ping, .ping = number)));
}

/* Writes into the log before the replica starts. */
static void log_members(struct replica_fixture *fixture, const struct raft_members *members,
                        uint64_t term)
{
    struct buffer bytes = {0};
    assert_int_equal(raft_members_encode(members, &bytes), ERR_OK);
    struct raft_entry *entry = raft_entry_new(RAFT_ENTRY_MEMBERS, bytes.data, bytes.len);
    assert_non_null(entry);
    entry->index = ++fixture->last;
    entry->term = term;
    fixture->entries[entry->index] = entry;
    buffer_done(&bytes);
}

/* This replica is one of two voters and is being removed. */
static void log_leaving(struct replica_fixture *fixture)
{
    struct raft_member self = {.id = 1, .incarnation = 5, .was_voter = true, .leaving = true};
    struct raft_member other = {
        .id = 2, .incarnation = OTHER_INCARNATION, .was_voter = true, .voter = true};
    struct raft_members members = {.last_id = 2, .count = 2, .member = {self, other}};
    log_members(fixture, &members, 1);
}

/* This replica was leaving when it was made an ensemble of one (quorumd --recover-alone). */
static void log_recovery(struct replica_fixture *fixture)
{
    struct raft_member self = {.id = 1, .incarnation = 5, .voter = true};
    struct raft_members members = {.last_id = 2, .count = 1, .member = {self}};
    log_members(fixture, &members, 2);
}

static void found(struct replica_fixture *fixture, struct replica_options *options)
{
    options->configured.count = 1;
    options->configured.member[0] = (struct raft_member){.id = 1, .voter = true};
    options->identity = (struct replica_identity){.id = 1, .incarnation = 5, .formed = true};
    options->identity.founders = options->configured;
    options->identity.founders.member[0].incarnation = 5;
    log_members(fixture, &options->identity.founders, 1);
}

/* All entries that the tree has applied may be compacted. */
static uint64_t index_of_bytes(void *context, uint64_t bytes)
{
    const struct replica_fixture *fixture = context;
    (void)bytes;
    return fixture->last + 1;
}

static void compact(void *context, uint64_t index)
{
    struct replica_fixture *fixture = context;
    fixture->first_wanted = index;
}

static void dial(void *context, const struct raft_members *members)
{
    (void)context;
    (void)members;
}

static void want_snapshot(void *context, uint64_t replica)
{
    (void)context;
    (void)replica;
}

int replica_fixture_begin(void **state, struct replica_settings settings)
{
    struct replica_fixture *fixture = calloc(1, sizeof *fixture);
    struct replica_env env = {
        .context = fixture,
        .peer_send_raft = send_raft,
        .peer_send = send_peer,
        .peer_is_connected = is_connected,
        .peer_has_room = is_connected,
        .client_send = send_client,
        .client_send_bytes = send_bytes,
        .client_has_room = has_room,
        .client_close = close_client,
        .client_resume = resume_client,
        .log_submit = submit,
        .log_read = read_log,
        .log_term = read_term,
        .log_index_of_bytes = index_of_bytes,
        .log_compact = compact,
        .members = dial,
        .snapshot_wanted = want_snapshot,
        .store_is_full = store_is_full,
        .store_poll = store_poll,
        .disk_space = disk_space,
        .formed = formed,
        .host = describe_host,
        .random = random_bytes,
        .fail = failed,
    };
    struct replica_options options = {.heartbeat_ms = 50,
                                      .election_min_ms = 300,
                                      .election_max_ms = 600,
                                      .feature_level = settings.feature_level,
                                      .file_bytes_max = settings.file_bytes_max,
                                      .reap_ms = settings.reap_ms,
                                      .zookeeper = settings.zookeeper,
                                      .seed = 1};
    struct log_state log_state = {.first_index = 1};
    assert_non_null(fixture);
    logging_set_level(LOG_LEVEL_ERROR);
    fixture->rows = omap_new();
    assert_non_null(fixture->rows);
    fixture->kv = kv_memory(fixture->rows);
    fixture->kv.has_cold_rows = &fixture->is_far;
    fixture->kv.is_cached = is_cached;
    the_fixture = fixture;
    fixture->now_ms = 1000;
    found(fixture, &options);
    if (settings.leaving || settings.recovered) {
        log_leaving(fixture);
    }
    if (settings.recovered) {
        log_recovery(fixture);
    }
    fixture->has_other = settings.leaving;
    log_state.last_index = fixture->last;
    log_state.last_term = fixture->entries[fixture->last]->term;
    fixture->replica = replica_new(&options, &env, &fixture->kv, fixture->now_ms);
    assert_non_null(fixture->replica);
    assert_int_equal(replica_start(fixture->replica, &log_state, fixture->now_ms), ERR_OK);
    replica_fixture_pass_time(fixture, 100);
    assert_int_equal(replica_is_serving(fixture->replica), !settings.leaving);
    *state = fixture;
    return 0;
}

int replica_fixture_setup_newest(void **state)
{
    int status =
        replica_fixture_begin(state, (struct replica_settings){.feature_level = FEATURE_LEVEL_MAX});

    replica_fixture_pass_time(*state, 1500); /* The leader checks the level once a second. */
    return status;
}

int replica_fixture_teardown(void **state)
{
    struct replica_fixture *fixture = *state;
    replica_free(fixture->replica);
    omap_free(fixture->rows);
    for (uint64_t i = 1; i <= fixture->last; i++) {
        raft_entry_unref(fixture->entries[i]);
    }
    for (size_t i = 0; i < sizeof fixture->conn / sizeof fixture->conn[0]; i++) {
        buffer_done(&fixture->conn[i].bytes);
    }
    free(fixture);
    return 0;
}

void replica_fixture_send_op(struct replica_fixture *fixture, struct client_conn *conn,
                             uint64_t sequence, Wire__Op *op)
{
    replica_fixture_send(fixture, conn,
                         WIRE(Request, request, .call = sequence, .sequence = sequence,
                              .body_case = WIRE__REQUEST__BODY_OP, .op = op));
    replica_fixture_turn(fixture);
    assert_int_equal(conn->answer_call, sequence);
}

struct client_conn *replica_fixture_attached(struct replica_fixture *fixture)
{
    struct client_conn *conn = &fixture->conn[0];
    replica_fixture_pass_time(fixture, 1500); /* The leader checks the level once a second. */
    replica_fixture_connect(fixture, conn);
    replica_fixture_ask_session(fixture, conn, NULL, "0123456789abcdef");
    replica_fixture_turn(fixture);
    assert_int_equal(conn->opened_err, ERR_OK);
    return conn;
}
