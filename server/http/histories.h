/* SPDX-License-Identifier: Apache-2.0
 *
 * The metrics of the directories with a history.
 */
#pragma once

#include "common/buffer.h"

struct replica;

/* Appends the size of each history. ERR_MEMORY. */
enum err histories_metrics(struct replica *replica, struct buffer *out);
