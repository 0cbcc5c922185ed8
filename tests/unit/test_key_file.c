/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of key files: as printed, as people save them, and damaged ones, whose error must not show the secret.
 */
#include "common/key_file.h"

#include <sys/stat.h>
#include <unistd.h>

#include "common/parse.h"
#include "tests/lib/test.h"

#define SECRET "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHv8="

struct fixture {
    char path[64];
    char name[KEY_NAME_BYTES_MAX + 1];
    uint8_t secret[KEY_SECRET_BYTES];
    struct buffer error;
};

/* Fills the secret with 0, 1, 2, ... and a final 255. */
static void make_secret(uint8_t secret[KEY_SECRET_BYTES])
{
    for (size_t i = 0; i < KEY_SECRET_BYTES; i++) {
        secret[i] = i == KEY_SECRET_BYTES - 1 ? 255 : (uint8_t)i;
    }
}

static int setup(void **state)
{
    struct fixture *fixture = calloc(1, sizeof *fixture);

    assert_non_null(fixture);
    (void)snprintf(fixture->path, sizeof fixture->path, "/tmp/quorumfs-key.XXXXXX");
    int fd = mkstemp(fixture->path);
    assert_true(fd >= 0);
    assert_int_equal(close(fd), 0);
    *state = fixture;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *fixture = *state;

    (void)unlink(fixture->path);
    buffer_done(&fixture->error);
    free(fixture);
    return 0;
}

FIXTURE(struct fixture, setup, teardown);

static enum err read_bytes(struct fixture *fixture, const void *bytes, size_t len)
{
    FILE *file = fopen(fixture->path, "we");

    assert_non_null(file);
    assert_int_equal(fwrite(bytes, 1, len, file), len);
    assert_int_equal(fclose(file), 0);
    memset(fixture->name, 'x', sizeof fixture->name);
    memset(fixture->secret, 'x', sizeof fixture->secret);
    buffer_clear(&fixture->error);
    return key_file_read(fixture->path, fixture->name, fixture->secret, &fixture->error);
}

static void expect_key(struct fixture *fixture, const void *bytes, size_t len)
{
    uint8_t secret[KEY_SECRET_BYTES];

    make_secret(secret);
    if (read_bytes(fixture, bytes, len) != ERR_OK) {
        fail_msg("%s", (const char *)fixture->error.data);
    }
    assert_string_equal(fixture->name, "web1");
    assert_memory_equal(fixture->secret, secret, sizeof secret);
}

TEST_F(a_written_key_is_read_back)
{
    uint8_t secret[KEY_SECRET_BYTES];
    struct buffer text = {0};

    make_secret(secret);
    assert_int_equal(key_file_write("web1", secret, &text), ERR_OK);
    assert_string_equal((const char *)text.data,
                        "# quorumfs key web1\nname = web1\nsecret = " SECRET "\n");
    expect_key(fixture, text.data, text.len);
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
    uint8_t wide[512] = {0xFF, 0xFE};
    size_t len = 2;

    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        expect_key(fixture, texts[i], strlen(texts[i]));
    }
    for (const char *at = "name = web1\r\nsecret = " SECRET "\r\n"; *at != '\0'; at++) {
        wide[len] = (uint8_t)*at;
        len += 2;
    }
    expect_key(fixture, wide, len);
}

