/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl once --check: tells a monitor whether a job still succeeds.
 */
#pragma once

#include "fs/ctl/core/ctl.h"

/* Connects, and prints the answer. Returns CTL_OK if a run has succeeded within `age_ms_max`, CTL_FAILED if none has, and
 * CTL_BROKEN if that is unknown. Call after ctl_path. */
enum ctl_exit once_check(struct ctl *ctl, uint64_t age_ms_max);
