/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/changes and inode: the invalidations that each event causes, and the requests after a reconnect.
 */
#include "fs/mount/changes/changes.h"

#include "fs/mount/nodes/content.h"
#include "fs/mount/nodes/listing.h"
#include "fs/mount/publish/stat.h"
#include "tests/lib/mount_fixture.h"

FIXTURE(void, mount_setup_tree, mount_teardown);

/* Delivers an event at zxid 10 for a name in the root. Further arguments set other fields. */
#define deliver(kind, ino_, name_, ...)                                      \
    changes_event(mount, EVENT(kind, .zxid = 10, .parent = 1, .ino = (ino_), \
                               .name = wire_text(name_), __VA_ARGS__))

/* Caches an empty page of a listing, so that a test can see whether it is dropped. */
static void keep_listing(struct inode *inode)
{
    assert_int_equal(listing_keep(mount, inode, 0, fixture_page(0, 0, true)), ERR_OK);
}

TEST_F(a_new_name_invalidates_the_listing)
{
    keep_listing(root);
    deliver(CREATED, 50, "new", .parent_attr = ATTR(DIR, 1, 10, ));
    assert_int_equal(fixture_invalidations(ROOT_NODEID, NULL), 1);
    assert_false(env.pushed[0].attr_only);
    assert_null(root->listing.page);
    assert_int_equal(root->attr.pzxid, 10);
    assert_int_equal(root->names.mark, mount->change_count);
}

TEST_F(a_listing_that_began_before_a_change_is_invalidated_at_its_end)
{
    root->listing.running++;
    assert_false(listing_ended(root));
    deliver(CREATED, 50, "new", );
    root->listing.running++;
    assert_false(listing_ended(root));
    assert_false(listing_is_changing(root)); /* No listing was in progress at the change. */
    root->listing.running++;
    deliver(CREATED, 50, "new", );
    root->listing.running++;
    assert_true(listing_is_changing(root));
    /* Both listings count as affected, because the mount cannot tell which of them began before the change. */
    assert_true(listing_ended(root));
    assert_true(listing_ended(root));
}

TEST_F(a_change_in_an_uncached_directory_does_nothing)
{
    changes_event(mount,
                  EVENT(CREATED, .zxid = 10, .parent = 77, .ino = 50, .name = wire_text("new")));
    assert_int_equal(env.pushed_count, 0);
}

TEST_F(changed_data_is_dropped_here_and_in_the_kernel)
{
    content_set(mount, file, content_new("old", 3, 3));
    keep_listing(root);
    deliver(DATA, FILE_INO, "f", .attr = ATTR(FILE, FILE_INO, 10, .data_bytes = 5));
    assert_null(file->content);
    assert_int_equal(file->attr.data_bytes, 5);
    assert_int_equal(fixture_invalidations(FILE_NODEID, NULL), 1);
    assert_false(env.pushed[0].attr_only);
    assert_null(root->listing.page); /* The listing showed the old length. */
}

TEST_F(changed_attributes_leave_the_data_alone)
{
    file_cache("data");
    Wire__Attr attr = file->attr;
    attr.azxid = 10;
    attr.mode = 0600;
    deliver(ATTR, FILE_INO, "f", .attr = &attr);
    assert_non_null(content_current(file));
    assert_int_equal(file->attr.mode, 0600);
    assert_int_equal(env.pushed_count, 1);
    assert_true(env.pushed[0].attr_only);
}

TEST_F(attributes_never_go_back)
{
    Wire__Attr attr = *ATTR(FILE, FILE_INO, 2, );
    attr.mode = 0600;
    changes_event(mount, EVENT(ATTR, .zxid = 2, .parent = 1, .ino = FILE_INO,
                               .name = wire_text("f"), .attr = &attr));
    assert_int_equal(file->attr.azxid, 3);
    assert_int_equal(file->attr.mode, 0644);
}

TEST_F(a_removed_node_is_gone_and_has_no_links)
{
    struct stat stat;
    deliver(REMOVED, FILE_INO, "f", );
    assert_true(file->gone);
    assert_int_equal(fixture_invalidations(FILE_NODEID, NULL), 1);
    shown_stat(mount, file, FACE_FILE, &stat);
    assert_int_equal(stat.st_nlink, 0);
}

TEST_F(a_rename_changes_both_names_and_removes_the_replaced_node)
{
    Wire__Attr attr = *ATTR(FILE, FILE_INO, 10, );
    const struct inode *replaced = fixture_file(30, 4);
    attr.parent = DIR_INO;
    keep_listing(root);
    keep_listing(dir);
    deliver(RENAMED, FILE_INO, "f", .attr = &attr, .to_parent = DIR_INO, .to_name = wire_text("g"),
            .replaced_ino = 30);
    assert_null(dir->listing.page);
    assert_null(root->listing.page);
    assert_true(replaced->gone);
    assert_false(file->gone);
    assert_int_equal(file->attr.parent, DIR_INO);
    assert_string_equal(file->name, "g");
}

TEST_F(an_exchange_keeps_both_nodes)
{
    deliver(RENAMED, FILE_INO, "f", .attr = ATTR(FILE, FILE_INO, 10, ), .to_parent = 1,
            .to_name = wire_text("d"), .exchanged = true, .replaced_ino = DIR_INO,
            .replaced_attr = ATTR(DIR, DIR_INO, 10, ));
    assert_false(dir->gone);
    assert_string_equal(file->name, "d");
    assert_string_equal(dir->name, "f");
}

