/* SPDX-License-Identifier: Apache-2.0
 *
 * The errors that a client knows. A client turns an unknown error into EIO, so the replica sends a known error with the
 * same errno instead. A new row in ERR_TABLE needs no change here.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/wire/wire.h"

/* A zeroed struct knows all errors. */
struct known_errors {
    bool lacks[UINT8_MAX + 1]; /* by number */
};

/* Returns the errors that the sender of this hello knows. */
struct known_errors known_errors_of(const Wire__ClientHello *hello);

/* Replaces every unknown error in the message, in place. If no known error has the same errno, ERR_IO stands in. */
void known_errors_replace(const struct known_errors *known, const Wire__ToClient *message);
