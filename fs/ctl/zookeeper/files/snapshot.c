/* SPDX-License-Identifier: Apache-2.0
 *
 * Parses a ZooKeeper snapshot (FileSnap, DataTree.serialize): a header, the sessions, a table of numbered ACLs, the
 * nodes in any order with parents first, the path "/" as end marker, and an Adler-32 of all this. Newer versions append
 * more data, which is ignored.
 */
#include <string.h>
#include <sys/param.h>

#include <zlib.h>

#include "common/base/limits.h"
#include "common/node/acl.h"
#include "fs/ctl/zookeeper/files/files.h"

#define SESSION_BYTES  12u
#define ACLS_LEAST     12u /* minimum bytes of a table entry: number and count */
#define ACL_LINE_LEAST 12u /* minimum bytes of a line of an ACL */
#define SUM_BYTES      (128u * 1024)

/* An entry of the snapshot's ACL table. */
struct numbered_acl {
    RB_ENTRY(numbered_acl) links;
    int64_t number;
    struct jute_bytes acl;
};

RB_HEAD(acl_table, numbered_acl);

static int compare_numbers(const struct numbered_acl *a, const struct numbered_acl *b)
{
    return a->number < b->number ? -1 : a->number > b->number;
}

/* The macro generates more functions than this file uses. */
RB_GENERATE_INTERNAL(acl_table, numbered_acl, links, compare_numbers,
                     __attribute__((unused)) static)

bool files_take_header(struct jute_in *in, const char letters[4])
{
    uint32_t magic = (uint32_t)jute_int(in);
    int32_t version = jute_int(in);

    (void)jute_long(in);
    return !in->bad && magic == get_be32((const uint8_t *)letters) && version == FILES_VERSION;
}

/* Copies the ACL lines into the scratch area. */
static enum err store_acl(const struct buffer *lines, struct scratch *scratch,
                          struct jute_bytes *out)
{
    void *copy = NULL;

    TRY(scratch_copy(scratch, lines->data, lines->len, &copy));
    *out = (struct jute_bytes){.data = copy, .len = lines->len};
    return ERR_OK;
}

enum err files_take_acl(struct jute_in *in, struct scratch *scratch, struct jute_bytes *out)
{
    AUTO(buffer_done) struct buffer lines = {.max = FILE_BYTES_LIMIT};

    for (size_t left = jute_count(in, ACL_LINE_LEAST); left > 0; left--) {
        uint32_t perms = (uint32_t)jute_int(in);
        struct jute_bytes scheme = jute_bytes(in);
        struct jute_bytes id = jute_bytes(in);
        const struct acl_line line = {.perms = perms,
                                      .scheme = scheme.data,
                                      .scheme_len = (uint8_t)scheme.len,
                                      .id = id.data,
                                      .id_len = (uint16_t)id.len};

        if (in->bad || scheme.len > UINT8_MAX || id.len > UINT16_MAX) {
            return ERR_MALFORMED;
        }
        TRY(acl_append(&lines, &line));
    }
    return in->bad ? ERR_MALFORMED : store_acl(&lines, scratch, out);
}

static enum err add_acl(struct scratch *scratch, const struct numbered_acl *acl,
                        struct acl_table *table)
{
    void *copy = NULL;

    TRY(scratch_copy(scratch, acl, sizeof(*acl), &copy));
    return RB_INSERT(acl_table, table, (struct numbered_acl *)copy) == NULL ? ERR_OK
                                                                            : ERR_MALFORMED;
}

static enum err take_acls(struct jute_in *in, struct scratch *scratch, struct acl_table *table)
{
    struct numbered_acl acl = {.number = FILES_OPEN_ACL};
    AUTO(buffer_done) struct buffer open = {0};

    TRY(acl_append(&open, &acl_open));
    TRY(store_acl(&open, scratch, &acl.acl));
    TRY(add_acl(scratch, &acl, table));
    for (size_t left = jute_count(in, ACLS_LEAST); left > 0; left--) {
        acl.number = jute_long(in);
        TRY(files_take_acl(in, scratch, &acl.acl));
        TRY(add_acl(scratch, &acl, table));
        scratch_use(scratch);
    }
    return in->bad ? ERR_MALFORMED : ERR_OK;
}

