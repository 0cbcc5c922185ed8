/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps work on local files off the event loop.
 */
#pragma once

#include "fs/ctl/core/ctl.h"

/* Calls a blocking function on another thread. Runs the loop meanwhile, so that a slow disk costs no session. Returns the
 * function's result and errno. */
bool blocking_call(struct ctl *ctl, bool (*function)(void *arg), void *arg);
