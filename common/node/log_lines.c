/* SPDX-License-Identifier: Apache-2.0
 *
 * Merges changes into lines, oldest first. See log_lines.h. Programs save a file in one of these ways:
 *
 *   truncate, write                                  shells, cp, nano
 *   create a temporary file, write, rename it over   sed -i, rsync, Ansible
 *   rename to a backup, create, write                vim (which then removes the backup), emacs
 *   remove, create, write                            git, tar, install
 *
 * Invariants:
 *   1. All changes of a line are by one writer. Between these changes, no other writer has changed the node at that
 *      path.
 *   2. A line covers at most one non-empty version of a file. So the output shows a separate zxid for every version,
 *      except for the versions of temporary files.
 *
 * The steps of one save are at most PAUSE_MAX_NS apart. Those of a writer that is hidden from the user's key are not merged.
 */
#include "common/node/log_lines.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/omap.h"
#include "common/node/path.h"

#define PAUSE_MAX_NS 2000000000 /* longest pause between two steps of one save */
/* is_part_of_save searches this number of lines in each direction for a line of the same action. */
#define NEIGHBOURS 64u
#define NO_LINE    SIZE_MAX

struct joining {
    struct log_line *lines; /* has room for one line per change */
    size_t count;
    struct omap *newest; /* maps a path to the index of its newest line */
    bool joins;
    const Wire__LoggedChange *change; /* the change being processed */
    ProtobufCBinaryData scope;        /* the path that the journal was following at `change` */
    size_t position;
};

static bool is_equal(ProtobufCBinaryData a, ProtobufCBinaryData b)
{
    return omap_compare(a.data, a.len, b.data, b.len) == 0;
}

static bool is_within(ProtobufCBinaryData path, ProtobufCBinaryData dir)
{
    return path_is_within(path.data, path.len, dir.data, dir.len);
}

/* True if it is safe to merge this writer's changes into one line, as the steps of saving one file. There are two
 * exceptions. Each run of quorumctl is a separate action. Writers that are hidden from the user all look alike, so they
 * cannot be told apart. */
static bool may_merge(ProtobufCBinaryData writer)
{
    static const char hidden[] = "- - -";
    static const char name[] = " quorumctl";
    size_t len = strlen(name);

    return !is_equal(writer, wire_bytes(hidden, strlen(hidden))) &&
           (writer.len < len || memcmp(writer.data + writer.len - len, name, len) != 0);
}

/* True if both changes are in the same log entry, or if the same writer made them in quick succession. */
static bool is_one_action(const Wire__LoggedChange *a, const Wire__LoggedChange *b)
{
    const Wire__LoggedChange *earlier = a->time_ns < b->time_ns ? a : b;
    const Wire__LoggedChange *later = earlier == a ? b : a;

    return a->zxid == b->zxid ||
           (is_equal(a->writer, b->writer) && may_merge(a->writer) &&
            (uint64_t)later->time_ns - (uint64_t)earlier->time_ns <= PAUSE_MAX_NS);
}

/* Returns the line that can absorb the current change, or NULL. This is the newest line for `path`, provided that the
 * line and the change belong to the same action. */
static struct log_line *continued_line(const struct joining *joining, ProtobufCBinaryData path)
{
    const struct omap_entry *entry = omap_get(joining->newest, path.data, path.len);
    size_t index = 0;

    if (entry == NULL) {
        return NULL;
    }
    memcpy(&index, entry->value, sizeof index);
    struct log_line *line = &joining->lines[index];
    CHECK(line->last != NULL);
    return !line->is_dropped && is_one_action(line->last, joining->change) ? line : NULL;
}

static void remember(struct joining *joining, ProtobufCBinaryData path, const struct log_line *line)
{
    size_t index = (size_t)(line - joining->lines);

    if (joining->joins) {
        omap_put(joining->newest, path.data, path.len, &index, sizeof index);
    }
}

static void extend(const struct joining *joining, struct log_line *line)
{
    line->last = joining->change;
    line->position = joining->position;
}

