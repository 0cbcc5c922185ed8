/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the configuration file: the values that are read, and the message for each error.
 */
#include "server/host/config.h"

#include <sys/stat.h>
#include <unistd.h>

#include "common/limits.h"
#include "common/version.h"
#include "tests/lib/files.h"
#include "tests/lib/test.h"

#define EXAMPLE_FILE   "packaging/quorumd.conf.example"
#define TEXT_BYTES     4096u
#define SENTENCE_BYTES 512u

/* A valid file. Tests put a wrong line before or after it. */
#define HEAD    "id = 1\ndata = /d\n"
#define MEMBERS "[members]\n1 = 127.0.0.1:2888\n"

struct fixture {
    char folder[64];
    char path[96];
    char key[96];
    struct config config;
    struct buffer error;
};

static void write_file(const char *path, const void *bytes, size_t len, mode_t mode)
{
    test_file_write(path, bytes, len);
    assert_int_equal(chmod(path, mode), 0);
}

static void write_key(const struct fixture *fixture, size_t len, mode_t mode)
{
    char bytes[KEY_BYTES_MAX + 1];

    assert_true(len <= sizeof(bytes));
    memset(bytes, 'k', sizeof(bytes));
    write_file(fixture->key, bytes, len, mode);
}

static int setup(void **state)
{
    struct fixture *fixture = calloc(1, sizeof(*fixture));

    assert_non_null(fixture);
    (void)snprintf(fixture->folder, sizeof(fixture->folder), "/tmp/quorumfs-config.XXXXXX");
    assert_non_null(mkdtemp(fixture->folder));
    (void)snprintf(fixture->path, sizeof(fixture->path), "%s/conf", fixture->folder);
    (void)snprintf(fixture->key, sizeof(fixture->key), "%s/key", fixture->folder);
    write_key(fixture, 32, 0600);
    *state = fixture;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *fixture = *state;

    (void)unlink(fixture->path);
    (void)unlink(fixture->key);
    assert_int_equal(rmdir(fixture->folder), 0);
    buffer_done(&fixture->error);
    free(fixture);
    return 0;
}

FIXTURE(struct fixture, setup, teardown);

static enum err read_bytes(struct fixture *fixture, const void *bytes, size_t len)
{
    write_file(fixture->path, bytes, len, 0644);
    return config_read(fixture->path, &fixture->config, &fixture->error);
}

/* $ stands for the path of the key file. */
static enum err read_text(struct fixture *fixture, const char *text)
{
    char expanded[TEXT_BYTES];
    const char *mark = strchr(text, '$');
    int before = mark != NULL ? (int)(mark - text) : (int)strlen(text);

    (void)snprintf(expanded, sizeof(expanded), "%.*s%s%s", before, text,
                   mark != NULL ? fixture->key : "", mark != NULL ? mark + 1 : "");
    return read_bytes(fixture, expanded, strlen(expanded));
}

static void expect_good(struct fixture *fixture, const char *text)
{
    enum err err = read_text(fixture, text);

    if (err != ERR_OK) {
        fail_msg("%s", (const char *)fixture->error.data);
    }
    assert_int_equal(fixture->error.len, 0);
}

/* Checks that the error is "FILE:LINE: sentence", or "FILE: sentence" for line 0. */
static void expect_sentence(struct fixture *fixture, int line, const char *sentence)
{
    char wanted[TEXT_BYTES];

    if (line > 0) {
        (void)snprintf(wanted, sizeof(wanted), "%s:%d: %s", fixture->path, line, sentence);
    } else {
        (void)snprintf(wanted, sizeof(wanted), "%s: %s", fixture->path, sentence);
    }
    assert_string_equal((const char *)fixture->error.data, wanted);
}

struct refusal {
    const char *text;
    int line;
    const char *sentence;
};

static void expect_refusals(struct fixture *fixture, const struct refusal *refusals, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        assert_int_equal(read_text(fixture, refusals[i].text), ERR_CONFIG);
        expect_sentence(fixture, refusals[i].line, refusals[i].sentence);
    }
}
#define EXPECT_REFUSALS(fixture, refusals) \
    expect_refusals(fixture, refusals, sizeof(refusals) / sizeof((refusals)[0]))

/* ---- good files ---- */

