/* SPDX-License-Identifier: Apache-2.0
 *
 * The file `.quorumfs/metrics`: figures of this mount for Prometheus.
 */
#pragma once

#include "fs/mount/tasks/task.h"

void metrics_text(struct task *task);
