/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the data directory: its lock and its identity, which is refused unless it is whole and belongs to this
 * replica.
 */
#include "server/host/identity.h"

#include <errno.h>
#include <fcntl.h>

#include "tests/lib/temp_dir.h"

#define ID          7u
#define INCARNATION 0xFEDCBA9876543210u
#define FILE_BYTES  16384u

static int lock_fd;
static struct buffer error;
static struct replica_identity opened; /* the result of open_it */
static struct replica_identity formed; /* as large as an identity can be */

static void make_formed(void)
{
    formed = (struct replica_identity){.id = ID,
                                       .incarnation = INCARNATION,
                                       .formed = true,
                                       .founded_ns = -1,
                                       .founders.count = MEMBERS_MAX};
    for (size_t i = 0; i < ENSEMBLE_ID_BYTES; i++) {
        formed.ensemble[i] = (uint8_t)(0xF0 + i);
    }
    for (size_t i = 0; i < MEMBERS_MAX; i++) {
        struct raft_member *member = &formed.founders.member[i];
        *member =
            (struct raft_member){.id = i + 1, .incarnation = UINT64_MAX - i, .voter = i % 2 == 0};
        memset(member->address, 'a' + (int)i, ADDRESS_BYTES_MAX);
    }
}

static int setup(UNUSED void **state)
{
    assert_int_equal(rmdir(temp_dir_make()), 0); /* identity_lock creates the directory. */
    assert_ok(identity_lock(temp_dir, &lock_fd, &error));
    assert_int_equal(error.len, 0);
    make_formed();
    return 0;
}

static int teardown(UNUSED void **state)
{
    (void)close(lock_fd);
    temp_dir_remove_with("log store lock identity identity.new");
    buffer_done(&error);
    return 0;
}

FIXTURE(void, setup, teardown);

static size_t read_identity(char to[static FILE_BYTES])
{
    FILE *file = fopen(temp_path("identity"), "re");

    assert_non_null(file);
    size_t len = fread(to, 1, FILE_BYTES, file);
    (void)fclose(file);
    return len;
}

static void expect_error(enum err err, enum err expected, const char *sentence)
{
    assert_int_equal(err, expected);
    assert_text(error, sentence);
    buffer_clear(&error);
}

static enum err open_it(void)
{
    return identity_open(temp_dir, ID, INCARNATION, &opened, &error);
}

static void expect_formed(void)
{
    assert_ok(open_it());
    assert_int_equal(opened.id, formed.id);
    assert_int_equal(opened.incarnation, formed.incarnation);
    assert_int_equal(opened.formed, formed.formed);
    assert_memory_equal(opened.ensemble, formed.ensemble, ENSEMBLE_ID_BYTES);
    assert_int_equal(opened.founded_ns, formed.founded_ns);
    assert_int_equal(opened.founders.count, formed.founders.count);
    for (size_t i = 0; i < opened.founders.count; i++) {
        const struct raft_member *member = &opened.founders.member[i];
        const struct raft_member *other = &formed.founders.member[i];
        assert_int_equal(member->id, other->id);
        assert_int_equal(member->incarnation, other->incarnation);
        assert_int_equal(member->voter, other->voter);
        assert_string_equal(member->address, other->address);
    }
}

/* ---- the lock ---- */

TEST_F(the_directory_is_made_for_its_owner_only)
{
    struct stat attr;

    assert_int_equal(stat(temp_dir, &attr), 0);
    assert_int_equal(attr.st_mode & 07777, 0700);
    assert_int_equal(stat(temp_path("log"), &attr), 0);
    assert_true(S_ISDIR(attr.st_mode));
    assert_int_equal(stat(temp_path("lock"), &attr), 0);
    assert_int_equal(attr.st_mode & 07777, 0600);
}

TEST_F(a_directory_is_locked_only_once)
{
    expect_error(
        identity_lock(temp_dir, &(int){0}, &error), ERR_BUSY,
        formatted("the data directory is in use by another replica (%s)", temp_path("lock")));
    assert_int_equal(close(lock_fd), 0);
    assert_ok(identity_lock(temp_dir, &lock_fd, &error));
}

TEST_F(the_lock_is_not_inherited_by_programs)
{
    assert_int_equal(fcntl(lock_fd, F_GETFD) & FD_CLOEXEC, FD_CLOEXEC);
}

TEST_F(parents_are_not_made)
{
    const char *deep = formatted("%s/no/data", temp_dir);

    expect_error(identity_lock(deep, &(int){0}, &error), err_from_errno(ENOENT),
                 formatted("cannot make %s: No such file or directory", deep));
}

TEST_F(a_file_in_place_of_the_directory_is_refused)
{
    const char *inside = temp_path("identity.new");

    test_file_write(inside, "", 0);
    expect_error(identity_lock(inside, &(int){0}, &error), err_from_errno(ENOTDIR),
                 formatted("cannot write %s/lock: Not a directory", inside));
}

/* ---- a new directory ---- */

