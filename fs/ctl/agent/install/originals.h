/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps what installations take from the host, in the agent's private directory `store`:
 *
 *     replaced/PATH      copy 1 of a file
 *     replaced/~N/PATH   copy N, such as a later edit
 *     permissions/HASH   an empty file or directory with the permissions that a name has had
 *
 * A copy is never changed or removed. Everything is durable on return, and stays true if the installation is rolled
 * back. On failure the functions return false, and set errno.
 */
#pragma once

#include "fs/ctl/agent/install/manifest.h"

/* The serial of the version that a manifest of format 1 describes. */
#define SERIAL_IMPORTED (SERIAL_FIRST + 1)

/* Gets the directory below which the copies with this number have their paths. */
bool originals_locate(const char *store, uint64_t copy, char out[static PATH_MAX]);

/* Saves anything but a directory, unless an equal copy exists. */
bool originals_save(const char *store, int place, const char *path, uint64_t *out_copy);

/* Gets the permissions of a copy. The type is 0 if `copy` is 0, or if somebody has removed it. */
bool originals_get_permissions(const char *store, uint64_t copy, const char *path,
                               struct file_permissions *out);

/* Keeps the permissions of a regular file or a directory, in place of earlier ones. Ignores other types. */
bool originals_remember(const char *store, const char *path,
                        const struct file_permissions *permissions);

/* Gets the permissions that were remembered for this type, or else those of the copy. */
bool originals_recall(const char *store, uint64_t copy, const char *path, uint32_t type,
                      struct file_permissions *out);

/* Adds the takeovers to a manifest of format 1, as far as the copies tell them. */
bool originals_import(const char *store, struct manifest *manifest);
