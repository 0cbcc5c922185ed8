/* SPDX-License-Identifier: Apache-2.0
 *
 * A checkpoint of RocksDB: a standalone database made of hard links to the table files and a copy of the MANIFEST.
 * Snapshots are read from it.
 *
 * We do not use RocksDB's checkpoint function: it waits for running purges, can miss their signal and then hangs
 * for ever (version 7.8). Our steps are:
 *   1. Flush, because there is no WAL.
 *   2. Disable file deletions.
 *   3. Copy the MANIFEST. It is append-only, so the copy names only complete files.
 *   4. Link all files. When RocksDB opens the checkpoint, it removes those that the copy does not name.
 *
 * The checkpoint is built in DIR.tmp, which is renamed only after its files and the directory itself are synced. So a
 * reported checkpoint survives a power loss.
 */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/disk.h"
#include "common/base/disk_read.h"
#include "common/base/limits.h"
#include "common/base/logging.h"
#include "server/store/database_internal.h"

static int sync_file(void *arg, int dir_fd, const char *name)
{
    int fd = openat(dir_fd, name, O_RDONLY | O_CLOEXEC);

    (void)arg;
    return fd < 0 ? -1 : disk_close(fd, fsync(fd));
}

/* Converts and frees an error of RocksDB. Logs the text, because the caller gets only the code. */
static enum err take_error(char *error, const char *step, const char *dir)
{
    if (error == NULL) {
        return ERR_OK;
    }
    log_warn("store", "checkpoint_failed", "folder=\"%s\" step=%s error=\"%s\"", dir, step, error);
    enum err err = database_error(error);
    rocksdb_free(error);
    return err;
}

/* Copies the current content of a file. Like the functions that follow, returns 0, or -1 with errno. EBADMSG
 * means that the file is unreadable. */
static int copy_file(int from_dir, int to_dir, const char *name)
{
    uint8_t bytes[64 * KIB];
    int from = openat(from_dir, name, O_RDONLY | O_CLOEXEC);
    int to = openat(to_dir, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    int result = from >= 0 && to >= 0 ? 0 : -1;

    for (ssize_t at = 0, len = 1; result == 0 && len > 0; at += len) {
        len = disk_pread(from, bytes, sizeof(bytes), at);
        if (len < 0 && errno == EIO) {
            errno = EBADMSG;
        }
        result = len < 0 ? -1 : disk_write_all(to, bytes, (size_t)len);
    }
    return disk_close(from, result == 0 ? close(to) : disk_close(to, result));
}

/* Copies CURRENT, and the MANIFEST that it names. */
static int copy_manifest(int from, int to)
{
    char name[NAME_MAX + 2] = "";

    if (copy_file(from, to, "CURRENT") != 0) {
        return -1;
    }
    /* Take the name of the MANIFEST from our copy of CURRENT, because RocksDB may have changed the original since. */
    int fd = openat(to, "CURRENT", O_RDONLY | O_CLOEXEC);
    if (fd < 0 || read(fd, name, sizeof(name) - 1) < 0) {
        return disk_close(fd, -1);
    }
    (void)close(fd);
    name[strcspn(name, "\n")] = '\0';
    return copy_file(from, to, name);
}

/* Hard-links a table or blob file into the checkpoint. A missing file is ignored. Its deletion began before deletions
 * were disabled, so the copied MANIFEST does not name the file. */
static int link_table(void *arg, int dir_fd, const char *name)
{
    const int *to_fd = arg;
    bool is_table = database_file_is(name, ".sst") || database_file_is(name, ".blob");

    return !is_table || linkat(dir_fd, name, *to_fd, name, 0) == 0 || errno == ENOENT ? 0 : -1;
}

/* Creates the checkpoint's files. File deletions must be disabled. */
static int fill(struct database *database, const char *dir)
{
    int from = open(database->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    if (from < 0 || mkdir(dir, 0700) != 0) {
        return disk_close(from, -1);
    }
    int to = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int result = to < 0 ? -1 : copy_manifest(from, to);
    if (result != 0 && (errno == ENOENT || errno == EBADMSG)) {
        database_note_damage(database, "CURRENT names no readable MANIFEST");
    }
    if (result == 0) {
        result = disk_for_each(database->dir, link_table, &to);
    }
    return disk_close(from, disk_close(to, result));
}

/* RocksDB 9 dropped the argument `force` of rocksdb_enable_file_deletions(). These two wrappers call the two variants;
 * `force` is 0. RocksDB's C header has no version macro, so the type of the function selects the wrapper. */
__attribute__((unused)) static void allow_deletions(void (*enable)(rocksdb_t *, char **),
                                                    rocksdb_t *db, char **error)
{
    enable(db, error);
}

__attribute__((unused)) static void
allow_deletions_8(void (*enable)(rocksdb_t *, unsigned char, char **), rocksdb_t *db, char **error)
{
    enable(db, 0, error);
}

#define ALLOW_DELETIONS(db, error)                                            \
    _Generic(&rocksdb_enable_file_deletions, void (*)(rocksdb_t *, char **)   \
             : allow_deletions, void (*)(rocksdb_t *, unsigned char, char **) \
             : allow_deletions_8)(&rocksdb_enable_file_deletions, db, error)

static enum err create(struct database *database, const char *dir)
{
    char *error = NULL;
    enum err err = database_flush(database, true /* wait */);

    if (err != ERR_OK) {
        return err;
    }
    rocksdb_disable_file_deletions(database->db, &error);
    err = take_error(error, "keep", dir);
    if (err != ERR_OK) {
        return err;
    }
    err = disk_err(fill(database, dir));
    error = NULL;
    ALLOW_DELETIONS(database->db, &error);
    enum err enabled = take_error(error, "release", dir);
    return err != ERR_OK ? err : enabled;
}

enum err database_checkpoint(struct database *database, const char *dir)
{
    char unfinished[PATH_MAX];
    int len = snprintf(unfinished, sizeof(unfinished), "%s.tmp", dir);

    if (len < 0 || (size_t)len >= sizeof(unfinished)) {
        return ERR_NAME_TOO_LONG;
    }
    if (access(dir, F_OK) == 0) {
        return ERR_EXISTS;
    }
    (void)disk_remove_dir(unfinished); /* left by an interrupted process */
    enum err err = create(database, unfinished);
    if (err == ERR_OK &&
        (disk_for_each(unfinished, sync_file, NULL) != 0 || disk_sync(unfinished) != 0 ||
         rename(unfinished, dir) != 0 || disk_sync_parent(dir) != 0)) {
        err = err_from_errno(errno);
    }
    if (err != ERR_OK) {
        log_warn("store", "checkpoint_failed", "folder=\"%s\" error=\"%s\"", dir, err_text(err));
        (void)disk_remove_dir(unfinished);
        (void)disk_remove_dir(dir);
        err = err == ERR_NO_SPACE ? err : ERR_IO; /* callers expect no other error */
    }
    return err;
}
