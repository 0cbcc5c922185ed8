/* SPDX-License-Identifier: Apache-2.0
 *
 * The steps of a simulated watcher, from the last to the first.
 */
#include "tests/lib/load_watcher.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "tests/lib/load.h"

#define WATCHED    "/config/main"
#define AT_WATCHED AT_PATH(WATCHED, sizeof WATCHED - 1)
#define CHANGED    WATCHED "/changed"

struct watcher {
    struct client *client;
    struct client_watch *watch;
    struct load_watch_options how;
    uint64_t reading_zxid;
    uint64_t pinned_zxid;
    uint64_t running_zxid;
    bool is_busy; /* it has said so in this round */
    enum {
        WATCHER_NEW,
        WATCHER_BEGUN,
        WATCHER_READY
    } state;
};

struct load_watchers load_watchers;

static void on_reported(void *arg, enum err err, const Wire__Answer *answer)
{
    struct watcher *watcher = arg;

    (void)answer;
    load_check(err);
    load_watchers.reports++;
    watcher->is_busy = false;
    load_watchers.ready += watcher->state == WATCHER_READY ? 0 : 1;
    watcher->state = WATCHER_READY;
    client_watch_more(watcher->watch);
}

static void on_data(void *arg, enum err err, const Wire__Answer *answer)
{
    struct watcher *watcher = arg;

    load_check(err);
    uint64_t zxid = watcher->pinned_zxid != 0 ? watcher->pinned_zxid : answer->zxid;
    bool refuses =
        watcher->how.is_sick && answer->data.len >= 4 && memcmp(answer->data.data, "sick", 4) == 0;
    if (!refuses) {
        watcher->running_zxid = zxid;
    }
    Wire__ReportOp *report =
        WIRE(ReportOp, report_op, .at = AT_WATCHED, .zxid = zxid,
             .host = wire_text(watcher->how.host), .running_zxid = watcher->running_zxid,
             .refused = refuses, .pinned = watcher->pinned_zxid != 0);
    if (watcher->how.lists) {
        report->kind = WIRE__AGENT_KIND__AGENT_KIND_RENDERS;
        report->lists_names = true;
        report->own_names = wire_text("password ");
    }
    load_call(watcher->client, REQUEST_OP(REPORT, report, report), on_reported, watcher);
}

static void read_data(struct watcher *watcher, const char *path)
{
    Wire__Address *at = AT_PAST(path, strlen(path), watcher->reading_zxid);

    load_call(watcher->client, REQUEST_DATA(at, .bytes_max = FILE_BYTES_MAX), on_data, watcher);
}

static void read_page(struct watcher *watcher, uint64_t cookie);

static void on_page(void *arg, enum err err, const Wire__Answer *answer)
{
    load_check(err);
    if (answer->end) {
        read_data(arg, CHANGED);
    } else {
        read_page(arg, answer->next_cookie);
    }
}

static void read_page(struct watcher *watcher, uint64_t cookie)
{
    Wire__Address *at = AT_PAST(WATCHED, sizeof WATCHED - 1, watcher->reading_zxid);

    load_call(watcher->client,
              REQUEST_CHILDREN(at, .cookie = cookie, .bytes_max = READDIR_BYTES_MAX), on_page,
              watcher);
}

static void reload(struct watcher *watcher);

static void on_synced(void *arg, enum err err, const Wire__Answer *answer)
{
    (void)answer;
    load_check(err);
    reload(arg);
}

static void on_announced(void *arg, enum err err, const Wire__Answer *answer)
{
    struct watcher *watcher = arg;

    (void)answer;
    load_check(err);
    load_call(watcher->client, REQUEST_SYNC(), on_synced, watcher);
}

/* In a batch, an agent first says that it is busy, and asks again. */
static void announce(struct watcher *watcher)
{
    Wire__ReportOp *report =
        WIRE(ReportOp, report_op, .at = AT_WATCHED, .zxid = watcher->running_zxid,
             .host = wire_text(watcher->how.host), .running_zxid = watcher->running_zxid,
             .kind = WIRE__AGENT_KIND__AGENT_KIND_RENDERS, .is_busy = true);

    watcher->is_busy = true;
    load_call(watcher->client, REQUEST_OP(REPORT, report, report), on_announced, watcher);
}

static void on_allowed(void *arg, enum err err, const Wire__Answer *answer)
{
    struct watcher *watcher = arg;

    load_check(err);
    if (answer->n_rollouts != 0 && answer->rollouts[0]->batch != 0 && answer->allowed_zxid == 0 &&
        !watcher->is_busy) {
        announce(watcher);
        return;
    }
    watcher->pinned_zxid = answer->allowed_zxid;
    watcher->reading_zxid = answer->allowed_zxid != 0 ? answer->allowed_zxid : answer->zxid;
    if (watcher->how.lists) {
        read_page(watcher, 0);
    } else {
        read_data(watcher, WATCHED);
    }
}

static void reload(struct watcher *watcher)
{
    Wire__RolloutRead *read =
        WIRE(RolloutRead, rollout_read, .at = AT_WATCHED, .host = wire_text(watcher->how.host));

    load_call(watcher->client, REQUEST(ROLLOUT, rollout, read), on_allowed, watcher);
}

static void on_changes(void *arg, Wire__Change *const *changes, size_t count)
{
    (void)changes, (void)count;
    reload(arg);
}

static void on_gap(void *arg, uint64_t from, uint64_t to)
{
    (void)from, (void)to;
    load_watchers.gaps++;
    reload(arg);
}

static void on_progress(void *arg, uint64_t zxid)
{
    struct watcher *watcher = arg;

    (void)zxid;
    if (watcher->state == WATCHER_NEW) {
        watcher->state = WATCHER_BEGUN;
        load_watchers.begun++;
        reload(watcher);
    }
}

void load_watch(struct client *client, struct load_watch_options how)
{
    struct watcher *watcher = malloc(sizeof *watcher);
    const struct client_watch_options options = {.path = WATCHED,
                                                 .path_len = sizeof WATCHED - 1,
                                                 .rollouts = true,
                                                 .recursive = how.lists,
                                                 .host = how.host,
                                                 .changes = on_changes,
                                                 .gap = on_gap,
                                                 .progress = on_progress,
                                                 .arg = watcher};

    CHECK(watcher != NULL);
    *watcher = (struct watcher){.client = client, .how = how};
    load_check(client_watch(client, &options, &watcher->watch));
}
