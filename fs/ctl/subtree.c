/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads a subtree directory by directory, then sorts it. See subtree.h.
 *
 * Invariant: all names are valid and all paths are distinct, even if a replica sends a malformed answer. So it is safe
 * to use the paths for files below a local folder.
 */
#include "fs/ctl/subtree.h"

#include <stdlib.h>
#include <string.h>

#include "common/limits.h"
#include "common/path.h"
#include "fs/ctl/node.h"

/* The address of the node at subtree->path. Call subtree_join first to set that path. */
#define AT_JOINED(subtree) AT_PAST((subtree)->path.data, (subtree)->path.len, (subtree)->zxid)

static size_t room_of(const struct subtree *subtree)
{
    return (subtree->nodes_max != 0 ? subtree->nodes_max : SUBTREE_NODES_MAX) - subtree->count;
}

/* Takes ownership of `path`, which is NULL if there was no memory for it. */
static enum err add(struct subtree *subtree, char *path, const Wire__Attr *attr)
{
    if (path == NULL || room_of(subtree) == 0) {
        enum err err = path == NULL ? ERR_MEMORY : ERR_TOO_BIG;
        free(path);
        return err;
    }
    if (subtree->count == subtree->capacity) {
        size_t capacity = 2 * subtree->capacity + 16;
        struct subtree_node *nodes = reallocarray(subtree->nodes, capacity, sizeof *nodes);
        if (nodes == NULL) {
            free(path);
            return ERR_MEMORY;
        }
        subtree->nodes = nodes;
        subtree->capacity = capacity;
    }
    subtree->nodes[subtree->count++] =
        (struct subtree_node){.path = path, .parent = SUBTREE_NONE, .attr = node_copy_attr(attr)};
    return ERR_OK;
}

static enum err add_child(struct subtree *subtree, const char *dir, const Wire__Entry *entry)
{
    char *path = NULL;

    if (path_name_check(entry->name.data, entry->name.len, NAME_BYTES_MAX) != ERR_OK) {
        return ERR_MALFORMED;
    }
    if (asprintf(&path, "%s/%.*s", dir, (int)entry->name.len, (const char *)entry->name.data) < 0) {
        return ERR_MEMORY;
    }
    return add(subtree, path, entry->attr);
}

/* Sets node->is_unrecorded. The node's path is in subtree->path. */
static enum err mark(struct subtree *subtree, struct subtree_node *node)
{
    Wire__Answer *answer = NULL;

    /* Changes of /zookeeper are not recorded, because the ensemble itself writes there. */
    node->is_unrecorded =
        node->attr.owner != 0 || strcmp((const char *)subtree->path.data, "/zookeeper") == 0;
    if (node->is_unrecorded || node->path[0] == '\0' || !subtree_is_dir(node)) {
        return ERR_OK;
    }
    enum err err = ctl_ask_details(subtree->ctl, REQUEST_HISTORY_READ(AT_JOINED(subtree)), &answer);
    node->is_unrecorded =
        answer != NULL && answer->history != NULL && answer->history->ino == node->attr.ino;
    ctl_free(answer);
    return err == ERR_NO_HISTORY ? ERR_OK : err;
}

/* True if the node's children must be listed. A directory is listed even if attr.children is 0, because that number
 * might have been read at a different moment. */
static bool has_children(const struct subtree_node *node)
{
    return subtree_is_dir(node) ||
           (node->attr.kind == WIRE__KIND__KIND_PLAIN && node->attr.children != 0);
}

/* Sets node->target. The node's path is in subtree->path. */
static enum err read_target(struct subtree *subtree, struct subtree_node *node)
{
    Wire__Answer *answer = NULL;
    enum err err = node_lookup(subtree->ctl, AT_JOINED(subtree), &answer);

    if (err != ERR_OK) {
        return err;
    }
    if (answer->attr->ino != node->attr.ino) {
        err = ERR_BAD_VERSION;
    } else {
        node->target =
            strndup(answer->data.len != 0 ? (const char *)answer->data.data : "", answer->data.len);
        err = node->target != NULL ? ERR_OK : ERR_MEMORY;
    }
    ctl_free(answer);
    return err;
}

/* Reads the remaining properties of a node (unrecorded flag, link target), and adds its children to the subtree. */
static enum err visit(struct subtree *subtree, size_t index)
{
    struct subtree_node *node = &subtree->nodes[index]; /* valid until a child is added */
    const char *dir = node->path;
    struct list list = {0};
    enum err err = subtree_join(subtree->top, dir, &subtree->path);

    if (err == ERR_OK && subtree->marks_unrecorded) {
        err = mark(subtree, node);
    }
    if (err == ERR_OK && node->attr.kind == WIRE__KIND__KIND_SYMLINK) {
        err = read_target(subtree, node);
    } else if (err == ERR_OK && !node->is_unrecorded && has_children(node)) {
        bool fits = subtree->zxid != 0 || node->attr.children <= room_of(subtree);
        err = fits ? list_read(subtree->ctl, AT_JOINED(subtree), &list) : ERR_TOO_BIG;
    }
    for (size_t i = 0; err == ERR_OK && i < list.count; i++) {
        err = add_child(subtree, dir, list.entries[i]);
    }
    list_done(&list);
    return err == ERR_NO_NODE || err == ERR_NOT_DIR ? ERR_BAD_VERSION : err;
}

static int compare_nodes(const void *a, const void *b)
{
    return subtree_order(((const struct subtree_node *)a)->path,
                         ((const struct subtree_node *)b)->path);
}

/* Sorts the nodes and sets their parents. */
static enum err arrange(struct subtree *subtree)
{
    struct subtree_node *nodes = subtree->nodes;

