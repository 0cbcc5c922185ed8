/* SPDX-License-Identifier: Apache-2.0
 *
 * Which command lines belong to a locking command, to its wrappers, and to a script. In the tables, `~` ends an argument.
 */
#include "fs/mount/locks/command_line.h"

#include <stdio.h>
#include <string.h>

#include "tests/lib/test.h"

static struct command_line line_of(const char *text)
{
    struct command_line line = {0};
    for (size_t i = 0; text[i] != '\0'; i++) {
        line.text[i] = (char)(text[i] == '~' ? '\0' : text[i]);
    }
    command_line_set_len(&line, strlen(text));
    return line;
}

TEST(a_locking_command_gets_only_options_numbers_and_the_lock)
{
    static const struct {
        const char *line;
        bool only_names;
    } rows[] = {
        {"mkdir~/q/locks/backup~", true},
        {"mkdir~-m~700~--~backup//~", true},
        {"mkdir~backup~-v~", true},
        {"ln~-s~4711~/q/backup~", true},
        {"mkdir~/q/locks/old-backup~", false},
        {"mkdir~/q/backup/inner~", false},
        {"sh~script~/q/locks/backup~", false},
        {"sh~/bin/backup~/q/locks/backup~", false},
        {"/usr/bin/backup~", false},
        {"mkdir~backup", false},
        {"", false},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct command_line line = line_of(rows[i].line);
        assert_int_equal(command_line_only_path(&line, "mkdir", "backup") != NULL,
                         rows[i].only_names);
    }
}

TEST(mkdir_and_its_option_for_parents_are_recognized)
{
    static const struct {
        const char *line;
        bool is_mkdir;
        bool makes_parents;
    } rows[] = {
        {"/bin/mkdir~-m~u=rwx,go=~backup~", true, false},
        {"busybox~mkdir~-vp~a~", true, true},
        {"mkdir~a~--par~", true, true},
        {"mkdir~--context=tmp~--~-p~", true, false},
        {"/bin/sh~/bin/mkdir~", false, false},
        {"busybox~", false, false},
        {"", false, false},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct command_line line = line_of(rows[i].line);
        assert_int_equal(command_line_is_mkdir(&line), rows[i].is_mkdir);
        assert_int_equal(command_line_makes_parents(&line), rows[i].makes_parents);
    }
}

TEST(a_number_that_equals_the_name_does_not_hide_the_path)
{
    struct command_line line = line_of("mkdir~-m~700~/q/700~");
    assert_string_equal(command_line_only_path(&line, "mkdir", "700"), "/q/700");
    line = line_of("mkdir~/q/700~-m~700~");
    assert_string_equal(command_line_only_path(&line, "mkdir", "700"), "/q/700");
    line = line_of("mkdir~-m~700~700~");
    assert_string_equal(command_line_only_path(&line, "mkdir", "700"), "700");
    line = line_of("mkdir~-m~700~/p/700~/q/700~");
    assert_null(command_line_only_path(&line, "mkdir", "700"));
}

TEST(the_script_that_a_process_runs_is_not_its_lock)
{
    struct command_line line = line_of("/bin/sh~-e~/usr/local/bin/backup~");
    assert_null(command_line_only_path(&line, "backup", "backup"));
    line = line_of("python3~./backup-of-the-database~");
    assert_null(command_line_only_path(&line, "backup-of-the-d", "backup-of-the-database"));
    line = line_of("/bin/mkdir~/q/mkdir~");
    assert_string_equal(command_line_only_path(&line, "mkdir", "mkdir"), "/q/mkdir");
    line = line_of("mkdir~/q/mkdirs~");
    assert_string_equal(command_line_only_path(&line, "mkdir", "mkdirs"), "/q/mkdirs");
}

TEST(the_directory_part_ends_before_the_last_name)
{
    assert_int_equal(command_line_dir_len("backup"), 0);
    assert_int_equal(command_line_dir_len("/backup"), 1);
    assert_int_equal(command_line_dir_len("../q/backup//"), 5);
}

TEST(a_shell_that_only_tries_to_lock_does_no_work)
{
    static const struct {
        const char *line;
        bool only_tries;
    } rows[] = {
        {"sh~-c~until mkdir L; do sleep 1; done~", true},
        {"/bin/bash~-ec~while ! mkdir \"$0\" 2>&1\ndo echo busy >&2; sleep 1\ndone~L~", true},
        {"sh~-c~for i in $(seq 9); do mkdir L && exit; sleep 1; done; exit 1~", true},
        {"sh~-c~n=0; until why=$(mkdir L); do n=$((n + 1)); sleep $n; done~", true},
        {"sh~-c~mkdir L && echo $$ >L/pid~", true},
        {"sh~-c~until mkdir L; do sleep 1; done; backup~", false},
        {"sh~-c~until mkdir L; do sleep 1; done; sleep 9~", false},
        {"sh~-c~mkdir L; while :; do sleep 1; done~", false},
        {"sh~-c~mkdir L && TZ=UTC backup~", false},
        {"sh~-c~mkdir L && echo $(backup)~", false},
        {"sh~-c~mkdir L && mkdir data~", false},
        {"sh~-c~mkdir L; echo $((~", true},
        {"sh~mkdir~", false},
        {"sh~-c~", false},
        {"perl~-c~mkdir L~", false},
        {"", false},
    };
    const struct command_line child = line_of("mkdir~L~");
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct command_line line = line_of(rows[i].line);
        if (command_line_only_tries(&line, &child) != rows[i].only_tries) {
            fail_msg("%s", rows[i].line);
        }
    }
}

