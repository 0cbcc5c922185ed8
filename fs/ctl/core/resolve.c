/* SPDX-License-Identifier: Apache-2.0
 *
 * Walks along a path name by name, and replaces each symbolic link by its target. See resolve.h.
 *
 * Most paths have no link. One lookup proves that, because a replica answers NOT_DIR for a path that leads through one.
 *
 * Many paths are resolved in rounds. A walk ends at its first lookup that has no answer yet. Then all these lookups are sent
 * together, and the walks begin again.
 */
#include "fs/ctl/core/resolve.h"

#include <string.h>

#include "common/base/array.h"
#include "common/base/limits.h"
#include "common/base/omap.h"
#include "common/node/path.h"

struct lookup {
    char *path;           /* owned */
    enum err err;         /* ERR_NOT_TRIED until it is answered */
    Wire__Answer *answer; /* owned; NULL after an error */
};

/* The lookups of resolve_all. */
struct lookups {
    ARRAY(struct lookup) all;
    struct omap *indexes; /* maps a path to its index in `all` */
    size_t answered;      /* the lookups before this index */
};

struct walk {
    struct ctl *ctl;
    struct lookups *lookups; /* NULL if the walk waits for each lookup */
    struct buffer *seen;     /* with `lookups`: see struct resolution */
    bool is_in_mount;
    const struct resolve_options *options;
    struct buffer done; /* the names so far, without links; empty for the root */
    struct buffer rest; /* the names to come, from rest_at on; a C string */
    size_t rest_at;
    bool is_off_tree; /* `done` is no directory, so no name below it needs a lookup */
    unsigned links;
    unsigned hops;
    struct buffer link; /* "PATH -> TARGET" of the last link */
};

/* ---- lookups ---- */

static bool is_about_path(enum err err)
{
    return err == ERR_NO_NODE || err == ERR_NOT_DIR || err == ERR_ACCESS || err == ERR_ACCESS_NOW ||
           err == ERR_NAME_TOO_LONG || err == ERR_BAD_NAME;
}

/* Fails with ERR_NOT_TRIED if the lookup has to wait for the next round. */
static enum err look_up_in_rounds(const struct walk *walk, const struct buffer *path,
                                  Wire__Answer **out)
{
    struct lookups *lookups = walk->lookups;
    const struct omap_entry *known = omap_get(lookups->indexes, path->data, path->len);
    size_t index = lookups->all.count;

    buffer_append(walk->seen, path->data, path->len);
    buffer_append_u8(walk->seen, 0);
    if (known != NULL) {
        memcpy(&index, known->value, sizeof index);
    } else {
        omap_put(lookups->indexes, path->data, path->len, &index, sizeof index);
        ARRAY_APPEND(&lookups->all,
                     (struct lookup){.path = xmemdup(path->data, path->len), .err = ERR_NOT_TRIED});
    }
    const struct lookup *lookup = &lookups->all.items[index];
    *out = lookup->err == ERR_OK ? ctl_copy(lookup->answer) : NULL;
    return lookup->err;
}

static enum err look_up(const struct walk *walk, const struct buffer *path, Wire__Answer **out)
{
    if (walk->lookups != NULL) {
        return look_up_in_rounds(walk, path, out);
    }
    enum err err = ctl_ask(
        walk->ctl, REQUEST_LOOKUP(AT_PAST(path->data, path->len, walk->options->zxid)), out);
    if (err == ERR_NO_HISTORY || err == ERR_HISTORY_EXPIRED) {
        err = ctl_ask(walk->ctl, REQUEST_LOOKUP(AT_PATH(path->data, path->len)), out);
    }
    return err == ERR_OK && (*out)->attr == NULL ? ERR_MALFORMED : err;
}

static bool is_link(const Wire__Answer *answer)
{
    return answer != NULL && answer->attr->kind == WIRE__KIND__KIND_SYMLINK;
}

/* Sets *out to false if one lookup shows that the path has no link to follow. */
static enum err might_have_links(const struct walk *walk, bool *out)
{
    const char *path = (const char *)walk->rest.data;
    bool follows_last = walk->options->follow == FOLLOW_ALL;
    AUTO_ANSWER Wire__Answer *answer = NULL;

