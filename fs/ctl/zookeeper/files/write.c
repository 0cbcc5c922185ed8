/* SPDX-License-Identifier: Apache-2.0
 *
 * Writes a snapshot as ZooKeeper's FileSnap does; snapshot.c describes the format. Nodes are streamed to disk. The ACL
 * table precedes the nodes in the snapshot, but is complete only after the last node. So ACLs and nodes go to two
 * unlinked files, which are concatenated at the end.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <zlib.h>

#include "common/base/disk.h"
#include "common/base/table.h"
#include "common/node/acl.h"
#include "fs/ctl/zookeeper/files/files.h"

/* Capacity of the cache that maps ACLs to their numbers. If an evicted ACL occurs again, it gets a new number.
 * ZooKeeper allows that. */
#define ACLS_KNOWN 1024u
#define COPY_BYTES (256u * 1024)

/* An ACL and its number in the snapshot. Numbers start at 1. */
struct known_acl {
    UT_hash_handle hh; /* the hash key is the bytes of `acl` */
    int64_t number;
    uint8_t acl[];
};

struct files_writer {
    char dir[PATH_MAX];
    char version[PATH_MAX + 16]; /* DIR/version-2 */
    FILE *acls;
    FILE *nodes;
    uint64_t node_bytes;    /* written to `nodes` */
    struct image *sessions; /* set by files_write_end */
    int32_t acl_count;
    struct known_acl *known;
    struct buffer record;
    struct jute_out out; /* writes into `record` */
};

/* Writes the record to `file` and starts the next record. */
static enum err put(struct files_writer *writer, FILE *file)
{
    struct buffer *record = &writer->record;
    enum err err = writer->out.err;

    if (err == ERR_OK && fwrite(record->data, 1, record->len, file) != record->len) {
        err = err_from_errno(errno);
    }
    buffer_clear(record);
    writer->out = (struct jute_out){.buffer = record};
    return err;
}

/* ---- ACLs ---- */

static void put_acl(struct jute_out *out, const struct buffer *acl)
{
    struct acl_line line;
    int32_t count = 0;

    for (size_t at = 0; acl_next(acl->data, acl->len, &at, &line);) {
        count++;
    }
    jute_put_int(out, count);
    for (size_t at = 0; acl_next(acl->data, acl->len, &at, &line);) {
        jute_put_int(out, (int32_t)line.perms);
        jute_put_bytes(out, line.scheme, line.scheme_len);
        jute_put_bytes(out, line.id, line.id_len);
    }
}

static void forget_acls(struct files_writer *writer)
{
    struct known_acl *acl = NULL;
    struct known_acl *next = NULL;

    HASH_ITER(hh, writer->known, acl, next)
    {
        HASH_DEL(writer->known, acl);
        free(acl);
    }
}

static void add_acl(struct files_writer *writer, const struct buffer *list, int64_t number)
{
    struct known_acl *acl = xcalloc(1, sizeof(*acl) + list->len);

    if (HASH_COUNT(writer->known) >= ACLS_KNOWN) {
        forget_acls(writer);
    }
    acl->number = number;
    memcpy(acl->acl, list->data, list->len);
    HASH_ADD_KEYPTR(hh, writer->known, acl->acl, list->len, acl);
}

static enum err number_of_acl(struct files_writer *writer, const struct buffer *list, int64_t *out)
{
    const struct known_acl *known = NULL;

    *out = FILES_OPEN_ACL;
    if (acl_is_open(list->data, list->len)) {
        return ERR_OK;
    }
    HASH_FIND(hh, writer->known, list->data, list->len, known);
    if (known != NULL) {
        *out = known->number;
        return ERR_OK;
    }
    *out = ++writer->acl_count;
    jute_put_long(&writer->out, *out);
    put_acl(&writer->out, list);
    TRY(put(writer, writer->acls));
    add_acl(writer, list, *out);
    return ERR_OK;
}

/* ---- nodes ---- */

enum err files_write_node(struct files_writer *writer, const char *path,
                          const struct jute_bytes *data, const struct buffer *acl,
                          const struct image_stat *stat)
{
    struct jute_out *out = &writer->out;
    int64_t number = FILES_OPEN_ACL;

    TRY(number_of_acl(writer, acl, &number));
    jute_put_bytes(out, path, strlen(path));
    if (data->is_null) {
        jute_put_null(out);
    } else {
        jute_put_bytes(out, data->data, data->len);
    }
    jute_put_long(out, number);
    jute_put_long(out, stat->czxid);
    jute_put_long(out, stat->mzxid);
    jute_put_long(out, stat->ctime_ms);
    jute_put_long(out, stat->mtime_ms);
    jute_put_int(out, stat->version);
    jute_put_int(out, stat->cversion);
    jute_put_int(out, stat->aversion);
    jute_put_long(out, stat->owner);
    jute_put_long(out, stat->pzxid);
    writer->node_bytes += writer->record.len;
    return put(writer, writer->nodes);
}

/* The pzxid is the last field of a node. */
uint64_t files_write_position(const struct files_writer *writer)
{
    return writer->node_bytes - sizeof(int64_t);
}

enum err files_write_pzxid(struct files_writer *writer, uint64_t position, uint64_t pzxid)
{
    if (fseeko(writer->nodes, (off_t)position, SEEK_SET) != 0) {
        return err_from_errno(errno);
    }
    jute_put_long(&writer->out, (int64_t)pzxid);
    enum err err = put(writer, writer->nodes);
    return fseeko(writer->nodes, 0, SEEK_END) == 0 ? err : err_from_errno(errno);
}

