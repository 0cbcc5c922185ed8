/* SPDX-License-Identifier: Apache-2.0
 *
 * The tree stores and enforces POSIX ACLs, and keeps the extended attributes that only root may set.
 */
#include "common/node/posix_acl.h"
#include "tests/lib/tree_steps.h"

#define ACCESS_ACL  POSIX_ACL_ACCESS
#define DEFAULT_ACL POSIX_ACL_DEFAULT

enum {
    ALICE = 1001,
    BOB = 1002,
    CAROL = 1003,
    STAFF = 50
};

static void prepare(void)
{
    make_file("/f", "data");
    make_dir("/d");
}

TREE_FIXTURE(prepare);

/* ---- ACLs as text: `u::rwx u:1001:r-- g::--- g:50:r-- m::r-- o::---` ---- */

/* Converts the text to the kernel's format. The bytes are valid until the next call. */
static ProtobufCBinaryData acl_of(const char *text)
{
    static uint8_t bytes[2 * POSIX_ACL_BYTES_MAX];
    size_t len = 4;

    put_be32(bytes,
             __builtin_bswap32(2)); /* The format is little-endian and begins with its version. */
    while (*text != '\0') {
        char *perms = NULL;
        uint32_t id = (uint32_t)strtoul(text + 2, &perms, 10);
        bool is_named = text[2] != ':';
        uint32_t tag = *text == 'u' ? 1 : *text == 'g' ? 4 : *text == 'm' ? 0x10 : 0x20;
        uint32_t granted =
            (perms[1] == 'r' ? 4u : 0) | (perms[2] == 'w' ? 2u : 0) | (perms[3] == 'x');

        assert_true(len + 8 <= sizeof(bytes));
        put_be32(bytes + len, __builtin_bswap32((is_named ? tag * 2 : tag) | granted << 16));
        put_be32(bytes + len + 4, __builtin_bswap32(is_named ? id : UINT32_MAX));
        len += 8;
        text = perms + 4 + strspn(perms + 4, " ");
    }
    return wire_bytes(bytes, len);
}

static void print_acl(struct buffer *out, const uint8_t *acl, size_t len)
{
    static const char *const perms[] = {"---", "--x", "-w-", "-wx", "r--", "r-x", "rw-", "rwx"};

    for (size_t at = 4; at < len; at += 8) {
        uint32_t head = __builtin_bswap32(get_be32(acl + at));
        uint32_t id = __builtin_bswap32(get_be32(acl + at + 4));
        uint32_t tag = head & 0xffff;
        const char *class = tag <= 2 ? "u" : tag <= 8 ? "g" : tag == 0x10 ? "m" : "o";
        buffer_printf(out, "%s%s:%s:%s", at > 4 ? " " : "", class,
                      tag == 2 || tag == 8 ? formatted("%u", id) : "", perms[head >> 16 & 7]);
    }
}

/* ---- steps ---- */

#define set_any(path, key, ...) \
    xattr_with(path, .name = wire_text(key), .beyond_user = true, __VA_ARGS__)
#define set(path, key, text)     set_any(path, key, .value = wire_text(text))
#define set_acl(path, key, text) set_any(path, key, .value = acl_of(text))
#define unset(path, key)         set_any(path, key, .remove = true)

static enum err create_masked(const char *path, enum node_kind kind, uint32_t mode, uint32_t umask)
{
    return create_with(path, kind, .mode = mode & ~umask, .umasked = mode & umask,
                       .data = wire_text(kind == NODE_SYMLINK ? "f" : ""));
}

static void print_xattr(void *list, const uint8_t *name, size_t name_len, const uint8_t *value,
                        size_t value_len)
{
    buffer_printf(list, "%.*s=", (int)name_len, name);
    if (name_len > 16 && memcmp(name, "system.posix_acl", 16) == 0) {
        print_acl(list, value, value_len);
    } else {
        buffer_append(list, value, value_len);
    }
    buffer_append(list, ";", 1);
}

/* Checks the mode and the extended attributes of a node, as the current identity sees them. */
static void expect(const char *path, uint32_t mode, const char *text)
{
    struct buffer list = {0};

    assert_ok(tree_xattrs(TREE, ADDRESS(BY_PATH(path)), current_reader(), print_xattr, &list,
                          &last_read.attr, &last_read.data));
    assert_text(list, text);
    assert_int_equal(last_read.attr.mode, mode);
    buffer_done(&list);
}

