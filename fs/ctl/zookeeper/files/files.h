/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads and writes the files of a ZooKeeper server: snapshots (snapshot.ZXID) and transaction logs
 * (log.ZXID) in the directory version-2 of its dataDir. Supports the format of ZooKeeper 3.4 to 3.9.
 * The functions may be called from any thread.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "fs/ctl/zookeeper/files/image.h"

#define FILES_NO_LOG                                                                           \
    "no transaction log found, so later changes are missing. If the server has a dataLogDir, " \
    "name it with --logs"

/* Loads the newest complete snapshot and replays the log after it. The ZooKeeper server need not be stopped. `dir`
 * is the dataDir, its subdirectory version-2, or a single snapshot. `log_dir` holds the log, and defaults to
 * `dir` if NULL. The caller must call image_done on `out`, even after an error.
 *
 * Fails with ERR_NO_NODE if there is no snapshot or if transactions are missing. Fails with ERR_MALFORMED if a file is
 * damaged. `message` explains these errors, and also disk errors. Other possible errors are those of scratch_take, and
 * ERR_NAME_TOO_LONG. On success, `message` gets a warning in three cases: no log follows the snapshot (as in most
 * backups), the last log of an epoch is incomplete, or an epoch file is unusable. */
enum err files_read(const char *dir, const char *log_dir, struct image *out,
                    struct buffer *message);

/* How far the log of a server reaches. The server with the highest epoch, and among those the highest zxid, has each
 * transaction that a majority has logged. ZooKeeper elects its leader by the same order. */
struct files_position {
    uint32_t epoch; /* that of currentEpoch, or 0 */
    uint64_t zxid;  /* of the last transaction in the log, or 0 */
};

/* Reads only the end of the log. The arguments and the errors are those of files_read, and `message` may get a warning. */
enum err files_read_position(const char *dir, const char *log_dir, struct files_position *out,
                             struct buffer *message);

/* ---- writing a snapshot from which a server can start ---- */

struct files_writer;

/* Creates the directory DIR/version-2. Fails with ERR_NAME_TOO_LONG, with ERR_NOT_EMPTY if the
 * directory exists, or with a disk error. In the last two cases `error` gets a message. */
enum err files_write_begin(const char *dir, struct files_writer **out, struct buffer *error);
/* Writes a node. Its parent must have been written before. The first node is the root, whose path is empty. `acl` has
 * the format of common/node/acl.h. */
enum err files_write_node(struct files_writer *writer, const char *path,
                          const struct jute_bytes *data, const struct buffer *acl,
                          const struct image_stat *stat);
/* Returns a position by which files_write_pzxid finds the node that was written last. */
uint64_t files_write_position(const struct files_writer *writer);
/* Changes the pzxid of a node that is written already. */
enum err files_write_pzxid(struct files_writer *writer, uint64_t position, uint64_t pzxid);
/* Writes snapshot.ZXID durably, with the sessions of the image `sessions`. Frees the writer, even after an error. */
enum err files_write_end(struct files_writer *writer, uint64_t zxid, struct image *sessions,
                         struct buffer *error);
/* Frees the writer and removes everything that it has created, except DIR itself. Accepts NULL. */
void files_write_drop(struct files_writer *writer);

/* ---- the content of one file ---- */

/* Loads a snapshot into the image. The bytes must outlive the image. Fails with ERR_MALFORMED if they are not a
 * complete snapshot. May also fail with an error of scratch_take. */
enum err files_take_snapshot(const uint8_t *bytes, size_t len, struct image *image);

/* Applies the transactions after image->zxid. An incomplete entry is treated as the end of the file and sets
 * image->log_is_cut. Fails with ERR_MALFORMED if the bytes are not a log or an entry is damaged. The other errors are
 * those of files_take_snapshot. */
enum err files_take_log(const uint8_t *bytes, size_t len, struct image *image);

/* Reads a plain, gzip or snappy file and stores its uncompressed content in the scratch area. Fails with ERR_MALFORMED
 * if the file is damaged. May also fail with a disk error or an error of scratch_take. */
enum err files_unpack(const char *path, struct scratch *scratch, struct jute_bytes *out);

/* ---- records that snapshots and logs share (snapshot.c) ---- */

#define FILES_VERSION  2
#define FILES_OPEN_ACL (-1) /* number of the open ACL; a snapshot's table omits that ACL */

/* Reads a FileHeader: four letters for the file type, a version and an unused number. True if type and version
 * match. */
bool files_take_header(struct jute_in *in, const char letters[4]);

/* Reads a vector of ACLs and stores it in the scratch area, in the format of common/node/acl.h. Fails with ERR_MALFORMED,
 * an error of scratch_take. */
enum err files_take_acl(struct jute_in *in, struct scratch *scratch, struct jute_bytes *out);

/* Returns the password of a session in `out`, which has PASSWORD_BYTES. ZooKeeper stores none, but computes each from the id. */
void files_password(uint64_t id, uint8_t *out);
