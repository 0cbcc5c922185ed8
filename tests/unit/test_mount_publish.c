/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/publish: the writes of programs become one entry, in order, and every failure is reported to a
 * program.
 */
#include "fs/mount/files/publish.h"

#include <fcntl.h>
#include <unistd.h>

#include "fs/mount/files/condition.h"
#include "fs/mount/files/handle.h"
#include "fs/mount/files/writer.h"
#include "tests/lib/mount_fixture.h"
#include "tests/lib/test.h"

#define FILE_INO    9u
#define FILE_NODEID (FILE_INO << 1)

static struct mount_fixture env;
static struct inode *file;

struct waiting {
    struct publish_waiter waiter;
    size_t count;
    enum err err;
};

static void on_done(struct publish_waiter *waiter, enum err err)
{
    struct waiting *waiting = (struct waiting *)(void *)waiter;
    waiting->count++;
    waiting->err = err;
}

static bool publish(struct waiting *waiting)
{
    *waiting = (struct waiting){.waiter.done = on_done};
    return publish_now(file, &waiting->waiter);
}

static void write_text(uint64_t offset, const char *text)
{
    assert_int_equal(publish_write(&env.mount, file, offset, text, strlen(text)), ERR_OK);
}

static void rewrite(const char *text)
{
    assert_int_equal(publish_set_length(&env.mount, file, 0), ERR_OK);
    write_text(0, text);
}

static void write_through(struct handle *handle, uint64_t offset, const char *text)
{
    write_text(offset, text);
    handle->written = true;
}

/* Answers call `index` as committed at `zxid`, with the file's new version and length. */
static void commit(size_t index, uint64_t zxid, uint32_t version, size_t len)
{
    Wire__Attr attr = fixture_attr(FILE_INO, WIRE__KIND__KIND_FILE, zxid);
    attr.version = version;
    attr.data_bytes = len;
    fixture_answer(&env, index, ERR_OK,
                   WIRE(Answer, answer, .zxid = zxid, .attr = &attr, .grant = 2));
}

static void expect_view(const char *text)
{
    struct content *content = publish_content(file);
    assert_non_null(content);
    assert_int_equal(content->len, strlen(text));
    assert_memory_equal(content->data, text, strlen(text));
    assert_int_equal(publish_length(file, NULL), strlen(text));
    content_unref(content);
}

static int setup(void **state)
{
    (void)state;
    mount_fixture_open(&env);
    file = fixture_held(&env, FILE_INO, WIRE__KIND__KIND_FILE, 3);
    file->attr.data_bytes = 3;
    content_set(&env.mount, file, content_new("old", 3, 3));
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    mount_fixture_close(&env);
    return 0;
}

FIXTURE(void, setup, teardown);

TEST_F(a_rewrite_in_pieces_is_one_entry)
{
    struct waiting waiting;
    rewrite("new ");
    write_text(4, "text");
    expect_view("new text");
    assert_int_equal(env.call_count, 0);
    assert_true(publish(&waiting));
    assert_int_equal(env.call_count, 1);
    const struct fixture_call *call = &env.call[0];
    assert_int_equal(call->op, WIRE__OP__BODY_WRITE);
    assert_int_equal(call->ino, FILE_INO);
    assert_true(call->truncate);
    assert_int_equal(call->ranges, 1);
    assert_int_equal(call->range.len, 8);
    assert_memory_equal(call->range.data, "new text", 8);
    commit(0, 5, 1, 8);
    assert_int_equal(waiting.count, 1);
    assert_int_equal(waiting.err, ERR_OK);
    assert_null(file->publish);
    expect_view("new text"); /* known without a read */
    assert_int_equal(file->content->mzxid, 5);
}

TEST_F(a_file_without_changes_has_no_publish_to_wait_for)
{
    struct waiting waiting;
    assert_false(publish(&waiting));
    assert_int_equal(waiting.count, 0);
}