static struct log_line *add_line(struct joining *joining, enum log_line_kind kind,
                                 ProtobufCBinaryData path)
{
    struct log_line *line = &joining->lines[joining->count++];

    *line = (struct log_line){
        .kind = kind, .path = path, .first = joining->change, .previous = NO_LINE};
    extend(joining, line);
    remember(joining, path, line);
    return line;
}

/* True if the line records a write to `path`, and the file is still at that path. */
static bool is_save_of(const struct log_line *line, ProtobufCBinaryData path)
{
    return line != NULL && is_equal(line->path, path) &&
           (line->kind == LOG_LINE_CREATED || line->kind == LOG_LINE_CHANGED ||
            line->kind == LOG_LINE_REPLACED);
}

/* True if the line has removed the file at `path` or renamed it away. */
static bool has_vacated(const struct log_line *line, ProtobufCBinaryData path)
{
    return line != NULL && is_equal(line->path, path) &&
           (line->kind == LOG_LINE_REMOVED || line->kind == LOG_LINE_RENAMED) &&
           line->last->node_kind != WIRE__KIND__KIND_DIR;
}

static void drop_previous(struct joining *joining, struct log_line *line)
{
    for (size_t i = line->previous; i != NO_LINE; i = joining->lines[i].previous) {
        joining->lines[i].is_dropped = true;
    }
    line->previous = NO_LINE;
}

/* ---- the kinds of changes ---- */

/* Handles a node that appears at the path, either by creation or by a rename from a temporary name. */
static void arrive(struct joining *joining, ProtobufCBinaryData path, bool replaces)
{
    struct log_line *line = continued_line(joining, path);

    if (has_vacated(line, path)) {
        line->kind = LOG_LINE_REPLACED;
        extend(joining, line);
    } else {
        line = add_line(joining, replaces ? LOG_LINE_REPLACED : LOG_LINE_CREATED, path);
        line->is_new = !replaces;
    }
    line->has_content = joining->change->data_bytes != 0;
    if (line->other.len != 0 && !is_within(line->other, joining->scope)) {
        /* The old file was renamed to a backup outside joining->scope. The journal cannot show whether that backup
         * still exists, so omit its path. */
        line->other.len = 0;
    }
}

static void take_data(struct joining *joining)
{
    const Wire__LoggedChange *change = joining->change;
    struct log_line *open = continued_line(joining, change->path);
    bool is_save = is_save_of(open, change->path);
    struct log_line *line = open;

    if (is_save && (!open->has_content || open->last->zxid == change->zxid)) {
        extend(joining, line);
    } else {
        line = add_line(joining, LOG_LINE_CHANGED, change->path);
        line->is_new = is_save && open->is_new;
        line->previous = line->is_new ? (size_t)(open - joining->lines) : NO_LINE;
    }
    line->has_content = change->data_bytes != 0;
}

static void take_attr(struct joining *joining)
{
    const Wire__LoggedChange *change = joining->change;
    struct log_line *line = continued_line(joining, change->path);
    enum log_line_kind kind = change->permissions ? LOG_LINE_PERMISSIONS : LOG_LINE_ATTRIBUTE;

    if (is_save_of(line, change->path)) {
        line->has_permissions = line->has_permissions || change->permissions;
        extend(joining, line);
    } else if (line != NULL && line->kind == kind && line->last->zxid == change->zxid) {
        extend(joining, line);
    } else {
        (void)add_line(joining, kind, change->path);
    }
}

static void take_removal(struct joining *joining)
{
    ProtobufCBinaryData path = joining->change->path;
    struct log_line *line = continued_line(joining, path);

    if (is_save_of(line, path) && line->is_new && !is_equal(path, joining->scope)) {
        drop_previous(joining, line);
        line->kind = LOG_LINE_TEMPORARY;
        extend(joining, line);
    } else if (line != NULL && line->kind == LOG_LINE_REPLACED && is_equal(line->other, path)) {
        line->other.len = 0;
    } else {
        (void)add_line(joining, LOG_LINE_REMOVED, path);
    }
}

