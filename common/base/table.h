/* SPDX-License-Identifier: Apache-2.0
 *
 * Hash tables: uthash, configured to use XXH3 and to survive failed allocations. Include this file, never <uthash.h>.
 * If HASH_ADD runs out of memory, it leaves `hh.tbl` of the added element NULL.
 */
#pragma once

#include <xxhash.h>

#define HASH_NONFATAL_OOM                 1
#define HASH_FUNCTION(key, key_len, hash) ((hash) = (unsigned)XXH3_64bits((key), (key_len)))

#include <uthash.h>
