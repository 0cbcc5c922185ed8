/* SPDX-License-Identifier: Apache-2.0
 *
 * Prometheus metrics for the health of the ensemble and of each member.
 */
#pragma once

#include "common/buffer.h"
#include "server/ensemble/health.h"

/* Appends the metrics to `out`, omitting values that a member does not report. ERR_MEMORY. */
enum err metrics_put_health(struct buffer *out, const struct health *health);