TEST_F(writes_during_a_publish_follow_in_an_entry_of_their_own)
{
    struct waiting first;
    struct waiting second;
    rewrite("one");
    assert_true(publish(&first));
    write_text(3, "two");
    expect_view("onetwo");
    assert_true(publish(&second));
    assert_int_equal(env.call_count, 1); /* in order, one at a time */
    commit(0, 5, 1, 3);
    assert_int_equal(first.count, 1);
    assert_int_equal(second.count, 0);
    assert_int_equal(env.call_count, 2);
    assert_false(env.call[1].truncate);
    assert_memory_equal(env.call[1].range.data, "two", 3);
    expect_view("onetwo");
    commit(1, 6, 2, 6);
    assert_int_equal(second.count, 1);
    assert_null(file->publish);
}

TEST_F(a_file_that_another_host_changed_in_between_is_read_again)
{
    struct waiting waiting;
    write_text(0, "O");
    assert_true(publish(&waiting));
    commit(0, 6, 2 /* one more than this write alone would give */, 3);
    assert_int_equal(waiting.err, ERR_OK);
    assert_null(content_current(file));
}

TEST_F(a_failure_is_reported_to_the_waiters_and_the_changes_are_dropped)
{
    struct waiting waiting;
    rewrite("lost");
    assert_true(publish(&waiting));
    fixture_answer(&env, 0, ERR_NO_LEADER, NULL);
    assert_int_equal(waiting.err, ERR_NO_LEADER);
    assert_null(file->publish);
    assert_int_equal(fixture_count(&env, FILE_NODEID, NULL), 1);
    expect_view("old");
    env.status.leader = 0;
    assert_true(mount_is_without_leader(&env.mount));
}

TEST_F(a_publish_without_a_waiter_is_retried_and_its_failure_is_reported_once_later)
{
    struct handle *handle = handle_open(&env.mount, file, O_WRONLY, 0);
    assert_non_null(handle);
    write_through(handle, 0, "new");
    assert_true(publish_now(file, NULL));
    assert_int_equal(env.call[0].options.timeout_ms, 0);
    fixture_answer(&env, 0, ERR_SESSION_EXPIRED, NULL);
    assert_int_equal(handle_take_error(handle), ERR_SESSION_EXPIRED);
    assert_int_equal(handle_take_error(handle), ERR_OK);
    assert_int_equal(env.mount.publishes->lost_closes, 0);
    handle_close(&env.mount, handle);
    rewrite("lost");
    assert_true(publish_now(file, NULL));
    fixture_answer(&env, 1, ERR_SESSION_EXPIRED, NULL);
    assert_int_equal(env.mount.publishes->lost_closes, 1);
}

TEST_F(every_writer_of_a_failed_publish_gets_the_error)
{
    struct waiting waiting;
    struct handle *one = handle_open(&env.mount, file, O_WRONLY, 0);
    struct handle *two = handle_open(&env.mount, file, O_WRONLY, 0);
    struct handle *idle = handle_open(&env.mount, file, O_WRONLY, 0);
    assert_true(one != NULL && two != NULL && idle != NULL);
    write_through(one, 0, "1");
    write_through(two, 1, "2");
    assert_true(publish(&waiting)); /* either writer, or a third program, may publish */
    fixture_answer(&env, 0, ERR_QUOTA, NULL);
    assert_int_equal(waiting.err, ERR_QUOTA);
    assert_int_equal(handle_take_error(one), ERR_QUOTA);
    assert_int_equal(handle_take_error(two), ERR_QUOTA);
    assert_int_equal(handle_take_error(idle), ERR_OK);
    handle_close(&env.mount, one);
    handle_close(&env.mount, two);
    handle_close(&env.mount, idle);
}

