/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds out how this host runs the replica as a service (packaging/systemd, packaging/user). Call from the main thread
 * only.
 */
#pragma once

#include <pwd.h>
#include <stdbool.h>

#define SERVICE_DIR "/etc/quorumfs" /* directory of the service's configuration */

/* Returns the service's own user, or NULL if no package has set one up. Valid until the next getpwnam. */
const struct passwd *service_user(void);
/* True if the systemd unit is installed, and the administrator has neither replaced nor extended it. */
bool service_is_as_shipped(void);
