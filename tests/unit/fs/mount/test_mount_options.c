/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/base/mount_options.
 */
#include "fs/mount/base/mount_options.h"
#include "tests/lib/test.h"

#include <unistd.h>

#include <sys/mount.h>

static struct mount_options options;
static struct buffer error;

static int teardown(void **state)
{
    (void)state;
    mount_options_done(&options);
    memset(&options, 0, sizeof options);
    buffer_done(&error);
    return 0;
}

FIXTURE(void, NULL, teardown);

/* Parses a command line into `options` and `error`. Each blank ends a word. */
static enum err parse(bool is_root, const char *line)
{
    static char words[256];
    char *argv[16] = {NULL};
    int argc = 0;
    (void)teardown(NULL);
    (void)snprintf(words, sizeof words, "%s", line);
    for (char *rest = words; rest != NULL && argc < 15; argc++) {
        argv[argc] = strsep(&rest, " ");
    }
    return mount_options_parse(argc, argv, is_root, &options, &error);
}

static void expect_accepted(bool is_root, const char *line)
{
    if (parse(is_root, line) != ERR_OK) {
        fail_msg("'%s' is refused", line);
    }
}

static void expect_refused(bool is_root, const char *line, const char *word)
{
    if (parse(is_root, line) != ERR_INVALID || error.len == 0 ||
        strstr((const char *)error.data, word) == NULL) {
        fail_msg("'%s' is not refused with '%s'", line, word);
    }
}

TEST_F(servers_subtree_and_mountpoint_are_split)
{
    expect_accepted(false, "quorumfs unix:/run/q.sock,host:2182/etc/app/ /mnt");
    assert_string_equal(options.servers, "unix:/run/q.sock,host:2182");
    assert_string_equal(options.subtree, "/etc/app");
    assert_string_equal(options.mountpoint, "/mnt");
    assert_int_equal(options.timeo_ms, 10000);
    assert_false(options.allow_other || options.default_permissions);
}

TEST_F(a_unix_path_has_no_subtree_but_the_option_gives_one)
{
    expect_accepted(true, "quorumfs unix:/run/q.sock /mnt -o subtree=/a");
    assert_string_equal(options.servers, "unix:/run/q.sock");
    assert_string_equal(options.subtree, "/a");
    assert_true(options.allow_other && options.default_permissions);
}

TEST_F(options_set_the_shown_owner_group_and_mode_and_the_size_of_the_cache)
{
    expect_accepted(true, "quorumfs h /m -o uid=7,gid=8,umask=027,cache=2M,name=web1");
    assert_true(options.show_uid && options.show_gid && options.show_mode);
    assert_true(options.uid == 7 && options.gid == 8 && options.mode == 0750);
    assert_int_equal(options.cache_bytes, 2u * 1024 * 1024);
    assert_string_equal(options.name, "web1");
    expect_refused(true, "quorumfs h /m -o uid=x", "uid");
    expect_refused(true, "quorumfs h /m -o uid=4294967295", "uid");
    expect_refused(true, "quorumfs h /m -o gid=-1", "gid");
    expect_refused(true, "quorumfs h /m -o umask=8", "umask");
    expect_refused(true, "quorumfs h /m -o umask=1777", "umask");
    expect_refused(true, "quorumfs h /m -o cache=1", "cache");
    expect_refused(true, "quorumfs h /m -o cache=2T", "cache");
}

TEST_F(the_options_of_an_older_join_are_the_defaults)
{
    expect_accepted(true, "quorumfs h /m");
    assert_int_equal(options.session_timeout_ms, 60000);
    expect_accepted(false, "quorumfs h /m -o stop_jobs,session_timeout=60");
    assert_string_equal(options.shown, "defaults");
}

