/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl import --follow: repeats the import until the source has no clients left.
 *
 * Each import copies the changes since the previous one and records the paths that have disappeared
 * from the source. These are removed between imports, children first. A node that another client
 * has created below them is kept, with its ancestors.
 */
#include <inttypes.h>
#include <string.h>

#include "common/clock.h"
#include "fs/ctl/list.h"
#include "fs/migrate/migrate.h"
#include "fs/migrate/migrate_seen.h"

#define PAUSE_MS   1000u
#define SESSION_MS 40000u /* the longest timeout that a ZooKeeper server allows by default */
#define DEPTH_MAX  (PATH_BYTES_MAX / 2) /* maximum number of names in a path */

/* ---- nodes removed from the source ---- */

void migrate_note_gone(struct migration *migration, const char *path, size_t len)
{
    if (migration->seen != NULL &&
        migrate_seen_has(migration->seen, migrate_hash_path(path, len)) &&
        buffer_append(&migration->gone, path, len + 1) != ERR_OK) {
        migrate_fail(migration, NULL, NULL, ERR_MEMORY, NULL);
    }
}

void migrate_find_gone(struct migration *migration, const struct migrate_task *task)
{
    const struct buffer *there = &task->there.names;
    const struct buffer *names = &task->node.names;
    struct migrate_seen *now = migrate_seen_new();
    const char *from = (const char *)task->from.data;
    struct buffer path = {0};
    bool is_whole = now != NULL;

    for (size_t at = 0; at < names->len && is_whole; at += 2 + get_be16(names->data + at)) {
        const char *name = (const char *)names->data + at + 2;
        is_whole = migrate_seen_add(now, migrate_hash_path(name, get_be16(names->data + at)));
    }
    for (size_t at = 0; at < there->len && is_whole; at += 2 + get_be16(there->data + at)) {
        const char *name = (const char *)there->data + at + 2;
        size_t len = get_be16(there->data + at);
        if (!migrate_seen_has(now, migrate_hash_path(name, len))) {
            buffer_clear(&path);
            is_whole = buffer_printf(&path, "%s/%.*s", task->from.len > 1 ? from : "", (int)len,
                                     name) == ERR_OK;
            migrate_note_gone(migration, (const char *)path.data, path.len);
        }
    }
    if (!is_whole) {
        migrate_fail(migration, NULL, NULL, ERR_MEMORY, NULL);
    }
    buffer_done(&path);
    migrate_seen_free(now);
}

/* Removes the copied nodes at and below the target's `path`; `source` is the matching source path. Both buffers are
 * restored on return. */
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
        const struct list_entry *child = &list.entries[i];
        err = buffer_printf(path, "/%.*s", (int)child->name_len, (const char *)child->name);
        if (err == ERR_OK) {
            err = buffer_printf(source, "/%.*s", (int)child->name_len, (const char *)child->name);
        }
        if (err == ERR_OK &&
            migrate_seen_has(migration->seen,
                             migrate_hash_path((const char *)source->data, source->len))) {
            err = remove_copied(migration, path, source, depth + 1);
        }
        path->len = path_len;
        source->len = source_len;
    }
    list_done(&list);
    if (err == ERR_OK || err == ERR_NOT_DIR) {
        err = ctl_ask(migration->ctl, REQUEST_REMOVE(AT_PATH(path->data, path->len)), NULL);
        migration->counts.removed += err == ERR_OK ? 1 : 0;
        /* Forget the path, so that a node that a client recreates at the target is kept. */
        migrate_seen_drop(migration->seen,
                          migrate_hash_path((const char *)source->data, source->len));
    }
    return err == ERR_NO_NODE || err == ERR_NOT_EMPTY ? ERR_OK : err;
}

static void remove_gone(struct migration *migration)
{
    size_t from_len = migration->from[1] != '\0' ? strlen(migration->from) : 0;
    struct buffer path = {0};
    struct buffer source = {0};

    for (size_t at = 0;
         at < migration->gone.len && !migration->failed && !migration->ctl->interrupted;) {
        const char *gone = (const char *)migration->gone.data + at;
        buffer_clear(&path);
        buffer_clear(&source);
        enum err err = buffer_printf(&path, "%s%s", migration->to[1] != '\0' ? migration->to : "",
                                     gone + from_len);
        if (err == ERR_OK) {
            err = buffer_printf(&source, "%s", gone);
        }
        if (err == ERR_OK) {
            err = remove_copied(migration, &path, &source, 0);
        }
        if (err != ERR_OK) {
            migrate_fail(migration, gone, migration->target->name, err, NULL);
        }
        at += strlen(gone) + 1;
    }
    buffer_clear(&migration->gone);
    buffer_done(&path);
    buffer_done(&source);
}

