/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the tree: transactions that take several turns, or more than an entry of the log.
 */
#include "common/version.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"
#include "tests/lib/tree_fixture.h"

static int setup(void **state)
{
    assert_int_equal(fixture_setup(state), 0);
    struct tree_fixture *fixture = *state;
    assert_int_equal(fixture_raise(fixture, FEATURE_ZOOKEEPER), ERR_OK);
    assert_int_equal(fixture_create(fixture, "/d", NODE_DIR, ""), ERR_OK);
    assert_int_equal(fixture_create(fixture, "/f", NODE_FILE, "old"), ERR_OK);
    return 0;
}

FIXTURE(struct tree_fixture, setup, fixture_teardown);

static enum err err_of(const struct tree_fixture *fixture, size_t part)
{
    assert_true(part < fixture->result.part_count);
    return fixture->result.parts[part].err;
}

#define MANY 1200u

static uint64_t nodes_before;
static unsigned turns;

static void expect_nothing_yet(struct tree_fixture *fixture)
{
    struct node_attr attr;

    turns++;
    assert_int_equal(fixture_lookup(fixture, "/d/0", &attr), ERR_NO_NODE);
    assert_int_equal(tree_node_count(fixture->tree), nodes_before);
}

#define STAGE       7u
#define STAGE_PARTS 3u

/* Puts the first parts of a transaction into a stage. */
static void stage_parts(struct tree_fixture *fixture, Wire__MultiOp *op)
{
    size_t each = op->n_parts / STAGE_PARTS;

    op->stage = STAGE;
    op->stage_parts = STAGE_PARTS;
    op->part_count = (uint32_t)op->n_parts;
    for (uint32_t i = 0; i < STAGE_PARTS; i++) {
        struct buffer packed = {0};
        Wire__MultiOp *some = WIRE(MultiOp, multi_op, .parts = op->parts, .n_parts = each);
        assert_int_equal(wire_pack(&some->base, &packed), ERR_OK);
        Wire__StageOp *stage = STAGE_OP(.append = wire_bytes(packed.data, packed.len));
        assert_int_equal(fixture_stage(fixture, STAGE, i, stage), ERR_OK);
        buffer_done(&packed);
        op->parts += each;
        op->n_parts -= each;
    }
}

/* Makes /d/0, /d/1, ... and removes `last`. */
static enum err create_many(struct tree_fixture *fixture, const char *last, bool is_staged)
{
    static struct {
        char path[16];
        Wire__Part part;
        Wire__Address at;
        Wire__CreateOp create;
    } nodes[MANY];
    Wire__Part *parts[MANY + 1];

    for (unsigned i = 0; i < MANY; i++) {
        int len = snprintf(nodes[i].path, sizeof(nodes[i].path), "/d/%u", i);
        wire__part__init(&nodes[i].part);
        wire__address__init(&nodes[i].at);
        wire__create_op__init(&nodes[i].create);
        nodes[i].at.path = wire_bytes(nodes[i].path, (size_t)len);
        nodes[i].create.at = &nodes[i].at;
        nodes[i].create.kind = WIRE__KIND__KIND_FILE;
        nodes[i].part.body_case = WIRE__PART__BODY_CREATE;
        nodes[i].part.create = &nodes[i].create;
        parts[i] = &nodes[i].part;
    }
    parts[MANY] = PART(REMOVE, remove, REMOVE_OP(.at = AT(last)));
    Wire__MultiOp *body = WIRE(MultiOp, multi_op, .parts = parts, .n_parts = MANY + 1);
    Wire__Op *op = OP(MULTI, multi, body);
    if (is_staged) {
        stage_parts(fixture, body);
    }
    turns = 0;
    nodes_before = tree_node_count(fixture->tree);
    fixture->between_turns = expect_nothing_yet;
    enum err err = fixture_apply(fixture, op);
    fixture->between_turns = NULL;
    assert_in_range(turns, 2, 3);
    return err;
}

TEST_F(a_large_transaction_takes_several_turns_and_is_seen_when_it_is_done)
{
    struct node_attr attr;

    assert_int_equal(create_many(fixture, "/none", /* is_staged */ false), ERR_NO_NODE);
    assert_int_equal(tree_node_count(fixture->tree), nodes_before);
    assert_int_equal(err_of(fixture, 0), ERR_ROLLED_BACK);
    fixture_recount(fixture);
    assert_int_equal(create_many(fixture, "/f", /* is_staged */ false), ERR_OK);
    assert_int_equal(fixture->result.change_count, MANY + 1);
    assert_int_equal(tree_node_count(fixture->tree), nodes_before + MANY - 1);
    assert_int_equal(fixture_lookup(fixture, "/d/0", &attr), ERR_OK);
    assert_int_equal(attr.ino, fixture->result.parts[0].ino);
}

