/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs an import and raises the ensemble's zxid. With --follow, repeats both until the source has no clients left.
 *
 * Each import copies the changes since the previous one. It also records the paths that have disappeared from the
 * source. The copies of these paths are removed before the next import, children first. However, a client might have
 * created a node below such a copy. That node and its ancestors are kept.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clock.h"
#include "fs/ctl/core/node.h"
#include "fs/ctl/zookeeper/migrate.h"

#define PAUSE_MS   1000u
#define SESSION_MS 40000u /* the longest timeout that a ZooKeeper server allows by default */
#define DEPTH_MAX  (PATH_BYTES_MAX / 2) /* maximum number of names in a path */

/* ---- nodes removed from the source ---- */

static bool is_copied(const struct migration *migration, const void *path, size_t len)
{
    return migrate_seen_has(&migration->seen, migrate_hash_path(path, len));
}

void migrate_note_gone(struct migration *migration, const char *path, size_t len)
{
    if (is_copied(migration, path, len)) {
        buffer_append(&migration->gone, path, len + 1);
    }
}

void migrate_find_gone(const struct migrate_task *task)
{
    const char *from = task->from.len > 1 ? (const char *)task->from.data : "";
    struct migrate_seen at_source = {0};

    if (!task->migration->follows) {
        return;
    }
    for (size_t at = 0, len = 0; at < task->node.names.len;) {
        const char *name = migrate_next_name(&task->node.names, &at, &len);
        migrate_seen_add(&at_source, migrate_hash_path(name, len));
    }
    for (size_t at = 0, len = 0; at < task->there.names.len;) {
        const char *name = migrate_next_name(&task->there.names, &at, &len);
        if (!migrate_seen_has(&at_source, migrate_hash_path(name, len))) {
            AUTO_FREE char *path = xprintf("%s/%.*s", from, (int)len, name);
            migrate_note_gone(task->migration, path, strlen(path));
        }
    }
    free(at_source.slots);
}

/* Removes the node at `path` from the target. Also removes the descendants that the import has copied. `source` is the
 * same node's path at the source. The function modifies both buffers, but restores them before it returns. */
static enum err remove_copied(struct migration *migration, struct buffer *path,
                              struct buffer *source, unsigned depth)
{
    struct list list = {0};
    size_t path_len = path->len;
    size_t source_len = source->len;
    enum err err = depth < DEPTH_MAX
                       ? list_read(migration->ctl, AT_PATH(path->data, path->len), &list)
                       : ERR_LOOP;

    for (size_t i = 0; err == ERR_OK && i < list.count; i++) {
        const Wire__Entry *child = list.entries[i];
        buffer_printf(path, "/%.*s", (int)child->name.len, (const char *)child->name.data);
        buffer_printf(source, "/%.*s", (int)child->name.len, (const char *)child->name.data);
        if (is_copied(migration, source->data, source->len)) {
            err = remove_copied(migration, path, source, depth + 1);
        }
        path->len = path_len;
        source->len = source_len;
    }
    list_done(&list);
    if (err == ERR_OK || err == ERR_NOT_DIR) {
        err = ctl_ask(migration->ctl, REQUEST_REMOVE(AT_PATH(path->data, path->len)), NULL);
        migration->counts.removed += err == ERR_OK ? 1 : 0;
        /* Remove the path from the set of copied nodes. A client might recreate the node at the target, and future
         * imports must not remove that new node. */
        migrate_seen_drop(&migration->seen,
                          migrate_hash_path((const char *)source->data, source->len));
    }
    return err == ERR_NO_NODE || err == ERR_NOT_EMPTY ? ERR_OK : err;
}

static void remove_gone(struct migration *migration)
{
    size_t from_len = migration->from[1] != '\0' ? strlen(migration->from) : 0;

    for (size_t at = 0; at < migration->gone.len && !migrate_is_stopped(migration);) {
        const char *gone = (const char *)migration->gone.data + at;
        AUTO(buffer_done) struct buffer path = {0};
        AUTO(buffer_done) struct buffer source = {0};

        buffer_printf(&path, "%s%s", migration->to[1] != '\0' ? migration->to : "",
                      gone + from_len);
        buffer_printf(&source, "%s", gone);
        enum err err = remove_copied(migration, &path, &source, 0);
        if (err != ERR_OK) {
            migrate_fail(migration, gone, migration->target->name, err, NULL);
        }
        at += strlen(gone) + 1;
    }
    buffer_clear(&migration->gone);
}

/* ---- the servers of the source ---- */

/* Runs the loop for PAUSE_MS, or until a signal. */
static void wait_a_little(struct ctl *ctl)
{
    uint64_t until_ms = uv_now(&ctl->loop) + PAUSE_MS;

    while (uv_now(&ctl->loop) < until_ms && !ctl->interrupted) {
        ctl_wait(ctl, until_ms);
    }
}