TEST_F(open_files_have_a_time_limit_only_with_the_option)
{
    expect_accepted(true, "quorumfs h /m");
    assert_int_equal(options.publish_after_ms, 0);
    expect_accepted(false, "quorumfs h /m -o publish_after=30");
    assert_int_equal(options.publish_after_ms, 30000);
    expect_refused(false, "quorumfs h /m -o publish_after=0", "seconds from 1 to 86400");
    expect_refused(false, "quorumfs h /m -o publish_after=5s", "seconds from 1 to 86400");
    expect_refused(false, "quorumfs h /m -o publish_after=", "seconds from 1 to 86400");
}

static void expect_key(const char *line, const char *fsname, const char *subtree)
{
    expect_accepted(true, line);
    assert_string_equal(options.fsname, fsname);
    assert_string_equal(options.subtree, subtree);
    assert_string_equal(options.key_file, "/etc/q.key");
    assert_null(strstr(options.servers, "key"));
}

TEST_F(a_key_is_shown_by_its_absolute_path_and_taken_from_a_source)
{
    expect_key("quorumfs a,b /m -o key=/etc/q.key", "a,b,key=/etc/q.key", "/");
    expect_key("quorumfs a,b,/app /m -o key=/etc/q.key", "a,b,key=/etc/q.key,/app", "/app");
    expect_key("quorumfs a,b,key=/etc/q.key,/app /m -o ro", "a,b,key=/etc/q.key,/app", "/app");
    expect_key("quorumfs a:2182/app /m -o key=/etc/q.key", "a:2182,key=/etc/q.key,/app", "/app");
    expect_refused(true, "quorumfs a /m -o key=/a\\,b", "key");
    char dir[512];
    char wanted[600];
    assert_non_null(getcwd(dir, sizeof dir));
    (void)snprintf(wanted, sizeof wanted, "%s/q.key", dir);
    expect_accepted(true, "quorumfs a /m -o key=q.key");
    assert_string_equal(options.key_file, wanted);
}

TEST_F(bg_and_hard_retry_without_end_unless_retry_says_otherwise)
{
    expect_accepted(true, "quorumfs a /m");
    assert_int_equal(options.retry_ms, 0);
    expect_accepted(true, "quorumfs a /m -o hard");
    assert_int_equal(options.retry_ms, UINT64_MAX);
    expect_accepted(true, "quorumfs a /m -o bg");
    assert_int_equal(options.retry_ms, UINT64_MAX);
    expect_accepted(true, "quorumfs a /m -o retry=2,bg");
    assert_int_equal(options.retry_ms, 120000);
    expect_refused(true, "quorumfs a /m -o retry=soon", "minutes");
}

TEST_F(a_mount_helper_retries_for_two_minutes_unless_an_option_says_otherwise)
{
    expect_accepted(true, "/sbin/mount.quorumfs a /m");
    assert_int_equal(options.retry_ms, 120000);
    expect_accepted(true, "/sbin/mount.quorumfs a /m -o retry=0");
    assert_int_equal(options.retry_ms, 0);
    expect_accepted(true, "/sbin/mount.quorumfs a /m -o bg");
    assert_int_equal(options.retry_ms, UINT64_MAX);
}

TEST_F(options_of_fstab_are_accepted_and_kernel_ones_handed_on)
{
    expect_accepted(true, "quorumfs a /m -o rw,_netdev,nofail,x-systemd.automount=1,nosuid,noexec,"
                          "hard,timeo=3 -o fsname=a\\,b");
    assert_memory_equal(options.kernel.data, ",nosuid,noexec", options.kernel.len);
    assert_true(options.hard);
    assert_int_equal(options.timeo_ms, 3000);
    assert_string_equal(options.fsname, "a,b");
}

TEST_F(calls_wait_by_default_and_timeo_does_not_follow_the_session)
{
    expect_accepted(true, "quorumfs a /m -o session_timeout=120");
    assert_true(options.hard);
    assert_int_equal(options.timeo_ms, 10000);
    expect_accepted(true, "quorumfs a /m -o soft");
    assert_false(options.hard);
    assert_int_equal(options.retry_ms, 0);
}

