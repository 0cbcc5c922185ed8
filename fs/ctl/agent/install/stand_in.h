/* SPDX-License-Identifier: Apache-2.0
 *
 * Gives a preview its mount point if the place of an installation is missing, or is a dangling link.
 *
 * Other programs must not see that mount point: an empty cron.allow shuts all users out. So it lies in a private
 * directory, which stands in for the nearest ancestor in the check's mount namespace. The ancestor's entries are mounted
 * into it. On failure the functions return false, and set errno.
 */
#pragma once

#include "fs/ctl/agent/install/manifest.h"

/* Starts zeroed, and stays so if the place exists. */
struct stand_in {
    char dir[PATH_MAX];      /* the private directory */
    char ancestor[PATH_MAX]; /* without links; "" for the root */
    const char *way;         /* the path of the place below both */
    struct manifest entries; /* those of the ancestor */
};

/* Creates `dir` if the place needs a stand-in. Blocks. */
bool stand_in_make(struct stand_in *stand_in, const char *place, bool is_dir, const char *dir);

/* Call this in the new mount namespace. Changes the working directory. */
bool stand_in_enter(const struct stand_in *stand_in);

/* Copies the files that the check has created beside the place, such as a compiled table, to the real ancestor. Call this in
 * any case. The caller removes `dir`. Blocks. */
bool stand_in_end(struct stand_in *stand_in);
