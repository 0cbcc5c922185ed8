/* SPDX-License-Identifier: Apache-2.0
 *
 * Puts a private copy in its place on the host, as a transaction that survives a crash.
 *
 *     closed --install_begin--> open --install_commit--------------> closed, with the new files
 *                                 \----install_undo, install_abort--> closed, with the former files
 *
 * The functions block, and any one thread may call them. On failure they return false, and set `error` and `failed`.
 */
#pragma once

#include "fs/ctl/local/manifest.h"
#include "fs/ctl/local/workdir.h"

/* The caller sets the first three fields and zeroes the rest. */
struct install {
    struct workdir *workdir;
    const char *place; /* the folder or file on the host; absolute, without a slash at the end */
    bool deletes;      /* also remove the host's own files */

    /* The input of install_begin: a folder with the new content. If the place is a file, this folder has its namesake. */
    const char *source;
    bool is_file;
    struct manifest ignored; /* files in `source` that only stand for the host's own; sorted */

    bool is_open;
    size_t changes;            /* the files that install_begin has set out to change */
    struct manifest installed; /* the last committed transaction */
    struct manifest pending;   /* the open one */
    struct buffer edited;      /* see install_find_edits */
    char staging[40];
    int error;             /* an errno */
    char failed[PATH_MAX]; /* the file at fault */
};

/* Loads what an earlier watch has left, which may be an open transaction. `name` tells this watch from others that use
 * the same folder. */
bool install_open(struct install *install, const char *name);

/* Saves the files that differ, and replaces them. An open transaction must have been undone, and is continued. After a
 * failure the transaction may be open too. */
bool install_begin(struct install *install);
bool install_commit(struct install *install);

/* Puts the saved files back, with new times. Can be repeated. */
bool install_undo(struct install *install);
bool install_abort(struct install *install);

/* True if this path below the place, a folder, survives a transaction whose source lacks it. Then sets `out_folder` to
 * the folder that has the surviving file. A directory that the watch owns survives only if it has such a file. */
bool install_keeps(struct install *install, const char *path, char out_folder[static PATH_MAX]);

/* Sets install->edited to the first names of the installed files that have changed on the host. */
bool install_find_edits(struct install *install);

void install_close(struct install *install);
