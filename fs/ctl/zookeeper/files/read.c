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
#include <sys/param.h>
#include <sys/stat.h>

#include "fs/ctl/zookeeper/files/files.h"

#include "common/base/array.h"
#include "common/base/limits.h"
#include "common/host/parse.h"

#define FILES_MAX 100000u
#define FILE_PATH_BYTES \
    (PATH_MAX + 64)     /* room for a directory plus a file name from struct found */
#define EPOCH_SHIFT 32u /* the upper 32 bits of a zxid are its epoch */

struct found {
    uint64_t zxid;
    char name[48];
};

/* The files of one kind in a directory, by ascending zxid. */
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

/* Parses a file name of the form KIND.ZXID. The suffix of a compressed file is allowed. */
static bool take_name(const char *name, const char *kind, struct found *out)
{
    size_t len = strlen(kind);
    char *end = NULL;

    if (strncmp(name, kind, len) != 0 || name[len] != '.' || name[len + 1] == '\0' ||
        strlen(name) >= sizeof(out->name)) {
        return false;
    }
    memcpy(out->name, name, strlen(name) + 1);
    out->zxid = strtoull(name + len + 1, &end, 16);
    return *end == '\0' || strcmp(end, ".gz") == 0 || strcmp(end, ".snappy") == 0;
}

/* Lists the files of one kind in `dir`. The caller frees out->files, even after an error. Fails with ERR_MEMORY, or
 * with ERR_IO and an explanation in `message`. */
static enum err list_files(const char *dir, const char *kind, struct list *out,
                           struct buffer *message)
{
    DIR *open = opendir(dir);
    ARRAY(struct found) files = {0};
    enum err err = ERR_OK;

    *out = (struct list){.count = 0};
    if (open == NULL) {
        (void)buffer_printf(message, "%s: %s", dir, strerror(errno));
        return ERR_IO;
    }
    for (const struct dirent *entry; err == ERR_OK && (entry = readdir(open)) != NULL;) {
        struct found found;
        if (take_name(entry->d_name, kind, &found) && files.count < FILES_MAX) {
            err = ARRAY_APPEND(&files, found);
        }
    }
    (void)closedir(open);
    *out = (struct list){.files = files.items, .count = files.count};
    if (out->count != 0) {
        qsort(out->files, out->count, sizeof(*out->files), compare);
    }
    return err;
}

/* ---- the snapshot ---- */

/* Reads a snapshot, whatever its file name is. After an error the image is empty, and `message` explains the error. */
static enum err read_snapshot(const char *path, struct image *out, struct buffer *message)
{
    struct jute_bytes bytes = {0};
    enum err err = files_unpack(path, &out->scratch, &bytes);

    if (err == ERR_OK) {
        err = files_take_snapshot(bytes.data, bytes.len, out);
    }
    buffer_clear(message);
    if (err != ERR_OK) {
        image_done(out);
        (void)buffer_printf(message, "%s: %s", path,
                            err == ERR_MALFORMED ? "not a complete snapshot" : err_text(err));
    }
    return err;
}

/* Reads the newest complete snapshot, and stores its path in `path`. The very newest snapshot is incomplete if the
 * server crashed while writing it. */
static enum err read_newest(const char *dir, struct image *out, char path[FILE_PATH_BYTES],
                            struct buffer *message)
{
    struct list list;
    enum err err = list_files(dir, "snapshot", &list, message);