/* ---- one import after the other ---- */

static void on_timer(uv_timer_t *timer)
{
    *(bool *)timer->data = true;
}

static void on_closed(uv_handle_t *handle)
{
    *(bool *)handle->data = true;
}

static void wait_a_little(const struct migration *migration)
{
    bool is_over = false;
    uv_timer_t timer = {.data = &is_over};

    (void)uv_timer_init(&migration->ctl->loop, &timer);
    (void)uv_timer_start(&timer, on_timer, PAUSE_MS, 0);
    while (!is_over && !migration->ctl->interrupted) {
        (void)uv_run(&migration->ctl->loop, UV_RUN_ONCE);
    }
    is_over = false;
    uv_close((uv_handle_t *)&timer, on_closed);
    while (!is_over) {
        (void)uv_run(&migration->ctl->loop, UV_RUN_ONCE);
    }
}

enum err migrate_ask_with_retries(const struct migration *migration, struct migrate_place *place,
                                  uint64_t *out_zxid, uint64_t *out_clients)
{
    uint64_t end_ms = clock_monotonic_ms() + migration->unreachable_ms_max;
    uint32_t timeout_ms = migration->ctl->timeout_ms;
    enum err err = migrate_place_ask(place, timeout_ms, out_zxid, out_clients);

    if (err == ERR_CLOSED && migration->unreachable_ms_max > timeout_ms) {
        (void)fprintf(stderr,
                      "quorumctl: import: no server of the source answers; waiting for it\n");
    }
    while (err == ERR_CLOSED && clock_monotonic_ms() < end_ms && !migration->ctl->interrupted) {
        wait_a_little(migration);
        err = migrate_place_ask(place, timeout_ms, out_zxid, out_clients);
    }
    return err;
}

static uint64_t changes(const struct migration *migration)
{
    return migration->counts.nodes + migration->counts.changed + migration->counts.removed;
}

/* Counts the source's clients, without this import's `own` connections. Returns at least 1 if the source does not
 * answer. It also does so for one session timeout after a server has started or stopped, because clients may still
 * reconnect. */
static uint64_t clients_of(const struct migration *migration, struct migrate_place *place,
                           uint64_t own)
{
    uint64_t zxid = 0;
    uint64_t clients = 0;

    if (migrate_ask_with_retries(migration, place, &zxid, &clients) != ERR_OK) {
        return 1;
    }
    clients -= clients > own ? own : clients;
    if (place->disturbed_ms != 0 && clock_monotonic_ms() - place->disturbed_ms < SESSION_MS) {
        if (clients == 0 && place->reported_ms != place->disturbed_ms) {
            place->reported_ms = place->disturbed_ms;
            (void)fprintf(stderr,
                          "quorumctl: import: a server of the source started or stopped; waiting "
                          "%u s for its clients to reconnect\n",
                          SESSION_MS / 1000);
        }
        return clients > 0 ? clients : 1;
    }
    return clients;
}

enum ctl_exit migrate_follow(struct migration *migration, struct migrate_place *place,
                             enum ctl_exit (*move_once)(void *arg), void *arg)
{
    enum ctl_exit code = CTL_FAILED;
    uint64_t clients = 1;
    uint64_t own = 0; /* connections of this import; the first pass opens one */

    migration->seen = migrate_seen_new();
    if (migration->seen == NULL) {
        migrate_fail(migration, NULL, NULL, ERR_MEMORY, NULL);
        return CTL_FAILED;
    }
    /* The last import is the one that starts after the last client has left, so it has all writes. */
    while (!migration->failed && !migration->ctl->interrupted && clients > 0) {
        if (own > 0) {
            wait_a_little(migration);
        }
        uint64_t before = changes(migration);
        clients = clients_of(migration, place, own);
        migration->without_limits = clients > 0; /* Clients may still exceed the limits. */
        migrate_lost_done(migration);            /* Each import finds the losses again. */
        code = move_once(arg);
        own = 1;
        remove_gone(migration);
        migration->merge = true;
        if (changes(migration) != before) {
            (void)fprintf(stderr,
                          "quorumctl: import: %" PRIu64 " new, %" PRIu64 " changed, %" PRIu64
                          " removed; the source has %" PRIu64 " clients\n",
                          migration->counts.nodes, migration->counts.changed,
                          migration->counts.removed, clients);
        }
    }
    migrate_seen_free(migration->seen);
    migration->seen = NULL;
    buffer_done(&migration->gone);
    return migration->failed || migration->ctl->interrupted ? CTL_FAILED : code;
}
