/* SPDX-License-Identifier: Apache-2.0
 *
 * Rate-limited log lines about refused connections, which often retry at once and for days. Each reason is logged
 * once per host in ten minutes. At most 64 lines are logged in that time, because strangers control the text of
 * some reasons. `left_out=` counts the suppressed lines. Loop thread only.
 */
#pragma once

/* Logs at=AT event=EVENT WHO=ADDRESS reason="REASON" and the further `key=value` pairs of `format`. ADDRESS is
 * HOST:PORT, or anything without a port. */
void refusal_log(const char *at, const char *event, const char *who, const char *address,
                 const char *reason, const char *format, ...) __attribute__((format(printf, 6, 7)));
