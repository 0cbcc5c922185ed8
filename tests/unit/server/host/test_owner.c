/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of server/host/owner. The service's user becomes the owner of the files that root has created for the service,
 * and of no other files.
 */
#include "server/host/owner.h"

#include <fcntl.h>
#include <sched.h>
#include <sys/file.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/lib/files.h"
#include "tests/lib/test.h"

#define USER     "nobody"
#define USER_UID 65534u

static char dir[] = "/tmp/quorumfs-owner.XXXXXX";
static struct config config;
static struct buffer error;

static const char *path_of(const char *name)
{
    static char path[128];
    (void)snprintf(path, sizeof path, "%s/%s", dir, name);
    return path;
}

/* Makes empty files. A name that ends with a slash makes a directory. */
#define make(...) make_all((const char *const[]){__VA_ARGS__, NULL})

static void make_all(const char *const *names)
{
    for (; *names != NULL; names++) {
        if ((*names)[strlen(*names) - 1] == '/') {
            assert_int_equal(mkdir(path_of(*names), 0700), 0);
        } else {
            test_file_write(path_of(*names), "", 0);
        }
    }
}

#define set_path(field, name) (void)snprintf(field, sizeof(field), "%s", path_of(name))

static bool is_given(const char *name)
{
    struct stat found;
    assert_int_equal(lstat(path_of(name), &found), 0);
    return found.st_uid == USER_UID;
}

/* Only root can change the owner of a file. */
static void skip_without_root(void)
{
    if (geteuid() != 0) {
        skip();
    }
}

static void give(void)
{
    char config_path[128];
    skip_without_root();
    set_path(config_path, "etc/quorumd.conf");
    assert_int_equal(owner_give(&config, config_path, USER, &error), ERR_OK);
    assert_int_equal(error.len, 0);
}

static int setup(void **state)
{
    (void)state;
    memcpy(strrchr(dir, '.') + 1, "XXXXXX", sizeof "XXXXXX");
    assert_non_null(mkdtemp(dir));
    make("etc/", "ssl/", "data/", "data/log/", "other/");
    memset(&config, 0, sizeof config);
    set_path(config.data, "data");
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    buffer_done(&error);
    test_dir_remove(dir);
    return 0;
}

FIXTURE(void, setup, teardown);

TEST_F(the_directory_of_a_replica_is_given_to_the_user_with_all_its_files)
{
    make("data/identity", "data/log/1", "other/file");
    assert_int_equal(symlink("../../other/file", path_of("data/log/link")), 0);
    give();
    assert_true(is_given("data") && is_given("data/identity") && is_given("data/log/1"));
    assert_false(is_given("other/file"));
}

TEST_F(a_directory_without_a_replica_keeps_its_owner)
{
    make("data/letter");
    give();
    assert_false(is_given("data") || is_given("data/letter"));
}

TEST_F(an_empty_directory_behind_a_link_is_given_to_the_user)
{
    assert_int_equal(symlink("other", path_of("link")), 0);
    set_path(config.data, "link");
    give();
    assert_true(is_given("other"));
}

TEST_F(keys_beside_the_configuration_are_given_to_the_user)
{
    make("etc/peer.key", "etc/ca.key", "ssl/host.key");
    set_path(config.key_file, "etc/peer.key");
    set_path(config.tls_key, "ssl/host.key");
    set_path(config.tls_cert, "etc/missing.pem");
    give();
    assert_true(is_given("etc/peer.key"));
    assert_false(is_given("etc/ca.key") || is_given("ssl/host.key"));
}

TEST_F(a_new_disk_is_given_to_the_user)
{
    make("data/lost+found/");
    give();
    assert_true(is_given("data"));
}

TEST_F(the_directory_of_a_missing_disk_is_not_made)
{
    skip_without_root();
    set_path(config.data, "other/new");
    assert_int_equal(owner_give(&config, "/x", USER, &error), ERR_NO_NODE);
    assert_non_null(strstr((const char *)error.data, "mount its disk"));
    assert_int_not_equal(access(config.data, F_OK), 0);
    assert_false(is_given("other"));
    assert_true(owner_makes_dir("/var/lib/quorumfs"));
}

/* This happens in a container, whose volume belongs to the user. */
TEST_F(a_missing_directory_inside_a_directory_of_the_user_is_no_error)
{
    skip_without_root();
    assert_int_equal(chown(path_of("other"), USER_UID, USER_UID), 0);
    set_path(config.data, "other/new");
    give();
}

TEST_F(files_of_other_programs_in_the_directory_keep_their_owner)
{
    make("data/identity", "data/store/", "data/store/CURRENT", "data/postgres/",
         "data/postgres/secret", "data/letter");
    give();
    assert_true(is_given("data") && is_given("data/store/CURRENT"));
    assert_false(is_given("data/postgres") || is_given("data/postgres/secret") ||
                 is_given("data/letter"));
}

TEST_F(a_filesystem_mounted_below_the_log_keeps_its_owner)
{
    make("data/identity", "data/log/disk/");
    if (unshare(CLONE_NEWNS) != 0 || mount(NULL, "/", NULL, MS_REC | MS_SLAVE, NULL) != 0 ||
        mount("none", path_of("data/log/disk"), "tmpfs", 0, NULL) != 0) {
        skip();
    }
    make("data/log/disk/letter");
    give();
    bool is_changed = is_given("data/log/disk") || is_given("data/log/disk/letter");
    assert_int_equal(umount(path_of("data/log/disk")), 0);
    assert_false(is_changed);
}

TEST_F(only_regular_files_below_our_directories_are_given_to_the_user)
{
    char ours[128];
    make("etc/quorumfs/", "etc/quorumfs/tls/", "etc/quorumfs2/", "etc/quorumfs/tls/host.key",
         "etc/quorumfs2/host.key");
    assert_int_equal(symlink("../quorumfs2", path_of("etc/quorumfs/link")), 0);
    set_path(ours, "etc/quorumfs/quorumd.conf");
    assert_true(owner_gives_file(path_of("etc/quorumfs/tls/host.key"), ours));
    assert_false(owner_gives_file(path_of("etc/quorumfs/tls"), ours));
    assert_false(owner_gives_file(path_of("etc/quorumfs2/host.key"), ours));
    assert_false(owner_gives_file(path_of("etc/quorumfs/link/host.key"), ours));
    set_path(ours, "etc/quorumd.conf");
    assert_false(owner_gives_file(path_of("etc/quorumfs2/host.key"), ours));
}

TEST_F(a_replica_that_runs_as_another_user_keeps_its_files)
{
    skip_without_root();
    int fd = open(path_of("data/lock"), O_CREAT | O_WRONLY | O_CLOEXEC, 0600);
    assert_int_equal(flock(fd, LOCK_EX), 0);
    assert_true(dprintf(fd, "%d\n", (int)getpid()) > 0);
    assert_int_equal(owner_give(&config, "/x", USER, &error), ERR_BUSY);
    assert_false(is_given("data"));
    (void)close(fd);
}

TEST_F(an_unknown_user_is_an_error)
{
    assert_int_equal(owner_give(&config, "/x", "no-such-user", &error), ERR_CONFIG);
    assert_non_null(strstr((const char *)error.data, "no-such-user"));
}
