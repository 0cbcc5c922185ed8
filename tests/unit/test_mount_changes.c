/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/changes and inode: the invalidations that each event causes, and the requests after a reconnect.
 */
#include "fs/mount/changes.h"

#include "fs/mount/files/shown.h"
#include "fs/mount/nodes/content.h"
#include "fs/mount/nodes/listing.h"
#include "fs/mount/tasks/task.h"
#include "tests/lib/mount_fixture.h"
#include "tests/lib/test.h"

#define ROOT_NODEID 1u
#define DIR_INO     8u
#define DIR_NODEID  (DIR_INO << 1 | 1u)
#define FILE_INO    9u
#define FILE_NODEID (FILE_INO << 1)

static struct mount_fixture env;
static struct inode *root;
static struct inode *dir;
static struct inode *file;

static int setup(void **state)
{
    (void)state;
    mount_fixture_open(&env);
    root = fixture_held(&env, 1, WIRE__KIND__KIND_DIR, 1);
    dir = fixture_held(&env, DIR_INO, WIRE__KIND__KIND_DIR, 2);
    file = fixture_held(&env, FILE_INO, WIRE__KIND__KIND_FILE, 3);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    mount_fixture_close(&env);
    return 0;
}

FIXTURE(void, setup, teardown);

static Wire__Event event_of(Wire__EventKind kind, uint64_t ino, const char *name, uint64_t zxid)
{
    Wire__Event event = WIRE__EVENT__INIT;
    event.kind = kind;
    event.zxid = zxid;
    event.parent = 1;
    event.ino = ino;
    event.name = wire_bytes(name, strlen(name));
    return event;
}

/* Caches an empty page of a listing, so that a test can see whether it is dropped. */
static void keep_listing(struct inode *inode)
{
    Wire__Answer *answer = WIRE(Answer, answer, .end = true);
    assert_int_equal(listing_keep(&env.mount, inode, 0, answer), ERR_OK);
}

static void give_content(struct inode *inode, const char *text)
{
    struct content *content = content_new(text, strlen(text), inode->attr.mzxid);
    assert_non_null(content);
    content_set(&env.mount, inode, content);
}

TEST_F(a_new_name_invalidates_the_name_and_the_listing)
{
    Wire__Event event = event_of(WIRE__EVENT_KIND__EVENT_CREATED, 50, "new", 10);
    Wire__Attr parent = fixture_attr(1, WIRE__KIND__KIND_DIR, 10);
    event.parent_attr = &parent;
    keep_listing(root);
    changes_event(&env.mount, &event);
    assert_int_equal(fixture_count(&env, ROOT_NODEID, "new"), 1);
    assert_int_equal(fixture_count(&env, ROOT_NODEID, NULL), 1);
    assert_false(env.pushed[1].attr_only);
    assert_null(root->listing);
    assert_int_equal(root->attr.pzxid, 10);
    assert_int_equal(root->names_mark, env.mount.change_count);
}

TEST_F(a_listing_that_began_before_a_change_is_invalidated_at_its_end)
{
    Wire__Event event = event_of(WIRE__EVENT_KIND__EVENT_CREATED, 50, "new", 10);
    listing_begun(root);
    assert_false(listing_ended(root));
    changes_event(&env.mount, &event);
    listing_begun(root);
    assert_false(listing_ended(root));
    assert_false(listing_is_changing(root)); /* No listing was in progress at the change. */
    listing_begun(root);
    changes_event(&env.mount, &event);
    listing_begun(root);
    assert_true(listing_is_changing(root));
    assert_true(listing_ended(root)); /* Either listing may be the one from before the change. */
    assert_true(listing_ended(root));
}

TEST_F(a_change_in_an_uncached_directory_does_nothing)
{
    Wire__Event event = event_of(WIRE__EVENT_KIND__EVENT_CREATED, 50, "new", 10);
    event.parent = 77;
    changes_event(&env.mount, &event);
    assert_int_equal(env.pushed_count, 0);
}

TEST_F(changed_data_is_dropped_here_and_in_the_kernel)
{
    Wire__Event event = event_of(WIRE__EVENT_KIND__EVENT_DATA, FILE_INO, "f", 10);
    Wire__Attr attr = fixture_attr(FILE_INO, WIRE__KIND__KIND_FILE, 10);
    attr.data_bytes = 5;
    event.attr = &attr;
    give_content(file, "old");
    keep_listing(root);
    changes_event(&env.mount, &event);
    assert_null(file->content);
    assert_int_equal(file->attr.data_bytes, 5);
    assert_int_equal(fixture_count(&env, FILE_NODEID, NULL), 1);
    assert_false(env.pushed[0].attr_only);
    assert_null(root->listing); /* The listing showed the old length. */
}

