/* SPDX-License-Identifier: Apache-2.0
 *
 * Writes metrics in the Prometheus text format.
 */
#include "common/host/prometheus.h"

#include <inttypes.h>

void prometheus_head(struct buffer *out, const char *name, const char *type, const char *help)
{
    buffer_printf(out, "# HELP quorumfs_%s %s\n# TYPE quorumfs_%s %s\n", name, help, name, type);
}

void prometheus_value(struct buffer *out, const char *name, const char *labels, uint64_t value)
{
    if (labels[0] != '\0') {
        buffer_printf(out, "quorumfs_%s{%s} %" PRIu64 "\n", name, labels, value);
    } else {
        buffer_printf(out, "quorumfs_%s %" PRIu64 "\n", name, value);
    }
}

void prometheus_histogram(struct buffer *out, const char *name, const char *labels,
                          const struct histogram *from)
{
    const char *comma = labels[0] != '\0' ? "," : "";
    uint64_t count = 0;

    for (size_t i = 0; i < HISTOGRAM_BUCKETS; i++) {
        count += from->bucket[i];
        buffer_printf(out, "quorumfs_%s_bucket{%s%sle=\"%g\"} %" PRIu64 "\n", name, labels, comma,
                      (double)histogram_bound_us(i) / 1e6, count);
    }
    count += from->longer;
    buffer_printf(out,
                  "quorumfs_%s_bucket{%s%sle=\"+Inf\"} %" PRIu64
                  "\nquorumfs_%s_sum{%s} %g\nquorumfs_%s_count{%s} %" PRIu64 "\n",
                  name, labels, comma, count, name, labels, (double)from->total_us / 1e6, name,
                  labels, count);
}
