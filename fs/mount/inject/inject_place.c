/* SPDX-License-Identifier: Apache-2.0
 *
 * Converts names in the tree to paths that a worker can open.
 *
 * A worker normally reaches a directory by its real path. A lookup by any other name would make the kernel move the
 * directory's dentry away from that path. That path may be unknown for two reasons. The kernel may have forgotten
 * ancestors, because an inotify watch pins only the watched inode. Or another host may have moved an ancestor into a
 * directory that is unknown here. In both cases the worker's path starts in OWN_NAME. In that directory a worker can
 * look up any node by its nodeid.
 */
#include "fs/mount/inject/inject_internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include <utlist.h>

#include "common/host/parse.h"
#include "common/node/short_name.h"
#include "fs/mount/files/handle.h"
#include "fs/mount/kernel/inval.h"

#define NODE_NAME       "node-"
#define NODE_NAME_BYTES sizeof "node-18446744073709551615"

static void name_node(uint64_t nodeid, char *name, size_t name_bytes)
{
    (void)snprintf(name, name_bytes, NODE_NAME "%" PRIu64, nodeid);
}

bool inject_parse_node_name(const char *name, uint64_t *out_nodeid)
{
    const size_t len = sizeof NODE_NAME - 1;
    return strncmp(name, NODE_NAME, len) == 0 &&
           parse_u64(name + len, 0, UINT64_MAX, out_nodeid) == ERR_OK;
}

/* Returns the name that workers see for a directory. Workers see the name that the directory had before the queued
 * moves. Returns NULL if the name is unknown. */
static const char *name_of(const struct injection *injection, const struct inode *dir,
                           uint64_t *out_parent)
{
    const struct inject_op *op = NULL;
    if (injection->moves > 0) {
        DL_FOREACH(injection->queue, op)
        {
            if (inject_moves_dir(op) && op->order == NULL && op->node == dir) {
                *out_parent = op->at.parent;
                return op->at.name;
            }
            if (op->what.kind == INJECT_EXCHANGE && op->order == NULL && op->other == dir) {
                *out_parent = op->to.parent;
                return op->to.name;
            }
        }
    }
    *out_parent = dir->attr.parent;
    return dir->name;
}

/* Writes the path of a directory. If `by_node` is set, the path identifies the directory by its nodeid instead of by
 * names. */
static void set_path(const struct injection *injection, uint64_t ino, bool by_node, char *path,
                     size_t path_bytes)
{
    struct mount *mount = injection->mount;
    const size_t room = path_bytes - sizeof OWN_NAME - NODE_NAME_BYTES; /* space left for names */
    size_t at = path_bytes - 1; /* start of the path, which is built backwards */
    path[at] = '\0';
    while (ino != mount->root_ino) {
        const struct inode *dir = inode_find(mount, ino);
        uint64_t parent = INJECT_NOWHERE;
        const char *name = dir != NULL && !by_node ? name_of(injection, dir, &parent) : NULL;
        size_t len = name != NULL ? strlen(name) : 0;
        bool is_known =
            len > 0 && inode_find(mount, parent) != NULL && path_bytes - at + len < room;
        char own[sizeof OWN_NAME + NODE_NAME_BYTES];
        if (!is_known) {
            memcpy(own, OWN_NAME "/", sizeof OWN_NAME);
            name_node(inode_nodeid(mount, ino, FACE_DIR), own + sizeof OWN_NAME, NODE_NAME_BYTES);
            name = own;
            len = strlen(own);
        }
        if (path[at] != '\0') {
            path[--at] = '/';
        }
        at -= len;
        memcpy(path + at, name, len);
        if (!is_known) {
            break;
        }
        ino = parent;
    }
    memmove(path, path + at, path_bytes - at);
}

/* Fills in the place at which a worker finds `name`. `nodeid` is the node that has the name, or 0. */
static void set_place(struct injection *injection, const struct inject_name *name, uint64_t nodeid,
                      bool by_node, struct inject_place *out)
{
    struct mount *mount = injection->mount;
    bool is_dir_itself = name->parent != INJECT_NOWHERE && strcmp(name->name, ".") == 0;
    if (is_dir_itself || inject_is_referenced_dir(mount, name->parent)) {
        out->nodeid = inode_nodeid(mount, name->parent, FACE_DIR);
        (void)short_name_of(name->name, strlen(name->name), out->name);
        set_path(injection, name->parent, by_node, out->path, sizeof out->path);
        return;
    }
    /* Nobody watches the directory, but the node itself may be watched. So the worker reaches the node through a name
     * in OWN_NAME. */
    out->nodeid = OWN_NODEID;
    memcpy(out->path, OWN_NAME, sizeof OWN_NAME);
    if (nodeid != 0) {
        name_node(nodeid, out->name, sizeof out->name);
    } else {
        (void)snprintf(out->name, sizeof out->name, "moved-%" PRIu64, ++injection->last_moved);
    }
}

/* True if a program is running, or being started, from the kinode that the worker will reach. */
static bool is_running(const struct inject_op *op)
{
    const struct handle *handle = NULL;
    DL_FOREACH2(op->node->handles, handle, next)
    {
        if (handle_executes(handle->flags) &&
            (op->kinode != 0 ? handle->nodeid == op->kinode
                             : kinode_is_current(kinode_find(op->node, handle->nodeid)))) {
            return true;
        }
    }
    return false;
}

bool inject_needs_parking(const struct inject_op *op)
{
    const struct inode *dir = op->node;
    return op->what.kind == INJECT_DIR && dir->nlookup[FACE_DIR] > 0 && !dir->gone &&
           inode_is_named(dir, op->at.parent, op->at.name, strlen(op->at.name));
}

void inject_order_fill(struct injection *injection, const struct inject_op *op,
                       struct inject_order *order)
{
    /* A path by nodeid takes the directory from its place, and detaches all mounts below it. */
    bool by_node = op->has_bad_path && op->failures + 1 >= INJECT_TRIES;
    memset(order, 0, sizeof *order);
    order->what = op->what;
    order->device = injection->device;
    order->is_running = is_running(op);
    order->parks = inject_needs_parking(op);
    set_place(injection, &op->at, op->kinode != 0 ? op->kinode : op->what.nodeid, by_node,
              &order->at);
    if (inject_has_two_places(op->what.kind)) {
        uint64_t other =
            op->what.kind == INJECT_EXCHANGE && op->other != NULL
                ? inode_nodeid(injection->mount, op->other->ino, inode_face(&op->other->attr))
                : 0;
        set_place(injection, &op->to, other, by_node, &order->to);
    }
}

/* If the place is in OWN_NAME, invalidates the name that the worker used there. A cached dentry in that directory would
 * obstruct lookups by the real path. */
static void forget_own_name(const struct injection *injection, const struct inject_place *place)
{
    const char *name = place->path + sizeof OWN_NAME;
    if (place->nodeid == OWN_NODEID) {
        name = place->name;
    } else if (strncmp(place->path, OWN_NAME "/", sizeof OWN_NAME) != 0) {
        return;
    }
    inval_name(injection->mount->inval, OWN_NODEID, name, strcspn(name, "/"));
}

void inject_order_ended(struct injection *injection, const struct inject_order *order)
{
    forget_own_name(injection, &order->at);
    if (inject_has_two_places(order->what.kind)) {
        forget_own_name(injection, &order->to);
    }
}
