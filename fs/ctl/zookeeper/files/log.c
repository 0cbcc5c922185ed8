/* SPDX-License-Identifier: Apache-2.0
 *
 * Replays a ZooKeeper transaction log (FileTxnLog). The file has a header, then for each transaction its Adler-32, its
 * bytes and a 'B'. Trailing zeros are preallocated space.
 *
 * ZooKeeper keeps applying transactions while it takes a snapshot. So a transaction might be both in the snapshot and
 * in the log that follows. Applying a transaction twice must therefore be harmless (DataTree.processTxn).
 */
#include <string.h>
#include <sys/param.h>

#include <zlib.h>

#include "fs/ctl/zookeeper/files/files.h"

#define END_OF_ENTRY 'B'
#define PATH_LEAST   4u /* minimum bytes of a path */
#define PART_LEAST   8u /* minimum bytes of a part of a multi */

/* The values of ZooKeeper's ZooDefs.OpCode that occur in logs. */
enum type {
    ERROR = -1,
    CREATE = 1,
    DELETE = 2,
    SET_DATA = 5,
    SET_ACL = 7,
    MULTI = 14,
    CREATE2 = 15,
    RECONFIG = 16,
    CREATE_CONTAINER = 19,
    DELETE_CONTAINER = 20,
    CREATE_TTL = 21,
    CREATE_SESSION = -10,
    CLOSE_SESSION = -11,
};

/* TxnHeader. */
struct header {
    int64_t session;
    int64_t zxid;
    int64_t time_ms;
    int32_t type;
};

/* Returns the node at `path`. Returns NULL if there is none, or if the transaction is malformed. */
static struct image_node *node_at(struct image *image, const struct jute_in *in,
                                  const struct jute_bytes *path)
{
    return in->bad || path->is_null ? NULL : image_find(image, (const char *)path->data, path->len);
}

static enum err create(const struct header *header, int32_t type, struct jute_in *in,
                       struct image *image)
{
    struct jute_bytes path = jute_bytes(in);
    struct jute_bytes data = jute_bytes(in);
    struct jute_bytes acl = {0};
    struct image_node *node = NULL;

    TRY(files_take_acl(in, &image->scratch, &acl));
    bool is_ephemeral = type != CREATE_CONTAINER && type != CREATE_TTL && jute_bool(in);
    int32_t parent_cversion = in->left >= 4 ? jute_int(in) : -1; /* absent in older logs */
    int64_t ttl_owner = type == CREATE_TTL ? image_owner_of_ttl((uint64_t)jute_long(in)) : 0;
    if (!in->bad) {
        enum err err = image_make(image, (const char *)path.data, path.len, &node);
        if (err != ERR_OK && err != ERR_EXISTS && err != ERR_NO_NODE && err != ERR_BAD_NAME) {
            return err;
        }
    }
    if (node != NULL) {
        node->stat =
            (struct image_stat){.czxid = header->zxid,
                                .mzxid = header->zxid,
                                .pzxid = header->zxid,
                                .ctime_ms = header->time_ms,
                                .mtime_ms = header->time_ms,
                                .owner = type == CREATE_CONTAINER ? IMAGE_CONTAINER : ttl_owner};
        if (is_ephemeral) {
            image_own(image, node, header->session);
        }
        node->acl = acl;
        node->data = data;
    }
    node = node_at(image, in, &path);
    if (node != NULL && node->acl.is_null) {
        node->acl = acl; /* The snapshot had the node, but not its ACL yet. */
    }
    if (node != NULL && node->parent != NULL) {
        struct image_stat *parent = &node->parent->stat;
        parent_cversion = parent_cversion < 0 ? parent->cversion + 1 : parent_cversion;
        if (parent_cversion > parent->cversion) {
            parent->cversion = parent_cversion;
            parent->pzxid = header->zxid;
        }
    }
    return ERR_OK;
}

static void set_data(const struct header *header, struct jute_in *in, struct image *image)
{
    struct jute_bytes path = jute_bytes(in);
    struct jute_bytes data = jute_bytes(in);
    int32_t version = jute_int(in);
    struct image_node *node = node_at(image, in, &path);

    if (node != NULL) {
        node->stat.version = version;
        node->stat.mzxid = header->zxid;
        node->stat.mtime_ms = header->time_ms;
        node->data = data;
    }
}

static enum err set_acl(struct jute_in *in, struct image *image)
{
    struct jute_bytes path = jute_bytes(in);
    struct jute_bytes acl = {0};

    TRY(files_take_acl(in, &image->scratch, &acl));
    int32_t version = jute_int(in);
    struct image_node *node = node_at(image, in, &path);
    if (node != NULL) {
        node->acl = acl;
        node->stat.aversion = version;
    }
    return ERR_OK;
}

/* Reads the path of a removed node, and raises the pzxid of its parent. The snapshot may have the parent from before the
 * removal, and yet lack the node. */
static struct jute_bytes take_removed(const struct header *header, struct jute_in *in,
                                      struct image *image)
{
    struct jute_bytes path = jute_bytes(in);
    const uint8_t *slash = in->bad || path.len == 0 ? NULL : memrchr(path.data, '/', path.len);
    struct image_node *parent =
        slash != NULL ? image_find(image, (const char *)path.data, (size_t)(slash - path.data))
                      : NULL;

