/* SPDX-License-Identifier: Apache-2.0
 *
 * The metrics of the members, one table row each. Every replica shows all members, so one scrape target is enough
 * for the alerts.
 */
#include "server/http/metrics_health.h"

#include <inttypes.h>

#include "common/prometheus.h"

/* False: the value is unknown. */
typedef bool figure_fn(const struct health_member *member, double *out);

#define FIGURE(name, is_known, value)                                 \
    static bool name(const struct health_member *member, double *out) \
    {                                                                 \
        *out = (double)(value);                                       \
        return (is_known);                                            \
    }

FIGURE(get_up, true, member->has[RISK_UNREACHABLE] ? 0 : 1)
FIGURE(get_disk, member->version != NULL, member->disk_bytes)
FIGURE(get_disk_free, member->version != NULL, member->disk_free_bytes)
FIGURE(get_clock, member->has_clock, (double)member->clock_ahead_ms / 1000)
FIGURE(get_lag, member->has_lag, member->lag_entries)

static const struct figure {
    const char *name;
    const char *help;
    figure_fn *get;
} stats[] = {
    {"member_up", "1 if both this replica and the leader reach the member", get_up},
    {"member_disk_bytes", "size of the file system of the member's data folder", get_disk},
    {"member_disk_free_bytes", "free space in the file system of the data folder", get_disk_free},
    {"member_clock_ahead_seconds", "how far the member's clock is ahead of the agreed time",
     get_clock},
    {"member_lag_entries", "log entries that the member lacks, according to the leader", get_lag},
};

static enum err put_figure(struct buffer *out, const struct health *health,
                           const struct figure *figure)
{
    enum err err = prometheus_head(out, figure->name, "gauge", figure->help);

    for (size_t i = 0; i < health->member_count && err == ERR_OK; i++) {
        double value = 0;
        if (figure->get(&health->member[i], &value)) {
            err = buffer_printf(out, "quorumfs_%s{member=\"%" PRIu64 "\"} %.16g\n", figure->name,
                                health->member[i].id, value);
        }
    }
    return err;
}

static enum err put_versions(struct buffer *out, const struct health *health)
{
    enum err err = prometheus_head(out, "member_info", "gauge",
                                   "version of a member that is up, or unknown if it reports none");

    for (size_t i = 0; i < health->member_count && err == ERR_OK; i++) {
        const struct health_member *member = &health->member[i];
        if (!member->has[RISK_UNREACHABLE]) {
            err = buffer_printf(out,
                                "quorumfs_member_info{member=\"%" PRIu64 "\",version=\"%s\"} 1\n",
                                member->id, member->version != NULL ? member->version : "unknown");
        }
    }
    return err;
}

static enum err put_risks(struct buffer *out, const struct health *health)
{
    enum err err = prometheus_head(out, "member_risk", "gauge", "1 if the member has this problem");

    for (size_t i = 0; i < health->member_count * HEALTH_RISKS && err == ERR_OK; i++) {
        const struct health_member *member = &health->member[i / HEALTH_RISKS];
        enum health_risk risk = (enum health_risk)(i % HEALTH_RISKS);
        err = buffer_printf(out, "quorumfs_member_risk{member=\"%" PRIu64 "\",reason=\"%s\"} %d\n",
                            member->id, health_risk_name(risk), member->has[risk] ? 1 : 0);
    }
    return err;
}

static enum err put_state(struct buffer *out, const struct health *health)
{
    enum err err = prometheus_head(out, "health", "gauge",
                                   "1 if this replica sees the ensemble in this state");

    for (unsigned i = 0; i < HEALTH_STATES && err == ERR_OK; i++) {
        err = buffer_printf(out, "quorumfs_health{state=\"%s\"} %d\n",
                            health_state_name((enum health_state)i), health->state == i ? 1 : 0);
    }
    if (err == ERR_OK) {
        err = prometheus_head(out, "spare_voters", "gauge",
                              "voters that may still fail; negative if there is no majority");
    }
    if (err != ERR_OK) {
        return err;
    }
    return buffer_printf(out, "quorumfs_spare_voters %d\n", health->spare_voters);
}

enum err metrics_put_health(struct buffer *out, const struct health *health)
{
    enum err err = put_state(out, health);

    for (size_t i = 0; i < sizeof(stats) / sizeof(stats[0]) && err == ERR_OK; i++) {
        err = put_figure(out, health, &stats[i]);
    }
    if (err == ERR_OK) {
        err = put_versions(out, health);
    }
    if (err != ERR_OK) {
        return err;
    }
    return put_risks(out, health);
}
