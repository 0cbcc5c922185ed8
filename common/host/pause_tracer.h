/* SPDX-License-Identifier: Apache-2.0
 *
 * The child that holds the paused processes. Only pause.c uses it.
 */
#pragma once

#include "common/host/pause.h"

void pause_rows_sort(struct pause_rows *rows);

/* Returns NULL if the sorted rows lack the pid. */
const struct pause_row *pause_rows_find(const struct pause_rows *rows, pid_t pid);

/* Answers the rounds that arrive on the socket, and closes all other descriptors. At the socket's end, it kills the processes
 * of the last round. */
_Noreturn void pause_tracer_run(int socket);
