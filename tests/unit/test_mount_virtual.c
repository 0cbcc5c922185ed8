/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/virtual and of lifetimes in common/word: the attributes user.znode.* for lifetimes, fences and
 * quotas.
 */
#include "fs/mount/nodes/virtual.h"

#include "common/word.h"
#include "tests/lib/test.h"

static Wire__Attr attr_of(Wire__Kind kind, Wire__Lifetime lifetime, uint64_t owner)
{
    Wire__Attr attr = WIRE__ATTR__INIT;
    attr.ino = 5;
    attr.kind = kind;
    attr.czxid = 77;
    attr.lifetime = lifetime;
    attr.owner = owner;
    return attr;
}

/* Checks the attribute's value; `wanted` NULL means that the attribute is absent. */
static void assert_value(const char *name, const Wire__Attr *attr, const Wire__Answer *asked,
                         const char *wanted)
{
    struct buffer out = {0};
    enum err err = virtual_write(name, attr, asked, &out);
    assert_int_equal(err, wanted != NULL ? ERR_OK : ERR_XATTR_NONE);
    if (wanted != NULL) {
        assert_int_equal(out.len, strlen(wanted));
        assert_memory_equal(out.data, wanted, out.len);
    }
    buffer_done(&out);
}

TEST(every_policy_converts_to_a_word_and_back)
{
    static const char *const words[] = {"persistent", "session", "fd",
                                        "process",    "parent",  "group"};
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        Wire__Lifetime lifetime = (Wire__Lifetime)-1;
        assert_int_equal(word_to_lifetime(words[i], strlen(words[i]), &lifetime), ERR_OK);
        assert_int_equal(lifetime, i);
        assert_string_equal(word_of_lifetime(lifetime), words[i]);
    }
    assert_string_equal(word_of_lifetime((Wire__Lifetime)1000), "session");
}

TEST(an_unknown_word_is_refused)
{
    static const char *const words[] = {"", "fds", "f", "Parent", "parent ", "parent\n", "ttl 5"};
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        Wire__Lifetime lifetime = WIRE__LIFETIME__LIFETIME_GROUP;
        assert_int_equal(word_to_lifetime(words[i], strlen(words[i]), &lifetime), ERR_INVALID);
        assert_int_equal(lifetime, WIRE__LIFETIME__LIFETIME_GROUP);
    }
}

TEST(a_lifetime_shows_the_policy_or_why_the_node_ends_by_itself)
{
    Wire__Attr dir = attr_of(WIRE__KIND__KIND_DIR, WIRE__LIFETIME__LIFETIME_PARENT, 0);
    assert_value(VIRTUAL_LIFETIME, &dir, NULL, "parent");
    Wire__Attr lock = attr_of(WIRE__KIND__KIND_DIR, WIRE__LIFETIME__LIFETIME_PERSISTENT, 9);
    assert_value(VIRTUAL_LIFETIME, &lock, NULL, "persistent");
    Wire__Attr file = attr_of(WIRE__KIND__KIND_FILE, WIRE__LIFETIME__LIFETIME_FD, 9);
    assert_value(VIRTUAL_LIFETIME, &file, NULL, "fd");
    Wire__Attr plain = attr_of(WIRE__KIND__KIND_PLAIN, WIRE__LIFETIME__LIFETIME_PERSISTENT, 9);
    assert_value(VIRTUAL_LIFETIME, &plain, NULL, "session");
    dir.container = true;
    assert_value(VIRTUAL_LIFETIME, &dir, NULL, "container");
    plain.ttl_ms = 1500;
    assert_value(VIRTUAL_LIFETIME, &plain, NULL, "ttl 1500");
}

TEST(a_fence_is_the_grant_of_the_lock_or_the_creation_of_the_node)
{
    Wire__Answer asked = WIRE__ANSWER__INIT;
    Wire__Attr dir = attr_of(WIRE__KIND__KIND_DIR, WIRE__LIFETIME__LIFETIME_PERSISTENT, 0);
    Wire__Attr file = attr_of(WIRE__KIND__KIND_FILE, WIRE__LIFETIME__LIFETIME_PERSISTENT, 0);
    assert_value("user.znode.fence", &dir, &asked, "77");
    assert_value("user.znode.fence", &file, &asked, NULL);
    file.owner = 9;
    assert_value("user.znode.fence", &file, &asked, "77");
    asked.fence = 99;
    assert_value("user.znode.fence", &file, &asked, "99");
}

TEST(only_the_directory_of_a_quota_shows_it_as_limits)
{
    Wire__Attr dir = attr_of(WIRE__KIND__KIND_DIR, WIRE__LIFETIME__LIFETIME_PERSISTENT, 0);
    Wire__Answer asked = WIRE__ANSWER__INIT;
    Wire__Quota quota = WIRE__QUOTA__INIT;
    assert_value("user.znode.quota", &dir, &asked, NULL);
    assert_value(VIRTUAL_QUOTA_NODES, &dir, &asked, NULL);
    asked.quota = &quota;
    quota.ino = 5;
    quota.nodes_max = 10;
    quota.nodes = 3;
    quota.bytes = 4096;
    assert_value("user.znode.quota", &dir, &asked, "nodes 3 10\nbytes 4096 -\n");
    assert_value(VIRTUAL_QUOTA_NODES, &dir, &asked, "10");
    assert_value(VIRTUAL_QUOTA_BYTES, &dir, &asked, NULL);
    quota.ino = 4; /* the quota belongs to an ancestor directory */
    assert_value("user.znode.quota", &dir, &asked, "nodes 3 10\nbytes 4096 -\n");
    assert_value(VIRTUAL_QUOTA_NODES, &dir, &asked, NULL);
}

TEST(names_are_known_or_unknown_and_the_summary_has_a_line_for_each)
{
    assert_true(virtual_is_name("user.znode"));
    assert_true(virtual_is_name("user.znode.x"));
    assert_false(virtual_is_name("user.znodes"));
    assert_true(virtual_is_known("user.znode"));
    assert_true(virtual_is_known("user.znode.lifetime"));
    assert_false(virtual_is_known("user.znode.x"));
    assert_false(virtual_is_known("user.znode."));
    assert_false(virtual_needs_replica("user.znode.lifetime"));
    assert_true(virtual_needs_replica("user.znode"));
    assert_true(virtual_needs_replica("user.znode.quota"));
    Wire__Attr dir = attr_of(WIRE__KIND__KIND_DIR, WIRE__LIFETIME__LIFETIME_FD, 0);
    Wire__Answer asked = WIRE__ANSWER__INIT;
    assert_value(VIRTUAL, &dir, &asked,
                 "kind dir\nversion 0\ncversion 0\naversion 0\nczxid 77\nmzxid 0\npzxid 0\n"
                 "children 0\nowner 0\nlifetime fd\nfence 77\nacl world:anyone:cdrwa\n");
}
