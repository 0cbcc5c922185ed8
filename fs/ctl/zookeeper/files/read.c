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
NAMED_ARRAY(list, struct found);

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

static void list_done(struct list *list)
{
    ARRAY_DONE(list);
}

/* Lists the files of one kind in `dir`. Fails with ERR_IO and an explanation in `message`. */
static enum err list_files(const char *dir, const char *kind, struct list *out,
                           struct buffer *message)
{
    DIR *open = opendir(dir);

    if (open == NULL) {
        buffer_printf(message, "%s: %s", dir, strerror(errno));
        return ERR_IO;
    }
    for (const struct dirent *entry; (entry = readdir(open)) != NULL;) {
        struct found found;
        if (take_name(entry->d_name, kind, &found) && out->count < FILES_MAX) {
            ARRAY_APPEND(out, found);
        }
    }
    (void)closedir(open);
    if (out->count != 0) {
        qsort(out->items, out->count, sizeof(*out->items), compare);
    }
    return ERR_OK;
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
        buffer_printf(message, "%s: %s", path,
                      err == ERR_MALFORMED ? "not a complete snapshot" : err_text(err));
    }
    return err;
}

/* Reads the newest complete snapshot, and stores its path in `path`. The very newest snapshot is incomplete if the
 * server crashed while writing it. */
static enum err read_newest(const char *dir, struct image *out, char path[FILE_PATH_BYTES],
                            struct buffer *message)
{
    AUTO(list_done) struct list list = {0};

    TRY(list_files(dir, "snapshot", &list, message));
    if (list.count == 0) {
        buffer_printf(message, "%s: no ZooKeeper snapshot found", dir);
        return ERR_NO_NODE;
    }
    for (size_t i = list.count; i > 0; i--) {
        (void)snprintf(path, FILE_PATH_BYTES, "%s/%s", dir, list.items[i - 1].name);
        enum err err = read_snapshot(path, out, message);
        if (err != ERR_MALFORMED) {
            out->zxid = list.items[i - 1].zxid;
            return err;
        }
    }
    return ERR_MALFORMED;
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
    buffer_printf(message,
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
        buffer_printf(message,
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
        buffer_printf(message, "%s: the log is damaged after zxid 0x%llx", path,
                      (unsigned long long)MAX(image->logged_zxid + 1, log->zxid) - 1);
    } else if (err != ERR_OK) {
        buffer_printf(message, "%s: %s", path, err_text(err));
    }
    return err;
}

static enum err read_logs(const char *dir, struct image *image, struct buffer *message)
{
    AUTO(list_done) struct list list = {0};
    const uint64_t first = image->zxid;

    TRY(list_files(dir, "log", &list, message));
    for (size_t i = 0; i < list.count; i++) {
        if (i + 1 < list.count && list.items[i + 1].zxid <= first) {
            continue; /* the snapshot covers this whole log */
        }
        warn_if_truncated(dir, &list.items[i], image, message);
        TRY(refuse_gap(dir, &list.items[i], image, message));
        TRY(read_log(dir, &list.items[i], image, message));
    }
    return ERR_OK;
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
    buffer_printf(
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
    TRY(read_newest(data, out, snapshot, message));
    if (!version_dir(log_dir != NULL ? log_dir : dir, logs)) {
        return ERR_NAME_TOO_LONG;
    }
    uint64_t zxid = out->zxid;
    TRY(read_logs(logs, out, message));
    /* A snapshot from the very start of an epoch can be complete without a log, as those of write.c are. A server's
     * first snapshot is empty. */
    bool needs_log = (uint32_t)zxid != 0 || zxid == 0;
    if (needs_log && (out->logged_zxid < zxid || out->logged_zxid == 0)) {
        buffer_clear(message);
        buffer_printf(message, "%s: " FILES_NO_LOG, snapshot);
    }
    out->current_epoch_zxid = read_epoch(data, "currentEpoch", message);
    uint64_t accepted_zxid = read_epoch(data, "acceptedEpoch", message);
    out->epoch_zxid = MAX(out->current_epoch_zxid, accepted_zxid);
    return ERR_OK;
}

/* The newest log may have no entry yet. */
static enum err read_last_zxid(const char *dir, uint64_t *out, struct buffer *message)
{
    AUTO(image_done)
    struct image image = {.zxid = UINT64_MAX}; /* so that no transaction is applied */
    AUTO(list_done) struct list list = {0};

    TRY(list_files(dir, "log", &list, message));
    for (size_t i = list.count; i > 0 && image.logged_zxid == 0; i--) {
        TRY(read_log(dir, &list.items[i - 1], &image, message));
    }
    *out = image.logged_zxid;
    return ERR_OK;
}

enum err files_read_position(const char *dir, const char *log_dir, struct files_position *out,
                             struct buffer *message)
{
    char data[PATH_MAX];
    char logs[PATH_MAX];

    if (!version_dir(dir, data) || !version_dir(log_dir != NULL ? log_dir : dir, logs)) {
        return ERR_NAME_TOO_LONG;
    }
    TRY(read_last_zxid(logs, &out->zxid, message));
    out->epoch = (uint32_t)(read_epoch(data, "currentEpoch", message) >> EPOCH_SHIFT);
    if (message->len != 0) {
        return ERR_MALFORMED;
    }
    if (out->zxid == 0) {
        buffer_printf(message, "%s: " FILES_NO_LOG, logs);
    }
    return ERR_OK;
}
