/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of common/parse and common/path: numbers, addresses, names and paths.
 */
#include "common/base/text.h"
#include "common/node/path.h"
#include "tests/lib/asserts.h"

#define REFUSED 77u /* A parser that refuses a text must leave this value in its result. */

static uint64_t number(const char *text, uint64_t min, uint64_t max)
{
    uint64_t value = REFUSED;
    enum err err = parse_u64(text, min, max, &value);

    assert_row_equal(text, err, value == REFUSED ? ERR_INVALID : ERR_OK);
    return value;
}

static uint64_t bytes(const char *text, uint64_t min, uint64_t max)
{
    uint64_t value = REFUSED;
    enum err err = parse_bytes(text, min, max, &value);

    assert_row_equal(text, err, value == REFUSED ? ERR_INVALID : ERR_OK);
    return value;
}

static uint32_t mode(const char *text)
{
    uint32_t value = REFUSED;
    enum err err = parse_mode(text, &value);

    assert_row_equal(text, err, value == REFUSED ? ERR_INVALID : ERR_OK);
    return value;
}

/* Returns "HOST PORT", or "refused" if both results are unchanged. The default port is 99. */
static const char *address(const char *text, size_t host_bytes)
{
    char host[64] = "old";
    uint16_t port = REFUSED;
    enum err err = parse_address(text, 99, host, host_bytes, &port);
    bool is_unchanged = port == REFUSED && strcmp(host, "old") == 0;

    assert_row_equal(text, err, is_unchanged ? ERR_INVALID : ERR_OK);
    return is_unchanged ? "refused" : formatted("%s %u", host, port);
}

TEST(only_numbers_within_the_range_are_accepted)
{
    assert_int_equal(number("0", 0, 10), 0);
    assert_int_equal(number("10", 0, 10), 10);
    assert_int_equal(number("0007", 7, 7), 7);
    assert_int_equal(number("18446744073709551615", 0, UINT64_MAX), UINT64_MAX);
    assert_int_equal(number("18446744073709551616", 0, UINT64_MAX), REFUSED);
    assert_int_equal(number("18446744073709551616", 5, 10), REFUSED);
    assert_int_equal(number("99999999999999999999999999999999999999999", 5, 10), REFUSED);
    assert_int_equal(number("4", 5, 10), REFUSED);
    assert_int_equal(number("11", 5, 10), REFUSED);
    assert_int_equal(number("5", 0, 4), REFUSED);
    assert_int_equal(number("1", 0, 0), REFUSED);
}

TEST(text_that_is_not_wholly_a_number_is_refused)
{
    static const char *const bad[] = {"",    " 1",  "1 ", "+1", "-1", "0x10", "1k",
                                      "1.0", "1\n", "a",  "/",  ":",  "\xb2", "١"};

    for (size_t i = 0; i < COUNT(bad); i++) {
        assert_row_equal(bad[i], number(bad[i], 0, UINT64_MAX), REFUSED);
    }
}

TEST(sizes_take_a_suffix_and_keep_their_bounds)
{
    static const char *const bad[] = {
        "",     "K",   "k",   "1KK", "1t",    "-1",   "1  M", "1 ",   "1.5",
        "1.5B", ".5K", "1.K", "1Ki", "1KiBs", "1,5K", "2M",   "0x1K", "18446744073709551615G"};

    assert_int_equal(bytes("4096", 0, MIB), 4096);
    assert_int_equal(bytes("3K", 0, MIB), 3072);
    assert_int_equal(bytes("3k", 0, MIB), 3072);
    assert_int_equal(bytes("1M", 1, MIB), 1u << 20);
    assert_int_equal(bytes("64m", 0, UINT64_MAX), 1u << 26);
    assert_int_equal(bytes("2G", 0, UINT64_MAX), 1u << 31);
    assert_int_equal(bytes("2g", 0, UINT64_MAX), 1u << 31);
    assert_int_equal(bytes("1K", 1025, UINT64_MAX), REFUSED);
    for (size_t i = 0; i < COUNT(bad); i++) {
        assert_row_equal(bad[i], bytes(bad[i], 0, MIB), REFUSED);
    }
}

