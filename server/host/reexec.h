/* SPDX-License-Identifier: Apache-2.0
 *
 * Replaces the process by a new run of the same program. That is the only way out of an entry that is half applied.
 */
#pragma once

#include <stdbool.h>

/* Call first in main. */
void reexec_init(char **argv);

/* Starts the program anew with the same pid, or exits with 1 if that fails. */
_Noreturn void reexec(void);

/* True for the first call in a process that reexec has started. */
bool reexec_take_mark(void);
