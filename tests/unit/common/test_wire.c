/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of common/wire: messages are unpacked as they were packed, and untrusted bytes do no harm.
 */
#include "common/wire/wire.h"

#include "common/base/version.h"
#include "common/wire/frame.h"
#include "tests/lib/asserts.h"
#include "tests/lib/messages.h"

#define RANDOM_ROUNDS 20000u
#define COMMAND       (&wire__command__descriptor)
#define UNKNOWN_FIELD 0xe0, 0x76, 0x01 /* field 1900 with the value 1 */
#define BYTES(...)    (const uint8_t[]){__VA_ARGS__}, sizeof((const uint8_t[]){__VA_ARGS__})

static struct buffer packed;
static ProtobufCMessage *message; /* the result of the last `unpack` */
static unsigned seed;

static int teardown(UNUSED void **state)
{
    buffer_done(&packed);
    packed.max = 0;
    seed = 0;
    return 0;
}

FIXTURE(void, NULL, teardown);

static size_t below(size_t limit)
{
    return (size_t)rand_r(&seed) % limit;
}

/* Packs a write command, which has several levels of messages. */
static void pack_command(void)
{
    Wire__Range *ranges[] = {WIRE(Range, range, .offset = 3, .data = wire_bytes("content", 7))};
    uint32_t groups[] = {4, 24};
    Wire__Command *command =
        WIRE(Command, command, .session = 7, .sequence = 9,
             .identity = WIRE(Identity, identity, .uid = 1000, .groups = groups, .n_groups = 2),
             .op = REQUEST_WRITE(AT("/a/b"), .ranges = ranges, .n_ranges = 1)->op);

    assert_ok(wire_pack(&command->base, &packed));
}

static enum err unpack_as(bool strict, const ProtobufCMessageDescriptor *type, const uint8_t *bytes,
                          size_t len)
{
    wire_free(message);
    message = NULL;
    const uint8_t *copy = exact_copy(bytes, len);
    enum err err = strict ? wire_unpack_strict(type, copy, len, FEATURE_TINY_PARTS - 1, &message)
                          : wire_unpack(type, copy, len, &message);
    assert_int_equal(err, message != NULL ? ERR_OK : ERR_MALFORMED);
    return err;
}

#define unpack(...)        unpack_as(false, __VA_ARGS__)
#define unpack_strict(...) unpack_as(true, __VA_ARGS__)

TEST_F(a_message_is_unpacked_as_it_was_packed)
{
    pack_command();
    assert_ok(unpack_strict(COMMAND, packed.data, packed.len));
    const Wire__Command *command = (const Wire__Command *)message;
    assert_int_equal(command->session, 7);
    assert_int_equal(command->sequence, 9);
    assert_int_equal(command->identity->n_groups, 2);
    assert_int_equal(command->identity->groups[1], 24);
    assert_int_equal(command->op->body_case, WIRE__OP__BODY_WRITE);
    const Wire__WriteOp *write = command->op->write;
    assert_bytes(write->at->path.data, write->at->path.len, "/a/b");
    assert_int_equal(write->n_ranges, 1);
    assert_int_equal(write->ranges[0]->offset, 3);
    assert_bytes(write->ranges[0]->data.data, write->ranges[0]->data.len, "content");
}

TEST_F(packing_appends_and_changes_nothing_if_the_result_is_too_big)
{
    static uint8_t raw[FRAME_RAW_BYTES_MAX + 1];
    ProtobufCBinaryData commands[] = {wire_bytes("twelve bytes", 12)};
    Wire__Forward *forward = WIRE(Forward, forward, .commands = commands, .n_commands = 1);
    Wire__Ping *ping = WIRE(Ping, ping, .ping = 5);

    buffer_append(&packed, "xy", 2);
    assert_ok(wire_pack(&ping->base, &packed));
    packed.max = 10;
    assert_int_equal(wire_pack(&forward->base, &packed), ERR_TOO_BIG);
    assert_int_equal(wire_frame(&forward->base, NULL, 0, &packed), ERR_TOO_BIG);
    packed.max = 0;
    assert_int_equal(wire_frame(&ping->base, raw, sizeof(raw), &packed), ERR_TOO_BIG);
    assert_bytes(packed.data, packed.len, "xy\x08\x05");
    assert_ok(wire_frame(&ping->base, raw, FRAME_RAW_BYTES_MAX, &packed));
}

