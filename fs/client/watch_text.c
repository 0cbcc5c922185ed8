/* SPDX-License-Identifier: Apache-2.0
 *
 * Changes as lines of text. Pure.
 */
#include "fs/client/watch_text.h"

#include <string.h>

#include "common/text.h"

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

/* Returns the path relative to the directory `root`, or NULL if it lies outside. */
static const uint8_t *path_inside(const ProtobufCBinaryData *path, const char *root,
                                  size_t *out_len)
{
    size_t len = strcmp(root, "/") == 0 ? 0 : strlen(root);
    if (path->len < len || memcmp(path->data, root, len) != 0 ||
        (path->len > len && path->data[len] != '/')) {
        return NULL;
    }
    *out_len = path->len > len ? path->len - len : 1;
    return path->len > len ? path->data + len : (const uint8_t *)"/";
}

static enum err append_line(const Wire__Change *change, const char *event, const uint8_t *path,
                            size_t len, struct buffer *out)
{
    enum err err = buffer_printf(out, "%llu %s ", (unsigned long long)change->zxid, event);
    if (err != ERR_OK) {
        return err;
    }
    err = text_escape(out, path, len, true /* blanks_too */);
    if (err != ERR_OK) {
        return err;
    }
    return buffer_printf(out, " %u", change->version);
}

enum err watch_text_change(const Wire__Change *change, const char *root, struct buffer *out)
{
    const char *event = watch_text_event(change);
    size_t len = 0;
    size_t to_len = 0;
    const uint8_t *path = path_inside(&change->path, root, &len);
    const uint8_t *to_path =
        change->to_path.len > 0 ? path_inside(&change->to_path, root, &to_len) : NULL;
    enum err err = ERR_OK;
    if (path == NULL && to_path == NULL) {
        return ERR_OK;
    }
    if (change->to_path.len > 0 && (path == NULL || to_path == NULL)) {
        /* One path lies outside `root`, so the rename appears as a create or a remove. An exchange appears as a create,
         * because another node takes the path. */
        event = path != NULL && !change->exchanged ? "removed" : "created";
    }
    if (path == NULL) {
        err = append_line(change, event, to_path, to_len, out);
    } else {
        err = append_line(change, event, path, len, out);
        if (err == ERR_OK && to_path != NULL) {
            err = buffer_append(out, " ", 1);
            if (err == ERR_OK) {
                err = text_escape(out, to_path, to_len, true);
            }
        }
    }
    if (err != ERR_OK) {
        return err;
    }
    return buffer_append(out, "\n", 1);
}

enum err watch_text_gap(uint64_t from, uint64_t to, struct buffer *out)
{
    return buffer_printf(out, "%llu gap %llu-%llu\n", (unsigned long long)to,
                         (unsigned long long)from, (unsigned long long)to);
}
