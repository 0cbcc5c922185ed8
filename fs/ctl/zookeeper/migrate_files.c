/* SPDX-License-Identifier: Apache-2.0
 *
 * The files of a ZooKeeper server as the source of an import, and a new snapshot as the target of an export. Every
 * operation completes at once.
 *
 * Files may lack changes, and need --stale, if they have no log, if the log ends in an incomplete entry before a change of
 * the leader, or if an epoch file is unusable. An import lists the nodes that got an ACL while the snapshot was being
 * written; only the superuser can use these.
 *
 * An export keeps containers and times to live, and makes a node of each hard link. A sequence number above 2147483647
 * becomes that number, where ZooKeeper's own counter stops, and the summary names the node.
 */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/node/acl.h"
#include "fs/ctl/copy/restore/snapshot_rows.h"
#include "fs/ctl/zookeeper/files/files.h"
#include "fs/ctl/zookeeper/migrate.h"

#define PAGE_BYTES (64u * KIB) /* size of one page of names */
#define NS_PER_MS  1000000
#define EPOCH_BITS \
    32u /* the low bits of a ZooKeeper zxid count entries; the high bits are the epoch */

struct files {
    struct migrate_side side;
    struct migration *migration;
    struct image image; /* the source's tree, or only the sessions of the target */

    /* The target. */
    struct files_writer *writer; /* NULL in a dry run, and after the snapshot was saved */
    uint64_t zxid;               /* the zxid of each node whose own is not copied */
    bool has_root;
};

/* If `err` is an error, reports it with the message, which may be empty. Always frees the message. Returns true if
 * `err` is ERR_OK. */
static bool report(struct migration *migration, enum err err, struct buffer *message)
{
    if (err != ERR_OK) {
        migrate_fail(migration, NULL, NULL, err,
                     message->len != 0 ? (const char *)message->data : NULL);
    }
    buffer_done(message);
    return err == ERR_OK;
}

static void files_free(struct migrate_side *side)
{
    struct files *files = (struct files *)side;

    image_done(&files->image);
    files_write_drop(files->writer);
    free(files);
}

static struct files *files_new(struct migration *migration, struct migrate_side side)
{
    struct files *files = xcalloc(1, sizeof *files);

    *files = (struct files){.side = side, .migration = migration};
    files->side.name = "the files";
    files->side.free = files_free;
    migration->image = &files->image;
    return files;
}

/* ---- the source ---- */

/* Lists one page of names, starting at `child`. */
static enum err list_names(struct image *image, const struct image_node *child,
                           struct migrate_node *out)
{
    buffer_clear(&out->names);
    for (; child != NULL && out->names.len < PAGE_BYTES; child = LIST_NEXT(child, sibling)) {
        size_t skipped = child->parent->path_len + 1;
        size_t len = child->path_len - skipped;

        if (len > UINT16_MAX) {
            return ERR_NAME_TOO_LONG;
        }
        migrate_add_name(out, child->path + skipped, len);
        scratch_use(&image->scratch);
    }
    out->more_names = (uintptr_t)child;
    return ERR_OK;
}

static enum err look(struct image *image, const struct image_node *node, struct migrate_node *out)
{
    const struct image_stat *stat = &node->stat;

    out->data_bytes = node->data.len;
    out->creates = (uint64_t)(stat->cversion > 0 ? stat->cversion : 0);
    out->owner = image_owner(image, node);
    out->ttl_ms = out->owner == 0 ? image_ttl_ms(stat->owner) : 0;
    out->container = stat->owner == IMAGE_CONTAINER;
    out->stamp = migrate_stamp(stat->version, stat->aversion, stat->ctime_ms, stat->mtime_ms);
    out->stamp.czxid = (uint64_t)stat->czxid;
    out->stamp.mzxid = (uint64_t)stat->mzxid;
    out->stamp.pzxid = (uint64_t)stat->pzxid;
    return list_names(image, LIST_FIRST(&node->children), out);
}

static enum err read_node(const struct image_node *node, struct migrate_node *out)
{
    /* No target takes such a node, so its data need not fit in memory. */
    if (node->data.len > FILE_BYTES_LIMIT) {
        return ERR_FILE_TOO_BIG;
    }
    buffer_append(&out->data, node->data.data, node->data.len);
    out->null_data = node->data.is_null;
    out->acl_is_lost = node->acl.is_null;
    if (!out->acl_is_lost) {
        buffer_append(&out->acl, node->acl.data, node->acl.len);
        return ERR_OK;
    }
    /* The ACL is lost, so grant no permissions. As in ZooKeeper, only the user "super" can then access the node. */
    struct acl_line closed = acl_open;
    closed.perms = 0;
    return acl_append(&out->acl, &closed);
}

