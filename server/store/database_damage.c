/* SPDX-License-Identifier: Apache-2.0
 *
 * Remembers that the store is damaged. The file `damaged` in the store's directory keeps that across restarts, and a snapshot
 * replaces it together with the store.
 */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/disk.h"
#include "common/base/logging.h"
#include "server/store/database_internal.h"

struct mark {
    char path[PATH_MAX];
};

static struct mark mark_of(const struct database *database)
{
    struct mark mark;

    (void)snprintf(mark.path, sizeof mark.path, "%s/damaged", database->dir);
    return mark;
}

/* A wrong byte can also look like an unknown format or a wrong file name. */
bool database_error_is_damage(const char *text)
{
    return strncmp(text, "IO error", strlen("IO error")) != 0 ||
           strstr(text, strerror(EIO)) != NULL || strstr(text, strerror(ENOENT)) != NULL;
}

void database_load_damage(struct database *database)
{
    atomic_store(&database->is_damaged,
                 !database->is_read_only && access(mark_of(database).path, F_OK) == 0);
}

bool database_is_damaged(const struct database *database)
{
    return atomic_load(&database->is_damaged);
}

void database_note_damage(struct database *database, const char *text)
{
    if (atomic_exchange(&database->is_damaged, true)) {
        return;
    }
    log_error("store", "damaged", "folder=\"%s\" error=\"%s\"", database->dir, text);
    if (database->is_read_only) {
        return;
    }
    int fd = open(mark_of(database).path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0 || close(fd) != 0 || disk_sync(database->dir) != 0) {
        log_warn("store", "damage_not_noted", "error=\"%s\"", strerror(errno));
    }
}

void database_forget_damage(struct database *database)
{
    const char *key = "disable_auto_compactions";
    const char *value = "false";
    char *error = NULL;

    rocksdb_set_options(database->db, 1, &key, &value, &error);
    rocksdb_free(error); /* RocksDB fails only to save its file OPTIONS, which nothing reads. */
    (void)unlink(mark_of(database).path);
    atomic_store(&database->is_damaged, false);
}
