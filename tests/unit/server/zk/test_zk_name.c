/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of names that ZooKeeper does not allow: how its clients see them, and that the shown name leads to the node.
 */
#include "server/zk/zk_name.h"

#include "server/tree/tree.h"
#include "tests/lib/asserts.h"

/* Returns the path as clients see it, valid until the next call. That form must lead back to the path. */
static const char *shown(const char *path)
{
    static char text[256];
    struct buffer packet = {0};
    struct buffer memory = {0};

    zk_path_put(&(struct jute_out){.buffer = &packet}, (const uint8_t *)path, strlen(path));
    struct jute_in in = jute_in(packet.data, packet.len);
    struct jute_bytes bytes = jute_bytes(&in);
    assert_true(!in.bad && in.left == 0);
    (void)snprintf(text, sizeof text, "%.*s", (int)bytes.len, (const char *)bytes.data);
    assert_text(zk_path_unescaped(bytes, &memory), path);
    buffer_done(&memory);
    buffer_done(&packet);
    return text;
}

/* Checks a path of one name. */
static void expect_shown(const char *path, const char *wanted)
{
    assert_string_equal(shown(path), wanted);
    assert_int_equal(zk_name_len((const uint8_t *)path + 1, strlen(path) - 1), strlen(wanted) - 1);
}

TEST(an_allowed_name_is_shown_as_it_is)
{
    static const char *const paths[] = {
        "/",       "/a",      "/caf\xC3\xA9",
        "/100%",   "/50%off", "/%41",
        "/%2e%2e", "/a%2fb",  "/dubbo%3A%2F%2F10.0.0.1%3A20880%3Fq%3D%E4%BD%A0",
        "/%E9",    "/%c3%a9"};

    for (size_t i = 0; i < COUNT(paths); i++) {
        expect_shown(paths[i], paths[i]);
    }
}

TEST(a_forbidden_name_is_shown_with_its_bytes_escaped)
{
    expect_shown("/caf\xE9", "/caf%e9");
    expect_shown("/\xFF\xFE", "/%ff%fe");
    expect_shown("/a\nb\x7F", "/a%0ab%7f");
    expect_shown("/caf\xC3\xA9 \xE9 100%", "/caf\xC3\xA9 %e9 100%25");
    expect_shown("/\xF0\x9F\x98\x80", "/%f0%9f%98%80");
    expect_shown("/\xC3", "/%c3"); /* half a character */
}

TEST(a_name_that_looks_like_an_escaped_one_is_escaped_too)
{
    expect_shown("/caf%e9", "/caf%25e9");
    expect_shown("/caf%25e9", "/caf%2525e9");
    expect_shown("/%0a", "/%250a");
}

TEST(each_name_of_a_path_counts_by_itself)
{
    assert_string_equal(shown("/a%\xE9/100%/\xC3/\xA9"), "/a%25%e9/100%/%c3/%a9");
}

/* Tries all names of five of these characters. Each shown name is valid and leads back to its own name. */
TEST(no_two_names_look_the_same)
{
    static const char signs[] = "%25e9\xE9\xC3\xA9\n";

    for (unsigned number = 0; number < 9 * 9 * 9 * 9 * 9; number++) {
        char path[7] = "/";
        for (unsigned i = 1, rest = number; i <= 5; i++, rest /= 9) {
            path[i] = signs[rest % 9];
        }
        const char *name = shown(path) + 1;
        assert_true(tree_zookeeper_name_is_valid((const uint8_t *)name, strlen(name)));
        assert_int_equal(zk_name_len((const uint8_t *)path + 1, 5), strlen(name));
    }
}