TEST_F(the_default_is_a_single_replica_on_the_loopback)
{
    const struct config *config = &fixture->config;

    config_default(&fixture->config);
    assert_int_equal(config->id, 1);
    assert_string_equal(config->data, "quorum-data");
    assert_string_equal(config->socket, "quorum-data/quorumd.sock");
    assert_int_equal(config->listen_count, 1);
    assert_string_equal(config->listen[0].host, "127.0.0.1");
    assert_int_equal(config->listen[0].port, 2181);
    assert_string_equal(config->peer_listen.host, "");
    assert_int_equal(config->members.count, 1);
    assert_int_equal(config->members.member[0].id, 1);
    assert_true(config->members.member[0].voter);
}

TEST_F(the_smallest_file_takes_the_defaults)
{
    const struct config *config = &fixture->config;

    expect_good(fixture, HEAD MEMBERS);
    assert_int_equal(config->id, 1);
    assert_string_equal(config->data, "/d");
    assert_string_equal(config->socket, "/run/quorumfs/quorumd.sock");
    assert_int_equal(config->listen_count, 1);
    assert_string_equal(config->listen[0].host, "127.0.0.1");
    assert_int_equal(config->listen[0].port, 2181);
    assert_string_equal(config->peer_listen.host, "");
    assert_int_equal(config->key_len, 0);
    assert_int_equal(config->log_level, LOG_LEVEL_INFO);
    assert_int_equal(config->heartbeat_ms, 50);
    assert_int_equal(config->election_min_ms, 300);
    assert_int_equal(config->election_max_ms, 600);
    assert_int_equal(config->file_bytes_max, FILE_BYTES_LIMIT);
    assert_int_equal(config->container_check_ms, 60000);
    assert_string_equal(config->zookeeper.default_acl, "");
    assert_false(config->zookeeper.enforce_quota);
    assert_int_equal(config->members.count, 1);
    assert_string_equal(config->members.member[0].address, "127.0.0.1:2888");
}

TEST_F(every_key_is_read)
{
    const struct config *config = &fixture->config;

    expect_good(fixture, "# a comment\n; another\n\n"
                         "id = 2 ; this is number two\ndata = /srv/q\n"
                         "listen = 127.0.0.2:7000\nlisten = [::1]\nlisten = localhost\n"
                         "advertise = db1:2182\nplain = Everywhere\nsocket = none\npeer_listen = "
                         "0.0.0.0:2999\nkey_file = $\n"
                         "log_level = debug\nheartbeat_ms = 10\nelection_min_ms = 30\n"
                         "election_max_ms = 31\nfeature_level = 1\nfile_bytes_max = "
                         "32M\ncontainer_check_ms = 7\nzk_reconfig_enabled = true\n"
                         "zk_default_acl = world:anyone:r,ip:10.0.0.0/8:cdrwa\n"
                         "zk_enforce_quota = true\nzk_super_user = x509:CN=a:b\n"
                         "zk_read_only = true\njute_maxbuffer = 16M\n[members]\n3 = "
                         "c.example\n1 = [fd00::1]:1\n"
                         "2 = b.example:2\n");
    assert_int_equal(config->id, 2);
    assert_string_equal(config->data, "/srv/q");
    assert_int_equal(config->listen_count, 3);
    assert_string_equal(config->listen[0].host, "127.0.0.2");
    assert_int_equal(config->listen[0].port, 7000);
    assert_true(config->zookeeper.reconfig_enabled);
    assert_string_equal(config->listen[1].host, "::1");
    assert_int_equal(config->listen[1].port, 2181);
    assert_string_equal(config->listen[2].host, "localhost");
    assert_true(config->plain_everywhere);
    assert_string_equal(config->advertise.host, "db1");
    assert_int_equal(config->advertise.port, 2182);
    assert_string_equal(config->socket, "");
    assert_string_equal(config->peer_listen.host, "0.0.0.0");
    assert_int_equal(config->peer_listen.port, 2999);
    assert_int_equal(config->key_len, 32);
    assert_int_equal(config->key[31], 'k');
    assert_int_equal(config->log_level, LOG_LEVEL_DEBUG);
    assert_int_equal(config->heartbeat_ms, 10);
    assert_int_equal(config->election_min_ms, 30);
    assert_int_equal(config->election_max_ms, 31);
    assert_int_equal(config->feature_level, FEATURE_BASE);
    assert_int_equal(config->file_bytes_max, 32 * MIB);
    assert_int_equal(config->container_check_ms, 7);
    assert_true(config->zookeeper.enforce_quota);
    assert_true(config->zookeeper.read_only);
    assert_int_equal(config->zookeeper.packet_bytes_max, 16 * MIB);
    assert_string_equal(config->zookeeper.super_user, "x509:CN=a:b");
    assert_string_equal(config->zookeeper.default_acl, "world:anyone:r,ip:10.0.0.0/8:cdrwa");
}

