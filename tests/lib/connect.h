/* SPDX-License-Identifier: Apache-2.0
 *
 * Plain sockets for test programs that speak a protocol by hand.
 */
#ifndef QUORUMFS_TESTS_CONNECT_H
#define QUORUMFS_TESTS_CONNECT_H

/* Connects to `HOST:PORT` on the loopback or to `unix:PATH`. Exits with status 1 on an error. */
int connect_to(const char *address);

#endif
