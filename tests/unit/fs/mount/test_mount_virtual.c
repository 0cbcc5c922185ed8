/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/nodes/virtual and of lifetimes in common/word: the attributes user.znode.* for lifetimes, fences and
 * quotas.
 */
#include "fs/mount/nodes/virtual.h"

#include "common/node/word.h"
#include "tests/lib/test.h"

#define NODE(kind_, lifetime_, ...)                                           \
    WIRE(Attr, attr, .ino = 5, .czxid = 77, .kind = WIRE__KIND__KIND_##kind_, \
         .lifetime = WIRE__LIFETIME__LIFETIME_##lifetime_, __VA_ARGS__)
#define ANSWER(...) WIRE(Answer, answer, __VA_ARGS__)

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
    static const char *const words[] = {"persistent", "session", "fd", "process",
                                        "parent",     "group",   "job"};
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
    assert_value(VIRTUAL_LIFETIME, NODE(DIR, PARENT, ), NULL, "parent");
    assert_value(VIRTUAL_LIFETIME, NODE(DIR, PERSISTENT, .owner = 9), NULL, "persistent");
    assert_value(VIRTUAL_LIFETIME, NODE(FILE, FD, .owner = 9), NULL, "fd");
    assert_value(VIRTUAL_LIFETIME, NODE(PLAIN, PERSISTENT, .owner = 9), NULL, "session");
    assert_value(VIRTUAL_LIFETIME, NODE(DIR, PARENT, .container = true), NULL, "container");
    assert_value(VIRTUAL_LIFETIME, NODE(PLAIN, PERSISTENT, .owner = 9, .ttl_ms = 1500), NULL,
                 "ttl 1500");
}

TEST(a_fence_is_the_grant_of_the_lock_or_the_creation_of_the_node)
{
    assert_value("user.znode.fence", NODE(DIR, PERSISTENT, ), ANSWER(), "77");
    assert_value("user.znode.fence", NODE(FILE, PERSISTENT, ), ANSWER(), NULL);
    assert_value("user.znode.fence", NODE(FILE, PERSISTENT, .owner = 9), ANSWER(), "77");
    assert_value("user.znode.fence", NODE(FILE, PERSISTENT, .owner = 9), ANSWER(.fence = 99), "99");
}

TEST(only_the_directory_of_a_quota_shows_it_as_limits)
{
    const Wire__Attr *dir = NODE(DIR, PERSISTENT, );
    Wire__Answer *asked = ANSWER();
    assert_value("user.znode.quota", dir, asked, NULL);
    assert_value(VIRTUAL_QUOTA_NODES, dir, asked, NULL);
    asked->quota = WIRE(Quota, quota, .ino = 5, .nodes_max = 10, .nodes = 3, .bytes = 4096);
    assert_value("user.znode.quota", dir, asked, "nodes 3 10\nbytes 4096 -\n");
    assert_value(VIRTUAL_QUOTA_NODES, dir, asked, "10");
    assert_value(VIRTUAL_QUOTA_BYTES, dir, asked, NULL);
    asked->quota->ino = 4; /* The quota belongs to an ancestor directory. */
    assert_value("user.znode.quota", dir, asked, "nodes 3 10\nbytes 4096 -\n");
    assert_value(VIRTUAL_QUOTA_NODES, dir, asked, NULL);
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
    assert_value(VIRTUAL, NODE(DIR, FD, ), ANSWER(),
                 "kind dir\nversion 0\ncversion 0\naversion 0\nczxid 77\nmzxid 0\npzxid 0\n"
                 "children 0\nowner 0\nlifetime fd\nfence 77\nacl world:anyone:cdrwa\n"
                 "acl.stored world:anyone:cdrwa\n");
}