/* Retries migrate_place_ask for up to migration->unreachable_ms_max. */
static enum err ask_servers(struct migration *migration)
{
    uint64_t end_ms = clock_monotonic_ms() + migration->unreachable_ms_max;
    uint32_t timeout_ms = migration->ctl->timeout_ms;
    enum err err = migrate_place_ask(&migration->place, timeout_ms);

    if (err == ERR_CLOSED && migration->unreachable_ms_max > timeout_ms) {
        message_print(LOG_LEVEL_INFO, NULL, "no server of the source answers; waiting for it");
    }
    while (err == ERR_CLOSED && clock_monotonic_ms() < end_ms && !migration->ctl->interrupted) {
        wait_a_little(migration->ctl);
        if (!migration->ctl->interrupted) {
            err = migrate_place_ask(&migration->place, timeout_ms);
        }
    }
    if (migration->place.had_zookeeper && migration->place.had_quorumfs) {
        migrate_taken_over(migration);
    }
    return err;
}

/* Counts the source's clients. The `own` connections of this import are not counted. A result of 0 ends --follow, so
 * the function returns 1 whenever the count is uncertain. The count is uncertain if the source does not answer. It is
 * also uncertain for one session timeout after a server has started or stopped, because clients might still be
 * reconnecting. */
static uint64_t count_clients(struct migration *migration, uint64_t own)
{
    struct migrate_place *place = &migration->place;

    if (ask_servers(migration) != ERR_OK) {
        return 1;
    }
    if (place->clients > own) {
        return place->clients - own;
    }
    if (place->restarted_ms == 0 || clock_monotonic_ms() - place->restarted_ms >= SESSION_MS) {
        return 0;
    }
    if (place->reported_ms != place->restarted_ms) {
        place->reported_ms = place->restarted_ms;
        message_print(
            LOG_LEVEL_INFO, NULL,
            "a server of the source started or stopped; waiting %u s for its clients to reconnect",
            SESSION_MS / 1000);
    }
    return 1;
}

/* ---- imports ---- */

/* Updates migration->zxid, unless it is fixed. Returns false if the import must stop. */
static bool ask_zxid(struct migration *migration)
{
    if (migration->has_zxid || migrate_is_stopped(migration)) {
        return !migrate_is_stopped(migration);
    }
    enum err err = ask_servers(migration);
    if (err != ERR_OK && !migration->ctl->interrupted) {
        migrate_fail(migration, NULL, "ZooKeeper", err,
                     err == ERR_CLOSED ? "no server answers"
                                       : "the server does not answer srvr: add srvr to "
                                         "4lw.commands.whitelist, or use --zxid");
    }
    migration->zxid = migration->place.zxid;
    return !migrate_is_stopped(migration);
}

static enum ctl_exit import_once(struct migration *migration)
{
    if (!migration->has_begun && ask_zxid(migration) && migrate_check(migration)) {
        migrate_admit_begin(migration);
    }
    enum ctl_exit code = migrate_is_stopped(migration) ? CTL_FAILED : migrate_run(migration);
    /* The source's zxid might have grown during the copy. */
    if (ask_zxid(migration)) {
        migrate_admit_end(migration);
    }
    return migrate_is_stopped(migration) ? CTL_FAILED : code;
}

enum ctl_exit migrate_import(struct migration *migration)
{
    const struct migrate_counts *counts = &migration->counts;
    enum ctl_exit code = CTL_FAILED;
    uint64_t clients = 1;

    migrate_admit_look(migration);
    if (!migration->follows) {
        return import_once(migration);
    }
    /* The last import starts after the last client has disconnected from the source. So that import copies all writes.
     * `own` is the number of our own connections to the source: 0 before the first import, 1 afterwards. */
    for (uint64_t own = 0; !migrate_is_stopped(migration) && clients > 0; own = 1) {
        if (own > 0) {
            wait_a_little(migration->ctl);
        }
        uint64_t changes = counts->nodes + counts->changed + counts->removed;
        clients = count_clients(migration, own);
        /* Do not set the quota limits while the source has clients. The next imports might need to exceed the
         * limits. */
        migration->without_limits = clients > 0;
        /* Clear the list of nodes that could not be copied. Each import rebuilds this list. */
        migrate_lost_done(migration);
        code = import_once(migration);
        remove_gone(migration);
        migration->merge = true;
        if (counts->nodes + counts->changed + counts->removed != changes) {
            message_print(LOG_LEVEL_INFO, NULL,
                          "%" PRIu64 " new, %" PRIu64 " changed, %" PRIu64
                          " removed; the source has %" PRIu64 " clients",
                          counts->nodes, counts->changed, counts->removed, clients);
        }
    }
    free(migration->seen.slots);
    buffer_done(&migration->gone);
    return migrate_is_stopped(migration) ? CTL_FAILED : code;
}
