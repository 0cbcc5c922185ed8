/* SPDX-License-Identifier: Apache-2.0
 *
 * Packed names against a model: any names come and go, and a view keeps those of its moment.
 */
#include "server/zk/zk_packed.h"

#include <unistd.h>

#include "common/jute.h"
#include "server/tree/tree.h"
#include "server/zk/zk_name.h"
#include "tests/lib/test.h"

#define NAMES  20000u
#define STEPS  100000u
#define VIEWS  3u
#define ROUNDS 8u

static struct node_name name_of(size_t number, char text[static 64])
{
    /* Some names that ZooKeeper does not allow, and some that look like their escaped forms. */
    static const char *const starts[] = {"", "node-", "caf\xE9 ", "caf%e9", "%41"};
    int len = snprintf(text, 64, "%s%zu", starts[number % 5], number);

    return (struct node_name){.len = (size_t)len, .bytes = (const uint8_t *)text};
}

struct model {
    size_t memory;
    struct zk_packed packed;
    bool there[NAMES];
    struct zk_packed_view views[VIEWS];
    bool seen[VIEWS][NAMES];
    unsigned seed;
};

static size_t pick(struct model *model, size_t count)
{
    return (size_t)rand_r(&model->seed) % count;
}

static void flip(struct model *model, size_t number)
{
    char text[64];
    struct node_name name = name_of(number, text);
    uint64_t cookie = tree_cookie(name);
    enum err err = model->there[number]
                       ? zk_packed_remove(&model->packed, cookie, name.bytes, name.len)
                       : zk_packed_add(&model->packed, cookie, name.bytes, name.len);

    assert_int_equal(err, ERR_OK);
    model->there[number] = !model->there[number];
}

/* Takes the names out of a view: exactly those of its moment, each once. */
static void check_view(struct model *model, size_t view)
{
    const struct buffer *names = NULL;
    bool *left = model->seen[view];

    while ((names = zk_packed_next(&model->views[view])) != NULL) {
        struct jute_in in = jute_in(names->data, names->len);
        while (in.left != 0) {
            struct jute_bytes shown = jute_bytes(&in);
            char text[80] = "";
            const char *digits = text;
            size_t number = 0;
            assert_false(in.bad);
            assert_true(shown.len < sizeof(text));
            memcpy(text, shown.data, shown.len);
            digits += strncmp(text, "node-", 5) == 0      ? 5
                      : strncmp(text, "caf%e9 ", 7) == 0  ? 7
                      : strncmp(text, "caf%25e9", 8) == 0 ? 8
                      : strncmp(text, "%41", 3) == 0      ? 3
                                                          : 0;
            number = strtoul(digits, NULL, 10);
            assert_true(number < NAMES && left[number]);
            left[number] = false;
        }
    }
    for (size_t i = 0; i < NAMES; i++) {
        assert_false(left[i]);
    }
    zk_packed_view_done(&model->views[view]);
}

static void look(struct model *model, size_t view)
{
    check_view(model, view);
    assert_int_equal(zk_packed_view_open(&model->packed, &model->views[view]), ERR_OK);
    memcpy(model->seen[view], model->there, sizeof(model->there));
}

TEST(a_view_has_the_names_of_its_moment_whatever_changes)
{
    const char *given = getenv("SEED");
    struct model *model = calloc(1, sizeof(*model));
    size_t bytes = 0;

    assert_non_null(model);
    model->seed = given != NULL ? (unsigned)strtoul(given, NULL, 10) : (unsigned)getpid();
    print_message("SEED=%u\n", model->seed);
    zk_packed_init(&model->packed, &model->memory);
    for (size_t round = 0; round < ROUNDS; round++) {
        for (size_t step = 0; step < STEPS / ROUNDS; step++) {
            size_t number = pick(model, NAMES);
            /* They become many, few, and many again. */
            if (model->there[number] == (round % 4 == 2) || pick(model, 4) == 0) {
                flip(model, number);
            }
            if (pick(model, 2000) == 0) {
                look(model, pick(model, VIEWS));
            }
        }
    }
    for (size_t i = 0; i < NAMES; i++) {
        char text[64];
        struct node_name name = name_of(i, text);
        bytes += model->there[i] ? 4 + zk_name_len(name.bytes, name.len) : 0;
    }
    assert_int_equal(model->packed.bytes, bytes);
    for (size_t i = 0; i < NAMES; i++) {
        if (model->there[i]) {
            flip(model, i);
        }
    }
    assert_int_equal(model->packed.bytes, 0);
    assert_int_equal(model->packed.count, 0);
    for (size_t i = 0; i < VIEWS; i++) {
        look(model, i);
        check_view(model, i);
    }
    zk_packed_done(&model->packed);
    assert_int_equal(model->memory, 0);
    free(model);
}

TEST(names_take_not_much_more_memory_than_an_answer)
{
    size_t memory = 0;
    struct zk_packed packed;
    char text[64];

    zk_packed_init(&packed, &memory);
    for (size_t i = 0; i < NAMES * 5; i += 5) {
        struct node_name name = name_of(i, text);
        assert_int_equal(zk_packed_add(&packed, tree_cookie(name), name.bytes, name.len), ERR_OK);
    }
    assert_true(memory < packed.bytes * 2);
    for (size_t i = 0; i < NAMES * 5; i += 5) {
        struct node_name name = name_of(i, text);
        if (i % 100 != 0) {
            assert_int_equal(zk_packed_remove(&packed, tree_cookie(name), name.bytes, name.len),
                             ERR_OK);
        }
    }
    assert_true(memory < packed.bytes * 8);
    zk_packed_done(&packed);
    assert_int_equal(memory, 0);
}

/* Such names cannot be split into pages, and each insert visits all of them. An attacker must not stall the loop so.
 * The first word is that of the hash's secret, and a factor becomes 0. */
TEST(many_names_with_one_cookie_are_refused)
{
    size_t memory = 0;
    struct zk_packed packed;
    enum err err = ERR_OK;
    char text[64];

    zk_packed_init(&packed, &memory);
    for (size_t i = 0; i < NAMES && err == ERR_OK; i++) {
        (void)snprintf(text, sizeof(text), "\xb8\xfe\x6c\x39\x23\xa4\x4b\xbe%08zuaaaaaaaaaaaaaaaa",
                       i);
        struct node_name name = {.len = 32, .bytes = (const uint8_t *)text};
        err = zk_packed_add(&packed, tree_cookie(name), name.bytes, name.len);
    }
    assert_int_equal(err, ERR_TOO_BIG);
    assert_in_range(packed.count, 100, 2000);
    zk_packed_done(&packed);
    assert_int_equal(memory, 0);
}
