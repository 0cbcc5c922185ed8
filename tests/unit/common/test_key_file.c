/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of reading key files, both as they are printed and as people save them. The error message for a damaged file
 * must not show the secret.
 */
#include "common/host/key_file.h"
#include "tests/lib/temp_dir.h"

#define SECRET "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHv8="

static const uint8_t decoded[KEY_SECRET_BYTES] = {0,  1,  2,  3,  4,  5,  6,  7,  8,  9,  10,
                                                  11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21,
                                                  22, 23, 24, 25, 26, 27, 28, 29, 30, 255};
static struct buffer error;

static int setup(UNUSED void **state)
{
    temp_dir_make();
    temp_write("key", "");
    return chmod(temp_path("key"), 0600);
}

static int teardown(UNUSED void **state)
{
    test_dir_remove(temp_dir);
    return 0;
}

FIXTURE(void, setup, teardown);

static void expect_key(const void *bytes, size_t len)
{
    char name[KEY_NAME_BYTES_MAX + 1] = "unchanged";
    uint8_t secret[KEY_SECRET_BYTES] = {'x'};

    test_file_write(temp_path("key"), bytes, len);
    if (key_file_read(temp_path("key"), name, secret, &error) != ERR_OK) {
        fail_msg("%s", (const char *)error.data);
    }
    assert_string_equal(name, "web1");
    assert_memory_equal(secret, decoded, sizeof(secret));
}

/* Reading the file must fail and change no result. Returns the part of the message after the path. */
static const char *error_of_path(const char *path)
{
    char name[KEY_NAME_BYTES_MAX + 1] = "x";
    uint8_t secret[KEY_SECRET_BYTES] = {'x'};

    buffer_clear(&error);
    assert_int_equal(key_file_read(path, name, secret, &error), ERR_CONFIG);
    assert_true(name[0] == 'x' && secret[0] == 'x');
    assert_memory_equal(error.data, path, strlen(path));
    return (const char *)error.data + strlen(path);
}

TEST_F(a_written_key_is_read_back)
{
    struct buffer text = {0};

    key_file_write("web1", decoded, &text);
    assert_string_equal((const char *)text.data,
                        "# quorumfs key web1\nname = web1\nsecret = " SECRET "\n");
    expect_key(text.data, text.len);
    buffer_done(&text);
}

TEST_F(a_key_is_the_same_however_people_save_its_file)
{
    static const char *const texts[] = {
        "\xEF\xBB\xBFname = web1\r\nsecret = " SECRET "\r\n",
        "name=web1\rsecret=" SECRET,
        "\n  Secret : \"" SECRET "\"  # of web1\n\tNAME = 'web1' ; the host\n\n",
        "; copied\nname =\xC2\xA0web1 \nsecret =   " SECRET "   \n",
    };

    for (size_t i = 0; i < COUNT(texts); i++) {
        expect_key(texts[i], strlen(texts[i]));
    }
}

TEST_F(a_key_in_utf16_is_refused_with_the_command_that_converts_it)
{
    static const uint16_t utf16[] = u"\uFEFFname = web1\r\nsecret = " SECRET "\r\n";

    test_file_write(temp_path("key"), utf16, sizeof(utf16) - sizeof(utf16[0]));
    assert_non_null(strstr(error_of_path(temp_path("key")), "iconv -f UTF-16 -t UTF-8"));
}

#define NO_KEY_FILE ": this is not a key file: create one with quorumctl key add"
#define DAMAGED     ": the secret is damaged: copy the file again"
#define BAD_NAME    ": the name of a key must be 1 to 64 letters, digits or .-_@"

TEST_F(a_damaged_file_is_refused_without_showing_the_secret)
{
    static const char *const rows[][2] = {
        {"", NO_KEY_FILE},
        {"name = web1\n", NO_KEY_FILE},
        {"secret = " SECRET "\n", ": the name of the key is missing"},
        {"name = web1\nsecret = AAEC\n", ":2" DAMAGED},
        {"secret = " SECRET "A\n", ":1" DAMAGED},
        {"secret = !" SECRET "\n", ":1" DAMAGED},
        {"secret = AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHv9=\n", ":1" DAMAGED},
        {"secret = AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHv8A\n", ":1" DAMAGED},
        {"secret = \"" SECRET "\n", ":1: expected KEY = VALUE or a comment"},
        {"secret = \"" SECRET "\" web1\n", ":1: expected KEY = VALUE or a comment"},
        {SECRET "\n", ":1: unknown setting: a key file has only 'name' and 'secret'"},
        {"secret = " SECRET "\nsecret = " SECRET "\n", ":2: the secret is given twice"},
        {"name = a\nname = b\n", ":2: the name is given twice"},
        {"name = web 1\n", ":1" BAD_NAME},
        {"name =\n", ":1" BAD_NAME},
        {"[web1]\n", ":1: a key file cannot have sections"},
        {"path = /config\n", ":1: unknown setting: a key file has only 'name' and 'secret'"},
    };

    for (size_t i = 0; i < COUNT(rows); i++) {
        temp_write("key", rows[i][0]);
        const char *message = error_of_path(temp_path("key"));
        assert_string_equal(formatted("row %zu%s", i, message),
                            formatted("row %zu%s", i, rows[i][1]));
    }
}

TEST_F(a_file_that_others_can_open_is_refused)
{
    static const mode_t modes[] = {0644, 0640, 0604, 0620};

    for (size_t i = 0; i < COUNT(modes); i++) {
        assert_int_equal(chmod(temp_path("key"), modes[i]), 0);
        assert_string_equal(
            error_of_path(temp_path("key")),
            formatted(": mode %04o lets other users access it: run chmod 600", modes[i]));
    }
}

TEST(an_unreadable_file_is_reported)
{
    assert_string_equal(error_of_path("/nowhere/key"),
                        ": cannot be read: No such file or directory");
    assert_string_equal(error_of_path("/tmp"), ": cannot be read: Is a directory");
}

TEST(the_name_of_a_key_is_one_word)
{
    const char *digits = formatted("%0*d", (int)KEY_NAME_BYTES_MAX + 1, 0);

    assert_true(parse_is_key_name(digits, KEY_NAME_BYTES_MAX));
    assert_false(parse_is_key_name(digits, KEY_NAME_BYTES_MAX + 1));
    assert_true(parse_is_key_name("Web-1_a@b.c", 11));
    assert_false(parse_is_key_name("", 0));
    assert_false(parse_is_key_name("a\0b", 3));
    assert_false(parse_is_key_name("a b", 3));
    assert_false(parse_is_key_name("a/b", 3));
    assert_false(parse_is_key_name("\xC3\xA9", 2));
}
