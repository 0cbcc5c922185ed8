/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/mount_options.
 */
#include "fs/mount/base/mount_options.h"
#include "tests/lib/test.h"

#include <unistd.h>

#include <sys/mount.h>

/* Parses the words up to a NULL, as a program of this name. */
static enum err parse_as(const char *program, struct mount_options *out, struct buffer *error,
                         bool root, const char *const *words)
{
    char *argv[16] = {(char *)(uintptr_t)program};
    int argc = 1;
    for (; words[argc - 1] != NULL; argc++) {
        argv[argc] = (char *)(uintptr_t)words[argc - 1];
    }
    buffer_clear(error);
    return mount_options_parse(argc, argv, root, out, error);
}

static enum err parse(struct mount_options *out, struct buffer *error, bool root,
                      const char *const *words)
{
    return parse_as("quorumfs", out, error, root, words);
}

TEST(servers_subtree_and_mountpoint_are_split)
{
    struct mount_options options;
    struct buffer error = {0};
    const char *const words[] = {"unix:/run/q.sock,host:2182/etc/app/", "/mnt", NULL};
    assert_int_equal(parse(&options, &error, false, words), ERR_OK);
    assert_string_equal(options.servers, "unix:/run/q.sock,host:2182");
    assert_string_equal(options.subtree, "/etc/app");
    assert_string_equal(options.mountpoint, "/mnt");
    assert_int_equal(options.timeo_ms, 10000);
    assert_false(options.allow_other || options.default_permissions);
    mount_options_done(&options);
    buffer_done(&error);
}

TEST(a_unix_path_has_no_subtree_but_the_option_gives_one)
{
    struct mount_options options;
    struct buffer error = {0};
    const char *const words[] = {"unix:/run/q.sock", "/mnt", "-o", "subtree=/a", NULL};
    assert_int_equal(parse(&options, &error, true, words), ERR_OK);
    assert_string_equal(options.servers, "unix:/run/q.sock");
    assert_string_equal(options.subtree, "/a");
    assert_true(options.allow_other && options.default_permissions);
    mount_options_done(&options);
    buffer_done(&error);
}

TEST(options_set_the_shown_owner_group_and_mode_and_the_size_of_the_cache)
{
    struct mount_options options;
    struct buffer error = {0};
    const char *const words[] = {"h", "/m", "-o", "uid=7,gid=8,umask=027,cache=2M,name=web1", NULL};
    assert_int_equal(parse(&options, &error, true, words), ERR_OK);
    assert_true(options.show_uid && options.show_gid && options.show_mode);
    assert_int_equal(options.uid, 7);
    assert_int_equal(options.gid, 8);
    assert_int_equal(options.mode, 0750);
    assert_int_equal(options.cache_bytes, 2u * 1024 * 1024);
    assert_string_equal(options.name, "web1");
    mount_options_done(&options);
    const char *const bad[] = {"uid=x",      "uid=4294967295", "gid=-1",  "umask=8",
                               "umask=1777", "cache=1",        "cache=2T"};
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        const char *const bad_words[] = {"h", "/m", "-o", bad[i], NULL};
        assert_int_equal(parse(&options, &error, true, bad_words), ERR_INVALID);
        assert_true(error.len > 0);
        mount_options_done(&options);
    }
    buffer_done(&error);
}

TEST(a_key_is_shown_by_its_absolute_path_and_taken_from_a_source)
{
    static const struct {
        const char *source;
        const char *list;
        const char *fsname;
        const char *subtree;
    } rows[] = {
        {"a,b", "key=/etc/q.key", "a,b,key=/etc/q.key", "/"},
        {"a,b,/app", "key=/etc/q.key", "a,b,key=/etc/q.key,/app", "/app"},
        {"a,b,key=/etc/q.key,/app", "ro", "a,b,key=/etc/q.key,/app", "/app"},
        {"a:2182/app", "key=/etc/q.key", "a:2182,key=/etc/q.key,/app", "/app"},
    };
    struct mount_options options;
    struct buffer error = {0};
    char folder[512];
    char wanted[600];
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const char *const words[] = {rows[i].source, "/m", "-o", rows[i].list, NULL};
        assert_int_equal(parse(&options, &error, true, words), ERR_OK);
        assert_string_equal(options.key_file, "/etc/q.key");
        assert_string_equal(options.fsname, rows[i].fsname);
        assert_string_equal(options.subtree, rows[i].subtree);
        assert_null(strstr(options.servers, "key"));
        mount_options_done(&options);
    }
    const char *const relative[] = {"a", "/m", "-o", "key=q.key", NULL};
    assert_int_equal(parse(&options, &error, true, relative), ERR_OK);
    assert_non_null(getcwd(folder, sizeof folder));
    (void)snprintf(wanted, sizeof wanted, "%s/q.key", folder);
    assert_string_equal(options.key_file, wanted);
    mount_options_done(&options);
    const char *const bad[] = {"a", "/m", "-o", "key=/a\\,b", NULL};
    assert_int_equal(parse(&options, &error, true, bad), ERR_INVALID);
    mount_options_done(&options);
    buffer_done(&error);
}

