/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/nodes/content: the mount fetches whole versions, once for all waiters, into a bounded cache.
 */
#include "fs/mount/nodes/content.h"

#include "tests/lib/mount_fixture.h"

FIXTURE(void, mount_setup_file, mount_teardown);

static void on_fetched(struct fetch_waiter *waiter, enum err err)
{
    assert_true(err != ERR_OK || file->content != NULL);
    fixture_reply((struct fixture_waiter *)(void *)waiter, err_name(err));
}

static struct fetch_waiter *fetch_as(const char *name, struct caller *caller)
{
    struct fetch_waiter *waiter = &fixture_waiter(name)->fetch;
    *waiter = (struct fetch_waiter){.done = on_fetched, .caller = caller};
    assert_int_equal(content_fetch(mount, file, waiter), ERR_OK);
    return waiter;
}

static struct fetch_waiter *fetch(const char *name)
{
    return fetch_as(name, NULL);
}

/* Answers the read with a part of the file, which has `bytes` in all at `zxid`. */
static void answer_read(const char *text, uint64_t bytes, uint64_t zxid)
{
    answer_ok("read", .data = wire_text(text), .grant = 2,
              .attr = ATTR(FILE, FILE_INO, zxid, .data_bytes = bytes));
}

TEST_F(a_fetch_brings_the_whole_file_and_its_attributes)
{
    fetch("open");
    assert_int_equal(fixture_call("read")->options.timeout_ms, env.options.timeo_ms);
    answer_read("text", 4, 5);
    expect_events("read; open -> OK");
    assert_non_null(content_current(file));
    file_expect("text");
    assert_int_equal(file->attr.mzxid, 5);
}

TEST_F(all_waiters_for_one_file_share_one_read)
{
    fetch("first");
    struct fetch_waiter *second = fetch("second");
    fetch("third");
    content_fetch_cancel(second);
    content_fetch_cancel(second);
    answer_read("text", 4, 5);
    expect_events("read; first -> OK; third -> OK");
    fetch("later");
    answer_read("text", 4, 5);
    expect_events("read; later -> OK");
}

TEST_F(a_refused_call_is_reported_at_once)
{
    struct fetch_waiter *waiter = &fixture_waiter("open")->fetch;
    waiter->done = on_fetched;
    env.call_err = ERR_LIMIT;
    assert_int_equal(content_fetch(mount, file, waiter), ERR_LIMIT);
    expect_events("");
    assert_null(file->fetch);
}

TEST_F(a_node_that_is_gone_is_stale)
{
    fetch("open");
    answer_error("read", ERR_NO_NODE);
    expect_events("read; open -> STALE");
    assert_true(file->gone);
}

TEST_F(an_answer_that_does_not_fit_the_file_is_refused)
{
    fetch("too long");
    answer_read("text", 3, 5);
    expect_events("read; too long -> MALFORMED");
    fetch("other node");
    answer_ok("read", .data = wire_text("text"), .attr = ATTR(FILE, 10, 5, .data_bytes = 4));
    expect_events("read; other node -> MALFORMED");
    fetch("no answer");
    fixture_answer(fixture_call("read"), ERR_OK, NULL);
    expect_events("read; no answer -> MALFORMED");
    fetch("empty part");
    answer_read("", 6, 5);
    expect_events("read; empty part -> MALFORMED");
    fetch("growing");
    answer_read("te", 4, 5);
    answer_read("xt and more", 13, 5);
    expect_events("read; read from=2; growing -> MALFORMED");
    assert_null(file->content);
}

TEST_F(a_read_that_timed_out_is_an_outage)
{
    fetch("open");
    answer_error("read", ERR_TIMEOUT);
    expect_events("read; open -> TIMEOUT");
    assert_false(mount_is_without_replica(mount)); /* A replica is up, but slow. */
    fetch("open");
    env.status = (struct client_status){.replica = 0};
    answer_error("read", ERR_TIMEOUT);
    assert_true(mount_is_without_replica(mount) && mount_is_without_leader(mount));
    env.status = (struct client_status){.replica = 2, .leader = 2};
    fetch("open");
    answer_error("read", ERR_STALE);
    env.status = (struct client_status){.replica = 0}; /* The next outage begins. */
    assert_false(mount_is_without_replica(mount) || mount_is_without_leader(mount));
}

TEST_F(content_is_current_only_while_changes_of_it_are_promised)
{
    file_cache("data");
    assert_non_null(content_current(file));
    file->promised = false;
    assert_null(content_current(file));
    file->promised = true;
    (void)inode_take(mount, ATTR(FILE, FILE_INO, 7, ), 0, false);
    assert_null(content_current(file));
    file->gone = true; /* No newer content will ever come. */
    assert_non_null(content_current(file));
}

TEST_F(the_cache_is_bounded_and_keeps_open_files)
{
    static char data[CONTENT_CACHE_BYTES_MAX / 2];
    struct inode *second = fixture_file(20, 3);
    struct inode *third = fixture_file(21, 3);
    (void)file_open(0, 0);
    content_set(mount, file, content_new(data, sizeof data, 3));
    content_set(mount, second, content_new(data, sizeof data, 3));
    assert_int_equal(mount->cached_bytes, 2 * sizeof data);
    content_set(mount, third, content_new(data, sizeof data, 3));
    assert_true(file->content != NULL && second->content == NULL && third->content != NULL);
    assert_true(mount->cached_bytes <= CONTENT_CACHE_BYTES_MAX);
}

TEST_F(a_full_cache_keeps_fetched_content_until_all_waiters_have_seen_it)
{
    env.options.cache_bytes = 1;
    fetch("first");
    fetch("second");
    answer_read("text", 4, 5);
    expect_events("read; first -> OK; second -> OK");
    assert_null(file->content);
}

TEST_F(a_waiter_without_read_permission_does_not_fail_the_others)
{
    struct caller *stranger = caller_new(1001, 1001);
    struct caller *owner = caller_new(1000, 1000);
    fetch_as("stranger", stranger);
    fetch_as("owner", owner);
    answer_error("read", ERR_ACCESS);
    expect_events("read uid=1001; stranger -> ACCESS; read uid=1000");
    answer_read("text", 4, 5);
    expect_events("owner -> OK");
    /* The fetch ends when no waiter is left. */
    content_drop(mount, file);
    fetch_as("stranger", stranger);
    answer_error("read", ERR_ACCESS);
    expect_events("read uid=1001; stranger -> ACCESS");
    assert_null(file->fetch);
    caller_unref(stranger);
    caller_unref(owner);
}

TEST_F(a_large_file_comes_in_parts)
{
    fetch("open");
    answer_read("abcd", 6, 5);
    answer_read("ef", 6, 5);
    expect_events("read; read from=4; open -> OK");
    assert_memory_equal(content_current(file)->data, "abcdef", 6);
}

TEST_F(a_file_that_changes_between_two_parts_is_read_again)
{
    fetch("open");
    answer_read("abcd", 6, 5);
    answer_read("EF", 6, 6);
    answer_read("ABCDE", 6, 6);
    answer_read("F", 6, 6);
    expect_events("read; read from=4; read; read from=5; open -> OK");
    assert_memory_equal(content_current(file)->data, "ABCDEF", 6);
}
