/* SPDX-License-Identifier: Apache-2.0
 *
 * Builds answers from the copy that the mount shows. The copy answers only what it knows completely.
 */
#include "fs/mount/mirror_copy/answers.h"

#include <string.h>
#include <sys/param.h>

#include "common/node/short_name.h"
#include "fs/mount/mirror_copy/copy.h"

#define PAGE_NAMES 256u

struct asker {
    client_answer_fn *done;
    void *arg;
};

/* Returns the node, or NULL if the copy must not answer for it now. */
static const struct copy_node *find_node(const struct mount *mount, uint64_t ino)
{
    if (mount->copy == NULL || mount->is_switching) {
        return NULL;
    }
    const struct client_status status = mount_status(mount);
    const struct copy_node *node = copy_find(mount->copy, ino);
    /* The attributes of a directory with a lifetime are old. They are good enough only if no replica can be asked. */
    bool is_alone = status.replica == 0 || mount->is_offline;
    return node != NULL && (is_alone || !digest_is_border(&node->attr)) ? node : NULL;
}

static bool has_all_names(const struct copy_node *dir)
{
    return digest_has_children(&dir->attr) && copy_child_count(dir) == dir->attr.children;
}

/* Returns the attributes of a node as seen under one of its names. */
static Wire__Attr attr_at(const struct copy_name *name)
{
    Wire__Attr attr = name->node->attr;
    attr.parent = name->dir->ino;
    return attr;
}

static Wire__Attr attr_of(const struct copy_node *node)
{
    return node->names != NULL ? attr_at(node->names) : node->attr;
}

static bool send_answer(const struct asker *asker, enum err err, Wire__Answer *answer)
{
    answer->err = (int32_t)err;
    answer->grant = MIRROR_GRANT;
    asker->done(asker->arg, err, answer);
    return true;
}

static const struct copy_name *find_name(const struct copy_node *dir, ProtobufCBinaryData text)
{
    const struct copy_name *name = copy_child(dir, digest_cookie(text.data, text.len), text);
    uint64_t cookie = 0;
    bool may_be_short = short_name_parse_cookie(text.data, text.len, &cookie);
    /* The copy has the longest names only in their short form, but with the cookie of the whole name. */
    for (size_t i = 0; name == NULL && may_be_short && i < copy_child_count(dir); i++) {
        const struct copy_name *child = copy_child_at(dir, i);
        if (child->cookie == cookie &&
            short_name_matches(child->text, child->len, text.data, text.len)) {
            name = child;
        }
    }
    return name;
}

static bool answer_lookup(const struct mount *mount, const Wire__Address *at,
                          const struct asker *asker)
{
    const struct copy_node *node = find_node(mount, at->ino);
    if (node == NULL) {
        return false;
    }
    Wire__Attr attr = attr_of(node);
    if (at->name.len == 0) {
        return send_answer(asker, ERR_OK, WIRE(Answer, answer, .attr = &attr));
    }
    const struct copy_name *name = find_name(node, at->name);
    if (name == NULL) {
        return has_all_names(node) &&
               send_answer(asker, ERR_NO_NODE, WIRE(Answer, answer, .parent_attr = &attr));
    }
    Wire__Attr child = attr_at(name);
    return send_answer(asker, ERR_OK, WIRE(Answer, answer, .attr = &child, .parent_attr = &attr));
}

static bool answer_children(const struct mount *mount, const Wire__ChildrenRead *read,
                            const struct asker *asker)
{
    struct {
        Wire__Entry entry;
        Wire__Attr attr;
    } rows[PAGE_NAMES];
    Wire__Entry *entries[PAGE_NAMES];
    const struct copy_node *dir = find_node(mount, read->at->ino);
    if (dir == NULL || !has_all_names(dir)) {
        return false;
    }
    size_t first = copy_child_from(dir, read->cookie + 1);
    size_t count = MIN(copy_child_count(dir) - first, PAGE_NAMES);
    bool is_end = first + count == copy_child_count(dir);
    /* The next page begins after a cookie, so names with the same cookie must be on one page. */
    while (!is_end && count > 1 &&
           copy_child_at(dir, first + count)->cookie ==
               copy_child_at(dir, first + count - 1)->cookie) {
        count--;
    }
    for (size_t i = 0; i < count; i++) {
        const struct copy_name *name = copy_child_at(dir, first + i);
        rows[i].attr = attr_at(name);
        rows[i].entry = *WIRE(Entry, entry, .name = wire_bytes(name->text, name->len),
                              .cookie = name->cookie, .attr = &rows[i].attr);
        entries[i] = &rows[i].entry;
    }
    Wire__Attr attr = attr_of(dir);
    return send_answer(
        asker, ERR_OK,
        WIRE(Answer, answer, .attr = &attr, .entries = entries, .n_entries = count, .end = is_end));
}

static bool answer_xattrs(const struct mount *mount, uint64_t ino, const struct asker *asker)
{
    const struct copy_node *node = find_node(mount, ino);
    Wire__MirrorNode *list = node != NULL && node->xattrs != NULL ? copy_xattrs(node) : NULL;
    if (node == NULL || (node->attr.has_xattrs && list == NULL)) {
        return false;
    }
    Wire__Attr attr = attr_of(node);
    (void)send_answer(asker, ERR_OK,
                      WIRE(Answer, answer, .attr = &attr,
                           .xattrs = list != NULL ? list->xattrs : NULL,
                           .n_xattrs = list != NULL ? list->n_xattrs : 0));
    wire_free((ProtobufCMessage *)list);
    return true;
}

bool mirror_answer(struct mount *mount, const Wire__Request *request, client_answer_fn *done,
                   void *arg)
{
    const struct asker asker = {.done = done, .arg = arg};
    if (request->body_case == WIRE__REQUEST__BODY_LOOKUP) {
        return answer_lookup(mount, request->lookup->at, &asker);
    }
    if (request->body_case == WIRE__REQUEST__BODY_CHILDREN) {
        return answer_children(mount, request->children, &asker);
    }
    return request->body_case == WIRE__REQUEST__BODY_XATTRS &&
           answer_xattrs(mount, request->xattrs->at->ino, &asker);
}

bool mirror_answer_root(struct mount *mount, client_answer_fn *done, void *arg)
{
    return mount->copy != NULL &&
           mirror_answer(mount, REQUEST_LOOKUP(AT_INO(mount->copy->root->ino)), done, arg);
}

bool mirror_give_content(struct mount *mount, struct inode *inode)
{
    const struct copy_node *node = find_node(mount, inode->ino);
    if (node == NULL || digest_is_border(&node->attr) || copy_lacks_data(node)) {
        return false;
    }
    const Wire__Attr attr = attr_of(node);
    (void)inode_take(mount, &attr, MIRROR_GRANT, false /* make */);
    /* An answer of a replica without a leader can have made the inode newer than the copy. */
    if (inode->attr.mzxid != attr.mzxid) {
        return false;
    }
    struct content *content =
        node->content != NULL ? content_ref(node->content) : content_new(NULL, 0, attr.mzxid);
    if (content != NULL) {
        content_set(mount, inode, content);
    }
    return content != NULL;
}

bool mirror_covers(const struct mount *mount, uint64_t ino)
{
    const struct copy_node *node = mount->copy != NULL ? copy_find(mount->copy, ino) : NULL;
    return node != NULL && !digest_is_border(&node->attr);
}