    *out = walk->options->follow != FOLLOW_NONE && (follows_last || strrchr(path, '/') != path);
    if (!*out || walk->options->out_hops != NULL || strstr(path, "/..") != NULL) {
        return ERR_OK;
    }
    enum err err = look_up(walk, &walk->rest, &answer);
    *out = err == ERR_NOT_DIR || (err == ERR_OK && follows_last && is_link(answer));
    return is_about_path(err) ? ERR_OK : err;
}

/* ---- links ---- */

static enum err refuse(const struct walk *walk, enum err err, const char *why)
{
    struct ctl *ctl = walk->ctl;

    buffer_printf(&ctl->link_problem, "the symbolic link %s %s", ESCAPED(walk->link), why);
    ctl->link_err = err;
    return err;
}

static void drop_name(struct buffer *path)
{
    while (path->len > 0 && path->data[--path->len] != '/') {
    }
}

/* A watch has room for CTL_LINKS_MAX + 1 hops. A path such as "a/../b/../c" can have any number of missing names. */
static enum err note_hop(struct walk *walk)
{
    struct buffer *hops = walk->options->out_hops;

    if (hops == NULL) {
        return ERR_OK;
    }
    if (++walk->hops > CTL_LINKS_MAX + 1) {
        return refuse(walk, ERR_TOO_MANY_LINKS, "leads through too many links and missing names");
    }
    buffer_append(hops, walk->done.data, walk->done.len);
    buffer_append_u8(hops, 0);
    return ERR_OK;
}

/* Sets `out` to the names that take the place of the link `done`, and `done` to the directory where they begin. */
static enum err read_target(struct walk *walk, ProtobufCBinaryData target, struct buffer *out)
{
    buffer_printf(out, "%.*s", (int)target.len, (const char *)target.data);
    drop_name(&walk->done);
    if (out->data[0] != '/') {
        return ERR_OK;
    }
    buffer_clear(&walk->done);
    enum err err = ctl_path_of_target(walk->ctl, out);
    if (err == ERR_ACCESS) {
        return refuse(walk, err,
                      "leads out of the tree: make the link relative, or name the mount that it "
                      "points into");
    }
    return err;
}

static enum err follow_link(struct walk *walk, ProtobufCBinaryData target)
{
    AUTO(buffer_done) struct buffer rest = {0};

    buffer_clear(&walk->link);
    buffer_printf(&walk->link, "%.*s -> %.*s", (int)walk->done.len, (const char *)walk->done.data,
                  (int)target.len, (const char *)target.data);
    if (++walk->links > CTL_LINKS_MAX) {
        return refuse(walk, ERR_TOO_MANY_LINKS, "is part of a loop, or of too long a chain");
    }
    TRY(read_target(walk, target, &rest));
    buffer_printf(&rest, "%s", (const char *)walk->rest.data + walk->rest_at);
    buffer_clear(&walk->rest);
    buffer_printf(&walk->rest, "%s", (const char *)rest.data);
    walk->rest_at = 0;
    return ERR_OK;
}

/* ---- the walk ---- */

static enum err go_up(struct walk *walk)
{
    const struct ctl *ctl = walk->ctl;
    size_t top_len = walk->is_in_mount ? ctl->subtree.len : 0;

    if (walk->links != 0 && walk->done.len <= top_len) {
        return refuse(walk, ERR_ACCESS,
                      top_len != 0 ? "leads out of the mount" : "leads out of the tree");
    }
    drop_name(&walk->done);
    walk->is_off_tree = false;
    return ERR_OK;
}

/* Looks at the last name of `done`, and follows it if it is a link. */
static enum err examine(struct walk *walk)
{
    AUTO_ANSWER Wire__Answer *answer = NULL;
    enum err err = look_up(walk, &walk->done, &answer);

    if (err == ERR_OK && is_link(answer)) {
        TRY(note_hop(walk));
        return follow_link(walk, answer->data);
    }
    if (err == ERR_NO_NODE || err == ERR_NOT_DIR ||
        (err == ERR_OK && answer->attr->kind != WIRE__KIND__KIND_DIR &&
         answer->attr->kind != WIRE__KIND__KIND_PLAIN)) {
        walk->is_off_tree = true;
        if (walk->rest.data[walk->rest_at] == '\0') {
            return ERR_OK;
        }
        return note_hop(walk);
    }
    /* A key may not look at the ancestors of its directory. */
    return is_about_path(err) ? ERR_OK : err;
}

