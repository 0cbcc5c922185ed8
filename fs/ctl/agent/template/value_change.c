/* SPDX-License-Identifier: Apache-2.0
 *
 * See value_change.h. Two lines are the same if they have the same file, section, name and value, wherever they stand. A
 * line of the old version is removed if the new one has no line for that name in such a section.
 */
#include "fs/ctl/agent/template/value_change.h"

#include <string.h>

#include "common/base/plant.h"
#include "fs/ctl/agent/template/own_values.h"

enum {
    BEFORE,
    AFTER,
    SIDES
};

/* The counterpart of a line in the other version. */
enum counterpart {
    COUNTERPART_NONE,
    COUNTERPART_EDITED,
    COUNTERPART_SAME,
};

struct line_state {
    enum counterpart counterpart;
    struct changed_line change; /* `reaches` is NULL until the line reaches a host */
};

struct side {
    struct values *values;
    size_t *section_ids;       /* equal for two sections with the same patterns */
    struct omap *keys;         /* of all lines, with and without their values */
    struct line_state *states; /* for each line */
};

/* One call of value_change_find. */
struct search {
    struct side sides[SIDES];
    struct omap *section_ids;
    const struct value *
        *olds; /* for each name of the new version: its entry in the old one, or NULL */
    size_t host_count;
    struct buffer key;
};

/* ---- which lines have changed ---- */

static size_t identify_section(struct search *search, const struct values *values, size_t index)
{
    const struct values_section *section = &values->sections.items[index];
    struct buffer *key = &search->key;
    size_t id = omap_count(search->section_ids);

    buffer_clear(key);
    for (size_t i = 0; i < section->pattern_count; i++) {
        buffer_printf(key, "%s ", values->patterns.items[section->first_pattern + i]);
    }
    buffer_append_u8(key, '\0');
    const struct omap_entry *known = omap_get(search->section_ids, key->data, key->len);
    if (known != NULL) {
        memcpy(&id, known->value, sizeof id);
    } else {
        omap_put(search->section_ids, key->data, key->len, &id, sizeof id);
    }
    return id;
}

/* Sets search->key to the place of a line and its value. Returns the length of the first part. */
static size_t make_key(struct search *search, const struct side *side, size_t index)
{
    const struct values_line *line = &side->values->lines.items[index];
    size_t section = line->section != VALUES_NONE ? side->section_ids[line->section] : VALUES_NONE;

    buffer_clear(&search->key);
    buffer_printf(&search->key, "%d %zu %s", line->origin, section,
                  side->values->list.items[line->value].name);
    size_t len = search->key.len;
    buffer_printf(&search->key, "=%s", line->text);
    return len;
}

static void open_side(struct search *search, struct side *side)
{
    const struct values *values = side->values;
    const struct buffer *key = &search->key;

    side->section_ids = xcalloc(values->sections.count + 1, sizeof *side->section_ids);
    side->states = xcalloc(values->lines.count + 1, sizeof *side->states);
    side->keys = omap_new();
    for (size_t i = 0; i < values->sections.count; i++) {
        side->section_ids[i] = identify_section(search, values, i);
    }
    for (size_t i = 0; i < values->lines.count; i++) {
        size_t place_len = make_key(search, side, i);
        omap_put(side->keys, key->data, place_len, "", 0);
        omap_put(side->keys, key->data, key->len, "", 0);
    }
}

static void find_counterparts(struct search *search, struct side *side, const struct side *other)
{
    const struct buffer *key = &search->key;

    for (size_t i = 0; i < side->values->lines.count; i++) {
        size_t place_len = make_key(search, side, i);
        if (omap_get(other->keys, key->data, key->len) != NULL) {
            side->states[i].counterpart = COUNTERPART_SAME;
        } else if (omap_get(other->keys, key->data, place_len) != NULL) {
            side->states[i].counterpart = COUNTERPART_EDITED;
        }
    }
}

static void open_search(struct search *search)
{
    struct side *before = &search->sides[BEFORE];
    struct side *after = &search->sides[AFTER];

    search->section_ids = omap_new();
    search->olds = xcalloc(after->values->list.count, sizeof(const struct value *));
    open_side(search, before);
    open_side(search, after);
    find_counterparts(search, before, after);
    find_counterparts(search, after, before);
    for (size_t i = 0; i < after->values->list.count; i++) {
        const char *name = after->values->list.items[i].name;
        search->olds[i] = values_find(before->values, name, strlen(name));
    }
}

