/* SPDX-License-Identifier: Apache-2.0
 *
 * See fixed_root.h.
 */
#include "fs/mount/life/fixed_root.h"

#include <stdio.h>
#include <string.h>

#include "common/base/logging.h"
#include "common/base/text.h"
#include "common/node/path.h"

#define SHOWN_BYTES 200u /* of a path, so that the remedy fits into the line of the log */

void fixed_root_explain(const char *root, const char *key_root, struct buffer *out)
{
    char shown[2][SHOWN_BYTES];
    text_plain(shown[0], SHOWN_BYTES, root, strlen(root));
    text_plain(shown[1], SHOWN_BYTES, key_root, strlen(key_root));
    buffer_printf(out,
                  "the mount shows '%s', but the new key is for '%s'; that needs a restart: "
                  "run 'systemctl restart quorumfs@NAME', or unmount and mount it",
                  shown[0], shown[1]);
}

bool fixed_root_check_key(const struct mount_options *options, const char *root,
                          const char *key_root)
{
    if (root[0] == '\0' || strcmp(root, key_root) == 0) {
        return true;
    }
    bool is_reached = path_is_within(root, strlen(root), key_root, strlen(key_root));
    if (is_reached && strcmp(options->subtree, "/") != 0) {
        return true;
    }
    struct buffer reason = {0};
    fixed_root_explain(root, key_root, &reason);
    log_warn("life", "root_kept", "reason=\"%s\"", (const char *)reason.data);
    buffer_done(&reason);
    return is_reached;
}