static void source_start(struct migrate_task *task)
{
    struct image *image = &((struct files *)task->side)->image;
    const struct image_node *node = image_find(image, task->path, strlen(task->path));
    struct migrate_node *out = task->subject;

    if (node == NULL) {
        migrate_done(task, ERR_NO_NODE);
    } else if (task->op == OP_LOOK) {
        migrate_done(task, look(image, node, out));
    } else if (task->op == OP_LIST) {
        migrate_done(task, list_names(image, (const struct image_node *)out->more_names, out));
    } else {
        CHECK(task->op == OP_READ);
        migrate_done(task, read_node(node, out));
    }
}

/* `message` has the warning of files_read, or is empty. Even a snapshot from the start of an epoch needs a log, because
 * the server may have logged elsewhere. */
static enum err refuse_stale(const struct image *image, const char *log_dir, struct buffer *message)
{
    if (message->len == 0 && image->logged_zxid != 0) {
        return ERR_OK;
    }
    if (message->len == 0) {
        buffer_printf(message, "%s: " FILES_NO_LOG, log_dir);
    }
    buffer_printf(message, ". To import the files as they are, as for a backup, add --stale");
    return ERR_INVALID;
}

struct migrate_side *migrate_files_new(struct migration *migration, const char *dir,
                                       const char *log_dir)
{
    struct files *files = files_new(migration, (struct migrate_side){.start = source_start});
    struct buffer message = {0};

    enum err err = files_read(dir, log_dir, &files->image, &message);
    if (err == ERR_MEMORY && scratch_has_address_limit()) {
        buffer_clear(&message);
        buffer_printf(&message,
                      "the files need more address space than half of ulimit -v: raise that limit");
    }
    if (err == ERR_OK && !migration->may_be_stale) {
        err = refuse_stale(&files->image, log_dir != NULL ? log_dir : dir, &message);
    } else if (err == ERR_OK && message.len != 0) {
        message_print(LOG_LEVEL_WARN, NULL, "%s", ESCAPED(message));
    }
    if (!report(migration, err, &message)) {
        files_free(&files->side);
        return NULL;
    }
    migration->has_zxid = true;
    migration->zxid = MAX(migration->zxid, MAX(files->image.zxid, files->image.epoch_zxid));
    migration->zxid = MAX(migration->zxid, files->image.node_zxid);
    return &files->side;
}

enum ctl_exit migrate_print_position(struct ctl *ctl, const char *dir, const char *log_dir)
{
    struct files_position position = {0};
    struct buffer message = {0};
    enum err err = files_read_position(dir, log_dir, &position, &message);

    if (err == ERR_OK && message.len != 0) {
        message_print(LOG_LEVEL_WARN, NULL, "%s", ESCAPED(message));
    }
    if (!report(&(struct migration){.ctl = ctl}, err, &message)) {
        return CTL_FAILED;
    }
    if (ctl->json) {
        ctl_json_print(OBJECT(FIELD("epoch", position.epoch), FIELD("zxid", position.zxid)));
    } else {
        /* With fixed widths, sort(1) finds the server that has logged the most. */
        (void)printf("epoch %010" PRIu32 " zxid 0x%016" PRIx64 "\n", position.epoch, position.zxid);
    }
    return CTL_OK;
}

/* ---- the target ---- */

/* Gets a zxid that is higher than any zxid that clients have seen, so that every node looks new to them. */
static enum err next_zxid(struct ctl *ctl, uint64_t *out)
{
    AUTO_ANSWER Wire__Answer *answer = NULL;

    TRY(ctl_ask(ctl, REQUEST_STATUS(), &answer));
    if (answer->status == NULL) {
        return ERR_MALFORMED;
    }
    *out = ((answer->status->zookeeper_zxid >> EPOCH_BITS) + 1) << EPOCH_BITS;
    return ERR_OK;
}

