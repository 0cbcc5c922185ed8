/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the files of ZooKeeper servers: a snapshot that we write is read back, and nothing damaged is taken for
 * whole.
 */
#include <malloc.h>
#include <unistd.h>

#include <snappy-c.h>
#include <zlib.h>

#include "common/acl.h"
#include "common/jute.h"
#include "fs/zookeeper/files.h"
#include "tests/lib/files.h"
#include "tests/lib/test.h"

#define ZXID           0x100000000u
#define HEAP_BYTES_MAX (1u << 20)
#define HELD_SLACK     (32u << 20) /* memory touched between two counts, and the libraries */

struct fixture {
    char folder[64];
    struct buffer acl;
    struct buffer bytes; /* the snapshot's bytes */
};

static void put(struct files_writer *writer, const char *path, const char *data,
                const struct buffer *acl, const struct image_stat *stat)
{
    const struct jute_bytes bytes = {.data = (const uint8_t *)data,
                                     .len = data != NULL ? strlen(data) : 0,
                                     .is_null = data == NULL};

    assert_int_equal(files_write_node(writer, path, &bytes, acl, stat), ERR_OK);
}

static int setup(void **state)
{
    struct fixture *fixture = calloc(1, sizeof(*fixture));
    struct files_writer *writer = NULL;
    struct buffer error = {0};
    char path[128];
    FILE *file = NULL;

    assert_non_null(fixture);
    (void)snprintf(fixture->folder, sizeof(fixture->folder), "/tmp/quorumfs-test.XXXXXX");
    assert_non_null(mkdtemp(fixture->folder));
    assert_int_equal(acl_parse("world:anyone:r", strlen("world:anyone:r"), &fixture->acl), ERR_OK);
    assert_int_equal(files_write_begin(fixture->folder, &writer, &error), ERR_OK);
    put(writer, "", NULL, &fixture->acl, &(struct image_stat){0});
    put(writer, "/a", "first", &fixture->acl, &(struct image_stat){0});
    put(writer, "/a/b", "second", &fixture->acl,
        &(struct image_stat){.version = 7, .owner = image_owner_of_ttl(1000)});
    assert_int_equal(files_write_end(writer, ZXID, &error), ERR_OK);
    assert_int_equal(files_write_begin(fixture->folder, &writer, &error), ERR_NOT_EMPTY);
    buffer_done(&error);
    (void)snprintf(path, sizeof(path), "%s/version-2/snapshot.100000000", fixture->folder);
    file = fopen(path, "re");
    assert_non_null(file);
    fixture->bytes.len = fread(buffer_reserve(&fixture->bytes, 4096), 1, 4096, file);
    assert_int_equal(fclose(file), 0);
    *state = fixture;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *fixture = *state;
    char path[128];

    (void)snprintf(path, sizeof(path), "%s/version-2/snapshot.100000000", fixture->folder);
    assert_int_equal(unlink(path), 0);
    *strrchr(path, '/') = '\0';
    assert_int_equal(rmdir(path), 0);
    assert_int_equal(rmdir(fixture->folder), 0);
    buffer_done(&fixture->acl);
    buffer_done(&fixture->bytes);
    free(fixture);
    return 0;
}

FIXTURE(struct fixture, setup, teardown);

TEST_F(a_snapshot_is_read_back)
{
    struct buffer error = {0};
    struct image image;
    const struct image_node *node = NULL;

    assert_int_equal(files_read(fixture->folder, NULL, &image, &error), ERR_OK);
    assert_int_equal(error.len, 0);
    assert_int_equal(image.zxid, ZXID);
    assert_int_equal(image.count, 3);
    node = image_find(&image, "/a/b", 4);
    assert_non_null(node);
    assert_int_equal(node->data.len, 6);
    assert_memory_equal(node->data.data, "second", 6);
    assert_true(image_find(&image, "", 0)->data.is_null);
    assert_false(node->data.is_null);
    assert_int_equal(node->stat.version, 7);
    assert_int_equal(image_ttl_ms(node->stat.owner), 1000);
    assert_int_equal(node->acl.len, fixture->acl.len);
    assert_memory_equal(node->acl.data, fixture->acl.data, node->acl.len);
    image_done(&image);
    buffer_done(&error);
}

