/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the tree: ACLs for users, attributes of root, and capabilities of programs.
 */
#include "common/version.h"
#include "server/tree/tree_posix_acl.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"
#include "tests/lib/tree_fixture.h"

enum {
    ALICE = 1001,
    BOB = 1002,
    CAROL = 1003,
    STAFF = 50,
};

/* ---- ACLs as text: `u::rwx u:1001:r-- g::--- g:50:r-- m::r-- o::---` ---- */

struct acl {
    uint8_t bytes[POSIX_ACL_BYTES_MAX + 100];
    size_t len;
};

static void put_le(uint8_t *to, uint32_t value, size_t bytes)
{
    for (size_t i = 0; i < bytes; i++) {
        to[i] = (uint8_t)(value >> (8 * i));
    }
}

static void add_entry(struct acl *acl, uint32_t tag, uint32_t perms, uint32_t id)
{
    assert_true(acl->len + 8 <= sizeof(acl->bytes));
    put_le(acl->bytes + acl->len, tag, 2);
    put_le(acl->bytes + acl->len + 2, perms, 2);
    put_le(acl->bytes + acl->len + 4, id, 4);
    acl->len += 8;
}

static struct acl acl_of(const char *text)
{
    struct acl acl = {.bytes = {2}, .len = 4};

    while (*text != '\0') {
        char who = *text;
        char *perms = NULL;
        uint32_t id = (uint32_t)strtoul(text + 2, &perms, 10);
        bool is_named = text[2] != ':';
        uint32_t tag = who == 'u' ? 1 : who == 'g' ? 4 : who == 'm' ? 0x10 : 0x20;
        uint32_t granted = 0;
        for (size_t i = 1; i <= 3; i++) {
            granted |= perms[i] != '-' ? 8u >> i : 0;
        }
        add_entry(&acl, is_named ? tag * 2 : tag, granted, is_named ? id : UINT32_MAX);
        text = perms + 4 + strspn(perms + 4, " ");
    }
    return acl;
}

static uint32_t get_le(const uint8_t *from, size_t bytes)
{
    uint32_t value = 0;

    for (size_t i = bytes; i > 0; i--) {
        value = value << 8 | from[i - 1];
    }
    return value;
}

static void print_acl(struct buffer *out, const uint8_t *acl, size_t len)
{
    for (size_t at = 4; at < len; at += 8) {
        uint32_t tag = get_le(acl + at, 2);
        uint32_t perms = get_le(acl + at + 2, 2);
        char id[16] = "";
        if (tag == 2 || tag == 8) {
            (void)snprintf(id, sizeof(id), "%u", get_le(acl + at + 4, 4));
        }
        assert_int_equal(buffer_printf(out, "%s%c:%s:%c%c%c", at > 4 ? " " : "",
                                       tag <= 2      ? 'u'
                                       : tag <= 8    ? 'g'
                                       : tag == 0x10 ? 'm'
                                                     : 'o',
                                       id, perms & 4 ? 'r' : '-', perms & 2 ? 'w' : '-',
                                       perms & 1 ? 'x' : '-'),
                         ERR_OK);
    }
}

/* ---- operations ---- */

static int setup(void **state)
{
    assert_int_equal(fixture_setup(state), 0);
    struct tree_fixture *fixture = *state;
    assert_int_equal(fixture_raise(fixture, FEATURE_POSIX), ERR_OK);
    assert_int_equal(fixture_create(fixture, "/f", NODE_FILE, "data"), ERR_OK);
    assert_int_equal(fixture_create(fixture, "/d", NODE_DIR, ""), ERR_OK);
    return 0;
}

FIXTURE(struct tree_fixture, setup, fixture_teardown);

static enum err set_bytes(struct tree_fixture *fixture, const char *path, const char *name,
                          const void *value, size_t len)
{
    return fixture_xattr(fixture, path,
                         XATTR_OP(.name = wire_bytes(name, strlen(name)),
                                  .value = wire_bytes(value, len), .beyond_user = true));
}

