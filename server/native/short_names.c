/* SPDX-License-Identifier: Apache-2.0
 *
 * Shortens the names that are too long for a client. This is the last output filter for all native clients. A mount's
 * limit comes from its kernel. The client can use the short names
 * (short_name.h) in its requests.
 */
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

#include "common/node/short_name.h"
#include "server/base/state.h"
#include "server/native/native.h"

/* A copy of a name or path with its names shortened. */
struct text {
    SLIST_ENTRY(text) link;
    size_t len;
    uint8_t bytes[];
};

struct texts {
    size_t name_max;
    bool has_long;
    SLIST_HEAD(, text) made;
};

typedef void text_fn(struct texts *texts, ProtobufCBinaryData *text);

/* Calls `call` for every name and path in the message. */
static void each_text(struct texts *texts, const Wire__ToClient *message, text_fn *call)
{
    if (message->body_case == WIRE__TO_CLIENT__BODY_EVENT) {
        call(texts, &message->event->name);
        call(texts, &message->event->to_name);
    } else if (message->body_case == WIRE__TO_CLIENT__BODY_ANSWER) {
        const Wire__Answer *answer = message->answer;
        call(texts, &message->answer->name);
        for (size_t i = 0; i < answer->n_entries; i++) {
            call(texts, &answer->entries[i]->name);
        }
        for (size_t i = 0; i < answer->n_parts; i++) {
            call(texts, &answer->parts[i]->name);
        }
    } else if (message->body_case == WIRE__TO_CLIENT__BODY_WATCH_CHANGES) {
        const Wire__WatchChanges *changes = message->watch_changes;
        for (size_t i = 0; i < changes->n_changes; i++) {
            call(texts, &changes->changes[i]->path);
            call(texts, &changes->changes[i]->to_path);
        }
    }
}

static size_t name_end(const ProtobufCBinaryData *text, size_t at)
{
    const uint8_t *slash = memchr(text->data + at, '/', text->len - at);

    return slash != NULL ? (size_t)(slash - text->data) : text->len;
}

/* Sets texts->has_long if the name, or a component of the path, is too long. */
static void find_long(struct texts *texts, ProtobufCBinaryData *text)
{
    for (size_t at = 0; at < text->len && text->len - at > texts->name_max && !texts->has_long;) {
        size_t end = name_end(text, at);
        texts->has_long = end - at > texts->name_max;
        at = end + 1;
    }
}

static void append(struct text *text, const void *bytes, size_t len)
{
    memcpy(text->bytes + text->len, bytes, len);
    text->len += len;
}

static void shorten(struct texts *texts, ProtobufCBinaryData *text)
{
    char name[SHORT_NAME_BYTES_MAX + 1];
    struct text *made = NULL;

    texts->has_long = false;
    find_long(texts, text);
    if (!texts->has_long) {
        return;
    }
    made = xmalloc(sizeof *made + text->len); /* the text only gets shorter */
    made->len = 0;
    SLIST_INSERT_HEAD(&texts->made, made, link);
    for (size_t at = 0; at < text->len;) {
        size_t end = name_end(text, at);
        const struct node_name whole = {.len = end - at, .bytes = text->data + at};
        if (whole.len > texts->name_max) {
            append(made, name, short_name_of(whole.bytes, whole.len, name));
        } else {
            append(made, whole.bytes, whole.len);
        }
        if (end < text->len) {
            append(made, "/", 1);
        }
        at = end + 1;
    }
    *text = wire_bytes(made->bytes, made->len);
}

void short_names_send(struct replica *replica, struct client *client, const Wire__ToClient *message)
{
    struct texts texts = {.name_max = native_of(client)->name_bytes_max};
    Wire__ToClient own = *message;
    Wire__Answer answer;
    Wire__Event event;

    if (texts.name_max < NAME_BYTES_MAX) {
        each_text(&texts, message, find_long);
    }
    if (texts.has_long && message->body_case == WIRE__TO_CLIENT__BODY_ANSWER) {
        answer = *message->answer;
        own.answer = &answer;
    } else if (texts.has_long && message->body_case == WIRE__TO_CLIENT__BODY_EVENT) {
        event = *message->event; /* copy it: other clients are sent the same event */
        own.event = &event;
    }
    if (texts.has_long) {
        each_text(&texts, &own, shorten);
    }
    replica->env.client_send(replica->env.context, client->conn, &own);
    while (!SLIST_EMPTY(&texts.made)) {
        struct text *text = SLIST_FIRST(&texts.made);
        SLIST_REMOVE_HEAD(&texts.made, link);
        free(text);
    }
}