/* ---- tests ---- */

static bool is_valid(ProtobufCBinaryData acl)
{
    return posix_acl_is_valid(acl.data, acl.len);
}

static bool is_valid_with_byte(size_t offset, uint8_t byte)
{
    ProtobufCBinaryData acl = acl_of("u::rwx g::r-x o::r-x");

    acl.data[offset] = byte;
    return is_valid(acl);
}

TEST_F(only_complete_and_ordered_acls_are_valid)
{
    static const char *const valid[] = {
        "u::rwx g::r-x o::r-x", "u::rwx g::r-x m::r-x o::r-x",
        "u::rwx u:1:r-- u:2:--- g::r-x g:1:rwx g:2:r-- m::r-x o::---"};
    struct buffer large = {0};

    for (size_t i = 0; i < COUNT(valid); i++) {
        ProtobufCBinaryData acl = acl_of(valid[i]);
        assert_true(is_valid(acl));
        for (size_t len = 0; len < acl.len; len++) {
            assert_false(posix_acl_is_valid(acl.data, len));
        }
    }
    assert_false(is_valid(acl_of("")));
    assert_false(is_valid(acl_of("u::rwx")));
    assert_false(is_valid(acl_of("u::rwx g::r-x")));
    assert_false(is_valid(acl_of("u::rwx o::r-x")));
    assert_false(is_valid(acl_of("g::r-x u::rwx o::r-x")));
    assert_false(is_valid(acl_of("u::rwx u::rwx g::r-x o::r-x")));
    assert_false(is_valid(acl_of("u::rwx u:1:r-- g::r-x o::r-x")));
    assert_false(is_valid(acl_of("u::rwx g::r-x g:1:r-- o::r-x")));
    assert_false(is_valid(acl_of("u::rwx g::r-x u:1:r-- m::r-x o::r-x")));
    assert_false(is_valid(acl_of("u::rwx g::r-x m::r-x m::r-x o::r-x")));
    assert_false(is_valid(acl_of("u::rwx g::r-x o::r-x o::r-x")));
    assert_false(is_valid_with_byte(0, 3));     /* another version */
    assert_false(is_valid_with_byte(6, 8));     /* an unknown permission */
    assert_false(is_valid_with_byte(12, 0x44)); /* an unknown tag */

    /* This ACL is longer than the kernel reads. */
    buffer_printf(&large, "u::rwx ");
    for (size_t i = 0; i < POSIX_ACL_BYTES_MAX / 8; i++) {
        buffer_printf(&large, "u:%zu:r-- ", i);
    }
    buffer_printf(&large, "g::--- m::--- o::---");
    assert_false(is_valid(acl_of((const char *)large.data)));
    buffer_done(&large);
}

TEST_F(an_acl_and_the_mode_of_its_node_follow_each_other)
{
    change_mode("/f", 0640);
    assert_ok(set_acl("/f", ACCESS_ACL, "u::rw- u:1001:rwx g::r-- m::rwx o::---"));
    expect("/f", 0670, ACCESS_ACL "=u::rw- u:1001:rwx g::r-- m::rwx o::---;");
    change_mode("/f", 0745);
    expect("/f", 0745, ACCESS_ACL "=u::rwx u:1001:rwx g::r-- m::r-- o::r-x;");
    reopen();
    expect("/f", 0745, ACCESS_ACL "=u::rwx u:1001:rwx g::r-- m::r-- o::r-x;");

    /* An ACL that says no more than a mode is stored as the mode. */
    assert_ok(set_acl("/f", ACCESS_ACL, "u::rw- g::r-- o::r--"));
    expect("/f", 0644, "");
    assert_ok(unset("/f", ACCESS_ACL)); /* Removing a missing ACL succeeds, as on ext4. */
    expect("/f", 0644, "");
    assert_ok(set_acl("/f", ACCESS_ACL, "u::rw- g::r-- m::rw- o::r--"));
    assert_ok(unset("/f", ACCESS_ACL));
    expect("/f", 0664, "");
}