static void close_search(struct search *search)
{
    for (struct side *side = search->sides; side < search->sides + SIDES; side++) {
        for (size_t i = 0; side->states != NULL && i < side->values->lines.count; i++) {
            free(side->states[i].change.reaches);
        }
        free(side->states);
        free(side->section_ids);
        omap_free(side->keys);
    }
    omap_free(search->section_ids);
    free((void *)search->olds);
    buffer_done(&search->key);
}

/* ---- which hosts they reach ---- */

/* Returns the state of the line that gives this value, or NULL. */
static struct line_state *state_of(const struct side *side, const struct value *value)
{
    return value != NULL && value->line != VALUES_NONE ? &side->states[value->line] : NULL;
}

static void note_reach(const struct search *search, struct line_state *state, size_t host,
                       enum value_reach reach)
{
    struct changed_line *change = &state->change;

    if (change->reaches == NULL) {
        change->reaches = xcalloc(search->host_count, 1);
    }
    change->reaches[host] = (uint8_t)reach;
    change->host_count++;
}

/* Finds the lines that cause one changed value. If neither has changed, their order has, and the new one counts. */
static void blame(const struct search *search, size_t name, size_t host, enum value_reach reach)
{
    const struct side *after = &search->sides[AFTER];
    struct line_state *old = state_of(&search->sides[BEFORE], search->olds[name]);
    struct line_state *new = state_of(after, &after->values->list.items[name]);
    bool is_removed = old != NULL && old->counterpart == COUNTERPART_NONE;

    if (is_removed) {
        note_reach(search, old, host, reach);
    }
    if (new != NULL && (!is_removed || new->counterpart != COUNTERPART_SAME)) {
        note_reach(search, new, host, reach);
    }
}

static void examine_host(const struct search *search, const struct value_host *host, size_t index)
{
    struct values *after = search->sides[AFTER].values;

    value_change_select(search->sides[BEFORE].values, host);
    value_change_select(after, host);
    for (size_t i = 0; i < after->list.count; i++) {
        const struct value *value = &after->list.items[i];
        if ((value->is_used || value->may_be_used) &&
            value_change_differs(search->olds[i], value)) {
            blame(search, i, index, host->lists_names ? REACH_YES : REACH_MAYBE);
        }
    }
}

/* Moves the lines of one side to `out`. `seen` has the sets of hosts that are listed already. */
static void collect(struct search *search, size_t which, struct omap *seen,
                    struct changed_lines *out)
{
    const struct side *side = &search->sides[which];

    for (size_t i = 0; i < side->values->lines.count; i++) {
        const struct values_line *line = &side->values->lines.items[i];
        struct changed_line *change = &side->states[i].change;
        if (change->host_count < 2 || omap_get(seen, change->reaches, search->host_count) != NULL) {
            continue;
        }
        change->origin = line->origin;
        change->number = line->number;
        change->is_removed = which == BEFORE;
        change->name = side->values->list.items[line->value].name;
        omap_put(seen, change->reaches, search->host_count, "", 0);
        ARRAY_APPEND(out, *change);
        change->reaches = NULL;
    }
}

/* ---- the interface ---- */

void value_change_select(struct values *values, const struct value_host *host)
{
    values_select(values, host->name);
    own_values_assume(values, host->own_names, PLANT(OWN_NAMES_IGNORED, 0, host->own_names_len),
                      VALUE_OF_HOST_TEXT);
}

/* A value that becomes secret closes its results to others, which can shut a service out. */
bool value_change_differs(const struct value *before, const struct value *after)
{
    const char *old = before != NULL ? before->text : NULL;
    const char *new = after != NULL ? after->text : NULL;

    if (after != NULL && after->origin == VALUES_OF_HOST) {
        return false;
    }
    if (old == NULL || new == NULL) {
        return old != new;
    }
    return before->is_secret != after->is_secret || strcmp(old, new) != 0;
}

void value_change_find(struct values *before, struct values *after, const struct value_host *hosts,
                       size_t host_count, struct changed_lines *out)
{
    struct search search = {.sides = {[BEFORE].values = before, [AFTER].values = after},
                            .host_count = host_count};
    struct omap *seen = omap_new();

    open_search(&search);
    for (size_t i = 0; i < host_count; i++) {
        if (hosts[i].name != NULL) {
            examine_host(&search, &hosts[i], i);
        }
    }
    collect(&search, AFTER, seen, out);
    collect(&search, BEFORE, seen, out);
    omap_free(seen);
    close_search(&search);
}

void changed_lines_done(struct changed_lines *lines)
{
    for (size_t i = 0; i < lines->count; i++) {
        free(lines->items[i].reaches);
    }
    ARRAY_DONE(lines);
}
