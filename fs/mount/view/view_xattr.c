/* SPDX-License-Identifier: Apache-2.0
 *
 * The extended attributes of the past: the stored ones with the POSIX ACLs, and the virtual ones (virtual.h). File
 * capabilities are left out, because they grant privileges as set-user-ID does.
 */
#include <string.h>

#include "fs/mount/nodes/virtual.h"
#include "fs/mount/tasks/xattr.h"
#include "fs/mount/view/view_task.h"

static bool is_named(const Wire__Xattr *xattr, const char *name)
{
    return xattr->name.len == strlen(name) && memcmp(xattr->name.data, name, xattr->name.len) == 0;
}

static enum err write_value(const char *name, const Wire__Answer *answer, struct buffer *out)
{
    if (virtual_is_known(name)) {
        return virtual_write(name, answer->attr, answer, out);
    }
    for (size_t i = 0; i < answer->n_xattrs; i++) {
        const Wire__Xattr *xattr = answer->xattrs[i];
        if (is_named(xattr, name) && !is_named(xattr, XATTR_CAPABILITY)) {
            return buffer_append(out, xattr->value.data, xattr->value.len);
        }
    }
    return ERR_XATTR_NONE;
}

static enum err write_names(fuse_req_t req, const Wire__Answer *answer, struct buffer *out)
{
    enum err err = ERR_OK;
    for (size_t i = 0; i < answer->n_xattrs && err == ERR_OK; i++) {
        const Wire__Xattr *xattr = answer->xattrs[i];
        if (!is_named(xattr, XATTR_CAPABILITY)) {
            err = xattr_list_add(req, out, xattr->name.data, xattr->name.len);
        }
    }
    return err;
}

static void answered(struct task *task, enum err err, const Wire__Answer *answer)
{
    const struct view_task *view = view_of(task);
    struct buffer out = {0};
    if (!view_task_accept(task, err, answer)) {
        return;
    }
    err = view->name[0] != '\0' ? write_value(view->name, answer, &out)
                                : write_names(task->req, answer, &out);
    if (err != ERR_OK) {
        task_fail(task, err);
    } else {
        xattr_reply(task->req, view->size, out.data, out.len);
        task_end(task);
    }
    buffer_done(&out);
}

/* An empty name asks for the list of names. */
void view_getxattr(fuse_req_t req, fuse_ino_t nodeid, const char *name, size_t size)
{
    struct view_task *view = view_task_new(req, nodeid, name);
    if (view == NULL) {
        return;
    }
    view->size = size;
    if (view->node->has_xattrs || (view->node->key.kind == VIEW_PAST && virtual_is_known(name))) {
        task_call(&view->task, REQUEST_XATTRS(AT_VIEW(view->node)), answered);
    } else if (name[0] != '\0') {
        task_fail(&view->task, ERR_XATTR_NONE);
    } else {
        xattr_reply(req, size, NULL, 0);
        task_end(&view->task);
    }
}

void view_listxattr(fuse_req_t req, fuse_ino_t nodeid, size_t size)
{
    view_getxattr(req, nodeid, "", size);
}
