/* SPDX-License-Identifier: Apache-2.0
 *
 * Metrics in the Prometheus text format. The functions add the prefix quorumfs_ to every name.
 */
#pragma once

#include <stdint.h>

#include "common/base/buffer.h"
#include "common/base/err.h"
#include "common/host/histogram.h"

/* Appends the HELP and TYPE lines of a metric. `type` is gauge, counter or histogram. */
void prometheus_head(struct buffer *out, const char *name, const char *type, const char *help);
/* `labels` is empty, or NAME="VALUE",... */
void prometheus_value(struct buffer *out, const char *name, const char *labels, uint64_t value);
/* Appends a histogram, with its durations in seconds. */
void prometheus_histogram(struct buffer *out, const char *name, const char *labels,
                          const struct histogram *from);
