/* SPDX-License-Identifier: Apache-2.0
 *
 * Logs refused connections with a rate limit, because refused clients often retry at once and for days. Each reason is
 * logged once per host in ten minutes. At most 64 lines are logged in that time. This cap is needed because an
 * untrusted peer can vary the text of some reasons, and could otherwise flood the log. `left_out=` counts the
 * suppressed lines. Call from the loop thread only.
 */
#pragma once

/* Logs at=AT event=EVENT WHO=ADDRESS reason="REASON", followed by the `key=value` pairs of `format`. ADDRESS is
 * HOST:PORT, or any text without a port. */
void refusal_log(const char *at, const char *event, const char *who, const char *address,
                 const char *reason, const char *format, ...) __attribute__((format(printf, 6, 7)));
