/* SPDX-License-Identifier: Apache-2.0
 *
 * Helpers for errors that come with an explanation for the operator. The explanation is one sentence in the parameter
 * `error`. A function has this parameter if its failure can prevent the replica from starting.
 */
#pragma once

#include "common/base/buffer.h"

/* Appends a formatted sentence to `error`. The value of the expression is `result`. */
#define EXPLAIN(error, result, ...) (buffer_printf(error, __VA_ARGS__), (enum err)(result))

/* The sentence in `error`, or the text of `err` if there is none. */
static inline const char *explanation(const struct buffer *error, enum err err)
{
    return error->data != NULL ? (const char *)error->data : err_text(err);
}
