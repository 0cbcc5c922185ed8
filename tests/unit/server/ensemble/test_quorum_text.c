/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of ZooKeeper's text for members: conversion in both directions, and the message for each error.
 */
#include "server/ensemble/quorum_text.h"
#include "tests/lib/asserts.h"

static struct quorum_servers servers;
static struct buffer error;

static enum err read_bytes(const void *text, size_t len)
{
    buffer_clear(&error);
    return quorum_text_read(text, len, &servers, &error);
}

static enum err read_text(const char *text)
{
    return read_bytes(text, strlen(text));
}

static const char *server(uint64_t id)
{
    const struct quorum_server *found = quorum_servers_find(&servers, id);

    return found == NULL ? "missing"
                         : formatted("%s %s %s", found->address, found->voter ? "voter" : "learner",
                                     found->clients);
}

static void expect_bad(const char *text, const char *message)
{
    assert_row_equal(text, read_text(text), ERR_INVALID);
    assert_string_equal((const char *)error.data, message);
}

TEST(all_forms_of_a_line_are_read)
{
    assert_ok(read_text("server.1=a.example:2888:3888:participant;b.example:2181\n"
                        " server.2=127.0.0.1:1:0:observer;99 ,"
                        "server.3=[fd00::1]:65535:1;[::1]:5,\r\n"
                        "server.4=h:7:7\n"
                        "version=100000000"));
    assert_int_equal(servers.count, 4);
    assert_string_equal(server(1), "a.example:2888 voter b.example:2181");
    assert_string_equal(server(2), "127.0.0.1:1 learner 0.0.0.0:99");
    assert_string_equal(server(3), "[fd00::1]:65535 voter [::1]:5");
    assert_string_equal(server(4), "h:7 voter ");
    assert_string_equal(server(5), "missing");
}

TEST(an_empty_text_has_no_servers)
{
    servers.count = 7;
    assert_ok(read_bytes(NULL, 0));
    assert_int_equal(servers.count, 0);
    assert_ok(read_text(" , \n\n"));
    assert_int_equal(servers.count, 0);
}

TEST(written_members_are_read_back)
{
    const struct quorum_server voter = {
        .id = 1, .voter = true, .address = "127.0.0.1:2888", .clients = "127.0.0.1:2181"};
    struct buffer text = {0};

    quorum_text_put(&text, &voter);
    quorum_text_put(&text, &(struct quorum_server){.id = 300, .address = "[::1]:1"});
    assert_string_equal((const char *)text.data,
                        "server.1=127.0.0.1:2888:0:participant;127.0.0.1:2181\n"
                        "server.300=[::1]:1:0:observer\n");
    assert_ok(read_bytes(text.data, text.len));
    assert_string_equal(server(1), "127.0.0.1:2888 voter 127.0.0.1:2181");
    assert_string_equal(server(300), "[::1]:1 learner ");
    buffer_done(&text);
}

TEST(each_bad_line_has_its_message)
{
    expect_bad("foo", "'foo': expected server.ID=HOST:PORT:PORT:ROLE;HOST:PORT");
    expect_bad("group.1=1:2", "'group.1=1:2': expected server.ID=HOST:PORT:PORT:ROLE;HOST:PORT");
    expect_bad("server.1", "'server.1': expected server.ID=HOST:PORT:PORT:ROLE;HOST:PORT");
    expect_bad("server.x=h:1:2", "'server.x': the id must be a positive number");
    expect_bad("server.0=h:1:2", "'server.0': the id must be a positive number");
    expect_bad("server.1=h", "'h': does not begin with HOST:PORT");
    expect_bad("server.1=h:0:2", "'h:0:2': does not begin with HOST:PORT");
    expect_bad("server.1=:1:2", "':1:2': does not begin with HOST:PORT");
    expect_bad("server.1=[::1:1:2", "'[::1:1:2': does not begin with HOST:PORT");
    expect_bad("server.1=a:1:2|b:1:2", "'a:1:2|b:1:2': the second port is not a valid port");
    expect_bad("server.1=h:1", "'h:1': the second port (for elections) is missing");
    expect_bad("server.1=h:1:", "'h:1:': the second port (for elections) is missing");
    expect_bad("server.1=h:1:65536", "'h:1:65536': the second port is not a valid port");
    expect_bad("server.1=h:1:2:leader", "'h:1:2:leader': the role must be participant or observer");
    expect_bad("server.1=h:1:2:", "'h:1:2:': the role must be participant or observer");
    expect_bad("server.1=h:1:2;", "'': the client address must be PORT or HOST:PORT");
    expect_bad("server.1=h:1:2;h:1:2", "'h:1:2': the client address must be PORT or HOST:PORT");
    expect_bad("server.1=h:1:2;3;4", "'3;4': the client address must be PORT or HOST:PORT");
    expect_bad("server.1=h:1:2\nserver.1=i:1:2", "'i:1': this id or address is given twice");
    expect_bad("server.1=h:1:2\nserver.2=h:1:3", "'h:1': this id or address is given twice");
}

TEST(a_line_that_is_too_long_or_has_a_zero_byte_is_refused)
{
    char text[4096];

    assert_int_equal(read_bytes("server.1=h:1:2\0x", 16), ERR_INVALID);
    assert_string_equal((char *)error.data, "'server.1=h:1:2': is too long, or has a zero byte");
    assert_int_equal(read_bytes(memset(text, 'h', sizeof(text)), sizeof(text)), ERR_INVALID);
    /* The host name is too long to fit together with its port. */
    assert_int_equal(read_text(formatted("server.1=%0300d:1:2", 0)), ERR_INVALID);
}

TEST(too_many_members_are_refused)
{
    const char *text = "";

    for (unsigned i = 1; i <= MEMBERS_MAX; i++) {
        text = formatted("%sserver.%u=h:%u:1\n", text, i, i);
    }
    assert_ok(read_text(text));
    assert_int_equal(servers.count, MEMBERS_MAX);
    expect_bad(formatted("%sserver.99=h:99:1\n", text),
               "'h:99': too many servers for one ensemble");
}

/* Returns each id in brackets, or the error message. */
static const char *read_ids(const char *text)
{
    uint64_t ids[MEMBERS_MAX];
    size_t count = 9;
    const char *result = "";

    buffer_clear(&error);
    enum err err = quorum_text_read_ids((const uint8_t *)text, text != NULL ? strlen(text) : 0, ids,
                                        &count, &error);
    assert_int_equal(err, error.len == 0 ? ERR_OK : ERR_INVALID);
    for (size_t i = 0; err == ERR_OK && i < count; i++) {
        result = formatted("%s[%ju]", result, (uintmax_t)ids[i]);
    }
    return err == ERR_OK ? result : (const char *)error.data;
}

TEST(ids_are_read_with_commas_between_them)
{
    assert_string_equal(read_ids(NULL), "");
    assert_string_equal(read_ids("3, 1"), "[3][1]");
    assert_string_equal(read_ids("1,x"), "'x': is not the id of a server");
    assert_string_equal(read_ids("0"), "'0': is not the id of a server");
    assert_string_equal(read_ids("1,,2"), "'': is not the id of a server");
    assert_string_equal(read_ids("1,2,3,4,5,6,7,8,9,10,11,12,13,14,15,16,17"),
                        "'17': more than 16 ids");
    assert_string_equal(read_ids("1234567890123456789012345678901234567890"),
                        "'1234567890123456789012345678901': the id is too long");
}