/* The nodes take no heap, and only a bounded part of the scratch file stays in memory. */
TEST_F(memory_does_not_grow_with_the_nodes)
{
    enum {
        NODES = 50000,
        DATA = 1500
    };
    struct files_writer *writer = NULL;
    struct buffer error = {0};
    struct image image;
    char folder[128];
    char path[160];
    char data[DATA + 1];
    size_t heap = mallinfo2().uordblks;

    memset(data, 'x', DATA);
    data[DATA] = '\0';
    (void)snprintf(folder, sizeof(folder), "%s/many", fixture->folder);
    assert_int_equal(files_write_begin(folder, &writer, &error), ERR_OK);
    put(writer, "", "", &fixture->acl, &(struct image_stat){0});
    for (int i = 0; i < NODES; i++) {
        (void)snprintf(path, sizeof(path), "/node-%d", i);
        put(writer, path, data, &fixture->acl, &(struct image_stat){0});
    }
    assert_in_range(mallinfo2().uordblks - heap, 0, HEAP_BYTES_MAX);
    assert_int_equal(files_write_end(writer, ZXID, &error), ERR_OK);
    assert_int_equal(files_read(folder, NULL, &image, &error), ERR_OK);
    assert_int_equal(image.count, NODES + 1);
    assert_true(image.scratch.len > SCRATCH_RESIDENT_BYTES_MAX + HELD_SLACK);
    for (int i = 0; i < NODES; i++) {
        (void)snprintf(path, sizeof(path), "/node-%d", i);
        const struct image_node *node = image_find(&image, path, strlen(path));
        assert_non_null(node);
        assert_memory_equal(node->data.data, data, DATA);
        assert_true(i % 1000 != 0 || scratch_resident_bytes(&image.scratch) <
                                         SCRATCH_RESIDENT_BYTES_MAX + HELD_SLACK);
    }
    assert_in_range(mallinfo2().uordblks - heap, 0, HEAP_BYTES_MAX);
    image_done(&image);
    (void)snprintf(path, sizeof(path), "%s/version-2/snapshot.100000000", folder);
    assert_int_equal(unlink(path), 0);
    *strrchr(path, '/') = '\0';
    assert_int_equal(rmdir(path), 0);
    assert_int_equal(rmdir(folder), 0);
}

/* Returns the path of a fixture's file, valid until the next call. */
static const char *path_of(const struct fixture *fixture, const char *name)
{
    static char path[160];

    (void)snprintf(path, sizeof(path), "%s/version-2/%s", fixture->folder, name);
    return path;
}

static void write_file(const struct fixture *fixture, const char *name, const void *bytes,
                       size_t len)
{
    test_file_write(path_of(fixture, name), bytes, len);
}

static void remove_file(const struct fixture *fixture, const char *name)
{
    assert_int_equal(unlink(path_of(fixture, name)), 0);
}

/* Reads the files again. Checks the zxid, and whether missing changes are reported. */
static void expect_read(const char *folder, const char *logs, uint64_t zxid, bool is_alone)
{
    struct buffer said = {0};
    struct image image;

    assert_int_equal(files_read(folder, logs, &image, &said), ERR_OK);
    assert_int_equal(image.count, 3);
    assert_int_equal(image.zxid, zxid);
    assert_int_equal(said.len != 0 && strstr((const char *)said.data, "--logs") != NULL, is_alone);
    image_done(&image);
    buffer_done(&said);
}

/* The bytes of a snapshot as Java's snappy library packs them, in blocks. */
static void pack_snappy(const struct buffer *bytes, struct buffer *out)
{
    static const uint8_t header[16] = "\x82SNAPPY\0\0\0\0\1\0\0\0\1";
    char block[256];

    assert_int_equal(buffer_append(out, header, sizeof(header)), ERR_OK);
    for (size_t at = 0; at < bytes->len; at += 100) {
        size_t len = bytes->len - at < 100 ? bytes->len - at : 100;
        size_t packed = sizeof(block);
        assert_int_equal(snappy_compress((const char *)bytes->data + at, len, block, &packed),
                         SNAPPY_OK);
        assert_int_equal(buffer_append_be32(out, (uint32_t)packed), ERR_OK);
        assert_int_equal(buffer_append(out, block, packed), ERR_OK);
    }
}

