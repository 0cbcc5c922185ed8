/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the table of operations. It has a row for every command of the log, with the facts that the replica needs
 * for admission.
 */
#include "common/version.h"
#include "server/tree/tree_operation.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"

/* Each member of a oneof has a row, by the name that it has there. */
static void expect_rows(const ProtobufCMessageDescriptor *oneof)
{
    for (unsigned i = 0; i < oneof->n_fields; i++) {
        const ProtobufCMessage message = {.descriptor = oneof->fields[i].descriptor};
        assert_string_equal(operation_row(&message)->name, oneof->fields[i].name);
    }
}

TEST(every_operation_of_the_protocol_has_a_row)
{
    expect_rows(&wire__op__descriptor);
    expect_rows(&wire__part__descriptor);
}

static bool is_called_x(const Wire__Address *name)
{
    return name->name.len == 1 && name->name.data[0] == 'x';
}

TEST(a_transaction_has_the_properties_of_its_parts)
{
    Wire__RenameOp rename = WIRE__RENAME_OP__INIT;
    Wire__Part parts[] = {WIRE__PART__INIT, WIRE__PART__INIT};
    Wire__Part *pointers[] = {&parts[0], &parts[1]};

    parts[0].body_case = WIRE__PART__BODY_REMOVE;
    parts[0].remove = REMOVE_OP();
    parts[1].body_case = WIRE__PART__BODY_RENAME;
    parts[1].rename = &rename;
    Wire__Op *op = REQUEST_MULTI(pointers, 2)->op;
    assert_false(tree_op_grows(op));
    assert_false(tree_op_makes_name(op, is_called_x));
    rename.to = WIRE(Address, address, .name = wire_bytes("x", 1));
    assert_true(tree_op_makes_name(op, is_called_x));
    parts[1].body_case = WIRE__PART__BODY_WRITE;
    parts[1].write = WRITE_OP();
    assert_true(tree_op_grows(op));
    assert_false(tree_op_makes_name(op, is_called_x));
}

TEST(an_operation_that_frees_space_does_not_count_as_growing)
{
    Wire__XattrOp xattr = WIRE__XATTR_OP__INIT;
    Wire__StageOp stage = WIRE__STAGE_OP__INIT;

    Wire__Op *op = OP(XATTR, xattr, &xattr);
    assert_true(tree_op_grows(op));
    xattr.remove = true;
    assert_false(tree_op_grows(op));
    op->body_case = WIRE__OP__BODY_STAGE;
    op->stage = &stage;
    assert_true(tree_op_grows(op));
    stage.drop = true;
    assert_false(tree_op_grows(op));
}
