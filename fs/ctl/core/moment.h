/* SPDX-License-Identifier: Apache-2.0
 *
 * Converts the WHEN of an option to a zxid, and checks that the path's history still covers that moment.
 */
#pragma once

#include "fs/ctl/core/ctl.h"
#include "fs/ctl/core/when.h"

/* The row of --at. */
#define MOMENT_OPTION(member)                                                               \
    {                                                                                       \
        "at", 0, "WHEN",                                                                    \
            "use the state at WHEN; PATH needs a history. WHEN is a zxid, now, 18:00, "     \
            "'2026-12-20 18:00', @SECONDS, yesterday, or an age: 5m, 1h30m, '3 days ago'. " \
            "Times are local, unless UTC or an offset like +01:00 follows",                 \
            AS_MOMENT(member)                                                               \
    }

#define AS_MOMENT(member) AS(moment_take, struct moment, member)

struct moment {
    bool is_given;
    struct when when; /* all zero if the option was not given */
    uint64_t zxid;    /* set by moment_find */
    int64_t time_ns;  /* set by moment_date */
};

bool moment_take(const struct ctl *ctl, struct option_use use, void *field);

/* Finds the moment for the last argument of ctl_path. If the user gave no WHEN, the moment is the newest state. `path` is
 * that argument with today's links resolved, and is set to the argument with the links of that moment resolved. On
 * failure, prints an error and returns false. `argument` is the path as the user typed it, for that message. */
bool moment_find(struct ctl *ctl, struct buffer *path, const char *argument, struct moment *moment);

/* The two halves of moment_find, for a caller that needs the path's history too. The first sets *out as ctl_fetch does, and
 * prints nothing. The second takes its results. */
enum err moment_ask(struct ctl *ctl, const struct buffer *path, struct moment *moment,
                    Wire__Answer **out);
bool moment_complete(struct ctl *ctl, struct buffer *path, const char *argument,
                     struct moment *moment, enum err err, Wire__Answer *answer);

/* A change in a history, or the beginning of the history. */
struct last_change {
    bool is_listed; /* false for the beginning */
    uint64_t zxid;
    int64_t time_ns;
    char writer[WRITER_BYTES_MAX + 1];
};

/* Finds the change by which `path` got the state that it had at `zxid`, or has now if `zxid` is 0. Fails with the errors of
 * a LogRead. */
enum err moment_last_change(struct ctl *ctl, ProtobufCBinaryData path, uint64_t zxid,
                            struct last_change *out);

/* Sets moment->time_ns to the time at which `path` got the state that moment_find has found. */
enum err moment_date(struct ctl *ctl, const struct buffer *path, struct moment *moment);

/* Starts a command that reads one node: calls ctl_open, and moment_find if the moment was given. Otherwise its zxid
 * stays 0. On failure, prints an error and returns false. */
bool moment_open(struct ctl *ctl, const char *argument, struct moment *moment);

/* Like ctl_end, for a read at this zxid. If the node is missing, the message says that it did not exist at that
 * zxid. */
enum ctl_exit moment_end(const struct ctl *ctl, const char *argument, uint64_t zxid, enum err err);

struct moment_text {
    char text[80];
};

/* Formats a moment as "2026-12-20 18:00:00 UTC (zxid 8101)", or as "zxid 8101" if time_ns is 0. */
struct moment_text moment_format(int64_t time_ns, uint64_t zxid);
