/* SPDX-License-Identifier: Apache-2.0
 *
 * Injects the difference between two states of a mirror, if the feed of changes does not lead from one to the other. First
 * the names that are gone leave, from the bottom up. Then the new names arrive, from the top down.
 */
#include "fs/mount/inject/inject_internal.h"

#include "common/base/array.h"
#include "fs/mount/mirror_copy/copy.h"

struct difference {
    struct injection *injection;
    const struct copy *old;
    const struct copy *next;
};

/* Returns the node as the other copy has it, or NULL. A restore can give the ino to another node. */
static const struct copy_node *node_in(const struct copy *copy, const struct copy_node *node)
{
    const struct copy_node *found = node->names == NULL ? copy->root : copy_find(copy, node->ino);
    bool is_same = found != NULL && found->names != NULL &&
                   found->attr.birth_ns == node->attr.birth_ns &&
                   inode_face(&found->attr) == inode_face(&node->attr);
    return node->names == NULL || is_same ? found : NULL;
}

static ProtobufCBinaryData text_of(const struct copy_name *name)
{
    return wire_bytes(name->text, name->len);
}

/* Returns the node that has this name in the other copy, or NULL. */
static const struct copy_node *occupant_in(const struct copy *copy, const struct copy_name *name)
{
    const struct copy_node *dir = node_in(copy, name->dir);
    const struct copy_name *found =
        dir != NULL ? copy_child(dir, name->cookie, text_of(name)) : NULL;
    return found != NULL ? found->node : NULL;
}

/* True if `next` has taken the name of the removed file `old`, as by a rename over it. */
static bool replaces(const struct difference *difference, const struct copy_node *next,
                     const struct copy_node *old)
{
    return next != NULL && old != NULL && inode_face(&next->attr) == FACE_FILE &&
           inode_face(&old->attr) == FACE_FILE && copy_find(difference->next, old->ino) == NULL;
}

/* Returns the new name of a node of the old copy, if one rename can have led there. Otherwise returns NULL. */
static const struct copy_name *target_of(const struct difference *difference,
                                         const struct copy_node *old)
{
    const struct copy_node *next = old != NULL ? node_in(difference->next, old) : NULL;
    if (next == NULL || old->names->next != NULL || next->names->next != NULL ||
        node_in(difference->old, next->names->dir) == NULL) {
        return NULL;
    }
    const struct copy_node *occupant = occupant_in(difference->old, next->names);
    return occupant == NULL || replaces(difference, next, occupant) ? next->names : NULL;
}

static uint64_t parent_of(const struct difference *difference, const struct copy_name *name)
{
    return name == NULL               ? INJECT_NOWHERE
           : name->dir->names == NULL ? difference->next->root->ino
                                      : name->dir->ino;
}

/* Returns old attributes without their zxids, so that they never hide the present ones of the same ino. */
static Wire__Attr former_attr(const struct copy_node *node)
{
    Wire__Attr attr = node->attr;
    attr.azxid = attr.mzxid = attr.pzxid = 0;
    return attr;
}

/* Injects a change of the node at the name `at`. A rename leads to `to`. One of the two may be NULL for a rename. */
static void queue(const struct difference *difference, Wire__EventKind kind,
                  const struct copy_name *at, const struct copy_name *to)
{
    const struct copy_node *node = to != NULL ? to->node : at->node;
    const struct copy_node *replaced = to != NULL ? occupant_in(difference->old, to) : NULL;
    const struct copy_node *old = node_in(difference->old, node);
    Wire__Attr attr =
        copy_find(difference->next, node->ino) == node ? node->attr : former_attr(node);
    Wire__Attr replaced_attr = WIRE__ATTR__INIT;
    Wire__Event *event =
        WIRE(Event, event, .kind = kind, .zxid = attr.czxid, .ino = node->ino, .attr = &attr,
             .parent = parent_of(difference, at), .name = text_of(at != NULL ? at : to),
             .to_parent = parent_of(difference, to), .to_name = text_of(to != NULL ? to : at));
    if (replaces(difference, node, replaced)) {
        replaced_attr = former_attr(replaced);
        event->replaced_ino = replaced->ino;
        event->replaced_attr = &replaced_attr;
    }
    struct inject_before before = inject_before(difference->injection->mount, event);
    before.node = inode_face(&attr);
    before.had_data = old != NULL && old->attr.data_bytes > 0;
    inject_queue_event(difference->injection, event, &before);
}