static void take_rename(struct joining *joining)
{
    const Wire__LoggedChange *change = joining->change;
    struct log_line *source = continued_line(joining, change->path);
    bool may_join =
        joining->joins && !change->exchanged && change->node_kind != WIRE__KIND__KIND_DIR;

    if (may_join && is_save_of(source, change->path) && source->is_new &&
        !is_equal(change->path, joining->scope)) {
        drop_previous(joining, source);
        source->is_dropped = true;
        arrive(joining, change->to_path, change->replaced);
    } else if (may_join && !is_within(change->path, joining->scope) &&
               (change->replaced ||
                has_vacated(continued_line(joining, change->to_path), change->to_path))) {
        arrive(joining, change->to_path, /* replaces */ true);
    } else {
        struct log_line *line = add_line(
            joining, change->exchanged ? LOG_LINE_EXCHANGED : LOG_LINE_RENAMED, change->path);
        line->other = change->to_path;
        remember(joining, change->to_path, line);
    }
}

static void take_change(struct joining *joining)
{
    Wire__EventKind kind = joining->change->kind;

    if (kind == WIRE__EVENT_KIND__EVENT_CREATED) {
        arrive(joining, joining->change->path, /* replaces */ false);
    } else if (kind == WIRE__EVENT_KIND__EVENT_DATA) {
        take_data(joining);
    } else if (kind == WIRE__EVENT_KIND__EVENT_REMOVED) {
        take_removal(joining);
    } else if (kind == WIRE__EVENT_KIND__EVENT_RENAMED) {
        take_rename(joining);
    } else {
        take_attr(joining);
    }
}

/* ---- the result ---- */

/* True if this line's temporary file was only a step in saving another file. We assume so if a nearby line belongs to
 * the same action and is not itself a LOG_LINE_TEMPORARY. */
static bool is_part_of_save(const struct joining *joining, size_t index)
{
    const struct log_line *line = &joining->lines[index];

    for (size_t i = index > NEIGHBOURS ? index - NEIGHBOURS : 0;
         i < joining->count && i <= index + NEIGHBOURS; i++) {
        const struct log_line *other = &joining->lines[i];
        if (!other->is_dropped && other->kind != LOG_LINE_TEMPORARY &&
            is_one_action(other->last, line->last)) {
            return true;
        }
    }
    return false;
}

static int compare_positions(const void *a, const void *b)
{
    size_t left = ((const struct log_line *)a)->position;
    size_t right = ((const struct log_line *)b)->position;

    return (left > right) - (left < right);
}

/* Removes the dropped lines, and sorts the others by their last changes. */
static void finish(struct joining *joining)
{
    struct log_line *lines = joining->lines;
    size_t count = 0;

    for (size_t i = 0; i < joining->count; i++) {
        if (lines[i].kind == LOG_LINE_TEMPORARY && is_part_of_save(joining, i)) {
            lines[i].is_dropped = true;
        }
    }
    for (size_t i = 0; i < joining->count; i++) {
        if (!lines[i].is_dropped) {
            lines[count++] = lines[i];
        }
    }
    joining->count = count;
    qsort(lines, count, sizeof *lines, compare_positions);
}

struct log_line *log_lines_make(const struct log_change *changes, size_t count, bool joins,
                                size_t *out_count)
{
    struct joining joining = {
        .lines = xcalloc(count + 1, sizeof(struct log_line)), .newest = omap_new(), .joins = joins};

    for (; joining.position < count; joining.position++) {
        const struct log_change *change = &changes[count - 1 - joining.position];
        joining.change = change->logged;
        joining.scope = wire_bytes(change->scope, strlen(change->scope));
        take_change(&joining);
    }
    finish(&joining);
    omap_free(joining.newest);
    *out_count = joining.count;
    return joining.lines;
}
