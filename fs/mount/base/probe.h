/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds out what the kernel can do. It tries each feature, because distributions add features to old kernels and
 * containers forbid system calls. May be called from any thread.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buffer.h"
#include "common/base/err.h"

bool probe_has_pidfds(void);  /* pidfd_open(2): Linux 5.3, but not RHEL 8 */
bool probe_has_openat2(void); /* Linux 5.6, and RHEL 8 */

/* These fail with ERR_INVALID if a mount could not keep its promises. A sentence in `error` then names what is missing.
 * `init_flags` are those of the kernel's INIT request. */
enum err probe_check_calls(struct buffer *error);
enum err probe_check_fuse(uint32_t init_flags, struct buffer *error);
