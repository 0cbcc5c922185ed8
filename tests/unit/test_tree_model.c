/* SPDX-License-Identifier: Apache-2.0
 *
 * Random operations on the tree and on a naive model of it (tree_model.h). Both must answer the same and look the same; the same entries applied to a second
 * tree, which is closed and opened on the way, must give the same digests and rows.
 */
#include "common/limits.h"
#include "common/version.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"
#include "tests/lib/tree_fixture.h"
#include "tests/lib/tree_model.h"

#define SEEDS        12u
#define STEPS        600u
#define DEPTH_MAX    4u
#define PATH_TEXT    (2u * DEPTH_MAX + 1u)
#define COMPARE_EACH 50u

/* One run: the tree, the model, and the applied entries. */
struct run {
    uint64_t random;
    struct tree_fixture *fixture;
    struct model model;
    struct buffer entries; /* a sequence of records: be32 length, then bytes */
    struct buffer digests; /* the digest after each entry, as be64 */
};

/* ---- the run ---- */

static uint64_t below(struct run *run, uint64_t limit)
{
    return fixture_random(&run->random) % limit;
}

/* "/a", "/c/b", ...: few names, so that they collide. */
static void random_path(struct run *run, char path[static PATH_TEXT])
{
    size_t depth = 1 + below(run, DEPTH_MAX);

    for (size_t i = 0; i < depth; i++) {
        path[2 * i] = '/';
        path[2 * i + 1] = (char)('a' + (int)below(run, 3));
    }
    path[2 * depth] = '\0';
}

/* Makes random data: mostly short, sometimes too long for a node's row. */
static size_t random_bytes(struct run *run, uint8_t bytes[static MODEL_BYTES])
{
    size_t len = below(run, 4) == 0 ? below(run, MODEL_BYTES) : below(run, 20);

    memset(bytes, (int)('a' + below(run, 26)), len);
    return len;
}

static enum err step_create(struct run *run, enum err *out_expected)
{
    static const enum node_kind kinds[] = {NODE_PLAIN, NODE_PLAIN, NODE_FILE,
                                           NODE_DIR,   NODE_DIR,   NODE_SYMLINK};
    enum node_kind kind = kinds[below(run, sizeof(kinds) / sizeof(kinds[0]))];
    uint8_t bytes[MODEL_BYTES];
    size_t len = below(run, 2) == 0 ? 0 : random_bytes(run, bytes);
    char path[PATH_TEXT];

    random_path(run, path);
    Wire__CreateOp *op =
        CREATE_OP(.kind = (Wire__Kind)kind, .mode = 0755, .data = wire_bytes(bytes, len));
    op->ephemeral = below(run, 6) == 0;
    *out_expected = model_create(&run->model, path, kind, op->ephemeral, &op->data);
    return fixture_create_with(run->fixture, path, op);
}

static enum err step_write(struct run *run, enum err *out_expected)
{
    Wire__WriteOp op = WIRE__WRITE_OP__INIT;
    Wire__Range range = WIRE__RANGE__INIT;
    Wire__Range *ranges[] = {&range};
    uint8_t bytes[MODEL_BYTES];
    uint8_t more[MODEL_BYTES];
    char path[PATH_TEXT];

    random_path(run, path);
    op.truncate = below(run, 2) == 0;
    op.truncate_bytes = below(run, 3) == 0 ? below(run, MODEL_BYTES) : 0;
    op.if_version = below(run, 8) == 0;
    op.version = (uint32_t)below(run, 3);
    range.offset = below(run, MODEL_BYTES);
    range.data = wire_bytes(bytes, random_bytes(run, bytes));
    op.ranges = ranges;
    op.n_ranges = below(run, 2);
    op.append = wire_bytes(more, below(run, 2) == 0 && op.truncate ? random_bytes(run, more) : 0);
    op.keeps_face = below(run, 2) == 0;
    *out_expected = model_write(&run->model, path, &op);
    return fixture_write_with(run->fixture, path, &op);
}

static enum err step_remove(struct run *run, enum err *out_expected)
{
    Wire__RemoveWhat what = (Wire__RemoveWhat)below(run, 3);
    char path[PATH_TEXT];

    random_path(run, path);
    if (below(run, 8) == 0) {
        *out_expected = model_remove_subtree(&run->model, path);
        return fixture_remove_subtree(run->fixture, path);
    }
    *out_expected = model_remove(&run->model, path, what);
    return fixture_remove(run->fixture, path, what);
}

static enum err step_rename(struct run *run, enum err *out_expected)
{
    static const int flags[] = {FIXTURE_RENAME, FIXTURE_RENAME, FIXTURE_NO_REPLACE,
                                FIXTURE_EXCHANGE};
    int flag = flags[below(run, sizeof(flags) / sizeof(flags[0]))];
    char from[PATH_TEXT];
    char to[PATH_TEXT];

    random_path(run, from);
    random_path(run, to);
    *out_expected = model_rename(&run->model, from, to, flag);
    return fixture_rename(run->fixture, from, to, flag);
}

static enum err step_link(struct run *run, enum err *out_expected)
{
    char path[PATH_TEXT];
    char to[PATH_TEXT];

    random_path(run, path);
    random_path(run, to);
    *out_expected = model_link(&run->model, path, to);
    return fixture_link(run->fixture, path, to);
}

/* Sets a random quota, mostly generous enough for operations to succeed. */
static enum err step_quota(struct run *run, enum err *out_expected)
{
    Wire__QuotaOp op = WIRE__QUOTA_OP__INIT;
    char path[PATH_TEXT] = "/";

