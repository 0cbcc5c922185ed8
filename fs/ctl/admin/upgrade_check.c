/* SPDX-License-Identifier: Apache-2.0
 *
 * See upgrade_check.h.
 */
#include "fs/ctl/admin/upgrade_check.h"

#include <inttypes.h>

#include "common/base/version.h"
#include "fs/ctl/core/print.h"

static size_t check_level(uint32_t level, struct buffer *notes)
{
    if (level >= FEATURE_LEVEL_MIN) {
        return 0;
    }
    buffer_printf(notes,
                  "the ensemble has feature level %u, and needs %u: install " QUORUMFS_RELEASE_MIN
                  " on each replica, remove feature_level from its quorumd.conf, and restart it\n",
                  level, FEATURE_LEVEL_MIN);
    return 1;
}

/* An offline host has no job that a refusal could stop. */
static size_t check_host(const Wire__Host *host, struct buffer *notes)
{
    const char *version = host->version.len != 0 ? ESCAPED(host->version) : "an unknown version";

    if (!version_is_too_old(host->version.data, host->version.len)) {
        return 0;
    }
    if (!host->connected) {
        buffer_printf(notes, "%s is offline, and last ran %s: upgrade it before it returns\n",
                      ESCAPED(host->name), version);
        return 0;
    }
    buffer_printf(notes,
                  "%s runs %s: install " QUORUMFS_RELEASE_MIN " there, restart its agents and "
                  "services, and let its locks end, which its mounts await before a reload\n",
                  ESCAPED(host->name), version);
    return 1;
}

static size_t check_list(const Wire__Hosts *page, struct buffer *notes)
{
    for (size_t i = 0; i < page->n_unheard; i++) {
        buffer_printf(notes,
                      "member %" PRIu64
                      " is unreachable, so its hosts are unknown: start it, or remove it\n",
                      page->unheard[i]);
    }
    if (page->is_full) {
        buffer_printf(
            notes,
            "the list of hosts is full, so some are unknown: check their versions by hand\n");
    }
    return page->n_unheard + (page->is_full ? 1 : 0);
}

size_t upgrade_check(const struct upgrade_facts *facts, struct buffer *notes)
{
    size_t obstacles = check_level(facts->feature_level, notes);

    for (size_t i = 0; i < facts->host_count; i++) {
        obstacles += check_host(facts->hosts[i], notes);
    }
    return obstacles + check_list(facts->last_page, notes);
}
