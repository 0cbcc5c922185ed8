/* SPDX-License-Identifier: Apache-2.0
 *
 * Formats the values of virtual attributes from node attributes and replica answers.
 */
#include "fs/mount/nodes/virtual.h"

#include <inttypes.h>
#include <string.h>
#include <time.h>

#include "common/node/acl.h"
#include "common/node/word.h"

/* The data from which the values of virtual attributes are computed. */
struct source {
    const Wire__Attr *attr;
    const Wire__Answer *asked; /* the replica's answer; NULL for values that follow from `attr` */
};

/* Appends the value of one attribute. Fails with ERR_XATTR_NONE if this node lacks the attribute. */
typedef enum err value_fn(struct source node, struct buffer *out);

static enum err write_number(uint64_t number, struct buffer *out)
{
    buffer_printf(out, "%" PRIu64, number);
    return ERR_OK;
}

static enum err write_text(ProtobufCBinaryData text, struct buffer *out)
{
    buffer_append(out, text.data, text.len);
    return text.len == 0 ? ERR_XATTR_NONE : ERR_OK;
}

#define NUMBER_VALUE(field)                                               \
    static enum err value_##field(struct source node, struct buffer *out) \
    {                                                                     \
        return write_number((uint64_t)node.attr->field, out);             \
    }
NUMBER_VALUE(version)
NUMBER_VALUE(cversion)
NUMBER_VALUE(aversion)
NUMBER_VALUE(czxid)
NUMBER_VALUE(mzxid)
NUMBER_VALUE(pzxid)
NUMBER_VALUE(owner)
NUMBER_VALUE(children)

static enum err value_kind(struct source node, struct buffer *out)
{
    buffer_printf(out, "%s", word_of_kind(node.attr->kind));
    return ERR_OK;
}

/* Writes the node's lifetime. For a directory, this is the lifetime of the nodes created in it. Container and TTL nodes
 * remove themselves, and report "container" or "ttl" instead. */
static enum err value_lifetime(struct source node, struct buffer *out)
{
    const Wire__Attr *attr = node.attr;
    if (attr->container) {
        buffer_printf(out, "container");
        return ERR_OK;
    }
    if (attr->ttl_ms != 0) {
        buffer_printf(out, "ttl %llu", (unsigned long long)attr->ttl_ms);
        return ERR_OK;
    }
    bool is_ephemeral = attr->lifetime == WIRE__LIFETIME__LIFETIME_PERSISTENT && attr->owner != 0 &&
                        attr->kind != WIRE__KIND__KIND_DIR;
    buffer_printf(
        out, "%s",
        word_of_lifetime(is_ephemeral ? WIRE__LIFETIME__LIFETIME_SESSION : wire_lifetime(attr)));
    return ERR_OK;
}

static enum err value_holder(struct source node, struct buffer *out)
{
    return write_text(node.asked->holder, out);
}

/* "2026-01-31T12:00:00.123Z web1 1000 vim" */
static enum err value_writer(struct source node, struct buffer *out)
{
    const Wire__Answer *asked = node.asked;
    time_t seconds = (time_t)(asked->written_ns / 1000000000);
    char text[sizeof "2026-01-31T12:00:00"] = "";
    struct tm date;
    if (asked->writer.len == 0 || gmtime_r(&seconds, &date) == NULL) {
        return ERR_XATTR_NONE;
    }
    (void)strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%S", &date);
    buffer_printf(out, "%s.%03uZ ", text, (unsigned)(asked->written_ns / 1000000 % 1000));
    buffer_append(out, asked->writer.data, asked->writer.len);
    return ERR_OK;
}

/* The root has no name, so it lacks this attribute. */
static enum err value_name(struct source node, struct buffer *out)
{
    return write_text(node.asked->whole_name, out);
}

static enum err value_acl(struct source node, struct buffer *out)
{
    const ProtobufCBinaryData acl = node.asked->effective_acl;

    acl_print(acl.data, acl.len, out);
    return ERR_OK;
}

static enum err value_stored_acl(struct source node, struct buffer *out)
{
    acl_print(node.asked->acl.data, node.asked->acl.len, out);
    return ERR_OK;
}

/* A limit is shown only on the directory that has the quota. */
static enum err write_limit(struct source node, uint64_t limit, struct buffer *out)
{
    return limit != 0 && node.asked->quota->ino == node.attr->ino ? write_number(limit, out)
                                                                  : ERR_XATTR_NONE;
}