TEST_F(changed_attributes_leave_the_data_alone)
{
    Wire__Event event = event_of(WIRE__EVENT_KIND__EVENT_ATTR, FILE_INO, "f", 10);
    Wire__Attr attr = file->attr;
    attr.azxid = 10;
    attr.mode = 0600;
    event.attr = &attr;
    give_content(file, "data");
    changes_event(&env.mount, &event);
    assert_non_null(content_current(file));
    assert_int_equal(file->attr.mode, 0600);
    assert_int_equal(env.pushed_count, 1);
    assert_true(env.pushed[0].attr_only);
}

TEST_F(attributes_never_go_back)
{
    Wire__Event event = event_of(WIRE__EVENT_KIND__EVENT_ATTR, FILE_INO, "f", 2);
    Wire__Attr attr = fixture_attr(FILE_INO, WIRE__KIND__KIND_FILE, 2);
    attr.mode = 0600;
    event.attr = &attr;
    changes_event(&env.mount, &event);
    assert_int_equal(file->attr.azxid, 3);
    assert_int_equal(file->attr.mode, 0644);
}

TEST_F(a_removed_node_is_gone_and_has_no_links)
{
    Wire__Event event = event_of(WIRE__EVENT_KIND__EVENT_REMOVED, FILE_INO, "f", 10);
    struct stat stat;
    changes_event(&env.mount, &event);
    assert_true(file->gone);
    assert_int_equal(fixture_count(&env, ROOT_NODEID, "f"), 1);
    assert_int_equal(fixture_count(&env, FILE_NODEID, NULL), 1);
    shown_stat(&env.mount, file, FACE_FILE, &stat);
    assert_int_equal(stat.st_nlink, 0);
}

TEST_F(a_rename_changes_both_names_and_removes_the_replaced_node)
{
    Wire__Event event = event_of(WIRE__EVENT_KIND__EVENT_RENAMED, FILE_INO, "f", 10);
    Wire__Attr attr = fixture_attr(FILE_INO, WIRE__KIND__KIND_FILE, 10);
    const struct inode *replaced = fixture_held(&env, 30, WIRE__KIND__KIND_FILE, 4);
    attr.parent = DIR_INO;
    event.attr = &attr;
    event.to_parent = DIR_INO;
    event.to_name = wire_bytes("g", 1);
    event.replaced_ino = 30;
    keep_listing(root);
    keep_listing(dir);
    changes_event(&env.mount, &event);
    assert_int_equal(fixture_count(&env, ROOT_NODEID, "f"), 1);
    assert_int_equal(fixture_count(&env, DIR_NODEID, "g"), 1);
    assert_null(root->listing);
    assert_true(replaced->gone);
    assert_false(file->gone);
    assert_int_equal(file->attr.parent, DIR_INO);
    assert_string_equal(file->name, "g");
}

TEST_F(an_exchange_keeps_both_nodes)
{
    Wire__Event event = event_of(WIRE__EVENT_KIND__EVENT_RENAMED, FILE_INO, "f", 10);
    Wire__Attr attr = fixture_attr(FILE_INO, WIRE__KIND__KIND_FILE, 10);
    Wire__Attr other = fixture_attr(DIR_INO, WIRE__KIND__KIND_DIR, 10);
    event.attr = &attr;
    event.to_parent = 1;
    event.to_name = wire_bytes("d", 1);
    event.exchanged = true;
    event.replaced_ino = DIR_INO;
    event.replaced_attr = &other;
    changes_event(&env.mount, &event);
    assert_false(dir->gone);
    assert_string_equal(file->name, "d");
    assert_string_equal(dir->name, "f");
}

TEST_F(a_resync_invalidates_all_that_the_kernel_has_cached_of_the_node)
{
    Wire__Event event = event_of(WIRE__EVENT_KIND__EVENT_RESYNC, DIR_INO, "", 10);
    Wire__Attr attr = fixture_attr(DIR_INO, WIRE__KIND__KIND_DIR, 10);
    event.attr = &attr;
    keep_listing(dir);
    changes_event(&env.mount, &event);
    assert_int_equal(fixture_count(&env, DIR_NODEID, NULL), 1);
    assert_int_equal(env.epochs, 1); /* the changed names are unknown */
    assert_null(dir->listing);
    assert_int_equal(dir->names_mark, env.mount.change_count);
}

/* The restored ensemble gives the same numbers to other changes. */
TEST_F(a_restore_makes_all_cached_numbers_invalid)
{
    give_content(file, "old");
    file->xattrs_azxid = file->attr.azxid;
    changes_restored(&env.mount);
    assert_null(file->content);
    assert_int_equal(file->xattrs_azxid, 0);
}

TEST_F(a_resync_without_attributes_means_that_the_node_is_gone)
{
    const Wire__Event event = event_of(WIRE__EVENT_KIND__EVENT_RESYNC, FILE_INO, "", 10);
    changes_event(&env.mount, &event);
    assert_true(file->gone);
    assert_int_equal(env.epochs, 1);
}

