/* SPDX-License-Identifier: Apache-2.0
 *
 * Groups the hosts of a path by the version that they run. A host reports the zxid at which it has read its files, so a fleet
 * runs few versions under many zxids. The caller reads the history.
 */
#pragma once

#include "common/base/limits.h"
#include "common/wire/wire.h"

#define VERSIONS_LISTED_MAX 16u /* for one path; each costs a read of the history */

/* A change of the path. Its texts are empty if it has none, or if they are hidden. */
struct version_change {
    uint64_t zxid; /* 0 if the history does not show it */
    int64_t time_ns;
    char note[NOTE_BYTES_MAX + 1];
    char stop_cause[NOTE_BYTES_MAX + 1];
    bool is_deploy;
    bool is_rollback;
    uint64_t undone_zxid; /* the deploy that the note of a rollback names, or 0 */
};

struct running_version {
    struct version_change change;
    struct version_change
        restored; /* the change to which a deploy's rollback has returned, or zeroed */
    uint64_t hosts;
};

struct versions {
    size_t count;
    /* The newest first. The last one may have no change, and then stands for all older versions. */
    struct running_version items[VERSIONS_LISTED_MAX];
};

/* Returns the last change of the path up to `zxid`, which is not 0. */
typedef struct version_change versions_find_fn(void *arg, uint64_t zxid);

struct version_change versions_change_of(const Wire__LoggedChange *logged);

/* True if the host is online, and has applied a version. */
bool versions_count_host(const Wire__HostReport *report);

/* `zxids` has the running_zxid of each such host, and gets sorted. */
void versions_list(uint64_t *zxids, size_t count, versions_find_fn *find, void *arg,
                   struct versions *out);