static enum err value_quota_nodes(struct source node, struct buffer *out)
{
    return write_limit(node, node.asked->quota != NULL ? node.asked->quota->nodes_max : 0, out);
}

static enum err value_quota_bytes(struct source node, struct buffer *out)
{
    return write_limit(node, node.asked->quota != NULL ? node.asked->quota->bytes_max : 0, out);
}

static void write_usage(const char *what, uint64_t used, uint64_t limit, struct buffer *out)
{
    if (limit == 0) {
        buffer_printf(out, "%s %" PRIu64 " -\n", what, used);
        return;
    }
    buffer_printf(out, "%s %" PRIu64 " %" PRIu64 "\n", what, used, limit);
}

/* Writes the usage and the limits of the nearest quota. That quota is set on this directory or on an ancestor. */
static enum err value_quota(struct source node, struct buffer *out)
{
    const Wire__Quota *quota = node.asked->quota;
    if (quota == NULL) {
        return ERR_XATTR_NONE;
    }
    write_usage("nodes", quota->nodes, quota->nodes_max, out);
    write_usage("bytes", quota->bytes, quota->bytes_max, out);
    return ERR_OK;
}

/* Writes the fence of the lock that is currently held. A directory or an ephemeral node can itself serve as a lock. So
 * if no lock is held, the fence of such a node is the zxid of its creation. */
static enum err value_fence(struct source node, struct buffer *out)
{
    if (node.asked->fence != 0) {
        return write_number(node.asked->fence, out);
    }
    bool has_fence = node.attr->kind == WIRE__KIND__KIND_DIR || node.attr->owner != 0;
    return has_fence ? value_czxid(node, out) : ERR_XATTR_NONE;
}

static const struct virtual_value {
    const char *name; /* after "user.znode." */
    value_fn *write;
    bool is_asked; /* the value must be fetched from the replica */
    bool is_lines; /* the value may have several lines, so `user.znode` omits it */
} values[] = {
    {"name", value_name, true, true},
    {"kind", value_kind, false, false},
    {"version", value_version, false, false},
    {"cversion", value_cversion, false, false},
    {"aversion", value_aversion, false, false},
    {"czxid", value_czxid, false, false},
    {"mzxid", value_mzxid, false, false},
    {"pzxid", value_pzxid, false, false},
    {"children", value_children, false, false},
    {"owner", value_owner, false, false},
    {"lifetime", value_lifetime, false, false},
    {"fence", value_fence, true, false},
    {"holder", value_holder, true, false},
    {"writer", value_writer, true, false},
    {"acl", value_acl, true, false},
    {"acl.stored", value_stored_acl, true, false},
    {"quota.nodes", value_quota_nodes, true, false},
    {"quota.bytes", value_quota_bytes, true, false},
    {"quota", value_quota, true, true},
};

#define VALUE_COUNT (sizeof values / sizeof values[0])

static const struct virtual_value *find(const char *name)
{
    for (size_t i = 0; i < VALUE_COUNT && name[sizeof VIRTUAL - 1] == '.'; i++) {
        if (strcmp(values[i].name, name + sizeof VIRTUAL) == 0) {
            return &values[i];
        }
    }
    return NULL;
}

static enum err write_all(struct source node, struct buffer *out)
{
    AUTO(buffer_done) struct buffer value = {0};
    for (size_t i = 0; i < VALUE_COUNT; i++) {
        buffer_clear(&value);
        if (!values[i].is_lines && values[i].write(node, &value) == ERR_OK) {
            buffer_printf(out, "%s %.*s\n", values[i].name, (int)value.len,
                          (const char *)value.data);
        }
    }
    return ERR_OK;
}

bool virtual_is_name(const char *name)
{
    size_t len = sizeof VIRTUAL - 1;
    return strncmp(name, VIRTUAL, len) == 0 && (name[len] == '\0' || name[len] == '.');
}

bool virtual_is_known(const char *name)
{
    return virtual_is_name(name) && (name[sizeof VIRTUAL - 1] == '\0' || find(name) != NULL);
}

bool virtual_needs_replica(const char *name)
{
    const struct virtual_value *value = find(name);
    return value == NULL || value->is_asked;
}

enum err virtual_write(const char *name, const Wire__Attr *attr, const Wire__Answer *asked,
                       struct buffer *out)
{
    const struct virtual_value *value = find(name);
    const struct source node = {.attr = attr, .asked = asked};
    return value != NULL ? value->write(node, out) : write_all(node, out);
}