TEST_F(a_resync_invalidates_all_that_the_kernel_has_cached_of_the_node)
{
    keep_listing(dir);
    deliver(RESYNC, DIR_INO, "", .attr = ATTR(DIR, DIR_INO, 10, ));
    assert_int_equal(fixture_invalidations(DIR_NODEID, NULL), 1);
    assert_null(dir->listing.page);
    assert_int_equal(dir->names.mark, mount->change_count);
}

/* After a restore, the ensemble uses the same zxids again for different changes. */
TEST_F(a_restore_makes_all_cached_numbers_invalid)
{
    file_cache("old");
    file->xattrs.azxid = file->attr.azxid;
    changes_restored(mount);
    assert_null(file->content);
    assert_int_equal(file->xattrs.azxid, 0);
}

TEST_F(a_resync_without_attributes_means_that_the_node_is_gone)
{
    deliver(RESYNC, FILE_INO, "", );
    assert_true(file->gone);
}

TEST_F(a_revoked_promise_ends_all_caching_of_the_node)
{
    file_cache("data");
    deliver(REVOKED, FILE_INO, "", );
    assert_false(file->promised);
    assert_null(content_current(file));
    assert_true(inode_attr_timeout(mount, file) <= 0.0);
}

TEST_F(an_attach_reclaims_every_promise_with_its_cached_state)
{
    changes_detached(mount);
    file->gone = true;
    mount->grant_seen = 99;
    changes_attached(mount);
    assert_int_equal(env.reclaims, 1);
    assert_int_equal(env.reclaimed_count, 2); /* Removed nodes are not reclaimed. */
    for (size_t i = 0; i < 2; i++) {
        const struct client_promise *promise = &env.reclaimed[i];
        assert_true(promise->ino == 1 || promise->ino == DIR_INO);
        assert_int_equal(promise->zxid, promise->ino == 1 ? 1 : 2);
    }
    assert_int_equal(mount->grant_seen, 0);
    assert_true(mount->reclaim != RECLAIM_NONE && mount->events_missing);
    env.reclaim_done(env.reclaim_arg, ERR_OK);
    assert_true(mount->reclaim == RECLAIM_NONE && !mount->events_missing);
}

TEST_F(an_interrupted_reclaim_releases_answers_but_events_stay_missing)
{
    changes_attached(mount);
    env.reclaim_done(env.reclaim_arg, ERR_CLOSED);
    assert_true(mount->reclaim == RECLAIM_NONE && mount->events_missing);
}

TEST_F(a_mount_without_a_leader_reclaims_nothing_and_delays_no_answer)
{
    env.reclaim_err = ERR_CLOSED;
    changes_attached(mount);
    assert_true(mount->reclaim == RECLAIM_NONE && mount->events_missing);
}

TEST_F(an_answer_that_shows_a_missed_change_invalidates_the_node)
{
    changes_detached(mount);
    (void)inode_take(mount, ATTR(DIR, DIR_INO, 10, ), 0, false);
    assert_int_equal(fixture_invalidations(DIR_NODEID, NULL), 1);
}

TEST_F(the_promise_of_a_node_that_the_kernel_forgets_is_returned)
{
    mount->grant_seen = 5;
    inode_add_lookup(file, FILE_NODEID);
    inode_forget(mount, FILE_NODEID, 1);
    assert_int_equal(env.forgotten_count, 0);
    inode_forget(mount, FILE_NODEID, 1);
    assert_int_equal(env.forgotten_count, 1);
    assert_int_equal(env.forgotten[0].ino, FILE_INO);
    assert_int_equal(env.forgotten[0].zxid, 5);
    assert_null(inode_find(mount, FILE_INO));
}

TEST_F(the_promise_for_a_node_that_is_not_cached_is_returned)
{
    assert_null(inode_take(mount, ATTR(FILE, 60, 4, ), 7, false));
    assert_int_equal(env.forgotten_count, 1);
    assert_int_equal(env.forgotten[0].ino, 60);
}

TEST_F(the_root_of_the_mount_is_nodeid_1_whatever_its_ino)
{
    enum face face = FACE_FILE;
    assert_ptr_equal(inode_of_nodeid(mount, ROOT_NODEID, &face), root);
    assert_int_equal(face, FACE_DIR);
    mount->root_ino = DIR_INO;
    assert_int_equal(inode_nodeid(mount, DIR_INO, FACE_DIR), ROOT_NODEID);
    assert_ptr_equal(inode_of_nodeid(mount, ROOT_NODEID, &face), dir);
    assert_int_equal(inode_nodeid(mount, FILE_INO, FACE_FILE), FILE_NODEID);
}

TEST_F(a_plain_node_is_a_directory_with_children_or_without_data)
{
    assert_int_equal(inode_face(ATTR(PLAIN, 60, 4, )), FACE_DIR);
    assert_int_equal(inode_face(ATTR(PLAIN, 60, 4, .data_bytes = 3)), FACE_FILE);
    assert_int_equal(inode_face(ATTR(PLAIN, 60, 4, .data_bytes = 3, .children = 1)), FACE_DIR);
    assert_int_equal(inode_face(ATTR(FILE, 60, 4, .data_bytes = 3, .children = 1)), FACE_FILE);
}
