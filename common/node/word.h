/* SPDX-License-Identifier: Apache-2.0
 *
 * The user-visible words for protocol values, as used in the attributes of a mount and the output of quorumctl. The
 * functions are pure and return static strings.
 */
#pragma once

#include <stddef.h>

#include "common/base/err.h"
#include "common/wire/wire.h"

/* Returns "none" for an unknown kind. */
const char *word_of_kind(Wire__Kind kind);

/* Returns the value of user.znode.lifetime, such as "persistent". Returns "session" for an unknown number. That
 * is the best guess, because no lifetime except "persistent" outlasts the session. */
const char *word_of_lifetime(Wire__Lifetime lifetime);

/* Fails with ERR_INVALID if the word is unknown, and then leaves *out unchanged. */
enum err word_to_lifetime(const char *word, size_t len, Wire__Lifetime *out);