TEST_F(nothing_is_published_after_the_lost_beginning_of_a_new_file)
{
    struct waiting waiting;
    struct handle *handle = handle_open(&env.mount, file, O_WRONLY, 0);
    assert_non_null(handle);
    file->attr.data_bytes = 0;
    content_set(&env.mount, file, content_new("", 0, 3));
    write_through(handle, 0, "beginning");
    assert_true(publish(&waiting));
    write_through(handle, 9, "end");
    fixture_answer(&env, 0, ERR_QUOTA, NULL);
    assert_true(publish(&waiting));
    assert_int_equal(waiting.err, ERR_QUOTA);
    assert_int_equal(env.call_count, 1);
    expect_view("");
    write_through(handle, 0, "beginning");
    assert_true(publish(&waiting));
    write_through(handle, 9, "end");
    fixture_answer(&env, 1, ERR_QUOTA, NULL);
    write_through(handle, 0, "beginning"); /* once more */
    assert_true(publish(&waiting));
    assert_memory_equal(env.call[2].range.data, "beginningend", 12);
    commit(2, 5, 1, 12);
    assert_int_equal(waiting.err, ERR_OK);
    handle_close(&env.mount, handle);
}

TEST_F(a_change_is_published_as_that_of_the_user_who_opened_the_file)
{
    struct caller *caller = caller_new(1000, 1000);
    struct handle *handle = handle_open(&env.mount, file, O_WRONLY, 0);
    assert_non_null(handle);
    handle->caller = caller;
    rewrite("one");
    publish_note_author(file, handle->caller, 0, 0);
    assert_true(publish_now(file, NULL));
    assert_int_equal(env.call[0].uid, 1000);
    write_text(0, "two");
    publish_note_author(file, handle->caller, 0, 0);
    handle_close(&env.mount, handle); /* The change keeps the caller's identity alive. */
    assert_true(publish_now(file, NULL));
    commit(0, 5, 1, 3);
    assert_int_equal(env.call_count, 2);
    assert_int_equal(env.call[1].uid, 1000);
    commit(1, 6, 2, 3);
    assert_null(file->publish);
}

TEST_F(a_removed_file_lives_on_for_programs_that_have_it_open)
{
    struct waiting waiting;
    rewrite("more than before");
    assert_true(publish(&waiting));
    fixture_answer(&env, 0, ERR_STALE, NULL);
    assert_int_equal(waiting.err, ERR_OK);
    assert_true(file->gone);
    expect_view("more than before");
}

TEST_F(a_cancelled_waiter_is_not_called)
{
    struct waiting first;
    struct waiting second;
    rewrite("one");
    assert_true(publish(&first));
    write_text(0, "two");
    assert_true(publish(&second));
    publish_cancel(&second.waiter);
    publish_cancel(&first.waiter);
    commit(0, 5, 1, 3);
    commit(1, 6, 2, 3);
    assert_int_equal(first.count, 0);
    assert_int_equal(second.count, 0);
    assert_null(file->publish);
}

TEST_F(an_append_sends_only_its_bytes)
{
    struct waiting waiting;
    assert_int_equal(publish_append(&env.mount, file, "line\n", 5), ERR_OK);
    expect_view("oldline\n");
    assert_true(publish(&waiting));
    assert_false(env.call[0].truncate);
    assert_int_equal(env.call[0].ranges, 0);
    assert_memory_equal(env.call[0].append.data, "line\n", 5);
    commit(0, 5, 1, 8);
    expect_view("oldline\n");
}

TEST_F(times_set_after_the_last_write_win)
{
    struct waiting waiting;
    write_text(0, "x");
    assert_true(publish_is_pending(file));
    publish_set_mtime(file, 1234);
    assert_int_equal(publish_view(file).mtime_ns, 1234);
    write_text(1, "y");
    assert_int_not_equal(publish_view(file).mtime_ns, 1234);
    assert_true(publish(&waiting));
    assert_true(publish_is_in_flight(file));
    commit(0, 5, 1, 3);
}

TEST_F(a_write_beyond_the_limit_is_refused_and_the_content_stays)
{
    env.status.file_bytes_max = 8;
    write_text(0, "12345678");
    assert_int_equal(publish_write(&env.mount, file, 8, "9", 1), ERR_FILE_TOO_BIG);
    assert_int_equal(publish_append(&env.mount, file, "9", 1), ERR_FILE_TOO_BIG);
    assert_int_equal(publish_set_length(&env.mount, file, 9), ERR_FILE_TOO_BIG);
    expect_view("12345678");
}

