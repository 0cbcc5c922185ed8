/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of quorumctl without an ensemble: usage, help, paths and the format of values.
 */
#include <unistd.h>

#include "fs/ctl/command_line.h"
#include "fs/ctl/commands.h"
#include "tests/lib/asserts.h"
#include "tests/lib/fake_replica.h"
#include "tests/lib/files.h"

#define OUTPUT_BYTES  65536u
#define ARGUMENTS_MAX 8
#define HELP_COLUMNS  80u
#define MAN_PAGE      "packaging/man/quorumctl.1"

/* The standard output and standard error of one run. */
static char output[OUTPUT_BYTES];

/* Reads the whole file into `text`, which has OUTPUT_BYTES, and closes it. */
static void read_and_close(FILE *file, char *text)
{
    assert_non_null(file);
    rewind(file);
    text[fread(text, 1, OUTPUT_BYTES - 1, file)] = '\0';
    (void)fclose(file);
}

static int run_captured(int argc, char **argv)
{
    FILE *file = tmpfile();
    int saved[] = {dup(STDOUT_FILENO), dup(STDERR_FILENO)};
    assert_non_null(file);
    (void)fflush(stdout);
    assert_true(dup2(fileno(file), STDOUT_FILENO) >= 0 && dup2(fileno(file), STDERR_FILENO) >= 0);
    int status = ctl_main(argc, argv);
    (void)fflush(stdout);
    assert_true(dup2(saved[0], STDOUT_FILENO) >= 0 && dup2(saved[1], STDERR_FILENO) >= 0);
    (void)close(saved[0]);
    (void)close(saved[1]);
    read_and_close(file, output);
    return status;
}

/* Runs quorumctl with the words of a line. */
static int ctl(const char *line)
{
    char words[512];
    char program[] = "quorumctl";
    char *argv[ARGUMENTS_MAX + 2] = {program};
    char *rest = words;
    int argc = 1;

    (void)snprintf(words, sizeof words, "%s", line);
    while (argc <= ARGUMENTS_MAX && rest != NULL && *rest != '\0') {
        argv[argc] = strsep(&rest, " ");
        argc += argv[argc][0] != '\0' ? 1 : 0;
    }
    return run_captured(argc, argv);
}

static void show_help(const char *command)
{
    char line[64];
    (void)snprintf(line, sizeof line, "%s --help", command);
    assert_int_equal(ctl(line), 0);
}

/* Returns the man page with each \- replaced by -. */
static char *read_man_page(void)
{
    static char text[OUTPUT_BYTES];
    char *to = text;
    read_and_close(fopen(MAN_PAGE, "re"), text);
    for (const char *from = text; *from != '\0'; from++) {
        if (from[0] != '\\' || from[1] != '-') {
            *to++ = *from;
        }
    }
    *to = '\0';
    return text;
}

/* Checks that each command line is wrong usage. */
#define expect_refused(...) expect_all_refused((const char *const[]){__VA_ARGS__, NULL})

static void expect_all_refused(const char *const *texts)
{
    for (; *texts != NULL; texts++) {
        if (ctl(*texts) != 2 || strncmp(output, "quorumctl: ", 11) != 0 ||
            strstr(output, "--help'\n") == NULL) {
            fail_msg("'%s' prints: %s", *texts, output);
        }
    }
}

