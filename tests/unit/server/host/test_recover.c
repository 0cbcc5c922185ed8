/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the identity and log that quorumd --recover-alone leaves, also when it cannot write.
 * tests/cluster/recover.bats runs such a replica.
 */
#include "server/host/recover.h"

#include <fcntl.h>
#include <glob.h>

#include "server/host/identity.h"
#include "server/log/log.h"
#include "tests/lib/temp_dir.h"

#define INCARNATION 77u
#define FOUNDED_NS  1000
#define LATE_NS     INT64_MAX /* later than any clock says */

/* Offsets in the segment. Its header and each group of the fixture have one sector. */
#define IN_HEADER   20
#define IN_GROUP(n) ((n)*512 + 60)

static struct config config;
static int lock_fd;
static struct log *open_log;
static struct log_state log_state;     /* as of the last open_dir */
static struct replica_identity before; /* the identity as setup made it */
static struct buffer text;
static struct buffer error;
static enum recover_result result;
static struct take_over take_over;

static struct raft_members three(void)
{
    return (struct raft_members){
        .last_id = 9,
        .count = 3,
        .member = {{.id = 1, .incarnation = INCARNATION, .voter = true, .address = "a:1"},
                   {.id = 2, .incarnation = 2, .voter = true, .address = "b:1"},
                   {.id = 3, .incarnation = 3, .voter = true, .address = "c:1"}},
    };
}

/* ---- the data directory ---- */

static void open_dir(void)
{
    struct log_options options = {
        .dir = formatted("%s/log", config.data), .io = &log_io_system, .segment_bytes = 1u << 20};

    buffer_clear(&error);
    assert_ok(identity_lock(config.data, &lock_fd, &error));
    assert_ok(log_open(&options, &open_log, &log_state, &error));
}

static void close_dir(void)
{
    log_close(open_log);
    (void)close(lock_fd);
}

static void append(uint64_t term, int64_t time_ns, uint8_t type, const struct raft_members *members)
{
    struct buffer bytes = {0};

    if (members != NULL) {
        raft_members_encode(members, &bytes);
    }
    struct raft_entry *entry = raft_entry_new(type, bytes.data, bytes.len);
    assert_non_null(entry);
    entry->index = log_last_index(open_log) + 1;
    entry->term = term;
    entry->time_ns = time_ns;
    assert_ok(log_append(open_log, &entry, 1));
    raft_entry_unref(entry);
    buffer_done(&bytes);
}

/* Makes replica 1 of three. Its log has entry 1 and two more that it has not applied. */
static int setup(UNUSED void **state)
{
    struct raft_members members = three();

    config_default(&config);
    take_over = (struct take_over){.is_wanted = false};
    (void)temp_dir_make();
    (void)snprintf(config.data, sizeof(config.data), "%s/data", temp_dir);
    before = (struct replica_identity){.id = 1,
                                       .incarnation = INCARNATION,
                                       .formed = true,
                                       .founders = members,
                                       .founded_ns = FOUNDED_NS};
    open_dir();
    assert_ok(identity_save(config.data, &before, &error));
    assert_ok(log_save_term(open_log, 4, 2));
    append(1, FOUNDED_NS, RAFT_ENTRY_MEMBERS, &members);
    append(2, FOUNDED_NS, RAFT_ENTRY_NOOP, NULL);
    append(3, LATE_NS, RAFT_ENTRY_NOOP, NULL);
    close_dir();
    return 0;
}

static int teardown(UNUSED void **state)
{
    temp_dir_remove_with("data");
    buffer_done(&text);
    buffer_done(&error);
    return 0;
}

FIXTURE(void, setup, teardown);

static enum err recover(bool yes)
{
    result = yes ? RECOVER_NEEDED : RECOVER_DONE; /* The call must overwrite this. */
    buffer_clear(&text);
    buffer_clear(&error);
    return recover_alone(&config, yes, &take_over, &result, &text, &error);
}

static struct replica_identity identity_now(void)
{
    struct replica_identity identity = {.id = 0};

    assert_ok(identity_open(config.data, 1, 1, &identity, &error));
    return identity;
}

static bool is_in_ensemble(const struct replica_identity *of)
{
    struct replica_identity now = identity_now();

    return memcmp(now.ensemble, of->ensemble, ENSEMBLE_ID_BYTES) == 0;
}

static struct log_state log_now(void)
{
    open_dir();
    close_dir();
    return log_state;
}

/* ---- tests ---- */

