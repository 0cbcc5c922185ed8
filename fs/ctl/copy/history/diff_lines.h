/* SPDX-License-Identifier: Apache-2.0
 *
 * Prints the lines in which two versions of a file differ, as `diff -u` does. One process of diff(1) compares many files, so the
 * output waits in a queue. Other text for stdout must go through that queue too, to keep its place.
 */
#pragma once

#include "common/base/array.h"
#include "fs/ctl/core/ctl.h"

struct diff_version {
    const char *path; /* NULL if this version has no such file */
    const char *when; /* follows the path in the heading */
    const struct buffer *data;
};

/* Two versions in the queue. */
struct diff_pair {
    char *before;    /* the text before their lines */
    char *labels[2]; /* their headings */
    int files[2];    /* their data */
};

/* Starts zeroed. The fields are private. */
struct diff_lines {
    ARRAY(struct diff_pair) pairs;
    size_t bytes;       /* of their data */
    struct buffer text; /* follows the last pair */
};

/* Queues two versions, whose data must differ, and copies them. Returns false after it has printed an error. */
bool diff_lines_add(struct diff_lines *lines, const struct diff_version versions[2]);

/* Prints text on stdout, after the lines of all versions so far. */
void diff_lines_printf(struct diff_lines *lines, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Prints the queue, and frees it. Call this at the end, and before a message on stderr. Returns false after an error, which is
 * printed unless stdout itself has failed. */
bool diff_lines_flush(struct diff_lines *lines);
