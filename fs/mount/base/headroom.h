/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps file data from taking the last memory. A program gets ENOMEM for its data, but the messages that carry the data to and from a
 * replica are ordinary allocations, whose failure ends the mount.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

/* True if this many bytes of file data would leave memory for the messages in flight. Small amounts always count as fitting. */
bool headroom_allows(size_t bytes);
