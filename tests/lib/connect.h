/* SPDX-License-Identifier: Apache-2.0
 *
 * Plain sockets for test programs that speak a protocol by hand.
 */
#pragma once

/* Connects to `HOST:PORT` on the loopback or to `unix:PATH`. Exits with status 1 on an error. */
int connect_to(const char *address);
