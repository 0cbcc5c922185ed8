/* SPDX-License-Identifier: Apache-2.0
 *
 * Helpers that several pages share.
 */
#include "server/http/answer.h"

#include <stdlib.h>

#include "common/base/text.h"
#include "common/host/prometheus.h"
#include "server/base/state.h"
#include "server/tree/nodes/guarded.h"

enum err answer_json(struct answer *answer, json_t *json)
{
    AUTO_FREE char *text = json != NULL ? json_dumps(json, JSON_INDENT(2)) : NULL;

    json_decref(json);
    if (text == NULL) {
        return ERR_INVALID;
    }
    answer->type = "application/json";
    buffer_printf(&answer->body, "%s\n", text);
    return ERR_OK;
}

enum err answer_failure(struct answer *answer, enum err err)
{
    unsigned status = err == ERR_BAD_NAME || err == ERR_INVALID ? 400 : 404;

    answer->status = err == ERR_ACCESS ? 403 : status;
    return answer_json(answer, json_pack("{s:s}", "error", err_text(err)));
}

json_t *json_of_name(const void *bytes, size_t len)
{
    AUTO(buffer_done) struct buffer text = {0};

    text_escape(&text, bytes, len, /* blanks_too */ false);
    return json_stringn(text.data != NULL ? (const char *)text.data : "", text.len);
}

struct tree_identity anonymous(void)
{
    static struct buffer ids; /* world:anyone, which matches only ACL entries for everybody */

    if (ids.len == 0) {
        (void)acl_append(&ids, &acl_open);
    }
    return (struct tree_identity){
        .zookeeper = ids.data, .zookeeper_len = ids.len, .uid = UID_NOBODY, .gid = UID_NOBODY};
}

json_t *json_of_path(struct replica *replica, uint64_t ino)
{
    const struct tree_identity who = anonymous();
    struct buffer path = {0};
    struct node_attr attr;
    json_t *json = NULL;

    if (!replica->options.hides_tree && tree_path(replica->tree, ino, &path) == ERR_OK) {
        struct tree_address at = {.path = path.data, .path_len = path.len};
        if (tree_try_lookup(replica->tree, &at, &who, &attr, /* parent */ NULL) == ERR_OK) {
            json = json_of_name(path.data, path.len);
        }
    }
    buffer_done(&path);
    return json != NULL ? json : json_null();
}

void metric_of_path(struct buffer *out, const char *name, const json_t *path, const char *state,
                    uint64_t value)
{
    AUTO(buffer_done) struct buffer labels = {0};

    buffer_printf(&labels, "path=\"");
    /* Newlines need no escaping here, because json_of_name has already escaped them. */
    for (const char *at = json_is_string(path) ? json_string_value(path) : "(other)"; *at != '\0';
         at++) {
        const char escaped[] = {'\\', *at};
        bool is_special = *at == '"' || *at == '\\';
        buffer_append(&labels, is_special ? escaped : at, is_special ? 2 : 1);
    }
    buffer_printf(&labels, "\"");
    if (state != NULL) {
        buffer_printf(&labels, ",state=\"%s\"", state);
    }
    prometheus_value(out, name, (const char *)labels.data, value);
}
