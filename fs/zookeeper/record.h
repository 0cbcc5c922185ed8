/* SPDX-License-Identifier: Apache-2.0
 *
 * Records that snapshots and logs of ZooKeeper share. One thread.
 */
#pragma once

#include <stdbool.h>

#include "common/buffer.h"
#include "common/err.h"
#include "common/jute.h"
#include "fs/zookeeper/scratch.h"

#define RECORD_VERSION 2

/* Reads a FileHeader: four letters for the file type, a version and an unused number. True if type and version
 * match. */
bool record_take_header(struct jute_in *in, const char letters[4]);

/* Reads a vector of ACLs into the scratch, as a list of common/acl.h. ERR_MALFORMED, ERR_MEMORY; errors of
 * scratch_take. */
enum err record_take_acl(struct jute_in *in, struct scratch *scratch, struct jute_bytes *out);
/* The ACL of nodes that are open to everybody. */
enum err record_open_acl(struct scratch *scratch, struct jute_bytes *out);
void record_put_acl(struct jute_out *out, const struct buffer *acl);
