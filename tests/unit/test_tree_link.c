/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the tree: files with several names.
 */
#include "common/limits.h"
#include "common/version.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"
#include "tests/lib/tree_fixture.h"

static int setup(void **state)
{
    (void)fixture_setup(state);
    return fixture_raise(*state, FEATURE_LINKS) == ERR_OK ? 0 : -1;
}

FIXTURE(struct tree_fixture, setup, fixture_teardown);

static void make(struct tree_fixture *fixture, const char *path, enum node_kind kind)
{
    assert_int_equal(fixture_create(fixture, path, kind, kind == NODE_DIR ? NULL : "text"), ERR_OK);
}

static void link_to(struct tree_fixture *fixture, const char *path, const char *to)
{
    assert_int_equal(fixture_link(fixture, path, to), ERR_OK);
}

static size_t rows_of(const struct tree_fixture *fixture, char first)
{
    const struct omap_entry *entry = omap_seek(fixture->rows, &first, 1);
    size_t count = 0;

    for (; entry != NULL && entry->key[0] == (uint8_t)first;
         entry = omap_next(fixture->rows, entry)) {
        count++;
    }
    return count;
}

TEST_F(names_share_data_and_attributes)
{
    make(fixture, "/dir", NODE_DIR);
    make(fixture, "/a", NODE_FILE);
    link_to(fixture, "/a", "/dir/b");
    assert_int_equal(fixture->result.attr.links, 2);
    assert_int_equal(fixture->result.parent_attr.ino, fixture_attr(fixture, "/dir").ino);
    assert_int_equal(fixture_attr(fixture, "/a").ino, fixture_attr(fixture, "/dir/b").ino);
    assert_int_equal(fixture_attr(fixture, "/a").links, 2);
    assert_int_equal(fixture_attr(fixture, "/a").parent, ROOT_INO);
    assert_int_equal(fixture_attr(fixture, "/dir").children, 1);

    assert_int_equal(fixture_write(fixture, "/dir/b", "other"), ERR_OK);
    fixture_expect_data(fixture, "/a", "other");
    Wire__SetattrOp *chmod = SETATTR_OP(.set_mode = true, .mode = 0600);
    assert_int_equal(fixture_setattr(fixture, "/a", chmod), ERR_OK);
    assert_int_equal(fixture_attr(fixture, "/dir/b").mode, 0600);
    fixture_reopen(fixture);
    assert_int_equal(fixture_attr(fixture, "/dir/b").mode, 0600);
}

TEST_F(data_of_any_length_stays_with_the_file)
{
    static const size_t lengths[] = {0, 1, DATA_INLINE_BYTES_MAX, DATA_INLINE_BYTES_MAX + 1, 5000};
    char text[5001];

    make(fixture, "/a", NODE_FILE);
    link_to(fixture, "/a", "/b");
    for (size_t i = 0; i < sizeof(lengths) / sizeof(lengths[0]); i++) {
        memset(text, 'a' + (int)i, lengths[i]);
        text[lengths[i]] = '\0';
        assert_int_equal(fixture_write(fixture, i % 2 == 0 ? "/a" : "/b", text), ERR_OK);
        fixture_expect_data(fixture, "/a", text);
        fixture_expect_data(fixture, "/b", text);
    }
    assert_int_equal(fixture_remove(fixture, "/a", WIRE__REMOVE_WHAT__REMOVE_NOT_DIR), ERR_OK);
    fixture_expect_data(fixture, "/b", text);
}

TEST_F(a_file_with_one_name_has_the_rows_that_it_always_had)
{
    struct omap *rows = fixture->rows;
    struct buffer key = {0};
    struct buffer before = {0};
    const struct omap_entry *row = NULL;

    make(fixture, "/a", NODE_FILE);
    assert_int_equal(rows_of(fixture, 'F'), 0);
    row = omap_seek(rows, "N", 1);
    assert_int_equal(buffer_append(&key, row->key, row->key_len), ERR_OK);
    assert_int_equal(buffer_append(&before, row->value, row->value_len), ERR_OK);

    link_to(fixture, "/a", "/b");
    assert_int_equal(rows_of(fixture, 'F'), 1);
    assert_int_equal(rows_of(fixture, 'P'), 3);
    assert_int_equal(fixture_remove(fixture, "/b", WIRE__REMOVE_WHAT__REMOVE_ANY), ERR_OK);
    assert_int_equal(rows_of(fixture, 'F'), 0);
    assert_int_equal(rows_of(fixture, 'P'), 1);
    row = omap_get(rows, key.data, key.len);
    assert_non_null(row);
    assert_int_equal(row->value_len, before.len); /* Only ctime and azxid differ. */
    assert_int_equal(row->value[0], before.data[0]);
    buffer_done(&key);
    buffer_done(&before);
}