TEST_F(an_empty_directory_gets_an_identity_that_stays)
{
    assert_ok(open_it());
    assert_int_equal(opened.id, ID);
    assert_int_equal(opened.incarnation, INCARNATION);
    assert_false(opened.formed);
    assert_ok(identity_open(temp_dir, ID, 5, &opened, &error));
    assert_int_equal(opened.incarnation, INCARNATION);
    assert_int_equal(error.len, 0);
}

TEST_F(files_without_an_identity_are_refused)
{
    static const char *const dirs[] = {"log", "store"};

    temp_mkdir("store");
    for (size_t i = 0; i < COUNT(dirs); i++) {
        const char *file = formatted("%s/%s/x", temp_dir, dirs[i]);
        test_file_write(file, "", 0);
        expect_error(
            open_it(), ERR_CORRUPT,
            formatted("%s/%s holds files, but %s has no identity file: this replica may have "
                      "forgotten a vote, so it must not start",
                      temp_dir, dirs[i], temp_dir));
        assert_false(temp_exists("identity"));
        assert_int_equal(unlink(file), 0);
    }
    assert_ok(open_it()); /* empty directories are fine */
}

TEST_F(an_unreadable_log_is_not_taken_for_empty)
{
    assert_int_equal(rmdir(temp_path("log")), 0);
    temp_write("log", "");
    expect_error(open_it(), err_from_errno(ENOTDIR),
                 formatted("cannot read %s: Not a directory", temp_path("log")));
}

/* ---- saving ---- */

TEST_F(a_formed_identity_comes_back_whole)
{
    assert_ok(identity_save(temp_dir, &formed, &error));
    expect_formed();
    assert_false(temp_exists("identity.new"));
}

TEST_F(a_kill_before_the_first_rename_leaves_an_empty_directory)
{
    temp_write("identity.new", "quorumfs-iden");
    assert_ok(open_it());
    assert_false(opened.formed);
    assert_int_equal(opened.incarnation, INCARNATION);
}

TEST_F(a_kill_before_a_later_rename_leaves_the_old_identity)
{
    char bytes[FILE_BYTES];

    assert_ok(identity_save(temp_dir, &formed, &error));
    size_t len = read_identity(bytes);
    assert_int_equal(unlink(temp_path("identity")), 0);
    assert_ok(open_it());
    for (size_t cut = 0; cut <= len; cut += len / 16) {
        test_file_write(temp_path("identity.new"), bytes, cut);
        assert_ok(open_it());
        assert_false(opened.formed);
    }
    assert_ok(identity_save(temp_dir, &formed, &error));
    expect_formed();
}

TEST_F(a_failed_save_leaves_the_old_identity)
{
    assert_ok(open_it());
    temp_mkdir("identity.new");
    expect_error(identity_save(temp_dir, &formed, &error), err_from_errno(EISDIR),
                 formatted("cannot write %s: Is a directory", temp_path("identity.new")));
    assert_ok(open_it());
    assert_false(opened.formed);
}

/* ---- damage ---- */

static void expect_damaged(const char *bytes, size_t len)
{
    test_file_write(temp_path("identity"), bytes, len);
    expect_error(
        open_it(), ERR_CORRUPT,
        formatted(
            "%s is damaged: this replica may have forgotten a vote, so it must not start; "
            "move the data directory away and start again, and the other replicas rebuild this one",
            temp_path("identity")));
}

/* Tries every truncation of the file, and flips of one bit or a whole byte at every offset. */
static void expect_all_damage_found(void)
{
    static const char flips[] = {0x01, 0x20, (char)0xFF};
    char bytes[FILE_BYTES + 1];
    size_t len = read_identity(bytes);

    for (size_t cut = 0; cut < len; cut++) {
        expect_damaged(bytes, cut);
    }
    for (size_t at = 0; at < len; at++) {
        for (size_t i = 0; i < sizeof(flips); i++) {
            bytes[at] = (char)(bytes[at] ^ flips[i]);
            expect_damaged(bytes, len);
            bytes[at] = (char)(bytes[at] ^ flips[i]);
        }
    }
    bytes[len] = '\n';
    expect_damaged(bytes, len + 1);
    bytes[len] = '\0';
    expect_damaged(bytes, len + 1);
}

TEST_F(every_damage_of_a_new_identity_is_found)
{
    assert_ok(open_it());
    expect_all_damage_found();
}

TEST_F(every_damage_of_a_formed_identity_is_found)
{
    formed.founders.count = 1; /* keeps the file short: each byte costs several file writes */
    formed.founders.member[0].address[10] = '\0';
    assert_ok(identity_save(temp_dir, &formed, &error));
    expect_all_damage_found();
}

TEST_F(the_identity_of_another_replica_is_refused)
{
    assert_ok(open_it());
    expect_error(identity_open(temp_dir, 8, 1, &opened, &error), ERR_CONFIG,
                 formatted("%s belongs to replica 7, not to 8", temp_path("identity")));
}