    if (below(run, 6) != 0) {
        random_path(run, path);
    }
    op.set_nodes = below(run, 2) == 0;
    op.set_bytes = !op.set_nodes || below(run, 2) == 0;
    op.nodes_max = op.set_nodes && below(run, 3) != 0 ? below(run, 30) : 0;
    op.bytes_max = op.set_bytes && below(run, 3) != 0 ? below(run, 6 * MODEL_BYTES) : 0;
    *out_expected = model_quota(&run->model, path, &op);
    return fixture_quota(run->fixture, path, &op);
}

/* Checks that every node of the model is in the tree, unchanged. The counts of children show that the tree has no
 * other nodes. */
static void compare(struct run *run)
{
    struct model *model = &run->model;

    for (size_t i = 0; i < model->count; i++) {
        struct model_node *node = &model->nodes[i];
        struct buffer data = {0};
        struct node_attr attr;
        char path[64];
        if (!node->live) {
            continue;
        }
        model_path(model, i, path);
        struct tree_address at = {.path = (const uint8_t *)path, .path_len = strlen(path)};
        struct tree_identity trusted = {.trusted = true};
        assert_int_equal(tree_read(run->fixture->tree, &at, &trusted, 0, UINT64_MAX, &attr, &data),
                         ERR_OK);
        assert_int_equal(attr.kind, node->kind);
        assert_int_equal(attr.version, node->version);
        assert_int_equal(attr.creates, node->creates);
        assert_int_equal(attr.children, model_children(model, i, false));
        assert_int_equal(attr.owner, node->owned ? run->fixture->session : 0);
        assert_int_equal(attr.within != 0,
                         i != 0 && !node->owned && model_is_kept(model, node->parent));
        assert_int_equal(attr.subdirs, model_children(model, i, true));
        assert_int_equal(attr.links, model_links(model, i));
        assert_int_equal(data.len, node->data_len);
        if (data.len != 0) {
            assert_memory_equal(data.data, node->data, data.len);
        }
        assert_true(node->ino == 0 || node->ino == attr.ino);
        node->ino = attr.ino;
        buffer_done(&data);
    }
    fixture_recount(run->fixture);
}

static void record(struct run *run)
{
    const struct buffer *packed = &run->fixture->packed;

    assert_int_equal(buffer_append_be32(&run->entries, (uint32_t)packed->len), ERR_OK);
    assert_int_equal(buffer_append(&run->entries, packed->data, packed->len), ERR_OK);
    assert_int_equal(buffer_append_be64(&run->digests, tree_digest(run->fixture->tree)), ERR_OK);
}

static void expect_equal_rows(const struct omap *a, const struct omap *b)
{
    const struct omap_entry *x = omap_seek(a, "", 0);
    const struct omap_entry *y = omap_seek(b, "", 0);

    assert_int_equal(omap_count(a), omap_count(b));
    while (x != NULL && y != NULL) {
        assert_int_equal(x->key_len, y->key_len);
        assert_memory_equal(x->key, y->key, x->key_len);
        assert_int_equal(x->value_len, y->value_len);
        if (x->value_len != 0) {
            assert_memory_equal(x->value, y->value, x->value_len);
        }
        x = omap_next(a, x);
        y = omap_next(b, y);
    }
    assert_true(x == NULL && y == NULL);
}

/* Applies the recorded entries to a second tree. */
static void replay(struct run *run)
{
    struct tree_fixture *second = fixture_new();
    size_t count = 0;

    for (size_t at = 0; at < run->entries.len; count++) {
        size_t len = get_be32(run->entries.data + at);
        (void)fixture_apply_bytes(second, run->entries.data + at + 4, len);
        assert_true(tree_digest(second->tree) == get_be64(run->digests.data + 8 * count));
        if (below(run, 20) == 0) {
            fixture_reopen(second);
            assert_true(tree_digest(second->tree) == get_be64(run->digests.data + 8 * count));
        }
        at += 4 + len;
    }
    assert_int_equal(count, STEPS + 2);
    expect_equal_rows(run->fixture->rows, second->rows);
    fixture_free(second);
}

static void run_seed(uint64_t seed)
{
    static struct run run;
    static enum err (*const steps[])(struct run *, enum err *) = {
        step_create, step_create, step_create, step_write, step_write, step_remove,
        step_rename, step_rename, step_quota,  step_link,  step_link};

    run = (struct run){.random = seed, .fixture = fixture_new()};
    run.model.nodes[0] = (struct model_node){.live = true, .kind = NODE_DIR};
    model_set_data(&run.model.nodes[0], (const uint8_t *)"", 0);
    run.model.count = 1;
    fixture_open(run.fixture, 1);
    record(&run);
    assert_int_equal(fixture_raise(run.fixture, FEATURE_SUBTREES), ERR_OK);
    record(&run);
    for (unsigned i = 0; i < STEPS; i++) {
        enum err expected = ERR_OK;
        enum err err = steps[below(&run, sizeof(steps) / sizeof(steps[0]))](&run, &expected);
        if (err != expected) {
            print_error("seed %llu step %u: tree says %s, model says %s\n",
                        (unsigned long long)seed, i, err_name(err), err_name(expected));
        }
        assert_int_equal(err, expected);
        record(&run);
        if (i % COMPARE_EACH == 0 || i + 1 == STEPS) {
            compare(&run);
        }
    }
    replay(&run);
    for (size_t i = 0; i < run.model.count; i++) {
        free(run.model.nodes[i].data);
    }
    buffer_done(&run.entries);
    buffer_done(&run.digests);
    fixture_free(run.fixture);
}

TEST(the_tree_agrees_with_a_naive_model_and_with_a_replay)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        print_message("seed %llu\n", (unsigned long long)seed);
        run_seed(seed);
    }
}