TEST_F(a_size_may_have_a_unit)
{
    expect_good(fixture, HEAD "file_bytes_max = 2048K\n" MEMBERS);
    assert_int_equal(fixture->config.file_bytes_max, 2 * MIB);
    expect_good(fixture, HEAD "file_bytes_max = 1048577\n" MEMBERS);
    assert_int_equal(fixture->config.file_bytes_max, MIB + 1);
    expect_good(fixture, HEAD "cache_bytes_max = 2G\n" MEMBERS);
    assert_int_equal(fixture->config.cache_bytes_max, 2048 * (uint64_t)MIB);
}

TEST_F(a_size_out_of_bounds_is_refused)
{
    static const char wrong[] = "must be a size from 1M to 64M";
    static const char *const values[] = {
        "1023K", "65M", "M", "-1M", "1.5M", "99999999999M", "123456789012345678901234567890"};

    for (size_t i = 0; i < sizeof(values) / sizeof(values[0]); i++) {
        char text[TEXT_BYTES];
        char sentence[SENTENCE_BYTES];
        (void)snprintf(text, sizeof(text), "%sfile_bytes_max = %s\n", HEAD, values[i]);
        (void)snprintf(sentence, sizeof(sentence), "file_bytes_max = %s: %s", values[i], wrong);
        assert_int_equal(read_text(fixture, text), ERR_CONFIG);
        expect_sentence(fixture, 3, sentence);
    }
}

TEST_F(members_are_sorted_voters_of_no_incarnation)
{
    const struct raft_members *members = &fixture->config.members;
    static const char *const addresses[] = {"[fd00::1]:1", "b.example:2", "c.example:2888"};

    expect_good(fixture, HEAD "key_file = $\n[members]\n3 = c.example\n1 = [fd00::1]:1\n"
                              "2 = b.example:2\n");
    assert_int_equal(members->count, 3);
    for (size_t i = 0; i < sizeof(addresses) / sizeof(addresses[0]); i++) {
        assert_int_equal(members->member[i].id, i + 1);
        assert_int_equal(members->member[i].incarnation, 0);
        assert_true(members->member[i].voter);
        assert_string_equal(members->member[i].address, addresses[i]);
    }
    assert_string_equal(fixture->config.peer_listen.host, "fd00::1");
    assert_int_equal(fixture->config.peer_listen.port, 1);
}

TEST_F(indents_and_a_missing_last_newline_mean_nothing)
{
    expect_good(fixture, "id = 1\n  data = /d\n\t[members]\n   1 = 127.0.0.1:1");
    assert_string_equal(fixture->config.data, "/d");
    assert_int_equal(fixture->config.members.count, 1);
}

TEST_F(the_example_is_valid_except_for_its_key)
{
    static const char key_line[] = "\nkey_file = /etc/quorumfs/peer.key";
    char text[TEXT_BYTES] = "";
    char good[TEXT_BYTES * 2];
    FILE *file = fopen(EXAMPLE_FILE, "re");
    char *key = NULL;

    assert_non_null(file);
    assert_true(fread(text, 1, sizeof(text) - 1, file) > 0);
    (void)fclose(file);
    key = strstr(text, key_line);
    assert_non_null(key);
    *key = '\0';
    (void)snprintf(good, sizeof(good), "%s\nkey_file = %s%s", text, fixture->key,
                   key + strlen(key_line));
    if (read_bytes(fixture, good, strlen(good)) != ERR_OK) {
        fail_msg("%s", (const char *)fixture->error.data);
    }
    assert_int_equal(fixture->config.members.count, 3);
}

/* ---- files as people save them ---- */

static const char plain[] = "id = 2\n"
                            "data = /var/lib/\xC3\xA9t\xC3\xA9\n"
                            "log_level = warn\n"
                            "listen = none\n"
                            "[members]\n"
                            "2 = 127.0.0.1:2888\n";

