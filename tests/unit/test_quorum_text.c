/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of ZooKeeper's text for members: conversion in both directions, and the message for each error.
 */
#include "server/ensemble/quorum_text.h"
#include "tests/lib/test.h"

static enum err read_text(const char *text, struct quorum_servers *out, struct buffer *error)
{
    buffer_clear(error);
    return quorum_text_read((const uint8_t *)text, strlen(text), out, error);
}

static void expect_server(const struct quorum_servers *servers, uint64_t id, const char *address,
                          bool voter, const char *clients)
{
    const struct quorum_server *server = quorum_servers_find(servers, id);

    assert_non_null(server);
    assert_string_equal(server->address, address);
    assert_int_equal(server->voter, voter);
    assert_string_equal(server->clients, clients);
}

static void expect_bad(const char *text, const char *sentence)
{
    struct quorum_servers servers;
    struct buffer error = {0};

    assert_int_equal(read_text(text, &servers, &error), ERR_INVALID);
    assert_string_equal((const char *)error.data, sentence);
    buffer_done(&error);
}

TEST(all_forms_of_a_line_are_read)
{
    struct quorum_servers servers;
    struct buffer error = {0};

    assert_int_equal(read_text("server.1=a.example:2888:3888:participant;b.example:2181\n"
                               " server.2=127.0.0.1:1:0:observer;99 ,"
                               "server.3=[fd00::1]:65535:1;[::1]:5,\r\n"
                               "server.4=h:7:7\n"
                               "version=100000000",
                               &servers, &error),
                     ERR_OK);
    assert_int_equal(servers.count, 4);
    expect_server(&servers, 1, "a.example:2888", true, "b.example:2181");
    expect_server(&servers, 2, "127.0.0.1:1", false, "0.0.0.0:99");
    expect_server(&servers, 3, "[fd00::1]:65535", true, "[::1]:5");
    expect_server(&servers, 4, "h:7", true, "");
    assert_null(quorum_servers_find(&servers, 5));
    buffer_done(&error);
}

TEST(an_empty_text_has_no_servers)
{
    struct quorum_servers servers = {.count = 7};
    struct buffer error = {0};

    assert_int_equal(quorum_text_read(NULL, 0, &servers, &error), ERR_OK);
    assert_int_equal(servers.count, 0);
    assert_int_equal(read_text(" , \n\n", &servers, &error), ERR_OK);
    assert_int_equal(servers.count, 0);
    buffer_done(&error);
}

TEST(written_members_are_read_back)
{
    static const struct quorum_server server[] = {
        {.id = 1, .voter = true, .address = "127.0.0.1:2888", .clients = "127.0.0.1:2181"},
        {.id = 300, .voter = false, .address = "[::1]:1", .clients = ""},
    };
    struct quorum_servers servers;
    struct buffer text = {0};
    struct buffer error = {0};

    assert_int_equal(quorum_text_put(&text, &server[0]), ERR_OK);
    assert_int_equal(quorum_text_put(&text, &server[1]), ERR_OK);
    assert_string_equal((const char *)text.data,
                        "server.1=127.0.0.1:2888:0:participant;127.0.0.1:2181\n"
                        "server.300=[::1]:1:0:observer\n");
    assert_int_equal(quorum_text_read(text.data, text.len, &servers, &error), ERR_OK);
    expect_server(&servers, 1, server[0].address, true, server[0].clients);
    expect_server(&servers, 300, server[1].address, false, "");
    buffer_done(&text);
    buffer_done(&error);
}

TEST(each_bad_line_has_its_sentence)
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

TEST(a_line_that_is_too_long_or_has_a_zero_is_refused)
{
    static const uint8_t zero[] = "server.1=h:1:2\0x";
    struct quorum_servers servers;
    struct buffer error = {0};
    char text[4096];

    assert_int_equal(quorum_text_read(zero, sizeof(zero) - 1, &servers, &error), ERR_INVALID);
    assert_string_equal((const char *)error.data,
                        "'server.1=h:1:2': is too long, or has a zero byte");
    memset(text, 'h', sizeof(text));
    assert_int_equal(quorum_text_read((const uint8_t *)text, sizeof(text), &servers, &error),
                     ERR_INVALID);
    /* The host name is too long to fit together with its port. */
    (void)snprintf(text, sizeof(text), "server.1=%0300d:1:2", 0);
    assert_int_equal(read_text(text, &servers, &error), ERR_INVALID);
    buffer_done(&error);
}

TEST(too_many_members_are_refused)
{
    struct quorum_servers servers;
    struct buffer text = {0};
    struct buffer error = {0};

    for (unsigned i = 1; i <= MEMBERS_MAX; i++) {
        assert_int_equal(buffer_printf(&text, "server.%u=h:%u:1\n", i, i), ERR_OK);
    }
    assert_int_equal(read_text((const char *)text.data, &servers, &error), ERR_OK);
    assert_int_equal(servers.count, MEMBERS_MAX);
    assert_int_equal(buffer_printf(&text, "server.99=h:99:1\n"), ERR_OK);
    assert_int_equal(read_text((const char *)text.data, &servers, &error), ERR_INVALID);
    assert_string_equal((const char *)error.data, "'h:99': too many servers for one ensemble");
    buffer_done(&text);
    buffer_done(&error);
}

TEST(ids_are_read_with_commas_between_them)
{
    uint64_t ids[MEMBERS_MAX];
    size_t count = 9;
    struct buffer error = {0};
    static const struct {
        const char *text;
        const char *sentence;
    } bad[] = {
        {"1,x", "'x': is not the id of a server"},
        {"0", "'0': is not the id of a server"},
        {"1,,2", "'': is not the id of a server"},
        {"1,2,3,4,5,6,7,8,9,10,11,12,13,14,15,16,17",
         "'17': too long, or too many ids for one ensemble"},
        {"1234567890123456789012345678901234567890",
         "'1234567890123456789012345678901': too long, or too many ids for one ensemble"},
    };

    assert_int_equal(quorum_text_read_ids(NULL, 0, ids, &count, &error), ERR_OK);
    assert_int_equal(count, 0);
    assert_int_equal(quorum_text_read_ids((const uint8_t *)"3, 1", 4, ids, &count, &error), ERR_OK);
    assert_int_equal(count, 2);
    assert_int_equal(ids[0], 3);
    assert_int_equal(ids[1], 1);
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        buffer_clear(&error);
        assert_int_equal(quorum_text_read_ids((const uint8_t *)bad[i].text, strlen(bad[i].text),
                                              ids, &count, &error),
                         ERR_INVALID);
        assert_string_equal((const char *)error.data, bad[i].sentence);
    }
    buffer_done(&error);
}
