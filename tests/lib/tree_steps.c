/* SPDX-License-Identifier: Apache-2.0
 *
 * The state behind the steps of the tree's tests. It owns all memory that the steps return.
 */
#include "tests/lib/tree_steps.h"

struct tree_fixture *tested;
struct tree_fixture *other_tree;
struct steps_found last_read;
uint64_t random_state;

/* ---- trees ---- */

static void drop_other_tree(void)
{
    void *state = other_tree;

    other_tree = NULL;
    if (state != NULL) {
        (void)fixture_teardown(&state);
    }
}

void swap_trees(void)
{
    struct tree_fixture *was_tested = tested;

    tested = other_tree;
    other_tree = was_tested;
}

void start_tree(uint32_t level)
{
    drop_other_tree();
    other_tree = tested;
    tested = fixture_new();
    open_session(1);
    if (level != FEATURE_BASE) {
        raise_level(level);
    }
}

int steps_setup(uint32_t level, void (*prepare)(void))
{
    tested = NULL; /* A failed teardown may have left a tree. */
    start_tree(level);
    if (prepare != NULL) {
        prepare();
    }
    return 0;
}

int steps_teardown(void **state)
{
    (void)state;
    drop_other_tree();
    swap_trees();
    drop_other_tree();
    return 0;
}

/* ---- steps ---- */

enum err open_numbered_session(uint32_t number, bool in_order)
{
    uint8_t bytes[PASSWORD_BYTES] = {0};

    put_be32(bytes, number);
    Wire__SessionOpenOp *op = WIRE(SessionOpenOp, session_open_op, .in_order = in_order,
                                   .password = wire_bytes(bytes, sizeof(bytes)),
                                   .nonce = wire_bytes(bytes, sizeof(bytes)));
    return apply_as_leader(REQUEST_OP(SESSION_OPEN, session_open, op));
}

void become_client_with(ProtobufCBinaryData ids)
{
    tested->identity = *WIRE(Identity, identity, .zookeeper = ids);
}

void make_numbered_files(const char *prefix, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        make_file(formatted("%s%zu", prefix, i), "text");
    }
}

/* The parts added so far, each packed as its own MultiOp. Protobuf unpacks such a concatenation as one MultiOp with all
 * the parts. */
static struct buffer packed_parts;

void add_part(Wire__Part *part)
{
    assert_ok(
        wire_pack(&WIRE(MultiOp, multi_op, .parts = &part, .n_parts = 1)->base, &packed_parts));
}

Wire__Request *added_parts(void)
{
    static ProtobufCMessage *multi;
    static Wire__Op op;
    static Wire__Request request;

    wire_free(multi);
    assert_ok(
        wire_unpack(&wire__multi_op__descriptor, packed_parts.data, packed_parts.len, &multi));
    buffer_clear(&packed_parts);
    op = *OP(MULTI, multi, (Wire__MultiOp *)multi);
    request = *REQUEST(OP, op, &op);
    return &request;
}

/* ---- reading ---- */

const struct tree_identity *current_reader(void)
{
    static struct tree_identity reader;

    reader = fixture_reader(tested);
    return &reader;
}

enum err steps_read(const struct tree_address *at, uint64_t offset, uint64_t len)
{
    buffer_clear(&last_read.data);
    return tree_read(TREE, at, current_reader(), offset, len, &last_read.attr, &last_read.data);
}

void expect_data_at(const char *path, uint64_t offset, const void *bytes, size_t len)
{
    assert_ok(read_range(path, offset, len));
    assert_int_equal(last_read.data.len, len);
    assert_true(len == 0 || memcmp(last_read.data.data, bytes, len) == 0);
}

struct tree_quota quota_above(const char *path)
{
    struct tree_quota quota;

    if (!tree_quota_get(TREE, attr_of(path).ino, &quota)) {
        return (struct tree_quota){.ino = UINT64_MAX};
    }
    return quota;
}

size_t count_tree_rows(const char *prefix)
{
    size_t len = strlen(prefix);
    size_t count = 0;

    for (const struct omap_entry *row = omap_seek(tested->rows, prefix, len);
         row != NULL && row->key_len >= len && memcmp(row->key, prefix, len) == 0;
         row = omap_next(tested->rows, row)) {
        count += row->deleted ? 0 : 1;
    }
    return count;
}

/* ---- test data ---- */

/* Takes ownership of the string, and frees the oldest one. */
static char *keep(char *text)
{
    static char *texts[16];
    static size_t count;
    char **slot = &texts[count++ % COUNT(texts)];

    assert_non_null(text);
    free(*slot);
    *slot = text;
    return text;
}

char *repeated(char letter, size_t count)
{
    return memset(keep(calloc(1, count + 1)), letter, count);
}

const char *random_tree_path(const char *letters, size_t depth_max)
{
    size_t depth = 1 + random_below(depth_max);
    char *path = keep(calloc(1, 2 * depth + 1));

    for (size_t i = 0; i < depth; i++) {
        path[2 * i] = '/';
        path[2 * i + 1] = letters[random_below(strlen(letters))];
    }
    return path;
}