static void expect_plain(struct fixture *fixture)
{
    const struct config *config = &fixture->config;

    assert_int_equal(config->id, 2);
    assert_string_equal(config->data, "/var/lib/\xC3\xA9t\xC3\xA9");
    assert_int_equal(config->log_level, LOG_LEVEL_WARN);
    assert_int_equal(config->listen_count, 0);
    assert_int_equal(config->members.count, 1);
    assert_int_equal(config->members.member[0].id, 2);
}

static void expect_same(struct fixture *fixture, const void *bytes, size_t len)
{
    if (read_bytes(fixture, bytes, len) != ERR_OK) {
        fail_msg("%s", (const char *)fixture->error.data);
    }
    expect_plain(fixture);
}

TEST_F(quotes_comments_capitals_and_blanks_mean_the_same)
{
    static const char *const texts[] = {
        "id = 2 # two\ndata = /var/lib/\xC3\xA9t\xC3\xA9 # tree\nlog_level = WARN ; few\n"
        "listen = None\t# no TCP\n[members] # all\n2 = 127.0.0.1:2888 # this host\n",
        "id = \"2\"\ndata = \"/var/lib/\xC3\xA9t\xC3\xA9\" # tree\nlog_level = 'warn'\n"
        "listen = \"none\"\n[members]\n2 = \"127.0.0.1:2888\"\n",
        "ID=2\nData=/var/lib/\xC3\xA9t\xC3\xA9\nLOG_LEVEL=Warn\nlisten=NONE\n[Members]\n"
        "2=127.0.0.1:2888",
        "\t id\t=\t2 \n\n  data =\xC2\xA0/var/lib/\xC3\xA9t\xC3\xA9\xC2\xA0\n log_level: warn\n"
        "listen = none\t\n[ members ]\n  2 =  127.0.0.1:2888  \n\n",
    };

    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        expect_same(fixture, texts[i], strlen(texts[i]));
    }
}

TEST_F(byte_order_marks_and_line_ends_make_no_difference)
{
    static const char *const ends[] = {"\n", "\r\n", "\r"};
    char text[TEXT_BYTES];

    for (size_t i = 0; i < sizeof(ends) / sizeof(ends[0]); i++) {
        size_t len = (size_t)snprintf(text, sizeof(text), "\xEF\xBB\xBF");
        for (const char *at = plain; *at != '\0'; at++) {
            len += (size_t)snprintf(text + len, sizeof(text) - len, "%.*s", *at == '\n' ? 2 : 1,
                                    *at == '\n' ? ends[i] : at);
        }
        expect_same(fixture, text, len);
        expect_same(fixture, text + 3, len - 3);
    }
}

/* Converts the text to UTF-16. The only non-ASCII character that it supports is U+00E9. */
static size_t as_utf16(const char *text, uint8_t *to, bool big_endian, bool has_mark)
{
    size_t len = 0;

    if (has_mark) {
        to[len++] = big_endian ? 0xFE : 0xFF;
        to[len++] = big_endian ? 0xFF : 0xFE;
    }
    for (const char *at = text; *at != '\0'; at++) {
        uint8_t unit = *at == '\xC3' ? 0xE9 : (uint8_t)*at;
        at += *at == '\xC3' ? 1 : 0;
        to[len + (big_endian ? 0 : 1)] = 0;
        to[len + (big_endian ? 1 : 0)] = unit;
        len += 2;
    }
    return len;
}

TEST_F(a_file_in_utf_16_means_the_same)
{
    uint8_t bytes[TEXT_BYTES];

    for (int form = 0; form < 4; form++) {
        size_t len = as_utf16(plain, bytes, (form & 1) != 0, (form & 2) != 0);
        expect_same(fixture, bytes, len);
    }
}

TEST_F(half_a_character_of_utf_16_is_reported_with_its_line)
{
    static const uint8_t bytes[] = {0xFF, 0xFE, 'i', 0, '\n', 0, 0x01, 0xD8, 'x', 0};

    assert_int_equal(read_bytes(fixture, bytes, sizeof(bytes)), ERR_CONFIG);
    expect_sentence(fixture, 2, "this is not valid UTF-16: save the file as UTF-8");
}

