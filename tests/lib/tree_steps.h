/* SPDX-License-Identifier: Apache-2.0
 *
 * The vocabulary of the tree's tests: steps and expectations on the current tree, `tested`.
 *
 *     make_file("/f", "text");
 *     assert_err(write_with("/f", .if_version = true, .version = 7), ERR_BAD_VERSION);
 *     expect_attr("/f", .version == 0, .data_bytes == 4);
 *
 * Most of them are macros, so that a failure names the line of the test. A `...` takes fields of the operation's
 * message in wire.proto.
 */
#pragma once

#include "common/base/version.h"
#include "tests/lib/asserts.h"
#include "tests/lib/messages.h"
#include "tests/lib/tree_fixture.h"

/* ---- trees ---- */

extern struct tree_fixture *tested;     /* the current tree */
extern struct tree_fixture *other_tree; /* the tree that was current before it, or NULL */

#define TREE   (tested->tree)
#define RESULT (tested->result)

/* Gives each TEST_F of the file a new tree at the newest feature level, and calls `prepare` unless that is NULL. */
#define TREE_FIXTURE(prepare)                     \
    static int setup_at_level(uint32_t level)     \
    {                                             \
        return steps_setup(level, prepare);       \
    }                                             \
    static int setup(void **state)                \
    {                                             \
        (void)state;                              \
        return setup_at_level(FEATURE_LEVEL_MAX); \
    }                                             \
    FIXTURE(void, setup, steps_teardown)
