/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of common/wire: messages come back as they were, and untrusted bytes do no harm.
 */
#include "common/wire.h"

#include "common/frame.h"
#include "common/limits.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"
#include "tests/lib/tree_fixture.h"

#define RANDOM_ROUNDS 20000u

/* A write command with a message in a message in a message. */
static void pack_command(struct buffer *out)
{
    Wire__Range range = WIRE__RANGE__INIT;
    Wire__Range *ranges[] = {&range};
    uint32_t groups[] = {4, 24};

    range.offset = 3;
    range.data = wire_bytes("content", 7);
    Wire__Command *command =
        WIRE(Command, command, .session = 7, .sequence = 9,
             .identity = WIRE(Identity, identity, .uid = 1000, .groups = groups, .n_groups = 2),
             .op = REQUEST_WRITE(AT("/a/b"), .ranges = ranges, .n_ranges = 1)->op);
    assert_int_equal(wire_pack(&command->base, out), ERR_OK);
}

/* Unpacks a copy in a block of exactly `len` bytes, so that the address sanitizer sees every overread. */
static enum err unpack_copy(const ProtobufCMessageDescriptor *type, const uint8_t *bytes,
                            size_t len, bool strict)
{
    uint8_t *copy = malloc(len != 0 ? len : 1);
    ProtobufCMessage *message = NULL;
    enum err err = ERR_OK;

    assert_non_null(copy);
    if (len != 0) {
        memcpy(copy, bytes, len);
    }
    err = strict ? wire_unpack_strict(type, copy, len, &message)
                 : wire_unpack(type, copy, len, &message);
    assert_true((err == ERR_OK) == (message != NULL));
    wire_free(message);
    free(copy);
    return err;
}

TEST(message_comes_back_as_it_was)
{
    struct buffer packed = {0};
    ProtobufCMessage *message = NULL;

    pack_command(&packed);
    assert_int_equal(
        wire_unpack_strict(&wire__command__descriptor, packed.data, packed.len, &message), ERR_OK);
    const Wire__Command *command = (const Wire__Command *)message;
    assert_int_equal(command->session, 7);
    assert_int_equal(command->sequence, 9);
    assert_int_equal(command->identity->n_groups, 2);
    assert_int_equal(command->identity->groups[1], 24);
    assert_int_equal(command->op->body_case, WIRE__OP__BODY_WRITE);
    assert_int_equal(command->op->write->at->path.len, 4);
    assert_memory_equal(command->op->write->at->path.data, "/a/b", 4);
    assert_int_equal(command->op->write->n_ranges, 1);
    assert_int_equal(command->op->write->ranges[0]->offset, 3);
    assert_memory_equal(command->op->write->ranges[0]->data.data, "content", 7);
    wire_free(message);
    buffer_done(&packed);
}

TEST(free_of_nothing_is_fine)
{
    wire_free(NULL);
}

TEST(pack_appends_after_existing_bytes)
{
    struct buffer out = {0};

    Wire__Ping *ping = WIRE(Ping, ping, .ping = 5);
    assert_int_equal(buffer_append(&out, "xy", 2), ERR_OK);
    assert_int_equal(wire_pack(&ping->base, &out), ERR_OK);
    assert_int_equal(out.len, 4);
    assert_memory_equal(out.data, "xy\x08\x05", 4);
    buffer_done(&out);
}

TEST(pack_beyond_the_maximum_changes_nothing)
{
    struct buffer out = {.max = 10};

    ProtobufCBinaryData commands[] = {wire_bytes("twelve bytes", 12)};
    Wire__Forward *forward = WIRE(Forward, forward, .commands = commands, .n_commands = 1);
    assert_int_equal(buffer_append(&out, "xy", 2), ERR_OK);
    assert_int_equal(wire_pack(&forward->base, &out), ERR_TOO_BIG);
    assert_int_equal(out.len, 2);
    assert_int_equal(wire_frame(&forward->base, NULL, 0, &out), ERR_TOO_BIG);
    assert_int_equal(out.len, 2);
    buffer_done(&out);
}

