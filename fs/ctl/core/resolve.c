/* SPDX-License-Identifier: Apache-2.0
 *
 * Walks along a path name by name, and replaces each symbolic link by its target. See resolve.h.
 *
 * Most paths have no link. One lookup proves that, because a replica answers NOT_DIR for a path that leads through one.
 */
#include "fs/ctl/core/resolve.h"

#include <string.h>

#include "common/base/limits.h"
#include "common/node/path.h"

struct walk {
    struct ctl *ctl;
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

static enum err look_up(const struct walk *walk, const struct buffer *path, Wire__Answer **out)
{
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
    Wire__Answer *answer = NULL;

    *out = walk->options->follow != FOLLOW_NONE && (follows_last || strrchr(path, '/') != path);
    if (!*out || walk->options->out_hops != NULL || strstr(path, "/..") != NULL) {
        return ERR_OK;
    }
    enum err err = look_up(walk, &walk->rest, &answer);
    *out = err == ERR_NOT_DIR || (err == ERR_OK && follows_last && is_link(answer));
    ctl_free(answer);
    return is_about_path(err) ? ERR_OK : err;
}

/* ---- links ---- */

static enum err refuse(const struct walk *walk, enum err err, const char *why)
{
    struct ctl *ctl = walk->ctl;

    if (buffer_printf(&ctl->link_problem, "the symbolic link %s %s", ESCAPED(walk->link), why) !=
        ERR_OK) {
        return ERR_MEMORY;
    }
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
    enum err err = buffer_append(hops, walk->done.data, walk->done.len);
    return err == ERR_OK ? buffer_append_u8(hops, 0) : err;
}

/* Sets `out` to the names that take the place of the link `done`, and `done` to the directory where they begin. */
static enum err read_target(struct walk *walk, ProtobufCBinaryData target, struct buffer *out)
{
    enum err err = buffer_printf(out, "%.*s", (int)target.len, (const char *)target.data);

    drop_name(&walk->done);
    if (err != ERR_OK || out->data[0] != '/') {
        return err;
    }
    buffer_clear(&walk->done);
    err = ctl_path_of_target(walk->ctl, out);
    return err == ERR_ACCESS ? refuse(walk, err,
                                      "leads out of the tree: make the link relative, or name the "
                                      "mount that it points into")
                             : err;
}

static enum err follow_link(struct walk *walk, ProtobufCBinaryData target)
{
    struct buffer rest = {0};

    buffer_clear(&walk->link);
    enum err err =
        buffer_printf(&walk->link, "%.*s -> %.*s", (int)walk->done.len,
                      (const char *)walk->done.data, (int)target.len, (const char *)target.data);
    if (err == ERR_OK && ++walk->links > CTL_LINKS_MAX) {
        err = refuse(walk, ERR_TOO_MANY_LINKS, "is part of a loop, or of too long a chain");
    }
    if (err == ERR_OK) {
        err = read_target(walk, target, &rest);
    }
    if (err == ERR_OK) {
        err = buffer_printf(&rest, "%s", (const char *)walk->rest.data + walk->rest_at);
    }
    buffer_done(&walk->rest);
    walk->rest = rest;
    walk->rest_at = 0;
    return err;
}

/* ---- the walk ---- */

static enum err go_up(struct walk *walk)
{
    const struct ctl *ctl = walk->ctl;
    size_t top_len = ctl->is_path_in_mount ? ctl->subtree.len : 0;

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
    Wire__Answer *answer = NULL;
    enum err err = look_up(walk, &walk->done, &answer);

    if (err == ERR_OK && is_link(answer)) {
        err = note_hop(walk);
        err = err == ERR_OK ? follow_link(walk, answer->data) : err;
    } else if (err == ERR_NO_NODE || err == ERR_NOT_DIR ||
               (err == ERR_OK && answer->attr->kind != WIRE__KIND__KIND_DIR &&
                answer->attr->kind != WIRE__KIND__KIND_PLAIN)) {
        walk->is_off_tree = true;
        err = walk->rest.data[walk->rest_at] != '\0' ? note_hop(walk) : ERR_OK;
    } else if (is_about_path(err)) {
        err = ERR_OK; /* A key may not look at the ancestors of its directory. */
    }
    ctl_free(answer);
    return err;
}

static enum err take_name(struct walk *walk, bool looks)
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
    enum err err = buffer_printf(&walk->done, "/%.*s", (int)len, name);
    bool is_kept = name[len] == '\0' && walk->options->follow != FOLLOW_ALL;
    return err != ERR_OK || !looks || is_kept || walk->is_off_tree ? err : examine(walk);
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

static enum err walk_path(struct walk *walk)
{
    bool looks = false;
    enum err err = might_have_links(walk, &looks);

    while (err == ERR_OK && walk->rest.data[walk->rest_at] != '\0') {
        err = take_name(walk, looks);
    }
    if (err == ERR_OK && walk->done.len == 0) {
        err = buffer_printf(&walk->done, "/");
    }
    return err == ERR_OK ? check_result(walk) : err;
}

enum err resolve_path(struct ctl *ctl, const struct resolve_options *options, struct buffer *out)
{
    struct walk walk = {.ctl = ctl, .options = options};
    enum err err = buffer_printf(&walk.rest, "%s", (const char *)ctl->unresolved.data);

    ctl->link_err = ERR_OK;
    buffer_clear(&ctl->link_problem);
    if (options->out_hops != NULL) {
        buffer_clear(options->out_hops);
    }
    if (err == ERR_OK) {
        err = walk_path(&walk);
    }
    /* The same path stays at its address, for callers that point to it. */
    if (err == ERR_OK &&
        !ctl_is_equal(wire_bytes(out->data, out->len), wire_bytes(walk.done.data, walk.done.len))) {
        buffer_clear(out);
        err = buffer_printf(out, "%.*s", (int)walk.done.len, (const char *)walk.done.data);
    }
    buffer_done(&walk.done);
    buffer_done(&walk.rest);
    buffer_done(&walk.link);
    return err;
}

enum err resolve_now(struct ctl *ctl, enum follow follow, bool changes, struct buffer *out)
{
    enum err err = resolve_path(ctl, &(struct resolve_options){.follow = follow}, out);

    return err == ERR_TIMEOUT && changes ? ERR_NO_LEADER : err;
}

enum err resolve_argument(struct ctl *ctl, const char *argument, struct buffer *out)
{
    enum err err = ctl_path(ctl, argument, out);

    return err == ERR_OK ? resolve_now(ctl, FOLLOW_PARENTS, /* changes */ true, out) : err;
}

enum follow resolve_default(const struct ctl *ctl)
{
    return ctl->command->follows_link ? FOLLOW_ALL : FOLLOW_PARENTS;
}