TEST_F(a_refused_first_write_leaves_no_publish_behind)
{
    env.status.file_bytes_max = 3;
    assert_int_equal(publish_write(&env.mount, file, 3, "9", 1), ERR_FILE_TOO_BIG);
    assert_null(file->publish);
}

TEST_F(bytes_on_top_of_a_new_content_that_failed_do_not_end_up_in_the_old_one)
{
    struct waiting first;
    struct waiting second;
    struct handle *handle = handle_open(&env.mount, file, O_WRONLY | O_TRUNC, 0);
    assert_non_null(handle);
    handle->truncated = true;
    rewrite("one");
    assert_true(publish(&first));
    write_text(3, "two");
    assert_true(publish(&second));
    fixture_answer(&env, 0, ERR_QUOTA, NULL);
    assert_int_equal(first.err, ERR_QUOTA);
    assert_int_equal(second.err, ERR_QUOTA);
    assert_int_equal(env.call_count, 1);
    assert_null(file->publish);
    expect_view("old");
    assert_int_equal(handle->lost, ERR_QUOTA);
    assert_int_equal(handle_resize(handle, 1), ERR_QUOTA);
    assert_int_equal(handle_resize(handle, 0), ERR_OK);
    assert_int_equal(handle->lost, ERR_OK);
    handle_close(&env.mount, handle);
}

TEST_F(a_new_content_of_which_a_part_was_refused_is_not_sent)
{
    struct waiting waiting;
    struct handle *handle = handle_open(&env.mount, file, O_WRONLY | O_TRUNC, 0);
    struct handle *other = handle_open(&env.mount, file, O_WRONLY, 0);
    assert_non_null(handle);
    assert_non_null(other);
    handle->truncated = true;
    rewrite("new");
    publish_refuse_write(other, 3, 5, ERR_FILE_TOO_BIG); /* this handle wrote nothing */
    publish_refuse_write(handle, 3, 5, ERR_FILE_TOO_BIG);
    assert_true(publish(&waiting));
    assert_int_equal(waiting.err, ERR_FILE_TOO_BIG);
    assert_int_equal(env.call_count, 0);
    expect_view("old");
    handle_close(&env.mount, other);
    handle_close(&env.mount, handle);
}

TEST_F(a_refused_append_undoes_the_earlier_appends_of_its_program)
{
    struct handle *handle = handle_open(&env.mount, file, O_WRONLY | O_APPEND, 0);
    struct handle *other = handle_open(&env.mount, file, O_WRONLY | O_APPEND, 0);
    assert_non_null(handle);
    assert_non_null(other);
    assert_int_equal(publish_append(&env.mount, file, "line\n", 5), ERR_OK);
    handle->written = true;
    other->written = true; /* The lines of the two handles cannot be told apart. */
    publish_refuse_write(handle, 8, 5, ERR_FILE_TOO_BIG);
    expect_view("oldline\n");
    other->written = false;
    publish_refuse_write(handle, 8, 5, ERR_FILE_TOO_BIG);
    expect_view("old");
    assert_int_equal(handle_take_error(handle), ERR_FILE_TOO_BIG);
    assert_int_equal(handle->lost, ERR_OK); /* The next line goes to the end, wherever that is. */
    handle_close(&env.mount, other);
    handle_close(&env.mount, handle);
}

/* ---- more than one entry holds ---- */

#define LARGE (3u * MIB)

static void write_large(void)
{
    uint8_t *bytes = calloc(1, LARGE);
    assert_non_null(bytes);
    env.status.file_bytes_max = FILE_BYTES_LIMIT;
    assert_int_equal(publish_set_length(&env.mount, file, 0), ERR_OK);
    assert_int_equal(publish_write(&env.mount, file, 0, bytes, LARGE), ERR_OK);
    free(bytes);
}

