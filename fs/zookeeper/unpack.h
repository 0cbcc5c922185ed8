/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads files of a ZooKeeper server, which may be compressed (zookeeper.snapshot.compression.method). One thread.
 */
#pragma once

#include "common/jute.h"
#include "fs/zookeeper/scratch.h"

/* Reads a plain, gzip or snappy file into the scratch, uncompressed. ERR_MALFORMED: the file is
 * damaged; ERR_MEMORY; disk errors and errors of scratch_take. */
enum err unpack_file(const char *path, struct scratch *scratch, struct jute_bytes *out);