static enum err set(struct tree_fixture *fixture, const char *path, const char *name,
                    const char *value)
{
    return set_bytes(fixture, path, name, value, strlen(value));
}

static enum err set_acl(struct tree_fixture *fixture, const char *path, const char *name,
                        const char *text)
{
    const struct acl acl = acl_of(text);

    return set_bytes(fixture, path, name, acl.bytes, acl.len);
}

static enum err unset(struct tree_fixture *fixture, const char *path, const char *name)
{
    return fixture_xattr(
        fixture, path,
        XATTR_OP(.name = wire_bytes(name, strlen(name)), .remove = true, .beyond_user = true));
}

static void change_mode(struct tree_fixture *fixture, const char *path, uint32_t mode)
{
    Wire__SetattrOp *op = SETATTR_OP(.set_mode = true, .mode = mode);
    assert_int_equal(fixture_setattr(fixture, path, op), ERR_OK);
}

static void list_one(void *arg, const uint8_t *name, size_t name_len, const uint8_t *value,
                     size_t value_len)
{
    struct buffer *list = arg;

    assert_int_equal(buffer_printf(list, "%.*s=", (int)name_len, (const char *)name), ERR_OK);
    if (name_len > 16 && memcmp(name, "system.posix_acl", 16) == 0) {
        print_acl(list, value, value_len);
    } else {
        assert_int_equal(buffer_append(list, value, value_len), ERR_OK);
    }
    assert_int_equal(buffer_append(list, ";", 1), ERR_OK);
}

/* Checks the mode and attributes of a node, as the current identity sees them. */
static void expect(struct tree_fixture *fixture, const char *path, uint32_t mode, const char *text)
{
    struct tree_address at = {.path = (const uint8_t *)path, .path_len = strlen(path)};
    struct tree_identity reader = fixture_reader(fixture);
    struct node_attr attr;
    struct buffer list = {0};
    struct buffer holder = {0};

    assert_int_equal(tree_xattrs(fixture->tree, &at, &reader, list_one, &list, &attr, &holder),
                     ERR_OK);
    assert_int_equal(buffer_append_u8(&list, 0), ERR_OK);
    assert_string_equal((const char *)list.data, text);
    assert_int_equal(attr.mode, mode);
    buffer_done(&holder);
    buffer_done(&list);
}

#define ACCESS_ACL  POSIX_ACL_ACCESS
#define DEFAULT_ACL POSIX_ACL_DEFAULT

/* ---- tests ---- */

TEST_F(only_whole_acls_in_their_order_are_valid)
{
    static const char *const valid[] = {
        "u::rwx g::r-x o::r-x",
        "u::rwx g::r-x m::r-x o::r-x",
        "u::rwx u:1:r-- u:2:--- g::r-x g:1:rwx g:2:r-- m::r-x o::---",
    };
    static const char *const invalid[] = {
        "",
        "u::rwx",
        "u::rwx g::r-x",
        "u::rwx o::r-x",
        "g::r-x u::rwx o::r-x",
        "u::rwx u::rwx g::r-x o::r-x",
        "u::rwx u:1:r-- g::r-x o::r-x",
        "u::rwx g::r-x g:1:r-- o::r-x",
        "u::rwx g::r-x u:1:r-- m::r-x o::r-x",
        "u::rwx g::r-x m::r-x m::r-x o::r-x",
        "u::rwx g::r-x o::r-x o::r-x",
    };
    struct acl acl = acl_of(valid[0]);

    for (size_t i = 0; i < sizeof(valid) / sizeof(valid[0]); i++) {
        struct acl one = acl_of(valid[i]);
        assert_true(posix_acl_is_valid(one.bytes, one.len));
        for (size_t len = 0; len < one.len; len++) {
            assert_false(posix_acl_is_valid(one.bytes, len));
        }
    }
    for (size_t i = 0; i < sizeof(invalid) / sizeof(invalid[0]); i++) {
        struct acl one = acl_of(invalid[i]);
        assert_false(posix_acl_is_valid(one.bytes, one.len));
    }
    acl.bytes[0] = 3; /* another version */
    assert_false(posix_acl_is_valid(acl.bytes, acl.len));
    acl = acl_of(valid[0]);
    acl.bytes[6] = 8; /* an unknown permission */
    assert_false(posix_acl_is_valid(acl.bytes, acl.len));
    acl = acl_of(valid[0]);
    acl.bytes[12] = 0x44; /* an unknown tag */
    assert_false(posix_acl_is_valid(acl.bytes, acl.len));
    acl = acl_of("u::rwx");
    for (uint32_t i = 0; i < POSIX_ACL_BYTES_MAX / 8; i++) {
        add_entry(&acl, 2, 4, i);
    }
    add_entry(&acl, 4, 0, 0);
    add_entry(&acl, 0x10, 0, 0);
    add_entry(&acl, 0x20, 0, 0);
    assert_false(posix_acl_is_valid(acl.bytes, acl.len)); /* longer than the kernel reads */
}

