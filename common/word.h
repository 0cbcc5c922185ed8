/* SPDX-License-Identifier: Apache-2.0
 *
 * The user-visible words for protocol values, in the attributes of a mount and the output of quorumctl. Pure;
 * returned strings are static.
 */
#pragma once

#include <stddef.h>

#include "common/err.h"
#include "common/wire.h"

/* An unknown number gives "none". */
const char *word_of_kind(Wire__Kind kind);

/* `persistent`, `session`, `fd`, `process`, `parent`, `group`. An unknown number gives "session", because every
 * lifetime but `persistent` ends with the session at the latest. */
const char *word_of_lifetime(Wire__Lifetime lifetime);

/* ERR_INVALID: there is no such word; *out unchanged. */
enum err word_to_lifetime(const char *word, size_t len, Wire__Lifetime *out);
