/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads and writes the files of a ZooKeeper server: snapshots (snapshot.ZXID) and transaction logs
 * (log.ZXID) in the folder version-2 of its dataDir, in the format of 3.4 to 3.9. Any thread.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "fs/zookeeper/image.h"

/* Loads the newest complete snapshot and replays the log after it. `folder` is the dataDir, its
 * version-2, or a single snapshot. `log_folder` holds the log; NULL: the same as `folder`. The
 * server may be running. ERR_NO_NODE, ERR_MALFORMED, disk errors: `message` gets a message. With
 * ERR_OK, `message` gets a warning if no log follows the snapshot, as in most backups, or if the last
 * log of an epoch is incomplete. The caller must call image_done on `out`, even after an error. */
enum err files_read(const char *folder, const char *log_folder, struct image *out,
                    struct buffer *message);

/* ---- writing a snapshot from which a server can start ---- */

struct files_writer;

/* Creates FOLDER/version-2. ERR_NOT_EMPTY (it exists) and disk errors: `error` gets a message. ERR_MEMORY. */
enum err files_write_begin(const char *folder, struct files_writer **out, struct buffer *error);
/* Writes a node, which must come after its parent. The first node is the root, whose path is empty. `acl`:
 * common/acl.h. */
enum err files_write_node(struct files_writer *writer, const char *path,
                          const struct jute_bytes *data, const struct buffer *acl,
                          const struct image_stat *stat);
/* Writes snapshot.ZXID durably. Frees the writer, even after an error. */
enum err files_write_end(struct files_writer *writer, uint64_t zxid, struct buffer *error);
/* Frees the writer and removes everything it created except FOLDER. NULL is fine. */
void files_write_drop(struct files_writer *writer);

/* ---- the content of one file ---- */

/* Loads a snapshot into the image. The bytes must outlive the image. ERR_MALFORMED: not a complete snapshot;
 * ERR_MEMORY; errors of scratch_take. */
enum err files_take_snapshot(const uint8_t *bytes, size_t len, struct image *image);

/* Applies the transactions after image->zxid. An incomplete entry counts as the end of the file and
 * sets image->log_is_cut. ERR_MALFORMED: not a log, or a damaged entry; otherwise as
 * files_take_snapshot. */
enum err files_take_log(const uint8_t *bytes, size_t len, struct image *image);

/* Reads a plain, gzip or snappy file into the scratch, uncompressed. ERR_MALFORMED: the file is damaged; ERR_MEMORY;
 * disk errors and errors of scratch_take. */
enum err files_unpack(const char *path, struct scratch *scratch, struct jute_bytes *out);

/* ---- records that snapshots and logs share (snapshot.c) ---- */

#define FILES_VERSION  2
#define FILES_OPEN_ACL (-1) /* the number of the open ACL, which is not in a snapshot's table */

/* Reads a FileHeader: four letters for the file type, a version and an unused number. True if type and version
 * match. */
bool files_take_header(struct jute_in *in, const char letters[4]);

/* Reads a vector of ACLs into the scratch, as a list of common/acl.h. ERR_MALFORMED, ERR_MEMORY; errors of
 * scratch_take. */
enum err files_take_acl(struct jute_in *in, struct scratch *scratch, struct jute_bytes *out);