TEST_F(a_path_in_quotes_may_contain_comment_characters)
{
    expect_good(fixture, "id = 1\ndata = \"/q # a ; b\" ; c\nsocket = /run/a#b;c\n" MEMBERS);
    assert_string_equal(fixture->config.data, "/q # a ; b");
    assert_string_equal(fixture->config.socket, "/run/a#b;c");
}

/* Older programs made a folder of this name: its replica must not start with an empty folder. */
TEST_F(a_folder_whose_name_holds_the_comment_stays_in_use)
{
    char text[TEXT_BYTES];
    char folder[SENTENCE_BYTES];

    (void)snprintf(folder, sizeof(folder), "%s/q # tree", fixture->folder);
    (void)snprintf(text, sizeof(text), "id = 1\ndata = %s\n%s", folder, MEMBERS);
    expect_good(fixture, text);
    assert_null(strchr(fixture->config.data, '#'));
    assert_int_equal(mkdir(folder, 0700), 0);
    expect_good(fixture, text);
    assert_string_equal(fixture->config.data, folder);
    assert_int_equal(rmdir(folder), 0);
}

/* ---- bad lines ---- */

TEST_F(a_malformed_line_is_refused)
{
    static const struct refusal refusals[] = {
        {"id = 1\nnonsense\n", 2, "expected KEY = VALUE or [SECTION]"},
        {"[members\n", 1, "expected KEY = VALUE or [SECTION]"},
        {HEAD "[peers]\n", 3, "unknown section [peers]"},
        {HEAD "[peers]\n1 = a\n", 3, "unknown section [peers]"},
        {HEAD "[]\n", 3, "unknown section []"},
        {"\xEF\xBB\xBF[peers]\nid = 1\n", 1, "unknown section [peers]"},
        {HEAD "colour = red\n", 3, "colour = red: unknown key"},
        {HEAD "socket = \"/s\n", 3, "\"/s: the closing quote is missing"},
        {HEAD "socket = '/s' /t\n", 3, "'/s' /t: unexpected text after the closing quote"},
        {HEAD " = 1\n", 3, " = 1: unknown key"},
    };

    EXPECT_REFUSALS(fixture, refusals);
}

TEST_F(the_first_error_of_a_file_is_reported)
{
    static const struct refusal refusals[] = {
        {"id = 1\nnonsense\nid = x\n[foo]\n", 2, "expected KEY = VALUE or [SECTION]"},
        {"id = x\nnonsense\n[foo]\n", 1, "id = x: must be a number from 1 to 65535"},
        {"[foo]\nnonsense\nid = x\n", 1, "unknown section [foo]"},
    };

    EXPECT_REFUSALS(fixture, refusals);
}

TEST_F(a_path_that_is_too_long_is_refused_not_cut)
{
    char text[TEXT_BYTES] = "data = /";
    size_t end = strlen("data = ") + CONFIG_PATH_BYTES - 1;

    memset(text + strlen(text), 'd', end - strlen(text));
    (void)snprintf(text + end, 128, "\nid = 1\n%s", MEMBERS);
    expect_good(fixture, text);
    assert_int_equal(strlen(fixture->config.data), CONFIG_PATH_BYTES - 1);
    (void)snprintf(text + end, 128, "d\nid = 1\n%s", MEMBERS);
    assert_int_equal(read_text(fixture, text), ERR_CONFIG);
    assert_non_null(strstr((const char *)fixture->error.data, ":1: data = /ddd"));
    assert_non_null(strstr((const char *)fixture->error.data, "d: too long"));
}

TEST_F(a_zero_byte_is_refused)
{
    static const char text[] = "id = 1\nda\0ta = /d\n";

    assert_int_equal(read_bytes(fixture, text, sizeof(text) - 1), ERR_CONFIG);
    expect_sentence(fixture, 2, "found a zero byte: this is not a text file");
}

TEST_F(an_unreadable_file_is_reported)
{
    assert_int_equal(config_read(fixture->path, &fixture->config, &fixture->error), ERR_CONFIG);
    expect_sentence(fixture, 0, "cannot be read: No such file or directory");
    assert_int_equal(mkdir(fixture->path, 0700), 0);
    assert_int_equal(config_read(fixture->path, &fixture->config, &fixture->error), ERR_CONFIG);
    expect_sentence(fixture, 0, "cannot be read: Is a directory");
    assert_int_equal(rmdir(fixture->path), 0);
}

