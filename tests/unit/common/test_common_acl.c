/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of common/acl: ACLs as bytes and as text.
 */
#include "common/node/acl.h"
#include "tests/lib/asserts.h"

#define DIGEST "digest:jan:lK75jTNcA+U9vtVEw5vB51mj/w4=:cdrwa"

static struct buffer list; /* the result of the last `parse` */

static enum err parse(const char *text)
{
    return acl_parse(text, strlen(text), &list);
}

static bool is_open(const char *text)
{
    assert_ok(parse(text));
    return acl_is_open(list.data, list.len);
}

TEST(an_acl_is_printed_as_it_was_written)
{
    static const char *const texts[] = {"world:anyone:cdrwa",
                                        "world:anyone:", ("world:anyone:r," DIGEST),
                                        "ip:10.1.0.0/16:cr,ip:fe80::1:w,ip:::1/64:a"};

    for (size_t i = 0; i < COUNT(texts); i++) {
        struct buffer printed = {0};
        assert_row_equal(texts[i], parse(texts[i]), ERR_OK);
        assert_true(acl_is_valid(list.data, list.len));
        acl_print(list.data, list.len, &printed);
        assert_bytes(printed.data, printed.len, texts[i]);
        buffer_done(&printed);
    }
}

TEST(bad_text_is_refused)
{
    static const char *const bad[] = {"",
                                      "world",
                                      "world:anyone",
                                      "world:somebody:r",
                                      "world:anyone:x",
                                      "world:anyone:r,",
                                      ",world:anyone:r",
                                      "digest:jan:r",
                                      "digest:a:b:c:r",
                                      "ip:10.1.0.0/33:r",
                                      "ip:10.1:r",
                                      "auth::r",
                                      "super::r",
                                      "world:anyone:r world:anyone:w"};

    for (size_t i = 0; i < COUNT(bad); i++) {
        assert_row_equal(bad[i], parse(bad[i]), ERR_ACL_INVALID);
    }
}

TEST(too_many_lines_are_refused)
{
    struct buffer text = {0};

    for (size_t lines = 1; lines <= ACL_LINES_MAX + 1; lines++) {
        buffer_printf(&text, "%sworld:anyone:r", lines == 1 ? "" : ",");
        assert_int_equal(parse((char *)text.data),
                         lines <= ACL_LINES_MAX ? ERR_OK : ERR_ACL_INVALID);
    }
    buffer_done(&text);
}

TEST(only_an_empty_acl_or_all_permissions_for_anyone_is_open)
{
    assert_true(acl_is_open(NULL, 0));
    assert_true(is_open("world:anyone:cdrwa"));
    assert_false(is_open("world:anyone:cdrw"));
    assert_false(is_open("world:anyone:cdrwa," DIGEST));
}

TEST(a_truncated_list_is_not_read_beyond_its_end)
{
    size_t valid = 0;

    assert_ok(parse("world:anyone:r," DIGEST ",ip:10.1.0.0/16:cr"));
    for (size_t len = 0; len <= list.len; len++) {
        valid += acl_is_valid(exact_copy(list.data, len), len);
        (void)acl_is_open(exact_copy(list.data, len), len);
    }
    assert_int_equal(valid, 4); /* before the first line, and after each of the three */
}

static bool is_in(const char *address, const char *network)
{
    struct acl_line client = {.id = (const uint8_t *)address, .id_len = (uint16_t)strlen(address)};
    struct acl_line line = {.id = (const uint8_t *)network, .id_len = (uint16_t)strlen(network)};

    return acl_is_in_network(&client, &line);
}

TEST(an_address_is_in_a_network_if_their_prefixes_match)
{
    assert_true(is_in("10.1.2.3", "10.1.2.3"));
    assert_true(is_in("10.1.2.3", "10.1.0.0/16"));
    assert_true(is_in("10.1.2.3", "10.1.2.0/23"));
    assert_true(is_in("10.1.2.3", "0.0.0.0/0"));
    assert_false(is_in("10.1.2.3", "10.1.0.0/23"));
    assert_false(is_in("10.1.2.3", "::/0"));
    assert_true(is_in("fe80::1", "fe80::/10"));
}
