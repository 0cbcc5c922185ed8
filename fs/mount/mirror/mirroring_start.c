/* SPDX-License-Identifier: Apache-2.0
 *
 * The start and the end of a mirror. The start decides whether the mount begins with the saved copy.
 */
#include "fs/mount/mirror/mirroring_internal.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/clock.h"
#include "common/base/logging.h"
#include "fs/mount/base/handover.h"
#include "fs/mount/mirror_copy/copy_follow.h"

/* The start mounts the saved copy if no server has accepted a connection within this time, or these attempts. */
#define REACH_MS     250u
#define REACH_ROUNDS 2u
#define START_MS     2000u /* the start waits this long for the mirror to catch up */

static bool is_start_over(const struct mirror *mirror)
{
    uint64_t now_ms = uv_now(mirror->mount->loop);
    if (mirror->start.takes_over) {
        return mirror->mount->is_offline;
    }
    if ((mirror->state == CURRENT && mirror->mount->copy != NULL) || mirror->state == OFF) {
        return true;
    }
    if (mirror->mount->copy == NULL) {
        return mirror->attached_ms != 0 && now_ms - mirror->attached_ms >= START_MS;
    }
    if (mirror->was_reached) {
        return now_ms - mirror->opened_ms >= START_MS;
    }
    return now_ms - mirror->opened_ms >= REACH_MS ||
           mount_status(mirror->mount).failed_rounds >= REACH_ROUNDS;
}

static uint64_t saved_age_ms(const struct mirror *mirror)
{
    /* A host without a battery boots with a clock in the past. The age then counts from now. */
    return (uint64_t)MAX(clock_realtime_ns() / 1000000 - mirror->saver.current_ns / 1000000, 0);
}

static void show_saved(struct mirror *mirror)
{
    struct mount *mount = mirror->mount;
    mirror->may_show_saved = false;
    mount->copy = copy_clone(mirror->next);
    mount->handover->head->mirror_zxid = mount->copy->zxid;
    mirror_go_offline(mount, saved_age_ms(mirror));
}

void mirror_continue_start(struct mirror *mirror)
{
    const struct client_status status = mount_status(mirror->mount);
    mirror->was_reached = mirror->was_reached || status.is_reached;
    if (mirror->may_show_saved && uv_now(mirror->mount->loop) - mirror->opened_ms >= START_MS) {
        show_saved(mirror);
    }
    if (mirror->start.may_mount != NULL && is_start_over(mirror)) {
        void (*may_mount)(void *arg) = mirror->start.may_mount;
        mirror->start.may_mount = NULL;
        may_mount(mirror->start.arg);
    }
}

bool mirroring_delays_mount(const struct mount *mount)
{
    return mount->mirror != NULL && mount->mirror->start.may_mount != NULL &&
           (mount->copy != NULL || mount_status(mount).is_attached);
}

void mirroring_saved_limits(const struct mount *mount, struct client_status *status)
{
    if (mount->is_offline) {
        status->root = mount->mirror->saver.origin.key_root;
        status->read_only = mount->mirror->saver.origin.read_only;
        status->no_root = false;
    }
}

/* Shows the saved copy, unless it is too old. In any case it is the base for catching up. A takeover first looks for a
 * replica, so that the programs' writes do not fail. */
static void take_saved(struct mirror *mirror)
{
    struct mount *mount = mirror->mount;
    const struct handover_head *former = mount->handover->head;
    uint64_t zxid = mirror->next->zxid;

    mirror->origin = mirror->saver.origin;
    if (former->zxid_seen > zxid && former->mirror_zxid != zxid) {
        return; /* Programs might have seen a newer state through an earlier process. */
    }
    if (mirror->start.takes_over) {
        mirror->may_show_saved = true;
    } else if (saved_age_ms(mirror) <= mount->options->offline_max_ms) {
        show_saved(mirror);
    } else {
        log_warn("mirror", "too_old",
                 "age_s=%" PRIu64 " action=\"waiting for a replica; see offline_max=\"",
                 saved_age_ms(mirror) / 1000);
    }
}

static void on_fill_progress(void *arg)
{
    mirror_iteration(arg);
}

enum err mirroring_open(struct mount *mount, const struct mirroring_start *start,
                        struct buffer *error)
{
    if (mount->options->mirror == NULL) {
        return ERR_OK;
    }
    struct mirror *mirror = xcalloc(1, sizeof *mirror);
    enum err err = saver_init(&mirror->saver, mount, start->key, !start->takes_over, error);
    if (err != ERR_OK) {
        saver_done(&mirror->saver, NULL);
        free(mirror);
        return err;
    }
    mount->mirror = mirror;
    mirror->mount = mount;
    mirror->start = *start;
    mirror->fill = (struct fill){
        .mount = mount, .backlog = &mirror->backlog, .progress = on_fill_progress, .arg = mirror};
    mirror->next = saver_load(&mirror->saver);
    if (mirror->next != NULL) {
        take_saved(mirror);
    }
    if (start->takes_over && !mirror->may_show_saved) {
        mirror->start.may_mount = NULL;
    }
    uv_update_time(mount->loop);
    mirror->opened_ms = uv_now(mount->loop);
    CHECK(uv_timer_init(mount->loop, &mirror->timer) == 0);
    mirror->timer.data = mirror;
    mirror_update_status(mirror);
    mirror_iteration_soon(mirror);
    return ERR_OK;
}

void mirroring_stop(struct mount *mount)
{
    struct mirror *mirror = mount->mirror;
    if (mirror != NULL) {
        mirror->is_stopped = true;
        mirror_start_over(mirror, AWAY);
    }
}

static void on_closed(uv_handle_t *timer)
{
    free(timer->data);
}

void mirroring_close(struct mount *mount)
{
    struct mirror *mirror = mount->mirror;
    if (mirror == NULL) {
        return;
    }
    saver_done(&mirror->saver, mount->copy);
    mirror_drop_next(mirror);
    copy_free(mount->copy);
    mount->copy = NULL;
    mount->mirror = NULL;
    uv_close((uv_handle_t *)&mirror->timer, on_closed);
}
