/* SPDX-License-Identifier: Apache-2.0
 *
 * ACLs: bytes and text.
 */
#include "common/acl.h"
#include "common/limits.h"
#include "tests/lib/test.h"

#define DIGEST "digest:jan:lK75jTNcA+U9vtVEw5vB51mj/w4=:cdrwa"

static enum err parse(const char *text, struct buffer *out)
{
    return acl_parse(text, strlen(text), out);
}

static void assert_comes_back(const char *text)
{
    struct buffer list = {0};
    struct buffer shown = {0};

    assert_int_equal(parse(text, &list), ERR_OK);
    assert_true(acl_is_valid(list.data, list.len));
    assert_int_equal(acl_print(list.data, list.len, &shown), ERR_OK);
    assert_int_equal(shown.len, strlen(text));
    assert_memory_equal(shown.data, text, shown.len);
    buffer_done(&list);
    buffer_done(&shown);
}

TEST(text_comes_back_as_it_was_set)
{
    assert_comes_back("world:anyone:cdrwa");
    assert_comes_back("world:anyone:");
    assert_comes_back("world:anyone:r," DIGEST);
    assert_comes_back("ip:10.1.0.0/16:cr,ip:fe80::1:w,ip:::1/64:a");
}

TEST(bad_text_is_refused)
{
    static const char *const bad[] = {
        "",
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
        "world:anyone:r world:anyone:w",
    };
    struct buffer list = {0};

    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        assert_int_equal(parse(bad[i], &list), ERR_ACL_INVALID);
    }
    buffer_done(&list);
}

TEST(too_many_lines_are_refused)
{
    struct buffer text = {0};
    struct buffer list = {0};

    for (size_t i = 0; i < ACL_LINES_MAX; i++) {
        assert_int_equal(buffer_printf(&text, "%sworld:anyone:r", i == 0 ? "" : ","), ERR_OK);
    }
    assert_int_equal(acl_parse((const char *)text.data, text.len, &list), ERR_OK);
    assert_int_equal(buffer_printf(&text, ",world:anyone:r"), ERR_OK);
    assert_int_equal(acl_parse((const char *)text.data, text.len, &list), ERR_ACL_INVALID);
    buffer_done(&text);
    buffer_done(&list);
}

TEST(only_an_empty_acl_or_all_rights_for_anyone_is_open)
{
    struct buffer list = {0};

    assert_true(acl_is_open(NULL, 0));
    assert_int_equal(parse("world:anyone:cdrwa", &list), ERR_OK);
    assert_true(acl_is_open(list.data, list.len));
    assert_int_equal(parse("world:anyone:cdrw", &list), ERR_OK);
    assert_false(acl_is_open(list.data, list.len));
    assert_int_equal(parse("world:anyone:cdrwa," DIGEST, &list), ERR_OK);
    assert_false(acl_is_open(list.data, list.len));
    buffer_done(&list);
}

/* Tries every prefix of a list, in a block of exactly that length so that sanitizers see overreads. */
TEST(a_truncated_list_is_not_read_beyond_its_end)
{
    struct buffer list = {0};

    assert_int_equal(parse("world:anyone:r," DIGEST ",ip:10.1.0.0/16:cr", &list), ERR_OK);
    size_t valid = 0;
    for (size_t len = 0; len <= list.len; len++) {
        uint8_t *cut = malloc(len + (len == 0));
        assert_non_null(cut);
        memcpy(cut, list.data, len);
        valid += acl_is_valid(cut, len);
        (void)acl_is_open(cut, len);
        free(cut);
    }
    assert_int_equal(valid, 4); /* before the first line, and after each of the three */
    buffer_done(&list);
}

static bool is_in(const char *address, const char *network)
{
    struct acl_line who = {.id = (const uint8_t *)address, .id_len = (uint16_t)strlen(address)};
    struct acl_line line = {.id = (const uint8_t *)network, .id_len = (uint16_t)strlen(network)};

    return acl_is_in_network(&who, &line);
}

TEST(networks_have_their_addresses)
{
    assert_true(is_in("10.1.2.3", "10.1.2.3"));
    assert_true(is_in("10.1.2.3", "10.1.0.0/16"));
    assert_true(is_in("10.1.2.3", "10.1.2.0/23"));
    assert_true(is_in("10.1.2.3", "0.0.0.0/0"));
    assert_false(is_in("10.1.2.3", "10.1.0.0/23"));
    assert_false(is_in("10.1.2.3", "::/0"));
    assert_true(is_in("fe80::1", "fe80::/10"));
}