TEST_F(removing_a_name_keeps_the_file_until_its_last_name)
{
    uint64_t ino = 0;
    uint64_t nodes = 0;

    make(fixture, "/a", NODE_FILE);
    nodes = tree_node_count(fixture->tree);
    ino = fixture_attr(fixture, "/a").ino;
    link_to(fixture, "/a", "/b");
    link_to(fixture, "/b", "/c");
    assert_int_equal(tree_node_count(fixture->tree), nodes);

    assert_int_equal(fixture_remove(fixture, "/a", WIRE__REMOVE_WHAT__REMOVE_NOT_DIR), ERR_OK);
    assert_false(fixture->result.removed);
    assert_int_equal(fixture->result.attr.links, 2);
    assert_int_equal(fixture->result.change_count, 1);
    assert_int_equal(fixture->result.changes[0].kind, CHANGE_REMOVED);
    assert_int_equal(fixture->result.changes[0].attr.links, 2);
    assert_int_equal(fixture->result.changes[0].attr.ctime_ns, fixture->now_ns - 1);
    assert_int_equal(fixture->result.changes[0].name.bytes[0], 'a');
    assert_int_equal(fixture_remove(fixture, "/c", WIRE__REMOVE_WHAT__REMOVE_NOT_DIR), ERR_OK);
    assert_int_equal(fixture_attr(fixture, "/b").links, 1);
    fixture_expect_path(fixture, ino, "/b");
    assert_int_equal(fixture_remove(fixture, "/b", WIRE__REMOVE_WHAT__REMOVE_NOT_DIR), ERR_OK);
    assert_true(fixture->result.removed);
    assert_int_equal(fixture->result.changes[0].attr.links, 0);
    assert_int_equal(tree_node_count(fixture->tree), nodes - 1);
}

TEST_F(a_change_is_reported_under_every_name)
{
    const struct tree_change *changes = NULL;

    make(fixture, "/dir", NODE_DIR);
    make(fixture, "/a", NODE_FILE);
    link_to(fixture, "/a", "/dir/b");
    assert_int_equal(fixture->result.change_count, 1);
    assert_int_equal(fixture->result.changes[0].kind, CHANGE_CREATED);
    assert_int_equal(fixture->result.changes[0].attr.links, 2);

    assert_int_equal(fixture_write(fixture, "/a", "more"), ERR_OK);
    changes = fixture->result.changes;
    assert_int_equal(fixture->result.change_count, 2);
    for (size_t i = 0; i < 2; i++) {
        assert_int_equal(changes[i].kind, CHANGE_DATA);
        assert_true(changes[i].truncated);
        assert_int_equal(changes[i].attr.parent, changes[i].parent);
    }
    assert_int_equal(changes[0].parent, ROOT_INO);
    assert_int_equal(changes[0].name.bytes[0], 'a');
    assert_int_equal(changes[1].parent, fixture_attr(fixture, "/dir").ino);
    assert_int_equal(changes[1].name.bytes[0], 'b');
}

