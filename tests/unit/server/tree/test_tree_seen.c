/* SPDX-License-Identifier: Apache-2.0
 *
 * A change is applied only while the names and permissions that its sender has seen are still those of the tree.
 */
#include "tests/lib/tree_steps.h"

#define SEEN(...)    WIRE(Seen, seen, __VA_ARGS__)
#define IN_DIR(name) AT_NAME(attr_of("/dir").ino, name, strlen(name))
#define PERMISSIONS_OF(attr)                                                             \
    SEEN(.at = AT_INO((attr).ino), .has_permissions = true, .aversion = (attr).aversion, \
         .lifetime = (Wire__Lifetime)(attr).lifetime, .has_xattrs = (attr).has_xattrs)

static void prepare(void)
{
    make_with("/dir", NODE_DIR, .mode = 0755);
    make_with("/dir/f", NODE_FILE, .mode = 0644, .uid = 1000);
    make_with("/out", NODE_DIR, .mode = 0777);
}

TREE_FIXTURE(prepare);

static enum err create_as(uint64_t sequence, Wire__Seen **seen, size_t count)
{
    Wire__Op *op =
        REQUEST_CREATE(AT("/out/n"), .kind = WIRE__KIND__KIND_DIR, .sequential = true)->op;

    return fixture_apply_command(tested, WIRE(Command, command, .session = tested->session,
                                              .epoch = tested->epoch, .sequence = sequence,
                                              .identity = &tested->identity, .op = op, .seen = seen,
                                              .n_seen = count));
}

/* Creates a new node in /out, under this condition. */
static enum err create_if(Wire__Seen *seen)
{
    return create_as(++tested->sequence, &seen, 1);
}

TEST_F(a_name_must_still_lead_to_its_node)
{
    Wire__Seen *seen = SEEN(.at = IN_DIR("f"), .has_node = true, .ino = attr_of("/dir/f").ino);

    assert_ok(write_text("/dir/f", "text"));
    assert_ok(create_if(seen));
    assert_ok(rename_node("/dir/f", "/dir/g"));
    assert_err(create_if(seen), ERR_SUPERSEDED);
    make_file("/dir/f", "");
    assert_err(create_if(seen), ERR_SUPERSEDED);
    expect_result(.change_count == 0);
    expect_attr("/out", .children == 1);
}

TEST_F(a_missing_name_must_still_be_missing)
{
    Wire__Seen *seen = SEEN(.at = IN_DIR("g"), .is_missing = true);

    assert_ok(create_if(seen));
    make_file("/dir/g", "");
    assert_err(create_if(seen), ERR_SUPERSEDED);
}

TEST_F(an_owner_counts_only_while_the_name_exists)
{
    Wire__Seen *seen = SEEN(.at = IN_DIR("f"), .has_owner = true, .uid = 1000);

    assert_ok(create_if(seen));
    assert_ok(remove_file("/dir/f"));
    assert_ok(create_if(seen));
    make_with("/dir/f", NODE_FILE, .uid = 0);
    assert_err(create_if(seen), ERR_SUPERSEDED);
}

/* Checks that the permissions of /dir count as changed by this step, and not by a new child. */
#define expect_new_permissions(step)                                   \
    do {                                                               \
        const struct node_attr before = attr_of("/dir");               \
        make_with("/dir/n", NODE_DIR, .sequential = true);             \
        assert_ok(create_if(PERMISSIONS_OF(before)));                  \
        assert_ok(step);                                               \
        assert_err(create_if(PERMISSIONS_OF(before)), ERR_SUPERSEDED); \
    } while (0)

TEST_F(every_change_of_permissions_fails_the_condition)
{
    /* user::rwx user:7:r-x group::r-x mask::r-x other::--- */
    const ProtobufCBinaryData acl = BYTES("\2\0\0\0\1\0\7\0\xff\xff\xff\xff\2\0\5\0\7\0\0\0"
                                          "\4\0\5\0\xff\xff\xff\xff\x10\0\5\0\xff\xff\xff\xff"
                                          "\x20\0\0\0\xff\xff\xff\xff");
    const ProtobufCBinaryData name = wire_text("system.posix_acl_access");

    expect_new_permissions(set_attr("/dir", .set_mode = true, .mode = 0700));
    expect_new_permissions(set_attr("/dir", .set_uid = true, .uid = 7));
    expect_new_permissions(set_xattr("/dir", "user.a", "b"));
    expect_new_permissions(xattr_with("/dir", .name = name, .value = acl, .beyond_user = true));
    expect_new_permissions(xattr_with("/dir", .name = name, .remove = true, .beyond_user = true));
    expect_new_permissions(set_lifetime("/dir", LIFE_JOB));
}

TEST_AT_LEVEL(a_condition_reveals_nothing_below_a_closed_directory, FEATURE_PATH_CHECKS)
{
    Wire__Seen *seen = SEEN(.at = IN_DIR("g"), .is_missing = true);

    become_user(1000);
    assert_ok(create_if(seen));
    become_trusted();
    change_mode("/dir", 0700);
    become_user(1000);
    assert_err(create_if(seen), ERR_SUPERSEDED);
}

TEST_F(a_resent_change_keeps_its_first_answer)
{
    Wire__Seen *seen = SEEN(.at = IN_DIR("g"), .is_missing = true);

    assert_ok(create_if(seen));
    uint64_t sequence = tested->sequence;
    make_file("/dir/g", "");
    assert_ok(create_as(sequence, &seen, 1));
    expect_attr("/out", .children == 1);
}

TEST_F(malformed_conditions_are_refused)
{
    Wire__Seen *many[SEEN_MAX + 1];
    Wire__Seen *seen = SEEN(.at = AT_INO(0));

    for (size_t i = 0; i < COUNT(many); i++) {
        many[i] = seen;
    }
    assert_ok(create_as(++tested->sequence, many, SEEN_MAX));
    assert_err(create_as(++tested->sequence, many, SEEN_MAX + 1), ERR_MALFORMED);
    assert_err(create_if(SEEN(.is_missing = true)), ERR_MALFORMED);
    assert_err(create_if(SEEN(.at = AT("/dir"))), ERR_MALFORMED);
    assert_err(create_if(SEEN(.at = WIRE(Address, address, .zxid = 1))), ERR_MALFORMED);
}

TEST_AT_LEVEL(an_older_ensemble_keeps_its_rules, FEATURE_PATH_CHECKS)
{
    start_tree(FEATURE_CALLERS);
    prepare();
    assert_err(create_if(SEEN(.at = AT_INO(0))), ERR_MALFORMED);
    assert_err(set_lifetime("/dir", LIFE_JOB), ERR_MALFORMED);

    uint64_t ino = attr_of("/dir/f").ino;
    assert_ok(remove_file("/dir/f"));
    become_user(1000);
    assert_err(lock_with(LOCK_RANGE, LOCK_WRITE, .ino = ino), ERR_STALE);
}
