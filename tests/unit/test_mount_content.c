/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/content: whole versions, shared, fetched once, bounded.
 */
#include "fs/mount/nodes/content.h"

#include "fs/mount/files/handle.h"
#include "tests/lib/mount_fixture.h"
#include "tests/lib/test.h"

#define FILE_INO 9u

static struct mount_fixture env;
static struct inode *file;

/* A waiter that records its result. */
struct waiting {
    struct fetch_waiter waiter;
    size_t count;
    enum err err;
};

static void on_done(struct fetch_waiter *waiter, enum err err)
{
    struct waiting *waiting = (struct waiting *)(void *)waiter;
    waiting->count++;
    waiting->err = err;
}

static enum err fetch(struct waiting *waiting)
{
    *waiting = (struct waiting){.waiter.done = on_done};
    return content_fetch(&env.mount, file, &waiting->waiter);
}

static void answer(size_t index, const char *text, uint64_t zxid)
{
    Wire__Attr attr = fixture_attr(FILE_INO, WIRE__KIND__KIND_FILE, zxid);
    attr.data_bytes = strlen(text);
    fixture_answer(
        &env, index, ERR_OK,
        WIRE(Answer, answer, .attr = &attr, .data = wire_bytes(text, strlen(text)), .grant = 2));
}

static int setup(void **state)
{
    (void)state;
    mount_fixture_open(&env);
    file = fixture_held(&env, FILE_INO, WIRE__KIND__KIND_FILE, 3);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    mount_fixture_close(&env);
    return 0;
}

FIXTURE(void, setup, teardown);

TEST_F(a_fetch_brings_the_whole_file_and_its_attributes)
{
    struct waiting waiting;
    assert_int_equal(fetch(&waiting), ERR_OK);
    assert_int_equal(env.call[0].body, WIRE__REQUEST__BODY_DATA);
    assert_int_equal(env.call[0].ino, FILE_INO);
    assert_int_equal(env.call[0].options.timeout_ms, env.options.timeo_ms);
    answer(0, "text", 5);
    assert_int_equal(waiting.count, 1);
    assert_int_equal(waiting.err, ERR_OK);
    const struct content *content = content_current(file);
    assert_non_null(content);
    assert_int_equal(content->len, 4);
    assert_memory_equal(content->data, "text", 4);
    assert_int_equal(file->attr.mzxid, 5);
}

TEST_F(all_waiters_for_one_file_share_one_read)
{
    struct waiting first;
    struct waiting second;
    struct waiting third;
    assert_int_equal(fetch(&first), ERR_OK);
    assert_int_equal(fetch(&second), ERR_OK);
    assert_int_equal(fetch(&third), ERR_OK);
    content_fetch_cancel(&second.waiter);
    content_fetch_cancel(&second.waiter);
    assert_int_equal(env.call_count, 1);
    answer(0, "text", 5);
    assert_int_equal(first.count, 1);
    assert_int_equal(second.count, 0);
    assert_int_equal(third.count, 1);
    assert_int_equal(fetch(&first), ERR_OK);
    assert_int_equal(env.call_count, 2);
    answer(1, "text", 5);
}

TEST_F(a_refused_call_is_reported_at_once)
{
    struct waiting waiting;
    env.call_err = ERR_LIMIT;
    assert_int_equal(fetch(&waiting), ERR_LIMIT);
    assert_int_equal(waiting.count, 0);
    assert_null(file->fetch);
}

TEST_F(a_node_that_is_gone_is_stale)
{
    struct waiting waiting;
    assert_int_equal(fetch(&waiting), ERR_OK);
    fixture_answer(&env, 0, ERR_NO_NODE, NULL);
    assert_int_equal(waiting.err, ERR_STALE);
    assert_true(file->gone);
}