TEST(frame_holds_message_and_raw_bytes)
{
    struct buffer out = {0};
    struct frame frame = {0};
    ProtobufCMessage *message = NULL;

    Wire__PeerMessage *peer =
        WIRE(PeerMessage, peer_message, .body_case = WIRE__PEER_MESSAGE__BODY_RAFT,
             .raft = WIRE(Raft, raft, .term = 3, .entry_count = 1));
    assert_int_equal(wire_frame(&peer->base, "entry", 5, &out), ERR_OK);
    assert_int_equal(frame_parse(out.data, out.len, &frame), FRAME_WHOLE);
    assert_int_equal(frame.total_len, out.len);
    assert_int_equal(frame.raw_len, 5);
    assert_memory_equal(frame.raw, "entry", 5);
    assert_int_equal(
        wire_unpack(&wire__peer_message__descriptor, frame.message, frame.message_len, &message),
        ERR_OK);
    assert_int_equal(((Wire__PeerMessage *)message)->raft->term, 3);
    wire_free(message);
    buffer_done(&out);
}

TEST(frame_with_too_many_raw_bytes_is_refused)
{
    struct buffer out = {0};
    Wire__Ping ping = WIRE__PING__INIT;
    uint8_t *raw = calloc(1, FRAME_RAW_BYTES_MAX + 1);

    assert_non_null(raw);
    assert_int_equal(buffer_append(&out, "xy", 2), ERR_OK);
    assert_int_equal(wire_frame(&ping.base, raw, FRAME_RAW_BYTES_MAX + 1, &out), ERR_TOO_BIG);
    assert_int_equal(out.len, 2);
    assert_int_equal(wire_frame(&ping.base, raw, FRAME_RAW_BYTES_MAX, &out), ERR_OK);
    free(raw);
    buffer_done(&out);
}

/* Field 1900, a number of one byte. */
static const uint8_t unknown_field[] = {0xe0, 0x76, 0x01};

TEST(unknown_field_is_tolerated_in_messages_and_refused_in_entries)
{
    struct buffer packed = {0};

    pack_command(&packed);
    assert_int_equal(buffer_append(&packed, unknown_field, sizeof(unknown_field)), ERR_OK);
    assert_int_equal(unpack_copy(&wire__command__descriptor, packed.data, packed.len, false),
                     ERR_OK);
    assert_int_equal(unpack_copy(&wire__command__descriptor, packed.data, packed.len, true),
                     ERR_MALFORMED);
    buffer_done(&packed);
}

TEST(unknown_field_in_a_repeated_submessage_is_refused_in_entries)
{
    /* Command { op { write { ranges { unknown } } } } */
    const uint8_t bytes[] = {0x32, 9, 0x12, 7, 0x22, 5, 0x08, 1, 0xe0, 0x76, 0x01};

    assert_int_equal(unpack_copy(&wire__command__descriptor, bytes, sizeof(bytes), false), ERR_OK);
    assert_int_equal(unpack_copy(&wire__command__descriptor, bytes, sizeof(bytes), true),
                     ERR_MALFORMED);
}

TEST(envelope_without_a_body_is_malformed)
{
    const uint8_t empty_op[] = {0x32, 0};

    assert_int_equal(unpack_copy(&wire__to_replica__descriptor, NULL, 0, false), ERR_MALFORMED);
    assert_int_equal(
        unpack_copy(&wire__to_replica__descriptor, unknown_field, sizeof(unknown_field), false),
        ERR_MALFORMED);
    assert_int_equal(unpack_copy(&wire__command__descriptor, empty_op, sizeof(empty_op), false),
                     ERR_MALFORMED);
    assert_int_equal(unpack_copy(&wire__command__descriptor, NULL, 0, true), ERR_OK);
}

TEST(unknown_enum_number_is_malformed)
{
    /* CreateOp { kind }, and ToClient { event { kind } } */
    const uint8_t known[] = {0x10, 8};
    const uint8_t unknown[] = {0x10, 9};
    const uint8_t deep[] = {0x22, 2, 0x10, 99};

    assert_int_equal(unpack_copy(&wire__create_op__descriptor, known, sizeof(known), false),
                     ERR_OK);
    assert_int_equal(unpack_copy(&wire__create_op__descriptor, unknown, sizeof(unknown), false),
                     ERR_MALFORMED);
    assert_int_equal(unpack_copy(&wire__to_client__descriptor, deep, sizeof(deep), false),
                     ERR_MALFORMED);
}

