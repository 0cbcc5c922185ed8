/* SPDX-License-Identifier: Apache-2.0
 *
 * What a start would refuse, found without a start: `quorumd --check`. Thread: the main thread.
 */
#ifndef QUORUMFS_SERVER_HOST_PREFLIGHT_H
#define QUORUMFS_SERVER_HOST_PREFLIGHT_H

#include <stdbool.h>

#include "common/buffer.h"
#include "common/err.h"
#include "server/host/config.h"

/* Looks at the data folder (may we write there, whose is it, are log and tree whole and of one piece) and
 * at the addresses. Changes nothing. *out_is_running: a replica runs on the folder; what it uses is no
 * error then, as a restart begins with its end. The errors and sentences are those of a start. Before the
 * ensemble has formed, a member whose name does not resolve is an error too. */
enum err preflight(const struct config *config, bool *out_is_running, struct buffer *error);

#endif
