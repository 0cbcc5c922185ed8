/* SPDX-License-Identifier: Apache-2.0
 *
 * New files whose first content is still being written (docs/reference/filesystem.md, "New files").
 *
 * open(2) creates the name at once, and the program writes afterwards. The tree marks such a file as unfinished, and
 * readers on other hosts wait for it. The first publish clears the mark. If nothing is published, the mount that
 * created the file clears the mark. It does so when the program locks or closes the file, or after a second at the
 * latest.
 */
#pragma once

#include "fs/mount/files/handle.h"

/* Call when the open(2) that produced this handle has created the file. */
void unfinished_made(struct mount *mount, struct handle *handle);
/* Call unfinished_locked when the program requests a lock through the handle. Call unfinished_closed when the program
 * has closed the handle. */
void unfinished_locked(struct mount *mount, struct handle *handle);
void unfinished_closed(struct mount *mount, struct handle *handle);

/* True if a reader should wait before it opens the file. That is the case if another host is about to publish the first
 * content. It is also the case just after that publish, because the host might be writing related files. */
bool unfinished_is_awaited(const struct mount *mount, const struct inode *inode);
