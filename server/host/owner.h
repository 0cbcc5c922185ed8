/* SPDX-License-Identifier: Apache-2.0
 *
 * Implements `quorumd --give-to USER`, which makes the service's user the owner of the files that root has created for
 * the replica. The systemd units run this command as root before each start and reload. May be called on any thread.
 */
#pragma once

#include "server/host/config.h"

#define OWNER_FILES 7u

struct owner_file {
    const char *key; /* the configuration key */
    const char *path;
};

/* Lists the key and certificate files that the configuration names. Returns the count. */
size_t owner_list_files(const struct config *config, struct owner_file out[OWNER_FILES]);
/* True if owner_give chowns this file, which it does for a regular file in the configuration file's folder. If that
 * folder is named quorumfs, files in its subfolders qualify too. Files elsewhere are not chowned, because they may
 * belong to other services. */
bool owner_gives_file(const char *path, const char *config_path);
/* True if owner_give chowns this data folder. A folder that holds files but no replica keeps its owner, so that a
 * mistake such as `data = /` does no harm. */
bool owner_gives_folder(const char *data);
/* True if a missing data folder may be created. That holds only for the folder that the packages configure, since any
 * other folder may be missing because its disk is not mounted. */
bool owner_makes_folder(const char *data);

/* Chowns the files that owner_gives_file accepts, the data folder, and the replica's own files in that folder. Creates
 * the packages' default data folder if it is missing. Fails with ERR_CONFIG if there is no such user. Fails with
 * ERR_BUSY, without changing anything, if a replica of another user is running on the folder. Fails with ERR_NO_NODE if
 * the data folder is missing and the user does not own its parent, and with ERR_IO if a chown fails. On failure,
 * `error` gets a sentence. */
enum err owner_give(const struct config *config, const char *config_path, const char *user,
                    struct buffer *error);
