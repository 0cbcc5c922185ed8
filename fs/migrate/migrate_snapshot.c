/* SPDX-License-Identifier: Apache-2.0
 *
 * A new ZooKeeper snapshot as the target of an export. Each node is written in full when it is
 * created, parents first.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/acl.h"
#include "fs/ctl/saved.h"
#include "fs/migrate/migrate.h"
#include "fs/zookeeper/files.h"

#define NS_PER_MS 1000000
/* the low bits of a ZooKeeper zxid count entries; the high bits are the epoch */
#define EPOCH_BITS 32u

struct snapshot {
    struct migrate_side side;
    struct migration *migration;
    struct files_writer *writer; /* NULL: a dry run, or already saved */
    uint64_t zxid;               /* the zxid that all nodes get */
    bool has_root;
};

static struct snapshot *snapshot_of(struct migrate_side *side)
{
    return (struct snapshot *)side;
}

/* Gets a zxid above all that clients have seen, so that every node looks new to them. */
static enum err next_zxid(struct ctl *ctl, uint64_t *out)
{
    Wire__Answer *answer = NULL;
    enum err err = ctl_ask(ctl, REQUEST_STATUS(), &answer);

    if (err == ERR_OK && answer->status == NULL) {
        err = ERR_MALFORMED;
    }
    if (err == ERR_OK) {
        *out = ((answer->status->zookeeper_zxid >> EPOCH_BITS) + 1) << EPOCH_BITS;
    }
    ctl_free(answer);
    return err;
}

static enum err write_node(struct snapshot *snapshot, const char *path,
                           const struct migrate_node *node)
{
    const struct jute_bytes data = {
        .data = node->data.data, .len = node->data.len, .is_null = node->null_data};
    const struct image_stat stat = {
        .czxid = (int64_t)snapshot->zxid,
        .mzxid = (int64_t)snapshot->zxid,
        .pzxid = (int64_t)snapshot->zxid,
        .ctime_ms = node->stamp.birth_ns / NS_PER_MS,
        .mtime_ms = node->stamp.mtime_ns / NS_PER_MS,
        .version = (int32_t)node->stamp.version,
        .cversion = (int32_t)(node->creates < INT32_MAX ? node->creates : INT32_MAX),
        .aversion = (int32_t)node->stamp.aversion,
        .owner = node->container     ? IMAGE_CONTAINER
                 : node->ttl_ms != 0 ? image_owner_of_ttl(node->ttl_ms)
                                     : 0,
    };

    return files_write_node(snapshot->writer, path, &data, &node->acl, &stat);
}

/* Writes the root and the system nodes of a fresh server. */
static enum err write_first(struct snapshot *snapshot, const struct migrate_node *root)
{
    struct migrate_node open = {.creates = 1};
    enum err err = acl_append(&open.acl, &acl_open);

    snapshot->has_root = true;
    if (err == ERR_OK) {
        err = write_node(snapshot, "", root != NULL ? root : &open);
    }
    if (err == ERR_OK) {
        err = write_node(snapshot, "/zookeeper", &open);
    }
    open.creates = 0;
    if (err == ERR_OK) {
        err = write_node(snapshot, "/zookeeper/quota", &open);
    }
    migrate_node_done(&open);
    return err;
}

static void look(struct migrate_side *side, struct migrate_task *task, const char *path,
                 struct migrate_node *out)
{
    (void)side;
    (void)path;
    (void)out;
    migrate_done(task, ERR_NO_NODE); /* The snapshot starts empty. */
}

/* True if ZooKeeper allows the name. A server would load an invalid name but alter its non-text bytes, so two names
 * could collide. */
static bool is_allowed(const char *path)
{
    const char *name = strrchr(path, '/') + 1;

    return tree_zookeeper_name_is_valid((const uint8_t *)name, strlen(name));
}

static void make(struct migrate_side *side, struct migrate_task *task, const char *path,
                 const struct migrate_node *node)
{
    struct snapshot *snapshot = snapshot_of(side);
    bool is_root = path[1] == '\0';
    enum err err = snapshot->has_root ? ERR_OK : write_first(snapshot, is_root ? node : NULL);

    if (err == ERR_OK && !is_root) {
        err = is_allowed(path) ? write_node(snapshot, path, node) : ERR_INVALID;
    }
    migrate_done(task, err);
}

/* `make` has already written versions and times. */
static void stamp(struct migrate_side *side, struct migrate_task *task, const char *path,
                  const struct migrate_node *node)
{
    (void)side;
    (void)path;
    (void)node;
    migrate_done(task, ERR_OK);
}

static void raise_numbers(struct migrate_side *side, struct migrate_task *task, const char *path,
                          uint64_t have, uint64_t wanted)
{
    (void)side;
    (void)path;
    (void)have;
    (void)wanted;
    migrate_done(task, ERR_OK);
}

/* ZooKeeper loads nodes of any size that its jute.maxbuffer allows. */
static bool fits(const char *path, const struct migrate_node *node)
{
    (void)path;
    (void)node;
    return true;
}

/* ---- the side ---- */

struct migrate_side *migrate_snapshot_new(struct migration *migration, const char *folder)
{
    struct snapshot *snapshot = calloc(1, sizeof(*snapshot));
    struct buffer error = {0};
    enum err err = snapshot != NULL ? ERR_OK : ERR_MEMORY;

    if (err == ERR_OK) {
        snapshot->migration = migration;
        snapshot->side = (struct migrate_side){
            .name = "the files",
            .is_new = true,
            .fits = fits,
            .look = look,
            .make = make,
            .stamp = stamp,
            .raise = raise_numbers,
        };
        err = migration->dry ? ERR_OK : next_zxid(migration->ctl, &snapshot->zxid);
    }
    if (err == ERR_OK && !migration->dry) {
        err = files_write_begin(folder, &snapshot->writer, &error);
    }
    if (err != ERR_OK) {
        migrate_fail(migration, NULL, NULL, err, error.len != 0 ? (const char *)error.data : NULL);
        free(snapshot);
        snapshot = NULL;
    }
    buffer_done(&error);
    return snapshot != NULL ? &snapshot->side : NULL;
}

bool migrate_snapshot_save(struct migrate_side *side)
{
    struct snapshot *snapshot = snapshot_of(side);
    struct buffer error = {0};
    uint64_t zxid = 0;
    enum err err = ERR_OK;

    if (snapshot->writer == NULL) {
        return true;
    }
    /* Clients may have seen higher zxids meanwhile. */
    err = next_zxid(snapshot->migration->ctl, &zxid);
    if (err == ERR_OK) {
        err = files_write_end(snapshot->writer, zxid, &error);
        snapshot->writer = NULL;
    }
    if (err != ERR_OK) {
        migrate_fail(snapshot->migration, NULL, NULL, err,
                     error.len != 0 ? (const char *)error.data : NULL);
    }
    buffer_done(&error);
    return err == ERR_OK;
}

void migrate_snapshot_free(struct migrate_side *side)
{
    if (side != NULL) {
        files_write_drop(snapshot_of(side)->writer);
        free(side);
    }
}
