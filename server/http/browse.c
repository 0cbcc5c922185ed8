/* SPDX-License-Identifier: Apache-2.0
 *
 * One node of the tree for the status page: /tree?path=/a/b&after=COOKIE. Reads with the permissions of an anonymous
 * ZooKeeper client.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/text.h"
#include "common/base/utf8.h"
#include "server/base/state.h"
#include "server/http/answer.h"
#include "server/http/public_log.h"
#include "server/http/sizes.h"
#include "server/tree/nodes/guarded.h"

#define CHILDREN_SHOWN 500u /* per reply; after= fetches the next ones */
#define DATA_SHOWN     65536u

struct child {
    json_t *json; /* listing.json owns it */
    uint64_t ino;
    struct size_sum below;
};

struct listing {
    struct node_name path;
    json_t *json;
    size_t count;
    uint64_t cookie; /* cookie of the last child listed */
    struct sizes sizes;
    struct child children[CHILDREN_SHOWN];
};

static const char *kind_of(const struct node_attr *attr)
{
    static const char *const names[] = {"none", "node",   "file",   "directory", "link",
                                        "fifo", "socket", "device", "device"};

    return attr->kind < sizeof(names) / sizeof(names[0]) ? names[attr->kind] : "none";
}

static json_t *mode_json(const struct node_attr *attr)
{
    return json_sprintf("%04o", attr->mode & 07777);
}

/* ---- children and sizes ---- */

static bool add_child(void *arg, const uint8_t *name, size_t name_len, uint64_t cookie, bool same,
                      const struct node_attr *attr)
{
    struct listing *listing = arg;

    if (listing->count >= CHILDREN_SHOWN && !same) {
        return false;
    }
    json_t *json =
        json_pack("{s:o, s:s, s:o, s:I, s:I, s:I, s:I}", "name", json_of_name(name, name_len),
                  "kind", kind_of(attr), "mode", mode_json(attr), "uid", (json_int_t)attr->uid,
                  "gid", (json_int_t)attr->gid, "bytes", (json_int_t)attr->data_bytes, "children",
                  (json_int_t)attr->children);
    if (json_array_append_new(listing->json, json) == 0 && listing->count < CHILDREN_SHOWN) {
        struct child *child = &listing->children[listing->count++];
        *child = (struct child){.json = json, .ino = attr->ino, .below.bytes = attr->data_bytes};
        if (attr->children != 0) {
            sizes_ask(&listing->sizes, listing->path,
                      (struct node_name){.len = name_len, .bytes = name}, &child->below);
        }
    }
    listing->cookie = cookie;
    return true;
}

/* Sets `total`, and `quota` if the node has one of its own. A quota counts exactly, so its figures replace *sum. */
static void put_size(struct tree *tree, uint64_t ino, struct size_sum *sum, json_t *to)
{
    struct tree_quota quota;

    if (tree_quota_get(tree, ino, &quota) && quota.ino == ino) {
        *sum = (struct size_sum){.bytes = quota.bytes, .nodes = quota.nodes};
        (void)json_object_set_new(to, "quota",
                                  json_pack("{s:f, s:f}", "bytes_max", (double)quota.bytes_max,
                                            "nodes_max", (double)quota.nodes_max));
    }
    (void)json_object_set_new(to, "total",
                              json_pack("{s:I, s:I, s:b}", "bytes", (json_int_t)sum->bytes, "nodes",
                                        (json_int_t)sum->nodes, "is_partial", sum->is_partial));
}

static void put_children(struct tree *tree, const struct tree_address *at, uint64_t after,
                         const struct node_attr *attr, json_t *to)
{
    const struct tree_identity who = anonymous();
    struct listing listing = {.path = {.len = at->path_len, .bytes = at->path},
                              .json = json_array()};
    struct node_attr same_attr;
    bool is_end = false;
    bool is_readable = tree_try_children(tree, at, &who, after, add_child, &listing, &same_attr,
                                         &is_end) == ERR_OK;
    struct size_sum sum = {.bytes = attr->data_bytes, .is_partial = listing.count < attr->children};

    sizes_add_up(&listing.sizes, tree);
    for (size_t i = 0; i < listing.count; i++) {
        struct child *child = &listing.children[i];
        put_size(tree, child->ino, &child->below, child->json);
        sum.bytes += child->below.bytes;
        sum.nodes += child->below.nodes + 1;
        sum.is_partial = sum.is_partial || child->below.is_partial;
    }
    put_size(tree, attr->ino, &sum, to);
    (void)json_object_set_new(to, "is_readable", json_boolean(is_readable));
    (void)json_object_set_new(to, "children", listing.json);
    if (is_readable && !is_end) {
        (void)json_object_set_new(to, "after", json_sprintf("%" PRIu64, listing.cookie));
    }
}

/* ---- data ---- */

/* Sets `data` to the first DATA_SHOWN bytes, or to null if they are not UTF-8. Also sets `bytes` and `shown_bytes`. Fails
 * like tree_read, and then sets nothing. */
