/* SPDX-License-Identifier: Apache-2.0
 *
 * The files of a ZooKeeper server as the source of an import. Every operation completes at once.
 */
#include <stdlib.h>
#include <string.h>

#include "common/acl.h"
#include "fs/migrate/migrate.h"
#include "fs/zookeeper/files.h"

#define PAGE_BYTES (64u * KIB) /* size of one page of names */

struct files {
    struct migrate_side side;
    struct migration *migration;
    struct image image;
};

static struct files *files_of(struct migrate_side *side)
{
    return (struct files *)side;
}

static struct image_node *find(struct migrate_side *side, const char *path)
{
    return image_find(&files_of(side)->image, path, strlen(path));
}

/* Lists one page of names, starting at `child`. */
static enum err list_names(struct files *files, const struct image_node *child,
                           struct migrate_node *out)
{
    enum err err = ERR_OK;

    buffer_clear(&out->names);
    for (; child != NULL && err == ERR_OK && out->names.len < PAGE_BYTES;
         child = LIST_NEXT(child, sibling)) {
        size_t skipped = child->parent->path_len + 1;
        size_t len = child->path_len - skipped;

        err =
            len <= UINT16_MAX ? buffer_append_be16(&out->names, (uint16_t)len) : ERR_NAME_TOO_LONG;
        if (err == ERR_OK) {
            err = buffer_append(&out->names, child->path + skipped, len);
        }
        scratch_use(&files->image.scratch);
    }
    out->more_names = (uintptr_t)child;
    return err;
}

static void look(struct migrate_side *side, struct migrate_task *task, const char *path,
                 struct migrate_node *out)
{
    const struct image_node *node = find(side, path);

    if (node == NULL) {
        migrate_done(task, ERR_NO_NODE);
        return;
    }
    const struct image_stat *stat = &node->stat;
    out->data_bytes = node->data.len;
    out->creates = (uint64_t)(stat->cversion > 0 ? stat->cversion : 0);
    out->ttl_ms = image_ttl_ms(stat->owner);
    out->container = stat->owner == IMAGE_CONTAINER;
    out->ephemeral = stat->owner != 0 && !out->container && out->ttl_ms == 0;
    out->stamp = (struct migrate_stamp){.version = migrate_version(stat->version),
                                        .aversion = migrate_version(stat->aversion),
                                        .birth_ns = migrate_ns_of_ms(stat->ctime_ms),
                                        .mtime_ns = migrate_ns_of_ms(stat->mtime_ms)};
    migrate_done(task, list_names(files_of(side), LIST_FIRST(&node->children), out));
}

static void look_further(struct migrate_side *side, struct migrate_task *task, const char *path,
                         struct migrate_node *out)
{
    (void)path;
    migrate_done(task, list_names(files_of(side), (const struct image_node *)out->more_names, out));
}

/* The ACL that a node gets if the files lack its ACL. As in ZooKeeper, only super has access. */
static const struct acl_line closed = {.scheme = (const uint8_t *)"world",
                                       .scheme_len = 5,
                                       .id = (const uint8_t *)"anyone",
                                       .id_len = 6};

static void read_node(struct migrate_side *side, struct migrate_task *task, const char *path,
                      struct migrate_node *out)
{
    const struct image_node *node = find(side, path);
    enum err err = node != NULL ? ERR_OK : ERR_NO_NODE;

    buffer_clear(&out->data);
    buffer_clear(&out->acl);
    out->null_data = err == ERR_OK && node->data.is_null;
    if (err == ERR_OK) {
        err = buffer_append(&out->data, node->data.data, node->data.len);
    }
    if (err == ERR_OK && node->acl.is_null) {
        out->acl_is_lost = true;
        err = acl_append(&out->acl, &closed);
    } else if (err == ERR_OK) {
        err = buffer_append(&out->acl, node->acl.data, node->acl.len);
    }
    migrate_done(task, err);
}

/* ---- the side ---- */

struct migrate_side *migrate_files_new(struct migration *migration, const char *folder,
                                       const char *log_folder, uint64_t *out_zxid)
{
    struct files *files = calloc(1, sizeof(*files));
    struct buffer message = {0};
    enum err err = files != NULL ? ERR_OK : ERR_MEMORY;

    if (err == ERR_OK) {
        files->migration = migration;
        files->side = (struct migrate_side){
            .name = "the files",
            .look = look,
            .look_further = look_further,
            .read = read_node,
        };
        err = files_read(folder, log_folder, &files->image, &message);
        *out_zxid = files->image.zxid;
    }
    if (err != ERR_OK) {
        migrate_fail(migration, NULL, NULL, err,
                     message.len != 0 ? (const char *)message.data : NULL);
        migrate_files_free(files != NULL ? &files->side : NULL);
        files = NULL;
    } else if (message.len != 0) {
        (void)fprintf(stderr, "quorumctl: %s: %s\n", migration->ctl->command->name,
                      (const char *)message.data);
    }
    buffer_done(&message);
    return files != NULL ? &files->side : NULL;
}

void migrate_files_free(struct migrate_side *side)
{
    if (side != NULL) {
        image_done(&files_of(side)->image);
        free(side);
    }
}
