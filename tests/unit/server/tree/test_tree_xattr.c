/* SPDX-License-Identifier: Apache-2.0
 *
 * The tree stores the extended attributes of users.
 */
#include <time.h>

#include "server/tree/nodes/node.h"
#include "tests/lib/tree_steps.h"

static void prepare(void)
{
    make_file("/f", "small data");
}

TREE_FIXTURE(prepare);

static struct buffer list;

static void print_xattr(void *arg, const uint8_t *name, size_t name_len, const uint8_t *value,
                        size_t value_len)
{
    buffer_printf(arg, "%.*s=%.*s;", (int)name_len, name, (int)value_len, value);
}

/* Prints the attributes to `list`, and reads the holder into last_read.data. */
static enum err read_xattrs(const char *path)
{
    buffer_clear(&list);
    return tree_xattrs(TREE, ADDRESS(BY_PATH(path)), current_reader(), print_xattr, &list,
                       &last_read.attr, &last_read.data);
}

static void expect(const char *path, const char *text, const char *holder)
{
    assert_ok(read_xattrs(path));
    assert_int_equal(last_read.attr.has_xattrs, text[0] != '\0');
    assert_text(list, text);
    assert_text(last_read.data, holder);
}

TEST_F(attributes_are_set_changed_removed_and_listed_by_name)
{
    expect("/f", "", "");
    assert_ok(set_xattr("/f", "user.b", "2"));
    assert_ok(set_xattr("/f", "user.bb", "3"));
    assert_ok(set_xattr("/f", "user.a", "1"));
    assert_ok(set_xattr("/f", "user.c", ""));
    expect("/f", "user.a=1;user.b=2;user.bb=3;user.c=;", "");

    reopen();
    assert_ok(set_xattr("/f", "user.b", "two"));
    assert_ok(remove_xattr("/f", "user.bb"));
    expect("/f", "user.a=1;user.b=two;user.c=;", "");

    assert_ok(remove_xattr("/f", "user.a"));
    assert_ok(remove_xattr("/f", "user.b"));
    assert_ok(remove_xattr("/f", "user.c"));
    expect("/f", "", "");
    assert_err(remove_xattr("/f", "user.c"), ERR_XATTR_NONE);
    expect_data("/f", "small data");
}

static const struct omap_entry *row_of_h(void)
{
    struct row_key key = key_of_pair(CHILD_ROW, ROOT_INO, tree_cookie(NAME("h")));

    return omap_seek(tested->rows, key.bytes, key.len);
}

/* A row without extended attributes keeps format 1, which is older than these attributes and has no flags. */
TEST_F(the_row_of_a_node_has_flags_only_while_it_has_attributes)
{
    make_with("/h", NODE_FILE, .holder = wire_text("host 1 cat"), .data = wire_text("data"));
    size_t len = row_of_h()->value_len;
    assert_int_equal(row_of_h()->value[0], 1);

    assert_ok(set_xattr("/h", "user.a", "1"));
    expect_fields(*row_of_h(), .value_len == len + 1, .value[0] == 2);
    expect("/h", "user.a=1;", "host 1 cat");
    expect_data("/h", "data");
    assert_ok(write_text("/h", "other data"));
    expect("/h", "user.a=1;", "host 1 cat");

    assert_ok(remove_xattr("/h", "user.a"));
    expect_fields(*row_of_h(), .value_len == len + 6, .value[0] == 1);
    expect("/h", "", "host 1 cat");
    expect_data("/h", "other data");
}

#define set_with(...) xattr_with("/f", .name = wire_text("user.a"), __VA_ARGS__)

TEST_F(create_and_replace_check_whether_the_attribute_exists)
{
    assert_err(set_with(.replace = true), ERR_XATTR_NONE);
    assert_err(set_with(.replace = true, .create = true), ERR_MALFORMED);
    assert_ok(set_with(.create = true));
    assert_err(set_with(.create = true), ERR_EXISTS);
    assert_ok(set_with(.replace = true, .value = wire_text("new")));
    expect("/f", "user.a=new;", "");
    assert_err(set_with(.remove = true, .value = wire_text("new")), ERR_MALFORMED);
}

TEST_F(only_valid_names_in_the_user_namespace_are_stored)
{
    const char *longest = formatted("user.%s", repeated('n', XATTR_NAME_BYTES_MAX));

    assert_err(set_xattr("/f", formatted("%sn", longest), "x"), ERR_INVALID);
    assert_ok(set_xattr("/f", longest, "x"));
    assert_ok(remove_xattr("/f", longest));
    assert_err(set_xattr("/f", "", "x"), ERR_INVALID);
    assert_err(set_xattr("/f", "user.", "x"), ERR_INVALID);
    assert_err(set_xattr("/f", "security.a", "x"), ERR_INVALID);
    assert_err(set_xattr("/f", "user.znode", "x"), ERR_INVALID);
    assert_err(set_xattr("/f", "user.znode.ino", "x"), ERR_INVALID);
    assert_ok(set_xattr("/f", "user.znod", "x"));
    assert_err(xattr_with("/f", .name = BYTES("user.a\0b")), ERR_INVALID);
    expect("/f", "user.znod=x;", "");
}

