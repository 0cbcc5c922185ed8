/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumd --give-to USER: makes the service's user the owner of the files that root has made for the replica. The
 * systemd units run it as root before each start and reload. Thread: any.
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
/* True for a regular file in the folder of the configuration. If that folder is named quorumfs, files in its subfolders
 * count too. Other files may belong to other services. */
bool owner_gives_file(const char *path, const char *config_path);
/* False for a folder that holds files but no replica, so that a mistake such as `data = /` changes nothing. */
bool owner_gives_folder(const char *data);
/* True for the data folder that the packages configure. Any other folder may be missing because its disk is not
 * mounted. */
bool owner_makes_folder(const char *data);

/* Chowns these files, the data folder and the replica's own files in it; creates the data folder of
 * the packages. ERR_CONFIG: no such user. ERR_BUSY: a replica of another user runs on the folder,
 * and nothing was changed. ERR_NO_NODE: the data folder is missing, and the user does not own its
 * parent. ERR_IO: a chown failed. `error` gets a sentence. */
enum err owner_give(const struct config *config, const char *config_path, const char *user,
                    struct buffer *error);
