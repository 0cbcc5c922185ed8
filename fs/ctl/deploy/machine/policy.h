/* SPDX-License-Identifier: Apache-2.0
 *
 * Applies the options of a deploy to a fleet. No function here does I/O.
 */
#pragma once

#include "fs/ctl/deploy/machine/fleet.h"

/* The results after DEPLOY_PARTIAL are failures. */
enum deploy_result {
    DEPLOY_DONE,        /* the change is kept; also "no failure so far" */
    DEPLOY_PARTIAL,     /* it is kept, although more hosts lack it than the user tolerates */
    DEPLOY_REFUSED,     /* a check, a reload or a service has failed on hosts */
    DEPLOY_INCOMPLETE,  /* too few hosts have answered, or the wait for the lock is over */
    DEPLOY_TOO_FEW,     /* --require is not met */
    DEPLOY_NO_HOSTS,    /* no online host watches the path */
    DEPLOY_NO_CANARY,   /* a pattern matches no online host */
    DEPLOY_CUT_OFF,     /* the session has ended, and the stage with it */
    DEPLOY_SUPERSEDED,  /* somebody else has changed the path, or has taken the lock */
    DEPLOY_ABORTED,     /* somebody else has run --abort */
    DEPLOY_INTERRUPTED, /* by a signal */
    DEPLOY_FAILED,      /* any other error */
};

/* The options that decide how a change spreads. */
struct deploy_policy {
    struct buffer canaries; /* patterns as in a RolloutOp; empty: none */
    size_t share_count;
    struct share shares[SHARES_MAX]; /* the stages between the canaries and the rest */
    struct share batch;              /* the hosts that move at a time; 0: a whole stage */
    struct share tolerance;
    struct share required;
    uint64_t bake_ms;
    uint64_t pause_ms; /* between two batches */
    uint64_t wait_ms;  /* the limit of each wait */
    bool has_limit;    /* the user has chosen wait_ms */
    bool allows_no_hosts;
    bool aborts; /* only roll back another deploy */
};

static inline uint32_t policy_stage_count(const struct deploy_policy *policy)
{
    return (uint32_t)((policy->canaries.len != 0) + policy->share_count + 1);
}

static inline bool policy_is_canary_stage(const struct deploy_policy *policy, uint32_t stage)
{
    return stage == 1 && policy->canaries.len != 0;
}

/* Returns DEPLOY_DONE, DEPLOY_TOO_FEW, DEPLOY_NO_HOSTS or DEPLOY_NO_CANARY for the last look. */
enum deploy_result policy_check_hosts(const struct deploy_policy *policy,
                                      const struct fleet *fleet);

/* Returns a pattern of the canaries that matches no online host, or an empty text. */
ProtobufCBinaryData policy_missing_canary(const struct fleet *fleet);

/* Returns the size of a batch for the last look, or 0 without that option. */
uint32_t policy_batch(const struct deploy_policy *policy, const struct fleet *fleet);

/* Widens fleet->reach to this stage, or by its next batch. */
void policy_widen(const struct deploy_policy *policy, uint32_t stage, struct fleet *fleet);

/* For a dry run, after fleet_survey: sets fleet_host.planned_stage and planned_batch, as if all watched paths changed. */
enum err policy_plan(const struct deploy_policy *policy, struct fleet *fleet);