static uint64_t newest(uint64_t zxid, const struct image_stat *stat)
{
    int64_t of_node = stat->mzxid > stat->pzxid ? stat->mzxid : stat->pzxid;

    return of_node > 0 && (uint64_t)of_node > zxid ? (uint64_t)of_node : zxid;
}

static enum err take_node(struct jute_in *in, struct acl_table *acls, const struct jute_bytes *path,
                          struct image *image)
{
    struct jute_bytes data = jute_bytes(in);
    int64_t number = jute_long(in);
    struct image_stat stat = {
        .czxid = jute_long(in),
        .mzxid = jute_long(in),
        .ctime_ms = jute_long(in),
        .mtime_ms = jute_long(in),
        .version = jute_int(in),
        .cversion = jute_int(in),
        .aversion = jute_int(in),
        .owner = jute_long(in),
        .pzxid = jute_long(in),
    };
    /* The root might have an ACL number that ZooKeeper never assigns (0 or less). Treat such a number as the open
     * ACL. */
    struct numbered_acl wanted = {.number = number > 0 ? number : FILES_OPEN_ACL};
    const struct numbered_acl *acl = RB_FIND(acl_table, acls, &wanted);
    struct image_node *node = NULL;
    enum err err =
        in->bad ? ERR_MALFORMED : image_make(image, (const char *)path->data, path->len, &node);

    if (err != ERR_OK) {
        return err == ERR_EXISTS || err == ERR_NO_NODE || err == ERR_BAD_NAME ? ERR_MALFORMED : err;
    }
    node->stat = stat;
    node->data = data;
    /* ZooKeeper writes the ACL table before the nodes, so the table lacks any ACL that was created in between.
     * Replaying the log fills in such an ACL. */
    node->acl = acl != NULL ? acl->acl : (struct jute_bytes){.data = NULL, .is_null = true};
    image->zxid = newest(image->zxid, &stat);
    image->node_zxid = image->zxid;
    image->time_ms = MAX(image->time_ms, stat.mtime_ms);
    /* An owner that looks like a time to live may be a session that only the log has (image_owner). */
    if (stat.owner != 0 && stat.owner != IMAGE_CONTAINER) {
        image_own(image, node, stat.owner);
    }
    return ERR_OK;
}

/* True if the Adler-32 after the nodes matches. */
static bool is_whole(struct jute_in *in, const uint8_t *bytes, struct scratch *scratch)
{
    size_t len = (size_t)(in->at - bytes);
    int64_t sum = jute_long(in);
    uLong own = adler32_z(0, NULL, 0);

    for (size_t at = 0; at < len; at += SUM_BYTES) {
        own = adler32_z(own, bytes + at, len - at < SUM_BYTES ? len - at : SUM_BYTES);
        scratch_use(scratch);
    }
    return !in->bad && sum == (int64_t)own;
}

enum err files_take_snapshot(const uint8_t *bytes, size_t len, struct image *image)
{
    struct jute_in in = jute_in(bytes, len);
    struct acl_table acls = RB_INITIALIZER(&acls);

    if (!files_take_header(&in, "ZKSN")) {
        return ERR_MALFORMED;
    }
    for (size_t left = jute_count(&in, SESSION_BYTES); left > 0; left--) {
        uint64_t id = (uint64_t)jute_long(&in);
        TRY(image_add_session(image, id, jute_int(&in)));
    }
    TRY(take_acls(&in, &image->scratch, &acls));
    struct jute_bytes path = jute_bytes(&in);
    while (!in.bad && !(path.len == 1 && path.data[0] == '/')) {
        TRY(take_node(&in, &acls, &path, image));
        path = jute_bytes(&in);
    }
    return is_whole(&in, bytes, &image->scratch) ? ERR_OK : ERR_MALFORMED;
}

/* ZooKeeperServer.generatePasswd takes the first bytes that java.util.Random gives for the id and a constant. */
void files_password(uint64_t id, uint8_t *out)
{
    const uint64_t factor = 0x5deece66d;
    uint64_t state = id ^ 0xb3415c00 ^ factor; /* only the lower 48 bits matter */

    for (size_t i = 0; i < PASSWORD_BYTES; i += 4) {
        state = state * factor + 11;
        for (size_t k = 0; k < 4; k++) {
            out[i + k] = (uint8_t)(state >> (16 + 8 * k));
        }
    }
}