TEST(sizes_are_accepted_as_they_are_printed)
{
    assert_int_equal(bytes("64MB", 0, UINT64_MAX), 64 * MIB);
    assert_int_equal(bytes("10GiB", 0, UINT64_MAX), UINT64_C(10) << 30);
    assert_int_equal(bytes("1.5G", 0, UINT64_MAX), UINT64_C(3) << 29);
    assert_int_equal(bytes("512 B", 0, UINT64_MAX), 512);
    assert_int_equal(bytes("0.0001k", 0, UINT64_MAX), 1);
    assert_int_equal(bytes("16E", 0, UINT64_MAX), REFUSED);
    for (unsigned shift = 9; shift < 63; shift++) {
        uint64_t size = UINT64_C(3) << shift;
        assert_int_equal(bytes(text_of_bytes(size).text, 0, UINT64_MAX),
                         shift == 9 ? 2 * KIB : size);
    }
}

static uint64_t duration(const char *text, uint64_t unit_ms)
{
    uint64_t ms = REFUSED;
    enum err err = parse_duration(text, unit_ms, 1, UINT32_MAX, &ms);

    assert_row_equal(text, err, ms == REFUSED ? ERR_INVALID : ERR_OK);
    return ms;
}

TEST(durations_are_accepted_as_they_are_printed)
{
    static const char *const bad[] = {
        "",     "s",    "0",  "0s",     "-1s", "5x",  "1s1m",
        "1m1m", "1m30", "5 ", "3d ago", "1.s", "50d", "18446744073709551615w"};
    static const uint64_t printed_ms[] = {15, 5000, 180000, 7200000, 259200000};

    assert_int_equal(duration("5", 1000), 5000);
    assert_int_equal(duration("1.5", 1000), 1500);
    assert_int_equal(duration("5", 1), 5);
    assert_int_equal(duration("5", 0), REFUSED);
    assert_int_equal(duration("5s", 1), 5000);
    assert_int_equal(duration("1m", 1000), 60000);
    assert_int_equal(duration("1ms", 1000), 1);
    assert_int_equal(duration("1h30m", 0), 5400000);
    assert_int_equal(duration("1 minute 2 secs 3ms", 0), 62003);
    assert_int_equal(duration("0.5d", 0), 43200000);
    for (size_t i = 0; i < COUNT(printed_ms); i++) {
        assert_int_equal(duration(text_of_ms(printed_ms[i]).text, 0), printed_ms[i]);
    }
    for (size_t i = 0; i < COUNT(bad); i++) {
        assert_row_equal(bad[i], duration(bad[i], 1000), REFUSED);
    }
}

TEST(modes_are_octal_up_to_07777)
{
    static const char *const bad[] = {"", "8", "0x1ff", "10000", "-1", "rwx", "0o755"};

    assert_int_equal(mode("755"), 0755);
    assert_int_equal(mode("0644"), 0644);
    assert_int_equal(mode("07777"), 07777);
    assert_int_equal(mode("0"), 0);
    for (size_t i = 0; i < COUNT(bad); i++) {
        assert_row_equal(bad[i], mode(bad[i]), REFUSED);
    }
}

TEST(addresses_are_split_into_host_and_port)
{
    assert_string_equal(address("localhost:2181", 64), "localhost 2181");
    assert_string_equal(address("localhost", 64), "localhost 99");
    assert_string_equal(address("10.0.0.1:1", 64), "10.0.0.1 1");
    assert_string_equal(address("node-1.example.org:65535", 64), "node-1.example.org 65535");
    assert_string_equal(address("[::1]:2182", 64), "::1 2182");
    assert_string_equal(address("[fe80::1%eth0]", 64), "fe80::1%eth0 99");
    assert_string_equal(address("unix:/run/quorum/1.sock", 64), "/run/quorum/1.sock 0");
    assert_string_equal(address("unix:/a:b c", 64), "/a:b c 0");
    /* The host must fit with its NUL. */
    assert_string_equal(address("abcd:1", 5), "abcd 1");
    assert_string_equal(address("abcde:1", 5), "refused");
    assert_string_equal(address("unix:/abcd", 5), "refused");
}