/* A backup may hold only snapshots; the newest complete snapshot is used. */
TEST_F(a_snapshot_without_its_log_is_read_with_a_warning)
{
    const struct buffer *bytes = &fixture->bytes;
    struct buffer packed = {0};
    gzFile file = NULL;

    write_file(fixture, "snapshot.100000007", bytes->data, bytes->len);
    expect_read(fixture->folder, NULL, 0x100000007, /* is_alone */ true);
    expect_read(path_of(fixture, "snapshot.100000007"), NULL, 0, /* is_alone */ false);
    write_file(fixture, "snapshot.100000009", bytes->data, bytes->len / 2);
    expect_read(fixture->folder, fixture->folder, 0x100000007, /* is_alone */ true);
    file = gzopen(path_of(fixture, "snapshot.10000000a.gz"), "we");
    assert_int_equal(gzwrite(file, bytes->data, (unsigned)bytes->len), bytes->len);
    assert_int_equal(gzclose(file), Z_OK);
    expect_read(fixture->folder, NULL, 0x10000000a, /* is_alone */ true);
    pack_snappy(bytes, &packed);
    write_file(fixture, "snapshot.10000000b.snappy", packed.data, packed.len);
    expect_read(fixture->folder, NULL, 0x10000000b, /* is_alone */ true);
    for (size_t len = 0; len < packed.len - 20; len += 7) {
        write_file(fixture, "snapshot.10000000b.snappy", packed.data, len);
        expect_read(fixture->folder, NULL, 0x10000000a, /* is_alone */ true);
    }
    remove_file(fixture, "snapshot.100000007");
    remove_file(fixture, "snapshot.100000009");
    remove_file(fixture, "snapshot.10000000a.gz");
    remove_file(fixture, "snapshot.10000000b.snappy");
    buffer_done(&packed);
}

TEST_F(no_damaged_snapshot_is_taken)
{
    size_t whole = fixture->bytes.len - 5; /* "/" after the checksum means nothing */

    for (size_t i = 0; i < whole; i++) {
        struct image image = {0};
        assert_int_equal(files_take_snapshot(fixture->bytes.data, i, &image), ERR_MALFORMED);
        image_done(&image);
        fixture->bytes.data[i] ^= 0x10u;
        assert_int_equal(files_take_snapshot(fixture->bytes.data, whole, &image), ERR_MALFORMED);
        fixture->bytes.data[i] ^= 0x10u;
        image_done(&image);
    }
}

/* ---- logs ---- */

/* ZooKeeper's numbers. */
enum {
    ERROR = -1,
    CREATE = 1,
    DELETE = 2,
    SET_DATA = 5,
    SET_ACL = 7,
    CHECK_VERSION = 13,
    MULTI = 14,
    CREATE2 = 15,
    CREATE_CONTAINER = 19,
    CREATE_TTL = 21,
};

static void put_text(struct jute_out *to, const char *text)
{
    jute_put_bytes(to, text, strlen(text));
}

/* world:anyone with these permissions. */
static void put_acl(struct jute_out *to, int32_t perms)
{
    jute_put_int(to, 1);
    jute_put_int(to, perms);
    put_text(to, "world");
    put_text(to, "anyone");
}

/* A change of the node at `path`, or an error, without the header of its transaction. */
static void put_change(struct jute_out *to, int32_t type, const char *path)
{
    if (type == ERROR) {
        jute_put_int(to, -2);
        return;
    }
    put_text(to, path);
    if (type == SET_DATA || type == CREATE || type == CREATE2 || type == CREATE_CONTAINER ||
        type == CREATE_TTL) {
        put_text(to, "new");
    }
    if (type == SET_ACL || (type != SET_DATA && type != DELETE && type != CHECK_VERSION)) {
        put_acl(to, 1);
    }
    if (type == CREATE || type == CREATE2) {
        jute_put_bool(to, false);
    }
    if (type != DELETE) {
        jute_put_int(to, 4); /* a version */
    }
    if (type == CREATE_TTL) {
        jute_put_long(to, 1000);
    }
}

static void begin_log(struct buffer *out)
{
    struct jute_out to = {.buffer = out};

    jute_put_int(&to, (int32_t)get_be32((const uint8_t *)"ZKLG"));
    jute_put_int(&to, 2);
    jute_put_long(&to, 0);
}

