/* SPDX-License-Identifier: Apache-2.0
 *
 * Parses and formats the record of `quorumctl once`. Does no I/O.
 *
 *     TICK                 TRY START                SECONDS RESULT   HOST
 *     2027-01-02T03:00:00Z   1 2027-01-02T03:00:01Z      42 ok       web1
 *
 * This is stored data, which hosts of different releases share.
 *
 * It is ASCII text: a line of titles, and a line for each run in the order of the claims, with blanks between the
 * columns.
 *
 *     TICK      its start, in UTC with a Z, or in local time without one
 *     TRY       1 to RECORD_TRIES_MAX
 *     START     when the run began or was claimed, in UTC by the ensemble's clock
 *     SECONDS   whole seconds; 0 until the run has ended
 *     RESULT    claimed, running, ok, exit-N, busy or lost (tick.h)
 *     HOST      up to 64 bytes; ? stands for a blank or unprintable byte
 *
 * An empty file, a byte order mark, CRLF and blank lines are accepted.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buffer.h"

#define RECORD_RUNS_MAX   100u   /* each change rewrites the file, so it must stay small */
#define RECORD_BYTES_MAX  65536u /* four times the longest record, for the blanks of an editor */
#define RECORD_TRIES_MAX  51u    /* of one tick; they leave half of the record to other ticks */
#define RECORD_HOST_BYTES 65u    /* a host name of Linux, and a NUL */

/* tick.h has the moves between these states. */
enum run_state {
    RUN_CLAIMED,
    RUN_RUNNING,
    RUN_OK,
    RUN_FAILED,
    RUN_BUSY,
    RUN_LOST,
};

struct record_word {
    char text[24];
};

/* One line. The tick and the try identify it. */
struct run {
    struct record_word tick;
    uint32_t try_number; /* from 1 */
    int64_t start_s;     /* since 1970 */
    uint32_t seconds;
    enum run_state state;
    uint8_t status;               /* the exit status, for RUN_FAILED */
    char host[RECORD_HOST_BYTES]; /* printable ASCII without blanks */
};

struct record {
    struct run runs[RECORD_RUNS_MAX]; /* in the order of their claims */
    size_t count;
};

/* A text without words has no runs. Returns false if the text is no record; *out is then undefined. */
bool record_parse(const void *text, size_t len, struct record *out);

/* Appends the record's text. */
void record_format(const struct record *record, struct buffer *out);

/* Formats seconds since 1970 as 2027-01-02T03:00:00, with a Z if `is_utc`. */
struct record_word record_time(int64_t time_s, bool is_utc);

/* The word in the column RESULT. */
struct record_word record_result(const struct run *run);

/* Sets run->host, with a question mark for each byte that the column cannot hold. */
void record_set_host(struct run *run, const char *name);

bool record_is_same_tick(const struct run *a, const struct run *b);

/* These two return a line of the record, or NULL: the one with the tick and try of `run`, or the last one in a state. */
const struct run *record_find(const struct record *record, const struct run *run);
const struct run *record_last(const struct record *record, enum run_state state);

/* Replaces the run's line, or appends it. A full record drops its oldest line, but neither the last success nor the current
 * run. */
void record_put(struct record *record, const struct run *run);

void record_remove(struct record *record, size_t index);
