/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps a roster (roster.h) on disk, so that a host finds the ensemble after all servers that it names have been
 * replaced. The file's first line has the named servers, and its second line the roster. A roster only adds servers, so
 * a client goes on without a file that it cannot read or write.
 */
#pragma once

#include <uv.h>

#include "fs/client/roster.h"

/* All zeros stand for no file. */
struct roster_file {
    struct buffer path;
    struct buffer newest; /* the text that the file should have */
    struct buffer text;   /* the text that it has; belongs to a worker thread while `is_writing` */
    bool is_writing;
    bool has_failed; /* set by that thread */
    uv_work_t work;
};

/* Chooses the file that this host's clients share if they name the same servers. Only a client whose key is in the
 * host's configuration has one; for others the function does nothing. The arguments may be NULL. */
void roster_file_choose_shared(struct roster_file *file, const char *servers, const char *key_file);

/* Sets `out` to the file's roster, or to "". A user who names other servers may mean another ensemble, so the roster
 * counts only for the same list. */
void roster_file_read(struct roster_file *file, const char *servers, char out[static ROSTER_BYTES]);

/* Saves the roster in the background, unless the file has it already. */
void roster_file_keep(struct roster_file *file, uv_loop_t *loop, const char *servers,
                      const char *roster);

/* Call after the loop has ended. */
void roster_file_done(struct roster_file *file);