TEST_F(the_size_of_all_attributes_of_a_node_is_limited)
{
    assert_err(set_xattr("/f", "user.a", repeated('v', XATTRS_BYTES_MAX - 5)), ERR_XATTRS_FULL);
    assert_ok(set_xattr("/f", "user.a", repeated('v', XATTRS_BYTES_MAX - 6)));
    assert_err(set_xattr("/f", "user.b", ""), ERR_XATTRS_FULL);
    assert_ok(set_xattr("/f", "user.a", repeated('v', XATTRS_BYTES_MAX - 12)));
    assert_ok(set_xattr("/f", "user.b", ""));
}

TEST_F(setting_needs_write_permission_and_getting_needs_read_permission)
{
    become_user(77);
    assert_err(set_xattr("/f", "user.a", "1"), ERR_ACCESS);
    assert_ok(read_xattrs("/f"));

    become_trusted();
    change_mode("/f", 0602);
    become_user(77);
    assert_ok(set_xattr("/f", "user.a", "1"));
    assert_err(read_xattrs("/f"), ERR_ACCESS);
}

TEST_F(only_files_and_directories_have_attributes)
{
    make_node("/link", NODE_SYMLINK, "f");
    make_node("/pipe", NODE_FIFO, "");
    make_plain("/plain", "");
    assert_err(set_xattr("/link", "user.a", "1"), ERR_PERM);
    assert_err(set_xattr("/pipe", "user.a", "1"), ERR_PERM);
    assert_ok(set_xattr("/plain", "user.a", "1"));
    assert_ok(set_xattr("/", "user.a", "root"));
    assert_err(set_xattr("/none", "user.a", "1"), ERR_NO_NODE);
    expect("/", "user.a=root;", "");
}

TEST_F(a_change_shows_in_the_ctime_and_as_an_event)
{
    struct node_attr before = attr_of("/f");

    tested->now_ns = 5555;
    assert_ok(set_xattr("/f", "user.a", "1"));
    expect_result(.change_count == 1, .changes[0].kind == CHANGE_ATTR, .has_attr);
    expect_fields(RESULT.attr, .has_xattrs, .ctime_ns == 5555, .azxid == RESULT.zxid,
                  .mtime_ns == before.mtime_ns, .version == before.version,
                  .aversion == before.aversion);
}

TEST_F(attributes_are_moved_and_removed_with_their_node)
{
    make_file("/g", "");
    assert_ok(set_xattr("/f", "user.a", "f"));
    assert_ok(set_xattr("/g", "user.a", "g"));
    assert_ok(rename_node("/f", "/g"));
    recount();
    expect("/g", "user.a=f;", "");
    assert_ok(remove_node("/g"));
    assert_int_equal(count_tree_rows("X"), 0);
}

#define MANY 3000u

/* Makes a file with `count` attributes, named user.0000 and so on. They are set in descending order, first all to the
 * value 1 and then all to the value 2. */
static void make_with_many(const char *path, size_t count)
{
    static char names[MANY][16];
    static Wire__XattrOp ops[2 * MANY];
    static Wire__XattrOp *pointers[2 * MANY];
    Wire__Address *nowhere = WIRE(Address, address, );

    for (size_t i = 0; i < 2 * count; i++) {
        char *name = names[i % count];
        (void)snprintf(name, sizeof(names[0]), "user.%04u", (unsigned)(count - 1 - i % count));
        ops[i] = *XATTR_OP(.at = nowhere, .name = wire_text(name),
                           .value = wire_text(i < count ? "1" : "2"));
        pointers[i] = &ops[i];
    }
    make_with(path, NODE_FILE, .content = WRITE_OP(.at = nowhere), .xattrs = pointers,
              .n_xattrs = 2 * count);
}

TEST_AT_LEVEL(a_new_file_gets_the_last_value_of_each_name, FEATURE_ZOOKEEPER)
{
    raise_level(FEATURE_POSIX);
    make_with_many("/old", 3);
    expect("/old", "user.0000=2;user.0001=2;user.0002=2;", "");
    raise_level(FEATURE_LARGE);
    make_with_many("/new", 3);
    expect("/new", "user.0000=2;user.0001=2;user.0002=2;", "");
}

/* Setting them one by one would take a second of CPU time. */
TEST_F(many_attributes_of_a_new_file_are_written_at_once)
{
    clock_t begin = clock();
    make_with_many("/many", MANY);
    assert_true((clock() - begin) * 1000 / CLOCKS_PER_SEC < 200);
}
