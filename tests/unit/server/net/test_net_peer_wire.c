/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of packing Raft messages into frames: they come back whole, and damaged raw bytes are refused.
 */
#include "server/net/peer_wire.h"

#include "common/base/limits.h"
#include "common/wire/frame.h"
#include "tests/lib/asserts.h"

static struct raft_entry *entries[2];
static const struct raft_message sent = {.type = RAFT_MSG_APPEND,
                                         .from = 1,
                                         .to = 2,
                                         .term = 7,
                                         .log_index = 10,
                                         .log_term = 6,
                                         .commit = 9,
                                         .context = 3,
                                         .hint_index = 4,
                                         .hint_term = 5,
                                         .reject = true,
                                         .force = true,
                                         .clock_ns = 8,
                                         .entry_count = 2,
                                         .entries = entries};

/* The frame of `sent`. */
static struct buffer bytes;
static struct frame frame;
static ProtobufCMessage *message;

static struct raft_entry *entry_of(uint64_t index, const char *text)
{
    struct raft_entry *entry = raft_entry_new(RAFT_ENTRY_COMMAND, text, strlen(text));

    assert_non_null(entry);
    entry->index = index;
    entry->term = 7;
    entry->time_ns = -5;
    return entry;
}

static int setup(void **state)
{
    entries[0] = entry_of(11, "first");
    entries[1] = entry_of(12, "");
    assert_ok(peer_wire_pack(&sent, &bytes));
    assert_non_null(buffer_reserve(&bytes, 1)); /* One test reads a byte more. */
    assert_int_equal(frame_parse(bytes.data, bytes.len, &frame), FRAME_WHOLE);
    assert_ok(
        wire_unpack(&wire__peer_message__descriptor, frame.message, frame.message_len, &message));
    *state = ((Wire__PeerMessage *)message)->raft;
    return 0;
}

static int teardown(UNUSED void **state)
{
    raft_entry_unref(entries[0]);
    raft_entry_unref(entries[1]);
    wire_free(message);
    buffer_done(&bytes);
    return 0;
}

FIXTURE(Wire__Raft, setup, teardown);

static void expect_malformed(const Wire__Raft *raft, const uint8_t *raw, size_t len)
{
    assert_int_equal(peer_wire_unpack(raft, raw, len, &(struct raft_message){0}), ERR_MALFORMED);
}

TEST_F(a_message_comes_back_with_all_fields_and_entries)
{
    struct raft_message back;

    assert_ok(peer_wire_unpack(fixture, frame.raw, frame.raw_len, &back));
    assert_int_equal(back.type, RAFT_MSG_APPEND);
    assert_int_equal(back.from, 1);
    assert_int_equal(back.to, 2);
    assert_int_equal(back.term, 7);
    assert_int_equal(back.log_index, 10);
    assert_int_equal(back.log_term, 6);
    assert_int_equal(back.commit, 9);
    assert_int_equal(back.context, 3);
    assert_int_equal(back.hint_index, 4);
    assert_int_equal(back.hint_term, 5);
    assert_true(back.reject && back.force);
    assert_int_equal(back.clock_ns, 8);
    assert_int_equal(back.entry_count, 2);
    assert_int_equal(back.entries[0]->index, 11);
    assert_int_equal(back.entries[0]->term, 7);
    assert_int_equal(back.entries[0]->time_ns, -5);
    assert_int_equal(back.entries[0]->type, RAFT_ENTRY_COMMAND);
    assert_int_equal(back.entries[0]->len, 5);
    assert_memory_equal(back.entries[0]->data, "first", 5);
    assert_int_equal(back.entries[1]->len, 0);
    peer_wire_free(&back);
}

TEST_F(raw_bytes_that_are_cut_or_too_long_are_refused)
{
    for (size_t len = 0; len < frame.raw_len; len++) {
        expect_malformed(fixture, frame.raw, len);
    }
    expect_malformed(fixture, frame.raw, frame.raw_len + 1);
}

TEST(an_entry_longer_than_any_command_is_refused)
{
    const uint8_t header[29] = {[25] = 0xFF, 0xFF, 0xFF, 0xFF};

    expect_malformed(WIRE(Raft, raft, .type = RAFT_MSG_APPEND, .entry_count = 1), header,
                     sizeof header);
}

TEST(unknown_types_and_counts_above_the_limit_are_refused)
{
    expect_malformed(WIRE(Raft, raft, .type = 0), NULL, 0);
    expect_malformed(WIRE(Raft, raft, .type = RAFT_MSG_TRANSFER + 1), NULL, 0);
    expect_malformed(
        WIRE(Raft, raft, .type = RAFT_MSG_APPEND, .entry_count = APPEND_ENTRIES_MAX + 1), NULL, 0);
}