    if (parent != NULL) {
        parent->stat.pzxid = MAX(parent->stat.pzxid, header->zxid);
    }
    return path;
}

static void remove_node(const struct header *header, struct jute_in *in, struct image *image)
{
    struct jute_bytes path = take_removed(header, in, image);
    struct image_node *node = node_at(image, in, &path);

    if (node != NULL && node->parent != NULL) {
        image_remove(image, node);
    }
}

/* From ZooKeeper 3.6 on, the transaction can list the session's nodes. Otherwise a digest or nothing follows the header,
 * and `in` is then no list of paths. */
static void close_session(const struct header *header, struct jute_in in, struct image *image)
{
    struct jute_in trial = in;

    for (size_t left = jute_count(&trial, PATH_LEAST); left > 0; left--) {
        struct jute_bytes path = jute_bytes(&trial);
        trial.bad = trial.bad || path.len == 0 || path.data[0] != '/';
    }
    for (size_t left = trial.bad ? 0 : jute_count(&in, PATH_LEAST); left > 0; left--) {
        (void)take_removed(header, &in, image);
    }
    image_end_session(image, header->session, header->zxid);
}

static enum err apply(const struct header *header, int32_t type, struct jute_in *in,
                      struct image *image);

/* True if the transaction is a multi that failed. ZooKeeper logs a failed multi too. The parts that would have
 * succeeded are logged unchanged, and the other parts are logged as errors. */
static bool has_failed(struct jute_in in)
{
    bool has_error = false;

    for (size_t left = jute_count(&in, PART_LEAST); left > 0; left--) {
        has_error = jute_int(&in) == ERROR || has_error;
        (void)jute_bytes(&in);
    }
    return has_error && !in.bad;
}

/* The parts of a multi have no headers of their own. A nested multi is malformed. */
static enum err multi(const struct header *header, struct jute_in *in, struct image *image)
{
    if (has_failed(*in)) {
        return ERR_OK;
    }
    for (size_t left = jute_count(in, PART_LEAST); left > 0; left--) {
        int32_t type = jute_int(in);
        struct jute_bytes part = jute_bytes(in);
        struct jute_in bytes = jute_in(part.data, part.len);
        if (in->bad || type == MULTI) {
            return ERR_MALFORMED;
        }
        TRY(apply(header, type, &bytes, image));
    }
    return ERR_OK;
}

static enum err apply(const struct header *header, int32_t type, struct jute_in *in,
                      struct image *image)
{
    switch (type) {
    case CREATE:
    case CREATE2:
    case CREATE_CONTAINER:
    case CREATE_TTL:
        TRY(create(header, type, in, image));
        break;
    case DELETE:
    case DELETE_CONTAINER:
        remove_node(header, in, image);
        break;
    case SET_DATA:
    case RECONFIG:
        set_data(header, in, image);
        break;
    case SET_ACL:
        TRY(set_acl(in, image));
        break;
    case MULTI:
        TRY(multi(header, in, image));
        break;
    case CREATE_SESSION:
        TRY(image_add_session(image, (uint64_t)header->session, jute_int(in)));
        break;
    case CLOSE_SESSION:
        close_session(header, *in, image);
        break;
    default: /* Errors and checks change nothing. */
        break;
    }
    return in->bad ? ERR_MALFORMED : ERR_OK;
}

static enum err take_entry(const struct jute_bytes *entry, struct image *image)
{
    struct jute_in in = jute_in(entry->data, entry->len);
    struct header header = {.session = jute_long(&in)};

    (void)jute_int(&in);
    header.zxid = jute_long(&in);
    header.time_ms = jute_long(&in);
    header.type = jute_int(&in);
    if (in.bad || header.zxid < 0) {
        return ERR_MALFORMED;
    }
    image->logged_zxid = (uint64_t)header.zxid;
    if ((uint64_t)header.zxid <= image->zxid) {
        return ERR_OK;
    }
    image->zxid = (uint64_t)header.zxid;
    image->time_ms = MAX(image->time_ms, header.time_ms);
    return apply(&header, header.type, &in, image);
}

static bool is_zeros(const struct jute_in *in)
{
    return in->left == 0 || (in->at[0] == 0 && memcmp(in->at, in->at + 1, in->left - 1) == 0);
}

enum err files_take_log(const uint8_t *bytes, size_t len, struct image *image)
{
    struct jute_in in = jute_in(bytes, len);

    if (!files_take_header(&in, "ZKLG")) {
        return ERR_MALFORMED;
    }
    for (;;) {
        const struct jute_in rest = in;
        int64_t sum = jute_long(&in);
        struct jute_bytes entry = jute_bytes(&in);
        bool is_whole = !in.bad && entry.len != 0 && in.left > 0 && *in.at == END_OF_ENTRY;

        if (!is_whole) {
            image->log_is_cut = !is_zeros(&rest);
            /* This is the end of the log, or an entry that is still being written. */
            return ERR_OK;
        }
        in.at++;
        in.left--;
        if (sum != (int64_t)adler32_z(adler32_z(0, NULL, 0), entry.data, entry.len)) {
            return ERR_MALFORMED;
        }
        TRY(take_entry(&entry, image));
    }
}
