/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads that return lists: the extended attributes of a node, and a page of a directory.
 */
#include <stdlib.h>
#include <string.h>

#include "common/check.h"
#include "server/clients/writer.h"
#include "server/native/read.h"
#include "server/tree/tree_history.h"

#define CHILDREN_BYTES_DEFAULT (64u * KIB)
#define ENTRY_BYTES_AROUND     160u /* approximate size of an Entry without its name */

/* Extended attributes being collected. Only lengths are stored, because `bytes` moves as it grows. */
struct xattrs {
    struct buffer bytes;
    struct buffer lengths; /* per attribute: be64 name length, be64 value length */
    enum err err;
};

static void xattrs_add(void *arg, const uint8_t *name, size_t name_len, const uint8_t *value,
                       size_t value_len)
{
    struct xattrs *xattrs = arg;
    if (xattrs->err == ERR_OK) {
        xattrs->err = buffer_append_be64(&xattrs->lengths, name_len);
    }
    if (xattrs->err == ERR_OK) {
        xattrs->err = buffer_append_be64(&xattrs->lengths, value_len);
    }
    if (xattrs->err == ERR_OK) {
        xattrs->err = buffer_append(&xattrs->bytes, name, name_len);
    }
    if (xattrs->err == ERR_OK) {
        xattrs->err = buffer_append(&xattrs->bytes, value, value_len);
    }
}

/* Sends the gathered attributes. */
static enum err xattrs_send(struct replica *replica, struct client *client,
                            const struct xattrs *xattrs, Wire__Answer *answer)
{
    size_t count = xattrs->lengths.len / 16;
    Wire__Xattr *all = calloc(count + 1, sizeof *all);
    Wire__Xattr **pointers = calloc(count + 1, sizeof(Wire__Xattr *));
    const uint8_t *bytes = xattrs->bytes.data;
    enum err err = ERR_MEMORY;
    if (all == NULL || pointers == NULL) {
        goto out;
    }
    for (size_t i = 0; i < count; i++) {
        size_t name_len = get_be64(xattrs->lengths.data + 16 * i);
        size_t value_len = get_be64(xattrs->lengths.data + 16 * i + 8);
        wire__xattr__init(&all[i]);
        all[i].name = wire_bytes(bytes, name_len);
        all[i].value = wire_bytes(bytes + name_len, value_len);
        bytes += name_len + value_len;
        pointers[i] = &all[i];
    }
    answer->n_xattrs = count;
    answer->xattrs = pointers;
    answer_send(replica, client, answer);
    err = ERR_OK;
out:
    free(pointers);
    free(all);
    return err;
}

void read_xattrs(struct replica *replica, struct client *client, const Wire__Request *request)
{
    Wire__Answer answer = read_node_answer(replica, client, request, request->xattrs->at);
    struct tree_address at = read_address(request->xattrs->at);
    struct tree_identity who = read_identity(client, request->identity);
    struct xattrs xattrs = {.err = ERR_OK};
    struct buffer holder = {0};
    struct buffer acl = {0};
    struct buffer path = {0};
    struct buffer writer = {0};
    struct node_attr attr;
    bool is_of_mode = false;
    /* The ACL applies to ZooKeeper clients, so use their free_of_modes setting to read it. */
    who.free_of_modes = replica->is_free_of_modes;
    enum err err = tree_xattrs(replica->tree, &at, &who, xattrs_add, &xattrs, &attr, &holder);
    if (err == ERR_OK) {
        err = xattrs.err;
    }
    if (err == ERR_OK) {
        err = tree_acl(replica->tree, &at, &who, &attr, &acl, &is_of_mode);
    }
    if (err == ERR_OK) {
        err = answer.past ? buffer_append(&path, at.path, at.path_len)
                          : tree_path(replica->tree, attr.ino, &path);
    }
    /* Ignore a failure to read the writer. The kernel needs the POSIX ACLs even if the user may not read the node. */
    if (err == ERR_OK &&
        tree_writer(replica->tree, &at, &who, &writer, &answer.written_ns) == ERR_OK) {
        answer.writer = writer_shown(client, &writer);
    }
    Wire__Attr wire_attr;
    Wire__Quota quota;
    if (err == ERR_OK) {
        attr_to_wire(&attr, &wire_attr);
        answer.attr = &wire_attr;
        if (!answer.past) { /* A history keeps no quotas or locks. */
            read_quota(replica, attr.ino, &quota, &answer);
            answer.fence = tree_lock_fence(replica->tree, attr.ino);
        }
        answer.holder = writer_shown(client, &holder);
        answer.acl = wire_bytes(acl.data, acl.len);
        answer.acl_of_mode = is_of_mode;
        const uint8_t *name = (const uint8_t *)memrchr(path.data, '/', path.len) + 1;
        answer.whole_name = wire_bytes(name, (size_t)(path.data + path.len - name));
        answer_promise(replica, client, &answer, attr.ino);
        err = xattrs_send(replica, client, &xattrs, &answer);
        answer.attr = NULL;
        answer.quota = NULL;
    }
    if (err != ERR_OK) {
        answer_error(replica, client, request->call, err);
    }
    buffer_done(&path);
    buffer_done(&writer);
    buffer_done(&acl);
    buffer_done(&holder);
    buffer_done(&xattrs.lengths);
    buffer_done(&xattrs.bytes);
}

