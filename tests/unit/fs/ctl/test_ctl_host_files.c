/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the decisions about a host's files: permissions, dropped names, patterns and submodules.
 */
#include "fs/ctl/agent/install/manifest.h"
#include "fs/ctl/copy/put/submodule.h"
#include "tests/lib/test.h"

static struct file_permissions make(uint32_t mode, uint32_t uid, uint32_t gid)
{
    struct file_permissions made = {.type = mode & S_IFMT, .access = {.uid = uid, .gid = gid}};

    permissions_set_mode(&made.access, mode & ALLPERMS);
    return made;
}

/* Installs one version over `host`, in a directory of 7:8. Returns the new mode. */
static uint32_t install(struct file_permissions *host, struct permissions_case *name,
                        uint32_t tree_mode)
{
    const struct file_permissions parent = make(S_IFDIR | 0755, 7, 8);
    const struct file_permissions before = *host;
    struct permissions_case whole = *name;

    whole.host = &before;
    whole.parent = &parent;
    whole.tree_mode = tree_mode;
    name->share = permissions_choose(&whole, host);
    name->share.stamp = permissions_stamp(host);
    return host->access.mode;
}

TEST(only_the_execute_bit_and_the_closing_follow_the_tree)
{
    struct file_permissions host = make(S_IFREG | 0664, 1, 2);
    struct permissions_case name = {.type = S_IFREG};

    assert_int_equal(install(&host, &name, 0666), 0664);
    assert_int_equal(install(&host, &name, 0755), 0775);
    assert_int_equal(install(&host, &name, 0700), 0770);
    assert_int_equal(install(&host, &name, 0600), 0660);
    assert_int_equal(install(&host, &name, 0644), 0664);
    assert_true(host.access.uid == 1 && host.access.gid == 2);
}

TEST(no_mode_of_the_tree_widens_a_directory_of_the_host)
{
    for (uint32_t mode = 0700; mode <= 0777; mode++) {
        struct file_permissions host = make(S_IFDIR | mode, 1, 2);
        struct permissions_case name = {.type = S_IFDIR};
        for (uint32_t tree_mode = 0700; tree_mode <= 0777; tree_mode++) {
            assert_int_equal(install(&host, &name, tree_mode) & ~mode, 0);
        }
        assert_int_equal(host.access.mode, mode);
    }
}

TEST(a_file_that_the_agent_has_created_narrows_with_the_tree_until_the_host_changes_it)
{
    struct file_permissions host = {0};
    struct permissions_case name = {.type = S_IFREG};
    const uint32_t modes[] = {0666, 0644, 0600, 0640, 0444, 0755, 0700, 0666};

    for (size_t i = 0; i < sizeof modes / sizeof modes[0]; i++) {
        assert_int_equal(install(&host, &name, modes[i]), modes[i]);
    }
    permissions_chmod(&host.access, 0664);
    assert_int_equal(install(&host, &name, 0644), 0664);
    assert_int_equal(install(&host, &name, 0600), 0660);
}

TEST(a_new_directory_stays_narrow_when_the_host_begins_to_use_it)
{
    struct file_permissions host = {0};
    struct permissions_case name = {.type = S_IFDIR};

    assert_int_equal(install(&host, &name, 0775), 0775);
    assert_int_equal(install(&host, &name, 0700), 0700);
    name.holds_host_files = true;
    assert_int_equal(install(&host, &name, 0700), 0700);
    assert_int_equal(install(&host, &name, 0775), 0775);
}

TEST(a_chmod_on_the_host_keeps_a_name_closed)
{
    struct file_permissions host = make(S_IFREG | 0644, 1, 2);
    struct permissions_case name = {.type = S_IFREG};

    assert_int_equal(install(&host, &name, 0600), 0640);
    permissions_chmod(&host.access, 0600);
    assert_int_equal(install(&host, &name, 0644), 0600);
}