TEST_F(the_survivor_is_the_only_member_of_a_new_ensemble)
{
    struct raft_entry *entry = NULL;
    struct raft_members members;
    size_t count = 0;

    assert_ok(recover(/* yes */ true));
    assert_int_equal(result, RECOVER_DONE);
    assert_false(is_in_ensemble(&before));
    assert_int_equal(identity_now().incarnation, INCARNATION);
    assert_int_equal(identity_now().founders.count, 3); /* log entry 1 is as it was */
    open_dir();
    /* higher than the terms of the vote record (4) and the log (3) */
    assert_int_equal(log_state.term, 5);
    assert_int_equal(log_state.vote, 1);
    assert_true(log_state.last_index > UINT32_MAX);
    assert_int_equal(log_state.last_term, 5);
    assert_ok(log_read(open_log, log_state.last_index, 1u << 20, 1, &entry, &count));
    assert_int_equal(entry->type, RAFT_ENTRY_MEMBERS);
    assert_true(entry->time_ns == LATE_NS); /* time never goes back in a log */
    assert_ok(raft_members_decode(entry->data, entry->len, &members));
    assert_int_equal(members.count, 1);
    assert_int_equal(members.last_id, 9); /* no member id is reused */
    assert_int_equal(members.member[0].id, 1);
    assert_int_equal(members.member[0].incarnation, INCARNATION);
    assert_true(members.member[0].voter);
    assert_string_equal(members.member[0].address, "a:1");
    raft_entry_unref(entry);
    close_dir();
}

TEST_F(nothing_is_written_unless_asked_for)
{
    assert_ok(recover(/* yes */ false));
    assert_int_equal(result, RECOVER_NEEDED);
    assert_contains(text.data, "member 3");
    assert_true(is_in_ensemble(&before));
    assert_int_equal(log_now().term, 4);
    assert_int_equal(log_now().vote, 2);
    assert_int_equal(log_now().last_index, 3);
}

TEST_F(a_second_recovery_finds_nothing_to_do)
{
    assert_ok(recover(/* yes */ true));
    struct replica_identity first = identity_now();
    uint64_t last_index = log_now().last_index;
    assert_ok(recover(/* yes */ true));
    assert_int_equal(result, RECOVER_NOT_NEEDED);
    assert_true(is_in_ensemble(&first));
    assert_int_equal(log_now().last_index, last_index);
}

/* Recovery uses the newest member list in the log, even if its entry never reached a majority. */
TEST_F(members_of_the_unapplied_log_are_the_ones_that_are_dropped)
{
    struct raft_members members = three();

    members.member[2] = (struct raft_member){.id = 12, .voter = true, .incarnation = 12};
    members.last_id = 12;
    open_dir();
    append(4, LATE_NS, RAFT_ENTRY_MEMBERS, &members);
    close_dir();
    assert_ok(recover(/* yes */ false));
    assert_contains(text.data, "member 12");
    assert_null(strstr((const char *)text.data, "member 3"));
    assert_contains(text.data, "as of entry 4\n");
}

/* Recovery writes the new identity before the log, so a failure leaves the log unchanged. In the opposite order, a
 * failure could leave the new members under the old ensemble id, which would fork the history. */
TEST_F(a_failure_leaves_a_log_that_names_the_others)
{
    const char *path = formatted("%s/identity.new", config.data);

    assert_int_equal(mkdir(path, 0700), 0); /* the identity cannot be written */
    assert_int_not_equal(recover(/* yes */ true), ERR_OK);
    assert_true(error.len > 0);
    assert_true(is_in_ensemble(&before));
    assert_int_equal(log_now().last_index, 3);
    assert_int_equal(log_now().term, 4);
    assert_int_equal(rmdir(path), 0);
    assert_ok(recover(/* yes */ true));
    assert_int_equal(result, RECOVER_DONE);
}

TEST_F(a_log_that_does_not_reach_the_tree_is_refused)
{
    open_dir();
    assert_ok(log_reset(open_log, 50, 4));
    close_dir();
    assert_int_equal(recover(/* yes */ true), ERR_CORRUPT);
    assert_contains(error.data, "do not match");
    assert_true(is_in_ensemble(&before));
}

/* Inverts a byte of the only segment, so a second call repairs it. */
static void flip(off_t offset)
{
    glob_t found;
    uint8_t byte = 0;

    assert_int_equal(glob(formatted("%s/log/*.log", config.data), 0, NULL, &found), 0);
    int fd = open(found.gl_pathv[0], O_RDWR | O_CLOEXEC);
    assert_int_equal(pread(fd, &byte, 1, offset), 1);
    byte ^= 0xffu;
    assert_int_equal(pwrite(fd, &byte, 1, offset), 1);
    (void)close(fd);
    globfree(&found);
}

static void expect_refusal_without_change(off_t damaged_offset)
{
    flip(damaged_offset);
    assert_int_not_equal(recover(/* yes */ true), ERR_OK);
    assert_true(is_in_ensemble(&before));
    flip(damaged_offset);
    assert_int_equal(log_now().last_index, 3);
}

TEST_F(a_damaged_log_stays_if_the_recovery_is_refused)
{
    expect_refusal_without_change(IN_GROUP(1)); /* no entry would be left */
    assert_int_equal(truncate(formatted("%s/store/CURRENT", config.data), 1), 0);
    expect_refusal_without_change(IN_HEADER);
    expect_refusal_without_change(IN_GROUP(2));
}

TEST_F(a_damaged_log_is_cut_for_a_new_ensemble)
{
    flip(IN_GROUP(2));
    assert_ok(recover(/* yes */ true));
    assert_int_equal(result, RECOVER_DONE);
    assert_false(is_in_ensemble(&before));
    assert_int_equal(log_now().last_index, log_now().first_index); /* only the new members */
    assert_int_equal(log_now().last_term, 5);
}
