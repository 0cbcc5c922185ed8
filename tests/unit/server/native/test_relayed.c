/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads that a relay's gate has let pass, and that then meet a closed node: a rename can come between the two.
 */
#include "tests/lib/bound_client.h"

FIXTURE(void, bound_setup, bound_teardown);

#define ROOT_SETS_MODE(path, mode_) \
    ROOT_DOES(REQUEST_SETATTR(AT(path), .set_mode = true, .mode = (mode_)))

static enum err ask(const Wire__Request *read, const char *program)
{
    Wire__Request request = *read;

    request.identity = WIRE(Identity, identity, .uid = 1000, .gid = 1000);
    request.program = wire_text(program);
    return conn_ask(bound.root, &request);
}

/* The mount's own read passes, because its kernel makes the check. */
static void expect_relayed(const Wire__Request *read, enum err expected)
{
    assert_ok(ask(read, ""));
    assert_int_equal(ask(read, "quorumctl"), expected);
}

static void expect_past(uint64_t zxid, enum err expected)
{
    Wire__Address *file = AT_PAST("/in/file", 8, zxid);

    expect_relayed(REQUEST_LOOKUP(file), expected);
    expect_relayed(REQUEST_DATA(file), expected);
    expect_relayed(REQUEST_XATTRS(file), expected);
    expect_relayed(REQUEST_CHILDREN(AT_PAST("/in", 3, zxid)), expected);
    expect_relayed(REQUEST_LOG(AT("/in")), expected);
}

TEST_F(the_past_and_the_log_need_search_permission_on_the_history_today)
{
    ROOT_DOES(REQUEST_HISTORY(AT("/in"), .keep_ms = 3600000, .bytes_max = MIB));
    uint64_t zxid = bound.root->answer->zxid;

    ROOT_DOES(REQUEST_REMOVE(AT("/in/file")));
    expect_past(zxid, ERR_OK);
    ROOT_SETS_MODE("/in", 0744);
    expect_past(zxid, ERR_ACCESS);
}

TEST_F(the_data_of_a_directory_needs_search_permission)
{
    expect_relayed(REQUEST_DATA(AT("/in/dir")), ERR_OK);
    ROOT_SETS_MODE("/in/dir", 0744);
    expect_relayed(REQUEST_DATA(AT("/in/dir")), ERR_ACCESS);
    ROOT_SETS_MODE("/in/file", 0644);
    expect_relayed(REQUEST_DATA(AT("/in/file")), ERR_OK);
}

TEST_F(attributes_need_read_permission_even_with_a_posix_acl)
{
    static const char acl[] = "\2\0\0\0"
                              "\x01\0\6\0\xff\xff\xff\xff"  /* user::rw- */
                              "\x02\0\4\0\7\0\0\0"          /* user:7:r-- */
                              "\x04\0\0\0\xff\xff\xff\xff"  /* group::--- */
                              "\x10\0\4\0\xff\xff\xff\xff"  /* mask::r-- */
                              "\x20\0\0\0\xff\xff\xff\xff"; /* other::--- */

    ROOT_DOES(REQUEST_XATTR(AT("/in/file"), .name = wire_text("system.posix_acl_access"),
                            .value = wire_bytes(acl, sizeof acl - 1), .beyond_user = true));
    expect_relayed(REQUEST_XATTRS(AT("/in/file")), ERR_ACCESS);
}