TEST(wrong_usage_exits_with_2_and_a_hint)
{
    expect_refused("", "frobnicate", "--frobnicate", "--timeout 0 status", "--timeout",
                   "--server a,,b status", "--server unix:relative create /a");
    expect_refused("ls -z", "ls --long=1", "get", "get /a /b", "get --at 0 /a", "ls --at 5x",
                   "stat --at 2026-02-30 /a");
    expect_refused("members -w 5", "members frobnicate 1", "members add 4", "members add 4 nowhere",
                   "members add 4 127.0.0.1:0", "members add 0 127.0.0.1:1", "members remove",
                   "members remove 1 2", "members promote x", "members demote 65536",
                   "members transfer 1 2", "members -w soon remove 1");
    expect_refused("set /a", "set -v x /a b", "rm -r -v 1 /a", "rm -v 1 /a /b", "du /a /b",
                   "du -d x");
    expect_refused("create --dir /a data", "create -m 9 /a", "create --ephemeral --container /a",
                   "create --container --ttl 5 /a", "create --container /a data",
                   "create --ttl 0 /a", "create --ttl 1099511627776 /a", "create --ttl soon /a");
    expect_refused("watch", "watch --since x /a", "watch --check true /a", "watch --debounce 5 /a",
                   "watch --exec true --debounce x /a");
    expect_refused("lock", "lock /a", "lock /a --", "lock /a true", "lock -n 0 /a -- true",
                   "lock -n many /a -- true", "lock -w soon /a -- true", "lock -w -1 /a -- true",
                   "lock -s -n 2 /a -- true", "lock -w 1 --nowait /a -- true",
                   "lock --session-timeout 0 /a -- true", "lock --session-timeout 601 /a -- true");
    expect_refused("run -- true", "run --register /a true", "run --register /a --",
                   "run --register", "run --register /a --session-timeout x -- true");
    expect_refused("once", "once /a", "once /a true", "once --per 7m /a -- true",
                   "once --per 2d /a -- true", "once --per 1500ms /a -- true",
                   "once --per 0 /a -- true", "once --retries 51 /a -- true", "once --check 0 /a",
                   "once --check 1h /a -- true", "once --check 1h --per 1h /a");
    expect_refused("elect", "elect /a true", "elect --session-timeout 0 /a -- true");
    expect_refused("session", "session frobnicate", "session ls 1", "session kill",
                   "session kill 0", "session kill x", "session kill 1 2");
    expect_refused("quota", "quota /a /b", "quota --nodes many /a", "quota --bytes 1X /a",
                   "quota --none --nodes 1 /a");
    expect_refused("history", "history --keep 30 /a", "history --keep 0d /a",
                   "history --bytes 0 /a", "history --none --keep 1d /a",
                   "history --forget --inherit /a");
    expect_refused("log", "log -n 0 /a", "diff /a", "diff --at soon /a",
                   "diff --at 5m --to soon /a");
    expect_refused("restore /a", "restore --at 5m file /a /b", "restore --at 25:00 /a",
                   "restore --dry-run file /a", "restore --missing --replace file /a",
                   "restore --into dir --at 5m /a", "restore --into dir file /a /b");
}

TEST(the_error_names_the_wrong_option)
{
    expect_refused("ls --json -zl");
    assert_non_null(strstr(output, "unknown option '-z'"));
    expect_refused("ls --long=1");
    assert_non_null(strstr(output, "'--long' takes no value"));
    expect_refused("ls --json=1");
    assert_non_null(strstr(output, "'--json' takes no value"));
}

static void expect_advice(const char *line, const char *advice)
{
    expect_refused(line);
    if (strstr(output, advice) == NULL) {
        fail_msg("'%s' prints: %s", line, output);
    }
}

TEST(an_option_does_not_swallow_the_next_one)
{
    expect_advice("deploy --exclude --dry-run dir /a", "write --exclude=--dry-run");
    expect_advice("deploy dir /a -m -n", "write --message=-n");
    expect_advice("deploy --private --dry dir /a", "write --private=--dry");
    expect_advice("deploy -nm --canary=web1 dir /a", "write --message=--canary=web1");
    expect_advice("put --exclude --json dir /a", "write --exclude=--json");
    expect_advice("--key --json ls", "write --key=--json");
    /* These get as far as the check of their arguments. */
    expect_advice("deploy --exclude=--dry-run -m-n /a", "give DIR and PATH");
    expect_advice("deploy --exclude --other -m -z --private - /a", "give DIR and PATH");
}

