/* SPDX-License-Identifier: Apache-2.0
 *
 * Remembers the versions of a host, and tells a rollback from a removal. See takeover.h.
 */
#include "fs/ctl/agent/install/takeover.h"

#include <string.h>

/* Returns versions->count for an unknown version. */
static size_t find(const struct versions *versions, uint64_t hash)
{
    size_t index = 0;

    while (index < versions->count && versions->known[index].hash != hash) {
        index++;
    }
    return index;
}

void takeover_note_version(struct versions *versions, uint64_t hash)
{
    size_t index = find(versions, hash);

    if (index == 0 && versions->count != 0) {
        return;
    }
    struct known_version version = {.hash = hash, .serial = ++versions->serial};
    if (index < versions->count) {
        version = versions->known[index];
    } else if (versions->count < VERSIONS_MAX) {
        versions->count++;
    } else {
        index--;
    }
    memmove(&versions->known[1], &versions->known[0], index * sizeof version);
    versions->known[0] = version;
}

bool takeover_ends(const struct takeover *takeover, const struct versions *versions, uint64_t hash)
{
    size_t index = find(versions, hash);
    bool ran_before = index < versions->count && versions->known[index].serial < takeover->serial;
    /* The first install usually takes every name over, and no deploy rolls it back. */
    bool is_recent = takeover->serial == versions->serial && takeover->serial != SERIAL_FIRST;

    return takeover->type != 0 && (takeover->is_by_check || is_recent || ran_before);
}