/* ---- bad values ---- */

TEST_F(a_repeated_key_is_refused)
{
    static const struct refusal refusals[] = {
        {"id = 1\nid = 1\n", 2, "id = 1: this key is given twice"},
        {"data = a\ndata = b\n", 2, "data = b: this key is given twice"},
        {"socket = a\nsocket = b\n", 2, "socket = b: this key is given twice"},
        {"peer_listen = a\npeer_listen = b\n", 2, "peer_listen = b: this key is given twice"},
        {"key_file = a\nkey_file = b\n", 2, "key_file = b: this key is given twice"},
        {"log_level = info\nlog_level = warn\n", 2, "log_level = warn: this key is given twice"},
        {"heartbeat_ms = 1\nheartbeat_ms = 2\n", 2, "heartbeat_ms = 2: this key is given twice"},
        {"election_min_ms = 1\nelection_min_ms = 2\n", 2,
         "election_min_ms = 2: this key is given twice"},
        {"election_max_ms = 1\nelection_max_ms = 2\n", 2,
         "election_max_ms = 2: this key is given twice"},
    };

    EXPECT_REFUSALS(fixture, refusals);
}

TEST_F(a_bad_number_is_refused)
{
    static const struct refusal refusals[] = {
        {"id = 0\n", 1, "id = 0: must be a number from 1 to 65535"},
        {"id = 65536\n", 1, "id = 65536: must be a number from 1 to 65535"},
        {"id = -1\n", 1, "id = -1: must be a number from 1 to 65535"},
        {"id =\n", 1, "id = : must be a number from 1 to 65535"},
        {"id = 1# one\n", 1, "id = 1# one: must be a number from 1 to 65535"},
        {"heartbeat_ms = 0\n", 1, "heartbeat_ms = 0: must be a number from 1 to 60000"},
        {"election_min_ms = 1s\n", 1, "election_min_ms = 1s: must be a number from 1 to 60000"},
        {"election_max_ms = 60001\n", 1,
         "election_max_ms = 60001: must be a number from 1 to 60000"},
        {"container_check_ms = 86400001\n", 1,
         "container_check_ms = 86400001: must be a number from 1 to 86400000"},
        {"zk_default_acl = world:anyone\n", 1,
         "zk_default_acl = world:anyone: must be SCHEME:ID:PERMISSIONS of world, digest, ip, sasl "
         "or x509, "
         "separated "
         "by commas"},
        {"jute_maxbuffer = 65M\n", 1, "jute_maxbuffer = 65M: must be a size from 1M to 64M"},
        {"zk_super_user = super\n", 1, "zk_super_user = super: must be sasl:USER or x509:NAME"},
        {"zk_enforce_quota = 1\n", 1, "zk_enforce_quota = 1: must be true or false"},
        {"zk_reconfig_enabled = yes\n", 1, "zk_reconfig_enabled = yes: must be true or false"},
    };

    EXPECT_REFUSALS(fixture, refusals);
}

TEST_F(a_feature_level_that_is_not_known_is_refused)
{
    const unsigned levels[] = {0, FEATURE_LEVEL_MAX + 1};
    char text[SENTENCE_BYTES / 2];
    char sentence[SENTENCE_BYTES];

    for (size_t i = 0; i < sizeof(levels) / sizeof(levels[0]); i++) {
        (void)snprintf(text, sizeof(text), "feature_level = %u", levels[i]);
        (void)snprintf(sentence, sizeof(sentence), "%s: must be a number from 1 to %u", text,
                       FEATURE_LEVEL_MAX);
        assert_int_equal(read_text(fixture, text), ERR_CONFIG);
        expect_sentence(fixture, 1, sentence);
    }
}

TEST_F(a_bad_path_or_level_is_refused)
{
    static const struct refusal refusals[] = {
        {"data =\n", 1, "data = : a path is needed"},
        {"socket =\n", 1, "socket = : a path is needed"},
        {"key_file =\n", 1, "key_file = : a path is needed"},
        {"log_level = loud\n", 1, "log_level = loud: must be error, warn, info or debug"},
    };
    char text[SENTENCE_BYTES / 2] = "socket = /";
    char sentence[SENTENCE_BYTES];

    EXPECT_REFUSALS(fixture, refusals);
    memset(text + strlen(text), 's', 107);
    (void)snprintf(sentence, sizeof(sentence), "%s: too long for a unix socket", text);
    assert_int_equal(read_text(fixture, text), ERR_CONFIG);
    expect_sentence(fixture, 1, sentence);
}