TEST(a_mistyped_word_gets_the_most_similar_one)
{
    expect_advice("stauts", "unknown command 'stauts'; did you mean 'status'?\n");
    expect_advice("member", "did you mean 'members'?");
    expect_advice("snap", "did you mean 'snapshot'?");
    expect_advice("cat /a", "did you mean 'get'?");
    expect_advice("help rolout", "did you mean 'rollout'?\nTry 'quorumctl --help'");
    expect_advice("rm --recursiv3 /a", "did you mean '--recursive'?");
    expect_advice("--timout=5 ls", "did you mean '--timeout'?");
    expect_advice("frobnicate", "unknown command 'frobnicate'\n");
    expect_advice("a_word_that_is_longer_than_any_command\x1b", "command\\x1b'\n");
}

TEST(the_help_command_prints_what_the_option_prints)
{
    static char expected[OUTPUT_BYTES];

    for (size_t i = 0; i <= ctl_command_count; i++) {
        const char *name = i < ctl_command_count ? ctl_commands[i]->name : "";
        show_help(name);
        memcpy(expected, output, sizeof expected);
        assert_int_equal(ctl(formatted("help %s", name)), 0);
        assert_string_equal(output, expected);
    }
    assert_non_null(strstr(output, "\nNodes:\n  ls "));
}

TEST(a_file_that_is_no_snapshot_is_refused_without_reading_all_of_it)
{
    assert_int_equal(ctl("snapshot show /dev/zero"), 1);
    assert_non_null(strstr(output, "is not a snapshot"));
}

TEST(help_fits_80_columns_and_names_every_command)
{
    assert_int_equal(ctl("--help"), 0);
    for (size_t i = 0; i < ctl_command_count; i++) {
        assert_non_null(strstr(output, ctl_commands[i]->name));
    }
    for (size_t i = 0; i <= ctl_command_count; i++) {
        show_help(i < ctl_command_count ? ctl_commands[i]->name : "");
        assert_int_equal(strncmp(output, "Usage: quorumctl ", 17), 0);
        for (const char *at = output; *at != '\0';) {
            size_t len = strcspn(at, "\n");
            assert_in_range(len, 0, HELP_COLUMNS);
            at += len + (at[len] == '\n' ? 1 : 0);
        }
    }
}

TEST(the_help_wraps_each_option_beside_or_below_its_name)
{
    show_help("lock");
    assert_non_null(strstr(output, "\n\n  -c LINE                run this line with $SHELL,"));
    assert_non_null(
        strstr(output,
               "\n  -n, --slots N          act as a semaphore with up to N holders; the semaphore\n"
               "                         is independent of the node's flock\n"));
    assert_non_null(
        strstr(output, "\n      --session-timeout TIME\n                         how long"));
    assert_non_null(strstr(output, ")\n\nA PATH in a mount"));
    show_help("create");
    assert_non_null(strstr(output, "\n      --dir              create a directory\n"));
    expect_advice("create -d -l /a", "--dir and --plain cannot be used together");
}

TEST(a_value_is_checked_only_after_the_whole_command_line)
{
    assert_int_equal(ctl("lock --wait soon --help"), 0);
    expect_advice("lock --wait soon /a --json", "\"error\": \"INVALID\"");
    expect_advice("lock --wait soon --wait 1 /a", "missing program");
    expect_advice("deploy --canary= --canary=a dir /a", "'' is not");
}

TEST(options_appear_in_the_man_page)
{
    char *man = read_man_page();
    size_t seen = 0;

    for (size_t i = 0; i < ctl_command_count; i++) {
        show_help(ctl_commands[i]->name);
        assert_non_null(strstr(man, ctl_commands[i]->name));
        for (const char *at = strstr(output, "--"); at != NULL; at = strstr(at + 2, "--")) {
            char option[64];
            size_t len = 2 + strspn(at + 2, "abcdefghijklmnopqrstuvwxyz-");
            (void)snprintf(option, sizeof option, "%.*s", (int)len, at);
            if (strstr(man, option) == NULL) {
                fail_msg("quorumctl.1 lacks the option %s of %s", option, ctl_commands[i]->name);
            }
            seen++;
        }
    }
    assert_true(seen > ctl_command_count); /* The loop checked at least something. */
}