TEST_F(an_acl_and_the_mode_of_its_node_follow_each_other)
{
    change_mode(fixture, "/f", 0640);
    assert_int_equal(set_acl(fixture, "/f", ACCESS_ACL, "u::rw- u:1001:rwx g::r-- m::rwx o::---"),
                     ERR_OK);
    expect(fixture, "/f", 0670, ACCESS_ACL "=u::rw- u:1001:rwx g::r-- m::rwx o::---;");
    change_mode(fixture, "/f", 0745);
    expect(fixture, "/f", 0745, ACCESS_ACL "=u::rwx u:1001:rwx g::r-- m::r-- o::r-x;");
    fixture_reopen(fixture);
    expect(fixture, "/f", 0745, ACCESS_ACL "=u::rwx u:1001:rwx g::r-- m::r-- o::r-x;");
    /* An ACL that says no more than a mode is stored as the mode. */
    assert_int_equal(set_acl(fixture, "/f", ACCESS_ACL, "u::rw- g::r-- o::r--"), ERR_OK);
    expect(fixture, "/f", 0644, "");
    /* as on ext4, removing a missing ACL succeeds */
    assert_int_equal(unset(fixture, "/f", ACCESS_ACL), ERR_OK);
    expect(fixture, "/f", 0644, "");
    assert_int_equal(set_acl(fixture, "/f", ACCESS_ACL, "u::rw- g::r-- m::rw- o::r--"), ERR_OK);
    assert_int_equal(unset(fixture, "/f", ACCESS_ACL), ERR_OK);
    expect(fixture, "/f", 0664, "");
}

TEST_F(acls_are_refused_where_they_mean_nothing)
{
    const char *acl = "u::rwx u:1:r-- g::r-x m::r-x o::r-x";

    assert_int_equal(fixture_create(fixture, "/link", NODE_SYMLINK, "f"), ERR_OK);
    assert_int_equal(fixture_create(fixture, "/pipe", NODE_FIFO, ""), ERR_OK);
    assert_int_equal(set_acl(fixture, "/link", ACCESS_ACL, acl), ERR_UNSUPPORTED);
    assert_int_equal(set_acl(fixture, "/pipe", ACCESS_ACL, acl), ERR_OK);
    assert_int_equal(set_acl(fixture, "/f", DEFAULT_ACL, acl), ERR_ACCESS);
    assert_int_equal(unset(fixture, "/f", DEFAULT_ACL), ERR_OK);
    assert_int_equal(set_acl(fixture, "/f", ACCESS_ACL, "u::rwx"), ERR_ACL_INVALID);
    assert_int_equal(set_acl(fixture, "/f", "system.other", acl), ERR_INVALID);
    fixture_become(fixture, ALICE, ALICE);
    assert_int_equal(set_acl(fixture, "/f", ACCESS_ACL, acl), ERR_PERM);
}

