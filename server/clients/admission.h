/* SPDX-License-Identifier: Apache-2.0
 *
 * Admission checks: they decide which commands of clients, of any protocol, this replica proposes for the log. The
 * tree validates each command again when it applies it. Event loop thread only.
 */
#ifndef QUORUMFS_SERVER_CLIENTS_ADMISSION_H
#define QUORUMFS_SERVER_CLIENTS_ADMISSION_H

#include <stdbool.h>
#include <stdint.h>

#include "common/buffer.h"
#include "common/err.h"
#include "common/wire.h"

struct replica;

/* True if one more session may be opened; otherwise logs a warning. */
bool requests_have_session_left(struct replica *replica, bool is_zookeeper);
/* The largest data size that a client may give a node. */
uint64_t requests_file_bytes_max(const struct replica *replica);
/* Checks the names, size and disk space of the operation. ERR_BAD_NAME, ERR_FILE_TOO_BIG, ERR_LIMIT, ERR_DISK_LOW. */
enum err requests_check_op(struct replica *replica, const Wire__Op *op);
/* Checks that all replicas understand this packed command. ERR_UNSUPPORTED. */
enum err requests_check_command(const struct replica *replica, const struct buffer *packed);

#endif
