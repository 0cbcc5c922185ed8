/* SPDX-License-Identifier: Apache-2.0
 *
 * Errors with a sentence for the operator. Functions that can stop a start write that sentence to `error`.
 */
#pragma once

#include "common/buffer.h"

/* Appends a formatted sentence to `error`. The value of the expression is `result`. */
#define EXPLAIN(error, result, ...) ((void)buffer_printf(error, __VA_ARGS__), (enum err)(result))

/* The sentence in `error`, or the text of `err` if there is none. */
static inline const char *explanation(const struct buffer *error, enum err err)
{
    return error->data != NULL ? (const char *)error->data : err_text(err);
}
