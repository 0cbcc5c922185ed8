/* SPDX-License-Identifier: Apache-2.0
 *
 * The transactions of a deploy: its change, its rollback, and the rollback of an unfinished deploy.
 *
 * *out_zxid must be 0. It becomes the transaction's entry, or stays 0 if the path has that version already. Each function
 * fails with ERR_LOCK_LOST if the lock is gone, and with ERR_SUPERSEDED if somebody else has changed the path after
 * machine.state_zxid. It sets deploy->has_printed_error if it has explained its failure. After a success, call
 * deploy_note_change.
 */
#pragma once

#include "fs/ctl/deploy/deploy_context.h"

/* DO_CHANGE: gives the path the content of the local directory, or its version of --at, and prints the differences. A dry
 * run only prints them. */
enum err deploy_change(struct deploy *deploy, uint64_t *out_zxid);

/* Returns why the deploy has failed, for the history. */
const char *deploy_failure_cause(const struct deploy *deploy);

/* DO_ROLL_BACK: gives the path its version of machine.base_zxid again, except the excluded names. */
enum err deploy_roll_back(struct deploy *deploy, uint64_t *out_zxid);

/* DO_CLEAR: the same after an unfinished deploy, but keeps the paths of deploy_find_kept. Fails with ERR_HISTORY_EXPIRED
 * if the history has dropped that version. */
enum err deploy_clear(struct deploy *deploy, uint64_t *out_zxid);
