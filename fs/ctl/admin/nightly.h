/* SPDX-License-Identifier: Apache-2.0
 *
 * Turns on the nightly snapshot of a host that has become a replica.
 */
#pragma once

/* Says where the snapshots go, or what the user has to do. The replica works without them, so a failure is only a warning. */
void nightly_enable(void);
