/* SPDX-License-Identifier: Apache-2.0
 *
 * Takes the secrets out of the stored keys, for a snapshot and its restore. Such a key keeps its name and its limits, and
 * has a negative added_ns. It awaits a secret: adding it again gives it one, and keeps those limits.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/limits.h"
#include "common/base/version.h"

#define FEATURE_AWAITED_SECRETS FEATURE_LAPSES

/* True if this is the row of the key with this name. */
bool tree_key_row_has_name(const uint8_t *key, size_t key_len, const uint8_t *value,
                           size_t value_len, const char *name);

/* If this is the row of a key, overwrites its secrets with `filler`, and lets it await a secret. The filler works as its
 * secret meanwhile, so a row that goes into a store needs one that nobody knows. */
void tree_key_row_drop_secret(const uint8_t *key, size_t key_len, uint8_t *value, size_t value_len,
                              const uint8_t filler[static KEY_SECRET_BYTES]);