TEST(wrappers_end_at_the_first_process_that_has_other_work)
{
    static const struct {
        const char *ancestors[4]; /* of `mkdir L` */
        size_t wrappers;
    } rows[] = {
        {{"timeout~10~mkdir~L~", "sudo~timeout~10~mkdir~L~", "sh~nightly~"}, 2},
        {{"sh~nightly~", "timeout~1h~nightly~"}, 0},
        {{"sh~-c~mkdir \"$L\" 2>&1~", "su~-c~mkdir \"$L\" 2>&1~", "sh~nightly~"}, 2},
        {{"timeout~10~mkdir~L~", "su~-c~timeout 10 mkdir L~", "sh~nightly~"}, 2},
        {{"xargs~-n1~mkdir~", "timeout~9~xargs~-n1~mkdir~", "sh~nightly~"}, 2},
        {{"sh~-c~mkdir L && backup~"}, 0},
        {{"sh~-c~mkdir L; backup~"}, 0},
        {{"sh~-c~mkdir L\nbackup~"}, 0},
        {{"sh~-c~mkdirs L~"}, 0},
        {{"sh~nightly~L~"}, 0},
        {{"sh~my-mkdir~L~"}, 0},
        {{""}, 0},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct command_line child = line_of("mkdir~L~");
        struct command_line tail = child;
        struct command_line parent = line_of(rows[i].ancestors[0]);
        size_t count = 0;
        while (command_line_wraps(&parent, &child, &tail)) {
            child = parent;
            count++;
            assert_non_null(rows[i].ancestors[count]);
            parent = line_of(rows[i].ancestors[count]);
        }
        assert_int_equal(count, rows[i].wrappers);
    }
}

#define ONE_FILE(tool) "/usr/bin/coreutils~--coreutils-prog-shebang=" tool "~/usr/bin/" tool "~"

TEST(a_tool_of_the_one_file_coreutils_is_judged_like_the_ordinary_one)
{
    static const char *const wrappers[] = {ONE_FILE("timeout") "60~mkdir~L~",
                                           ONE_FILE("timeout") "60~/bin/mkdir~L~",
                                           "setsid~-w~mkdir~L~", "su~-c~/bin/mkdir L~"};
    const struct command_line child = line_of(ONE_FILE("mkdir") "L~");
    assert_true(command_line_is_mkdir(&child));
    assert_false(command_line_makes_parents(&child));
    assert_string_equal(command_line_only_path(&child, "mkdir", "L"), "L");
    for (size_t i = 0; i < sizeof wrappers / sizeof wrappers[0]; i++) {
        const struct command_line parent = line_of(wrappers[i]);
        struct command_line tail = child;
        assert_true(command_line_wraps(&parent, &child, &tail));
    }
    struct command_line other = line_of("sh~-c~until /bin/mkdir L; do sleep 1; done~");
    assert_true(command_line_only_tries(&other, &child));
    other = line_of("sh~/opt/mkdir~L~");
    struct command_line tail = child;
    assert_false(command_line_wraps(&other, &child, &tail));
    other = line_of("coreutils~--coreutils-prog-shebang=mkdir~");
    assert_string_equal(other.text, "coreutils");
}

TEST(a_shell_is_named_after_its_script)
{
    static const struct {
        const char *name;
        const char *line;
        const char *shown;
    } rows[] = {
        {"sh", "sh~/usr/local/bin/nightly~now~", "nightly"},
        {"bash", "bash~-euo~pipefail~--norc~./nightly~", "nightly"},
        {"sh", "/bin/sh~-c~/usr/bin/nightly >/var/log/x 2>&1~", "nightly"},
        {"sh", "sh~-ec~cd /; nightly~", "sh"},
        {"bash", "-bash~", "bash"},
        {"bash", "bash~-o~", "bash"},
        {"nightly", "/bin/sh~/bin/nightly~", "nightly"},
        {"rsync", "rsync~from~to~", "rsync"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct command_line line = line_of(rows[i].line);
        char name[32];
        (void)snprintf(name, sizeof name, "%s", rows[i].name);
        command_line_name_script(&line, name, sizeof name);
        assert_string_equal(name, rows[i].shown);
    }
}

TEST(the_command_behind_flock_is_named_without_its_arguments)
{
    static const struct {
        const char *line;
        const char *shown; /* NULL: there is no command */
    } rows[] = {
        {"flock~f~/usr/bin/backup~--password~secret~", "backup"},
        {"flock~-nw~5~-E75~--timeout~3~--wait=3~--~f~backup~", "backup"},
        {"flock~f~-c~/usr/bin/backup secret~", "backup"},
        {"flock~f~--command~cd secret; backup~", "sh"},
        {"flock~f~-c~PASSWORD=a/secret backup~", "sh"},
        {"flock~f~-c~", "sh"},
        {"flock~f~/bin/bash~-e~./nightly~secret~", "nightly"},
        {"flock~f~bash~-s~secret~", "bash"},
        {"flock~f~sh~-es~--~secret~", "sh"},
        {"flock~-w~5~9~", NULL},
        {"flock~-w~", NULL},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct command_line line = line_of(rows[i].line);
        char name[32] = "";
        assert_int_equal(command_line_name_flocked(&line, name, sizeof name),
                         rows[i].shown != NULL);
        assert_string_equal(name, rows[i].shown != NULL ? rows[i].shown : "");
    }
}
