/* SPDX-License-Identifier: Apache-2.0
 *
 * Reports: answers to four-letter words with one line per connection or watch. There may be a million lines, so one
 * page is sent per turn. Each line shows the state when it is written. Include it through zk_internal.h.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

#include "common/buffer.h"
#include "common/err.h"
#include "server/zk/zk_watch.h"

struct client;
struct replica;
struct zk_client;
struct zk_dump;
struct zk_report;

struct zk_report_kind {
    /* Writes the text, if any, for the next connection or watch. Sets *out_end when none is left. */
    enum err (*put)(struct replica *replica, struct zk_report *report, struct buffer *out,
                    bool *out_end);
    /* Writes the text after the last line. May be NULL. */
    enum err (*put_end)(struct replica *replica, struct buffer *out);
};

struct zk_report {
    TAILQ_ENTRY(zk_report) link;
    struct client *client; /* the client that asked */
    const struct zk_report_kind *kind;
    struct zk_client *next;      /* the connection that comes next; NULL: none */
    struct zk_watch_place place; /* iterator over the watches */
    uint64_t group;              /* the last place.group whose heading was written */
    struct zk_dump *dump;        /* state of the word `dump`; else NULL */
    size_t left;                 /* steps left in this turn; a line takes at least one */
};

/* Sends the first page, and the others in later turns; then the connection ends. ERR_MEMORY. */
enum err zk_report_begin(struct replica *replica, struct client *client,
                         const struct zk_report_kind *kind);
/* Call when a connection closes: it may own a report, or be the next in one. */
void zk_reports_closed(struct replica *replica, const struct zk_client *zk);
/* Call once a turn. Returns true if more work is ready. */
bool zk_reports_turn(struct replica *replica);
