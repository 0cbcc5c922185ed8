/* SPDX-License-Identifier: Apache-2.0
 *
 * The shared steps of the state machine. A function that returns an action has entered the state of that action.
 * step_after_X takes agent->event as the result of the state X.
 */
#pragma once

#include "fs/ctl/agent/machine/agent.h"

#define PROOF_MS 10000u /* without retry_ms, a reloaded service has this long to be healthy */

#define PROBE_AGAIN_MS 500u

/* ---- agent_step.c ---- */

struct agent_action step_enter_at(struct agent *agent, enum agent_state state, enum agent_do kind,
                                  uint64_t at_ms);
struct agent_action step_enter(struct agent *agent, enum agent_state state, enum agent_do kind);
struct agent_action step_run_check(struct agent *agent, enum agent_state state, enum agent_do kind);

/* True if the check has passed or failed, and was neither killed nor kept from starting. */
bool step_has_check_ended(const struct agent *agent);

/* Call this after a reload. If the unit was left down, `exec` runs once it has started. */
void step_note_skipped_exec(struct agent *agent);

/* Awaits the unit in AGENT_AWAITING_UNIT, and reloads it in the other states. */
struct agent_action step_use_unit(struct agent *agent, enum agent_state state);

/* Repeats that action after AGENT_TOO_EARLY. */
struct agent_action step_await_young_unit(struct agent *agent);

bool step_has_probes(const struct agent *agent);

/* Returns the result of the last probe, but PROBE_STOPPED for a unit that had exited before the change. */
enum probe step_judge_probe(const struct agent *agent);

bool step_has_probe_passed(const struct agent *agent);

/* Begins a series of probes without a time limit. */
struct agent_action step_probe(struct agent *agent, enum agent_state state, enum series series);

/* Call this after a reload. Returns false if its event has the result already. */
bool step_begin_proof(struct agent *agent);

/* True if a held host should try the pinned version now. */
bool step_is_fallback_due(const struct agent *agent);

/* True if this round takes a held host back to the pinned version. */
bool step_is_fallback(const struct agent *agent);

/* The first probe of step_begin_proof. */
struct agent_action step_probe_when_settled(struct agent *agent, enum agent_state state);

/* Plans the next routine probe after this one. */
void step_plan_probe(struct agent *agent);

/* Returns true if the series needs another probe. */
bool step_take_probe(struct agent *agent);

/* ---- agent_rollback.c ---- */

struct agent_action step_release(struct agent *agent);

/* Reports the result if the round has one. */
struct agent_action step_report(struct agent *agent);

/* Reports a transient failure, and has the round repeated after a pause. */
void step_plan_back_off(struct agent *agent);

/* Leaves the host as it is until the next try. */
struct agent_action step_back_off(struct agent *agent);

struct agent_action step_after_proving_back(struct agent *agent);
struct agent_action step_after_reloading_back(struct agent *agent);
struct agent_action step_after_preparing_back(struct agent *agent);
struct agent_action step_after_cleaning(struct agent *agent);
struct agent_action step_after_restoring(struct agent *agent);

/* Takes the result of AGENT_DO_RESTORE. Returns false if that must be tried again. */
bool step_take_restored(struct agent *agent);

/* Ends the round, after rolling back all that this or an earlier round has not committed. */
struct agent_action step_finish(struct agent *agent);

struct agent_action step_finish_as(struct agent *agent, enum agent_outcome outcome);

/* ---- agent_apply.c ---- */

struct agent_action step_after_committing(struct agent *agent);
struct agent_action step_after_proving(struct agent *agent);
struct agent_action step_after_reloading(struct agent *agent);
struct agent_action step_after_reinstalling(struct agent *agent);
struct agent_action step_after_rechecking(struct agent *agent);
struct agent_action step_after_installing(struct agent *agent);
struct agent_action step_after_awaiting_unit(struct agent *agent);
struct agent_action step_after_comparing(struct agent *agent);
struct agent_action step_after_checking(struct agent *agent);
struct agent_action step_after_preparing(struct agent *agent);
struct agent_action step_after_assessing(struct agent *agent);
struct agent_action step_after_resetting(struct agent *agent);
struct agent_action step_after_confirming(struct agent *agent);
struct agent_action step_after_fetching(struct agent *agent);
