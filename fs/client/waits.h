/* SPDX-License-Identifier: Apache-2.0
 *
 * How a mount tells `quorumctl status` what waits in it (fs/mount/control/waits.c has the format).
 *
 * The text is an extended attribute of the mount's root, and no file in .quorumfs. The kernel locks a directory while a
 * change waits in it, so looking up .quorumfs can hang in the very outage that the text is about.
 */
#pragma once

/* The kernel checks no permissions for a name in `system`, so it does not ask for the root's mode. */
#define WAITS_XATTR     "system.quorumfs.waits"
#define WAITS_BYTES_MAX 65536u /* XATTR_SIZE_MAX */

/* The calls that can wait for long although all is well, and the word for a paused job. */
#define WAITS_FOR_LOCK "lock"
#define WAITS_PAUSED   "paused"