TEST_F(a_bad_address_is_refused)
{
    static const struct refusal refusals[] = {
        {"plain = yes\n", 1, "plain = yes: must be loopback or everywhere"},
        {"listen = unix:/run/q\n", 1,
         "listen = unix:/run/q: must be HOST, HOST:PORT or [IPV6]:PORT"},
        {"listen = 127.0.0.1:0\n", 1,
         "listen = 127.0.0.1:0: must be HOST, HOST:PORT or [IPV6]:PORT"},
        {"listen = 127.0.0.1\nlisten = 127.0.0.1:2181\n", 2,
         "listen = 127.0.0.1:2181: this address is given twice"},
        {"listen=127.0.0.1:1\nlisten=127.0.0.1:2\nlisten=127.0.0.1:3\nlisten=127.0.0.1:4\n"
         "listen=127.0.0.1:5\nlisten=127.0.0.1:6\nlisten=127.0.0.1:7\nlisten=127.0.0.1:8\n"
         "listen=127.0.0.1:9\n",
         9, "listen = 127.0.0.1:9: too many addresses"},
        {"advertise = [::]\n", 1,
         "advertise = [::]: must be an address that clients can connect to"},
        {"advertise = unix:/run/q\n", 1,
         "advertise = unix:/run/q: must be HOST, HOST:PORT or [IPV6]:PORT"},
    };

    EXPECT_REFUSALS(fixture, refusals);
}

TEST_F(a_bad_member_is_refused)
{
    static const struct refusal refusals[] = {
        {"[members]\none = a\n", 2, "one = a: a member's id must be a number from 1 to 65535"},
        {"[members]\n0 = a\n", 2, "0 = a: a member's id must be a number from 1 to 65535"},
        {"[members]\n1 = a:b\n", 2, "1 = a:b: must be HOST, HOST:PORT or [IPV6]:PORT"},
        {"[members]\n1 =\n", 2, "1 = : must be HOST, HOST:PORT or [IPV6]:PORT"},
        {"[members]\n1 = unix\n", 2, "1 = unix: must be HOST, HOST:PORT or [IPV6]:PORT"},
        {"[members]\n1 = unix:/s\n", 2, "1 = unix:/s: must be HOST, HOST:PORT or [IPV6]:PORT"},
        {"[members]\n1 = a\n2 = b\n1 = c\n", 4, "1 = c: this member is given twice"},
        {"[members]\n1=a\n2=a\n3=a\n4=a\n5=a\n6=a\n7=a\n8=a\n9=a\n10=a\n11=a\n12=a\n13=a\n14=a\n"
         "15=a\n16=a\n17=a\n",
         18, "17 = a: too many members"},
    };

    EXPECT_REFUSALS(fixture, refusals);
}

/* ---- errors of the whole file ---- */

TEST_F(a_missing_setting_is_reported)
{
    static const struct refusal refusals[] = {
        {"", 0, "id is missing"},
        {"data = /d\n" MEMBERS, 0, "id is missing"},
        {"id = 1\n" MEMBERS, 0, "data is missing"},
        {HEAD, 0, "[members] is missing or empty"},
        {HEAD "[members]\n", 0, "[members] is missing or empty"},
        {"id = 2\ndata = /d\n" MEMBERS, 0, "id = 2: not among the [members]"},
        {HEAD "listen = none\nsocket = none\n" MEMBERS, 0,
         "listen and socket are both none: no client could connect"},
        {HEAD MEMBERS "2 = b\n", 0, "key_file is missing: replicas need a shared key"},
        {HEAD "peer_listen = 127.0.0.1\n" MEMBERS, 0,
         "key_file is missing: replicas need a shared key"},
    };

    EXPECT_REFUSALS(fixture, refusals);
}

TEST_F(an_address_that_is_used_twice_is_refused)
{
    static const struct refusal refusals[] = {
        {HEAD "key_file = $\n" MEMBERS "2 = b\n3 = 127.0.0.1\n", 0,
         "members 1 and 3 have the same address 127.0.0.1:2888"},
        {HEAD "key_file = $\nlisten = 127.0.0.1:2888\n" MEMBERS "2 = b\n", 0,
         "listen and peer_listen have the same address 127.0.0.1, port 2888"},
    };

    EXPECT_REFUSALS(fixture, refusals);
}

