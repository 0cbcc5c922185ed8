/* SPDX-License-Identifier: Apache-2.0
 *
 * Prints the lines in which two versions of a file differ.
 */
#pragma once

#include "fs/ctl/core/ctl.h"

struct diff_version {
    const char *path; /* NULL if this version has no such file */
    const char *when; /* follows the path in the heading */
    const struct buffer *data;
};

/* Writes the output of `diff -u` to stdout. Returns false after it has printed an error. */
bool diff_lines_print(const struct diff_version versions[2]);
