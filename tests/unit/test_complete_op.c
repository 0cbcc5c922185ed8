/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the fields that the admitting replica fills into the commands of native clients.
 */
#include "server/native/complete_op.h"

#include "common/limits.h"
#include "common/version.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"

static uint8_t default_bytes[] = "default";
static uint8_t own_bytes[] = "own";
static const struct buffer acl = {.data = default_bytes, .len = sizeof default_bytes - 1};
static const struct buffer none;
static const struct op_context with_acl = {.level = FEATURE_LEVEL_MAX, .acl = &acl};
static const struct op_context plain = {.level = FEATURE_LEVEL_MAX, .acl = &none};

static void assert_bytes(const ProtobufCBinaryData *bytes, const char *text)
{
    assert_int_equal(bytes->len, strlen(text));
    if (bytes->len != 0) {
        assert_memory_equal(bytes->data, text, bytes->len);
    }
}

static Wire__Op op_of_create(Wire__CreateOp *create)
{
    Wire__Op op = WIRE__OP__INIT;

    op.body_case = WIRE__OP__BODY_CREATE;
    op.create = create;
    return op;
}

TEST(a_new_node_gets_the_default_acl_unless_it_has_one)
{
    Wire__CreateOp create = WIRE__CREATE_OP__INIT;
    Wire__Op op = op_of_create(&create);
    struct complete_op with;

    assert_int_equal(complete_op_init(&with, &op, &with_acl), ERR_OK);
    assert_bytes(&with.op.create->acl, "default");
    complete_op_done(&with);
    assert_bytes(&create.acl, ""); /* the incoming message is unchanged */
    create.acl = wire_bytes(own_bytes, sizeof own_bytes - 1);
    assert_int_equal(complete_op_init(&with, &op, &with_acl), ERR_OK);
    assert_bytes(&with.op.create->acl, "own");
    complete_op_done(&with);
}

TEST(without_a_default_nothing_is_filled_in)
{
    Wire__Op op = op_of_create(CREATE_OP());
    struct complete_op with;

    assert_int_equal(complete_op_init(&with, &op, &plain), ERR_OK);
    assert_bytes(&with.op.create->acl, "");
    complete_op_done(&with);
}

TEST(a_setattr_is_completed_only_if_it_sets_an_acl)
{
    Wire__SetattrOp setattr = WIRE__SETATTR_OP__INIT;
    struct complete_op with;

    Wire__Op *op = OP(SETATTR, setattr, &setattr);
    setattr.set_mode = true;
    assert_int_equal(complete_op_init(&with, op, &with_acl), ERR_OK);
    assert_bytes(&with.op.setattr->acl, "");
    complete_op_done(&with);
    setattr.set_mode = false;
    setattr.set_acl = true;
    assert_int_equal(complete_op_init(&with, op, &with_acl), ERR_OK);
    assert_bytes(&with.op.setattr->acl, "default");
    complete_op_done(&with);
}

TEST(parts_of_a_transaction_are_completed_too)
{
    Wire__CreateOp create = WIRE__CREATE_OP__INIT;
    Wire__RemoveOp remove = WIRE__REMOVE_OP__INIT;
    Wire__Part parts[2] = {WIRE__PART__INIT, WIRE__PART__INIT};
    Wire__Part *pointers[] = {&parts[0], &parts[1]};
    struct complete_op with;

    parts[0].body_case = WIRE__PART__BODY_REMOVE;
    parts[0].remove = &remove;
    parts[1].body_case = WIRE__PART__BODY_CREATE;
    parts[1].create = &create;
    assert_int_equal(complete_op_init(&with, REQUEST_MULTI(pointers, 2)->op, &with_acl), ERR_OK);
    assert_int_equal(with.op.multi->n_parts, 2);
    assert_ptr_equal(with.op.multi->parts[0]->remove, &remove);
    assert_bytes(&with.op.multi->parts[1]->create->acl, "default");
    complete_op_done(&with);
    assert_ptr_equal(parts[1].create, &create);
    assert_bytes(&create.acl, "");
}

TEST(parts_of_a_transaction_have_no_more_rights_than_the_client)
{
    Wire__Part parts[2] = {WIRE__PART__INIT, WIRE__PART__INIT};
    Wire__Part *pointers[] = {&parts[0], &parts[1]};
    struct op_context context = plain;
    struct complete_op with;

    Wire__WriteOp *claimed =
        WRITE_OP(.bytes_max = FILE_BYTES_LIMIT, .keeps_face = true, .fence = 7);
    parts[0].body_case = WIRE__PART__BODY_WRITE;
    parts[0].write = claimed;
    Wire__CreateOp *create = CREATE_OP(.content = claimed);
    parts[1].body_case = WIRE__PART__BODY_CREATE;
    parts[1].create = create;
    Wire__Op *op = REQUEST_MULTI(pointers, 2)->op;
    context.file_bytes_max = 2 * FILE_BYTES_MAX;
    context.fence = 9;
    context.keeps_face = true;
    assert_int_equal(complete_op_init(&with, op, &context), ERR_OK);
    for (size_t i = 0; i < 2; i++) {
        const Wire__Part *part = with.op.multi->parts[i];
        const Wire__WriteOp *write = i == 0 ? part->write : part->create->content;
        assert_int_equal(write->bytes_max, context.file_bytes_max);
        assert_int_equal(write->fence, context.fence);
        assert_false(write->keeps_face);
    }
    complete_op_done(&with);
    context.level = FEATURE_FILES; /* at this level, parts have none of these fields */
    assert_int_equal(complete_op_init(&with, op, &context), ERR_OK);
    assert_int_equal(with.op.multi->parts[0]->write->bytes_max, 0);
    assert_int_equal(with.op.multi->parts[0]->write->fence, 0);
    complete_op_done(&with);
}

TEST(only_an_admin_may_name_the_key_that_made_a_node)
{
    static const char holder[] =
        "host 1 mkdir\0key 0123"; /* a zero and eight bytes after the text */
    Wire__CreateOp create = WIRE__CREATE_OP__INIT;
    Wire__Op op = op_of_create(&create);
    struct op_context context = plain;
    struct complete_op with;

    create.holder = wire_bytes(holder, sizeof holder - 1);
    assert_int_equal(complete_op_init(&with, &op, &context), ERR_OK);
    assert_bytes(&with.op.create->holder, "host 1 mkdir");
    complete_op_done(&with);
    context.is_admin = true;
    for (context.key = 0; context.key < 2; context.key++) {
        assert_int_equal(complete_op_init(&with, &op, &context), ERR_OK);
        assert_int_equal(with.op.create->holder.len, sizeof holder - 1);
        assert_memory_equal(with.op.create->holder.data, holder, sizeof holder - 1);
        complete_op_done(&with);
    }
}

TEST(a_transaction_cannot_hide_its_parts_in_a_stage)
{
    struct complete_op with;

    Wire__Op *op =
        OP(MULTI, multi, WIRE(MultiOp, multi_op, .stage = 1, .stage_parts = 1, .part_count = 1));
    assert_int_equal(complete_op_init(&with, op, &plain), ERR_UNSUPPORTED);
    complete_op_done(&with);
}
