/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/control/ctl_line: lines of `.quorumfs/ctl`, good, bad and cut anywhere.
 */
#include "fs/mount/control/ctl_line.h"
#include "tests/lib/test.h"

static struct ctl_line line;

static int teardown(void **state)
{
    (void)state;
    ctl_line_done(&line);
    line = (struct ctl_line){0};
    return 0;
}

FIXTURE(void, NULL, teardown);

/* Parses the text into `line`, for a mount of the directory `root`. */
static void parse(const char *root, const char *text, enum err wanted)
{
    const char *reason = NULL;
    (void)teardown(NULL);
    enum err err = ctl_line_parse(text, strlen(text), &line, &reason);
    assert_true(err == ERR_OK || reason != NULL);
    err = err == ERR_OK ? ctl_line_place(&line, root, strlen(root)) : err;
    if (err != wanted) {
        fail_msg("'%s' in %s gives %s", text, root, err_name(err));
    }
}

/* Compares a buffer or the bytes of a message. */
#define expect_text(bytes, text)                  \
    (assert_int_equal((bytes).len, strlen(text)), \
     assert_memory_equal((bytes).data, text, strlen(text)))

TEST_F(lines_are_read)
{
    parse("/", "create -s -e -d /a/b  two  words ", ERR_OK);
    assert_int_equal(line.verb, CTL_CREATE);
    assert_true(line.sequential && line.ephemeral && line.directory && !line.if_version);
    expect_text(line.path, "/a/b");
    expect_text(line.data, " two  words ");

    parse("/", "set -v 4294967295 /a\\x20\\x2f\\xFF x\\n\\\\", ERR_OK);
    assert_int_equal(line.verb, CTL_SET);
    assert_true(line.if_version);
    assert_int_equal(line.version, UINT32_MAX);
    expect_text(line.path, "/a /\xff");
    expect_text(line.data, "x\n\\");

    parse("/", "\t delete\t/x ", ERR_OK);
    assert_int_equal(line.verb, CTL_DELETE);
    assert_false(line.if_version);

    parse("/", " commit ", ERR_OK);
    assert_int_equal(line.verb, CTL_COMMIT);
    assert_false(ctl_line_has_part(&line));
}

TEST_F(paths_begin_at_the_root_of_the_mount)
{
    parse("/sub", "delete /x", ERR_OK);
    expect_text(line.path, "/sub/x");
    parse("/sub", "check /", ERR_OK);
    expect_text(line.path, "/sub");
    parse("/", "check /", ERR_OK);
    expect_text(line.path, "/");
}

/* Checks that each line is refused with a reason, in a mount of the root and of a subtree. */
#define expect_refused(err, ...) expect_all_refused(err, (const char *const[]){__VA_ARGS__, NULL})

static void expect_all_refused(enum err err, const char *const *texts)
{
    for (; *texts != NULL; texts++) {
        parse("/", *texts, err);
        parse("/sub", *texts, err);
    }
}

TEST_F(bad_lines_are_refused_with_a_reason)
{
    expect_refused(ERR_INVALID, "", "-", "jump", "creates /x", "commit now");
    expect_refused(ERR_INVALID, "create", "create x", "create -s", "create -x /a", "create /a\\",
                   "create /a\\x", "create /\\x2g");
    expect_refused(ERR_INVALID, "set -v /x", "set -v", "set -v -1 /x", "set -v 1 ", "set /x \\q",
                   "set -v 99999999999999999999 /x");
    expect_refused(ERR_INVALID, "delete /x y", "delete -s /x", "check -v 4294967296 /x");
    expect_refused(ERR_INVALID, "link /x", "link /x y", "link /x /y z");
}

TEST_F(a_line_cut_anywhere_is_read_or_refused)
{
    const char *text = "create -s -e /a\\x20b\\\\ data\\n\\xff";
    for (size_t len = 0; len <= strlen(text); len++) {
        const char *reason = NULL;
        (void)teardown(NULL);
        enum err err = ctl_line_parse(text, len, &line, &reason);
        assert_true(err == ERR_OK || err == ERR_INVALID || err == ERR_EXISTS);
    }
}

static void expect_path_in_subtree(const char *text, const char *path)
{
    parse("/", text, ERR_OK);
    parse("/sub", text, ERR_OK);
    expect_text(line.path, path);
    assert_int_equal(line.root_len, 4);
}

TEST_F(the_root_of_the_mount_cannot_be_created_removed_or_left)
{
    expect_path_in_subtree("create -s / x", "/sub/");
    expect_path_in_subtree("create -s -d /d/", "/sub/d/");
    expect_path_in_subtree("create -s /. x", "/sub/.");
    expect_path_in_subtree("set / x", "/sub");
    expect_path_in_subtree("check /", "/sub");
    expect_refused(ERR_EXISTS, "create /", "create -d /");
    expect_refused(ERR_INVALID, "delete /");
    expect_refused(ERR_BAD_NAME, "create //x", "create -s // x", "create -s /\\x2f x",
                   "create /../x", "create /\\x2e./x", "create /./x", "create /d/../../x",
                   "set /.. x", "set // x", "delete /x/", "delete /..", "delete /.",
                   "check /\\x00");
}

TEST_F(messages_carry_the_operations_of_the_lines)
{
    struct ctl_maker maker = {.uid = 1, .gid = 2};
    struct ctl_part part = {.holder = "host 1 sh"};

    parse("/", "create -e /x data", ERR_OK);
    ctl_line_part(&line, &maker, &part);
    assert_int_equal(part.part.body_case, WIRE__PART__BODY_CREATE);
    assert_int_equal(part.create.kind, WIRE__KIND__KIND_FILE);
    assert_int_equal(part.create.uid, 1);
    assert_int_equal(part.create.gid, 2);
    expect_text(part.create.data, "data");
    expect_text(part.create.holder, "host 1 sh");
    assert_true(part.create.ephemeral && !part.create.sequential);

    parse("/", "set -v 3 /x", ERR_OK);
    ctl_line_part(&line, &maker, &part);
    assert_int_equal(part.part.body_case, WIRE__PART__BODY_WRITE);
    assert_true(part.write.truncate && part.write.if_version);
    assert_int_equal(part.write.version, 3);
    assert_int_equal(part.write.append.len, 0);

    parse("/sub", "link /x /d/y", ERR_OK);
    ctl_line_part(&line, &maker, &part);
    assert_int_equal(part.part.body_case, WIRE__PART__BODY_LINK);
    expect_text(part.link.at->path, "/sub/x");
    expect_text(part.link.to->path, "/sub/d/y");
}