TEST(an_unreachable_ensemble_is_reported_as_having_changed_nothing)
{
    assert_int_equal(ctl("--server unix:/nonexistent/sock --timeout 1 create /a b"), 1);
    assert_string_equal(output, "quorumctl: create /a: no replica answers and nothing was changed: "
                                "unix:/nonexistent/sock: no such socket (NO_LEADER)\n");
    assert_int_equal(ctl("--server unix:/nonexistent/sock,unix:/dev/null --timeout 1 status"), 1);
    assert_string_equal(output, "quorumctl: status: no replica answers: unix:/nonexistent/sock: no "
                                "such socket; unix:/dev/null: connection refused (TIMEOUT)\n");
    assert_int_equal(ctl("--mount /proc status"), 1);
    assert_non_null(strstr(output, "no quorumfs is mounted"));
}

static void serve(void *loop)
{
    (void)uv_run(loop, UV_RUN_DEFAULT);
}

static void stop_serving(uv_async_t *stop)
{
    fake_stop(stop->data);
    uv_close((uv_handle_t *)stop, NULL);
}

TEST(a_replica_that_is_connected_but_opens_no_session_is_named_too)
{
    static struct fake_replica fake;
    char dir[] = "/tmp/quorumfs-ctl-XXXXXX";
    char line[160];
    uv_loop_t loop;
    uv_thread_t thread;
    uv_async_t stop = {.data = &fake};
    assert_non_null(mkdtemp(dir));
    assert_int_equal(uv_loop_init(&loop), 0);
    assert_int_equal(uv_async_init(&loop, &stop, stop_serving), 0);
    fake_start(&fake, &loop, dir, 0);
    fake.ignores_opens = true;
    (void)snprintf(line, sizeof line, "--server unix:%s --timeout 1 create /a b", fake.path);
    assert_int_equal(uv_thread_create(&thread, serve, &loop), 0);
    int status = ctl(line);
    assert_int_equal(uv_async_send(&stop), 0);
    assert_int_equal(uv_thread_join(&thread), 0);
    assert_int_equal(uv_loop_close(&loop), 0);
    test_dir_remove(dir);
    assert_int_equal(status, 1);
    assert_non_null(strstr(output, fake.path));
}

TEST(a_failure_before_the_program_runs_exits_with_125)
{
    static const char *const lines[] = {
        "--mount /proc lock /a -- true",
        "lock relative/path -- true",
        "run --register relative=x -- true",
        "elect relative -- true",
        "once relative -- true",
        "once --check 1h relative",
        "--server unix:/nonexistent/sock --timeout 1 elect /a",
    };
    for (size_t i = 0; i < sizeof lines / sizeof lines[0]; i++) {
        assert_int_equal(ctl(lines[i]), CTL_BROKEN);
        assert_int_equal(strncmp(output, "quorumctl: ", 11), 0);
    }
}

/* Each exit status must appear in the help of the command and in the man page. */
TEST(exit_codes_appear_in_help_and_man_page)
{
    static const char *const commands_that_run[] = {"lock", "run", "elect"};
    static const char *const codes[] = {"122", "123", "125", "126", "127"};
    char *man = read_man_page();

    for (size_t i = 0; i < sizeof codes / sizeof codes[0]; i++) {
        char row[16];
        (void)snprintf(row, sizeof row, "\n.B %s\n", codes[i]);
        assert_non_null(strstr(man, row));
        for (size_t j = 0; j < sizeof commands_that_run / sizeof commands_that_run[0]; j++) {
            bool of_lock_only = codes[i][2] == '2' || codes[i][2] == '3';
            show_help(commands_that_run[j]);
            assert_true(strstr(output, codes[i]) != NULL || (of_lock_only && j > 0));
        }
    }
}