TEST_F(setting_an_acl_takes_setgid_from_those_outside_the_group)
{
    const struct acl acl = acl_of("u::rwx u:1:r-- g::r-x m::r-x o::r-x");

    Wire__XattrOp *op = XATTR_OP(.name = wire_bytes(ACCESS_ACL, strlen(ACCESS_ACL)),
                                 .value = wire_bytes(acl.bytes, acl.len), .beyond_user = true);
    change_mode(fixture, "/f", 06755);
    assert_int_equal(fixture_xattr(fixture, "/f", op), ERR_OK);
    assert_int_equal(fixture_attr(fixture, "/f").mode, 06755);
    op->kill_sgid = true;
    assert_int_equal(fixture_xattr(fixture, "/f", op), ERR_OK);
    assert_int_equal(fixture_attr(fixture, "/f").mode, 04755);
}

/* Checks the user's read and write permission on /f against `text`, such as "r-". */
static void expect_rights(struct tree_fixture *fixture, uint32_t uid, uint32_t group,
                          const char *text)
{
    struct tree_address at = {.path = (const uint8_t *)"/f", .path_len = 2};
    Wire__WriteOp write = WIRE__WRITE_OP__INIT;
    struct buffer data = {0};
    struct node_attr attr;

    fixture_become(fixture, uid, uid);
    fixture->identity.groups = &group;
    fixture->identity.n_groups = 1;
    struct tree_identity who = fixture_reader(fixture);
    assert_int_equal(tree_read(fixture->tree, &at, &who, 0, 1, &attr, &data),
                     text[0] == 'r' ? ERR_OK : ERR_ACCESS);
    assert_int_equal(fixture_write_with(fixture, "/f", &write),
                     text[1] == 'w' ? ERR_OK : ERR_ACCESS);
    fixture->identity.n_groups = 0;
    fixture_become_trusted(fixture);
    buffer_done(&data);
}

TEST_F(untrusted_users_get_the_permissions_of_the_acl)
{
    assert_int_equal(set_acl(fixture, "/f", ACCESS_ACL,
                             "u::rw- u:1001:rw- u:1002:--- g::--- g:50:r-- g:51:-w- m::rw- o::rw-"),
                     ERR_OK);
    expect_rights(fixture, ALICE, 0, "rw");
    expect_rights(fixture, BOB, STAFF, "--"); /* a user's entry takes precedence over its groups */
    expect_rights(fixture, CAROL, STAFF, "r-"); /* groups take precedence over others */
    expect_rights(fixture, CAROL, 51, "-w");
    expect_rights(fixture, CAROL, 99, "rw");
    change_mode(fixture, "/f", 0646); /* chmod sets the mask */
    expect_rights(fixture, ALICE, 0, "r-");
    expect_rights(fixture, CAROL, 51, "--");
    change_mode(fixture, "/f", 0606);
    expect_rights(fixture, ALICE, 0, "--");
    expect_rights(fixture, CAROL, STAFF, "--");
    expect_rights(fixture, CAROL, 99, "rw");
}

static enum err create(struct tree_fixture *fixture, const char *path, enum node_kind kind,
                       uint32_t mode, uint32_t umask)
{
    Wire__CreateOp *op =
        CREATE_OP(.kind = (Wire__Kind)kind, .mode = mode & ~umask, .umasked = mode & umask,
                  .data = wire_bytes("f", kind == NODE_SYMLINK ? 1 : 0));
    return fixture_create_with(fixture, path, op);
}

