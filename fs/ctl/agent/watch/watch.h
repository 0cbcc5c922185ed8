/* SPDX-License-Identifier: Apache-2.0
 *
 * The changes of one path, for `quorumctl watch` to print or for the agent to apply.
 */
#pragma once

#include "fs/client/watch.h"
#include "fs/ctl/agent/watch/watch_options.h"

/* The state of one run of `quorumctl watch`. */
struct watching {
    struct ctl *ctl;    /* ctl->path is the watched path, without links */
    struct buffer name; /* the watched path as the user gave it; a C string */
    bool reloads;       /* see watch_options */
    const char *host;   /* see client_watch_options */
    /* The callbacks for the changes and gaps of all streams. Their argument is this struct. */
    void (*changes)(void *arg, Wire__Change *const *changes, size_t count);
    void (*gap)(void *arg, uint64_t from, uint64_t to);
    void *owner; /* for the callbacks */

    struct buffer target; /* the path of `watch` */
    struct client_watch *watch;
    struct buffer hops; /* see resolve_options.out_hops */
    struct client_watch *hop_watches[CTL_LINKS_MAX + 1];
    size_t hop_count;
    /* the first change since watching_follow that might lead the path elsewhere, or 0 */
    uint64_t turned_zxid;

    bool is_recursive;
    bool once;
    bool started; /* a replica has reported the zxid at which the stream begins */
    enum err err; /* if not ERR_OK, the watch has ended with this error */

    struct buffer lines; /* without --exec: output that has not been written yet */
};

/* True if a signal or an error has ended the watch. */
bool watching_is_over(const struct watching *watching);

/* ---- watch_streams.c ---- */

/* Resolves the path, and starts its streams: after `since_zxid` with --since, or else now. Set the fields up to `gap`
 * first. A failure sets watching->err. */
void watching_start(struct watching *watching, uint64_t since_zxid);

/* Resolves the path into ctl->path, and moves the streams there. New streams begin after `since_zxid`, which the client
 * must have seen. Fails with the errors of resolve_path. A link that it refuses is still watched. */
enum err watching_follow(struct watching *watching, uint64_t since_zxid);

/* Returns the path in watching->hops after `hop`, or the first one for NULL. Returns NULL at the end. */
const char *watching_next_hop(const struct watching *watching, const char *hop);

void watching_end(struct watching *watching);

/* ---- watch_print.c ---- */

/* Starts the streams, and prints their changes until the watch is over. */
enum ctl_exit watching_print(struct watching *watching, uint64_t since_zxid);