/* Injects the close of a file that was published in parts. */
static void queue_close(const struct difference *difference, const struct copy_name *name)
{
    Wire__Attr attr = name->node->attr;
    Wire__Event *event = WIRE(Event, event, .kind = WIRE__EVENT_KIND__EVENT_ATTR, .ino = attr.ino,
                              .attr = &attr, .parent = parent_of(difference, name),
                              .name = text_of(name), .closed = true, .only_finished = true);
    const struct inject_before before = inject_before(difference->injection->mount, event);
    inject_queue_event(difference->injection, event, &before);
}

static void inject_leaving(const struct difference *difference, const struct copy_name *name)
{
    const struct copy_node *occupant = occupant_in(difference->next, name);
    const struct inode *inode = inode_find(difference->injection->mount, name->node->ino);
    if ((occupant != NULL && occupant == node_in(difference->next, name->node)) ||
        replaces(difference, occupant, name->node)) {
        return;
    }
    /* A removal would mark the kernel's inode as dead. */
    bool is_alive =
        copy_find(difference->next, name->node->ino) != NULL || (inode != NULL && !inode->gone);
    queue(difference, is_alive ? WIRE__EVENT_KIND__EVENT_RENAMED : WIRE__EVENT_KIND__EVENT_REMOVED,
          name, target_of(difference, name->node));
}

static void inject_arriving(const struct difference *difference, const struct copy_name *name)
{
    const struct copy_node *occupant = occupant_in(difference->old, name);
    const struct copy_node *old = node_in(difference->old, name->node);
    const Wire__Attr *attr = &name->node->attr;
    if ((old == NULL || old != occupant) && target_of(difference, old) == NULL) {
        const struct inode *inode = inode_find(difference->injection->mount, attr->ino);
        bool is_moved = old != NULL || (inode != NULL && inode->nlookup[FACE_DIR] > 0) ||
                        replaces(difference, name->node, occupant);
        queue(difference,
              is_moved ? WIRE__EVENT_KIND__EVENT_RENAMED : WIRE__EVENT_KIND__EVENT_CREATED,
              is_moved ? NULL : name, is_moved ? name : NULL);
    }
    if (old == NULL || !copy_attrs_differ(&old->attr, attr)) {
        return;
    }
    if (old->attr.mzxid != attr->mzxid || old->attr.mtime_ns != attr->mtime_ns) {
        queue(difference, WIRE__EVENT_KIND__EVENT_DATA, name, NULL);
    } else if (old->attr.stays_open && !attr->stays_open) {
        queue_close(difference, name);
    }
    if (old->attr.aversion != attr->aversion || old->attr.mode != attr->mode ||
        old->attr.uid != attr->uid || old->attr.gid != attr->gid) {
        queue(difference, WIRE__EVENT_KIND__EVENT_ATTR, name, NULL);
    }
}

NAMED_ARRAY(name_list, const struct copy_name *);

static void add_children(struct name_list *names, const struct copy_node *dir)
{
    for (size_t i = 0; i < copy_child_count(dir); i++) {
        ARRAY_APPEND(names, dir->children.items[i]);
    }
}

/* Lists all names of a copy, each after that of its directory. */
static struct name_list list_names(const struct copy *copy)
{
    struct name_list names = {0};
    add_children(&names, copy->root);
    for (size_t at = 0; at < names.count; at++) {
        const struct copy_node *node = names.items[at]->node;
        add_children(&names, node);
    }
    return names;
}

void inject_queue_difference(struct injection *injection, const struct copy *old,
                             const struct copy *next)
{
    const struct difference difference = {.injection = injection, .old = old, .next = next};
    struct name_list list = list_names(old);
    const struct copy_name *const *names = list.items;
    for (size_t i = list.count; i > 0; i--) {
        inject_leaving(&difference, names[i - 1]);
    }
    ARRAY_DONE(&list);
    list = list_names(next);
    names = list.items;
    for (size_t i = 0; i < list.count; i++) {
        inject_arriving(&difference, names[i]);
    }
    ARRAY_DONE(&list);
}
