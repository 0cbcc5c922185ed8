/* SPDX-License-Identifier: Apache-2.0
 *
 * The part of `quorumd --check` that finds the obstacles which the service meets and root does not. Thread: the main
 * thread, while there is no other.
 */
#ifndef QUORUMFS_SERVER_HOST_AS_SERVICE_H
#define QUORUMFS_SERVER_HOST_AS_SERVICE_H

#include "common/buffer.h"
#include "common/err.h"
#include "server/host/config.h"

/* Does nothing unless root checks a file in the service's folder. The process may be the service's user afterwards.
 * ERR_ACCESS: `error` gets the obstacle and its remedy. ERR_PERM: the process cannot become that user. */
enum err as_service_check(const struct config *config, const char *config_path,
                          struct buffer *error);

#endif