TEST_F(names_move_and_are_replaced_like_others)
{
    uint64_t ino = 0;

    make(fixture, "/dir", NODE_DIR);
    make(fixture, "/a", NODE_FILE);
    make(fixture, "/other", NODE_FILE);
    ino = fixture_attr(fixture, "/a").ino;
    link_to(fixture, "/a", "/b");

    /* rename(2): between two names of a file nothing happens. */
    assert_int_equal(fixture_rename(fixture, "/a", "/b", FIXTURE_RENAME), ERR_OK);
    assert_int_equal(fixture->result.change_count, 0);
    assert_int_equal(fixture_rename(fixture, "/a", "/b", FIXTURE_EXCHANGE), ERR_OK);
    assert_int_equal(fixture_rename(fixture, "/a", "/b", FIXTURE_NO_REPLACE), ERR_EXISTS);
    assert_int_equal(fixture_attr(fixture, "/a").links, 2);

    assert_int_equal(fixture_rename(fixture, "/b", "/dir/c", FIXTURE_RENAME), ERR_OK);
    assert_int_equal(fixture_attr(fixture, "/dir/c").ino, ino);
    assert_int_equal(fixture_attr(fixture, "/dir/c").moved, fixture->result.zxid);
    assert_int_equal(fixture_attr(fixture, "/a").moved, 0);
    assert_int_equal(fixture_rename(fixture, "/dir/c", "/other", FIXTURE_EXCHANGE), ERR_OK);
    assert_int_equal(fixture_attr(fixture, "/other").ino, ino);
    fixture_recount(fixture);

    /* A rename over one of the names leaves the other name. */
    assert_int_equal(fixture_rename(fixture, "/dir/c", "/a", FIXTURE_RENAME), ERR_OK);
    assert_true(fixture->result.changes[0].replaced);
    assert_int_equal(fixture->result.changes[0].replaced_attr.links, 1);
    assert_int_equal(fixture_attr(fixture, "/other").links, 1);
    fixture_expect_data(fixture, "/other", "text");
}

TEST_F(impossible_links_are_refused)
{
    char name[32];

    make(fixture, "/dir", NODE_DIR);
    make(fixture, "/a", NODE_FILE);
    make(fixture, "/b", NODE_FILE);
    assert_int_equal(fixture_link(fixture, "/dir", "/more"), ERR_PERM);
    assert_int_equal(fixture_link(fixture, "/", "/more"), ERR_PERM);
    assert_int_equal(fixture_link(fixture, "/none", "/more"), ERR_NO_NODE);
    assert_int_equal(fixture_link(fixture, "/a", "/none/more"), ERR_NO_NODE);
    assert_int_equal(fixture_link(fixture, "/a", "/b/more"), ERR_NOT_DIR);
    assert_int_equal(fixture_create(fixture, "/plain", NODE_PLAIN, "data"), ERR_OK);
    assert_int_equal(fixture_link(fixture, "/plain", "/plain/more"), ERR_NOT_DIR);
    assert_int_equal(fixture_link(fixture, "/a", "/b"), ERR_EXISTS);
    assert_int_equal(fixture_link(fixture, "/a", "/a"), ERR_EXISTS);
    assert_int_equal(fixture_link(fixture, "/a", "/"), ERR_EXISTS);
    for (unsigned i = 1; i < FILE_NAMES_MAX; i++) {
        (void)snprintf(name, sizeof(name), "/dir/%u", i);
        link_to(fixture, "/a", name);
    }
    assert_int_equal(fixture_link(fixture, "/a", "/more"), ERR_TOO_MANY_LINKS);
    assert_int_equal(fixture_remove(fixture, "/dir/7", WIRE__REMOVE_WHAT__REMOVE_ANY), ERR_OK);
    link_to(fixture, "/a", "/more");
}

TEST(links_wait_for_their_level)
{
    struct tree_fixture *fixture = fixture_new();

    fixture_open(fixture, 1);
    assert_int_equal(fixture_raise(fixture, FEATURE_LINKS - 1), ERR_OK);
    make(fixture, "/a", NODE_FILE);
    assert_int_equal(fixture_link(fixture, "/a", "/b"), ERR_MALFORMED);
    assert_int_equal(fixture_lookup(fixture, "/b", &fixture->result.attr), ERR_NO_NODE);
    fixture_free(fixture);
}

