/* SPDX-License-Identifier: Apache-2.0
 *
 * `quorumd --check`: finds the errors that would stop a start, without starting. Main thread only.
 */
#pragma once

#include <stdbool.h>

#include "common/host/validity.h"
#include "server/host/config.h"

struct preflight_result {
    bool is_running; /* a replica is running on the data directory */
    struct validity certificates;
};

/* Checks the addresses, the certificates and the data directory, without changing anything. The directory must be writable,
 * and have the right identity and enough space. Its log and tree must be intact and must match. If a replica is running
 * on the directory, the space, the log and the tree are not checked. The ports and the lock of that replica cause no
 * error, because a restart would release them. Before the ensemble has formed, an unresolvable member name is an error
 * too. */
enum err preflight(const struct config *config, struct preflight_result *out, struct buffer *error);
