/* SPDX-License-Identifier: Apache-2.0
 *
 * See snapshot_nodes.h. Children are read a page at a time, because a scan of the snapshot cannot run inside another.
 */
#include "fs/ctl/copy/restore/snapshot_nodes.h"

#include <string.h>

#include "common/base/array.h"
#include "fs/ctl/core/subtree.h"

#define PAGE_MAX 1000u /* children that are read at once */

struct child {
    struct node_attr attr;
    size_t name; /* offset in the `names` of its page */
};

struct page {
    ARRAY(struct child) children;
    uint64_t cookie; /* listing cookie of the last child */
    struct buffer names;
    enum err err;
};

static bool is_name(const uint8_t *name, size_t len)
{
    bool is_dots = len <= 2 && memcmp(name, "..", len) == 0;

    return !is_dots && memchr(name, '/', len) == NULL && memchr(name, '\0', len) == NULL;
}

/* Adds a child to the page. Returns false if the page is full. Even a full page accepts a child with the `same` cookie
 * as the previous child, because the next page starts after that cookie and would miss the child. */
static bool take_child(void *arg, const uint8_t *name, size_t name_len, uint64_t cookie, bool same,
                       const struct node_attr *attr)
{
    struct page *page = arg;
    const struct child child = {.attr = *attr, .name = page->names.len};

    if (page->children.count >= PAGE_MAX && !same) {
        return false;
    }
    page->cookie = cookie;
    if (!is_name(name, name_len)) {
        page->err = ERR_CORRUPT;
        return false;
    }
    ARRAY_APPEND(&page->children, child);
    buffer_append(&page->names, name, name_len);
    buffer_append_u8(&page->names, 0);
    return true;
}

static void page_done(struct page *page)
{
    ARRAY_DONE(&page->children);
    buffer_done(&page->names);
}

enum err saved_each_child(struct tree *tree, uint64_t ino, saved_child_fn *each, void *arg)
{
    const struct tree_identity everything = {.trusted = true};
    const struct tree_address from = {.ino = ino};
    AUTO(page_done) struct page page = {.cookie = 0};
    struct node_attr attr;

    for (bool is_end = false; !is_end;) {
        page.children.count = 0;
        buffer_clear(&page.names);
        TRY(tree_children(tree, &from, &everything, page.cookie, take_child, &page, &attr,
                          &is_end));
        TRY(page.err);
        for (size_t i = 0; i < page.children.count; i++) {
            const struct child *child = &page.children.items[i];
            const char *name = (const char *)page.names.data + child->name;
            if (ino != ROOT_INO || strcmp(name, "zookeeper") != 0) {
                TRY(each(arg, name, &child->attr));
            }
        }
    }
    return ERR_OK;
}

bool saved_is_ephemeral(const struct node_attr *attr)
{
    return attr->owner != 0 || attr->within != 0;
}

static struct subtree_node as_subtree_node(const struct node_attr *attr)
{
    return (struct subtree_node){.attr = {.kind = (Wire__Kind)attr->kind,
                                          .face = (Wire__Face)attr->face,
                                          .mode = attr->mode,
                                          .children = attr->children,
                                          .data_bytes = attr->data_bytes}};
}

bool saved_is_dir(const struct node_attr *attr)
{
    const struct subtree_node node = as_subtree_node(attr);

    return subtree_is_dir(&node);
}

uint32_t saved_shown_mode(const struct node_attr *attr)
{
    const struct subtree_node node = as_subtree_node(attr);

    return subtree_shown_mode(&node);
}
