/* SPDX-License-Identifier: Apache-2.0
 *
 * Repeats the changes of one copy in another. The work depends on the changes, not on the size of the copy.
 */
#include "fs/mount/mirror_copy/copy_follow.h"

static void follow_node(struct copy *shown, const struct copy_node *original)
{
    struct copy_node *node = copy_put(shown, &original->attr);
    bool has_data = original->content != NULL && original->content->missing == 0;
    copy_set_left_out(shown, node, original->is_left_out);
    copy_set_content(shown, node, has_data ? content_ref(original->content) : NULL);
    copy_share_xattrs(shown, node, original);
    copy_set_needs_listing(shown, node, false);
}

static ProtobufCBinaryData text_of(const struct copy_name *name)
{
    return wire_bytes(name->text, name->len);
}

static bool is_in_range(const struct copy_node *original, const struct copy_node *dir, size_t at)
{
    return at < copy_child_count(dir) && copy_child_at(dir, at)->cookie <= original->changed_to;
}

static void remove_names(struct copy *shown, const struct copy_node *original)
{
    const struct copy_node *dir = copy_find(shown, original->ino);
    for (size_t at = copy_child_from(dir, original->changed_from);
         is_in_range(original, dir, at);) {
        struct copy_name *name = copy_child_at(dir, at);
        const struct copy_name *kept = copy_child(original, name->cookie, text_of(name));
        if (kept != NULL && kept->node->ino == name->node->ino) {
            at++;
        } else {
            copy_unlink(shown, name);
        }
    }
}

static void add_names(struct copy *shown, const struct copy_node *original)
{
    struct copy_node *dir = copy_find(shown, original->ino);
    for (size_t at = copy_child_from(original, original->changed_from);
         is_in_range(original, original, at); at++) {
        const struct copy_name *name = copy_child_at(original, at);
        (void)copy_link(shown, dir, name->cookie, text_of(name), copy_find(shown, name->node->ino));
    }
}

void copy_follow(struct copy *shown, struct copy *next,
                 void (*before)(void *arg, const struct copy_node *node), void *arg)
{
    const struct copy_node *node = NULL;
    for (node = next->changed; node != NULL; node = node->changed_next) {
        const struct copy_node *old = before != NULL ? copy_find(shown, node->ino) : NULL;
        if (old != NULL) {
            before(arg, old);
        }
        follow_node(shown, node);
    }
    /* All old names go first. Otherwise two directories that have swapped their places would form a cycle. */
    for (node = next->changed; node != NULL; node = node->changed_next) {
        remove_names(shown, node);
    }
    for (node = next->changed; node != NULL; node = node->changed_next) {
        add_names(shown, node);
    }
    copy_sweep(shown, before, arg);
    shown->zxid = next->zxid;
    copy_forget_changes(next);
}

struct copy *copy_clone(struct copy *next)
{
    struct copy *clone = copy_new(&next->root->attr);
    for (struct copy_node *node = next->nodes; node != NULL; node = node->hh.next) {
        copy_note_change(next, node, 0, UINT64_MAX);
    }
    copy_follow(clone, next, NULL, NULL);
    return clone;
}
