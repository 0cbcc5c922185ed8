/* SPDX-License-Identifier: Apache-2.0
 *
 * The private directory of a watch. That is the directory of --state, or else a temporary one that ends with the watch.
 */
#pragma once

#include "fs/ctl/core/local/files.h"

/* The agent keeps to this subdirectory of --state, so a mistaken --state harms no other files. */
#define WORKDIR_NAME "watch"
/* The manifest of the last installation. */
#define WORKDIR_INSTALLED "installed"

struct workdir {
    bool is_lasting;
    int fd;                   /* holds the lock; -1 while there is no directory */
    char path[PATH_MAX];      /* absolute */
    char temporary[PATH_MAX]; /* where the copies for commands go */
};

/* `state` may be NULL. On failure, returns false and sets errno: EWOULDBLOCK if another watch uses the directory, EPERM if
 * another user could write there. Call workdir_close in any case. */
bool workdir_open(struct workdir *workdir, const char *state);

/* Sets `out` to the path of a name in the directory. Creates the directory if it is missing, as after a cleanup of /tmp. On
 * failure, returns false and sets errno. */
bool workdir_path(struct workdir *workdir, const char *name, char out[static PATH_MAX]);

/* Returns workdir->temporary, after an attempt to create it if it belongs to --state. */
const char *workdir_temporary(struct workdir *workdir);

void workdir_close(struct workdir *workdir);
