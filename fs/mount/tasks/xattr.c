/* SPDX-License-Identifier: Apache-2.0
 *
 * The rules of getxattr(2) and listxattr(2) that the kernel leaves to each filesystem.
 */
#include "fs/mount/tasks/xattr.h"

#include <errno.h>
#include <string.h>

#include "fs/mount/tasks/task.h"

enum err xattr_check_name(const char *name)
{
    static const char *const spaces[] = {XATTR_USER, XATTR_TRUSTED, "security."};
    for (size_t i = 0; i < sizeof spaces / sizeof spaces[0]; i++) {
        if (strncmp(name, spaces[i], strlen(spaces[i])) == 0) {
            return name[strlen(spaces[i])] != '\0' ? ERR_OK : ERR_INVALID;
        }
    }
    return ERR_UNSUPPORTED;
}

void xattr_reply(fuse_req_t req, size_t size, const void *bytes, size_t len)
{
    if (size == 0) {
        (void)fuse_reply_xattr(req, len);
    } else if (size < len) {
        (void)fuse_reply_err(req, ERANGE);
    } else {
        (void)fuse_reply_buf(req, bytes, len);
    }
}

/* Only a process with CAP_SYS_ADMIN sees the names of `trusted.*` attributes. */
static bool is_hidden(fuse_req_t req, const void *name, size_t len)
{
    return len > strlen(XATTR_TRUSTED) && memcmp(name, XATTR_TRUSTED, strlen(XATTR_TRUSTED)) == 0 &&
           !task_is_capable(req, CAP_SYS_ADMIN);
}

enum err xattr_list_add(fuse_req_t req, struct buffer *list, const void *name, size_t len)
{
    if (is_hidden(req, name, len)) {
        return ERR_OK;
    }
    enum err err = buffer_append(list, name, len);
    return err == ERR_OK ? buffer_append_u8(list, 0) : err;
}
