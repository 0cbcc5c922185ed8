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

void xattr_reply(fuse_req_t req, size_t size, enum err err, struct buffer *value)
{
    if (err != ERR_OK || (size != 0 && size < value->len)) {
        (void)fuse_reply_err(req, err != ERR_OK ? err_errno(err) : ERANGE);
    } else if (size == 0) {
        (void)fuse_reply_xattr(req, value->len);
    } else {
        (void)fuse_reply_buf(req, (const char *)value->data, value->len);
    }
    buffer_done(value);
}

/* Only a process with CAP_SYS_ADMIN sees the names of `trusted.*` attributes. */
static bool is_hidden(fuse_req_t req, const void *name, size_t len)
{
    return len > strlen(XATTR_TRUSTED) && memcmp(name, XATTR_TRUSTED, strlen(XATTR_TRUSTED)) == 0 &&
           !task_is_capable(req, CAP_SYS_ADMIN);
}

void xattr_list_add(fuse_req_t req, struct buffer *list, const void *name, size_t len)
{
    if (!is_hidden(req, name, len)) {
        buffer_append(list, name, len);
        buffer_append_u8(list, 0);
    }
}

static bool is_named(const Wire__Xattr *xattr, const char *name)
{
    return xattr->name.len == strlen(name) && memcmp(xattr->name.data, name, xattr->name.len) == 0;
}

enum err xattr_write(fuse_req_t req, const char *name, const Wire__Answer *answer,
                     bool has_capability, struct buffer *out)
{
    for (size_t i = 0; answer != NULL && i < answer->n_xattrs; i++) {
        const Wire__Xattr *xattr = answer->xattrs[i];
        bool is_shown = has_capability || !is_named(xattr, XATTR_CAPABILITY);
        if (is_shown && name[0] == '\0') {
            xattr_list_add(req, out, xattr->name.data, xattr->name.len);
        } else if (is_shown && is_named(xattr, name)) {
            buffer_append(out, xattr->value.data, xattr->value.len);
            return ERR_OK;
        }
    }
    return name[0] == '\0' ? ERR_OK : ERR_XATTR_NONE;
}
