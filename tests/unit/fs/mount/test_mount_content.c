/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of contents and their fetch: the mount fetches each version once for all waiters, into a bounded cache.
 */
#include "fs/mount/nodes/fetch.h"

#include <fcntl.h>

#include "fs/mount/changes/changes.h"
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
    assert_int_equal(fixture_call("read")->options.timeout_ms, 0);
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
    fetch("too short");
    answer_read("te", 4, 5);
    expect_events("read; too short -> MALFORMED");
    assert_null(file->content);
}

TEST_F(a_read_that_timed_out_is_an_outage_of_a_soft_mount)
{
    env.options.hard = false;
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

static struct inode *cache_file(uint64_t ino, size_t len)
{
    struct inode *inode = fixture_file(ino, 3);
    content_set(mount, inode, content_new(NULL, len, 3));
    return inode;
}

TEST_F(open_files_do_not_count_toward_the_cache_until_they_are_closed)
{
    env.options.cache_bytes = 100;
    content_set(mount, file, content_new(NULL, 90, 3));
    const struct inode *first = cache_file(20, 5);
    struct handle *handle = file_open(O_RDONLY, 0);
    const struct inode *second = cache_file(21, 60);
    assert_int_equal(mount->contents.bytes, 155);
    handle_close(mount, handle);
    assert_true(first->content == NULL && second->content == NULL);
    assert_int_equal(mount->contents.bytes, 90);
}

TEST_F(large_files_leave_half_of_the_cache_to_small_ones)
{
    env.options.cache_bytes = 8 * MIB;
    const struct inode *small = cache_file(20, MIB);
    const struct inode *first = cache_file(21, 4 * MIB);
    const struct inode *second = cache_file(22, 4 * MIB);
    assert_true(small->content != NULL && first->content == NULL && second->content != NULL);
    assert_null(cache_file(23, 9 * MIB)->content);
    assert_non_null(small->content);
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
    struct caller *stranger = caller_new(1001, 1001, 0);
    struct caller *owner = caller_new(1000, 1000, 0);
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

/* ---- files of several chunks ---- */

#define CHUNK ((uint64_t)DATA_CHUNK_BYTES)

/* Answers the oldest read with this chunk of a file of `chunks` chunks. Each byte is the zxid of its version. */
static void answer_chunk(unsigned chunks, uint64_t zxid, bool keeps_data)
{
    static uint8_t bytes[CHUNK];
    memset(bytes, (int)zxid, sizeof bytes);
    answer_ok("read", .data = wire_bytes(bytes, sizeof bytes), .grant = 2, .keeps_data = keeps_data,
              .attr = ATTR(FILE, FILE_INO, zxid, .data_bytes = chunks * CHUNK));
}

static void expect_chunks(const struct content *content, const char *zxids)
{
    assert_int_equal(content->missing, 0);
    assert_int_equal(content->len, strlen(zxids) * CHUNK);
    for (size_t i = 0; zxids[i] != '\0'; i++) {
        assert_int_equal(content->data[i * CHUNK], zxids[i] - '0');
        assert_int_equal(content->data[(i + 1) * CHUNK - 1], zxids[i] - '0');
    }
}

static void on_opened(struct fetch_waiter *waiter, enum err err)
{
    if (waiter->replaced.content != NULL && err == ERR_OK) {
        expect_chunks(waiter->replaced.content, "333");
    }
    fixture_reply((struct fixture_waiter *)(void *)waiter,
                  waiter->replaced.content != NULL ? "replaced" : err_name(err));
}

static struct fetch_waiter *fetch_for(const char *name, struct fetch_goal goal)
{
    struct fetch_waiter *waiter = &fixture_waiter(name)->fetch;
    *waiter = (struct fetch_waiter){.done = on_opened, .goal = goal};
    assert_int_equal(content_fetch(mount, file, waiter), ERR_OK);
    return waiter;
}

static size_t reads_in_flight(void)
{
    size_t count = 0;
    for (size_t i = 0; i < env.call_count; i++) {
        count += env.call[i].is_answered ? 0 : 1;
    }
    return count;
}

/* An open has the first of three chunks, and the two others are requested. */
static struct fetch_waiter *begin_open(bool keeps_data)
{
    file->attr.data_bytes = 3 * CHUNK;
    struct fetch_waiter *waiter = fetch_for("open", (struct fetch_goal){.opens = &file->kinode});
    answer_chunk(3, 3, keeps_data);
    expect_events("read; read from=1048576; read from=2097152");
    return waiter;
}

static void replace_file(void)
{
    changes_event(mount, EVENT(DATA, .zxid = 6, .parent = 1, .ino = FILE_INO, .truncated = true,
                               .attr = ATTR(FILE, FILE_INO, 6, .data_bytes = 3 * CHUNK)));
}

TEST_F(the_largest_file_takes_eleven_round_trips)
{
    unsigned round_trips = 0;
    fetch("open");
    for (size_t count = 1; count > 0; count = reads_in_flight(), round_trips++) {
        for (size_t i = 0; i < count; i++) {
            answer_chunk(64, 5, false);
        }
    }
    assert_int_equal(round_trips, 11);
    assert_int_equal(env.call_count, 64);
    assert_non_null(content_current(file));
}

TEST_F(a_slow_link_gets_one_request_at_a_time)
{
    fetch("open");
    for (unsigned i = 0; i < 3; i++) {
        assert_int_equal(reads_in_flight(), 1);
        env.loop.time += 1000;
        answer_chunk(3, 5, false);
    }
    expect_events("read; read from=1048576; read from=2097152; open -> OK");
    uv_update_time(&env.loop);
}

TEST_F(a_file_that_is_replaced_between_two_chunks_is_read_again)
{
    fetch("open");
    answer_chunk(2, 5, false);
    answer_chunk(2, 6, false);
    answer_chunk(2, 6, false);
    expect_events("read; read from=1048576; read; open -> OK");
    expect_chunks(content_current(file), "66");
}

TEST_F(a_read_waits_only_for_its_own_chunks)
{
    fetch_for("tail", (struct fetch_goal){.chunks = 1u << 9});
    answer_chunk(10, 5, true);
    answer_chunk(10, 5, true);
    expect_events("read; read from=9437184; tail -> OK");
    assert_null(file->fetch);
}

TEST_F(an_open_fetches_each_chunk_once_although_the_file_changes_in_place)
{
    begin_open(false);
    changes_event(mount, EVENT(DATA, .zxid = 6, .parent = 1, .ino = FILE_INO, .changed_mzxid = 3,
                               .changed_chunks = 1,
                               .attr = ATTR(FILE, FILE_INO, 6, .data_bytes = 3 * CHUNK)));
    answer_chunk(3, 6, false);
    answer_chunk(3, 6, false);
    expect_events("open -> OK");
    assert_int_equal(file->content->missing, 1);
}

TEST_F(an_open_finishes_the_version_that_is_replaced_meanwhile)
{
    begin_open(true);
    replace_file();
    assert_ptr_not_equal(kinode_choose(mount, file, FOR_READING), &file->kinode);
    answer_chunk(3, 6, true);
    answer_chunk(3, 6, true);
    expect_events("read from=1048576 of=3; read from=2097152 of=3");
    answer_chunk(3, 3, false);
    answer_chunk(3, 3, false);
    expect_events("open -> replaced");
    assert_int_equal(file->kinode.late_opens, 0);
}

TEST_F(an_open_takes_the_new_version_if_the_replica_has_dropped_the_old)
{
    begin_open(true);
    replace_file();
    answer_chunk(3, 6, true);
    answer_chunk(3, 6, true);
    answer_error("read", ERR_STALE);
    answer_error("read", ERR_STALE);
    answer_chunk(3, 6, true);
    expect_events("read from=1048576 of=3; read from=2097152 of=3; read; open -> OK");
    expect_chunks(content_current(file), "666");
}

TEST_F(a_canceled_open_releases_its_replaced_version)
{
    struct fetch_waiter *waiter = begin_open(true);
    replace_file();
    content_fetch_cancel(waiter);
    assert_int_equal(file->kinode.late_opens, 0);
    answer_chunk(3, 6, true);
    answer_chunk(3, 6, true);
    assert_null(file->fetch);
}

/* ---- the next version ---- */

TEST_F(appends_copy_a_content_only_now_and_then_even_if_it_is_shared)
{
    struct content *own = content_new("", 0, 1);
    struct content *mirror = content_ref(own);
    size_t copied = 0;
    for (unsigned i = 0; i < 20000; i++) {
        struct content *before = content_ref(own);
        own = content_append(own, wire_text("line\n"));
        mirror = content_append(mirror, wire_text("line\n"));
        copied += own->data != before->data ? before->len : 0;
        assert_int_equal(before->len, 5 * i);
        content_unref(before);
    }
    assert_in_range(copied, 1, 6 * own->len);
    assert_memory_equal(own->data, mirror->data, own->len);
    content_unref(own);
    content_unref(mirror);
}

TEST_F(different_appends_to_one_content_do_not_meet)
{
    struct content *first = content_append(content_new("0123456789", 10, 1), wire_text("-"));
    struct content *second = content_append(content_ref(first), wire_text("a"));
    struct content *third = content_append(first, wire_text("b"));
    assert_memory_equal(second->data, "0123456789-a", 12);
    assert_memory_equal(third->data, "0123456789-b", 12);
    content_unref(second);
    content_unref(third);
}

TEST_F(an_appended_line_of_this_host_leaves_the_content_where_it_is)
{
    content_set(mount, file, content_new(NULL, 5 * CHUNK, 3));
    file->attr.data_bytes = 5 * CHUNK;
    env.status.file_bytes_max = FILE_BYTES_LIMIT;
    const uint8_t *data = file->content->data;
    assert_int_equal(publish_append(mount, file, "line", 4), ERR_OK);
    (void)file_publish("close");
    answer_ok("write", .zxid = 4,
              .attr = ATTR(FILE, FILE_INO, 4, .data_bytes = 5 * CHUNK + 4, .version = 1));
    assert_ptr_equal(content_current(file)->data, data);
    assert_memory_equal(data + 5 * CHUNK, "line", 4);
    buffer_clear(&env.events);
}

TEST_F(a_change_without_its_bytes_makes_only_its_chunks_missing)
{
    struct content *content = content_after_event(
        content_new(NULL, 3 * CHUNK, 3),
        EVENT(DATA, .attr = ATTR(FILE, FILE_INO, 4, .data_bytes = 4 * CHUNK), .changed_mzxid = 3,
              .changed_from = CHUNK + 7, .changed_chunks = 0x2));
    assert_int_equal(content->missing,
                     0xa); /* The added chunk is missing, whatever the event says. */
    assert_int_equal(content_gap(content, 1), CHUNK + 7);
    assert_int_equal(content_missing(content, 0, CHUNK + 7), 0);
    assert_null(content_after_event(
        content, EVENT(DATA, .attr = ATTR(FILE, FILE_INO, 6, .data_bytes = 4 * CHUNK),
                       .changed_mzxid = 5, .changed_chunks = 1)));
}