/* Defines a test of the rules by which old log entries are replayed. Its tree begins at this level. */
#define TEST_AT_LEVEL(name, level)        \
    static int name##_setup(void **state) \
    {                                     \
        (void)state;                      \
        return setup_at_level(level);     \
    }                                     \
    TEST_WITH(name, name##_setup, steps_teardown)
int steps_setup(uint32_t level, void (*prepare)(void));
/* Checks both trees with fixture_recount, and frees them. */
int steps_teardown(void **state);

/* Makes a new tree with one session and a trusted identity. An earlier `other_tree` is checked and freed. */
void start_tree(uint32_t level);
/* Exchanges `tested` and `other_tree`. */
void swap_trees(void);

#define reopen()           fixture_reopen(tested)
#define recount()          fixture_recount(tested)
#define raise_level(level) assert_ok(fixture_raise(tested, level))
#define last_zxid()        tree_applied_index(TREE)

/* ---- expectations ---- */

#define assert_err(call, err) assert_string_equal(err_name(call), err_name(err))

/* Checks up to 8 conditions on the fields of a struct, such as `.mode == 0600`. A failure shows its condition. */
/* NOLINTBEGIN(bugprone-macro-parentheses): a condition begins with the name of a field. */
#define expect_fields(value, ...)                                                                \
    do {                                                                                         \
        const __typeof__(value) actual = value;                                                  \
        NINTH(__VA_ARGS__, FIELDS_8, FIELDS_7, FIELDS_6, FIELDS_5, FIELDS_4, FIELDS_3, FIELDS_2, \
              FIELDS_1, )                                                                        \
        (__VA_ARGS__);                                                                           \
    } while (0)
#define NINTH(a, b, c, d, e, f, g, h, ninth, ...) ninth

#define FIELDS_1(condition)  assert_true(actual condition)
#define FIELDS_2(first, ...) FIELDS_1(first), FIELDS_1(__VA_ARGS__)
#define FIELDS_3(first, ...) FIELDS_1(first), FIELDS_2(__VA_ARGS__)
#define FIELDS_4(first, ...) FIELDS_1(first), FIELDS_3(__VA_ARGS__)
#define FIELDS_5(first, ...) FIELDS_1(first), FIELDS_4(__VA_ARGS__)
#define FIELDS_6(first, ...) FIELDS_1(first), FIELDS_5(__VA_ARGS__)
#define FIELDS_7(first, ...) FIELDS_1(first), FIELDS_6(__VA_ARGS__)
#define FIELDS_8(first, ...) FIELDS_1(first), FIELDS_7(__VA_ARGS__)
/* NOLINTEND(bugprone-macro-parentheses) */

#define expect_result(...)       expect_fields(RESULT, __VA_ARGS__)
#define expect_attr(path, ...)   expect_fields(attr_of(path), __VA_ARGS__)
#define expect_data(path, text)  fixture_expect_data(tested, path, text)
#define expect_path(ino, path)   fixture_expect_path(tested, ino, path)
#define expect_missing(path)     assert_err(lookup(path), ERR_NO_NODE)
#define expect_node_count(count) assert_int_equal(tree_node_count(TREE), count)
#define expect_name(name, text)  assert_bytes((name).bytes, (name).len, text)

/* ---- sessions and identities ---- */

#define open_session(seed)     fixture_open(tested, seed)
#define close_session(session) fixture_close(tested, session, 1)
#define become_user(uid)       fixture_become(tested, uid, uid)
#define become_trusted()       fixture_become_trusted(tested)
#define become_client()        become_client_with(BYTES("\0\0\0\0" ANYONE))
/* Opens a session without using it. Its nonce and password are made of `number`. */
enum err open_numbered_session(uint32_t number, bool in_order);
/* Acts as a ZooKeeper client with these ids, which are not copied. */
void become_client_with(ProtobufCBinaryData ids);

/* ZooKeeper's ACLs and ids in the format of common/node/acl.h. */
#define BYTES(literal) wire_bytes(literal, sizeof(literal) - 1)
#define ANYONE         "\5world\0\6anyone"
#define NO_ACL         wire_bytes(NULL, 0)
#define OPEN_ACL       BYTES("\0\0\0\x1f" ANYONE)

/* ---- steps that must succeed ---- */

#define make_node(path, kind, text) assert_ok(create_node(path, kind, text))
#define make_with(path, ...)        assert_ok(create_with(path, __VA_ARGS__))
#define make_dir(path)              make_node(path, NODE_DIR, NULL)
#define make_file(path, text)       make_node(path, NODE_FILE, text)
#define make_plain(path, text)      make_node(path, NODE_PLAIN, text)
#define make_ephemeral(path, kind)  make_with(path, kind, .mode = 0755, .ephemeral = true)
#define change_mode(path, bits)     assert_ok(set_attr(path, .set_mode = true, .mode = (bits)))
/* Makes `count` files with the data "text". Their paths are `prefix` followed by 0, 1, 2 and so on. */
void make_numbered_files(const char *prefix, size_t count);

/* ---- steps that return the tree's answer ---- */

/* These take a request of fs/client/request.h. The leader's commands belong to no session. */
#define apply(request)              fixture_apply(tested, (request)->op)
#define apply_as(sequence, request) fixture_apply_as(tested, sequence, (request)->op)
#define apply_as_leader(request) \
    fixture_apply_command(tested, WIRE(Command, command, .op = (request)->op))

/* The first argument after the path is an enum node_kind. */
#define create_with(path, ...)        apply(REQUEST_CREATE(AT(path), .kind = (Wire__Kind)__VA_ARGS__))
#define create_node(path, kind, text) fixture_create(tested, path, kind, text)
#define write_with(path, ...)         fixture_write_with(tested, path, WRITE_OP(__VA_ARGS__))
#define write_text(path, text)        fixture_write(tested, path, text)
#define upload_with(upload, number, ...) \
    apply(REQUEST_UPLOAD(upload, .part = (number), __VA_ARGS__))
#define set_attr(path, ...)     fixture_setattr(tested, path, SETATTR_OP(__VA_ARGS__))
#define set_zk_acl(path, bytes) set_attr(path, .set_acl = true, .acl = (bytes))
#define set_lifetime(path, life) \
    set_attr(path, .set_lifetime = true, .lifetime = (Wire__Lifetime)(life))
#define xattr_with(path, ...) apply(REQUEST_XATTR(AT(path), __VA_ARGS__))
#define set_xattr(path, key, text) \
    xattr_with(path, .name = wire_text(key), .value = wire_text(text))
#define remove_xattr(path, key) xattr_with(path, .name = wire_text(key), .remove = true)
#define quota_with(path, ...)   apply(REQUEST_QUOTA(AT(path), __VA_ARGS__))
#define history_with(path, ...) apply(REQUEST_HISTORY(AT(path), __VA_ARGS__))
#define set_history(path, name) history_with(path, .action = WIRE__HISTORY_ACTION__HISTORY_##name)
#define remove_node(path)       fixture_remove_any(tested, path)
#define remove_dir(path)        fixture_remove(tested, path, WIRE__REMOVE_WHAT__REMOVE_DIR)
#define remove_file(path)       fixture_remove(tested, path, WIRE__REMOVE_WHAT__REMOVE_NOT_DIR)
#define rename_node(from, to)   fixture_rename(tested, from, to, FIXTURE_RENAME)
#define exchange(from, to)      fixture_rename(tested, from, to, FIXTURE_EXCHANGE)
#define link_node(path, other)  apply(REQUEST_LINK(AT(path), .to = AT(other)))
#define cancel(sequence)        apply(REQUEST_CANCEL(sequence))
/* The arguments are an enum lock_space, an enum lock_type and further fields. The default node is the root. */
#define lock_with(space_, ...) \
    apply(REQUEST_OP(          \
        LOCK, lock,            \
        LOCK_OP(.space = (Wire__LockSpace)(space_), .type = (Wire__LockType)__VA_ARGS__)))

/* The fields of a write or an upload for these ranges. */
#define RANGES(...) \
    .ranges = (Wire__Range *[]){__VA_ARGS__}, .n_ranges = COUNT(((Wire__Range *[]){__VA_ARGS__}))
#define RANGE(at, bytes) WIRE(Range, range, .offset = (at), .data = (bytes))

/* ---- transactions ---- */

#define TRANSACTION(...) \
    REQUEST_MULTI(((Wire__Part *[]){__VA_ARGS__}), COUNT(((Wire__Part *[]){__VA_ARGS__})))
#define PART_CREATE(path, ...) \
    PART(CREATE, create, CREATE_OP(.at = AT(path), .kind = (Wire__Kind)__VA_ARGS__))
#define PART_RENAME(path, other, swaps) \
    PART(RENAME, rename, REQUEST_RENAME(AT(path), .to = AT(other), .exchange = (swaps))->op->rename)
#define PART_WRITE(path, text) \
    PART(WRITE, write, WRITE_OP(.at = AT(path), .truncate = true, .append = wire_text(text)))
#define PART_WRITE_WITH(path, ...) \
    PART(WRITE, write, WRITE_OP(.at = AT(path), .truncate = true, __VA_ARGS__))
#define PART_LINK(path, other) PART(LINK, link, REQUEST_LINK(AT(path), .to = AT(other))->op->link)
#define PART_REMOVE(path)      PART(REMOVE, remove, REMOVE_OP(.at = AT(path)))
#define PART_CHECK(path)       PART(CHECK, check, WIRE(CheckOp, check_op, .at = AT(path)))

/* Adds a copy of the part to a transaction that is built in a loop. */
void add_part(Wire__Part *part);
/* Returns that transaction, which is valid until the next call, and begins a new one. */
Wire__Request *added_parts(void);

/* ---- reading ---- */

/* The outputs of the last lookup or read. */
extern struct steps_found {
    struct node_attr attr;
    struct node_attr parent; /* set by lookup_at only */
    struct buffer data;
} last_read;

#define ADDRESS(...)       (&(struct tree_address){__VA_ARGS__})
#define BY_PATH(text)      .path = (const uint8_t *)(text), .path_len = strlen(text)
#define BY_NAME(dir, text) .ino = (dir), .name = (const uint8_t *)(text), .name_len = strlen(text)
#define NAME(text)         ((struct node_name){.len = strlen(text), .bytes = (const uint8_t *)(text)})

/* Returns the current identity as the tree's read functions take it. */
const struct tree_identity *current_reader(void);
enum err steps_read(const struct tree_address *at, uint64_t offset, uint64_t len);

/* attr_of reads as a trusted client, and the node must exist. The others read with the current identity. */
#define attr_of(path) fixture_attr(tested, path)
#define lookup(path)  fixture_lookup(tested, path, &last_read.attr)
#define lookup_at(...) \
    tree_lookup(TREE, ADDRESS(__VA_ARGS__), current_reader(), &last_read.attr, &last_read.parent)
#define read_node(path)               read_range(path, 0, UINT64_MAX)
#define read_range(path, offset, len) steps_read(ADDRESS(BY_PATH(path)), offset, len)
/* Checks the bytes at this offset of the node's data. */
void expect_data_at(const char *path, uint64_t offset, const void *bytes, size_t len);

/* Returns the quota of the node or of its nearest ancestor with one. Without any, its ino is UINT64_MAX. */
struct tree_quota quota_above(const char *path);

/* Counts the rows whose keys begin with the prefix. */
size_t count_tree_rows(const char *prefix);

/* ---- test data ---- */

/* Returns `count` times this letter. The string stays valid during the next 15 calls of it or random_tree_path. */
char *repeated(char letter, size_t count);

extern uint64_t random_state; /* A test sets it to a value other than 0. */

#define random_below(limit) (fixture_random(&random_state) % (limit))
#define one_in(count)       (random_below(count) == 0)
#define one_of(array)       ((array)[random_below(COUNT(array))])
/* Returns a path of 1 to depth_max names, each one of these letters. It is valid as long as a result of `repeated`. */
const char *random_tree_path(const char *letters, size_t depth_max);