TEST_F(a_frame_holds_a_message_and_raw_bytes)
{
    Wire__Raft *raft = WIRE(Raft, raft, .term = 3, .entry_count = 1);
    struct frame frame;

    assert_ok(wire_frame(&WIRE_TO_PEER(RAFT, .raft = raft)->base, "entry", 5, &packed));
    assert_int_equal(frame_parse(packed.data, packed.len, &frame), FRAME_WHOLE);
    assert_int_equal(frame.total_len, packed.len);
    assert_bytes(frame.raw, frame.raw_len, "entry");
    assert_ok(unpack(&wire__peer_message__descriptor, frame.message, frame.message_len));
    assert_int_equal(((Wire__PeerMessage *)message)->raft->term, 3);
}

TEST_F(the_bytes_of_a_plain_command_are_not_copied)
{
    const Wire__Command *command = WIRE(
        Command, command, .op = REQUEST_WRITE(AT("/a"), .append = wire_bytes("content", 7))->op);

    assert_ok(wire_pack(&command->base, &packed));
    wire_free(message);
    assert_ok(wire_unpack_in_place(COMMAND, packed.data, packed.len, FEATURE_LEVEL_MAX, &message));
    command = (const Wire__Command *)message;
    assert_ptr_equal(command->op->write->append.data,
                     memmem(packed.data, packed.len, "content", 7));
}

TEST_F(an_unknown_field_is_tolerated_in_messages_and_refused_in_entries)
{
    /* Command { op { write { ranges { unknown } } } } */
    static const uint8_t nested[] = {0x32, 9, 0x12, 7, 0x22, 5, 0x08, 1, UNKNOWN_FIELD};

    pack_command();
    buffer_append(&packed, BYTES(UNKNOWN_FIELD));
    assert_ok(unpack(COMMAND, packed.data, packed.len));
    assert_int_equal(unpack_strict(COMMAND, packed.data, packed.len), ERR_MALFORMED);
    assert_ok(unpack(COMMAND, nested, sizeof(nested)));
    assert_int_equal(unpack_strict(COMMAND, nested, sizeof(nested)), ERR_MALFORMED);
}

TEST(an_envelope_without_a_body_is_malformed)
{
    assert_int_equal(unpack(&wire__to_replica__descriptor, NULL, 0), ERR_MALFORMED);
    assert_int_equal(unpack(&wire__to_replica__descriptor, BYTES(UNKNOWN_FIELD)), ERR_MALFORMED);
    assert_int_equal(unpack(COMMAND, BYTES(0x32, 0)), ERR_MALFORMED); /* Command { op {} } */
    assert_ok(unpack_strict(COMMAND, NULL, 0));
}

/* The messages are CreateOp { kind } and ToClient { event { kind } }. */
TEST(an_unknown_enum_number_is_malformed)
{
    assert_ok(unpack(&wire__create_op__descriptor, BYTES(0x10, 8)));
    assert_int_equal(unpack(&wire__create_op__descriptor, BYTES(0x10, 9)), ERR_MALFORMED);
    assert_int_equal(unpack(&wire__to_client__descriptor, BYTES(0x22, 2, 0x10, 99)), ERR_MALFORMED);
}

TEST_F(a_message_that_is_cut_is_refused_unless_the_cut_is_between_two_fields)
{
    size_t accepted = 0;

    pack_command();
    for (size_t len = 0; len < packed.len; len++) {
        accepted += unpack_strict(COMMAND, packed.data, len) == ERR_OK;
    }
    assert_true(accepted < 6);
}

