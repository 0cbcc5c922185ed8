/* SPDX-License-Identifier: Apache-2.0
 *
 * Answers the kernel while a new mount process cannot take over, because it finds no replica. Programs then get an error
 * instead of waiting without end, and the mount and its open files stay usable for later.
 */
#pragma once

#include <stdbool.h>

#include "fs/mount/base/handover.h"

/* Fails the waiting requests of the inherited FUSE connection with ETIMEDOUT. Does not block. Returns false if the
 * filesystem was unmounted. */
bool turn_away(int device, struct handover *handover);
