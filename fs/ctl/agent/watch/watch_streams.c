/* SPDX-License-Identifier: Apache-2.0
 *
 * The streams of changes that one watch reads. A replica follows no symbolic links. So the watch has a stream for the
 * node to which its path leads, and one for each "hop": a link on the way, or the first name that is missing.
 *
 * Invariant: a new stream begins no later than the state from which its path was resolved, so no switch is missed.
 */
#include <string.h>

#include "fs/ctl/agent/watch/watch.h"
#include "fs/ctl/core/resolve.h"

bool watching_is_over(const struct watching *watching)
{
    return watching->ctl->interrupted || watching->err != ERR_OK;
}

static void on_progress(void *arg, uint64_t zxid)
{
    struct watching *watching = arg;
    (void)zxid;
    watching->started = true;
}

static void on_failed(void *arg, enum err err)
{
    struct watching *watching = arg;
    watching->err = err;
}

static void note_turned(struct watching *watching, uint64_t zxid)
{
    if (watching->turned_zxid == 0) {
        watching->turned_zxid = zxid;
    }
}

static void on_changes(void *arg, Wire__Change *const *changes, size_t count)
{
    struct watching *watching = arg;

    for (size_t i = 0; i < count; i++) {
        const Wire__Change *change = changes[i];
        /* Only these changes can put a link on the path, or take a directory from it. */
        if (change->node_kind == WIRE__KIND__KIND_SYMLINK ||
            change->kind == WIRE__EVENT_KIND__EVENT_RENAMED ||
            (change->kind == WIRE__EVENT_KIND__EVENT_REMOVED &&
             change->path.len <= watching->target.len)) {
            note_turned(watching, change->zxid);
        }
    }
    watching->changes(watching, changes, count);
}

static void on_gap(void *arg, uint64_t from, uint64_t to)
{
    struct watching *watching = arg;

    note_turned(watching, from);
    watching->gap(watching, from, to);
}

static void ask_hops(struct watching *watching)
{
    for (size_t i = 0; i < watching->hop_count; i++) {
        client_watch_more(watching->hop_watches[i]);
    }
}

static void on_hop_changes(void *arg, Wire__Change *const *changes, size_t count)
{
    struct watching *watching = arg;

    note_turned(watching, changes[0]->zxid);
    for (size_t i = 0; i < count; i++) {
        if (watching->reloads || changes[i]->node_kind == WIRE__KIND__KIND_SYMLINK) {
            watching->changes(watching, &changes[i], 1);
        }
    }
    ask_hops(watching);
}

static void on_hop_gap(void *arg, uint64_t from, uint64_t to)
{
    struct watching *watching = arg;

    note_turned(watching, from);
    if (watching->reloads) {
        watching->gap(watching, from, to); /* A printing watch gets this gap from its target too. */
    }
    ask_hops(watching);
}

static struct client_watch_options options_for(struct watching *watching, const char *path,
                                               uint64_t since_zxid)
{
    return (struct client_watch_options){.path = path,
                                         .path_len = strlen(path),
                                         .rollouts = watching->reloads,
                                         .host = watching->host,
                                         .has_since = true,
                                         .since_zxid = since_zxid,
                                         .changes = on_hop_changes,
                                         .gap = on_hop_gap,
                                         .failed = on_failed,
                                         .arg = watching};
}

static void end_hops(struct watching *watching)
{
    while (watching->hop_count > 0) {
        client_watch_end(watching->hop_watches[--watching->hop_count]);
    }
}

static enum err watch_hops(struct watching *watching, uint64_t since_zxid)
{
    end_hops(watching);
    for (const char *hop = NULL; (hop = watching_next_hop(watching, hop)) != NULL;) {
        const struct client_watch_options options = options_for(watching, hop, since_zxid);
        TRY(client_watch(watching->ctl->client, &options,
                         &watching->hop_watches[watching->hop_count]));
        watching->hop_count++;
    }
    ask_hops(watching);
    return ERR_OK;
}

