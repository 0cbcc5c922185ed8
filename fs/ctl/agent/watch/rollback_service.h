/* SPDX-License-Identifier: Apache-2.0
 *
 * Lets `rollout wait --undo` tell the watch that has started it. Such a watch installs nothing and must see every
 * change, so pins do not hold it back (docs/reference/deploys.md, "Rolling back automatically"). The watch names an empty
 * file in the environment, and the command makes that file longer.
 */
#pragma once

#include "fs/ctl/core/ctl.h"

/* The watch calls this before a command. If `is_offered` is set and the file can be created, stores its name in
 * *out_name, which must start zeroed. */
void rollback_service_offer(bool is_offered, struct buffer *out_name);

/* The watch calls this after the command. Removes the file and frees its name. */
bool rollback_service_has_accepted(struct buffer *name);

/* `rollout wait --undo` calls this. Does nothing unless a watch has made the offer. */
void rollback_service_accept(void);