    qsort(nodes, subtree->count, sizeof *nodes, compare_nodes);
    for (size_t i = 1; i < subtree->count; i++) {
        size_t dir_len = (size_t)(strrchr(nodes[i].path, '/') - nodes[i].path);
        size_t parent = i - 1;

        if (strcmp(nodes[i].path, nodes[parent].path) == 0) {
            return ERR_MALFORMED;
        }
        while (strlen(nodes[parent].path) > dir_len) {
            parent = nodes[parent].parent;
        }
        nodes[i].parent = parent;
    }
    return ERR_OK;
}

enum err subtree_read(struct subtree *subtree)
{
    Wire__Attr attr;
    enum err err = subtree_join(subtree->top, "", &subtree->path);

    if (err == ERR_OK) {
        err = node_stat(subtree->ctl, AT_JOINED(subtree), &attr);
    }
    if (err != ERR_OK) {
        return err == ERR_NO_NODE || err == ERR_NOT_DIR ? ERR_OK : err;
    }
    err = add(subtree, strdup(""), &attr);
    for (size_t i = 0; err == ERR_OK && i < subtree->count; i++) {
        err = visit(subtree, i);
    }
    return err == ERR_OK ? arrange(subtree) : err;
}

enum ctl_exit subtree_fail(const struct subtree *subtree, enum err err)
{
    if (err == ERR_TOO_BIG) {
        return ctl_fail_because(subtree->ctl, subtree->top, err,
                                "contains more than %u nodes: name a subdirectory",
                                SUBTREE_NODES_MAX);
    }
    return ctl_fail(subtree->ctl, (const char *)subtree->path.data, err);
}

void subtree_done(struct subtree *subtree)
{
    for (size_t i = 0; i < subtree->count; i++) {
        free(subtree->nodes[i].path);
        free(subtree->nodes[i].target);
    }
    free(subtree->nodes);
    subtree->nodes = NULL;
    subtree->count = 0;
    subtree->capacity = 0;
    buffer_done(&subtree->path);
}

/* The end of a path sorts first, then a slash, then all other bytes. */
static int rank(char letter)
{
    if (letter == '\0' || letter == '/') {
        return letter == '/';
    }
    return (unsigned char)letter + 1;
}

int subtree_order(const char *a, const char *b)
{
    for (; *a != '\0' && *a == *b; a++) {
        b++;
    }
    return rank(*a) - rank(*b);
}

static int compare_with_node(const void *path, const void *node)
{
    return subtree_order(path, ((const struct subtree_node *)node)->path);
}

size_t subtree_find(const struct subtree *subtree, const char *path)
{
    const struct subtree_node *node = NULL;

    if (subtree->count != 0) {
        node = bsearch(path, subtree->nodes, subtree->count, sizeof *node, compare_with_node);
    }
    return node != NULL ? (size_t)(node - subtree->nodes) : SUBTREE_NONE;
}

enum err subtree_join(const char *top, const char *path, struct buffer *out)
{
    buffer_clear(out);
    return buffer_printf(out, "%s%s", strcmp(top, "/") == 0 && path[0] != '\0' ? "" : top, path);
}

enum err subtree_data(struct subtree *subtree, const struct subtree_node *node, struct buffer *out)
{
    struct node_version version;
    enum err err = subtree_join(subtree->top, node->path, &subtree->path);

    buffer_clear(out);
    if (err != ERR_OK || node->attr.data_bytes == 0) {
        return err;
    }
    if (node->target != NULL) {
        return buffer_append(out, node->target, strlen(node->target));
    }
    return node_read(subtree->ctl, AT_JOINED(subtree), out, &version);
}

enum err subtree_xattrs(struct subtree *subtree, const struct subtree_node *node,
                        Wire__Answer **out)
{
    enum err err = subtree_join(subtree->top, node->path, &subtree->path);

    *out = NULL;
    return err == ERR_OK ? ctl_ask(subtree->ctl, REQUEST_XATTRS(AT_JOINED(subtree)), out) : err;
}

bool subtree_is_dir(const struct subtree_node *node)
{
    const Wire__Attr *attr = &node->attr;

    if (attr->kind == WIRE__KIND__KIND_PLAIN && attr->face == WIRE__FACE__FACE_BY_CONTENT) {
        return attr->children != 0 || attr->data_bytes == 0;
    }
    return attr->kind == WIRE__KIND__KIND_DIR || attr->face == WIRE__FACE__FACE_DIR;
}

bool subtree_is_same_version(const struct subtree_node *a, const struct subtree_node *b)
{
    return a->attr.ino == b->attr.ino && a->attr.mzxid == b->attr.mzxid;
}

bool subtree_is_unchanged(const struct subtree_node *a, const struct subtree_node *b)
{
    return subtree_is_same_version(a, b) && a->attr.azxid == b->attr.azxid;
}

const Wire__Xattr *subtree_find_xattr(const Wire__Answer *answer, ProtobufCBinaryData name)
{
    for (size_t i = 0; i < answer->n_xattrs; i++) {
        if (ctl_is_equal(answer->xattrs[i]->name, name)) {
            return answer->xattrs[i];
        }
    }
    return NULL;
}

bool subtree_has_xattr(const Wire__Answer *answer, const Wire__Xattr *xattr)
{
    const Wire__Xattr *found = subtree_find_xattr(answer, xattr->name);

    return found != NULL && ctl_is_equal(found->value, xattr->value);
}

bool subtree_has_same_acl(const Wire__Answer *a, const Wire__Answer *b)
{
    return a->acl_of_mode == b->acl_of_mode && ctl_is_equal(a->acl, b->acl);
}
