/* SPDX-License-Identifier: Apache-2.0
 *
 * The four-letter words about watches: wchs, wchc, wchp. The texts are ZooKeeper 3.8's.
 */
#include <inttypes.h>

#include "server/zk/zk_internal.h"

/* ---- data watches only, as in ZooKeeper ---- */

enum err zk_dump_watches(struct replica *replica, struct buffer *out)
{
    struct zk_watch_sums sums = zk_watches_sums(replica->zk->watches);

    return buffer_printf(out, "%zu connections watching %zu paths\nTotal watches:%zu\n",
                         sums.watchers, sums.paths, sums.watches);
}

/* Lists each session id, followed by the paths that it watches. */
static enum err put_by_session(struct replica *replica, struct zk_report *report,
                               struct buffer *out, bool *out_end)
{
    struct zk_watched watched;
    enum err err = ERR_OK;

    (void)replica;
    if (report->place.path != NULL || !zk_place_next(&report->place, &watched)) {
        *out_end = report->next == NULL;
        if (report->next != NULL) {
            zk_place_of(&report->place, &report->next->watcher);
            report->next = LIST_NEXT(report->next, link);
        }
        return ERR_OK;
    }
    if (watched.watcher->client == NULL || (watched.bits & WATCH_ANY_DATA) == 0) {
        return ERR_OK;
    }
    if (report->group != report->place.group) {
        report->group = report->place.group;
        err = buffer_printf(out, "0x%" PRIx64 "\n", watched.watcher->client->session);
    }
    zk_note(&err, buffer_printf(out, "\t%.*s\n", (int)watched.len, (const char *)watched.path));
    return err;
}

/* Lists each path, followed by the sessions that watch it. */
static enum err put_by_path(struct replica *replica, struct zk_report *report, struct buffer *out,
                            bool *out_end)
{
    struct zk_watched watched;
    enum err err = ERR_OK;

    (void)replica;
    *out_end = !zk_place_next(&report->place, &watched);
    if (*out_end || watched.watcher->client == NULL || (watched.bits & WATCH_ANY_DATA) == 0) {
        return ERR_OK;
    }
    if (report->group != report->place.group) {
        report->group = report->place.group;
        err = buffer_printf(out, "%.*s\n", (int)watched.len, (const char *)watched.path);
    }
    zk_note(&err, buffer_printf(out, "\t0x%" PRIx64 "\n", watched.watcher->client->session));
    return err;
}

enum err zk_put_line_end(struct replica *replica, struct buffer *out)
{
    (void)replica;
    return buffer_printf(out, "\n");
}

const struct zk_report_kind zk_watches_by_session = {put_by_session, zk_put_line_end};
const struct zk_report_kind zk_watches_by_path = {put_by_path, zk_put_line_end};
