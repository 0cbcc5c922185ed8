/* SPDX-License-Identifier: Apache-2.0
 *
 * The kinds of operations that the log can hold. They are taken from the descriptors of wire.proto, so a new operation
 * is missing until a simulated client or replica uses it. A set has one bit for each field of Op, and then of Part.
 */
#include "common/base/check.h"
#include "tests/sim/sim.h"

#define OPS   wire__op__descriptor
#define PARTS wire__part__descriptor

static const ProtobufCFieldDescriptor *field_at(unsigned at)
{
    return at < OPS.n_fields ? &OPS.fields[at] : &PARTS.fields[at - OPS.n_fields];
}

/* An operation that can also be a part has two bits. */
static uint64_t bits_of(const ProtobufCMessageDescriptor *holder, unsigned number)
{
    const void *kind = protobuf_c_message_descriptor_get_field(holder, number)->descriptor;
    uint64_t set = 0;

    CHECK_OP(OPS.n_fields + PARTS.n_fields, <=, 64);
    for (unsigned at = 0; at < OPS.n_fields + PARTS.n_fields; at++) {
        set |= field_at(at)->descriptor == kind ? UINT64_C(1) << at : 0;
    }
    return set;
}

uint64_t sim_operations_in(const Wire__Op *op)
{
    uint64_t set = bits_of(&OPS, op->body_case);

    for (size_t i = 0; op->body_case == WIRE__OP__BODY_MULTI && i < op->multi->n_parts; i++) {
        set |= bits_of(&PARTS, op->multi->parts[i]->body_case);
    }
    return set;
}

const char *sim_operations_missing(uint64_t set)
{
    for (unsigned at = 0; at < OPS.n_fields + PARTS.n_fields; at++) {
        if ((set >> at & 1) == 0) {
            return field_at(at)->name;
        }
    }
    return NULL;
}
