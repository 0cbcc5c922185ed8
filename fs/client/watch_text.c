/* SPDX-License-Identifier: Apache-2.0
 *
 * Formats the changes that a watch delivers as lines of text. Does no I/O.
 */
#include "fs/client/watch_text.h"

#include <string.h>

#include "common/base/text.h"
#include "common/node/path.h"

const char *watch_text_event(const Wire__Change *change)
{
    switch (change->kind) {
    case WIRE__EVENT_KIND__EVENT_CREATED:
        return "created";
    case WIRE__EVENT_KIND__EVENT_DATA:
        return "data";
    case WIRE__EVENT_KIND__EVENT_ATTR:
        return "attr";
    case WIRE__EVENT_KIND__EVENT_REMOVED:
        return "removed";
    case WIRE__EVENT_KIND__EVENT_RENAMED:
        return change->exchanged ? "exchanged" : "renamed";
    case WIRE__EVENT_KIND__EVENT_LOCK_GRANTED:
    case WIRE__EVENT_KIND__EVENT_NONE:
    case WIRE__EVENT_KIND__EVENT_RESYNC:
    case WIRE__EVENT_KIND__EVENT_REVOKED:
    case _WIRE__EVENT_KIND_IS_INT_SIZE:
        break;
    }
    return "unknown";
}

/* Returns the path relative to the directory `root`. The result is empty if the path lies outside. */
static ProtobufCBinaryData path_inside(ProtobufCBinaryData path, const char *root)
{
    size_t len = strcmp(root, "/") == 0 ? 0 : strlen(root);

    if (!path_is_within(path.data, path.len, root, len)) {
        return wire_bytes(NULL, 0);
    }
    return path.len > len ? wire_bytes(path.data + len, path.len - len) : wire_bytes("/", 1);
}

void watch_text_change(const Wire__Change *change, const char *root, struct buffer *out)
{
    const char *event = watch_text_event(change);
    ProtobufCBinaryData path = path_inside(change->path, root);
    ProtobufCBinaryData to =
        change->to_path.len > 0 ? path_inside(change->to_path, root) : change->to_path;

    if (path.len == 0 && to.len == 0) {
        return;
    }
    if (change->to_path.len > 0 && (path.len == 0 || to.len == 0)) {
        /* One of the two paths lies outside `root`. So a rename appears as "created" or "removed". An exchange always
         * appears as "created", because a different node now has the path inside `root`. */
        event = path.len > 0 && !change->exchanged ? "removed" : "created";
        path = path.len > 0 ? path : to;
        to.len = 0;
    }
    buffer_printf(out, "%llu %s ", (unsigned long long)change->zxid, event);
    text_escape(out, path.data, path.len, true /* blanks_too */);
    buffer_printf(out, " %u%s", change->version, to.len > 0 ? " " : "");
    text_escape(out, to.data, to.len, true /* blanks_too */);
    buffer_append(out, "\n", 1);
}

void watch_text_gap(uint64_t from, uint64_t to, struct buffer *out)
{
    buffer_printf(out, "%llu gap %llu-%llu\n", (unsigned long long)to, (unsigned long long)from,
                  (unsigned long long)to);
}