TEST_F(a_damaged_file_is_refused_without_showing_the_secret)
{
    static const struct {
        const char *text;
        int line; /* 0: the file as a whole */
        const char *sentence;
    } refusals[] = {
        {"", 0, "this is not a key file: create one with quorumctl key add"},
        {"name = web1\n", 0, "this is not a key file: create one with quorumctl key add"},
        {"secret = " SECRET "\n", 0, "the name of the key is missing"},
        {"name = web1\nsecret = AAEC\n", 2, "the secret is damaged: copy the file again"},
        {"secret = " SECRET "A\n", 1, "the secret is damaged: copy the file again"},
        {"secret = !" SECRET "\n", 1, "the secret is damaged: copy the file again"},
        {"secret = AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHv9=\n", 1,
         "the secret is damaged: copy the file again"},
        {"secret = AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHv8A\n", 1,
         "the secret is damaged: copy the file again"},
        {"secret = \"" SECRET "\n", 1, "expected KEY = VALUE or a comment"},
        {"secret = \"" SECRET "\" web1\n", 1, "expected KEY = VALUE or a comment"},
        {SECRET "\n", 1, "expected 'name' or 'secret'"},
        {"secret = " SECRET "\nsecret = " SECRET "\n", 2, "the secret is given twice"},
        {"name = a\nname = b\n", 2, "the name is given twice"},
        {"name = web 1\n", 1, "the name of a key must be 1 to 64 letters, digits or .-_@"},
        {"name =\n", 1, "the name of a key must be 1 to 64 letters, digits or .-_@"},
        {"[web1]\n", 1, "a key file cannot have sections"},
        {"path = /config\n", 1, "expected 'name' or 'secret'"},
    };

    for (size_t i = 0; i < sizeof refusals / sizeof refusals[0]; i++) {
        char wanted[256];
        char place[16] = "";
        (void)snprintf(place, sizeof place, refusals[i].line > 0 ? ":%d" : "", refusals[i].line);
        (void)snprintf(wanted, sizeof wanted, "%s%s: %s", fixture->path, place,
                       refusals[i].sentence);
        assert_int_equal(read_bytes(fixture, refusals[i].text, strlen(refusals[i].text)),
                         ERR_CONFIG);
        assert_string_equal((const char *)fixture->error.data, wanted);
        assert_int_equal(fixture->name[0], 'x');
        assert_int_equal(fixture->secret[0], 'x');
    }
}

TEST_F(a_file_that_others_can_open_is_refused)
{
    static const mode_t modes[] = {0644, 0640, 0604, 0620};
    char wanted[256];

    for (size_t i = 0; i < sizeof modes / sizeof modes[0]; i++) {
        assert_int_equal(chmod(fixture->path, modes[i]), 0);
        (void)snprintf(wanted, sizeof wanted,
                       "%s: mode %04o lets other users access it: run chmod 600", fixture->path,
                       (unsigned)modes[i]);
        assert_int_equal(read_bytes(fixture, "", 0), ERR_CONFIG);
        assert_string_equal((const char *)fixture->error.data, wanted);
    }
}

TEST_F(an_unreadable_file_is_reported)
{
    char wanted[256];

    assert_int_equal(key_file_read("/nowhere/key", fixture->name, fixture->secret, &fixture->error),
                     ERR_CONFIG);
    assert_string_equal((const char *)fixture->error.data,
                        "/nowhere/key: cannot be read: No such file or directory");
    buffer_clear(&fixture->error);
    assert_int_equal(key_file_read("/tmp", fixture->name, fixture->secret, &fixture->error),
                     ERR_CONFIG);
    (void)snprintf(wanted, sizeof wanted, "/tmp: cannot be read: Is a directory");
    assert_string_equal((const char *)fixture->error.data, wanted);
}

TEST(names_of_keys_are_one_word)
{
    char longest[KEY_NAME_BYTES_MAX + 1];

    memset(longest, 'a', sizeof longest);
    assert_true(parse_is_key_name(longest, KEY_NAME_BYTES_MAX));
    assert_false(parse_is_key_name(longest, KEY_NAME_BYTES_MAX + 1));
    assert_true(parse_is_key_name("Web-1_a@b.c", 11));
    assert_false(parse_is_key_name("", 0));
    assert_false(parse_is_key_name("a\0b", 3));
    assert_false(parse_is_key_name("a b", 3));
    assert_false(parse_is_key_name("a/b", 3));
    assert_false(parse_is_key_name("\xC3\xA9", 2));
}
