/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads a backup file (backup.h). quorumctl links this file too. It cannot link backup.c, because it has no store.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <zlib.h>

#include "common/base/limits.h"
#include "common/base/version.h"
#include "server/checkpoints/backup.h"
#include "server/tree/tree.h"

#define LINE_BYTES     256u
#define HEAD_LINES_MAX 64u
#define ROW_HEAD_BYTES 8u
#define ROW_BYTES_MAX  (4u * MIB) /* more than any row has */
#define GZIP_BYTES     (256u * KIB)

struct reading {
    const char *path;
    gzFile file;
    struct buffer *error;
    uint8_t *row; /* buffer of ROW_BYTES_MAX bytes */
};

static enum err refuse(const struct reading *reading, enum err err, const char *why)
{
    buffer_printf(reading->error, "%s: %s", reading->path, why);
    return err;
}

static bool read_bytes(const struct reading *reading, void *to, size_t len)
{
    return len == 0 || gzread(reading->file, to, (unsigned)len) == (int)len;
}

static enum err read_head(const struct reading *reading, struct lineage *out_lineage)
{
    static const char lineage[] = "lineage ";
    static const char level[] = "feature_level ";
    char line[LINE_BYTES] = "";

    if (gzgets(reading->file, line, sizeof(line)) == NULL || strcmp(line, BACKUP_FIRST_LINE) != 0) {
        return refuse(reading, ERR_UNSUPPORTED, "not a snapshot, or saved by a newer release");
    }
    for (unsigned i = 0; i < HEAD_LINES_MAX; i++) {
        if (gzgets(reading->file, line, sizeof(line)) == NULL) {
            break;
        }
        if (strcmp(line, "\n") == 0) {
            return ERR_OK;
        }
        line[strcspn(line, "\n")] = '\0';
        if (out_lineage != NULL && strncmp(line, lineage, strlen(lineage)) == 0 &&
            !backup_parse_lineage(line + strlen(lineage), out_lineage)) {
            break;
        }
        if (strncmp(line, level, strlen(level)) == 0 &&
            strtoul(line + strlen(level), NULL, 10) > FEATURE_LEVEL_MAX) {
            return refuse(reading, ERR_UNSUPPORTED,
                          "saved by a newer release: upgrade quorumfs to read it");
        }
    }
    return refuse(reading, ERR_CORRUPT, "its header is damaged");
}

/* Reads one row into `to`. Returns false at the end of the rows or on an error, which is stored in *out_err. */
static bool read_row(const struct reading *reading, const struct kv *to, uint64_t count,
                     enum err *out_err)
{
    uint8_t head[ROW_HEAD_BYTES];
    uint8_t end[8];

    *out_err = ERR_CORRUPT;
    if (!read_bytes(reading, head, sizeof(head))) {
        return false;
    }
    size_t key_len = get_be32(head);
    size_t value_len = get_be32(head + 4);
    if (key_len == 0) {
        /* Try to read past the last byte. Only then does zlib report a wrong or missing checksum. */
        int code = Z_OK;
        bool is_whole = value_len == 0 && read_bytes(reading, end, sizeof(end)) &&
                        get_be64(end) == count && gzread(reading->file, end, 1) == 0 &&
                        gzerror(reading->file, &code) != NULL && code == Z_OK;
        *out_err = is_whole ? ERR_OK : ERR_CORRUPT;
        return false;
    }
    if (key_len > ROW_BYTES_MAX || value_len > ROW_BYTES_MAX - key_len ||
        !read_bytes(reading, reading->row, key_len + value_len)) {
        return false;
    }
    to->put(to->context, reading->row, key_len, reading->row + key_len, value_len);
    *out_err = ERR_OK;
    return true;
}

static enum err read_rows(const struct reading *reading, const struct kv *to,
                          void (*each_mib)(void *arg), void *arg)
{
    uint64_t count = 0;
    z_off_t reported = 0;
    enum err err = ERR_OK;

    for (; read_row(reading, to, count, &err); count++) {
        if (gztell(reading->file) - reported >= (z_off_t)MIB) {
            reported = gztell(reading->file);
            each_mib(arg);
        }
    }
    return err == ERR_OK ? err : refuse(reading, err, "damaged or incomplete");
}

enum err backup_read(const char *path, const struct kv *to, void (*each_mib)(void *arg), void *arg,
                     struct lineage *out_lineage, struct buffer *error)
{
    AUTO_FREE uint8_t *row = xmalloc(ROW_BYTES_MAX);
    struct reading reading = {
        .path = path, .file = gzopen(path, "rbe"), .error = error, .row = row};
    int code = Z_OK;

    if (reading.file == NULL) {
        return refuse(&reading, ERR_IO, strerror(errno));
    }
    (void)gzbuffer(reading.file, GZIP_BYTES);
    enum err err = read_head(&reading, out_lineage);
    if (err == ERR_OK) {
        err = read_rows(&reading, to, each_mib, arg);
    }
    (void)gzerror(reading.file, &code);
    if (code == Z_MEM_ERROR) {
        memory_exhausted(); /* The file is not damaged. */
    }
    (void)gzclose(reading.file);
    return err;
}

bool backup_parse_lineage(const char *text, struct lineage *out)
{
    size_t len = strspn(text, "0123456789abcdefABCDEF");

    out->is_known = len == 2 * sizeof out->id && text[len] == '\0';
    for (size_t i = 0; out->is_known && i < sizeof out->id; i++) {
        const char digits[] = {text[2 * i], text[2 * i + 1], '\0'};
        out->id[i] = (uint8_t)strtoul(digits, NULL, 16);
    }
    return out->is_known;
}