TEST_F(acls_are_refused_where_they_mean_nothing)
{
    const char *acl = "u::rwx u:1:r-- g::r-x m::r-x o::r-x";

    make_node("/link", NODE_SYMLINK, "f");
    make_node("/pipe", NODE_FIFO, "");
    assert_err(set_acl("/link", ACCESS_ACL, acl), ERR_UNSUPPORTED);
    assert_ok(set_acl("/pipe", ACCESS_ACL, acl));
    assert_err(set_acl("/f", DEFAULT_ACL, acl), ERR_ACCESS);
    assert_ok(unset("/f", DEFAULT_ACL));
    assert_err(set_acl("/f", ACCESS_ACL, "u::rwx"), ERR_ACL_INVALID);
    assert_err(set_acl("/f", "system.other", acl), ERR_INVALID);
    become_user(ALICE);
    assert_err(set_acl("/f", ACCESS_ACL, acl), ERR_PERM);
}

/* The kernel asks for this if the caller is not in the file's group. */
TEST_F(setting_an_acl_clears_the_setgid_bit_when_asked)
{
    const ProtobufCBinaryData acl = acl_of("u::rwx u:1:r-- g::r-x m::r-x o::r-x");

    change_mode("/f", 06755);
    assert_ok(set_any("/f", ACCESS_ACL, .value = acl));
    expect_attr("/f", .mode == 06755);
    assert_ok(set_any("/f", ACCESS_ACL, .value = acl, .kill_sgid = true));
    expect_attr("/f", .mode == 04755);
}

/* Checks the user's read and write permission on /f against `text`, such as "r-". */
static void expect_permissions(uint32_t uid, uint32_t group, const char *text)
{
    become_user(uid);
    tested->identity.groups = &group;
    tested->identity.n_groups = 1;
    assert_err(read_node("/f"), text[0] == 'r' ? ERR_OK : ERR_ACCESS);
    assert_err(write_with("/f", ), text[1] == 'w' ? ERR_OK : ERR_ACCESS);
    tested->identity.n_groups = 0;
    become_trusted();
}

TEST_AT_LEVEL(untrusted_users_get_the_permissions_of_the_acl, FEATURE_POSIX)
{
    assert_ok(set_acl("/f", ACCESS_ACL,
                      "u::rw- u:1001:rw- u:1002:--- g::--- g:50:r-- g:51:-w- m::rw- o::rw-"));
    expect_permissions(ALICE, 0, "rw");
    expect_permissions(BOB, STAFF, "--");   /* A user's entry takes precedence over its groups. */
    expect_permissions(CAROL, STAFF, "r-"); /* Groups take precedence over others. */
    expect_permissions(CAROL, 51, "-w");
    expect_permissions(CAROL, 99, "rw");

    change_mode("/f", 0646); /* The group bits set the mask. */
    expect_permissions(ALICE, 0, "r-");
    expect_permissions(CAROL, 51, "--");
    change_mode("/f", 0606);
    expect_permissions(ALICE, 0, "--");
    expect_permissions(CAROL, STAFF, "--");
    expect_permissions(CAROL, 99, "rw");
}

#define INHERITED "u::rwx u:1001:rwx g::r-x m::rwx o::r--"

TEST_F(a_new_node_inherits_the_default_acl_whatever_the_umask)
{
    assert_ok(create_masked("/d/before", NODE_FILE, 0666, 022));
    expect("/d/before", 0644, "");

    assert_ok(set_acl("/d", DEFAULT_ACL, INHERITED));
    assert_ok(create_masked("/d/f", NODE_FILE, 0666, 022));
    expect("/d/f", 0664, ACCESS_ACL "=u::rw- u:1001:rwx g::r-x m::rw- o::r--;");
    assert_ok(create_masked("/d/d", NODE_DIR, 01777, 077));
    expect("/d/d", 01774, ACCESS_ACL "=" INHERITED ";" DEFAULT_ACL "=" INHERITED ";");
    assert_ok(create_masked("/d/link", NODE_SYMLINK, 0777, 0));
    expect("/d/link", 0777, "");
    assert_ok(create_masked("/d/d/f", NODE_FIFO, 0600, 022));
    expect("/d/d/f", 0600, ACCESS_ACL "=u::rw- u:1001:rwx g::r-x m::--- o::---;");

    /* Without named users and groups the mode is enough. */
    assert_ok(set_acl("/d", DEFAULT_ACL, "u::rwx g::rwx o::---"));
    assert_ok(create_masked("/d/g", NODE_FILE, 0666, 022));
    expect("/d/g", 0660, "");
    assert_ok(unset("/d", DEFAULT_ACL));
    assert_ok(create_masked("/d/h", NODE_FILE, 0666, 022));
    expect("/d/h", 0644, "");
}

