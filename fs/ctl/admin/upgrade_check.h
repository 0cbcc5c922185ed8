/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides whether this release can be installed without an outage. The ensemble still runs the previous release then, so
 * it serves programs that this one will refuse. Does no I/O.
 */
#pragma once

#include "common/base/buffer.h"
#include "common/wire/wire.h"

struct upgrade_facts {
    uint32_t feature_level; /* of the ensemble */
    const Wire__Host *const *hosts;
    size_t host_count;
    const Wire__Hosts *last_page; /* says whether the list is complete */
};

/* Appends a line to `notes` for each obstacle, with its remedy, and for each old host that is offline. Returns the number
 * of obstacles. The caller checks notes->err. */
size_t upgrade_check(const struct upgrade_facts *facts, struct buffer *notes);
