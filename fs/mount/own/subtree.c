/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the path of the mount's root. Only `ctl` and `events` address nodes by path; everything else uses inode
 * numbers.
 */
#include "fs/mount/own/subtree.h"

#include <string.h>

bool subtree_is_whole(const struct mount *mount)
{
    return strcmp(mount->options->subtree, "/") == 0;
}

ProtobufCBinaryData subtree_path(const struct mount *mount, const Wire__Answer *answer)
{
    const char *mounted = mount->options->subtree;
    return answer != NULL && answer->name.len > 0 ? answer->name
                                                  : wire_bytes(mounted, strlen(mounted));
}
