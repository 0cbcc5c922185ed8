/* SPDX-License-Identifier: Apache-2.0
 *
 * The health and the figures of each member, for Prometheus.
 */
#ifndef QUORUMFS_HTTP_METRICS_HEALTH_H
#define QUORUMFS_HTTP_METRICS_HEALTH_H

#include "common/buffer.h"
#include "server/ensemble/health.h"

/* Appends them. A figure that a member does not report has no line. ERR_MEMORY. */
enum err metrics_put_health(struct buffer *out, const struct health *health);

#endif