TEST_F(other_users_link_only_files_that_they_may_write)
{
    Wire__SetattrOp *chmod = SETATTR_OP(.set_mode = true, .mode = 0777);
    assert_int_equal(fixture_setattr(fixture, "/", chmod), ERR_OK);
    make(fixture, "/a", NODE_FILE);
    make(fixture, "/shut", NODE_DIR);
    fixture_become(fixture, 7, 7);
    assert_int_equal(fixture_link(fixture, "/a", "/b"), ERR_PERM);
    assert_int_equal(fixture_link(fixture, "/a", "/shut/b"), ERR_ACCESS);
    fixture_become_trusted(fixture);
    chmod->mode = 0666;
    assert_int_equal(fixture_setattr(fixture, "/a", chmod), ERR_OK);
    fixture_become(fixture, 7, 7);
    link_to(fixture, "/a", "/b");
    fixture_become_trusted(fixture);
    chmod->mode = 04666;
    assert_int_equal(fixture_setattr(fixture, "/a", chmod), ERR_OK);
    fixture_become(fixture, 7, 7);
    assert_int_equal(fixture_link(fixture, "/a", "/c"), ERR_PERM);
    fixture_become_trusted(fixture);
}

TEST_F(one_accessible_path_is_enough_to_reach_a_file_by_its_number)
{
    struct tree_address at = {0};
    struct tree_identity who;
    struct node_attr attr;

    make(fixture, "/shut", NODE_DIR);
    make(fixture, "/open", NODE_DIR);
    make(fixture, "/shut/a", NODE_FILE);
    Wire__SetattrOp *chmod = SETATTR_OP(.set_mode = true, .mode = 0700);
    assert_int_equal(fixture_setattr(fixture, "/shut", chmod), ERR_OK);
    at.ino = fixture_attr(fixture, "/shut/a").ino;
    fixture_become(fixture, 7, 7);
    who = fixture_reader(fixture);
    assert_int_equal(tree_lookup(fixture->tree, &at, &who, &attr, NULL), ERR_ACCESS);
    fixture_become_trusted(fixture);
    link_to(fixture, "/shut/a", "/open/a");
    assert_int_equal(tree_lookup(fixture->tree, &at, &who, &attr, NULL), ERR_OK);
}

TEST_F(a_plain_node_becomes_a_file)
{
    struct tree_identity anyone = {0};
    struct buffer ids = {0};
    struct node_attr attr;

    make(fixture, "/empty", NODE_DIR);
    assert_int_equal(fixture_create(fixture, "/none", NODE_PLAIN, NULL), ERR_OK);
    assert_int_equal(fixture_link(fixture, "/none", "/more"), ERR_PERM); /* shown as a directory */

    fixture_open_in_order(fixture, 2);
    fixture->identity.trusted = false;
    assert_int_equal(acl_append(&ids, &acl_open), ERR_OK);
    fixture->identity.zookeeper = wire_bytes(ids.data, ids.len);
    make(fixture, "/plain", NODE_PLAIN);
    anyone.zookeeper = ids.data;
    anyone.zookeeper_len = ids.len;
    fixture->identity.zookeeper = wire_bytes(NULL, 0);
    fixture_open(fixture, 3);
    fixture_become_trusted(fixture);

    attr = fixture_attr(fixture, "/plain");
    assert_false(attr.native);
    assert_int_equal(tree_acl_check(fixture->tree, &attr, &anyone, ACL_WRITE), ERR_OK);
    link_to(fixture, "/plain", "/more");
    attr = fixture_attr(fixture, "/plain");
    assert_int_equal(attr.kind, NODE_FILE);
    assert_false(attr.native);
    assert_int_equal(tree_acl_check(fixture->tree, &attr, &anyone, ACL_WRITE), ERR_OK);
    assert_int_equal(fixture_create(fixture, "/more/child", NODE_FILE, NULL), ERR_NOT_DIR);
    buffer_done(&ids);
}

static void set_quota(struct tree_fixture *fixture, const char *path, uint64_t bytes, enum err err)
{
    Wire__QuotaOp *op = QUOTA_OP(.set_bytes = true, .bytes_max = bytes);
    assert_int_equal(fixture_quota(fixture, path, op), err);
}