TEST_F(random_bytes_do_no_harm)
{
    static const ProtobufCMessageDescriptor *const types[] = {COMMAND,
                                                              &wire__to_replica__descriptor,
                                                              &wire__to_client__descriptor,
                                                              &wire__peer_message__descriptor,
                                                              &wire__answer__descriptor,
                                                              &wire__reclaim__descriptor};
    uint8_t bytes[96];

    for (unsigned round = 0; round < RANDOM_ROUNDS; round++) {
        size_t len = below(sizeof(bytes));
        for (size_t i = 0; i < len; i++) {
            /* Small numbers are valid tags and lengths more often. */
            bytes[i] = (uint8_t)below(below(4) != 0 ? 64 : 256);
        }
        unpack_as(/* strict */ below(2) == 0, types[round % COUNT(types)], bytes, len);
    }
}

TEST_F(changed_messages_do_no_harm)
{
    for (unsigned round = 0; round < RANDOM_ROUNDS; round++) {
        buffer_clear(&packed);
        pack_command();
        for (unsigned i = 0; i < 1 + round % 3; i++) {
            packed.data[below(packed.len)] = (uint8_t)below(256);
        }
        unpack_strict(COMMAND, packed.data, packed.len);
    }
}

/* If our parser accepts the bytes, protobuf-c must accept them too, and both results must pack to the same bytes. */
static void compare_with_protobuf_c(const uint8_t *bytes, size_t len)
{
    if (unpack(COMMAND, bytes, len) != ERR_OK) {
        return;
    }
    ProtobufCMessage *theirs = protobuf_c_message_unpack(COMMAND, /* allocator */ NULL, len, bytes);
    assert_non_null(theirs);
    buffer_clear(&packed);
    assert_ok(wire_pack(theirs, &packed));
    size_t their_len = packed.len;
    assert_ok(wire_pack(message, &packed));
    assert_int_equal(packed.len, 2 * their_len);
    assert_true(their_len == 0 || memcmp(packed.data, packed.data + their_len, their_len) == 0);
    wire_free(message);
    if (wire_unpack_in_place(COMMAND, bytes, len, FEATURE_TINY_PARTS - 1, &message) == ERR_OK) {
        assert_ok(wire_pack(message, &packed));
        assert_int_equal(packed.len, 3 * their_len);
        assert_true(their_len == 0 ||
                    memcmp(packed.data, packed.data + 2 * their_len, their_len) == 0);
    }
    protobuf_c_message_free_unpacked(theirs, /* allocator */ NULL);
}

TEST_F(our_parser_agrees_with_protobuf_c)
{
    /* These fields of a command are combined in any order, also twice. */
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

    for (unsigned round = 0; round < RANDOM_ROUNDS; round++) {
        uint8_t bytes[4 * sizeof(fields[0].bytes)];
        size_t len = 0;
        for (size_t i = below(5); i > 0; i--) {
            size_t which = below(COUNT(fields));
            memcpy(bytes + len, fields[which].bytes, fields[which].len);
            len += fields[which].len;
        }
        if (len > 0 && round % 4 == 0) {
            bytes[below(len)] = (uint8_t)below(256);
        }
        compare_with_protobuf_c(bytes, len);
    }
}

TEST(a_message_that_would_take_far_more_memory_than_its_bytes_is_refused)
{
    static uint8_t bytes[FRAME_BYTES_MAX + 1];

    /* Each element of Reclaim { nodes {} nodes {} ... } has two bytes. */
    for (size_t i = 0; i < FRAME_BYTES_MAX; i += 2) {
        bytes[i] = 0x12;
    }
    assert_ok(unpack(&wire__reclaim__descriptor, bytes, 4096));
    assert_int_equal(unpack(&wire__reclaim__descriptor, bytes, FRAME_BYTES_MAX), ERR_MALFORMED);
    assert_int_equal(unpack(&wire__reclaim__descriptor, bytes, FRAME_BYTES_MAX + 1), ERR_MALFORMED);
}