TEST_F(timers_must_fit_together)
{
    static const struct refusal refusals[] = {
        {HEAD "heartbeat_ms = 101\n" MEMBERS, 0,
         "election_min_ms = 300: must be at least 3 times heartbeat_ms = 101"},
        {HEAD "election_min_ms = 600\n" MEMBERS, 0,
         "election_max_ms = 600: must be more than election_min_ms = 600"},
        {HEAD "zk_timeout_ms_min = 40001\n" MEMBERS, 0,
         "zk_timeout_ms_max = 40000: must be at least zk_timeout_ms_min = 40001"},
    };

    EXPECT_REFUSALS(fixture, refusals);
    expect_good(fixture, HEAD "heartbeat_ms = 100\nelection_max_ms = 301\n" MEMBERS);
}

/* ---- the key file ---- */

static void expect_key_refused(struct fixture *fixture, const char *why)
{
    char sentence[SENTENCE_BYTES];

    (void)snprintf(sentence, sizeof(sentence), "key_file = %s: %s", fixture->key, why);
    assert_int_equal(read_text(fixture, HEAD "key_file = $\n" MEMBERS "2 = b\n"), ERR_CONFIG);
    expect_sentence(fixture, 0, sentence);
}

TEST_F(a_key_file_that_is_missing_or_no_file_is_refused)
{
    assert_int_equal(unlink(fixture->key), 0);
    expect_key_refused(fixture, "No such file or directory");
    assert_int_equal(mkfifo(fixture->key, 0600), 0);
    expect_key_refused(fixture, "not a file");
}

TEST_F(a_key_file_open_to_others_is_refused)
{
    write_key(fixture, 32, 0640);
    expect_key_refused(fixture, "mode 0640 lets other users access it: run chmod 600");
    write_key(fixture, 32, 0604);
    expect_key_refused(fixture, "mode 0604 lets other users access it: run chmod 600");
}

TEST_F(a_key_must_have_16_to_1024_bytes)
{
    char text[TEXT_BYTES];

    write_key(fixture, 15, 0600);
    expect_key_refused(fixture, "15 bytes, wanted 16 to 1024");
    write_key(fixture, 1025, 0600);
    expect_key_refused(fixture, "1025 bytes, wanted 16 to 1024");
    write_key(fixture, 16, 0400);
    expect_good(fixture, HEAD "key_file = $\n" MEMBERS);
    assert_int_equal(fixture->config.key_len, 16);
    write_key(fixture, 1024, 0600);
    (void)snprintf(text, sizeof(text), "%skey_file = $\nold_key_file = %s\n%s", HEAD, fixture->key,
                   MEMBERS);
    expect_good(fixture, text);
    assert_int_equal(fixture->config.key_len, 1024);
    assert_int_equal(fixture->config.old_key_len, 1024);
}

TEST_F(clients_are_told_the_address_that_most_can_reach)
{
    static const struct {
        const char *lines;
        const char *told;
    } rows[] = {
        {"listen = [::1]:7\nlisten = 127.0.0.1:8\n", "[::1]:7"},
        {"listen = none\n", ""},
        {"listen = 127.0.0.1:8\nlisten = 192.0.2.7:9\n", "192.0.2.7:9"},
        {"listen = 0.0.0.0:3181\n", "127.0.0.1:3181"}, /* the host comes from [members] */
        {"advertise = db1.example:7000\n", "db1.example:7000"},
        {"listen = 127.0.0.1:3181\nadvertise = 192.0.2.1\n", "192.0.2.1:3181"},
        {"advertise = [2001:db8::1]\n", "[2001:db8::1]:2181"},
    };
    char text[TEXT_BYTES];
    char at[64];

    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        (void)snprintf(text, sizeof(text), HEAD "%s" MEMBERS, rows[i].lines);
        expect_good(fixture, text);
        config_clients_at(&fixture->config, at, sizeof(at));
        assert_string_equal(at, rows[i].told);
    }
    config_clients_at(&fixture->config, at, strlen(at)); /* no room for the final NUL */
    assert_string_equal(at, "");
}
