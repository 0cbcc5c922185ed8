/* SPDX-License-Identifier: Apache-2.0
 *
 * Implements `quorumfs --reload [PID]`, which asks running mounts to switch to the installed program.
 */
#pragma once

/* `pid` names the supervisor of one mount. NULL selects every mount whose program has been replaced by this one. Returns the
 * exit code, which is 1 if a mount cannot switch. Standard error then has the remedy. */
int ask_reload(const char *pid);