TEST_F(a_log_entry_whose_fields_merge_in_quadratic_space_is_refused_at_each_level)
{
    Wire__Range *range = WIRE(Range, range, .offset = 0);
    Wire__CreateOp *create = WIRE(
        CreateOp, create_op, .content = WIRE(WriteOp, write_op, .ranges = &range, .n_ranges = 1));
    const ProtobufCMessageDescriptor *type = &wire__create_op__descriptor;

    for (size_t copies = 1; copies <= 10000; copies++) {
        assert_ok(wire_pack(&create->base, &packed));
        if (copies == 2) {
            assert_ok(
                wire_unpack_strict(type, packed.data, packed.len, FEATURE_LEVEL_MAX, &message));
            wire_free(message);
        }
    }
    for (uint32_t level = FEATURE_TINY_PARTS - 1; level <= FEATURE_LEVEL_MAX; level++) {
        assert_int_equal(wire_unpack_strict(type, packed.data, packed.len, level, &message),
                         ERR_MALFORMED);
    }
}

TEST_F(a_transaction_of_tiny_parts_unpacks_but_old_levels_still_skip_its_entry)
{
    static Wire__Part *parts[MULTI_PARTS_LIMIT];
    Wire__Part *part = PART(CREATE, create, WIRE(CreateOp, create_op, .at = AT_PATH("/a", 2)));
    ProtobufCMessage *entry = NULL;

    for (size_t i = 0; i < COUNT(parts); i++) {
        parts[i] = part;
    }
    Wire__MultiOp *multi = WIRE(MultiOp, multi_op, .parts = parts, .n_parts = COUNT(parts));
    assert_ok(
        wire_pack(&WIRE(Command, command, .op = WIRE_OP(MULTI, .multi = multi))->base, &packed));
    assert_ok(wire_unpack(COMMAND, packed.data, packed.len, &entry));
    wire_free(entry);
    assert_ok(wire_unpack_in_place(&wire__command__descriptor, packed.data, packed.len,
                                   FEATURE_TINY_PARTS, &entry));
    wire_free(entry);
    assert_int_equal(wire_unpack_in_place(&wire__command__descriptor, packed.data, packed.len,
                                          FEATURE_TINY_PARTS - 1, &entry),
                     ERR_MALFORMED);
}

TEST_F(a_message_with_much_data_has_the_same_bytes_as_protobuf_c_gives_it)
{
    static uint8_t data[FILE_BYTES_MAX] = {1, 2, 3};
    static uint8_t wanted[COMMAND_BYTES_MAX];
    Wire__Range *ranges[] = {WIRE(Range, range, .offset = 3, .data = wire_bytes(data, sizeof data)),
                             WIRE(Range, range, .offset = 5)};
    const Wire__WriteOp *write = WRITE_OP(.ranges = ranges, .n_ranges = 2, .upload = 7);

    assert_ok(wire_pack(&write->base, &packed));
    assert_int_equal(packed.len, wire__write_op__pack(write, wanted));
    assert_memory_equal(packed.data, wanted, packed.len);
}

TEST_F(the_largest_patch_is_accepted)
{
    static Wire__Range range[PATCH_RANGES_MAX];
    Wire__Range *ranges[PATCH_RANGES_MAX];

    for (size_t i = 0; i < PATCH_RANGES_MAX; i++) {
        range[i] = *WIRE(Range, range, .offset = i, .data = wire_bytes("x", 1));
        ranges[i] = &range[i];
    }
    assert_ok(wire_pack(&WRITE_OP(.ranges = ranges, .n_ranges = PATCH_RANGES_MAX)->base, &packed));
    assert_ok(unpack_strict(&wire__write_op__descriptor, packed.data, packed.len));
}
