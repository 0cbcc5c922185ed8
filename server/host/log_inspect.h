/* SPDX-License-Identifier: Apache-2.0
 *
 * Inspects the log of a stopped replica. Thread: any.
 */
#pragma once

#include "server/host/config.h"
#include "server/log/log.h"

/* Like log_open, but changes no file. `give_up_damaged`: as in log_options. The caller closes the
 * log. Only one may be open at a time. */
enum err log_inspect_open(const struct config *config, bool give_up_damaged, struct log **out,
                          struct log_state *state, struct buffer *error);