static struct jute_out begin_entry(struct buffer *entry, uint64_t zxid, int32_t type)
{
    struct jute_out to = {.buffer = entry};

    jute_put_long(&to, 5 /* session */);
    jute_put_int(&to, 1);
    jute_put_long(&to, (int64_t)zxid);
    jute_put_long(&to, 99 /* ms */);
    jute_put_int(&to, type);
    return to;
}

static void end_entry(struct buffer *log, struct buffer *entry)
{
    struct jute_out to = {.buffer = log};

    jute_put_long(&to, (int64_t)adler32_z(adler32_z(0, NULL, 0), entry->data, entry->len));
    jute_put_bytes(&to, entry->data, entry->len);
    assert_int_equal(to.err, ERR_OK);
    assert_int_equal(buffer_append_u8(log, 'B'), ERR_OK);
    buffer_done(entry);
}

static void put_one(struct buffer *log, uint64_t zxid, int32_t type, const char *path)
{
    struct buffer entry = {0};
    struct jute_out to = begin_entry(&entry, zxid, type);

    put_change(&to, type, path);
    end_entry(log, &entry);
}

/* The bytes of a log with one transaction that creates /n. */
static void write_log(struct buffer *out)
{
    begin_log(out);
    put_one(out, 0x2000, CREATE, "/n");
}

static void make_root(struct image *image)
{
    struct image_node *root = NULL;

    assert_int_equal(image_make(image, "", 0, &root), ERR_OK);
}

TEST(a_log_ends_where_its_last_write_was_cut)
{
    struct buffer log = {0};

    write_log(&log);
    for (size_t len = 16; len <= log.len; len++) {
        struct image image = {0};
        image.zxid = 0x1234;
        make_root(&image);
        assert_int_equal(files_take_log(log.data, len, &image), ERR_OK);
        assert_int_equal(image_find(&image, "/n", 2) != NULL, len == log.len);
        assert_int_equal(image.zxid, len == log.len ? 0x2000 : 0x1234);
        assert_int_equal(image_find(&image, "", 0)->stat.cversion, len == log.len ? 4 : 0);
        image_done(&image);
    }
    buffer_done(&log);
}

TEST(a_damaged_entry_of_a_log_is_refused)
{
    struct buffer log = {0};
    struct image image = {0};

    write_log(&log);
    make_root(&image);
    log.data[40] ^= 1u;
    assert_int_equal(files_take_log(log.data, log.len, &image), ERR_MALFORMED);
    assert_int_equal(image.count, 1);
    image_done(&image);
    buffer_done(&log);
}

/* Writes a log with two transactions, without its last `cut` bytes. */
static void write_two(const struct fixture *fixture, uint64_t zxid, size_t cut)
{
    struct buffer log = {0};
    char name[32];

    begin_log(&log);
    put_one(&log, zxid, SET_DATA, "/a");
    put_one(&log, zxid + 1, SET_DATA, "/a");
    (void)snprintf(name, sizeof(name), "log.%llx", (unsigned long long)zxid);
    write_file(fixture, name, log.data, log.len - cut);
    buffer_done(&log);
}

TEST_F(transactions_that_are_missing_between_logs_are_reported)
{
    static const struct {
        size_t cut; /* bytes cut off the first log, which has ZXID + 1 and ZXID + 2 */
        uint64_t second;
        enum err err;
        const char *said; /* NULL: nothing */
    } cases[] = {
        {0, 0x100000003, ERR_OK, NULL},
        {0, 0x100000005, ERR_NO_NODE, "from 0x100000003 to 0x100000004 are missing"},
        {5, 0x100000003, ERR_NO_NODE, "from 0x100000002 to 0x100000002 are missing"},
        {5, 0x100000002, ERR_OK, NULL}, /* a single server has crashed and gone on */
        {0, 0x300000001, ERR_OK, NULL},
        {0, 0x300000004, ERR_NO_NODE, "from 0x300000001 to 0x300000003 are missing"},
        {5, 0x300000001, ERR_OK, "incomplete entry after zxid 0x100000001"},
    };

    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct buffer said = {0};
        struct image image;
        char name[32];
        write_two(fixture, ZXID + 1, cases[i].cut);
        write_two(fixture, cases[i].second, 0);
        assert_int_equal(files_read(fixture->folder, NULL, &image, &said), cases[i].err);
        assert_true(cases[i].err != ERR_OK || image.zxid == cases[i].second + 1);
        assert_int_equal(said.len != 0, cases[i].said != NULL);
        assert_true(cases[i].said == NULL ||
                    strstr((const char *)said.data, cases[i].said) != NULL);
        (void)snprintf(name, sizeof(name), "log.%llx", (unsigned long long)cases[i].second);
        remove_file(fixture, name);
        image_done(&image);
        buffer_done(&said);
    }
    remove_file(fixture, "log.100000001");
}