TEST(paths_are_cleaned_and_bad_ones_refused)
{
    static const struct {
        const char *from, *to;
    } good[] = {{"/", "/"},           {"/a", "/a"},      {"/a/", "/a"},      {"//a///b", "/a/b"},
                {"/a/./b", "/a/b"},   {"/a/../b", "/b"}, {"/../../a", "/a"}, {"/a/..", "/"},
                {"/a/...", "/a/..."}, {"/a b", "/a b"}};
    struct ctl ctl = {.servers = "", .is_ensemble_chosen = true};
    struct buffer path = {0};

    for (size_t i = 0; i < sizeof good / sizeof good[0]; i++) {
        assert_int_equal(ctl_path(&ctl, good[i].from, &path), ERR_OK);
        assert_string_equal(good[i].to, (const char *)path.data);
        assert_int_equal(strlen(good[i].to), path.len);
    }
    assert_int_equal(ctl_path(&ctl, "relative", &path), ERR_BAD_NAME);
    assert_int_equal(ctl_path(&ctl, "", &path), ERR_BAD_NAME);
    char name[PATH_BYTES_MAX + 2] = "/";
    memset(name + 1, 'n', PATH_BYTES_MAX);
    assert_int_equal(ctl_path(&ctl, name, &path), ERR_NAME_TOO_LONG);
    buffer_done(&path);
    buffer_done(&ctl.unresolved);
}

TEST(a_path_outside_any_mount_is_a_path_in_the_tree)
{
    struct ctl ctl = {.servers = "default"};
    struct buffer path = {0};

    assert_int_equal(ctl_path(&ctl, "/proc/self/../self", &path), ERR_OK);
    assert_string_equal((const char *)path.data, "/proc/self");
    assert_string_equal(ctl.servers, "default");
    assert_int_equal(ctl_path(&ctl, "relative", &path), ERR_BAD_NAME);
    buffer_done(&path);
    buffer_done(&ctl.unresolved);
}

TEST(unprintable_bytes_of_names_are_escaped)
{
    static const struct {
        const char *name;
        size_t len;
        const char *shown;
    } names[] = {
        {"plain name", 10, "plain name"},
        {"a\nb\x7f", 4, "a\\x0ab\\x7f"},
        {"back\\slash", 10, "back\\x5cslash"},
        {"gr\xc3\xbc\xc3\x9f", 6, "gr\xc3\xbc\xc3\x9f"},
        {"\xc3", 1, "\\xc3"},
        {"\xc0\xaf", 2, "\\xc0\\xaf"},          /* overlong */
        {"\xed\xa0\x80", 3, "\\xed\\xa0\\x80"}, /* a surrogate */
        {"\xc2\x9b", 2, "\\xc2\\x9b"},          /* a control character of C1 */
        {"\xf0\x9f\x98\x80", 4, "\xf0\x9f\x98\x80"},
        {"\xff\xfe", 2, "\\xff\\xfe"},
    };
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        assert_string_equal(names[i].shown, ctl_escape(names[i].name, names[i].len));
    }
}

TEST(json_keeps_bytes_that_are_no_text)
{
    json_t *object =
        OBJECT(FIELD("name", wire_bytes("text", 4)), FIELD("data", wire_bytes("\xff\x00\x10", 3)),
               FIELD("big", UINT64_MAX), FIELD("small", 12u));
    assert_string_equal(json_string_value(json_object_get(object, "name")), "text");
    assert_string_equal(json_string_value(json_object_get(object, "data_hex")), "ff0010");
    assert_null(json_object_get(object, "data"));
    assert_string_equal(json_string_value(json_object_get(object, "big")), "18446744073709551615");
    assert_int_equal(json_integer_value(json_object_get(object, "small")), 12);
    json_decref(object);
}

TEST(modes_and_times_look_as_ls_shows_them)
{
    Wire__Attr *attr = WIRE(Attr, attr, .kind = WIRE__KIND__KIND_DIR, .mode = 01755);
    assert_string_equal(ctl_mode_text(attr).text, "drwxr-xr-t");
    attr->kind = WIRE__KIND__KIND_FILE;
    attr->mode = 06640;
    assert_string_equal(ctl_mode_text(attr).text, "-rwSr-S---");
    assert_string_equal(ctl_time_text(0).text, "1970-01-01 00:00:00.000000000 UTC");
    assert_string_equal(ctl_time_text(-1).text, "1969-12-31 23:59:59.999999999 UTC");
}
