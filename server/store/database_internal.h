/* SPDX-License-Identifier: Apache-2.0
 *
 * Declarations shared by the database*.c files.
 */
#pragma once

#include <rocksdb/c.h>
#include <stdatomic.h>

#include "server/store/database.h"

struct database {
    char *dir;                                /* owned */
    rocksdb_options_t *options;               /* owned */
    rocksdb_t *db;                            /* owned */
    rocksdb_readoptions_t *read_options;      /* owned; for reads of single rows */
    rocksdb_readoptions_t *persisted_options; /* owned; for reads of single flushed rows */
    rocksdb_writeoptions_t *write_options;    /* owned */
    rocksdb_writebatch_t *batch;              /* owned; empty between two writes */
    uint64_t flush_bytes;
    _Atomic uint64_t written_bytes;
    bool is_read_only;
    atomic_bool is_damaged;
};

/* True if RocksDB's error text after a read or an open means that its files are damaged. */
bool database_error_is_damage(const char *text);

/* Sets is_damaged if an earlier run has noted damage. */
void database_load_damage(struct database *database);

/* Maps a RocksDB error text to ERR_NO_SPACE or ERR_IO. RocksDB's C API has no error codes. */
enum err database_error(const char *text);

/* True if the file name ends with this extension, such as ".sst". */
bool database_file_is(const char *name, const char *extension);

/* Returns a numeric property of RocksDB, such as "rocksdb.is-write-stopped". */
uint64_t database_property(const struct database *database, const char *name);
