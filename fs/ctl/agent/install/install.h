/* SPDX-License-Identifier: Apache-2.0
 *
 * Puts a private copy in its place on the host, as a transaction that survives a crash.
 *
 *     closed --install_begin--> open --install_commit--------------> closed, with the new files
 *                                 \--install_roll_back, install_abort--> closed, with the former files
 *
 * The functions block, and any one thread may call them. On failure they return false, and set `error` and `failed`.
 */
#pragma once

#include "fs/ctl/agent/install/incoming.h"
#include "fs/ctl/agent/install/workdir.h"

/* The caller sets the first four fields and zeroes the rest. */
struct install {
    struct workdir *workdir;
    const char *place; /* the directory or file on the host; absolute, without a slash at the end */
    const struct host_rules *rules;
    const char
        *store; /* NULL, except in a dry run: the agent's private directory, which is only read */
    /* The caller may set this. It gets the host's secrets that the results of templates have, as in mask.h. */
    struct omap *secrets;
    const char *former_host; /* the caller may set this too; see render.h */

    /* The input of install_prepare: a directory with the new content. If the place is a file, this directory has its namesake. */
    const char *source;
    bool is_file;
    const struct host_values *given_values; /* if not NULL, it takes the place of the host's file */
    bool is_rollback;                       /* the source takes back the last commit */
    struct manifest ignored; /* files in `source` that only stand for the host's own; sorted */

    struct incoming incoming;
    struct incoming set_aside; /* see install_prepare_other */
    uint64_t watched;
    bool is_open;
    bool has_committed;        /* in this process */
    size_t changes;            /* the files that install_begin has set out to change */
    bool accepts_edit;         /* of that call; see changes_accept_edit */
    struct manifest installed; /* the last committed transaction */
    struct manifest pending;   /* the open one */
    struct manifest closing;   /* the directories with stays_closed, of install_begin */
    struct manifest closed;    /* the same of the last commit */
    char closed_dir[PATH_MAX]; /* see install_find_edits */
    struct buffer edited;      /* see install_find_edits */
    struct buffer
        notes; /* lines for the log, each with a zero byte; the caller prints and clears them */
    char staging[40];
    int error;             /* an errno */
    char failed[PATH_MAX]; /* the file at fault */
    /* After a failure of install_prepare or install_prepare_other: the mistake in the version, or empty. */
    struct buffer problem;
};

/* Loads what an earlier watch has left, which may be an open transaction. `name` tells this watch from others that use
 * the same directory. */
bool install_open(struct install *install, const char *name);

/* Makes the source ready for its check, and for install_begin or install_show. Call this once for each version; `source` may
 * then change to a copy of the result. An open transaction must have been rolled back. */
bool install_prepare(struct install *install);

/* The same for the current version, which is only checked. Call install_resume in any case, to go on with the previous one. */
bool install_prepare_other(struct install *install);
void install_resume(struct install *install);

/* Adds the lines of a dry run to `notes`. */
bool install_show(struct install *install, bool has_check);

/* Saves the files that differ, and replaces them. An open transaction must have been rolled back, and is continued. After a
 * failure the transaction may be open too. */
bool install_begin(struct install *install);
bool install_commit(struct install *install);

/* Puts the saved files back, with new times. Can be repeated. */
bool install_roll_back(struct install *install);
bool install_abort(struct install *install);

/* True if the host's file at this path stays as it is, although the source lacks it. Any other directory stays only if it
 * has such a file. */
bool install_keeps(const struct install *install, const char *path, uint64_t type);

/* Like strerror, with the remedy for the errors that have a special meaning here. */
const char *install_explain(int error);

/* Sets install->edited to the first names of the installed files that have changed on the host. Sets
 * install->closed_dir to the first directory that is still closed although the tree opens it, or to "". */
bool install_find_edits(struct install *install);

void install_close(struct install *install);