TEST_F(an_answer_that_does_not_fit_the_file_is_refused)
{
    struct waiting waiting;
    Wire__Attr attr = fixture_attr(FILE_INO, WIRE__KIND__KIND_FILE, 5);
    attr.data_bytes = 3;
    Wire__Answer *message = WIRE(Answer, answer, .attr = &attr, .data = wire_bytes("text", 4));
    assert_int_equal(fetch(&waiting), ERR_OK);
    fixture_answer(&env, 0, ERR_OK, message);
    assert_int_equal(waiting.err, ERR_MALFORMED);
    attr = fixture_attr(FILE_INO + 1, WIRE__KIND__KIND_FILE, 5);
    attr.data_bytes = 4;
    assert_int_equal(fetch(&waiting), ERR_OK);
    fixture_answer(&env, 1, ERR_OK, message);
    assert_int_equal(waiting.err, ERR_MALFORMED);
    assert_int_equal(fetch(&waiting), ERR_OK);
    fixture_answer(&env, 2, ERR_OK, NULL);
    assert_int_equal(waiting.err, ERR_MALFORMED);
    assert_null(file->content);
}

TEST_F(a_read_that_timed_out_is_an_outage)
{
    struct waiting waiting;
    assert_int_equal(fetch(&waiting), ERR_OK);
    fixture_answer(&env, 0, ERR_TIMEOUT, NULL);
    assert_int_equal(waiting.err, ERR_TIMEOUT);
    /* A replica is up, but slow. */
    assert_false(mount_is_without_replica(&env.mount));
    assert_int_equal(fetch(&waiting), ERR_OK);
    env.status = (struct client_status){.replica = 0};
    fixture_answer(&env, 1, ERR_TIMEOUT, NULL);
    assert_true(mount_is_without_replica(&env.mount));
    assert_true(mount_is_without_leader(&env.mount));
    env.status = (struct client_status){.replica = 2, .leader = 2};
    assert_int_equal(fetch(&waiting), ERR_OK);
    fixture_answer(&env, 2, ERR_STALE, NULL);
    env.status = (struct client_status){.replica = 0}; /* the next outage */
    assert_false(mount_is_without_replica(&env.mount));
    assert_false(mount_is_without_leader(&env.mount));
}

TEST_F(content_is_current_only_while_changes_of_it_are_promised)
{
    content_set(&env.mount, file, content_new("data", 4, 3));
    assert_non_null(content_current(file));
    file->promised = false;
    assert_null(content_current(file));
    file->promised = true;
    const Wire__Attr newer = fixture_attr(FILE_INO, WIRE__KIND__KIND_FILE, 7);
    (void)inode_take(&env.mount, &newer, 0, false);
    assert_null(content_current(file));
    file->gone = true; /* No newer content will ever come. */
    assert_non_null(content_current(file));
}

TEST_F(the_cache_is_bounded_and_keeps_open_files)
{
    const size_t bytes = CONTENT_CACHE_BYTES_MAX / 2;
    char *data = calloc(1, bytes);
    assert_non_null(data);
    struct inode *second = fixture_held(&env, 20, WIRE__KIND__KIND_FILE, 3);
    struct inode *third = fixture_held(&env, 21, WIRE__KIND__KIND_FILE, 3);
    struct handle *handle = handle_open(&env.mount, file, 0, 0);
    assert_non_null(handle);
    content_set(&env.mount, file, content_new(data, bytes, 3));
    content_set(&env.mount, second, content_new(data, bytes, 3));
    assert_int_equal(env.mount.cached_bytes, 2 * bytes);
    content_set(&env.mount, third, content_new(data, bytes, 3));
    assert_non_null(file->content);
    assert_null(second->content);
    assert_non_null(third->content);
    assert_true(env.mount.cached_bytes <= CONTENT_CACHE_BYTES_MAX);
    handle_close(&env.mount, handle);
    free(data);
}

static void on_done_with_content(struct fetch_waiter *waiter, enum err err)
{
    assert_non_null(file->content);
    on_done(waiter, err);
}

