/* SPDX-License-Identifier: Apache-2.0
 *
 * Feature levels (docs/internals/consensus.md, "Feature levels"): finds the level that a packed command needs, and
 * raises the level of the tree. The levels themselves are in common/wire/wire_level.c.
 *
 * The check reads the packed bytes, because an unpacked command does not show which fields were present. This matters
 * if a command encodes a new field with the field's default value. An older replica would refuse the command because of
 * the unknown field. A newer replica would treat the field as absent and apply the command. The two trees would then
 * diverge.
 *
 * A packed message is a sequence of fields, each a tag (varint of `field << 3 | wire type`) and a value.
 */
#include "common/wire/wire_level.h"
#include "server/tree/ops/operation.h"
#include "server/tree/rollout/pin.h"
#include "server/tree/update/ephemeral.h"

enum wire_type {
    TYPE_VARINT = 0,
    TYPE_64_BITS = 1,
    TYPE_BYTES = 2,
    TYPE_32_BITS = 5,
};

/* The unread bytes of a packed message. */
struct run {
    const uint8_t *at;
    size_t len;
};

struct field {
    uint32_t number;
    uint64_t value;   /* the value of a TYPE_VARINT field, else 0 */
    struct run bytes; /* the value of a TYPE_BYTES field, else empty */
};

static bool take_varint(struct run *run, uint64_t *out)
{
    *out = 0;
    for (unsigned shift = 0; shift < 70 && run->len > 0; shift += 7) {
        uint8_t byte = *run->at++;
        run->len--;
        if (shift < 64) {
            *out |= (uint64_t)(byte & 0x7fu) << shift;
        }
        if ((byte & 0x80u) == 0) {
            return true;
        }
    }
    return false;
}

static bool skip(struct run *run, uint64_t len)
{
    if (len > run->len) {
        return false;
    }
    run->at += len;
    run->len -= len;
    return true;
}

/* Reads the next field. Returns false at the end, or if the bytes are malformed. */
static bool take_field(struct run *run, struct field *out)
{
    uint64_t value = 0;

    *out = (struct field){.number = 0};
    if (!take_varint(run, &value)) {
        return false;
    }
    out->number = (uint32_t)(value >> 3);
    unsigned type = (unsigned)(value & 7u);
    if (type == TYPE_VARINT) {
        return take_varint(run, &out->value);
    }
    if (type == TYPE_64_BITS || type == TYPE_32_BITS) {
        return skip(run, type == TYPE_64_BITS ? 8 : 4);
    }
    if (type != TYPE_BYTES || !take_varint(run, &value)) {
        return false;
    }
    out->bytes = (struct run){.at = run->at, .len = (size_t)value};
    return skip(run, value);
}

/* Returns the level that a packed message needs. No message type contains itself, so the recursion is bounded. */
static uint32_t level_of_message(const ProtobufCMessageDescriptor *message, struct run bytes)
{
    uint32_t level = FEATURE_BASE;
    struct field field;

    while (take_field(&bytes, &field)) {
        const ProtobufCFieldDescriptor *known =
            protobuf_c_message_descriptor_get_field(message, field.number);
        uint32_t of_field = wire_field_level(message, field.number);
        uint32_t of_value = FEATURE_BASE;
        if (known != NULL && known->type == PROTOBUF_C_TYPE_MESSAGE) {
            of_value = level_of_message(known->descriptor, field.bytes);
        } else if (known != NULL && known->type == PROTOBUF_C_TYPE_ENUM) {
            of_value = wire_enum_level(known->descriptor, (uint32_t)field.value);
        }
        level = MAX(level, of_field);
        level = MAX(level, of_value);
    }
    return level;
}

bool message_is_known(const ProtobufCMessageDescriptor *type, const uint8_t *bytes, size_t len,
                      uint32_t level)
{
    return level >= FEATURE_LEVEL_MAX ||
           level_of_message(type, (struct run){.at = bytes, .len = len}) <= level;
}

static bool has_long_path(const ProtobufCMessageDescriptor *message, struct run bytes)
{
    struct field field;

    while (bytes.len > SHORT_PATH_BYTES_MAX && take_field(&bytes, &field)) {
        const ProtobufCFieldDescriptor *known =
            protobuf_c_message_descriptor_get_field(message, field.number);
        if (known == NULL) {
            continue;
        }
        if (message == &wire__address__descriptor &&
            known->offset == offsetof(Wire__Address, path) &&
            field.bytes.len > SHORT_PATH_BYTES_MAX + 1) {
            return true;
        }
        if (known->type == PROTOBUF_C_TYPE_MESSAGE &&
            has_long_path(known->descriptor, field.bytes)) {
            return true;
        }
    }
    return false;
}

bool message_has_valid_paths(const ProtobufCMessageDescriptor *type, const uint8_t *bytes,
                             size_t len, uint32_t level)
{
    return level >= FEATURE_LONG_PATHS ||
           !has_long_path(type, (struct run){.at = bytes, .len = len});
}

bool tree_command_has_valid_paths(const uint8_t *bytes, size_t len, uint32_t level)
{
    return message_has_valid_paths(&wire__command__descriptor, bytes, len, level);
}

bool tree_command_is_known(const uint8_t *bytes, size_t len, uint32_t level)
{
    return message_is_known(&wire__command__descriptor, bytes, len, level);
}

bool level_is_valid(const void *message)
{
    const Wire__FeatureLevelOp *op = message;

    return op->level != 0;
}

/* Raises the feature level. The level is stored in the state row, which the digest does not cover, so it is added to
 * the digest explicitly. */
enum err tree_level_raise(struct apply *apply, const void *message)
{
    const Wire__FeatureLevelOp *op = message;
    struct tree *tree = apply->tree;
    bool is_counted = tree->feature_level >= FEATURE_ZOOKEEPER;
    bool has_old_reports = tree->feature_level < FEATURE_ROLLOUTS;
    uint8_t bytes[4];

    if (op->level <= tree->feature_level) {
        return ERR_OK;
    }
    tree->feature_level = op->level;
    path_cache_clear(tree); /* It has the results of the old access rules. */
    put_be32(bytes, op->level);
    tree->digest = digest_with(tree->digest, bytes, sizeof(bytes));
    if (!is_counted && op->level >= FEATURE_ZOOKEEPER) {
        ephemerals_count(tree);
    }
    if (has_old_reports && op->level >= FEATURE_ROLLOUTS) {
        reports_upgrade(tree);
    }
    return ERR_OK;
}
