/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of packed names against a model. Names are added and removed, and each view must keep showing the names that
 * existed when it was opened.
 */
#include "server/zk/zk_packed.h"

#include <unistd.h>

#include "common/wire/jute.h"
#include "server/tree/tree.h"
#include "server/zk/zk_name.h"
#include "tests/lib/asserts.h"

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

static size_t memory;
static struct zk_packed packed;
static bool exists[5 * NAMES];
static struct zk_packed_view views[VIEWS];
static bool in_view[VIEWS][NAMES];

static int setup(UNUSED void **state)
{
    memset(exists, 0, sizeof exists);
    zk_packed_init(&packed, &memory);
    return 0;
}

static int teardown(UNUSED void **state)
{
    zk_packed_done(&packed);
    assert_int_equal(memory, 0);
    return 0;
}

FIXTURE(void, setup, teardown);

/* Adds the name, or removes it if it exists. */
static void flip(size_t number)
{
    char text[64];
    struct node_name name = name_of(number, text);

    if (exists[number]) {
        zk_packed_remove(&packed, tree_cookie(name), name.bytes, name.len);
    } else {
        assert_ok(zk_packed_add(&packed, tree_cookie(name), name.bytes, name.len));
    }
    exists[number] = !exists[number];
}

/* Returns the number of a name as clients see it. */
static size_t number_of(struct jute_bytes shown)
{
    static const char *const starts[] = {"node-", "caf%e9 ", "caf%25e9", "%41", ""};
    const char *text = formatted("%.*s", (int)shown.len, (const char *)shown.data);
    size_t i = 0;

    while (strncmp(text, starts[i], strlen(starts[i])) != 0) {
        i++;
    }
    return strtoul(text + strlen(starts[i]), NULL, 10);
}

/* Reads and closes a view. It must have exactly the names of its moment, each once. */
static void check_view(size_t view)
{
    const struct buffer *names = NULL;

    while ((names = zk_packed_next(&views[view])) != NULL) {
        for (struct jute_in in = jute_in(names->data, names->len); in.left != 0;) {
            size_t number = number_of(jute_bytes(&in));
            assert_true(!in.bad && number < NAMES && in_view[view][number]);
            in_view[view][number] = false;
        }
    }
    assert_null(memchr(in_view[view], true, NAMES));
    zk_packed_view_done(&views[view]);
}

static void reopen_view(size_t view)
{
    check_view(view);
    zk_packed_view_open(&packed, &views[view]);
    memcpy(in_view[view], exists, NAMES);
}

TEST_F(a_view_has_the_names_of_its_moment_whatever_changes)
{
    unsigned seed = test_seed((uint64_t)getpid());
    char text[64];

    for (size_t step = 0; step < STEPS; step++) {
        size_t number = (size_t)rand_r(&seed) % NAMES;
        bool shrinks =
            step / (STEPS / ROUNDS) % 4 == 2; /* The names become many, few, and many again. */
        if (exists[number] == shrinks || rand_r(&seed) % 4 == 0) {
            flip(number);
        }
        if (rand_r(&seed) % 2000 == 0) {
            reopen_view((size_t)rand_r(&seed) % VIEWS);
        }
    }
    size_t bytes = packed.bytes;
    for (size_t i = 0; i < NAMES; i++) {
        if (exists[i]) {
            struct node_name name = name_of(i, text);
            bytes -= 4 + zk_name_len(name.bytes, name.len);
            flip(i);
        }
    }
    assert_int_equal(bytes, 0);
    assert_int_equal(packed.bytes, 0);
    assert_int_equal(packed.count, 0);
    for (size_t i = 0; i < VIEWS; i++) {
        reopen_view(i);
        check_view(i);
    }
}

TEST_F(names_take_not_much_more_memory_than_an_answer)
{
    for (size_t i = 0; i < NAMES * 5; i += 5) {
        flip(i);
    }
    assert_true(memory < packed.bytes * 2);
    for (size_t i = 0; i < NAMES * 5; i += 5) {
        if (i % 100 != 0) {
            flip(i);
        }
    }
    assert_true(memory < packed.bytes * 8);
}

/* Names with one cookie cannot be split into pages, so each insert would visit all of them and stall the event loop.
 * The names of this test collide because they begin with the first 8 bytes of the XXH3 secret, which makes the hash
 * multiply by 0. */
TEST_F(many_names_with_one_cookie_are_refused)
{
    enum err err = ERR_OK;

    for (size_t i = 0; i < NAMES && err == ERR_OK; i++) {
        const char *text = formatted("\xb8\xfe\x6c\x39\x23\xa4\x4b\xbe%08zuaaaaaaaaaaaaaaaa", i);
        struct node_name name = {.len = 32, .bytes = (const uint8_t *)text};
        err = zk_packed_add(&packed, tree_cookie(name), name.bytes, name.len);
    }
    assert_int_equal(err, ERR_TOO_BIG);
    assert_in_range(packed.count, 100, 2000);
}
