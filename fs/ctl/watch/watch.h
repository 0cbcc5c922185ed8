/* SPDX-License-Identifier: Apache-2.0
 *
 * Declarations shared by watch.c (the command and its output) and reload.c (--exec).
 */
#pragma once

#include "fs/client/watch.h"
#include "fs/ctl/core/ctl.h"

/* The state of one run of `quorumctl watch`. */
struct watching {
    struct ctl *ctl; /* ctl->path is the watched path */
    struct client_watch *watch;
    bool once;
    bool started; /* a replica has reported the zxid at which the stream begins */
    enum err err; /* if not ERR_OK, the watch has ended with this error */

    struct buffer lines; /* without --exec: output that has not been written yet */

    /* --exec */
    bool pending;          /* a change has not been passed to the command yet */
    uint64_t changed_zxid; /* zxid of the newest change */
    uint64_t first_ms;     /* loop time at which `pending` was set */
    uint64_t last_ms;      /* loop time of the last change */
};

/* True if a signal or an error has ended the watch. */
bool watching_is_over(const struct watching *watching);

/* ---- reload.c ---- */

struct reload_options {
    const char *exec;
    const char *check; /* NULL: none */
    uint64_t debounce_ms;
    uint64_t splay_ms;
    bool copies;    /* the commands get a copy of a directory */
    bool may_undo;  /* --no-copy: the command might be the undo service (reload_undoer.h) */
    bool goes_back; /* --back */
    char host[HOST_NAME_BYTES_MAX + 1];
};

/* The client_watch callbacks for --exec. */
void reload_changes(void *arg, Wire__Change *const *changes, size_t count);
void reload_gap(void *arg, uint64_t from, uint64_t to);

/* Runs until the watch is over, or for one round with --once. */
enum ctl_exit reload_run(struct watching *watching, const struct reload_options *options);