TEST(bad_addresses_are_refused)
{
    static const char *const bad[] = {
        "",          ":2181",    "host:",       "host:0",  "host:65536",    "host:x",
        "host:1:2",  "::1",      "::1:2181",    "[::1",    "[]:1",          "[::1]x",
        "[::1]:",    "[host]:1", "host name:1", "a/b:1",   "unix:",         "unix:relative",
        "[::1]2181", "host:-1",  "host: 1",     "host:1 ", "h\xc3\xb6st:1",
    };

    for (size_t i = 0; i < COUNT(bad); i++) {
        assert_row_equal(bad[i], strcmp(address(bad[i], 64), "refused"), 0);
    }
}

/* ---- names and paths ---- */

static enum err check_name(const void *name, size_t len)
{
    return path_name_check(name, len, NAME_BYTES_MAX);
}

TEST(a_name_is_any_bytes_except_slash_and_nul_but_not_dot_or_dot_dot)
{
    for (unsigned byte = 0; byte < 256; byte++) {
        bool is_bad = byte == 0 || byte == '/' || byte == '.';
        assert_int_equal(check_name(&(uint8_t){(uint8_t)byte}, 1), is_bad ? ERR_BAD_NAME : ERR_OK);
    }
    assert_int_equal(check_name("a\0b", 3), ERR_BAD_NAME);
    assert_int_equal(check_name("a/b", 3), ERR_BAD_NAME);
    assert_int_equal(check_name("", 0), ERR_BAD_NAME);
    assert_int_equal(check_name("..", 2), ERR_BAD_NAME);
    assert_ok(check_name("...", 3));
    assert_ok(check_name(".a", 2));
    assert_ok(check_name("..a", 3));
    assert_ok(check_name("a.", 2));
}

TEST(paths_are_checked_name_by_name)
{
    static const char *const good[] = {"/", "/a", "/a/b", "/a/.b/..c", "/ /\n"};
    static const char *const bad[] = {"",     "a",   "a/b",  "//",    "/a/", "/a//b",
                                      "/./a", "/..", "/a/.", "/a/..", "//a", "./a"};

    for (size_t i = 0; i < COUNT(good); i++) {
        assert_row_equal(good[i], path_check(good[i], strlen(good[i]), NAME_BYTES_MAX), ERR_OK);
    }
    for (size_t i = 0; i < COUNT(bad); i++) {
        assert_row_equal(bad[i], path_check(bad[i], strlen(bad[i]), NAME_BYTES_MAX), ERR_BAD_NAME);
    }
    assert_int_equal(path_check("/a\0b", 4, NAME_BYTES_MAX), ERR_BAD_NAME);
}

TEST(the_lengths_of_names_and_paths_are_limited)
{
    char path[PATH_BYTES_MAX + 1];

    for (size_t i = 0; i < sizeof(path); i++) {
        path[i] = i % 128 == 0 ? '/' : 'p';
    }
    assert_ok(path_check(path, PATH_BYTES_MAX, NAME_BYTES_MAX));
    assert_int_equal(path_check(path, PATH_BYTES_MAX + 1, NAME_BYTES_MAX), ERR_NAME_TOO_LONG);
    memset(path + 1, 'p', sizeof(path) - 1);
    assert_ok(path_check(path, 1 + NAME_BYTES_MAX, NAME_BYTES_MAX));
    assert_ok(path_check(path, 1 + NAME_BYTES_OLD, NAME_BYTES_OLD));
    assert_int_equal(path_check(path, 2 + NAME_BYTES_OLD, NAME_BYTES_OLD), ERR_NAME_TOO_LONG);
    path[0] = 'p';
    assert_ok(check_name(path, NAME_BYTES_MAX));
    assert_int_equal(check_name(path, NAME_BYTES_MAX + 1), ERR_NAME_TOO_LONG);
}

/* Returns each name of the path in brackets. */
static const char *names_of(const char *path)
{
    const char *text = "";
    const char *name = NULL;
    size_t name_len = 0;
    size_t offset = 0;

    while (path_next(path, strlen(path), &offset, &name, &name_len)) {
        text = formatted("%s[%.*s]", text, (int)name_len, name);
    }
    assert_false(path_next(path, strlen(path), &offset, &name, &name_len));
    return text;
}

TEST(a_path_splits_into_its_names)
{
    assert_string_equal(names_of("/a/bc/def"), "[a][bc][def]");
    assert_string_equal(names_of("/"), "");
}