/* A page of a directory listing being collected. */
struct page {
    size_t bytes;
    size_t bytes_max;
    size_t count;
    size_t capacity;
    struct page_entry {
        struct node_attr attr;
        size_t name_len;
        uint64_t cookie;
    } * entries;
    struct buffer names; /* all names, concatenated */
    enum err err;
};

static bool page_add(void *arg, const uint8_t *name, size_t name_len, uint64_t cookie, bool same,
                     const struct node_attr *attr)
{
    struct page *page = arg;
    if (page->bytes >= page->bytes_max && !same) {
        return false;
    }
    if (page->count == page->capacity) {
        size_t capacity = page->capacity == 0 ? 64 : page->capacity * 2;
        struct page_entry *entries = realloc(page->entries, capacity * sizeof *entries);
        if (entries == NULL) {
            page->err = ERR_MEMORY;
            return false;
        }
        page->entries = entries;
        page->capacity = capacity;
    }
    struct page_entry *entry = &page->entries[page->count++];
    entry->attr = *attr;
    entry->name_len = name_len;
    entry->cookie = cookie;
    page->bytes += name_len + ENTRY_BYTES_AROUND;
    page->err = buffer_append(&page->names, name, name_len);
    return page->err == ERR_OK;
}

/* Sends the gathered page. */
static enum err page_send(struct replica *replica, struct client *client, const struct page *page,
                          Wire__Answer *answer)
{
    if (page->count == 0) {
        answer_send(replica, client, answer);
        return ERR_OK;
    }
    Wire__Entry *entries = calloc(page->count, sizeof *entries);
    Wire__Attr *attrs = calloc(page->count, sizeof *attrs);
    Wire__Entry **pointers = calloc(page->count, sizeof(Wire__Entry *));
    enum err err = ERR_MEMORY;
    if (entries == NULL || attrs == NULL || pointers == NULL) {
        goto out;
    }
    const uint8_t *name = page->names.data;
    for (size_t i = 0; i < page->count; i++) {
        const struct page_entry *from = &page->entries[i];
        attr_to_wire(&from->attr, &attrs[i]);
        wire__entry__init(&entries[i]);
        entries[i].name = wire_bytes(name, from->name_len);
        name += from->name_len;
        entries[i].cookie = from->cookie;
        entries[i].attr = &attrs[i];
        pointers[i] = &entries[i];
        answer_promise(replica, client, answer, from->attr.ino);
    }
    answer->n_entries = page->count;
    answer->entries = pointers;
    answer_send(replica, client, answer);
    err = ERR_OK;
out:
    free(pointers);
    free(attrs);
    free(entries);
    return err;
}

void read_children(struct replica *replica, struct client *client, const Wire__Request *request)
{
    Wire__Answer answer = read_node_answer(replica, client, request, request->children->at);
    struct tree_address at = read_address(request->children->at);
    struct tree_identity who = read_identity(client, request->identity);
    uint32_t wanted = request->children->bytes_max;
    struct page page = {.bytes_max = wanted == 0                  ? CHILDREN_BYTES_DEFAULT
                                     : wanted < READDIR_BYTES_MAX ? wanted
                                                                  : READDIR_BYTES_MAX};
    struct node_attr attr;
    bool end = false;
    uint64_t cookie = request->children->cookie;
    enum err err = tree_children(replica->tree, &at, &who, answer.past ? UINT64_MAX : cookie,
                                 page_add, &page, &attr, &end);
    if (err == ERR_OK && answer.past) {
        end = tree_past_children(replica->tree, &attr, &cookie, page_add, &page);
        answer.next_cookie = cookie;
    }
    if (err == ERR_OK) {
        err = page.err;
    }
    Wire__Attr wire_attr;
    if (err == ERR_OK) {
        attr_to_wire(&attr, &wire_attr);
        answer.attr = &wire_attr;
        answer.end = end;
        answer_promise(replica, client, &answer, attr.ino);
        err = page_send(replica, client, &page, &answer);
        answer.attr = NULL;
    }
    if (err != ERR_OK) {
        answer_error(replica, client, request->call, err);
    }
    buffer_done(&page.names);
    free(page.entries);
}