TEST_F(only_options_that_differ_from_their_defaults_are_shown_without_paths)
{
    expect_accepted(true, "quorumfs a /m -o hard,async,timeo=10,cache=64M,inotify=full,ro,log=/l");
    assert_string_equal(options.shown, "defaults");
    expect_accepted(true, "quorumfs a /m -o cache=1M,timeo=60,session_timeout=20,versions=off,"
                          "name_cache,no_name_cache,mirror=/d,soft");
    assert_string_equal(options.shown, "soft,mirror,no_name_cache,versions=off,session_"
                                       "timeout=20,timeo=60,cache=1048576");
}

TEST_F(the_generic_options_of_fstab_and_mount_are_accepted)
{
    static const char *const lists[] = {
        "defaults,auto,noauto,user,users,nouser,owner,group,_netdev,nofail",
        "user=me,comment=text,x-systemd.automount,x-systemd.idle-timeout=60,x-gvfs-show",
        "X-mount.mkdir=755,X-any",
        "atime,noatime,diratime,nodiratime,relatime,norelatime,strictatime,nostrictatime",
        "lazytime,nolazytime,sync,async,dirsync,nomand,iversion,noiversion,silent,loud",
        "suid,nosuid,dev,nodev,exec,noexec,ro,rw",
        "rw,nosuid,nodev,relatime,user_id=0,group_id=0,default_permissions,allow_other",
    };
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        char line[128];
        (void)snprintf(line, sizeof line, "quorumfs a /m -o %s", lists[i]);
        expect_accepted(true, line);
    }
}

TEST_F(a_context_may_have_commas_between_quotes)
{
    expect_accepted(true, "quorumfs a /m -o ro,context=\"u:o:t:s0:c1,c2\",noexec");
    assert_true(options.read_only);
    assert_string_equal((const char *)options.kernel.data, ",context=\"u:o:t:s0:c1\\,c2\"");
    assert_true((options.kernel_flags & MS_NOEXEC) != 0);
}

TEST_F(the_program_takes_the_options_of_a_mount_helper)
{
    expect_accepted(true, "/sbin/mount.quorumfs a /m -sfnv -N /proc/1/fd/3 -o colour=blue -t x");
    assert_true(options.fake && options.sloppy && !options.foreground);
    assert_string_equal(options.mount_namespace, "/proc/1/fd/3");
    expect_accepted(true, "quorumfs a /m -s -f");
    assert_true(options.foreground && !options.fake && !options.sloppy);
}

TEST_F(wrong_command_lines_are_refused_with_a_sentence)
{
    expect_refused(false, "quorumfs a /m -o colour=red", "colour");
    expect_refused(false, "quorumfs a /m -o quick", "quick");
    expect_refused(false, "quorumfs a /m -o mand", "flock");
    expect_refused(false, "quorumfs a /m -o timeo=soon", "timeo");
    expect_refused(false, "quorumfs a /m -o timeo=0", "timeo");
    expect_refused(false, "quorumfs a /m -o read=cached", "'read' is not supported: remove it");
    expect_refused(false, "quorumfs a /m -o inotify=on", "inotify must be full or off");
    expect_refused(false, "quorumfs a /m -o full", "unknown mount option 'full'");
    expect_refused(false, "quorumfs a /m -o ro=1", "unknown mount option 'ro'");
    expect_refused(false, "quorumfs a /m -o", "needs an argument");
    expect_refused(false, "quorumfs a /m -x", "-x");
    expect_refused(false, "quorumfs a", "MOUNTPOINT");
    expect_refused(false, "quorumfs a /m more", "too many");
    expect_refused(false, "quorumfs a:99999 /m", "a:99999");
    expect_refused(false, "quorumfs  /m", "address"); /* The source is empty. */
    expect_refused(false, "quorumfs a /m -o subtree=x", "absolute");
}

TEST(help_is_at_most_80_columns_wide)
{
    struct buffer help = {0};

    mount_options_help(&help);
    const char *line = (const char *)help.data;
    while (*line != '\0') {
        size_t len = strcspn(line, "\n");
        assert_true(len <= 80);
        line += len + 1;
    }
    buffer_done(&help);
}