TEST_F(a_new_node_inherits_the_default_acl_whatever_the_umask)
{
    const char *acl = "u::rwx u:1001:rwx g::r-x m::rwx o::r--";

    assert_int_equal(create(fixture, "/d/before", NODE_FILE, 0666, 022), ERR_OK);
    expect(fixture, "/d/before", 0644, "");
    assert_int_equal(set_acl(fixture, "/d", DEFAULT_ACL, acl), ERR_OK);
    assert_int_equal(create(fixture, "/d/f", NODE_FILE, 0666, 022), ERR_OK);
    expect(fixture, "/d/f", 0664, ACCESS_ACL "=u::rw- u:1001:rwx g::r-x m::rw- o::r--;");
    assert_int_equal(create(fixture, "/d/d", NODE_DIR, 01777, 077), ERR_OK);
    expect(fixture, "/d/d", 01774,
           ACCESS_ACL "=u::rwx u:1001:rwx g::r-x m::rwx o::r--;" DEFAULT_ACL
                      "=u::rwx u:1001:rwx g::r-x m::rwx o::r--;");
    assert_int_equal(create(fixture, "/d/link", NODE_SYMLINK, 0777, 0), ERR_OK);
    expect(fixture, "/d/link", 0777, "");
    assert_int_equal(create(fixture, "/d/d/f", NODE_FIFO, 0600, 022), ERR_OK);
    expect(fixture, "/d/d/f", 0600, ACCESS_ACL "=u::rw- u:1001:rwx g::r-x m::--- o::---;");
    /* Without named users and groups the mode is enough. */
    assert_int_equal(set_acl(fixture, "/d", DEFAULT_ACL, "u::rwx g::rwx o::---"), ERR_OK);
    assert_int_equal(create(fixture, "/d/g", NODE_FILE, 0666, 022), ERR_OK);
    expect(fixture, "/d/g", 0660, "");
    assert_int_equal(unset(fixture, "/d", DEFAULT_ACL), ERR_OK);
    assert_int_equal(create(fixture, "/d/h", NODE_FILE, 0666, 022), ERR_OK);
    expect(fixture, "/d/h", 0644, "");
}

TEST_F(a_umask_gives_back_no_more_than_permissions)
{
    assert_int_equal(set_acl(fixture, "/d", DEFAULT_ACL, "u::rwx g::rwx o::rwx"), ERR_OK);
    assert_int_equal(create(fixture, "/d/f", NODE_FILE, 02755, 02000), ERR_MALFORMED);
    assert_int_equal(create(fixture, "/d/f", NODE_FILE, 04755, 04022), ERR_MALFORMED);
}

/* A ZooKeeper client creates the node and sets an ACL that opens it to everybody. */
TEST_F(an_acl_for_zookeeper_clients_opens_nothing_that_users_have_closed)
{
    static const uint8_t anyone[] = "\0\0\0\0\5world\0\6anyone";
    static const uint8_t closed[] = "\0\0\0\x1e\5world\0\6anyone"; /* all permissions except read */

    change_mode(fixture, "/d", 0777);
    assert_int_equal(set_acl(fixture, "/d", DEFAULT_ACL, "u::rwx u:1001:r-x g::--- m::r-x o::---"),
                     ERR_OK);
    fixture->identity = (Wire__Identity)WIRE__IDENTITY__INIT;
    fixture->identity.zookeeper = wire_bytes(anyone, sizeof(anyone) - 1);
    assert_int_equal(create(fixture, "/d/z", NODE_PLAIN, 0644, 0), ERR_OK);
    assert_int_equal(fixture_attr(fixture, "/d/z").mode, 0640);
    Wire__SetattrOp *op =
        SETATTR_OP(.set_acl = true, .acl = wire_bytes(closed, sizeof(closed) - 1));
    assert_int_equal(fixture_setattr(fixture, "/d/z", op), ERR_OK);
    assert_int_equal(fixture_attr(fixture, "/d/z").mode, 0600);
    op->acl = wire_bytes(NULL, 0);
    assert_int_equal(fixture_setattr(fixture, "/d/z", op), ERR_OK);
    assert_int_equal(fixture_attr(fixture, "/d/z").mode, 0600);
    fixture->identity = (Wire__Identity)WIRE__IDENTITY__INIT;
    fixture_become_trusted(fixture);
    /* A user who may read such a directory may enter it. */
    change_mode(fixture, "/d/z", 0640);
    expect(fixture, "/d/z", 0640,
           ACCESS_ACL "=u::rwx u:1001:r-x g::--- m::r-x o::---;" DEFAULT_ACL
                      "=u::rwx u:1001:r-x g::--- m::r-x o::---;");
}

