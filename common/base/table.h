/* SPDX-License-Identifier: Apache-2.0
 *
 * Hash tables: uthash, configured to use XXH3 and memory.h. Include this file, never <uthash.h>.
 */
#pragma once

#include <xxhash.h>

#include "common/base/memory.h"

#define uthash_fatal(message)             memory_exhausted()
#define HASH_FUNCTION(key, key_len, hash) ((hash) = (unsigned)XXH3_64bits((key), (key_len)))

#include <uthash.h>
