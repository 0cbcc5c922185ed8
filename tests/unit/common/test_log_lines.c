/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of common/log_lines: which changes become one line. tests/mount/history_programs.bats has real programs.
 */
#include "common/node/log_lines.h"
#include "tests/lib/test.h"

#define CHANGES_MAX 16u

static Wire__LoggedChange logged[CHANGES_MAX];
static size_t count;
static const char *writer;
static int64_t now_ns;

static int reset(void **state)
{
    (void)state;
    count = 0;
    writer = "web1 0 vim";
    return 0;
}

FIXTURE(void, reset, NULL);

static Wire__LoggedChange *add(Wire__EventKind kind, const char *path, uint64_t bytes)
{
    assert_true(count < CHANGES_MAX);
    logged[count] = *WIRE(LoggedChange, logged_change, .zxid = count + 1, .time_ns = now_ns,
                          .writer = wire_bytes(writer, strlen(writer)), .kind = kind,
                          .path = wire_bytes(path, strlen(path)),
                          .node_kind = WIRE__KIND__KIND_FILE, .data_bytes = bytes);
    return &logged[count++];
}

#define CREATE(path)       add(WIRE__EVENT_KIND__EVENT_CREATED, path, 0)
#define WRITE(path, bytes) add(WIRE__EVENT_KIND__EVENT_DATA, path, bytes)
#define REMOVE(path)       add(WIRE__EVENT_KIND__EVENT_REMOVED, path, 0)
#define CHMOD(path)        (add(WIRE__EVENT_KIND__EVENT_ATTR, path, 0)->permissions = true)

static void move(const char *from, const char *to, bool replaces)
{
    Wire__LoggedChange *change = add(WIRE__EVENT_KIND__EVENT_RENAMED, from, 1);

    change->to_path = wire_bytes(to, strlen(to));
    change->replaced = replaces;
}

/* `wanted` has "ZXID KIND PATH[ OTHER];" for each line. */
static void expect(const char *scope, const char *wanted)
{
    static const char *const kinds[] = {"created", "changed", "replaced",  "rights",   "attribute",
                                        "removed", "renamed", "exchanged", "temporary"};
    struct log_change changes[CHANGES_MAX];
    struct log_line *lines = NULL;
    size_t line_count = 0;
    struct buffer text = {0};

    for (size_t i = 0; i < count; i++) {
        changes[i] = (struct log_change){.logged = &logged[count - 1 - i], .scope = scope};
    }
    lines = log_lines_make(changes, count, /* joins */ false, &line_count);
    assert_int_equal(line_count, count);
    free(lines);
    lines = log_lines_make(changes, count, /* joins */ true, &line_count);
    for (const struct log_line *line = lines; line < lines + line_count; line++) {
        buffer_printf(&text, "%u %s %s%s%s;", (unsigned)line->last->zxid, kinds[line->kind],
                      (const char *)line->path.data, line->other.len != 0 ? " " : "",
                      line->other.len != 0 ? (const char *)line->other.data : "");
    }
    assert_string_equal((const char *)text.data, wanted);
    buffer_done(&text);
    free(lines);
}

TEST_F(a_temporary_file_that_is_written_in_parts_is_one_save)
{
    CREATE("/tmp");
    WRITE("/tmp", 5);
    WRITE("/tmp", 9);
    CHMOD("/tmp");
    move("/tmp", "/f", /* replaces */ true);
    expect("/", "5 replaced /f;");
}

TEST_F(a_backup_is_named_until_it_is_removed)
{
    move("/f", "/f~", /* replaces */ false);
    CREATE("/f");
    WRITE("/f", 5);
    expect("/", "3 replaced /f /f~;");
    expect("/f", "3 replaced /f;");
    REMOVE("/f~");
    expect("/", "3 replaced /f;");
}

TEST_F(each_version_of_a_file_has_a_line)
{
    WRITE("/f", 0);
    WRITE("/f", 5);
    WRITE("/f", 6);
    REMOVE("/f");
    expect("/", "2 changed /f;3 changed /f;4 removed /f;");
}

TEST_F(another_writer_or_a_pause_ends_a_line)
{
    CREATE("/f");
    writer = "web2 0 vim";
    WRITE("/f", 5);
    writer = "web1 0 vim";
    CHMOD("/f");
    REMOVE("/g");
    now_ns += 2000000001;
    CREATE("/g");
    expect("/", "1 created /f;2 changed /f;3 rights /f;4 removed /g;5 created /g;");
}

TEST_F(a_file_that_came_and_went_is_hidden_only_beside_a_save)
{
    CREATE("/4913");
    REMOVE("/4913");
    expect("/", "2 temporary /4913;");
    expect("/4913", "1 created /4913;2 removed /4913;");
    WRITE("/f", 5);
    expect("/", "3 changed /f;");
}

TEST_F(runs_of_quorumctl_are_joined_only_within_an_entry)
{
    writer = "web1 0 quorumctl";
    REMOVE("/f");
    CREATE("/f");
    WRITE("/f", 5)->zxid = 2;
    expect("/", "1 removed /f;2 created /f;");
}