TEST(options_of_fstab_are_accepted_and_kernel_ones_handed_on)
{
    struct mount_options options;
    struct buffer error = {0};
    const char *const words[] = {
        "a",  "/m",
        "-o", "rw,_netdev,nofail,x-systemd.automount=1,nosuid,noexec,hard,timeo=3",
        "-o", "fsname=a\\,b",
        NULL};
    assert_int_equal(parse(&options, &error, true, words), ERR_OK);
    assert_memory_equal(options.kernel.data, ",nosuid,noexec", options.kernel.len);
    assert_true(options.hard);
    assert_int_equal(options.timeo_ms, 3000);
    assert_string_equal(options.fsname, "a,b");
    mount_options_done(&options);
    buffer_done(&error);
}

TEST(the_generic_options_of_fstab_and_mount_are_accepted)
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
        struct mount_options options;
        struct buffer error = {0};
        const char *const words[] = {"a", "/m", "-o", lists[i], NULL};
        assert_int_equal(parse(&options, &error, true, words), ERR_OK);
        mount_options_done(&options);
        buffer_done(&error);
    }
}

TEST(a_context_may_have_commas_between_quotes)
{
    struct mount_options options;
    struct buffer error = {0};
    const char *const words[] = {"a", "/m", "-o", "ro,context=\"u:o:t:s0:c1,c2\",noexec", NULL};
    assert_int_equal(parse(&options, &error, true, words), ERR_OK);
    assert_true(options.read_only);
    assert_string_equal((const char *)options.kernel.data, ",context=\"u:o:t:s0:c1\\,c2\"");
    assert_true((options.kernel_flags & MS_NOEXEC) != 0);
    mount_options_done(&options);
    buffer_done(&error);
}

TEST(the_program_takes_the_options_of_a_mount_helper)
{
    struct mount_options options;
    struct buffer error = {0};
    const char *const words[] = {"a",  "/m",          "-sfnv", "-N", "/proc/1/fd/3",
                                 "-o", "colour=blue", "-t",    "x",  NULL};
    assert_int_equal(parse_as("/sbin/mount.quorumfs", &options, &error, true, words), ERR_OK);
    assert_true(options.fake && options.sloppy && !options.foreground);
    assert_string_equal(options.mount_namespace, "/proc/1/fd/3");
    mount_options_done(&options);
    const char *const plain[] = {"a", "/m", "-s", "-f", NULL};
    assert_int_equal(parse(&options, &error, true, plain), ERR_OK);
    assert_true(options.foreground && !options.fake && !options.sloppy);
    mount_options_done(&options);
    buffer_done(&error);
}

TEST(wrong_command_lines_are_refused_with_a_sentence)
{
    static const struct {
        const char *words[6];
        const char *says;
    } rows[] = {
        {{"a", "/m", "-o", "colour=red", NULL}, "colour"},
        {{"a", "/m", "-o", "quick", NULL}, "quick"},
        {{"a", "/m", "-o", "mand", NULL}, "flock"},
        {{"a", "/m", "-o", "timeo=soon", NULL}, "timeo"},
        {{"a", "/m", "-o", "timeo=0", NULL}, "timeo"},
        {{"a", "/m", "-o", "read=fast", NULL}, "read"},
        {{"a", "/m", "-o", NULL}, "needs an argument"},
        {{"a", "/m", "-x", NULL}, "-x"},
        {{"a", NULL}, "MOUNTPOINT"},
        {{"a", "/m", "more", NULL}, "too many"},
        {{"a:99999", "/m", NULL}, "a:99999"},
        {{"", "/m", NULL}, "address"},
        {{"a", "/m", "-o", "subtree=x", NULL}, "absolute"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct mount_options options;
        struct buffer error = {0};
        assert_int_equal(parse(&options, &error, false, rows[i].words), ERR_INVALID);
        assert_true(error.len > 0);
        assert_non_null(strstr((const char *)error.data, rows[i].says));
        mount_options_done(&options);
        buffer_done(&error);
    }
}

TEST(help_is_at_most_80_columns_wide)
{
    const char *line = mount_options_help;
    while (*line != '\0') {
        size_t len = strcspn(line, "\n");
        assert_true(len <= 80);
        line += len + 1;
    }
}
