/* SPDX-License-Identifier: Apache-2.0
 *
 * A list of the host's processes with their groups and sessions. Linux cannot list the members of either.
 */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

#include "common/base/array.h"

struct census_row {
    pid_t session;
    pid_t group;
    pid_t pid;
};

/* The rows are ordered by their fields. Starts zeroed. */
NAMED_ARRAY(census, struct census_row);

/* Consecutive rows. They are valid until the next census_take. */
struct census_part {
    const struct census_row *rows;
    size_t count;
};

/* Replaces the rows. Reads only the names in /proc, so it cannot block. Returns false if /proc cannot be opened. */
bool census_take(struct census *census);

struct census_part census_session(const struct census *census, pid_t session);
struct census_part census_group(const struct census *census, pid_t session, pid_t group);