TEST_F(a_transaction_larger_than_an_entry_has_its_first_parts_in_a_stage)
{
    struct node_attr attr;

    assert_int_equal(fixture_raise(fixture, FEATURE_LARGE), ERR_OK);
    assert_int_equal(create_many(fixture, "/none", /* is_staged */ true), ERR_NO_NODE);
    assert_int_equal(fixture->result.part_count, MANY + 1);
    assert_int_equal(err_of(fixture, 0), ERR_ROLLED_BACK);
    assert_int_equal(err_of(fixture, MANY), ERR_NO_NODE);
    assert_int_equal(tree_node_count(fixture->tree), nodes_before);
    fixture_recount(fixture);
    assert_int_equal(create_many(fixture, "/f", /* is_staged */ true), ERR_OK);
    for (unsigned i = 0; i < MANY; i++) {
        char path[16];
        (void)snprintf(path, sizeof(path), "/d/%u", i);
        assert_int_equal(fixture_lookup(fixture, path, &attr), ERR_OK);
        assert_int_equal(attr.ino, fixture->result.parts[i].ino);
    }
    /* Each transaction, failed or not, has dropped its stage. */
    Wire__StageOp *again = STAGE_OP(.append = wire_bytes("x", 1));
    assert_int_equal(fixture_stage(fixture, STAGE, 0, again), ERR_OK);
}

TEST_F(a_stage_that_has_no_parts_of_a_transaction_is_malformed)
{
    static const char *const bytes[] = {"x", "\x10\x07\x18\x01" /* another stage */, "\x0a\x00"};
    Wire__Part part = WIRE__PART__INIT;
    Wire__Part *parts[] = {&part};

    assert_int_equal(fixture_raise(fixture, FEATURE_LARGE), ERR_OK);
    part.body_case = WIRE__PART__BODY_REMOVE;
    part.remove = REMOVE_OP(.at = AT("/f"));
    Wire__Op *op = OP(MULTI, multi,
                      WIRE(MultiOp, multi_op, .parts = parts, .n_parts = 1, .stage = STAGE,
                           .stage_parts = 1, .part_count = 2));
    assert_int_equal(fixture_apply(fixture, op), ERR_STAGE_LOST);
    for (size_t i = 0; i < sizeof(bytes) / sizeof(bytes[0]); i++) {
        Wire__StageOp *stage = STAGE_OP(.append = wire_bytes(bytes[i], i == 0   ? 1
                                                                       : i == 1 ? 4
                                                                                : 2));
        assert_int_equal(fixture_stage(fixture, STAGE, 0, stage), ERR_OK);
        assert_int_equal(fixture_apply(fixture, op), ERR_MALFORMED);
        fixture_expect_data(fixture, "/f", "old");
    }
}

TEST_F(a_stage_is_dropped_with_its_transaction_in_any_case)
{
    Wire__Part part = WIRE__PART__INIT;
    Wire__Part *parts[] = {&part, &part};
    Wire__MultiOp body = WIRE__MULTI_OP__INIT;
    Wire__StageOp stage = WIRE__STAGE_OP__INIT;
    struct buffer packed = {0};

    assert_int_equal(fixture_raise(fixture, FEATURE_LARGE), ERR_OK);
    part.body_case = WIRE__PART__BODY_REMOVE;
    part.remove = REMOVE_OP(.at = AT("/f"));
    Wire__MultiOp *staged = WIRE(MultiOp, multi_op, .parts = parts, .n_parts = 2);
    assert_int_equal(wire_pack(&staged->base, &packed), ERR_OK);
    Wire__Op *op = OP(MULTI, multi, &body);
    body.stage = STAGE;
    for (body.stage_parts = 2; body.stage_parts > 0; body.stage_parts--) {
        body.part_count = body.stage_parts; /* too few: each staged part holds two changes */
        stage.append = wire_bytes(packed.data, packed.len);
        assert_int_equal(fixture_stage(fixture, STAGE, 0, &stage), ERR_OK);
        assert_int_equal(fixture_apply(fixture, op),
                         body.stage_parts == 2 ? ERR_STAGE_LOST : ERR_MALFORMED);
        fixture_expect_data(fixture, "/f", "old");
    }
    assert_int_equal(fixture_stage(fixture, STAGE, 0, &stage), ERR_OK);
    buffer_done(&packed);
}