TEST(every_cut_of_a_message_is_refused_or_a_message)
{
    struct buffer packed = {0};
    size_t refused = 0;

    pack_command(&packed);
    for (size_t len = 0; len < packed.len; len++) {
        if (unpack_copy(&wire__command__descriptor, packed.data, len, true) == ERR_MALFORMED) {
            refused++;
        }
    }
    /* A cut between two fields leaves a valid message; every other cut is refused. */
    assert_true(refused + 6 > packed.len);
    buffer_done(&packed);
}

static const ProtobufCMessageDescriptor *const types[] = {
    &wire__command__descriptor,      &wire__to_replica__descriptor, &wire__to_client__descriptor,
    &wire__peer_message__descriptor, &wire__answer__descriptor,     &wire__reclaim__descriptor,
};

TEST(random_bytes_do_no_harm)
{
    uint64_t seed = 1;
    uint8_t bytes[96];

    for (unsigned round = 0; round < RANDOM_ROUNDS; round++) {
        size_t len = fixture_random(&seed) % sizeof(bytes);
        for (size_t i = 0; i < len; i++) {
            /* Small numbers are valid tags and lengths more often. */
            uint64_t value = fixture_random(&seed);
            bytes[i] = (uint8_t)((value & 0x300) != 0 ? value % 64 : value);
        }
        unpack_copy(types[round % (sizeof(types) / sizeof(types[0]))], bytes, len, round % 2 == 0);
    }
}

TEST(changed_messages_do_no_harm)
{
    struct buffer packed = {0};
    uint64_t seed = 2;

    pack_command(&packed);
    for (unsigned round = 0; round < RANDOM_ROUNDS; round++) {
        struct buffer changed = {0};
        assert_int_equal(buffer_append(&changed, packed.data, packed.len), ERR_OK);
        for (unsigned i = 0; i < 1 + round % 3; i++) {
            changed.data[fixture_random(&seed) % changed.len] = (uint8_t)fixture_random(&seed);
        }
        unpack_copy(&wire__command__descriptor, changed.data, changed.len, true);
        buffer_done(&changed);
    }
    buffer_done(&packed);
}

/* Unpacks with protobuf-c alone and with ours, and packs again. */
static void expect_as_protobuf_c(const ProtobufCMessageDescriptor *type, const uint8_t *bytes,
                                 size_t len)
{
    ProtobufCMessage *theirs = protobuf_c_message_unpack(type, /* allocator */ NULL, len, bytes);
    ProtobufCMessage *ours = NULL;
    enum err err = wire_unpack(type, bytes, len, &ours);

    assert_true(theirs != NULL || err == ERR_MALFORMED);
    if (ours != NULL) {
        struct buffer packed[2] = {{0}};
        assert_int_equal(wire_pack(theirs, &packed[0]), ERR_OK);
        assert_int_equal(wire_pack(ours, &packed[1]), ERR_OK);
        assert_int_equal(packed[0].len, packed[1].len);
        if (packed[0].len != 0) {
            assert_memory_equal(packed[0].data, packed[1].data, packed[0].len);
        }
        buffer_done(&packed[0]);
        buffer_done(&packed[1]);
    }
    if (theirs != NULL) {
        protobuf_c_message_free_unpacked(theirs, /* allocator */ NULL);
    }
    wire_free(ours);
}

