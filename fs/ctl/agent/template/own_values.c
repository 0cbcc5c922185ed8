/* SPDX-License-Identifier: Apache-2.0
 *
 * See own_values.h.
 */
#include "fs/ctl/agent/template/own_values.h"

#include <string.h>

static void put_text(struct omap *map, const char *name, const char *text)
{
    if (text != NULL) {
        omap_put(map, name, strlen(name), text, strlen(text));
    }
}

static bool has_text(const struct omap_entry *entry, const void *text, size_t len)
{
    return omap_compare(entry->value, entry->value_len, text, len) == 0;
}

void own_values_note(const struct values *values, struct rendered_values *out)
{
    rendered_values_done(out);
    *out = (struct rendered_values){.texts = omap_new(), .shared_texts = omap_new()};
    for (size_t i = 0; i < values->list.count; i++) {
        const struct value *value = &values->list.items[i];
        if (value->is_rendered) {
            put_text(out->texts, value->name, value->text);
            put_text(out->shared_texts, value->name, value->shared_text);
        }
    }
}

bool own_values_differ(const struct values *own, const struct rendered_values *rendered)
{
    if (rendered->texts == NULL) {
        return false;
    }
    for (const struct omap_entry *used = omap_seek(rendered->texts, "", 0); used != NULL;
         used = omap_next(rendered->texts, used)) {
        const struct value *value = values_find(own, (const char *)used->key, used->key_len);
        const struct omap_entry *shared =
            omap_get(rendered->shared_texts, used->key, used->key_len);
        bool is_same = value != NULL && value->origin == VALUES_OF_HOST
                           ? has_text(used, value->text, value->len)
                           : shared != NULL && has_text(used, shared->value, shared->value_len);
        if (!is_same) {
            return true;
        }
    }
    return false;
}

void rendered_values_done(struct rendered_values *rendered)
{
    omap_free(rendered->texts);
    omap_free(rendered->shared_texts);
    *rendered = (struct rendered_values){0};
}

enum err own_values_list(const struct values *values, struct buffer *out)
{
    for (size_t i = 0; i < values->list.count; i++) {
        const struct value *value = &values->list.items[i];
        if (value->origin == VALUES_OF_HOST) {
            buffer_append(out, value->name, strlen(value->name));
            buffer_append_u8(out, ' ');
        }
    }
    return out->err;
}

void own_values_assume(struct values *values, const char *names, size_t len, const char *text)
{
    for (size_t at = 0; at < len;) {
        const char *space = memchr(names + at, ' ', len - at);
        size_t name_len = space != NULL ? (size_t)(space - names) - at : len - at;
        struct value *value = values_find(values, names + at, name_len);
        if (value != NULL) {
            value->text = text;
            value->len = strlen(text);
            value->origin = VALUES_OF_HOST;
            value->is_secret = false;
            value->line = VALUES_NONE;
        }
        at += name_len + 1;
    }
}