TEST_F(a_umask_with_set_id_bits_is_malformed)
{
    assert_ok(set_acl("/d", DEFAULT_ACL, "u::rwx g::rwx o::rwx"));
    assert_err(create_masked("/d/f", NODE_FILE, 02755, 02000), ERR_MALFORMED);
    assert_err(create_masked("/d/f", NODE_FILE, 04755, 04022), ERR_MALFORMED);
}

#define ONLY_ALICE "u::rwx u:1001:r-x g::--- m::r-x o::---"

TEST_AT_LEVEL(an_acl_for_zookeeper_clients_opens_nothing_that_users_have_closed, FEATURE_POSIX)
{
    change_mode("/d", 0777);
    assert_ok(set_acl("/d", DEFAULT_ACL, ONLY_ALICE));
    become_client();
    make_plain("/d/z", "");
    expect_attr("/d/z", .mode == 0640);
    assert_ok(set_zk_acl("/d/z", BYTES("\0\0\0\x1e" ANYONE))); /* all permissions except read */
    expect_attr("/d/z", .mode == 0600);
    assert_ok(set_zk_acl("/d/z", NO_ACL));
    expect_attr("/d/z", .mode == 0600);

    /* /d/z is a plain node, on which read permission implies search permission. So its ACL shows r-x although the mode
     * is 0640. */
    become_trusted();
    change_mode("/d/z", 0640);
    expect("/d/z", 0640, ACCESS_ACL "=" ONLY_ALICE ";" DEFAULT_ACL "=" ONLY_ALICE ";");
}

TEST_F(only_root_sets_security_and_trusted_attributes_on_any_kind_of_node)
{
    make_node("/link", NODE_SYMLINK, "f");
    assert_ok(set("/link", "security.selinux", "label"));
    assert_ok(set("/link", "trusted.a", "1"));
    assert_err(set("/link", "trusted.", "1"), ERR_INVALID);
    expect("/link", 0644, "security.selinux=label;trusted.a=1;");

    become_user(ALICE);
    expect("/link", 0644, "security.selinux=label;");
    assert_err(set("/f", "security.selinux", "x"), ERR_PERM);
    assert_err(set("/f", "trusted.a", "x"), ERR_PERM);
    assert_err(unset("/link", "trusted.a"), ERR_PERM);
}

TEST_F(a_user_who_may_not_read_a_node_still_sees_its_acl)
{
    assert_ok(set("/d", "user.a", "1"));
    assert_ok(set_acl("/d", ACCESS_ACL, "u::rwx u:1001:--x g::--- m::--x o::---"));
    become_user(ALICE);
    expect("/d", 0710, ACCESS_ACL "=u::rwx u:1001:--x g::--- m::--x o::---;");
}

TEST_F(a_change_of_content_or_owner_clears_the_capabilities_of_a_program)
{
    const Wire__Request *changes[] = {
        REQUEST_WRITE(AT("/f"), .truncate = true, .append = wire_text("other")),
        REQUEST_WRITE(AT("/f"), .truncate = true),
        REQUEST_SETATTR(AT("/f"), .set_uid = true, .uid = ALICE),
    };

    assert_ok(set("/f", "user.a", "1"));
    for (size_t i = 0; i < COUNT(changes); i++) {
        assert_ok(set("/f", "security.capability", "all"));
        change_mode("/f", 0711);
        assert_ok(set_attr("/f", .set_mtime = true));
        expect("/f", 0711, "security.capability=all;user.a=1;");
        assert_ok(apply(changes[i]));
        expect("/f", 0711, "user.a=1;");
    }

    assert_ok(unset("/f", "user.a"));
    assert_ok(set("/f", "security.capability", "all"));
    assert_ok(write_text("/f", "again"));
    expect("/f", 0711, "");
}

TEST_AT_LEVEL(attributes_of_root_and_a_umask_need_their_level, FEATURE_POSIX)
{
    start_tree(FEATURE_POSIX - 1);
    make_file("/f", "");
    assert_err(set("/f", "trusted.a", "1"), ERR_MALFORMED);
    assert_err(create_masked("/g", NODE_FILE, 0666, 022), ERR_MALFORMED);
    assert_err(set_xattr("/f", "trusted.a", ""), ERR_INVALID);
}