TEST_F(a_full_cache_keeps_fetched_content_until_all_waiters_have_seen_it)
{
    struct waiting first = {.waiter.done = on_done_with_content};
    struct waiting second = {.waiter.done = on_done_with_content};
    env.options.cache_bytes = 1;
    assert_int_equal(content_fetch(&env.mount, file, &first.waiter), ERR_OK);
    assert_int_equal(content_fetch(&env.mount, file, &second.waiter), ERR_OK);
    answer(0, "text", 5);
    assert_int_equal(first.count, 1);
    assert_int_equal(second.count, 1);
    assert_null(file->content);
}

TEST_F(a_waiter_without_read_permission_does_not_fail_the_others)
{
    struct caller *callers[] = {caller_new(1001, 1001), caller_new(1000, 1000)};
    struct waiting refused = {.waiter = {.done = on_done, .caller = callers[0]}};
    struct waiting other = {.waiter = {.done = on_done, .caller = callers[1]}};
    assert_int_equal(content_fetch(&env.mount, file, &refused.waiter), ERR_OK);
    assert_int_equal(content_fetch(&env.mount, file, &other.waiter), ERR_OK);
    assert_int_equal(env.call_count, 1);
    assert_int_equal(env.call[0].uid, 1001);
    fixture_answer(&env, 0, ERR_ACCESS, NULL);
    assert_int_equal(refused.count, 1);
    assert_int_equal(refused.err, ERR_ACCESS);
    assert_int_equal(other.count, 0);
    assert_int_equal(env.call[1].uid, 1000);
    answer(1, "text", 5);
    assert_int_equal(other.count, 1);
    assert_int_equal(other.err, ERR_OK);
    /* The fetch ends when no waiter is left. */
    content_drop(&env.mount, file);
    assert_int_equal(content_fetch(&env.mount, file, &refused.waiter), ERR_OK);
    fixture_answer(&env, 2, ERR_ACCESS, NULL);
    assert_int_equal(refused.count, 2);
    assert_null(file->fetch);
    caller_unref(callers[0]);
    caller_unref(callers[1]);
}

/* Answers call `index` with a part of the file, whose whole content at `zxid` is "abcdef". */
static void answer_part(size_t index, const char *text, uint64_t zxid)
{
    Wire__Attr attr = fixture_attr(FILE_INO, WIRE__KIND__KIND_FILE, zxid);
    attr.data_bytes = 6;
    fixture_answer(
        &env, index, ERR_OK,
        WIRE(Answer, answer, .attr = &attr, .data = wire_bytes(text, strlen(text)), .grant = 2));
}

TEST_F(a_large_file_comes_in_parts)
{
    struct waiting waiting;
    assert_int_equal(fetch(&waiting), ERR_OK);
    answer_part(0, "abcd", 5);
    assert_int_equal(waiting.count, 0);
    assert_int_equal(env.call[1].offset, 4);
    answer_part(1, "ef", 5);
    assert_int_equal(waiting.err, ERR_OK);
    assert_memory_equal(content_current(file)->data, "abcdef", 6);
}

TEST_F(a_file_that_changes_between_two_parts_is_read_anew)
{
    struct waiting waiting;
    assert_int_equal(fetch(&waiting), ERR_OK);
    answer_part(0, "abcd", 5);
    answer_part(1, "EF", 6);
    assert_int_equal(waiting.count, 0);
    assert_int_equal(env.call[2].offset, 0);
    answer_part(2, "ABCDE", 6);
    answer_part(3, "F", 6);
    assert_int_equal(waiting.err, ERR_OK);
    assert_memory_equal(content_current(file)->data, "ABCDEF", 6);
}

TEST_F(a_part_without_bytes_is_refused)
{
    struct waiting waiting;
    assert_int_equal(fetch(&waiting), ERR_OK);
    answer_part(0, "", 5);
    assert_int_equal(waiting.err, ERR_MALFORMED);
}
