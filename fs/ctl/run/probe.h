/* SPDX-License-Identifier: Apache-2.0
 *
 * One run of the command of --health:
 *
 *     keeper ---- probe ---- /bin/sh -c COMMAND ---- curl
 *
 * The probe is a process that ends only after everything that the command has started. A process group would not do,
 * because timeout(1) and setsid(1) leave it. And the keeper could not tell their orphans from the program's workers.
 */
#pragma once

#include <sys/types.h>

/* Starts a probe, and returns its pid, or -1 with errno. Both outputs of the command go to `output`. The probe exits with
 * the command's status, as a shell reports it. SIGTERM and the caller's death make it end the command early. */
pid_t probe_start(const char *command, int output);