static enum err take_name(struct walk *walk, bool may_have_links)
{
    const char *name = (const char *)walk->rest.data + walk->rest_at;

    name += strspn(name, "/");
    size_t len = strcspn(name, "/");
    walk->rest_at = (size_t)(name + len - (const char *)walk->rest.data);
    if (len == 0 || (len == 1 && name[0] == '.')) {
        return ERR_OK;
    }
    if (len == 2 && strncmp(name, "..", 2) == 0) {
        return go_up(walk);
    }
    buffer_printf(&walk->done, "/%.*s", (int)len, name);
    bool is_kept = name[len] == '\0' && walk->options->follow != FOLLOW_ALL;
    if (!may_have_links || is_kept || walk->is_off_tree) {
        return ERR_OK;
    }
    return examine(walk);
}

static enum err check_result(const struct walk *walk)
{
    struct client_status status = {.root = "/"};

    if (walk->links != 0) {
        client_status(walk->ctl->client, &status);
    }
    if (!path_is_within(walk->done.data, walk->done.len, status.root, strlen(status.root))) {
        return refuse(walk, ERR_ACCESS, "leads out of the directory of this host's key");
    }
    return path_check((const char *)walk->done.data, walk->done.len, NAME_BYTES_MAX);
}

static enum err walk_path(struct walk *walk, const struct buffer *unresolved)
{
    bool may_have_links = false;

    walk->ctl->link_err = ERR_OK;
    buffer_clear(&walk->ctl->link_problem);
    buffer_printf(&walk->rest, "%s", (const char *)unresolved->data);
    TRY(might_have_links(walk, &may_have_links));
    while (walk->rest.data[walk->rest_at] != '\0') {
        TRY(take_name(walk, may_have_links));
    }
    if (walk->done.len == 0) {
        buffer_printf(&walk->done, "/");
    }
    return check_result(walk);
}

static void walk_done(struct walk *walk)
{
    buffer_done(&walk->done);
    buffer_done(&walk->rest);
    buffer_done(&walk->link);
}

static void copy_text(const struct buffer *text, struct buffer *out)
{
    buffer_clear(out);
    buffer_printf(out, "%.*s", (int)text->len, text->len != 0 ? (const char *)text->data : "");
}

enum err resolve_path(struct ctl *ctl, const struct resolve_options *options, struct buffer *out)
{
    AUTO(walk_done)
    struct walk walk = {.ctl = ctl, .is_in_mount = ctl->is_path_in_mount, .options = options};

    if (options->out_hops != NULL) {
        buffer_clear(options->out_hops);
    }
    TRY(walk_path(&walk, &ctl->unresolved));
    /* The same path stays at its address, for callers that point to it. */
    if (!ctl_is_equal(wire_bytes(out->data, out->len), wire_bytes(walk.done.data, walk.done.len))) {
        copy_text(&walk.done, out);
    }
    return ERR_OK;
}

enum err resolve_now(struct ctl *ctl, enum follow follow, bool changes, struct buffer *out)
{
    enum err err = resolve_path(ctl, &(struct resolve_options){.follow = follow}, out);

    return err == ERR_TIMEOUT && changes ? ERR_NO_LEADER : err;
}

enum err resolve_argument(struct ctl *ctl, const char *argument, struct buffer *out)
{
    TRY(ctl_path(ctl, argument, out));
    return resolve_now(ctl, FOLLOW_PARENTS, /* changes */ true, out);
}

enum follow resolve_default(const struct ctl *ctl)
{
    return ctl->command->follows_link ? FOLLOW_ALL : FOLLOW_PARENTS;
}

/* ---- many arguments ---- */

static enum err take_lookup(void *arg, size_t index, enum err err, const Wire__Answer *answer)
{
    struct lookup *lookup = &((struct lookups *)arg)->all.items[index];

    lookup->err = err == ERR_OK && answer->attr == NULL ? ERR_MALFORMED : err;
    if (lookup->err == ERR_OK) {
        lookup->answer = ctl_copy(answer);
    }
    return err == ERR_TIMEOUT || err == ERR_NO_LEADER ? err : ERR_OK;
}

