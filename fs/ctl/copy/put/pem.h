/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the private keys in PEM form (RFC 7468) that a file contains. Does no I/O.
 *
 * A key counts wherever it stands: beside its certificate, indented in YAML, or in a string of JSON. A script that only
 * names the marks has no key, and neither has a template with a placeholder between them.
 */
#pragma once

#include "common/base/buffer.h"
#include "common/base/omap.h"

/* Adds each key to the map's keys, as its letters of base64. So the layout of a key makes no difference. */
void pem_find_private_keys(const struct buffer *data, struct omap *out);