TEST_F(a_large_patch_goes_as_parts_and_then_as_one_entry)
{
    struct waiting waiting;
    write_large();
    assert_true(publish(&waiting));
    size_t answered = 0;
    while (answered < env.call_count && env.call[answered].op == WIRE__OP__BODY_STAGE) {
        assert_int_equal(env.call[answered].parts, answered);
        assert_true(env.call_count - answered <= 4);
        fixture_answer(&env, answered++, ERR_OK, NULL);
    }
    assert_int_equal(answered, 6);
    assert_int_equal(env.call_count, 7);
    assert_int_equal(env.call[6].op, WIRE__OP__BODY_WRITE);
    assert_int_equal(env.call[6].parts, 6);
    assert_int_equal(env.call[6].stage, env.call[0].stage);
    assert_int_equal(env.call[6].ranges, 0);
    assert_true(env.call[6].truncate);
    assert_int_equal(waiting.count, 0);
    commit(6, 30, 1, LARGE);
    assert_int_equal(waiting.count, 1);
    assert_int_equal(waiting.err, ERR_OK);
    assert_int_equal(file->content->len, LARGE);
}

TEST_F(a_publish_that_finds_the_client_full_waits_its_turn)
{
    static uint8_t bytes[MIB];
    struct waiting waiting;
    for (uint64_t ino = 20; ino < 40; ino++) {
        struct inode *inode = fixture_held(&env, ino, WIRE__KIND__KIND_FILE, 3);
        assert_int_equal(publish_write(&env.mount, inode, 0, bytes, MIB), ERR_OK);
        assert_true(publish_now(inode, NULL));
    }
    write_text(0, "new");
    assert_true(publish(&waiting));
    assert_int_equal(env.call_count, 16);
    fixture_answer(&env, 0, ERR_QUOTA, NULL);
    assert_int_equal(env.call_count, 17);
    assert_int_equal(env.call[16].ino, 36);
    for (size_t i = 1; i < 20; i++) {
        fixture_answer(&env, i, ERR_QUOTA, NULL);
    }
    assert_int_equal(env.call_count, 21);
    commit(20, 5, 1, 3);
    assert_int_equal(waiting.err, ERR_OK);
}

TEST_F(a_waiting_publish_is_dropped_if_its_file_was_replaced)
{
    static uint8_t bytes[MIB];
    struct waiting waiting;
    for (uint64_t ino = 20; ino < 36; ino++) {
        struct inode *inode = fixture_held(&env, ino, WIRE__KIND__KIND_FILE, 3);
        assert_int_equal(publish_write(&env.mount, inode, 0, bytes, MIB), ERR_OK);
        assert_true(publish_now(inode, NULL));
    }
    write_text(0, "sent next");
    assert_true(publish(&waiting));
    write_text(0, "pending");
    publish_drop_pending(file);
    assert_int_equal(waiting.err, ERR_SESSION_EXPIRED);
    assert_null(file->publish);
    for (size_t i = 0; i < 16; i++) {
        fixture_answer(&env, i, ERR_QUOTA, NULL);
    }
    assert_int_equal(env.call_count, 16);
}

TEST_F(a_part_that_fails_ends_the_publish_and_drops_the_stage)
{
    struct waiting waiting;
    write_large();
    assert_true(publish(&waiting));
    assert_int_equal(env.call_count, 4);
    fixture_answer(&env, 0, ERR_OK, NULL);
    fixture_answer(&env, 1, ERR_LIMIT, NULL);
    for (size_t i = 2; i < 5; i++) {
        assert_int_equal(waiting.count, 0);
        fixture_answer(&env, i, ERR_OK, NULL);
    }
    assert_int_equal(waiting.count, 1);
    assert_int_equal(waiting.err, ERR_LIMIT);
    assert_int_equal(env.call_count, 6); /* five parts, and the drop */
    assert_int_equal(env.call[5].op, WIRE__OP__BODY_STAGE);
    assert_int_equal(env.call[5].ranges, 0);
    fixture_answer(&env, 5, ERR_OK, NULL);
}

/* ---- on condition of a version ---- */

