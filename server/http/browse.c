/* SPDX-License-Identifier: Apache-2.0
 *
 * One node of the tree for the status page: /tree?path=/a/b&after=COOKIE. Reads with the rights of an anonymous
 * ZooKeeper client.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/text.h"
#include "server/base/state.h"
#include "server/http/answer.h"

#define CHILDREN_SHOWN 500u /* per reply; after= fetches the next ones */
#define DATA_SHOWN     65536u

struct listing {
    json_t *children;
    size_t count;
    uint64_t cookie; /* cookie of the last child listed */
};

static const char *kind_of(const struct node_attr *attr)
{
    static const char *const names[] = {"none", "node",   "file",   "directory", "link",
                                        "fifo", "socket", "device", "device"};

    return attr->kind < sizeof(names) / sizeof(names[0]) ? names[attr->kind] : "none";
}

static bool add_child(void *arg, const uint8_t *name, size_t name_len, uint64_t cookie, bool same,
                      const struct node_attr *attr)
{
    struct listing *listing = arg;

    if (listing->count >= CHILDREN_SHOWN && !same) {
        return false;
    }
    (void)json_array_append_new(
        listing->children, json_pack("{s:o, s:s, s:I, s:I}", "name", json_of_name(name, name_len),
                                     "kind", kind_of(attr), "bytes", (json_int_t)attr->data_bytes,
                                     "children", (json_int_t)attr->children));
    listing->count++;
    listing->cookie = cookie;
    return true;
}

/* Returns `len`, minus the bytes of an incomplete UTF-8 character at the end. */
static size_t whole_characters(const uint8_t *data, size_t len)
{
    size_t tail = 1; /* bytes of the last character */

    while (tail < 4 && tail < len && (data[len - tail] & 0xC0) == 0x80) {
        tail++;
    }
    uint8_t first = len != 0 ? data[len - tail] : 0;
    size_t needed =
        /* length of the UTF-8 character */
        1u + (first >= 0xC0) + (first >= 0xE0) + (first >= 0xF0);
    return needed > tail ? len - tail : len;
}

/* Returns the first DATA_SHOWN bytes of the data. Returns JSON null if the bytes are not UTF-8, or if an anonymous
 * client is not allowed to read the node. */
static json_t *data_json(struct replica *replica, const struct tree_address *at, size_t *out_shown)
{
    const struct tree_identity who = anonymous();
    struct buffer data = {0};
    struct node_attr attr;
    json_t *json = NULL;

    if (tree_read(replica->tree, at, &who, 0, DATA_SHOWN, &attr, &data) == ERR_OK) {
        size_t len = data.len < attr.data_bytes ? whole_characters(data.data, data.len) : data.len;
        json = json_stringn(data.data != NULL ? (const char *)data.data : "", len);
        *out_shown = json != NULL ? len : 0;
    }
    buffer_done(&data);
    return json != NULL ? json : json_null();
}

static enum err answer_with_error(struct answer *answer, enum err err)
{
    unsigned status = err == ERR_BAD_NAME ? 400 : 404;

    answer->status = err == ERR_ACCESS ? 403 : status;
    return answer_json(answer, json_pack("{s:s}", "error", err_text(err)));
}

static enum err answer_node(const struct question *question, struct answer *answer)
{
    struct replica *replica = question->replica;
    const struct tree_identity who = anonymous();
    const char *text = question->argument(question, "path");
    const char *after = question->argument(question, "after");
    struct listing listing = {.count = 0};
    struct buffer path = {0};
    struct node_attr attr;
    size_t shown = 0;
    bool is_end = true;
    enum err err =
        text_unescape(&path, text != NULL ? text : "/", strlen(text != NULL ? text : "/"));
    struct tree_address at = {.path = path.data, .path_len = path.len};

    if (err == ERR_OK) {
        err = tree_lookup(replica->tree, &at, &who, &attr, /* parent */ NULL);
    }
    if (err != ERR_OK) {
        buffer_done(&path);
        return answer_with_error(answer, err);
    }
    listing.children = json_array();
    err = tree_children(replica->tree, &at, &who, after != NULL ? strtoull(after, NULL, 10) : 0,
                        add_child, &listing, &attr, &is_end);
    json_t *json = json_pack("{s:o, s:s, s:o, s:i, s:i, s:I, s:I, s:b, s:o, s:o}", "path",
                             json_of_name(path.data, path.len), "kind", kind_of(&attr), "mode",
                             json_sprintf("%04o", attr.mode & 07777), "uid", (int)attr.uid, "gid",
                             (int)attr.gid, "bytes", (json_int_t)attr.data_bytes, "changed_ms",
                             (json_int_t)(attr.mtime_ns / 1000000), "is_readable", err == ERR_OK,
                             "data", data_json(replica, &at, &shown), "children", listing.children);
    (void)json_object_set_new(json, "shown_bytes", json_integer((json_int_t)shown));
    if (err == ERR_OK && !is_end) {
        (void)json_object_set_new(json, "after", json_sprintf("%" PRIu64, listing.cookie));
    }
    buffer_done(&path);
    return answer_json(answer, json);
}

enum err answer_tree(const struct question *question, struct answer *answer)
{
    if (question->replica->options.hides_tree) {
        answer->status = 403;
        return answer_json(
            answer, json_pack("{s:s}", "error", "the tree is not shown: set `http_tree = true`"));
    }
    return answer_node(question, answer);
}