TEST(our_parser_agrees_with_protobuf_c)
{
    /* Fields of a command in any order, also twice; numbers that are longer than they need to be, or negative. */
    static const struct {
        uint8_t len;
        uint8_t bytes[18];
    } fields[] = {
        {2, {0x08, 1}},                                               /* session */
        {4, {0x08, 0x81, 0x80, 0}},                                   /* session, overlong value */
        {3, {0x88, 0, 5}},                                            /* session, overlong tag */
        {11, {0x10, 255, 255, 255, 255, 255, 255, 255, 255, 255, 1}}, /* epoch */
        {2, {0x38, 1}},                                               /* enforces_limits */
        {3, {0x38, 0x80, 2}},                                         /* enforces_limits = 256 */
        {8, {0x2a, 6, 0x10, 9, 0xba, 1, 1, 'w'}},                     /* identity { uid writer } */
        {6, {0x2a, 4, 0x22, 2, 4, 24}},                               /* identity { groups } */
        {4, {0x2a, 2, 0x18, 7}},                                      /* identity { gid } */
        {9, {0x32, 7, 0x12, 5, 0x0a, 3, 0x0a, 1, '/'}},        /* op { write { at { path } } } */
        {6, {0x32, 4, 0x12, 2, 0x10, 1}},                      /* op { write { truncate } } */
        {8, {0x32, 6, 0x12, 0, 0x0a, 2, 0x10, 2}},             /* op { write create { kind } } */
        {6, {0x32, 4, 0x0a, 2, 0x10, 99}},                     /* op { create { kind } }, unknown */
        {4, {0x2a, 2, 0xba, 1}},                               /* cut off */
        {3, {0xe0, 0x76, 1}},                                  /* an unknown field */
        {7, {0x88, 0x80, 0x80, 0x80, 0x80, 0, 5}},             /* a session whose tag is too long */
        {9, {0x2a, 0x82, 0x80, 0x80, 0x80, 0x80, 0, 0x18, 7}}, /* identity, overlong length */
    };
    uint64_t seed = 3;

    for (unsigned round = 0; round < RANDOM_ROUNDS; round++) {
        uint8_t bytes[4 * sizeof(fields[0].bytes)];
        size_t len = 0;
        for (uint64_t i = fixture_random(&seed) % 5; i > 0; i--) {
            size_t which = fixture_random(&seed) % (sizeof(fields) / sizeof(fields[0]));
            memcpy(bytes + len, fields[which].bytes, fields[which].len);
            len += fields[which].len;
        }
        if (len > 0 && round % 4 == 0) {
            bytes[fixture_random(&seed) % len] = (uint8_t)fixture_random(&seed);
        }
        expect_as_protobuf_c(&wire__command__descriptor, bytes, len);
    }
}

TEST(message_that_would_take_far_more_memory_than_its_bytes_is_refused)
{
    const size_t len = FRAME_BYTES_MAX;
    uint8_t *bytes = malloc(len + 1);

    assert_non_null(bytes);
    /* Two bytes an element: Reclaim { nodes {} nodes {} ... }. */
    for (size_t i = 0; i < len; i += 2) {
        bytes[i] = 0x12;
        bytes[i + 1] = 0;
    }
    assert_int_equal(unpack_copy(&wire__reclaim__descriptor, bytes, len, false), ERR_MALFORMED);
    /* A Reclaim of 4096 bytes is accepted. */
    assert_int_equal(unpack_copy(&wire__reclaim__descriptor, bytes, 4096, false), ERR_OK);
    /* Longer than a frame can be. */
    assert_int_equal(unpack_copy(&wire__reclaim__descriptor, bytes, len + 1, false), ERR_MALFORMED);
    free(bytes);
}

TEST(largest_patch_is_accepted)
{
    Wire__Range *ranges[PATCH_RANGES_MAX];
    struct buffer packed = {0};

    for (size_t i = 0; i < PATCH_RANGES_MAX; i++) {
        ranges[i] = malloc(sizeof(*ranges[i]));
        assert_non_null(ranges[i]);
        wire__range__init(ranges[i]);
        ranges[i]->offset = i;
        ranges[i]->data = wire_bytes("x", 1);
    }
    Wire__WriteOp *write = WRITE_OP(.ranges = ranges, .n_ranges = PATCH_RANGES_MAX);
    assert_int_equal(wire_pack(&write->base, &packed), ERR_OK);
    assert_int_equal(unpack_copy(&wire__write_op__descriptor, packed.data, packed.len, true),
                     ERR_OK);
    for (size_t i = 0; i < PATCH_RANGES_MAX; i++) {
        free(ranges[i]);
    }
    buffer_done(&packed);
}
