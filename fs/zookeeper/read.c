/* SPDX-License-Identifier: Apache-2.0
 *
 * Selects and reads the snapshot and the logs that hold the newest state of a ZooKeeper server.
 */
#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "fs/zookeeper/files.h"
#include "fs/zookeeper/unpack.h"

#define FILES_MAX   100000u
#define EPOCH_SHIFT 32u /* the upper half of a zxid is its epoch */

struct found {
    uint64_t zxid;
    char name[48];
};

/* The files of one kind in a folder, by ascending zxid. */
struct list {
    struct found *files;
    size_t count;
};

static int compare(const void *a, const void *b)
{
    const struct found *first = a;
    const struct found *second = b;

    return first->zxid < second->zxid ? -1 : first->zxid > second->zxid;
}

/* Parses a name KIND.ZXID, which may have the suffix of a compressed file. */
static bool take_name(const char *name, const char *kind, struct found *out)
{
    size_t len = strlen(kind);
    char *end = NULL;

    if (strncmp(name, kind, len) != 0 || name[len] != '.' || name[len + 1] == '\0' ||
        strlen(name) >= sizeof(out->name)) {
        return false;
    }
    (void)snprintf(out->name, sizeof(out->name), "%s", name);
    out->zxid = strtoull(name + len + 1, &end, 16);
    return *end == '\0' || strcmp(end, ".gz") == 0 || strcmp(end, ".snappy") == 0;
}

static enum err list_files(const char *folder, const char *kind, struct list *out)
{
    DIR *open = opendir(folder);
    const struct dirent *entry = NULL;
    enum err err = ERR_OK;

    *out = (struct list){.count = 0};
    if (open == NULL) {
        return ERR_IO;
    }
    for (entry = readdir(open); entry != NULL && err == ERR_OK; entry = readdir(open)) {
        struct found found;
        if (take_name(entry->d_name, kind, &found) && out->count < FILES_MAX) {
            struct found *files = reallocarray(out->files, out->count + 1, sizeof(*files));
            err = files != NULL ? ERR_OK : ERR_MEMORY;
            out->files = files != NULL ? files : out->files;
            if (files != NULL) {
                files[out->count++] = found;
            }
        }
    }
    (void)closedir(open);
    if (out->count != 0) {
        qsort(out->files, out->count, sizeof(*out->files), compare);
    }
    return err;
}

/* `path` gets the file's path, for error messages. */
static enum err read_file(const char *folder, const struct found *file, struct scratch *scratch,
                          struct jute_bytes *out, struct buffer *path)
{
    enum err err = ERR_OK;

    buffer_clear(path);
    err = buffer_printf(path, "%s/%s", folder, file->name);
    return err == ERR_OK ? unpack_file((const char *)path->data, scratch, out) : err;
}

/* ---- the snapshot ---- */

/* Reads a single snapshot file of any name, such as a download from the admin server. */
static enum err read_one(const char *path, struct image *out, struct buffer *message)
{
    struct jute_bytes bytes = {0};
    enum err err = unpack_file(path, &out->scratch, &bytes);

    if (err == ERR_OK) {
        err = files_take_snapshot(bytes.data, bytes.len, out);
    }
    if (err != ERR_OK) {
        (void)buffer_printf(message, "%s: %s", path,
                            err == ERR_MALFORMED ? "not a complete snapshot" : err_text(err));
    }
    return err;
}

/* Reads the newest complete snapshot: a server may have crashed while writing one. `path` gets its path. */
static enum err read_snapshot(const char *folder, struct image *out, struct buffer *path,
                              struct buffer *message)
{
    struct list list;
    struct jute_bytes bytes = {0};
    enum err err = list_files(folder, "snapshot", &list);

    if (err == ERR_IO) {
        (void)buffer_printf(message, "%s: %s", folder, strerror(errno));
    } else if (err == ERR_OK && list.count == 0) {
        err = ERR_NO_NODE;
        (void)buffer_printf(message, "%s: no ZooKeeper snapshot found", folder);
    }
    for (size_t i = list.count; i > 0 && err == ERR_OK; i--) {
        err = read_file(folder, &list.files[i - 1], &out->scratch, &bytes, path);
        if (err == ERR_OK) {
            err = files_take_snapshot(bytes.data, bytes.len, out);
        }
        if (err == ERR_OK) {
            out->zxid = list.files[i - 1].zxid;
            break;
        }
        image_done(out);
        if (err == ERR_MALFORMED && i > 1) {
            err = ERR_OK; /* try the previous snapshot */
        } else {
            (void)buffer_printf(message, "%s: %s", (const char *)path->data,
                                err == ERR_MALFORMED ? "not a complete snapshot" : err_text(err));
        }
    }
    free(list.files);
    return err;
}

/* ---- its logs ---- */

static bool is_later_epoch(uint64_t zxid, uint64_t than)
{
    return zxid >> EPOCH_SHIFT > than >> EPOCH_SHIFT;
}

/* Refuses a log if transactions are missing between the image and the log. Replaying it would give a tree that never
 * existed. A log is named after its first transaction, and each epoch counts from 1. */