TEST_F(a_revoked_promise_is_no_promise)
{
    const Wire__Event event = event_of(WIRE__EVENT_KIND__EVENT_REVOKED, FILE_INO, "", 10);
    give_content(file, "data");
    changes_event(&env.mount, &event);
    assert_false(file->promised);
    assert_null(content_current(file));
    assert_true(inode_attr_timeout(&env.mount, file) <= 0.0);
}

TEST_F(an_attach_reclaims_every_promise_with_its_cached_state)
{
    changes_detached(&env.mount);
    file->gone = true;
    env.mount.grant_seen = 99;
    changes_attached(&env.mount);
    assert_int_equal(env.reclaims, 1);
    assert_int_equal(env.reclaimed_count, 2); /* removed nodes are not reclaimed */
    for (size_t i = 0; i < 2; i++) {
        const struct client_promise *promise = &env.reclaimed[i];
        assert_true(promise->ino == 1 || promise->ino == DIR_INO);
        assert_int_equal(promise->zxid, promise->ino == 1 ? 1 : 2);
    }
    assert_int_equal(env.mount.grant_seen, 0);
    assert_true(env.mount.reclaiming);
    assert_true(env.mount.events_missing);
    env.reclaim_done(env.reclaim_arg, ERR_OK);
    assert_false(env.mount.reclaiming);
    assert_false(env.mount.events_missing);
}

TEST_F(an_interrupted_reclaim_releases_answers_but_events_stay_missing)
{
    changes_attached(&env.mount);
    env.reclaim_done(env.reclaim_arg, ERR_CLOSED);
    assert_false(env.mount.reclaiming);
    assert_true(env.mount.events_missing);
}

TEST_F(without_a_leader_nothing_is_reclaimed_and_nothing_held_back)
{
    env.reclaim_err = ERR_CLOSED;
    changes_attached(&env.mount);
    assert_false(env.mount.reclaiming);
    assert_true(env.mount.events_missing);
}

TEST_F(an_answer_that_shows_a_missed_change_invalidates_the_node)
{
    changes_detached(&env.mount);
    const Wire__Attr attr = fixture_attr(DIR_INO, WIRE__KIND__KIND_DIR, 10);
    (void)inode_take(&env.mount, &attr, 0, false);
    assert_int_equal(fixture_count(&env, DIR_NODEID, NULL), 1);
    assert_int_equal(env.epochs, 1);
}

TEST_F(the_promise_of_a_node_that_the_kernel_forgets_is_returned)
{
    env.mount.grant_seen = 5;
    inode_add_lookup(file, FILE_NODEID);
    inode_forget(&env.mount, FILE_NODEID, 1);
    assert_int_equal(env.forgotten_count, 0);
    inode_forget(&env.mount, FILE_NODEID, 1);
    assert_int_equal(env.forgotten_count, 1);
    assert_int_equal(env.forgotten[0].ino, FILE_INO);
    assert_int_equal(env.forgotten[0].zxid, 5);
    assert_null(inode_find(&env.mount, FILE_INO));
}

TEST_F(the_promise_for_a_node_that_is_not_cached_is_returned)
{
    const Wire__Attr attr = fixture_attr(60, WIRE__KIND__KIND_FILE, 4);
    assert_null(inode_take(&env.mount, &attr, 7, false));
    assert_int_equal(env.forgotten_count, 1);
    assert_int_equal(env.forgotten[0].ino, 60);
}

TEST_F(the_root_of_the_mount_is_nodeid_1_whatever_its_ino)
{
    enum face face = FACE_FILE;
    assert_ptr_equal(inode_of_nodeid(&env.mount, ROOT_NODEID, &face), root);
    assert_int_equal(face, FACE_DIR);
    env.mount.root_ino = DIR_INO;
    assert_int_equal(inode_nodeid(&env.mount, DIR_INO, FACE_DIR), ROOT_NODEID);
    assert_ptr_equal(inode_of_nodeid(&env.mount, ROOT_NODEID, &face), dir);
    assert_int_equal(inode_nodeid(&env.mount, FILE_INO, FACE_FILE), FILE_NODEID);
}

TEST_F(a_plain_node_is_a_directory_with_children_or_without_data)
{
    Wire__Attr attr = fixture_attr(60, WIRE__KIND__KIND_PLAIN, 4);
    assert_int_equal(inode_face(&attr), FACE_DIR);
    attr.data_bytes = 3;
    assert_int_equal(inode_face(&attr), FACE_FILE);
    attr.children = 1;
    assert_int_equal(inode_face(&attr), FACE_DIR);
    attr.kind = WIRE__KIND__KIND_FILE;
    assert_int_equal(inode_face(&attr), FACE_FILE);
}
