/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of names that ZooKeeper does not allow: how its clients see them, and that the shown name leads to the node.
 */
#include "server/zk/zk_name.h"

#include "server/tree/tree.h"
#include "tests/lib/test.h"

static struct buffer shown_as(const uint8_t *path, size_t len)
{
    struct buffer buffer = {0};
    struct jute_out out = {.buffer = &buffer};

    zk_path_put(&out, path, len);
    assert_int_equal(out.err, ERR_OK);
    assert_int_equal(get_be32(buffer.data), buffer.len - 4);
    buffer_consume(&buffer, 4);
    return buffer;
}

static void expect_shown(const char *path, const char *wanted)
{
    struct buffer shown = shown_as((const uint8_t *)path, strlen(path));
    struct buffer memory = {0};
    struct jute_bytes meant = {.data = shown.data, .len = shown.len};

    assert_int_equal(shown.len, strlen(wanted));
    assert_memory_equal(shown.data, wanted, shown.len);
    assert_int_equal(zk_name_len((const uint8_t *)path + 1, strlen(path) - 1), strlen(wanted) - 1);
    meant = zk_path_unescaped(meant, &memory);
    assert_int_equal(meant.len, strlen(path));
    assert_memory_equal(meant.data, path, meant.len);
    buffer_done(&memory);
    buffer_done(&shown);
}

TEST(an_allowed_name_is_shown_as_it_is)
{
    static const char *const paths[] = {
        "/",       "/a",      "/caf\xC3\xA9",
        "/100%",   "/50%off", "/%41",
        "/%2e%2e", "/a%2fb",  "/dubbo%3A%2F%2F10.0.0.1%3A20880%3Fq%3D%E4%BD%A0",
        "/%E9",    "/%c3%a9"};

    for (size_t i = 0; i < sizeof(paths) / sizeof(paths[0]); i++) {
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
    static const char path[] = "/a%\xE9/100%/\xC3/\xA9";
    struct buffer shown = shown_as((const uint8_t *)path, strlen(path));
    struct buffer memory = {0};
    struct jute_bytes meant = {.data = shown.data, .len = shown.len};

    assert_int_equal(buffer_append_u8(&shown, 0), ERR_OK);
    assert_string_equal((const char *)shown.data, "/a%25%e9/100%/%c3/%a9");
    meant = zk_path_unescaped(meant, &memory);
    assert_int_equal(meant.len, strlen(path));
    assert_memory_equal(meant.data, path, meant.len);
    buffer_done(&memory);
    buffer_done(&shown);
}

/* No two names of up to three of these characters are shown alike, and each is found again. */
TEST(no_two_names_look_the_same)
{
    static const uint8_t signs[] = {'%', '2', '5', 'e', '9', 0xE9, 0xC3, 0xA9, '\n'};
    uint64_t count = 9 * 9 * 9 * 9 * 9;

    for (uint64_t number = 0; number < count; number++) {
        uint8_t path[6] = "/";
        struct buffer memory = {0};
        struct buffer shown;
        struct jute_bytes meant;
        uint64_t rest = number;
        for (size_t i = 1; i < sizeof(path); i++) {
            path[i] = signs[rest % 9];
            rest /= 9;
        }
        shown = shown_as(path, sizeof(path));
        assert_true(tree_zookeeper_name_is_valid(shown.data + 1, shown.len - 1));
        assert_int_equal(zk_name_len(path + 1, sizeof(path) - 1), shown.len - 1);
        meant =
            zk_path_unescaped((struct jute_bytes){.data = shown.data, .len = shown.len}, &memory);
        assert_int_equal(meant.len, sizeof(path));
        assert_memory_equal(meant.data, path, sizeof(path));
        buffer_done(&memory);
        buffer_done(&shown);
    }
}
