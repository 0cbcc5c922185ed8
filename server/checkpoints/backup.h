/* SPDX-License-Identifier: Apache-2.0
 *
 * A backup: the tree in one file, from which a new ensemble can start (docs/using/backups.md, "Backups"). It is a gzip
 * stream, so gzip's checksum covers all of it:
 *
 *     quorumfs-snapshot 1
 *     release 0.2.0                  human-readable header lines; an empty line ends them
 *     ...
 *     be32(length of the key) be32(length of the value) key value        for each row of the store
 *     be32(0) be32(0) be64(number of rows)
 *
 * A backup without keys has their rows last, without secrets (server/tree/key_rows.h), and with BACKUP_KEY_MARK before each
 * row's key. So no reader can take them for keys that work.
 */
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "common/base/buffer.h"
#include "common/base/err.h"
#include "server/tree/kv.h"

#define BACKUP_FIRST_LINE "quorumfs-snapshot 1\n"
#define BACKUP_KEY_MARK   0xffu /* no key of the tree begins with this byte */

struct lineage;

struct backup_work {
    const char *store;       /* directory of a checkpoint */
    const uint8_t *ensemble; /* its id, of 16 bytes */
    int fd;                  /* an empty file or a pipe; stays open */
    bool with_keys;          /* include the keys of hosts, with their secrets */
    atomic_bool *stop; /* any thread can set this flag; the backup then fails with ERR_CANCELED */
};

/* Writes the backup. Fails with ERR_IO or ERR_CANCELED. Fails with ERR_NO_SPACE if the disk of the checkpoint
 * is filling up meanwhile. May be called on any thread. */
enum err backup_write(const struct backup_work *work);

/* Loads all rows of the file into an empty store, in key order. Calls `each_mib` after each MiB. Fails with
 * ERR_UNSUPPORTED if the file is from a newer release. Can also fail with ERR_CORRUPT or ERR_IO. On failure, `error`
 * gets a sentence and the loaded rows are useless. Sets *out_lineage if the file names one; it may be NULL. */
enum err backup_read(const char *path, const struct kv *to, void (*each_mib)(void *arg), void *arg,
                     struct lineage *out_lineage, struct buffer *error);

/* Parses the 32 hexadecimal digits of a lineage. Returns false if the text is anything else. */
bool backup_parse_lineage(const char *text, struct lineage *out);