/* ZooKeeper logs failed transactions with the parts that would have succeeded. */
TEST(a_transaction_that_failed_changes_nothing)
{
    static const struct {
        int32_t type;
        const char *path;
    } parts[] = {{CREATE, "/a"},        {CREATE2, "/b"},          {CREATE_TTL, "/c"},
                 {SET_DATA, "/old"},    {CREATE_CONTAINER, "/d"}, {DELETE, "/old"},
                 {CHECK_VERSION, "/e"}, {SET_ACL, "/old"}};
    enum {
        PARTS = sizeof(parts) / sizeof(parts[0])
    };

    for (size_t failed = 0; failed <= PARTS; failed++) {
        struct buffer log = {0};
        struct buffer entry = {0};
        struct image image = {0};
        struct jute_out to = begin_entry(&entry, 0x2001, MULTI);
        jute_put_int(&to, PARTS);
        for (size_t i = 0; i < PARTS; i++) {
            int32_t type = i == failed ? ERROR : parts[i].type;
            struct buffer part = {0};
            struct jute_out of_part = {.buffer = &part};
            put_change(&of_part, type, parts[i].path);
            jute_put_int(&to, type);
            jute_put_bytes(&to, part.data, part.len);
            buffer_done(&part);
        }
        begin_log(&log);
        put_one(&log, 0x2000, CREATE, "/old");
        end_entry(&log, &entry);
        put_one(&log, 0x2002, CREATE, "/later");
        make_root(&image);
        assert_int_equal(files_take_log(log.data, log.len, &image), ERR_OK);
        assert_non_null(image_find(&image, "/later", 6));
        assert_int_equal(image.count, failed < PARTS ? 3 : 6);
        assert_int_equal(image_find(&image, "/old", 4) != NULL, failed < PARTS);
        assert_true(failed == PARTS || image_find(&image, "/old", 4)->stat.version == 0);
        image_done(&image);
        buffer_done(&log);
    }
}

/* The node refers to an ACL by number, but the snapshot's ACL table was written before that ACL existed. */
TEST_F(an_acl_that_a_snapshot_lacks_is_taken_from_the_log)
{
    static const struct {
        int32_t type;
        bool is_known;
    } changes[] = {{CREATE, true}, {CREATE_TTL, true}, {SET_ACL, true}, {SET_DATA, false}};
    static const uint8_t paths[] = "\0\0\0\2/a";
    struct buffer *bytes = &fixture->bytes;
    uint8_t *node = memmem(bytes->data, bytes->len, paths, sizeof(paths) - 1);
    const size_t sum_at = bytes->len - 5 - 8;

    assert_non_null(node);
    node[sizeof(paths) - 1 + 4 + strlen("first") + 7] = 9; /* the number of its ACL */
    put_be64(bytes->data + sum_at, adler32_z(adler32_z(0, NULL, 0), bytes->data, sum_at));
    for (size_t i = 0; i < sizeof(changes) / sizeof(changes[0]); i++) {
        struct buffer log = {0};
        struct image image = {0};
        begin_log(&log);
        put_one(&log, ZXID, changes[i].type, "/a");
        assert_int_equal(files_take_snapshot(bytes->data, bytes->len, &image), ERR_OK);
        assert_true(image_find(&image, "/a", 2)->acl.is_null);
        assert_int_equal(files_take_log(log.data, log.len, &image), ERR_OK);
        const struct image_node *found = image_find(&image, "/a", 2);
        assert_int_equal(found->acl.is_null, !changes[i].is_known);
        assert_true(!changes[i].is_known ||
                    (found->acl.len == fixture->acl.len &&
                     memcmp(found->acl.data, fixture->acl.data, found->acl.len) == 0));
        image_done(&image);
        buffer_done(&log);
    }
}