static enum err watch_target(struct watching *watching, uint64_t since_zxid)
{
    const struct ctl *ctl = watching->ctl;
    struct client_watch_options options =
        options_for(watching, (const char *)ctl->path.data, since_zxid);
    struct client_watch *watch = NULL;

    options.recursive = watching->is_recursive;
    options.has_since = watching->watch != NULL || option_is_given(ctl, "since");
    options.changes = on_changes;
    options.gap = on_gap;
    options.progress = on_progress;
    buffer_clear(&watching->target);
    buffer_printf(&watching->target, "%s", options.path);
    TRY(client_watch(ctl->client, &options, &watch));
    if (watching->watch != NULL) {
        client_watch_end(watching->watch);
        client_watch_more(watch);
    }
    watching->watch = watch;
    return ERR_OK;
}

static bool is_equal(const struct buffer *a, const struct buffer *b)
{
    return ctl_is_equal(wire_bytes(a->data, a->len), wire_bytes(b->data, b->len));
}

static enum err begin(struct watching *watching, uint64_t since_zxid)
{
    struct ctl *ctl = watching->ctl;
    enum err err = resolve_now(ctl, FOLLOW_PARENTS, /* changes */ false, &ctl->path);

    if (err == ERR_OK) {
        err = resolve_path(ctl, &(struct resolve_options){.follow = FOLLOW_NONE}, &watching->name);
    }
    if (ctl->interrupted) {
        return ERR_OK;
    }
    TRY(err);
    return watch_target(watching, since_zxid);
}

/* Waits until a replica has reported the zxid at which the stream begins. */
static void wait_for_start(struct watching *watching)
{
    uint64_t until_ms = uv_now(&watching->ctl->loop) + watching->ctl->timeout_ms;

    while (!watching->started && !watching_is_over(watching)) {
        if (uv_now(&watching->ctl->loop) >= until_ms) {
            watching->err = ERR_TIMEOUT;
            return;
        }
        ctl_wait(watching->ctl, until_ms);
    }
}

/* A printing watch needs no target, so it outlasts a link that leads nowhere. */
void watching_start(struct watching *watching, uint64_t since_zxid)
{
    struct ctl *ctl = watching->ctl;

    watching->err = begin(watching, since_zxid);
    wait_for_start(watching);
    if (watching_is_over(watching)) {
        return;
    }
    enum err err = watching_follow(watching, client_watch_zxid(watching->watch));
    if (err != ERR_OK && err == ctl->link_err && !watching->reloads) {
        (void)ctl_fail(ctl, (const char *)watching->name.data, err);
    } else if (err != ERR_OK && !ctl->interrupted) {
        watching->err = err;
    }
}

enum err watching_follow(struct watching *watching, uint64_t since_zxid)
{
    struct ctl *ctl = watching->ctl;
    AUTO(buffer_done) struct buffer hops = {0};

    watching->turned_zxid = 0;
    enum err err = resolve_path(
        ctl, &(struct resolve_options){.follow = FOLLOW_ALL, .out_hops = &hops}, &ctl->path);
    if ((err == ERR_OK || err == ctl->link_err) && !is_equal(&hops, &watching->hops)) {
        buffer_done(&watching->hops);
        watching->hops = hops;
        hops = (struct buffer){0};
        if (watching->err == ERR_OK) {
            watching->err = watch_hops(watching, since_zxid);
        }
    }
    if (err == ERR_OK && watching->err == ERR_OK && !is_equal(&ctl->path, &watching->target)) {
        watching->err = watch_target(watching, since_zxid);
    }
    return err;
}

const char *watching_next_hop(const struct watching *watching, const char *hop)
{
    const char *hops = (const char *)watching->hops.data;
    size_t at = hop != NULL ? (size_t)(hop - hops) + strlen(hop) + 1 : 0;

    return at < watching->hops.len ? hops + at : NULL;
}

void watching_end(struct watching *watching)
{
    end_hops(watching);
    if (watching->watch != NULL) {
        client_watch_end(watching->watch);
    }
    buffer_done(&watching->name);
    buffer_done(&watching->target);
    buffer_done(&watching->hops);
    buffer_done(&watching->lines);
}