TEST_F(quotas_count_a_file_once)
{
    struct tree_quota quota;

    make(fixture, "/q", NODE_DIR);
    make(fixture, "/q/sub", NODE_DIR);
    make(fixture, "/q/a", NODE_FILE);
    set_quota(fixture, "/q", 10, ERR_OK);
    link_to(fixture, "/q/a", "/q/b");
    link_to(fixture, "/q/a", "/q/sub/c");
    assert_true(tree_quota_get(fixture->tree, fixture_attr(fixture, "/q").ino, &quota));
    assert_int_equal(quota.nodes, 2);
    assert_int_equal(quota.bytes, 4);
    assert_int_equal(fixture_write(fixture, "/q/b", "1234567890"), ERR_OK);
    assert_int_equal(fixture_write(fixture, "/q/sub/c", "1234567890+"), ERR_QUOTA);
    assert_int_equal(fixture_link(fixture, "/q/a", "/out"), ERR_CROSS_QUOTA);

    /* one name of the file is below /q/sub, two are not */
    set_quota(fixture, "/q/sub", 10, ERR_CROSS_QUOTA);
    set_quota(fixture, "/q", 0, ERR_OK);
    set_quota(fixture, "/", 10, ERR_OK);
    assert_true(tree_quota_get(fixture->tree, ROOT_INO, &quota));
    assert_int_equal(quota.bytes, 10);
    assert_int_equal(quota.nodes, tree_node_count(fixture->tree) - 1);
    assert_int_equal(fixture_remove(fixture, "/q/a", WIRE__REMOVE_WHAT__REMOVE_ANY), ERR_OK);
    assert_true(tree_quota_get(fixture->tree, ROOT_INO, &quota));
    assert_int_equal(quota.bytes, 10);
}

TEST_F(no_name_outlives_its_file)
{
    uint64_t session = fixture->session;

    make(fixture, "/stays", NODE_FILE);
    make(fixture, "/locks", NODE_DIR);
    Wire__SetattrOp *setattr =
        SETATTR_OP(.set_lifetime = true, .lifetime = WIRE__LIFETIME__LIFETIME_SESSION);
    assert_int_equal(fixture_setattr(fixture, "/locks", setattr), ERR_OK);
    assert_int_equal(fixture_create_ephemeral(fixture, "/locks/tmp", NODE_FILE), ERR_OK);
    link_to(fixture, "/locks/tmp", "/locks/lock");
    assert_int_equal(tree_session_ephemerals(fixture->tree, session), 2);
    assert_int_equal(fixture_link(fixture, "/locks/tmp", "/lock"), ERR_CROSS_EPHEMERAL);
    assert_int_equal(fixture_link(fixture, "/stays", "/locks/other"), ERR_CROSS_EPHEMERAL);

    assert_int_equal(fixture_create_ephemeral(fixture, "/dir", NODE_DIR), ERR_OK);
    make(fixture, "/dir/a", NODE_FILE);
    link_to(fixture, "/dir/a", "/dir/b");
    assert_int_equal(fixture_link(fixture, "/dir/a", "/c"), ERR_CROSS_EPHEMERAL);
    assert_int_equal(fixture_link(fixture, "/stays", "/dir/c"), ERR_CROSS_EPHEMERAL);
    assert_int_equal(tree_session_ephemerals(fixture->tree, session), 5);
    fixture_recount(fixture);

    assert_int_equal(fixture_close(fixture, session, fixture->epoch), ERR_OK);
    fixture_open(fixture, 2);
    assert_int_equal(fixture_attr(fixture, "/locks").children, 0);
    assert_int_equal(fixture_attr(fixture, "/").children, 2);
}

TEST_F(an_ephemeral_directory_takes_only_its_names_along)
{
    Wire__Address at = WIRE__ADDRESS__INIT;

    assert_int_equal(fixture_create_ephemeral(fixture, "/one", NODE_DIR), ERR_OK);
    assert_int_equal(fixture_create_ephemeral(fixture, "/two", NODE_DIR), ERR_OK);
    make(fixture, "/one/a", NODE_FILE);
    link_to(fixture, "/one/a", "/one/b");
    link_to(fixture, "/one/a", "/two/a");
    at.ino = fixture_attr(fixture, "/one").ino;
    Wire__RemoveOp *remove = REMOVE_OP(.at = &at, .owned = true);
    assert_int_equal(fixture_apply(fixture, OP(REMOVE, remove, remove)), ERR_OK);
    assert_int_equal(fixture_attr(fixture, "/two/a").links, 1);
    fixture_expect_data(fixture, "/two/a", "text");
}

