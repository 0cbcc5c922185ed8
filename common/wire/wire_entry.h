/* SPDX-License-Identifier: Apache-2.0
 *
 * Unpacks the messages of log entries (wire.c). Whether that succeeds decides what an entry does, so the rule depends on the
 * feature level.
 */
#pragma once

#include "common/wire/wire.h"

/* From this level on, only its length limits the memory for a log entry. */
#define FEATURE_TINY_PARTS 25u

/* Like wire_unpack_strict, for a message that an entry has stored. That function has the limit of the lower levels. */
enum err wire_unpack_logged(const ProtobufCMessageDescriptor *type, const uint8_t *bytes,
                            size_t len, uint32_t level, ProtobufCMessage **out);

/* The same for wire_unpack_in_place and the Command of an entry. */
enum err wire_unpack_entry(const uint8_t *bytes, size_t len, uint32_t level,
                           ProtobufCMessage **out);