static enum err put_data(struct tree *tree, const struct tree_address *at, json_t *to)
{
    const struct tree_identity who = anonymous();
    struct buffer data = {0};
    struct node_attr attr;
    /* One more byte tells whether the last character is complete. */
    enum err err = tree_try_read(tree, at, &who, 0, DATA_SHOWN + 1, &attr, &data);

    if (err == ERR_OK) {
        size_t len = utf8_fit(data.data, data.len, DATA_SHOWN);
        json_t *text = json_stringn(data.data != NULL ? (const char *)data.data : "", len);
        (void)json_object_update_new(to, json_pack("{s:o?, s:I, s:I}", "data", text, "bytes",
                                                   (json_int_t)attr.data_bytes, "shown_bytes",
                                                   (json_int_t)(text != NULL ? len : 0)));
    }
    buffer_done(&data);
    return err;
}

static void put_writer(struct tree *tree, const struct tree_address *at, json_t *to)
{
    const struct tree_identity who = anonymous();
    struct buffer writer = {0};
    int64_t time_ns = 0;

    if (tree_writer(tree, at, &who, &writer, &time_ns) == ERR_OK && writer.len != 0) {
        /* A zero byte and the writer's key may follow the text (writer.h). */
        size_t len = strnlen((const char *)writer.data, writer.len);
        (void)json_object_update_new(to, json_pack("{s:o, s:I}", "writer",
                                                   json_of_name(writer.data, len), "written_ms",
                                                   (json_int_t)(time_ns / 1000000)));
    }
    buffer_done(&writer);
}

/* Returns the newest line that can have changed the data at the log's path, or NULL. */
static const struct log_line *last_save(const struct public_log *log)
{
    for (size_t i = log->line_count; i-- > 0;) {
        if (log->lines[i].kind != LOG_LINE_PERMISSIONS &&
            log->lines[i].kind != LOG_LINE_ATTRIBUTE) {
            return &log->lines[i];
        }
    }
    return NULL;
}

/* Sets `last_change` if a history has the last save of the file. It has the earlier data, as far as that was public. */
static void put_last_change(struct tree *tree, const struct buffer *path, json_t *to)
{
    struct public_log log = {.lines = NULL};
    const struct log_line *line =
        public_log_read(tree, path, &log) == ERR_OK ? last_save(&log) : NULL;

    if (line != NULL) {
        const struct tree_address before = {
            .path = path->data, .path_len = path->len, .zxid = line->first->zxid - 1};
        json_t *change = public_log_line_json(line);
        enum err err = put_data(tree, &before, change);
        (void)json_object_set_new(change, "is_new", json_boolean(err == ERR_NO_NODE));
        (void)json_object_set_new(to, "last_change", change);
    }
    public_log_done(&log);
}

/* ---- the node ---- */

static json_t *node_json(struct tree *tree, const struct buffer *path, const struct node_attr *attr,
                         uint64_t after)
{
    const struct tree_address at = {.path = path->data, .path_len = path->len};
    int64_t mtime_ns = attr->kind == NODE_DIR ? attr->children_mtime_ns : attr->mtime_ns;
    json_t *json = json_pack(
        "{s:o, s:s, s:o, s:I, s:I, s:I, s:I, s:I, s:I, s:n, s:i}", "path",
        json_of_name(path->data, path->len), "kind", kind_of(attr), "mode", mode_json(attr), "uid",
        (json_int_t)attr->uid, "gid", (json_int_t)attr->gid, "version", (json_int_t)attr->version,
        "bytes", (json_int_t)attr->data_bytes, "changed_ms", (json_int_t)(mtime_ns / 1000000),
        "children_zxid", (json_int_t)attr->pzxid, "data", "shown_bytes", 0);

    put_children(tree, &at, after, attr, json);
    put_writer(tree, &at, json);
    if (put_data(tree, &at, json) == ERR_OK && attr->kind != NODE_DIR && attr->children == 0) {
        put_last_change(tree, path, json);
    }
    return json;
}

static enum err answer_node(const struct question *question, struct answer *answer)
{
    struct tree *tree = question->replica->tree;
    const struct tree_identity who = anonymous();
    const char *text = question->argument(question, "path");
    const char *after = question->argument(question, "after");
    AUTO(buffer_done) struct buffer path = {0};
    struct node_attr attr;

    text = text != NULL && text[0] != '\0' ? text : "/";
    enum err err = text_unescape(&path, text, strlen(text));
    if (err != ERR_OK) {
        return answer_failure(answer, err);
    }
    buffer_printf(&path, "%s", ""); /* makes it a C string */
    const struct tree_address at = {.path = path.data, .path_len = path.len};
    err = tree_try_lookup(tree, &at, &who, &attr, /* parent */ NULL);
    if (err != ERR_OK) {
        return answer_failure(answer, err);
    }
    return answer_json(
        answer, node_json(tree, &path, &attr, after != NULL ? strtoull(after, NULL, 10) : 0));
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
