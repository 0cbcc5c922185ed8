/* SPDX-License-Identifier: Apache-2.0
 *
 * Turns events and listings into changes of a copy. An event can name directories outside the copy. So a move out of
 * the subtree only removes a name, and a move into it only adds one.
 */
#include "fs/mount/mirror_copy/copy_change.h"

#include <linux/xattr.h>
#include <string.h>
#include <sys/param.h>

static void drop_data_and_xattrs(struct copy *copy, struct copy_node *node)
{
    copy_set_content(copy, node, NULL);
    copy_set_xattrs(copy, node, NULL, 0);
}

/* ---- events ---- */

struct change {
    struct copy *copy;
    const Wire__Event *event;
    bool is_current;
};

/* Updates a node if the copy has it. `attr` may be NULL. */
static void update(const struct change *change, const Wire__Attr *attr)
{
    struct copy_node *node = attr != NULL ? copy_find(change->copy, attr->ino) : NULL;
    if (node == NULL) {
        return;
    }
    (void)copy_put(change->copy, attr);
    if (!change->is_current) {
        drop_data_and_xattrs(change->copy, node);
    }
}

static void add_name(const struct change *change, uint64_t parent, uint64_t cookie,
                     ProtobufCBinaryData name, const Wire__Attr *attr)
{
    struct copy *copy = change->copy;
    struct copy_node *dir = copy_find(copy, parent);
    if (dir == NULL || attr == NULL || !digest_has_children(&dir->attr)) {
        return;
    }
    struct copy_node *node = copy_put(copy, attr);
    if (!copy_link(copy, dir, cookie, name, node)) {
        copy_set_needs_listing(copy, dir, true);
    }
}

static void remove_name(const struct change *change, uint64_t parent, uint64_t cookie,
                        ProtobufCBinaryData name)
{
    const struct copy_node *dir = copy_find(change->copy, parent);
    if (dir != NULL) {
        copy_unlink(change->copy, copy_child(dir, cookie, name));
    }
}

static void change_names(const struct change *change)
{
    const Wire__Event *event = change->event;
    if (event->kind == WIRE__EVENT_KIND__EVENT_CREATED) {
        add_name(change, event->parent, event->cookie, event->name, event->attr);
    } else if (event->kind == WIRE__EVENT_KIND__EVENT_REMOVED) {
        remove_name(change, event->parent, event->cookie, event->name);
    } else if (event->kind == WIRE__EVENT_KIND__EVENT_RENAMED) {
        remove_name(change, event->parent, event->cookie, event->name);
        remove_name(change, event->to_parent, event->to_cookie, event->to_name);
        add_name(change, event->to_parent, event->to_cookie, event->to_name, event->attr);
        add_name(change, event->parent, event->cookie, event->name,
                 event->exchanged ? event->replaced_attr : NULL);
    }
}

/* True if the event might have changed the extended attributes of its node. */
static bool changes_xattrs(const Wire__Event *event, const struct copy_node *node)
{
    if (event->kind == WIRE__EVENT_KIND__EVENT_DATA && node->xattrs != NULL) {
        /* A write removes the capabilities of a file. */
        return memmem(node->xattrs->data, node->xattrs->len, XATTR_NAME_CAPS,
                      strlen(XATTR_NAME_CAPS)) != NULL;
    }
    return event->kind == WIRE__EVENT_KIND__EVENT_ATTR && !event->only_finished;
}

void copy_apply_event(struct copy *copy, const Wire__Event *event, bool is_current)
{
    const struct change change = {.copy = copy, .event = event, .is_current = is_current};
    struct copy_node *node = event->attr != NULL ? copy_find(copy, event->attr->ino) : NULL;
    struct content *content =
        node != NULL && node->content != NULL && is_current ? content_ref(node->content) : NULL;

    update(&change, event->attr);
    update(&change, event->parent_attr);
    update(&change, event->to_parent_attr);
    update(&change, event->left_attr);
    update(&change, event->exchanged ? event->replaced_attr : NULL);
    change_names(&change);
    copy->zxid = MAX(copy->zxid, event->zxid);

    node = event->attr != NULL ? copy_find(copy, event->attr->ino) : NULL;
    if (node == NULL || digest_is_border(&node->attr)) {
        content_unref(content);
        return;
    }
    copy_set_content(copy, node, content_after_event(content, event));
    if (changes_xattrs(event, node)) {
        copy_set_xattrs(copy, node, NULL, 0);
    }
}

/* ---- listings ---- */

struct copy_node *copy_apply_state(struct copy *copy, const Wire__Attr *attr, uint64_t digest)
{
    struct copy_node *node = copy_find(copy, attr->ino);
    if (node == NULL || copy_attrs_differ(&node->attr, attr)) {
        node = copy_put(copy, attr);
        /* An equal mzxid proves nothing here, because a restored ensemble uses it again. */
        drop_data_and_xattrs(copy, node);
    }
    copy_set_needs_listing(copy, node, node->digest != digest);
    return node;
}

static bool page_has(const Wire__Answer *page, size_t from, const struct copy_name *name)
{
    for (size_t i = from; i < page->n_entries && page->entries[i]->cookie == name->cookie; i++) {
        const ProtobufCBinaryData *listed = &page->entries[i]->name;
        if (listed->len == name->len && memcmp(listed->data, name->text, name->len) == 0) {
            return true;
        }
    }
    return false;
}

/* Removes the names that lie in the range of the page and are not listed. */
static void remove_unlisted(struct copy *copy, struct copy_node *dir, uint64_t after,
                            const Wire__Answer *page)
{
    size_t listed = 0;
    for (size_t at = copy_child_from(dir, after + 1); at < copy_child_count(dir);) {
        struct copy_name *name = copy_child_at(dir, at);
        while (listed < page->n_entries && page->entries[listed]->cookie < name->cookie) {
            listed++;
        }
        if (listed == page->n_entries && !page->end) {
            return;
        }
        if (page_has(page, listed, name)) {
            at++;
        } else {
            copy_unlink(copy, name);
        }
    }
}

void copy_apply_page(struct copy *copy, struct copy_node *dir, uint64_t after,
                     const Wire__Answer *page)
{
    remove_unlisted(copy, dir, after, page);
    for (size_t i = 0; i < page->n_entries; i++) {
        const Wire__Entry *entry = page->entries[i];
        struct copy_node *node = copy_apply_state(copy, entry->attr, entry->digest);
        /* The link fails if the copy still has the two directories in the opposite order. The digests then differ, and
         * the next comparison lists this directory again. */
        (void)copy_link(copy, dir, entry->cookie, entry->name, node);
        if (copy_lacks_data(node) && entry->data.len == node->attr.data_bytes) {
            copy_set_content(copy, node,
                             content_new(entry->data.data, entry->data.len, node->attr.mzxid));
        }
    }
}
