/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the commands of the log: an input is refused, or it is unchanged after packing and unpacking it again. All
 * replicas must read an entry in the same way.
 */
#include <string.h>

#include "common/base/check.h"
#include "common/base/version.h"
#include "common/wire/wire.h"

/* From the next level on, the strict parser allows more memory than the tolerant one. */
#define LEVEL (FEATURE_TINY_PARTS - 1)

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Checks that packing, unpacking and packing again gives the same bytes. */
static void check_round(const ProtobufCMessage *message)
{
    struct buffer first = {0};
    struct buffer second = {0};
    ProtobufCMessage *again = NULL;

    CHECK(wire_pack(message, &first) == ERR_OK);
    CHECK(wire_unpack_strict(&wire__command__descriptor, first.data, first.len, LEVEL, &again) ==
          ERR_OK);
    CHECK(wire_pack(again, &second) == ERR_OK);
    CHECK_OP(first.len, ==, second.len);
    CHECK(first.len == 0 || memcmp(first.data, second.data, first.len) == 0);
    wire_free(again);
    buffer_done(&second);
    buffer_done(&first);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    ProtobufCMessage *strict = NULL;
    ProtobufCMessage *in_place = NULL;
    ProtobufCMessage *tolerant = NULL;
    enum err err = wire_unpack_strict(&wire__command__descriptor, data, size, LEVEL, &strict);

    CHECK(err == ERR_OK || err == ERR_MALFORMED);
    CHECK(wire_unpack_in_place(&wire__command__descriptor, data, size, LEVEL, &in_place) == err);
    wire_free(in_place);
    if (err == ERR_OK) {
        check_round(strict);
        wire_free(strict);
    }
    /* The tolerant parser accepts everything that the strict parser accepts. */
    err = err == ERR_OK ? wire_unpack(&wire__command__descriptor, data, size, &tolerant) : ERR_OK;
    CHECK(err == ERR_OK);
    wire_free(tolerant);
    return 0;
}
