/* SPDX-License-Identifier: Apache-2.0
 *
 * The table of feature levels is complete, and no request reaches a replica that does not know all of it.
 */
#include <stdlib.h>

#include "common/base/version.h"
#include "common/wire/wire_level.h"
#include "tests/lib/tree_steps.h"

/* Above every field number and enum value of wire.proto. */
#define NUMBER_MAX 100u

#define LEVEL_RELEASED 24u /* the level of the last release */
/* The fields and enum values of requests that have no row. A new one needs a row; this number rises only with the floor. */
#define KNOWN_TO_THE_FLOOR 97u

/* How many fields and enum values each level has added, counted at every place where they can occur. */
struct census {
    unsigned added[FEATURE_LEVEL_MAX + 1];
    unsigned without_row;
};

static void count(struct census *census, uint32_t level, const char *type, uint32_t number,
                  bool exists)
{
    if (level != WIRE_LEVEL_NONE && !exists) {
        fail_msg("number %u of %s does not exist, but has a row in common/wire/wire_level.c",
                 number, type);
    } else if (level != WIRE_LEVEL_NONE) {
        census->added[level]++;
    } else if (exists) {
        census->without_row++;
    }
}

static void count_enum(struct census *census, const ProtobufCEnumDescriptor *type)
{
    assert_true(type->values[type->n_values - 1].value < (int)NUMBER_MAX);
    for (uint32_t value = 0; value < NUMBER_MAX; value++) {
        count(census, wire_enum_level(type, value), type->name, value,
              protobuf_c_enum_descriptor_get_value(type, (int)value) != NULL);
    }
}

static void count_message(struct census *census, const ProtobufCMessageDescriptor *type)
{
    assert_true(type->n_fields == 0 || type->fields[type->n_fields - 1].id < NUMBER_MAX);
    for (uint32_t number = 1; number < NUMBER_MAX; number++) {
        const ProtobufCFieldDescriptor *field =
            protobuf_c_message_descriptor_get_field(type, number);
        uint32_t level = wire_field_level(type, number);
        count(census, level, type->name, number, field != NULL);
        /* The contents of a new field must not change the counts of the released levels. */
        struct census later = {0};
        bool is_new = level > LEVEL_RELEASED && level != WIRE_LEVEL_NONE;
        struct census *inner = is_new ? &later : census;
        if (field != NULL && field->type == PROTOBUF_C_TYPE_MESSAGE) {
            count_message(inner, field->descriptor);
        } else if (field != NULL && field->type == PROTOBUF_C_TYPE_ENUM) {
            count_enum(inner, field->descriptor);
        }
        census->without_row += later.without_row;
    }
}

TEST(everything_in_a_log_entry_has_a_level_and_released_levels_stay)
{
    static const unsigned released[LEVEL_RELEASED + 1] = {0,  416, 0,  102, 98, 14, 34, 53, 60,
                                                          12, 0,   15, 83,  48, 3,  18, 35, 13,
                                                          3,  9,   12, 4,   3,  36, 16};
    struct census census = {0};

    count_message(&census, &wire__command__descriptor);
    assert_int_equal(census.without_row, 0);
    for (size_t level = 0; level < COUNT(released); level++) {
        if (census.added[level] != released[level]) {
            fail_msg("released level %zu has %u fields and values instead of %u", level,
                     census.added[level], released[level]);
        }
    }
}

TEST(only_the_reads_that_the_floor_knows_lack_a_row)
{
    struct census census = {0};

    count_message(&census, &wire__request__descriptor);
    assert_int_equal(census.without_row, KNOWN_TO_THE_FLOOR);
}

static void expect_only_from(uint32_t level, Wire__Request *request)
{
    assert_ok(wire_downgrade(&request->base, level));
    assert_err(wire_downgrade(&request->base, level - 1), ERR_OLD_REPLICAS);
}

/* Puts an empty message into each field of the oneof in `holder`, which is the request or a part of it. */
static void expect_each_body_only_from_its_level(Wire__Request *request, ProtobufCMessage *holder)
{
    const ProtobufCMessageDescriptor *type = holder->descriptor;

    for (unsigned i = 0; i < type->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &type->fields[i];
        const ProtobufCMessageDescriptor *body_type = field->descriptor;
        if ((field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) == 0) {
            continue;
        }
        void *body = malloc(body_type->sizeof_message);
        assert_non_null(body);
        protobuf_c_message_init(body_type, body);
        memcpy((uint8_t *)holder + field->offset, &body, sizeof(body));
        memcpy((uint8_t *)holder + field->quantifier_offset, &field->id, sizeof(field->id));
        expect_only_from(wire_field_level(type, field->id), request);
        free(body);
    }
}

TEST(each_operation_and_part_is_refused_below_its_level)
{
    Wire__Request *change = REQUEST(OP, op, WIRE(Op, op, ));
    Wire__Request *transaction =
        TRANSACTION(PART_CREATE("/a", NODE_DIR), PART_CREATE("/b", NODE_DIR));

    expect_each_body_only_from_its_level(change, &change->op->base);
    expect_each_body_only_from_its_level(transaction, &transaction->op->multi->parts[1]->base);
}

TEST(a_newer_field_or_enum_value_is_refused_at_any_depth)
{
    Wire__Address *past = WIRE(Address, address, .ino = 2, .zxid = 1ull << 32);

    expect_only_from(FEATURE_HISTORY,
                     REQUEST(LOOKUP, lookup, WIRE(LookupRead, lookup_read, .at = past)));
    expect_only_from(FEATURE_HISTORY, REQUEST_WRITE(AT_INO(3), .from = past));
    expect_only_from(FEATURE_NEW_FILES, REQUEST_CREATE(AT_INO(2), .posix_acl = wire_text("x")));
    expect_only_from(FEATURE_NEW_FILES,
                     TRANSACTION(PART_CREATE("/a", NODE_DIR),
                                 PART_CREATE("/a/b", NODE_FILE, .unfinished = true)));
    expect_only_from(FEATURE_ZOOKEEPER,
                     REQUEST_LOCK(2, .space = WIRE__LOCK_SPACE__LOCK_SPACE_SLOTS));
}

TEST(hints_are_dropped_only_for_replicas_that_do_not_know_them)
{
    Wire__Request *request = REQUEST_CREATE(AT_INO(2), .mode = 0644, .umasked = 022);

    assert_ok(wire_downgrade(&request->base, FEATURE_POSIX));
    assert_int_equal(request->op->create->umasked, 022);
    assert_ok(wire_downgrade(&request->base, FEATURE_ZOOKEEPER));
    assert_int_equal(request->op->create->umasked, 0);
    assert_int_equal(request->op->create->mode, 0644);
}
