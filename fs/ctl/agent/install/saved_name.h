/* SPDX-License-Identifier: Apache-2.0
 *
 * Remembers the agent's name in its private directory, to notice that the host's name has changed.
 *
 * db1 boots as localhost, because DHCP is late. It would lose the section [db1], and install the values of a replica. So it
 * refuses each version, and reports that as localhost. Once it is db1 again, it withdraws that report.
 *
 * A name counts only on the machine that has saved it, because a machine from an image has the image's files. The
 * functions block.
 */
#pragma once

#include "common/base/limits.h"

/* A name is empty if it is unknown, or if it is the present one. */
struct saved_names {
    char installed[HOST_NAME_BYTES_MAX + 1]; /* at the last installation */
    char tried[HOST_NAME_BYTES_MAX + 1];     /* at a later start, which has installed nothing */
};

/* `dir` is the private directory, and `name` the present name. */
void saved_name_read(const char *dir, const char *name, struct saved_names *out);

/* These two ignore errors, because a full disk must not fail a version that works. */
void saved_name_note_start(const char *dir, const char *name, const struct saved_names *names);
void saved_name_note_commit(const char *dir, const char *name);
