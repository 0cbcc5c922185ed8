/* SPDX-License-Identifier: Apache-2.0
 *
 * The part of `quorumd --check` that asks whether a start would find enough space. Main thread only.
 */
#pragma once

#include "server/host/explain.h"

/* Fails with ERR_NO_SPACE and a sentence in `error` if the disks of the data directory lack the bytes or the inodes for a
 * start. The directory may be missing, but no replica may run on it. A store with its reserve needs no free bytes. */
enum err preflight_space(const char *data, struct buffer *error);