static enum err cancel(struct tree_fixture *fixture, uint64_t sequence)
{
    return fixture_apply(fixture, REQUEST_CANCEL(sequence)->op);
}

/* Otherwise a lock file would stay although its creator was told that the link failed. */
TEST_F(a_cancelled_link_is_removed_again)
{
    struct node_attr attr;

    make(fixture, "/tmp", NODE_FILE);
    link_to(fixture, "/tmp", "/lock");
    assert_int_equal(cancel(fixture, fixture->sequence), ERR_CANCELED);
    assert_int_equal(fixture_lookup(fixture, "/lock", &attr), ERR_NO_NODE);
    assert_int_equal(fixture_attr(fixture, "/tmp").links, 1);

    /* The link is also removed if the first name is gone by then. */
    link_to(fixture, "/tmp", "/lock");
    assert_int_equal(fixture_remove(fixture, "/tmp", WIRE__REMOVE_WHAT__REMOVE_ANY), ERR_OK);
    assert_int_equal(cancel(fixture, fixture->sequence - 1), ERR_CANCELED);
    assert_int_equal(fixture_lookup(fixture, "/lock", &attr), ERR_NO_NODE);

    /* Cancel a create whose file has got a second name. */
    make(fixture, "/tmp", NODE_FILE);
    link_to(fixture, "/tmp", "/lock");
    assert_int_equal(cancel(fixture, fixture->sequence - 1), ERR_CANCELED);
    assert_int_equal(fixture_lookup(fixture, "/tmp", &attr), ERR_NO_NODE);
    assert_int_equal(fixture_attr(fixture, "/lock").links, 1);
}

TEST_F(a_link_that_is_sent_again_gets_the_same_answer)
{
    make(fixture, "/dir", NODE_DIR);
    make(fixture, "/tmp", NODE_FILE);
    Wire__Op *any = REQUEST_LINK(AT("/tmp"), .to = AT("/dir/lock"))->op;
    for (unsigned i = 0; i < 2; i++) {
        assert_int_equal(fixture_apply_as(fixture, fixture->sequence + 1, any), ERR_OK);
        assert_int_equal(fixture->result.replayed, i == 1);
        assert_int_equal(fixture->result.attr.links, 2);
        assert_int_equal(fixture->result.parent_attr.ino, fixture_attr(fixture, "/dir").ino);
        assert_int_equal(fixture->result.name.len, 4);
        assert_memory_equal(fixture->result.name.bytes, "lock", 4);
    }
    fixture->sequence++;
}

/* Addresses nodes as mounts do, so the tree's cache of the newest path is not refreshed. */
static enum err unlink_in(struct tree_fixture *fixture, uint64_t dir, const char *name)
{
    return fixture_apply(fixture, REQUEST_REMOVE(AT_NAME(dir, name, strlen(name)))->op);
}

static enum err link_in(struct tree_fixture *fixture, uint64_t dir, const char *name,
                        const char *new_name)
{
    return fixture_apply(fixture, REQUEST_LINK(AT_NAME(dir, name, strlen(name)),
                                               .to = AT_NAME(dir, new_name, strlen(new_name)))
                                      ->op);
}

TEST_F(a_path_through_a_plain_node_ends_where_that_became_a_file)
{
    struct node_attr attr;

    make(fixture, "/dir", NODE_DIR);
    make(fixture, "/dir/a", NODE_PLAIN);
    uint64_t dir = fixture_attr(fixture, "/dir").ino;
    assert_int_equal(fixture_lookup(fixture, "/dir/a/child", &attr), ERR_NO_NODE);
    assert_int_equal(link_in(fixture, dir, "a", "b"), ERR_OK);
    assert_int_equal(unlink_in(fixture, dir, "a"), ERR_OK);
    assert_int_equal(fixture_lookup(fixture, "/dir/a/child", &attr), ERR_NO_NODE);
}
