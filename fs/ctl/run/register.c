/* SPDX-License-Identifier: Apache-2.0
 *
 * Creates ephemeral nodes, using a watch to wait while the path is taken. See register.h.
 */
#include "fs/ctl/run/register.h"

#include "common/base/logging.h"
#include "fs/client/watch.h"
#include "fs/ctl/core/node.h"
#include "fs/ctl/core/resolve.h"

/* A watch on a path that another session has taken. */
struct waiting {
    struct client_watch *watch; /* NULL until the watch is started */
    bool changed;
    enum err err;
};

static void on_changes(void *arg, Wire__Change *const *changes, size_t count)
{
    struct waiting *waiting = arg;
    (void)changes;
    (void)count;
    waiting->changed = true;
}

static void on_gap(void *arg, uint64_t from, uint64_t to)
{
    struct waiting *waiting = arg;
    (void)from;
    (void)to;
    waiting->changed = true;
}

/* The watch has started, but it does not report changes from before its start. So wake the caller, which then checks
 * the node again. */
static void on_progress(void *arg, uint64_t zxid)
{
    struct waiting *waiting = arg;
    (void)zxid;
    waiting->changed = true;
}

static void on_failed(void *arg, enum err err)
{
    struct waiting *waiting = arg;
    waiting->err = err;
}

static enum err wait_for_change(struct keeper *keeper, struct waiting *waiting,
                                const struct buffer *path)
{
    const struct client_watch_options options = {.path = (const char *)path->data,
                                                 .path_len = path->len,
                                                 .changes = on_changes,
                                                 .gap = on_gap,
                                                 .progress = on_progress,
                                                 .failed = on_failed,
                                                 .arg = waiting};
    uint64_t losses = keeper->losses;

    waiting->changed = false;
    if (waiting->watch == NULL) {
        waiting->err = client_watch(keeper->ctl->client, &options, &waiting->watch);
    }
    if (waiting->err == ERR_OK) {
        client_watch_more(waiting->watch);
    }
    while (waiting->err == ERR_OK && !waiting->changed) {
        if (keeper->ctl->interrupted) {
            return ERR_CANCELED;
        }
        if (keeper->losses != losses) {
            return ERR_SESSION_EXPIRED;
        }
        ctl_wait(keeper->ctl, UINT64_MAX);
    }
    return waiting->err;
}

/* Returns ERR_OK if the node is ephemeral or already gone, and ERR_EXISTS if it is persistent. */
static enum err check_ephemeral(struct ctl *ctl, const struct buffer *path)
{
    Wire__Attr attr;
    enum err err = node_stat(ctl, AT_PATH(path->data, path->len), &attr);

    if (err == ERR_OK && attr.owner == 0) {
        return ERR_EXISTS;
    }
    return err == ERR_NO_NODE ? ERR_OK : err;
}

enum err register_resolve(struct ctl *ctl, struct registration *registration)
{
    buffer_clear(&ctl->unresolved);
    buffer_printf(&ctl->unresolved, "%s", (const char *)registration->unresolved.data);
    return resolve_now(ctl, FOLLOW_PARENTS, /* changes */ true, &registration->path);
}

enum err register_try(struct ctl *ctl, struct registration *registration)
{
    const struct node node = {.kind = WIRE__KIND__KIND_FILE,
                              .mode = 0666 & ~node_mask(),
                              .ephemeral = true,
                              .data = registration->data};
    const struct buffer *path = &registration->path;
    AUTO_ANSWER Wire__Answer *answer = NULL;

    TRY(node_create(ctl, AT_PATH(path->data, path->len), &node, &answer));
    registration->ino = answer->attr != NULL ? answer->attr->ino : answer->removed_ino;
    return registration->ino != 0 ? ERR_OK : ERR_MALFORMED;
}

/* Waits until the path is free or has a persistent node. A relay passes on no watches. */
static enum err poll_for_change(struct keeper *keeper, const struct buffer *path)
{
    Wire__Attr attr;
    enum err err = ERR_OK;

    do {
        ctl_pause(keeper->ctl);
        if (keeper->ctl->interrupted) {
            return ERR_CANCELED;
        }
        err = node_stat(keeper->ctl, AT_PATH(path->data, path->len), &attr);
    } while (err == ERR_OK && attr.owner != 0);
    return err == ERR_NO_NODE ? ERR_OK : err;
}

static void end_waiting(const struct waiting *waiting)
{
    if (waiting->watch != NULL) {
        client_watch_end(waiting->watch);
    }
}

enum err register_make(struct keeper *keeper, struct registration *registration)
{
    AUTO(end_waiting) struct waiting waiting = {0};
    bool has_waited = false;
    enum err err = ERR_OK;

    registration->ino = 0;
    while ((err = register_try(keeper->ctl, registration)) == ERR_EXISTS) {
        TRY(check_ephemeral(keeper->ctl, &registration->path));
        if (!has_waited && registration->wait_ms_max != 0 && !keeper->running) {
            keeper_limit_wait(keeper, registration->wait_ms_max);
        }
        has_waited = true;
        if (keeper->ctl->relay != NULL) {
            TRY(poll_for_change(keeper, &registration->path));
        } else {
            TRY(wait_for_change(keeper, &waiting, &registration->path));
        }
    }
    return err;
}

enum err register_withdraw(struct ctl *ctl, struct registration *registration)
{
    if (registration->ino == 0) {
        return ERR_OK;
    }
    enum err err = ctl_ask(ctl, REQUEST_REMOVE(AT_INO(registration->ino), .owned = true), NULL);
    if (err != ERR_OK && err != ERR_NO_NODE && err != ERR_SESSION_EXPIRED) {
        return err;
    }
    registration->ino = 0;
    return ERR_OK;
}

void register_remove(struct keeper *keeper, struct registration *registration)
{
    enum err err = register_withdraw(keeper->ctl, registration);

    if (err != ERR_OK) {
        message_print(LOG_LEVEL_WARN, (const char *)registration->path.data,
                      "cannot remove the node: %s; it is removed when the session ends",
                      err_text(err));
    }
}

void register_done(struct registration *registration)
{
    buffer_done(&registration->path);
    buffer_done(&registration->unresolved);
    buffer_done(&registration->data);
}
