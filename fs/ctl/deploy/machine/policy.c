/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks that a deploy may begin, and sizes its stages. See policy.h.
 */
#include "fs/ctl/deploy/machine/policy.h"

#include <string.h>
#include <sys/param.h>

#include "common/base/plant.h"

/* A host whose name is hidden from this client might match any pattern. */
static bool has_running_match(const struct fleet *fleet, ProtobufCBinaryData pattern)
{
    for (size_t i = 0; i < fleet->host_count; i++) {
        const Wire__HostReport *report = fleet->hosts[i].report;
        if (!fleet_is_away(report) &&
            (report->host.len == 0 || fleet_matches(pattern, report->host))) {
            return true;
        }
    }
    return false;
}

ProtobufCBinaryData policy_missing_canary(const struct fleet *fleet)
{
    ProtobufCBinaryData patterns = fleet->canaries;

    for (size_t at = 0; at < patterns.len;) {
        const uint8_t *begin = patterns.data + at;
        const uint8_t *comma = memchr(begin, ',', patterns.len - at);
        size_t len = comma != NULL ? (size_t)(comma - begin) : patterns.len - at;
        if (!has_running_match(fleet, wire_bytes(begin, len))) {
            return wire_bytes(begin, len);
        }
        at += len + 1;
    }
    return wire_bytes(NULL, 0);
}

enum deploy_result policy_check_hosts(const struct deploy_policy *policy, const struct fleet *fleet)
{
    uint64_t online = fleet_count_online(fleet);

    if (online < share_rounded_up(policy->required, fleet_count_known(fleet))) {
        return DEPLOY_TOO_FEW;
    }
    if (online == 0 && !policy->allows_no_hosts && !policy->aborts) {
        return DEPLOY_NO_HOSTS;
    }
    return policy_missing_canary(fleet).len == 0 ? DEPLOY_DONE : DEPLOY_NO_CANARY;
}

uint32_t policy_batch(const struct deploy_policy *policy, const struct fleet *fleet)
{
    return (uint32_t)share_rounded_up(policy->batch, MAX(fleet_count_online(fleet), 1));
}

static struct share share_of(const struct deploy_policy *policy, uint32_t stage,
                             const struct fleet *fleet)
{
    if (stage == policy_stage_count(policy)) {
        return (struct share){.is_percent = true, .value = SHARE_WHOLE};
    }
    struct share share = policy->shares[stage - 1 - (policy->canaries.len != 0)];
    /* The user wants stages, and has perhaps left out a percent sign. */
    if (stage == 1 && !share.is_percent && share.value >= fleet_count_online(fleet)) {
        share.value = PLANT(FIRST_STAGE_TAKES_ALL, share.value, 1);
    }
    return share;
}

static void add_by_rank(const struct deploy_policy *policy, uint32_t stage, struct fleet *fleet)
{
    if (!policy_is_canary_stage(policy, stage)) {
        fleet_widen(fleet, share_of(policy, stage, fleet));
    }
}

/* Adds the hosts that are to prove a path or a value. The pinned version, to which an abort returns, needs no proof. */
static void add_for_proof(const struct deploy_policy *policy, uint32_t stage, struct fleet *fleet)
{
    if (policy->aborts) {
        return;
    }
    if (!policy_is_canary_stage(policy, stage)) {
        fleet_cover_paths(fleet);
    }
    if (stage == 1) {
        fleet_cover_lines(fleet);
    }
}

/* The hosts for a proof join the first batch, because only that one is rolled back. In a later one, they take places. */
static void add_hosts(const struct deploy_policy *policy, uint32_t stage, struct fleet *fleet)
{
    struct fleet_batches *batches = &fleet->batches;

    batches->room =
        batches->size != 0 ? PLANT(BATCH_TAKES_STAGE, UINT64_MAX, batches->size) : UINT64_MAX;
    if (batches->number > 1) {
        add_for_proof(policy, stage, fleet);
        add_by_rank(policy, stage, fleet);
        return;
    }
    add_by_rank(policy, stage, fleet);
    batches->room = UINT64_MAX;
    add_for_proof(policy, stage, fleet);
}

void policy_widen(const struct deploy_policy *policy, uint32_t stage, struct fleet *fleet)
{
    struct fleet_batches *batches = &fleet->batches;
    bool is_last = stage == policy_stage_count(policy);

    if (is_last && batches->size == 0) {
        fleet->reach.is_all = true;
        return;
    }
    batches->number += batches->size != 0;
    batches->has_next = false;
    add_hosts(policy, stage, fleet);
    if (fleet->counts[STANDING_OUTSIDE] == 0) {
        fleet->reach.is_all = is_last;
        batches->has_next = false;
    }
}

enum err policy_plan(const struct deploy_policy *policy, struct fleet *fleet)
{
    TRY(fleet_look(fleet, fleet->table, /* now_ms */ 1));
    for (uint32_t stage = 1; stage <= policy_stage_count(policy);) {
        policy_widen(policy, stage, fleet);
        enum standing inside = fleet->reach.is_all ? STANDING_OUTSIDE : STANDING_PENDING;
        for (struct fleet_host *host = fleet->hosts; host < fleet->hosts + fleet->host_count;
             host++) {
            if (host->standing >= inside && host->planned_stage == 0) {
                host->planned_stage = stage;
                host->planned_batch = fleet->batches.number;
            }
        }
        stage += !fleet->batches.has_next;
    }
    return ERR_OK;
}