static enum err write_node(struct files *files, const char *path, struct migrate_node *node)
{
    const struct jute_bytes data = {
        .data = node->data.data, .len = node->data.len, .is_null = node->null_data};
    int64_t owner = node->ttl_ms != 0 ? image_owner_of_ttl(node->ttl_ms) : (int64_t)node->owner;
    bool is_exact = files->migration->sessions.are_copied;
    const struct image_stat stat = {
        .czxid = (int64_t)(is_exact ? node->stamp.czxid : files->zxid),
        .mzxid = (int64_t)(is_exact ? node->stamp.mzxid : files->zxid),
        .pzxid = (int64_t)(is_exact ? node->stamp.pzxid : files->zxid),
        .ctime_ms = node->stamp.birth_ns / NS_PER_MS,
        .mtime_ms = node->stamp.mtime_ns / NS_PER_MS,
        .version = (int32_t)node->stamp.version,
        .cversion = (int32_t)node->creates,
        .aversion = (int32_t)node->stamp.aversion,
        .owner = node->container ? IMAGE_CONTAINER : owner,
    };

    enum err err = files_write_node(files->writer, path, &data, &node->acl, &stat);
    node->position = files_write_position(files->writer);
    return err;
}

/* Writes the root and the system nodes of a fresh server. If `root` is NULL, the root is written empty, with the open
 * ACL. */
static enum err write_first(struct files *files, struct migrate_node *root)
{
    AUTO(buffer_done) struct buffer acl = {0};

    TRY(acl_append(&acl, &acl_open));
    struct migrate_node open = {.creates = 1, .acl = acl};
    files->has_root = true;
    TRY(write_node(files, "", root != NULL ? root : &open));
    TRY(write_node(files, "/zookeeper", &open));
    open.creates = 0;
    return write_node(files, "/zookeeper/quota", &open);
}

static enum err make(struct files *files, const char *path, struct migrate_node *node)
{
    const char *name = strrchr(path, '/') + 1;
    bool is_root = path[1] == '\0';
    enum err err = files->has_root ? ERR_OK : write_first(files, is_root ? node : NULL);

    if (err != ERR_OK || is_root) {
        return err;
    }
    /* Refuse an invalid name. A ZooKeeper server would load such a name, but would alter the bytes that are not valid
     * text. Two different names could then become equal. */
    return tree_zookeeper_name_is_valid((const uint8_t *)name, strlen(name))
               ? write_node(files, path, node)
               : ERR_INVALID;
}

/* Handles an operation on the new snapshot. The snapshot starts empty, so OP_LOOK finds nothing. OP_MAKE writes each
 * node in full, so OP_STAMP and OP_RAISE have nothing left to do. */
static void target_start(struct migrate_task *task)
{
    struct files *files = (struct files *)task->side;

    if (task->op == OP_MAKE) {
        migrate_done(task, make(files, task->path, task->subject));
    } else if (task->op == OP_SEAL && task->node.lacks_children) {
        /* A client that watches the children must hear that some are gone. */
        migrate_done(task, files_write_pzxid(files->writer, task->node.position, files->zxid));
    } else {
        CHECK(task->op == OP_LOOK || task->op >= OP_STAMP);
        migrate_done(task, task->op == OP_LOOK ? ERR_NO_NODE : ERR_OK);
    }
}

static bool save(struct migrate_side *side)
{
    struct files *files = (struct files *)side;
    struct buffer error = {0};
    uint64_t zxid = 0;

    if (files->writer == NULL) {
        return true;
    }
    /* Get a new zxid, because clients might have seen higher zxids during the export. */
    enum err err = next_zxid(files->migration->ctl, &zxid);
    if (err == ERR_OK) {
        err = files_write_end(files->writer, zxid, &files->image, &error);
        files->writer = NULL;
    }
    return report(files->migration, err, &error);
}

struct migrate_side *migrate_snapshot_new(struct migration *migration, const char *dir)
{
    /* The side needs no `fits`: ZooKeeper loads nodes of any size that its jute.maxbuffer allows. */
    struct files *files = files_new(
        migration, (struct migrate_side){
                       .is_new = true, .has_stamps = true, .start = target_start, .save = save});
    struct buffer error = {0};

    enum err err = migration->dry ? ERR_OK : next_zxid(migration->ctl, &files->zxid);
    if (err == ERR_OK && !migration->dry) {
        err = files_write_begin(dir, &files->writer, &error);
    }
    if (!report(migration, err, &error)) {
        files_free(&files->side);
        return NULL;
    }
    if (!migration->dry) {
        migrate_signal_remove(dir);
    }
    return &files->side;
}