static void send_lookups(struct ctl *ctl, struct lookups *lookups)
{
    struct pipeline pipeline = {.ctl = ctl, .take = take_lookup, .arg = lookups};

    for (size_t i = lookups->answered; i < lookups->all.count; i++) {
        const char *path = lookups->all.items[i].path;
        pipeline_add(&pipeline, REQUEST_LOOKUP(AT_PATH(path, strlen(path))), i, 0);
    }
    enum err err = pipeline_wait(&pipeline);
    for (; lookups->answered < lookups->all.count; lookups->answered++) {
        struct lookup *lookup = &lookups->all.items[lookups->answered];
        if (lookup->err == ERR_NOT_TRIED) {
            lookup->err = err != ERR_OK ? err : ERR_MALFORMED;
        }
    }
}

static void lookups_done(struct lookups *lookups)
{
    for (size_t i = 0; i < lookups->all.count; i++) {
        free(lookups->all.items[i].path);
        ctl_free(lookups->all.items[i].answer);
    }
    ARRAY_DONE(&lookups->all);
    omap_free(lookups->indexes);
}

/* Fails with ERR_NOT_TRIED if the item needs another round. */
static enum err try_item(struct ctl *ctl, struct lookups *lookups, struct resolution *item,
                         bool counts_children)
{
    const struct resolve_options options = {.follow = FOLLOW_PARENTS};
    AUTO(walk_done)
    struct walk walk = {.ctl = ctl,
                        .lookups = lookups,
                        .seen = &item->seen,
                        .is_in_mount = item->is_in_mount,
                        .options = &options};
    AUTO_ANSWER Wire__Answer *answer = NULL;

    buffer_clear(&item->seen);
    enum err err = walk_path(&walk, &item->unresolved);
    copy_text(&ctl->link_problem, &item->problem);
    TRY(err);
    if (counts_children) {
        err = look_up(&walk, &walk.done, &answer);
        TRY(is_about_path(err) ? ERR_OK : err);
        item->children = answer != NULL ? answer->attr->children : 0;
    }
    copy_text(&walk.done, &item->path);
    return ERR_OK;
}

static void begin_item(struct ctl *ctl, struct resolution *item)
{
    ctl->link_err = ERR_OK;
    item->err = ctl_path(ctl, item->argument, &ctl->path);
    if (item->err == ERR_OK) {
        item->err = ERR_NOT_TRIED;
        item->is_in_mount = ctl->is_path_in_mount;
        copy_text(&ctl->unresolved, &item->unresolved);
    } else if (item->err == ctl->link_err) {
        copy_text(&ctl->link_problem, &item->problem);
    }
}

void resolve_all(struct ctl *ctl, struct resolution *items, size_t count, bool counts_children)
{
    AUTO(lookups_done) struct lookups lookups = {.indexes = omap_new()};

    for (size_t i = 0; i < count; i++) {
        begin_item(ctl, &items[i]);
    }
    do {
        send_lookups(ctl, &lookups);
        for (size_t i = 0; i < count; i++) {
            if (items[i].err == ERR_NOT_TRIED) {
                enum err err = try_item(ctl, &lookups, &items[i], counts_children);
                items[i].err = err == ERR_TIMEOUT ? ERR_NO_LEADER : err;
            }
        }
    } while (lookups.answered < lookups.all.count);
}

bool resolution_depends_on(const struct resolution *item, const struct buffer *path)
{
    for (size_t at = 0; at < item->seen.len;) {
        const char *seen = (const char *)item->seen.data + at;
        size_t len = strlen(seen);
        if (path_is_within(seen, len, path->data, path->len)) {
            return true;
        }
        at += len + 1;
    }
    return item->path.len != 0 &&
           path_is_within(item->path.data, item->path.len, path->data, path->len);
}

void resolution_select(struct ctl *ctl, const struct resolution *item)
{
    copy_text(&item->path, &ctl->path);
    copy_text(&item->problem, &ctl->link_problem);
    ctl->link_err = item->problem.len != 0 ? item->err : ERR_OK;
}

void resolution_done(struct resolution *item)
{
    buffer_done(&item->path);
    buffer_done(&item->unresolved);
    buffer_done(&item->seen);
    buffer_done(&item->problem);
}
