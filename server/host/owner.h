/* SPDX-License-Identifier: Apache-2.0
 *
 * Implements `quorumd --give-to USER`. Root might have created files for the replica. The command chowns these files to
 * the service's user. The systemd units run this command as root before each start and reload. May be called on any
 * thread.
 *
 * Keys and certificates count only in the directory of the configuration, and in its subdirectories if it is named quorumfs;
 * others may belong to other services. A data directory that has only other files is left alone. A missing one other than
 * /var/lib/quorumfs is an error, unless the user owns its parent.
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
/* True if owner_give chowns this file. owner_give chowns only regular files in the directory of the configuration file. If
 * that directory is named quorumfs, files in its subdirectories qualify too. Files elsewhere keep their owner, because they
 * might belong to other services. */
bool owner_gives_file(const char *path, const char *config_path);
/* True if owner_give chowns this data directory. A directory that holds files but no replica keeps its owner, so that a
 * mistake such as `data = /` does no harm. */
bool owner_gives_dir(const char *data);
/* True if owner_give is allowed to create this missing data directory. Only the default directory of the packages qualifies.
 * Any other directory might be missing because its disk is not mounted. */
bool owner_makes_dir(const char *data);

/* Chowns the data directory, the replica's own files in it, and the files that owner_gives_file accepts. Creates the
 * packages' default data directory if it is missing. Fails with ERR_CONFIG if there is no such user. Fails with ERR_BUSY
 * if a replica is running on the directory as a different user; nothing is changed then. Fails with ERR_NO_NODE if the
 * data directory is missing and the user does not own its parent. Fails with ERR_IO if a chown fails. On failure, `error`
 * gets a sentence. */
enum err owner_give(const struct config *config, const char *config_path, const char *user,
                    struct buffer *error);