/* ---- the snapshot ---- */

static enum err put_summed(struct files_writer *writer, FILE *to, uLong *sum)
{
    *sum = adler32_z(*sum, writer->record.data, writer->record.len);
    return put(writer, to);
}

static enum err copy_file(struct files_writer *writer, FILE *from, FILE *to, uLong *sum)
{
    if (fseek(from, 0, SEEK_SET) != 0) {
        return err_from_errno(errno);
    }
    for (size_t count = 1; count > 0;) {
        count = fread(buffer_reserve(&writer->record, COPY_BYTES), 1, COPY_BYTES, from);
        writer->record.len = count;
        if (ferror(from) != 0) {
            return ERR_IO;
        }
        TRY(put_summed(writer, to, sum));
    }
    return ERR_OK;
}

static enum err put_snapshot(struct files_writer *writer, FILE *to)
{
    struct jute_out *out = &writer->out;
    uLong sum = adler32_z(0, NULL, 0);

    jute_put_int(out, (int32_t)get_be32((const uint8_t *)"ZKSN"));
    jute_put_int(out, FILES_VERSION);
    jute_put_long(out, -1);
    jute_put_int(out, (int32_t)writer->sessions->session_count);
    for (const struct image_session *session = image_next_session(writer->sessions, 0);
         session != NULL; session = image_next_session(writer->sessions, session->id)) {
        jute_put_long(out, (int64_t)session->id);
        jute_put_int(out, session->timeout_ms);
    }
    jute_put_int(out, writer->acl_count);
    TRY(put_summed(writer, to, &sum));
    TRY(copy_file(writer, writer->acls, to, &sum));
    TRY(copy_file(writer, writer->nodes, to, &sum));
    jute_put_bytes(out, "/", 1);
    TRY(put_summed(writer, to, &sum));
    jute_put_long(out, (int64_t)sum);
    jute_put_bytes(out, "/", 1);
    return put(writer, to);
}

static enum err write_file(struct files_writer *writer, const char *path)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    FILE *file = fd >= 0 ? fdopen(fd, "w") : NULL;
    enum err err = file != NULL ? put_snapshot(writer, file) : err_from_errno(errno);

    if (err == ERR_OK && (fflush(file) != 0 || fsync(fd) != 0)) {
        err = err_from_errno(errno);
    }
    if (file != NULL && fclose(file) != 0 && err == ERR_OK) {
        err = err_from_errno(errno);
    }
    return err;
}

/* ---- the directory ---- */

static FILE *open_temporary(const struct files_writer *writer)
{
    int fd = scratch_open_unlinked(writer->version);

    return fd >= 0 ? fdopen(fd, "w+") : NULL;
}

enum err files_write_begin(const char *dir, struct files_writer **out, struct buffer *error)
{
    struct files_writer *writer = xcalloc(1, sizeof(*writer));

    *out = NULL;
    if (snprintf(writer->dir, PATH_MAX, "%s", dir) >= PATH_MAX) {
        free(writer);
        return ERR_NAME_TOO_LONG;
    }
    (void)snprintf(writer->version, sizeof(writer->version), "%s/version-2", dir);
    writer->out = (struct jute_out){.buffer = &writer->record};
    (void)mkdir(dir, 0700);
    if (mkdir(writer->version, 0700) != 0) {
        /* Refuse an existing directory. The directory might contain an old log, and ZooKeeper would apply that log to the new
         * tree. */
        enum err err = errno == EEXIST ? ERR_NOT_EMPTY : err_from_errno(errno);
        buffer_printf(error, "%s: %s", writer->version,
                      errno == EEXIST ? "the directory already exists; export into a new directory"
                                      : strerror(errno));
        free(writer);
        return err;
    }
    writer->acls = open_temporary(writer);
    writer->nodes = open_temporary(writer);
    if (writer->acls == NULL || writer->nodes == NULL) {
        enum err err = err_from_errno(errno);
        buffer_printf(error, "%s: %s", writer->version, strerror(errno));
        files_write_drop(writer);
        return err;
    }
    *out = writer;
    return ERR_OK;
}

static void writer_free(struct files_writer *writer)
{
    if (writer->acls != NULL) {
        (void)fclose(writer->acls);
    }
    if (writer->nodes != NULL) {
        (void)fclose(writer->nodes);
    }
    forget_acls(writer);
    buffer_done(&writer->record);
    free(writer);
}

void files_write_drop(struct files_writer *writer)
{
    if (writer != NULL) {
        (void)rmdir(writer->version);
        writer_free(writer);
    }
}

enum err files_write_end(struct files_writer *writer, uint64_t zxid, struct image *sessions,
                         struct buffer *error)
{
    char path[PATH_MAX + 64];
    char part[PATH_MAX + 72];

    (void)snprintf(path, sizeof(path), "%s/snapshot.%" PRIx64, writer->version, zxid);
    (void)snprintf(part, sizeof(part), "%s.part", path);
    writer->sessions = sessions;
    enum err err = write_file(writer, part);
    if (err == ERR_OK && (disk_switch(AT_FDCWD, part, path) != 0 || disk_sync(writer->dir) != 0)) {
        err = err_from_errno(errno);
    }
    if (err != ERR_OK) {
        buffer_printf(error, "%s: %s", path, err_text(err));
        (void)unlink(part);
        files_write_drop(writer);
    } else {
        writer_free(writer);
    }
    return err;
}
