/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps the code of a process in memory. Before the kernel kills a program for a lack of memory, it evicts the code of all
 * programs again and again, for minutes. A process that must keep a lease would lose it in that time.
 */
#pragma once

/* Locks each page of the binary and its libraries once it has been used, as far as RLIMIT_MEMLOCK allows. A child of fork
 * must call this again. */
void resident_keep_code(void);