    if (err == ERR_OK && list.count == 0) {
        err = ERR_NO_NODE;
        (void)buffer_printf(message, "%s: no ZooKeeper snapshot found", dir);
    }
    for (size_t i = err == ERR_OK ? list.count : 0; i > 0; i--) {
        (void)snprintf(path, FILE_PATH_BYTES, "%s/%s", dir, list.files[i - 1].name);
        err = read_snapshot(path, out, message);
        if (err != ERR_MALFORMED) {
            out->zxid = list.files[i - 1].zxid;
            break;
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

/* Refuses a log if transactions are missing between the image and the log. Replaying such a log would produce a tree
 * that never existed. The file name of a log contains the zxid of its first transaction. Within each epoch,
 * transactions are numbered from 1. */
static enum err refuse_gap(const char *dir, const struct found *log, const struct image *image,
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
                        dir, (unsigned long long)next, (unsigned long long)log->zxid - 1);
    return ERR_NO_NODE;
}

/* Warns if `log` starts a new epoch and the previous log ends in an incomplete entry. Transactions might then be
 * missing. This is not an error, because a crash leaves such an entry too. We cannot tell a truncated log from a crash,
 * because zxids do not show where an epoch ended. */
static void warn_if_truncated(const char *dir, const struct found *log, const struct image *image,
                              struct buffer *message)
{
    if (image->log_is_cut && is_later_epoch(log->zxid, image->zxid) && message->len == 0) {
        (void)buffer_printf(message,
                            "%s: the log before %s has an incomplete entry after zxid 0x%llx. "
                            "Unless the server crashed there, changes are missing",
                            dir, log->name, (unsigned long long)image->zxid);
    }
}

static enum err read_log(const char *dir, const struct found *log, struct image *image,
                         struct buffer *message)
{
    struct jute_bytes bytes = {0};
    char path[FILE_PATH_BYTES];

    (void)snprintf(path, sizeof path, "%s/%s", dir, log->name);
    enum err err = files_unpack(path, &image->scratch, &bytes);
    /* A newly created log is empty. */
    if (err == ERR_OK && bytes.len != 0) {
        err = files_take_log(bytes.data, bytes.len, image);
    }
    if (err != ERR_OK) {
        buffer_clear(message);
    }
    if (err == ERR_MALFORMED) {
        (void)buffer_printf(message, "%s: the log is damaged after zxid 0x%llx", path,
                            (unsigned long long)MAX(image->logged_zxid + 1, log->zxid) - 1);
    } else if (err != ERR_OK) {
        (void)buffer_printf(message, "%s: %s", path, err_text(err));
    }
    return err;
}

static enum err read_logs(const char *dir, struct image *image, struct buffer *message)
{
    struct list list;
    const uint64_t first = image->zxid;
    enum err err = list_files(dir, "log", &list, message);

    for (size_t i = 0; i < list.count && err == ERR_OK; i++) {
        if (i + 1 < list.count && list.files[i + 1].zxid <= first) {
            continue; /* the snapshot covers this whole log */
        }
        warn_if_truncated(dir, &list.files[i], image, message);
        err = refuse_gap(dir, &list.files[i], image, message);
        if (err == ERR_OK) {
            err = read_log(dir, &list.files[i], image, message);
        }
    }
    free(list.files);
    return err;
}

/* ---- its epochs ---- */

/* Returns the start of the epoch in one file, or 0. A new leader shows its clients the start of its epoch, and until the next
 * write no log or snapshot has that zxid. Standalone servers and most backups have no such files. */
static uint64_t read_epoch(const char *dir, const char *name, struct buffer *message)
{
    char path[FILE_PATH_BYTES];
    char text[32] = "";
    uint64_t epoch = 0;

    (void)snprintf(path, sizeof path, "%s/%s", dir, name);
    FILE *file = fopen(path, "re");
    if (file == NULL && errno == ENOENT) {
        return 0;
    }
    const char *trouble = file == NULL ? strerror(errno) : "not the number of an epoch";
    if (file != NULL) {
        text[fread(text, 1, sizeof text - 1, file)] = '\0';
        (void)fclose(file);
    }
    text[strcspn(text, "\r\n")] = '\0';
    if (parse_u64(text, 0, ZXID_ABOVE_MAX >> EPOCH_SHIFT, &epoch) == ERR_OK) {
        return epoch << EPOCH_SHIFT;
    }
    (void)buffer_printf(
        message,
        "%s%s: %s. If clients have seen a higher zxid than the log has, name it with --zxid",
        message->len != 0 ? "; " : "", path, trouble);
    return 0;
}

/* ---- snapshot and logs together ---- */

/* Sets `out` to DIR/version-2 if that directory exists, and to `dir` otherwise. Returns false if the path is too
 * long. */
static bool version_dir(const char *dir, char out[PATH_MAX])
{
    struct stat attr;
    int len = snprintf(out, PATH_MAX, "%s/version-2", dir);

    if (stat(out, &attr) != 0) {
        (void)snprintf(out, PATH_MAX, "%s", dir);
    }
    return len >= 0 && len < PATH_MAX;
}

enum err files_read(const char *dir, const char *log_dir, struct image *out, struct buffer *message)
{
    char data[PATH_MAX];
    char logs[PATH_MAX];
    char snapshot[FILE_PATH_BYTES];
    struct stat attr;

    *out = (struct image){0};
    if (!version_dir(dir, data)) {
        return ERR_NAME_TOO_LONG;
    }
    if (stat(data, &attr) == 0 && S_ISREG(attr.st_mode)) {
        /* A single file, for example a snapshot downloaded from ZooKeeper's admin server. */
        return read_snapshot(data, out, message);
    }
    enum err err = read_newest(data, out, snapshot, message);
    if (err != ERR_OK) {
        return err;
    }
    if (!version_dir(log_dir != NULL ? log_dir : dir, logs)) {
        return ERR_NAME_TOO_LONG;
    }
    uint64_t zxid = out->zxid;
    err = read_logs(logs, out, message);
    if (err != ERR_OK) {
        return err;
    }
    /* A snapshot from the very start of an epoch can be complete without a log, as those of write.c are. A server's
     * first snapshot is empty. */
    bool needs_log = (uint32_t)zxid != 0 || zxid == 0;
    if (needs_log && (out->logged_zxid < zxid || out->logged_zxid == 0)) {
        buffer_clear(message);
        (void)buffer_printf(message, "%s: " FILES_NO_LOG, snapshot);
    }
    out->current_epoch_zxid = read_epoch(data, "currentEpoch", message);
    uint64_t accepted_zxid = read_epoch(data, "acceptedEpoch", message);
    out->epoch_zxid = MAX(out->current_epoch_zxid, accepted_zxid);
    return ERR_OK;
}

/* The newest log may have no entry yet. */
static enum err read_last_zxid(const char *dir, uint64_t *out, struct buffer *message)
{
    struct image image = {.zxid = UINT64_MAX}; /* so that no transaction is applied */
    struct list list;
    enum err err = list_files(dir, "log", &list, message);

    for (size_t i = list.count; err == ERR_OK && i > 0 && image.logged_zxid == 0; i--) {
        err = read_log(dir, &list.files[i - 1], &image, message);
    }
    *out = image.logged_zxid;
    image_done(&image);
    free(list.files);
    return err;
}

enum err files_read_position(const char *dir, const char *log_dir, struct files_position *out,
                             struct buffer *message)
{
    char data[PATH_MAX];
    char logs[PATH_MAX];

    if (!version_dir(dir, data) || !version_dir(log_dir != NULL ? log_dir : dir, logs)) {
        return ERR_NAME_TOO_LONG;
    }
    enum err err = read_last_zxid(logs, &out->zxid, message);
    if (err != ERR_OK) {
        return err;
    }
    out->epoch = (uint32_t)(read_epoch(data, "currentEpoch", message) >> EPOCH_SHIFT);
    if (message->len != 0) {
        return ERR_MALFORMED;
    }
    if (out->zxid == 0) {
        (void)buffer_printf(message, "%s: " FILES_NO_LOG, logs);
    }
    return ERR_OK;
}
