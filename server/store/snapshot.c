/* SPDX-License-Identifier: Apache-2.0
 *
 * The file operations of snapshots. server/net/snapshot_*.c transfer the bytes.
 */
#include "server/store/snapshot.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/array.h"
#include "common/base/disk.h"
#include "common/base/limits.h"
#include "common/host/parse.h"

struct path {
    char text[700];
};

static struct path path_of(const char *dir, const char *name)
{
    struct path path;

    /* The buffer is large enough for any directory name that the configuration allows. A longer name is truncated to a
     * path that does not exist. */
    (void)snprintf(path.text, sizeof(path.text), "%.600s/%.90s", dir, name);
    return path;
}

static bool exists(const char *path)
{
    struct stat attr;

    return lstat(path, &attr) == 0;
}

/* ---- lists ---- */

void snapshot_done(struct snapshot *snapshot)
{
    free(snapshot->files);
    *snapshot = (struct snapshot){.id = 0};
}

uint64_t snapshot_bytes(const struct snapshot *snapshot)
{
    uint64_t bytes = 0;

    for (size_t i = 0; i < snapshot->file_count; i++) {
        if (__builtin_add_overflow(bytes, snapshot->files[i].bytes, &bytes)) {
            return UINT64_MAX;
        }
    }
    return bytes;
}

bool snapshot_name_is_good(const char *name, size_t len)
{
    /* Key names allow the same characters, and also '@'. So reuse their check and exclude '@'. */
    return len < SNAPSHOT_NAME_BYTES && parse_is_key_name(name, len) && name[0] != '.' &&
           memchr(name, '@', len) == NULL;
}

NAMED_ARRAY(file_list, struct snapshot_file);

/* Appends a struct snapshot_file to the struct file_list at `arg`. The return value is an enum err. */
static int add_file(void *arg, int dir_fd, const char *name)
{
    struct file_list *files = arg;
    struct stat attr = {0};

    if (fstatat(dir_fd, name, &attr, AT_SYMLINK_NOFOLLOW) != 0) {
        return (int)err_from_errno(errno);
    }
    if (!S_ISREG(attr.st_mode) || !snapshot_name_is_good(name, strlen(name))) {
        return ERR_CORRUPT;
    }
    struct snapshot_file file = {.bytes = (uint64_t)attr.st_size};
    if (files->count == SNAPSHOT_FILES_MAX) {
        return ERR_SNAPSHOT_FULL;
    }
    (void)snprintf(file.name, sizeof(file.name), "%s", name);
    ARRAY_APPEND(files, file);
    return ERR_OK;
}

enum err snapshot_list(const char *dir, struct snapshot *out)
{
    struct file_list files = {0};
    int result = disk_for_each(dir, add_file, &files);
    enum err err = result < 0 ? err_from_errno(errno) : (enum err)result;

    if (err != ERR_OK) {
        ARRAY_DONE(&files);
    }
    out->files = files.items;
    out->file_count = files.count;
    return err;
}

/* ---- dropping the store ---- */

enum err snapshot_drop_store(const char *data)
{
    int result = rename(path_of(data, "store").text, path_of(data, "store.dropped").text);

    return disk_err(result == 0 ? disk_sync(data) : result);
}

bool snapshot_is_awaited(const char *data)
{
    return exists(path_of(data, "store.dropped").text) &&
           !exists(path_of(data, "incoming.complete").text);
}

static int remove_file(void *arg, int dir_fd, const char *name)
{
    (void)arg;
    return unlinkat(dir_fd, name, 0);
}

/* Removes the files of a dropped store. Returns 0, or -1 with errno. */
static int empty_dropped(const char *data)
{
    struct path dropped = path_of(data, "store.dropped");

    if (!exists(dropped.text)) {
        return 0;
    }
    /* The rename may not be durable yet. A power failure must not bring back a store that lacks files. */
    return disk_sync(data) == 0 ? disk_for_each(dropped.text, remove_file, NULL) : -1;
}

/* Durably removes the mark of a dropped store. Returns 0, or -1 with errno. */
static int remove_dropped(const char *data)
{
    if (rmdir(path_of(data, "store.dropped").text) != 0) {
        return errno == ENOENT ? 0 : -1;
    }
    return disk_sync(data);
}

/* ---- receiving ---- */

/* Durably removes incoming.complete. Returns 0, or -1 with errno. */
static int remove_mark(const char *data)
{
    if (unlink(path_of(data, "incoming.complete").text) != 0) {
        return errno == ENOENT ? 0 : -1;
    }
    return disk_sync(data);
}

enum err snapshot_receive_begin(const char *data)
{
    struct path incoming = path_of(data, "incoming");

    if (remove_mark(data) != 0 || disk_remove_dir(incoming.text) != 0) {
        return err_from_errno(errno);
    }
    return disk_err(mkdir(incoming.text, 0700));
}

static enum err check_and_sync(const char *dir, const struct snapshot_file *file)
{
    struct path path = path_of(dir, file->name);
    struct stat attr = {0};

    if (lstat(path.text, &attr) != 0) {
        return err_from_errno(errno);
    }
    return (uint64_t)attr.st_size == file->bytes ? disk_err(disk_sync(path.text)) : ERR_CORRUPT;
}

enum err snapshot_receive_end(const char *data, const struct snapshot *snapshot)
{
    struct path incoming = path_of(data, "incoming");

    for (size_t i = 0; i < snapshot->file_count; i++) {
        enum err err = check_and_sync(incoming.text, &snapshot->files[i]);
        if (err != ERR_OK) {
            return err;
        }
    }
    if (disk_sync(incoming.text) != 0 || disk_sync(data) != 0) {
        return err_from_errno(errno);
    }
    int fd = open(path_of(data, "incoming.complete").text, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0) {
        return err_from_errno(errno);
    }
    (void)close(fd);
    return disk_err(disk_sync(data));
}

/* ---- installing ---- */

/* Does step 2 of an installation: renames store to store.old, and incoming to store. Returns 0, or -1 with errno. */
static int swap(const char *data)
{
    struct path store = path_of(data, "store");
    struct path old = path_of(data, "store.old");
    struct path incoming = path_of(data, "incoming");

    if (!exists(incoming.text)) {
        return 0; /* the swap was done before a crash */
    }
    if (exists(store.text) &&
        (disk_remove_dir(old.text) != 0 || rename(store.text, old.text) != 0)) {
        return -1;
    }
    return rename(incoming.text, store.text) == 0 ? disk_sync(data) : -1;
}

enum err snapshot_install(const char *data, bool *out_installing, struct buffer *error)
{
    enum err err = disk_err(disk_remove_dir(path_of(data, "checkpoint").text));

    if (err == ERR_OK) {
        err = disk_err(disk_remove_dir(path_of(data, "store.empty").text));
    }
    if (err == ERR_OK) {
        err = disk_err(empty_dropped(data));
    }
    *out_installing = err == ERR_OK && exists(path_of(data, "incoming.complete").text);
    if (*out_installing) {
        err = disk_err(swap(data));
    } else if (err == ERR_OK) {
        err = disk_err(disk_remove_dir(path_of(data, "incoming").text));
    }
    if (err != ERR_OK) {
        buffer_printf(error, "cannot install the snapshot in %s: %s", data, err_text(err));
    }
    return err;
}

enum err snapshot_install_end(const char *data)
{
    if (disk_remove_dir(path_of(data, "store.old").text) != 0 || remove_dropped(data) != 0) {
        return err_from_errno(errno);
    }
    /* Remove incoming.complete last. As long as it exists, the next start repeats this step. */
    return disk_err(remove_mark(data));
}