TEST_F(attributes_of_root_are_set_by_root_alone_on_nodes_of_all_kinds)
{
    assert_int_equal(fixture_create(fixture, "/link", NODE_SYMLINK, "f"), ERR_OK);
    assert_int_equal(set(fixture, "/link", "security.selinux", "label"), ERR_OK);
    assert_int_equal(set(fixture, "/link", "trusted.a", "1"), ERR_OK);
    assert_int_equal(set(fixture, "/link", "trusted.", "1"), ERR_INVALID);
    expect(fixture, "/link", 0644, "security.selinux=label;trusted.a=1;");
    fixture_become(fixture, ALICE, ALICE);
    expect(fixture, "/link", 0644, "security.selinux=label;");
    assert_int_equal(set(fixture, "/f", "security.selinux", "x"), ERR_PERM);
    assert_int_equal(set(fixture, "/f", "trusted.a", "x"), ERR_PERM);
    assert_int_equal(unset(fixture, "/link", "trusted.a"), ERR_PERM);
}

TEST_F(a_user_who_may_not_read_a_node_still_sees_its_acl)
{
    assert_int_equal(set(fixture, "/d", "user.a", "1"), ERR_OK);
    assert_int_equal(set_acl(fixture, "/d", ACCESS_ACL, "u::rwx u:1001:--x g::--- m::--x o::---"),
                     ERR_OK);
    fixture_become(fixture, ALICE, ALICE);
    expect(fixture, "/d", 0710, ACCESS_ACL "=u::rwx u:1001:--x g::--- m::--x o::---;");
}

TEST_F(a_change_of_content_or_owner_clears_the_capabilities_of_a_program)
{
    Wire__SetattrOp *own = SETATTR_OP(.set_uid = true, .uid = ALICE);
    Wire__SetattrOp *touch = SETATTR_OP(.set_mtime = true);
    Wire__WriteOp *cut = WRITE_OP(.truncate = true);
    assert_int_equal(set(fixture, "/f", "user.a", "1"), ERR_OK);
    for (int i = 0; i < 3; i++) {
        assert_int_equal(set(fixture, "/f", "security.capability", "all"), ERR_OK);
        change_mode(fixture, "/f", 0711);
        assert_int_equal(fixture_setattr(fixture, "/f", touch), ERR_OK);
        expect(fixture, "/f", 0711, "security.capability=all;user.a=1;");
        assert_int_equal(i == 0   ? fixture_write(fixture, "/f", "other")
                         : i == 1 ? fixture_write_with(fixture, "/f", cut)
                                  : fixture_setattr(fixture, "/f", own),
                         ERR_OK);
        expect(fixture, "/f", 0711, "user.a=1;");
    }
    assert_int_equal(unset(fixture, "/f", "user.a"), ERR_OK);
    assert_int_equal(set(fixture, "/f", "security.capability", "all"), ERR_OK);
    assert_int_equal(fixture_write(fixture, "/f", "again"), ERR_OK);
    expect(fixture, "/f", 0711, "");
    fixture_recount(fixture);
}

TEST_WITH(these_features_need_their_level, fixture_setup, fixture_teardown)
{
    assert_int_equal(fixture_raise(fixture, FEATURE_POSIX - 1), ERR_OK);
    assert_int_equal(fixture_create(fixture, "/f", NODE_FILE, ""), ERR_OK);
    assert_int_equal(set(fixture, "/f", "trusted.a", "1"), ERR_MALFORMED);
    assert_int_equal(create(fixture, "/g", NODE_FILE, 0666, 022), ERR_MALFORMED);
    Wire__XattrOp *op = XATTR_OP(.name = wire_bytes("trusted.a", 9));
    assert_int_equal(fixture_xattr(fixture, "/f", op), ERR_INVALID);
}
