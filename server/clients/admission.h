/* SPDX-License-Identifier: Apache-2.0
 *
 * What this replica takes for the log at all, of whatever client. The tree judges each command once more when it
 * is applied. Thread of the loop.
 */
#ifndef QUORUMFS_SERVER_CLIENTS_ADMISSION_H
#define QUORUMFS_SERVER_CLIENTS_ADMISSION_H

#include <stdbool.h>
#include <stdint.h>

#include "common/buffer.h"
#include "common/err.h"
#include "common/wire.h"

struct replica;

/* Whether one more session may be opened; else the log says so. */
bool requests_have_session_left(struct replica *replica, bool is_zookeeper);
/* How long a client may make data. */
uint64_t requests_file_bytes_max(const struct replica *replica);
/* Whether there is room for what this operation does. ERR_FILE_TOO_BIG, ERR_DISK_LOW. */
enum err requests_check_op(struct replica *replica, const Wire__Op *op);
/* Whether all replicas know what is in this packed command. ERR_UNSUPPORTED. */
enum err requests_check_command(const struct replica *replica, const struct buffer *packed);

#endif