static struct handle *open_file(int flags)
{
    struct handle *handle = handle_open(&env.mount, file, flags, 0);
    assert_non_null(handle);
    return handle;
}

/* Begins a write as thread `tid` of the program that opened the handle. */
static enum err begin(struct handle *handle, pid_t tid)
{
    return writer_begin(&env.mount, file, handle, tid);
}

static void rewrite_through(struct handle *handle, const char *text)
{
    rewrite(text);
    handle->truncated = true;
    handle->written = true;
}

TEST_F(a_condition_is_used_up_by_the_next_publish)
{
    struct waiting waiting;
    struct handle *handle = open_file(O_WRONLY);
    assert_int_equal(condition_set(&env.mount, file, gettid(), 7), ERR_OK);
    assert_int_equal(begin(handle, gettid()), ERR_OK);
    rewrite_through(handle, "one");
    publish_mark_complete(handle);
    assert_true(publish(&waiting));
    assert_true(env.call[0].if_version);
    fixture_answer(&env, 0, ERR_BAD_VERSION, NULL);
    assert_int_equal(waiting.err, ERR_BAD_VERSION);
    assert_int_equal(begin(handle, gettid()),
                     ERR_BAD_VERSION); /* This write is a part of the same change. */
    handle_close(&env.mount, handle);
    handle = open_file(O_WRONLY);
    assert_int_equal(begin(handle, gettid()), ERR_OK);
    rewrite_through(handle, "two");
    assert_true(publish(&waiting));
    assert_false(env.call[1].if_version);
    commit(1, 30, 1, 3);
    assert_int_equal(waiting.err, ERR_OK);
    handle_close(&env.mount, handle);
}

TEST_F(changes_on_a_condition_are_seen_by_their_writer_alone_until_committed)
{
    struct waiting waiting;
    struct handle *handle = open_file(O_RDWR);
    assert_int_equal(condition_set(&env.mount, file, gettid(), 7), ERR_OK);
    assert_int_equal(begin(handle, gettid()), ERR_OK);
    rewrite_through(handle, "longer");
    expect_view("old");
    assert_int_equal(publish_length(file, handle), 6);
    assert_false(publish(&waiting)); /* another program cannot know if the content is complete */
    publish_mark_complete(handle);
    assert_true(publish(&waiting));
    expect_view("old");
    assert_int_equal(publish_length(file, handle), 6);
    commit(0, 5, 8, 6);
    expect_view("longer");
    handle_close(&env.mount, handle);
}

TEST_F(an_unconditional_change_overtakes_a_conditional_one)
{
    struct waiting waiting;
    struct handle *judged = open_file(O_WRONLY);
    struct handle *other = open_file(O_WRONLY);
    assert_int_equal(condition_set(&env.mount, file, gettid(), 7), ERR_OK);
    assert_int_equal(begin(judged, gettid()), ERR_OK);
    rewrite_through(judged, "judged");
    assert_int_equal(begin(other, 0), ERR_OK);
    assert_null(file->publish);
    rewrite_through(other, "other");
    assert_int_equal(begin(judged, gettid()), ERR_BAD_VERSION);
    assert_true(publish(&waiting));
    assert_false(env.call[0].if_version);
    assert_memory_equal(env.call[0].range.data, "other", 5);
    commit(0, 5, 8, 5);
    handle_close(&env.mount, judged);
    handle_close(&env.mount, other);
}

TEST_F(a_condition_does_not_hold_for_changes_that_others_have_begun)
{
    struct handle *judged = open_file(O_WRONLY);
    struct handle *other = open_file(O_WRONLY);
    assert_int_equal(begin(other, 0), ERR_OK);
    rewrite_through(other, "other");
    assert_int_equal(condition_set(&env.mount, file, gettid(), 7), ERR_OK);
    assert_int_equal(begin(judged, gettid()), ERR_BAD_VERSION);
    expect_view("other");
    assert_true(publish_now(file, NULL));
    assert_false(env.call[0].if_version);
    commit(0, 5, 8, 5);
    handle_close(&env.mount, judged);
    handle_close(&env.mount, other);
}