TEST(a_new_directory_opens_with_the_tree_unless_the_host_has_used_it)
{
    for (int is_used = 0; is_used <= 1; is_used++) {
        struct file_permissions host = {0};
        struct permissions_case name = {.type = S_IFDIR};
        assert_int_equal(install(&host, &name, 0700), 0700);
        assert_true(host.access.uid == 7 && host.access.gid == 8);
        name.holds_host_files = is_used;
        assert_int_equal(install(&host, &name, 0755), is_used ? 0700 : 0755);
    }
}

TEST(another_owner_ends_set_user_id)
{
    struct file_permissions host = make(S_IFREG | 04755, 1, 2);
    struct permissions_case name = {.type = S_IFREG};

    assert_int_equal(install(&host, &name, 0755), 04755);
    name.owner = &(struct owner){0, PERMISSIONS_NO_ID};
    assert_int_equal(install(&host, &name, 0755), 0755);
    assert_true(host.access.uid == 0 && host.access.gid == 2);
}

TEST(a_rendered_file_is_no_wider_than_the_original_and_its_service_can_read_it)
{
    const struct file_permissions original = make(S_IFREG | 0640, 1, 2);
    struct file_permissions rendered = make(S_IFREG | 0644, 0, 9);

    permissions_limit(&rendered, &original, (struct owner){0, 0});
    assert_int_equal(rendered.access.mode, 0640);
    assert_true(rendered.access.uid == 1 && rendered.access.gid == 9);
}

TEST(an_original_returns_for_a_rollback_but_not_for_a_removal)
{
    struct versions versions = {0};
    struct takeover key = {.type = S_IFREG, .serial = SERIAL_FIRST};

    takeover_note_version(&versions, 'A');
    assert_false(takeover_ends(&key, &versions, 'D'));
    takeover_note_version(&versions, 'B');
    key.serial = versions.serial;
    takeover_note_version(&versions, 'B');
    assert_true(takeover_ends(&key, &versions, 'D'));
    takeover_note_version(&versions, 'C');
    assert_false(takeover_ends(&key, &versions, 'D'));
    takeover_note_version(&versions, 'D');
    assert_false(takeover_ends(&key, &versions, 'D'));
    assert_true(takeover_ends(&key, &versions, 'A'));
    key.is_by_check = true;
    assert_true(takeover_ends(&key, &versions, 'D'));
}

TEST(the_least_recently_used_version_is_forgotten)
{
    struct versions versions = {0};
    const struct takeover key = {.type = S_IFREG, .serial = 4};

    for (uint64_t hash = 1; hash <= VERSIONS_MAX; hash++) {
        takeover_note_version(&versions, hash);
    }
    takeover_note_version(&versions, 1);
    takeover_note_version(&versions, 0);
    assert_true(takeover_ends(&key, &versions, 1));
    assert_false(takeover_ends(&key, &versions, 2));
    assert_true(takeover_ends(&key, &versions, 3));
}

static bool matches(const char *pattern, const char *path)
{
    const struct subtree subtree = {.excludes = (const char *[]){pattern, NULL}};

    return subtree_excludes(&subtree, path, /* is_dir */ false);
}

TEST(two_stars_stand_for_any_number_of_directories)
{
    assert_true(matches("**/*.key", "/a.key") && matches("**/*.key", "/a/b/c.key"));
    assert_true(matches("a/**/b", "/a/b") && matches("/a/**/b/c", "/a/b/x/b/c"));
    assert_true(matches("a/**", "/a/b/c") && matches("**/a/**/**/b", "/x/a/b"));
    assert_false(matches("a/**", "/a") || matches("a/**/b", "/x/a/b") || matches("**/b", "/ab"));
    assert_false(matches("a/*", "/a/b/c") || matches("a/b**", "/a/b/c") || matches("**/a", "/a/b"));
}

TEST(a_line_of_gitmodules_names_one_path)
{
    assert_true(submodule_line_names("\tpath = a/b c\r\n", "a/b c"));
    assert_true(submodule_line_names("Path=\"a#\\\"\" ; comment", "a#\""));
    assert_false(submodule_line_names("path = a/b", "a"));
    assert_false(submodule_line_names("path = a\\", "ab"));
    assert_false(submodule_line_names("# path = a", "a"));
}
