/* SPDX-License-Identifier: Apache-2.0
 *
 * Writes the health into the log and into the line "Status" of `systemctl status`.
 */
#include "server/host/health_log.h"

#include <string.h>
#include <xxhash.h>

#include "common/base/logging.h"
#include "common/host/systemd.h"
#include "server/ensemble/health.h"

/* Hashes the health. The figures for disk, clock and lag are left out, because they change all the time. Returns 0 if
 * the ensemble is healthy. */
static uint64_t fingerprint(const struct health *health)
{
    uint64_t hash = XXH3_64bits(health->refusal, strlen(health->refusal));

    for (size_t i = 0; i < health->reason_count; i++) {
        const uint64_t reason[] = {health->reason[i].risk, health->reason[i].member};
        hash = XXH3_64bits_withSeed(reason, sizeof reason, hash);
        if (health->reason[i].risk == RISK_CERTIFICATE) { /* The text changes at the expiry. */
            const char *text = health->reason[i].text;
            hash = XXH3_64bits_withSeed(text, strlen(text), hash);
        }
    }
    return health->state == HEALTH_WORKS ? 0 : hash;
}

void health_log_update(struct health_log *health_log, const struct replica *replica)
{
    struct health health;
    uint64_t before = health_log->seen;

    health_evaluate(replica, &health);
    health_log->seen = fingerprint(&health);
    if (health_log->seen != before) {
        return;
    }
    systemd_notify("STATUS=%s", health.summary);
    if (health_log->seen != health_log->logged) {
        health_log->logged = health_log->seen;
        logging_write(health.state == HEALTH_WORKS ? LOG_LEVEL_INFO : LOG_LEVEL_WARN, "daemon",
                      "health", "state=%s reason=\"%s\"", health_state_name(health.state),
                      health.summary);
    }
}