static enum err refuse_gap(const char *folder, const struct found *log, const struct image *image,
                           struct buffer *message)
{
    uint64_t epoch_start = log->zxid >> EPOCH_SHIFT << EPOCH_SHIFT;
    uint64_t next = (is_later_epoch(log->zxid, image->zxid) ? epoch_start : image->zxid) + 1;

    if (log->zxid <= next) {
        return ERR_OK;
    }
    buffer_clear(message);
    (void)buffer_printf(message,
                        "%s: the transactions from 0x%llx to 0x%llx are missing: copy the complete "
                        "log too, or only the snapshot",
                        folder, (unsigned long long)next, (unsigned long long)log->zxid - 1);
    return ERR_NO_NODE;
}

/* Warns if the last log of an epoch ends in an incomplete entry. This is not an error, because a crash also leaves such
 * an entry, and zxids do not show where an epoch ended. */
static void warn_of_cut(const char *folder, const struct found *log, const struct image *image,
                        struct buffer *message)
{
    if (image->log_is_cut && is_later_epoch(log->zxid, image->zxid) && message->len == 0) {
        (void)buffer_printf(message,
                            "%s: the log before %s has an incomplete entry after zxid 0x%llx. "
                            "Unless the server crashed there, changes are missing",
                            folder, log->name, (unsigned long long)image->zxid);
    }
}

static enum err read_log(const char *folder, const struct found *log, struct image *image,
                         struct buffer *message)
{
    struct jute_bytes bytes = {0};
    struct buffer path = {0};
    enum err err = read_file(folder, log, &image->scratch, &bytes, &path);

    /* A newly created log is empty. */
    if (err == ERR_OK && bytes.len != 0) {
        err = files_take_log(bytes.data, bytes.len, image);
    }
    if (err != ERR_OK) {
        buffer_clear(message);
    }
    if (err == ERR_MALFORMED) {
        (void)buffer_printf(message, "%s: the log is damaged after zxid 0x%llx",
                            (const char *)path.data, (unsigned long long)image->zxid);
    } else if (err != ERR_OK) {
        (void)buffer_printf(message, "%s: %s", (const char *)path.data, err_text(err));
    }
    buffer_done(&path);
    return err;
}

static enum err read_logs(const char *folder, struct image *image, struct buffer *message)
{
    struct list list;
    const uint64_t first = image->zxid;
    enum err err = list_files(folder, "log", &list);

    if (err == ERR_IO) {
        (void)buffer_printf(message, "%s: %s", folder, strerror(errno));
    }
    for (size_t i = 0; i < list.count && err == ERR_OK; i++) {
        if (i + 1 < list.count && list.files[i + 1].zxid <= first) {
            continue; /* the snapshot covers this whole log */
        }
        warn_of_cut(folder, &list.files[i], image, message);
        err = refuse_gap(folder, &list.files[i], image, message);
        if (err == ERR_OK) {
            err = read_log(folder, &list.files[i], image, message);
        }
    }
    free(list.files);
    return err;
}

/* True if the logs reach the snapshot's zxid. A snapshot at the start of an epoch needs no log: new
 * servers and write.c create such snapshots. */
static bool is_followed(const struct image *image, uint64_t snapshot_zxid)
{
    return (uint32_t)snapshot_zxid == 0 || image->logged_zxid >= snapshot_zxid;
}

/* ---- snapshot and logs together ---- */

/* Sets `out` to FOLDER/version-2 if that exists, else to `folder`. *out_is_file: `out` is a regular file. */
static enum err version_folder(const char *folder, char out[PATH_MAX], bool *out_is_file)
{
    struct stat attr;
    int len = snprintf(out, PATH_MAX, "%s/version-2", folder);

    if (len < 0 || len >= PATH_MAX) {
        return ERR_NAME_TOO_LONG;
    }
    if (stat(out, &attr) != 0) {
        (void)snprintf(out, PATH_MAX, "%s", folder);
    }
    *out_is_file = stat(out, &attr) == 0 && S_ISREG(attr.st_mode);
    return ERR_OK;
}

static enum err read_folder(const char *folder, const char *log_folder, struct image *out,
                            struct buffer *message)
{
    char logs[PATH_MAX];
    struct buffer path = {0};
    bool is_file = false;
    uint64_t zxid = 0;
    enum err err = read_snapshot(folder, out, &path, message);

    if (err == ERR_OK) {
        zxid = out->zxid;
        err = log_folder != NULL ? version_folder(log_folder, logs, &is_file) : ERR_OK;
    }
    if (err == ERR_OK) {
        err = read_logs(log_folder != NULL ? logs : folder, out, message);
    }
    if (err == ERR_OK && !is_followed(out, zxid)) {
        buffer_clear(message);
        (void)buffer_printf(message,
                            "%s: no transaction log found, so later changes are missing. If the "
                            "server has a dataLogDir, name it with --logs",
                            (const char *)path.data);
    }
    buffer_done(&path);
    return err;
}

enum err files_read(const char *folder, const char *log_folder, struct image *out,
                    struct buffer *message)
{
    char path[PATH_MAX];
    bool is_file = false;
    enum err err = version_folder(folder, path, &is_file);

    *out = (struct image){0};
    if (err != ERR_OK) {
        return err;
    }
    return is_file ? read_one(path, out, message) : read_folder(path, log_folder, out, message);
}
