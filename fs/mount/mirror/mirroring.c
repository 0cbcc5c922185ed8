/* SPDX-License-Identifier: Apache-2.0
 *
 * The states of a mirror. A mirror has two copies. The mount shows one of them (mount->copy). The next one gets the
 * events, and fill.c fetches what it lacks. Meanwhile the replica's events and answers wait in the backlog. When the next
 * copy is whole, the mount switches to its state.
 *
 * The first fill, a start and a reconnect all catch up in the same way. The mirror compares its digest with the replica's
 * (MirrorRead), fetches what differs, and compares again.
 *
 *              connected               digests equal, and nothing missing
 *     AWAY ---------------> BEHIND -------------------> CURRENT
 *      ^                     |  ^                        |
 *      +---- detached -------+  +---- events missed -----+       any state: too large, gone or refused ---> OFF
 *      +---- detached -----------------------------------+       OFF: after a pause ---> BEHIND
 *
 * Invariants:
 *   1. mount->copy is a state that the tree has had, at the end of a log entry. Only that copy is saved.
 *   2. While the mount shows a copy, it gets no event or answer of a later state. So calls that need order wait for the
 *      switch.
 *   3. A mount that shows no copy works as a mount without a mirror. It is ahead of the first whole copy, so it stands
 *      still from then on (CURRENT) until the next whole copy, which it shows.
 */
#include "fs/mount/mirror/mirroring_internal.h"

#include <inttypes.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/clock.h"
#include "common/base/logging.h"
#include "fs/mount/base/handover.h"
#include "fs/mount/changes/changes.h"
#include "fs/mount/changes/copy_switch.h"
#include "fs/mount/inject/inject.h"
#include "fs/mount/mirror_copy/copy_follow.h"
#include "fs/mount/nodes/name_cache.h"

#define OFF_MS  10000u /* between attempts of a mirror that is off */
#define GONE_MS 500u   /* the same while its directory does not exist */
#define FIT_MS  5000u  /* between attempts to find room for the files that are left out */
#define SOON_MS 20u
#define IDLE_MS 1000u

static bool is_mounted(const struct mirror *mirror)
{
    return inode_find(mirror->mount, mirror->mount->root_ino) != NULL;
}

/* True while the mount gets all messages at once (invariant 3). */
static bool is_first_fill(const struct mirror *mirror)
{
    return mirror->state == BEHIND && mirror->mount->copy == NULL;
}

static void note_backlog(struct mirror *mirror)
{
    mirror->mount->awaits_switch = !is_first_fill(mirror) && !backlog_is_empty(&mirror->backlog);
}

void mirror_drop_next(struct mirror *mirror)
{
    fill_stop(&mirror->fill);
    copy_free(mirror->next);
    mirror->next = NULL;
}

void mirror_start_over(struct mirror *mirror, enum mirror_state state)
{
    struct mount *mount = mirror->mount;
    fill_stop(&mirror->fill);
    if (mirror->comparison != NULL && !mirror->is_canceled) {
        mirror->is_canceled = true;
        client_cancel(mount->client, mirror->comparison);
    }
    backlog_give_up(&mirror->backlog);
    if (mount->copy != NULL || is_first_fill(mirror)) {
        backlog_drop_changes(&mirror->backlog);
    }
    if (mount->copy != NULL) {
        changes_detached(mount);
    }
    mirror->state = state;
    mirror->differences = 0;
    if (mount->copy == NULL || state != BEHIND) {
        copy_switch_deliver(mount, &mirror->backlog);
    }
    note_backlog(mirror);
}

/* ---- showing another state ---- */

/* Shows a clone of the next copy: for the first time, or after missed events. */
static void show_clone(struct mirror *mirror)
{
    struct mount *mount = mirror->mount;
    struct copy *old = mount->copy;
    struct copy *clone = copy_clone(mirror->next);
    struct saver *saver = &mirror->saver;
    uint64_t restores = mount_status(mount).restores;
    bool is_restored =
        origin_is_other(&saver->origin, mirror->origin.ensemble) || restores != mirror->restores;

    log_info("mirror", "current", "zxid=%" PRIu64 " nodes=%u bytes=%" PRIu64, clone->zxid,
             HASH_COUNT(clone->nodes), clone->bytes);
    if (memcmp(&saver->origin, &mirror->origin, sizeof saver->origin) != 0) {
        saver->origin = mirror->origin;
        saver->file.bytes = 0;
    }
    mirror->state = CURRENT;
    mirror->restores = restores;
    mirror->refusal = ERR_OK;
    if (mount->is_offline) {
        inject_lose_position(mount); /* A restore since the last save would go unnoticed. */
    }
    mount->is_offline = false;
    if (old != NULL) {
        backlog_drop_changes(&mirror->backlog);
        copy_switch_by_comparing(mount, clone, &mirror->backlog, is_restored);
        inject_keep_former(mount, old);
        return;
    }
    mount->copy = clone;
    copy_switch_deliver(mount, &mirror->backlog);
    if (is_mounted(mirror) && mount->root_ino != clone->root->ino) {
        changes_new_root(mount, &clone->root->attr, MIRROR_GRANT);
    }
}

static void show_next(struct mirror *mirror)
{
    struct mount *mount = mirror->mount;
    struct copy *next = mirror->next;

    mirror->fill.misses = 0;
    if (is_first_fill(mirror)) {
        (void)backlog_apply(&mirror->backlog, next, true /* is_current */);
        backlog_drop_changes(&mirror->backlog);
        mirror->state = CURRENT;
        return;
    }
    if (mirror->state == CURRENT && mount->copy != NULL && mirror->backlog.applied == NULL &&
        next->changed == NULL && next->zxid == mount->copy->zxid) {
        return;
    }
    mount->handover->head->mirror_zxid = next->zxid;
    client_note_seen(mount->client, next->zxid);
    if (mirror->state == CURRENT && mount->copy != NULL) {
        copy_switch_by_events(mount, next, &mirror->backlog);
    } else {
        show_clone(mirror);
    }
    saver_note_change(&mirror->saver);
    if (mount_is_up_to_date(mount)) {
        mirror->saver.current_ns = clock_realtime_ns();
    }
}

/* ---- working without the mirror ---- */

static bool is_gone(enum err err)
{
    return err == ERR_NO_NODE || err == ERR_NOT_DIR;
}

static const char *explain(enum err err)
{
    if (err == ERR_TOO_BIG) {
        return "the subtree is too large; mount a subtree with at most 100000 nodes";
    }
    if (err == ERR_ACCESS) {
        return MIRRORING_NEEDS_TRUST;
    }
    return is_gone(err) ? "the tree has no directory at the mounted path; create or restore it"
                        : err_text(err);
}

void mirror_go_offline(struct mount *mount, uint64_t age_ms)
{
    if (!mount->is_offline) {
        mount->is_offline = true;
        mount->mirror_status.offline_since_ms = (clock_boottime_ms() - age_ms - 1) | 1u;
    }
    changes_detached(mount);
}

/* Makes the mount work as one without a mirror. */
static void leave_copy(struct mirror *mirror)
{
    struct mount *mount = mirror->mount;
    mount->handover->head->mirror_zxid = 0;
    copy_switch_off(mount);
    if (mount->is_offline) {
        mount->is_offline = false;
        mount->names_callers = mount_status(mount).no_root;
        name_cache_check(mount);
        /* Without digests, a restore since the last save would go unnoticed. */
        changes_restored(mount);
    }
    changes_reclaim(mount);
}

void mirror_turn_off(struct mirror *mirror, enum err err)
{
    struct mount *mount = mirror->mount;
    /* The inos of a saved copy mean nothing in another ensemble, so the mount must stay at that copy. */
    bool is_foreign =
        mount->is_offline && origin_is_other(&mirror->saver.origin, mount_status(mount).ensemble);
    bool stays = mount->copy != NULL && (is_foreign || is_gone(err));

    if (err != mirror->refusal) {
        log_error("mirror", "off", "reason=\"%s\" action=\"%s\"", explain(err),
                  is_foreign ? "showing the saved copy, which is of another ensemble"
                  : stays    ? "showing the last state"
                             : "working without a mirror");
    }
    mirror->refusal = err;
    mirror->off_until_ms = uv_now(mount->loop) + (is_gone(err) ? GONE_MS : OFF_MS);
    if (mirror->next != NULL) {
        client_forget(mount->client, SUBTREE_PROMISE + mirror->next->root->ino, UINT64_MAX);
    }
    /* The mount moves on, and a file that stood still would bring back old states and removed secrets. */
    if (!is_gone(err) && err != ERR_CLOSED) {
        saver_discard(&mirror->saver);
    }
    mirror_drop_next(mirror);
    if (stays) {
        mirror_go_offline(mount, 0);
    } else if (mount->copy != NULL) {
        leave_copy(mirror);
    }
    mirror_start_over(mirror, OFF);
}

/* ---- the iteration ---- */

static void on_probe(void *arg, enum err err, const Wire__Answer *answer)
{
    struct mirror *mirror = arg;
    (void)err;
    mirror->is_probing = false;
    backlog_note_zxid(&mirror->backlog, answer != NULL ? answer->zxid : 0);
    mirror_iteration(mirror);
}

/* The last changes of a log entry might lie outside the subtree. Only a later message then shows its end. */
static void probe(struct mirror *mirror)
{
    Wire__Request *request = REQUEST_LOOKUP(AT_INO(mirror->next->root->ino));
    const struct call_options options = {.done = on_probe, .arg = mirror, .is_upkeep = true};
    enum err err = ERR_OK;

    request->for_mirror = true;
    mirror->is_probing = client_call(mirror->mount->client, request, &options, &err) != NULL;
}

static void fit_next(struct mirror *mirror)
{
    struct copy *next = mirror->next;
    uint64_t now_ms = uv_now(mirror->mount->loop);
    uint64_t bytes_max = mirror->mount->options->cache_bytes;
    bool may_have_room = next->left_out_bytes > 0 && next->bytes != mirror->fitted_bytes &&
                         now_ms - mirror->fitted_ms >= FIT_MS;

    if (next->bytes - next->left_out_bytes > bytes_max || may_have_room) {
        copy_fit(next, bytes_max);
        mirror->fitted_bytes = next->bytes;
        mirror->fitted_ms = now_ms;
    }
}

/* Returns the reason why the mirror cannot go on with the next copy, or ERR_OK. */
static enum err check_next(const struct mirror *mirror)
{
    if (mirror->next->has_failed) {
        return ERR_MEMORY;
    }
    bool is_too_big = HASH_COUNT(mirror->next->nodes) > MIRROR_NODES_MAX + 1 /* the root */;
    return mirror->fill.is_verified && is_too_big ? ERR_TOO_BIG : ERR_OK;
}

static bool is_whole(const struct mirror *mirror)
{
    return mirror_is_followed(mirror) && mirror->fill.is_verified && !mirror->doubts_path &&
           !fill_is_busy(&mirror->fill) && check_next(mirror) == ERR_OK &&
           (!is_first_fill(mirror) || mirror->backlog.open == NULL);
}

/* Shows each whole state. The next copy then jumps to the newest entry, so steady writes cannot leave it behind. */
static void follow(struct mirror *mirror)
{
    fit_next(mirror);
    for (bool has_moved = true; has_moved && is_whole(mirror);) {
        bool was_first_fill = is_first_fill(mirror);
        show_next(mirror);
        has_moved =
            was_first_fill || backlog_apply(&mirror->backlog, mirror->next, true /* is_current */);
        fit_next(mirror);
    }
    if (mirror->state == BEHIND) {
        backlog_drop_changes(&mirror->backlog);
    }
    if (check_next(mirror) != ERR_OK) {
        mirror_turn_off(mirror, check_next(mirror));
    } else if (mirror->backlog.bytes > MIRROR_BACKLOG_BYTES_MAX) {
        mirror_start_over(mirror, BEHIND);
    } else if (mirror->backlog.open != NULL && !mirror->is_probing) {
        probe(mirror);
    }
}

/* A replica without a leader still serves reads. If it is older than the shown copy, the mirror takes from it only the data
 * that the copy lacks and that has not changed since. */
static void use_lone_replica(struct mirror *mirror)
{
    struct mount *mount = mirror->mount;
    const struct client_status status = mount_status(mount);
    if (mirror->state != AWAY || mirror->has_tried_alone || mount->copy == NULL ||
        status.state != CLIENT_READY || status.replica == 0 ||
        origin_is_other(&mirror->saver.origin, status.ensemble)) {
        return;
    }
    if (status.replica_zxid >= MAX(mount->copy->zxid, status.zxid_seen)) {
        mirror->has_tried_alone = true;
        mirror_start_over(mirror, BEHIND);
    } else if (mount->is_offline && mirror->fill.copy == NULL) {
        fill_start(&mirror->fill, mount->copy);
    }
}

static void catch_up(struct mirror *mirror)
{
    struct mount *mount = mirror->mount;
    if (mirror->start.takes_over && mount->device == NULL) {
        return; /* The kernel's nodes are adopted first. */
    }
    use_lone_replica(mirror);
    if (mirror->state == OFF && uv_now(mount->loop) >= mirror->off_until_ms) {
        mirror_start_over(mirror, BEHIND);
    }
    if (mirror_is_followed(mirror)) {
        follow(mirror);
    }
    fill_iteration(&mirror->fill);
    mirror_compare(mirror);
    note_backlog(mirror);
}

static Wire__MirrorHealth health_of(const struct mirror *mirror)
{
    const struct mirror_status *status = &mirror->mount->mirror_status;
    if (mirror->refusal != ERR_OK && mirror->mount->copy == NULL) {
        return WIRE__MIRROR_HEALTH__MIRROR_OFF;
    }
    if (mirror->refusal != ERR_OK || status->save_errno != 0) {
        return WIRE__MIRROR_HEALTH__MIRROR_FAILING;
    }
    return status->left_out > 0 || status->saved_zxid == 0 ? WIRE__MIRROR_HEALTH__MIRROR_PARTIAL
                                                           : WIRE__MIRROR_HEALTH__MIRROR_WHOLE;
}

void mirror_update_status(struct mirror *mirror)
{
    struct mount *mount = mirror->mount;
    struct mirror_status *status = &mount->mirror_status;
    status->state = mount->is_offline                                             ? "saved copy"
                    : mirror->state == OFF                                        ? "off"
                    : mount->copy == NULL                                         ? "filling"
                    : mirror->state == CURRENT && mount_status(mount).is_attached ? "current"
                                                                                  : "behind";
    status->reason = mirror->refusal != ERR_OK ? explain(mirror->refusal) : NULL;
    status->health = health_of(mirror);
    status->nodes = mount->copy != NULL ? HASH_COUNT(mount->copy->nodes) : 0;
    status->bytes = mount->copy != NULL ? mount->copy->bytes : 0;
    status->zxid = mount->copy != NULL ? mount->copy->zxid : 0;
}

static void on_timer(uv_timer_t *timer)
{
    mirror_iteration(timer->data);
}

void mirror_iteration(struct mirror *mirror)
{
    struct mount *mount = mirror->mount;
    if (mirror->is_stopped) {
        return;
    }
    catch_up(mirror);
    bool is_current =
        mirror->state == CURRENT && !mount->awaits_switch && mount_is_up_to_date(mount);
    bool is_busy = saver_step(&mirror->saver, mount->copy, is_current);
    mirror_update_status(mirror);
    client_report_mirror(mount->client, mount->mirror_status.health, mount->mirror_status.age_ms);
    mirror_continue_start(mirror);
    is_busy = is_busy || mirror->start.may_mount != NULL || mirror->state == BEHIND;
    if (!mirror->is_stopped) {
        CHECK(uv_timer_start(&mirror->timer, on_timer, is_busy ? SOON_MS : IDLE_MS, 0) == 0);
    }
}

void mirror_iteration_soon(struct mirror *mirror)
{
    CHECK(uv_timer_start(&mirror->timer, on_timer, 0, 0) == 0);
}

/* ---- events and answers ---- */

/* True if the mirror's path might lead to another directory after the event. The replica reports the renames of the
 * root's ancestors, which take place outside the copy. */
static bool may_move_root(const struct copy *copy, const Wire__Event *event)
{
    if (event->kind == WIRE__EVENT_KIND__EVENT_RENAMED) {
        return copy_find(copy, event->parent) == NULL &&
               copy_find(copy, event->to_parent) == NULL &&
               (event->exchanged || event->attr == NULL || inode_may_be_dir(event->attr));
    }
    return (event->kind == WIRE__EVENT_KIND__EVENT_REMOVED && event->ino == copy->root->ino) ||
           (event->kind == WIRE__EVENT_KIND__EVENT_REVOKED && event->ino >= SUBTREE_PROMISE);
}

static void take_change(struct mirror *mirror, Wire__ToClient *message)
{
    const Wire__Event *event = message->event;
    mirror->doubts_path = mirror->doubts_path || may_move_root(mirror->next, event);
    if (event->attr != NULL && event->attr->unfinished) {
        mirror->saver.unfinished_ms = uv_now(mirror->mount->loop);
    }
    if (is_first_fill(mirror)) {
        client_deliver(mirror->mount->client, message);
    }
}

/* True if a message other than a change must wait for the next state. */
static bool must_wait(const struct mirror *mirror, const Wire__ToClient *message)
{
    return message->body_case != WIRE__TO_CLIENT__BODY_PONG && !is_first_fill(mirror) &&
           (mirror->state == BEHIND || !backlog_is_empty(&mirror->backlog));
}

bool mirroring_holds(struct mount *mount, Wire__ToClient *message)
{
    struct mirror *mirror = mount->mirror;
    bool is_change = backlog_change_of(message) != NULL;
    bool is_taken = is_change ? mirror_is_followed(mirror) : must_wait(mirror, message);

    if (is_taken && is_change) {
        take_change(mirror, message);
    }
    if (is_taken) {
        backlog_add(&mirror->backlog, message);
    }
    if (message->body_case == WIRE__TO_CLIENT__BODY_PONG) {
        backlog_note_zxid(&mirror->backlog, message->pong->applied_zxid);
    } else if (message->body_case == WIRE__TO_CLIENT__BODY_ANSWER) {
        backlog_note_zxid(&mirror->backlog, message->answer->zxid);
    }
    if (!backlog_is_empty(&mirror->backlog)) {
        if (mirror_is_followed(mirror) &&
            (!mirror->fill.is_verified || !fill_is_busy(&mirror->fill))) {
            (void)backlog_apply(&mirror->backlog, mirror->next, mirror->fill.is_verified);
        }
        note_backlog(mirror);
        mirror_iteration_soon(mirror);
    }
    return is_taken;
}

/* True if the file has readers, and changes again within this switch. If that change replaces the file, they keep the
 * content that this event leads to, which no copy has. */
static bool is_read_and_outdated(struct mount *mount, const Wire__Event *event,
                                 const struct copy_node *node)
{
    const struct inode *inode = inode_find(mount, event->ino);
    return inode != NULL && kinodes_have_readers(inode) && event->attr != NULL &&
           event->attr->mzxid != node->attr.mzxid;
}

void mirroring_event(struct mount *mount, const Wire__Event *event)
{
    if (event->own || (mount->copy != NULL && !mount->is_switching)) {
        return;
    }
    const struct copy_node *node = mount->copy != NULL ? copy_find(mount->copy, event->ino) : NULL;
    Wire__Event rest = *event;
    /* The mount shares the copy's content, and need not build its own. Without its bytes, a change in place would
     * read as one that has changed none. */
    if (node != NULL && node->content != NULL && !is_read_and_outdated(mount, event, node)) {
        rest.data.len = 0;
        rest.changed_mzxid = 0;
    }
    changes_event(mount, &rest);
}

/* ---- connections ---- */

bool mirroring_attached(struct mount *mount)
{
    struct mirror *mirror = mount->mirror;
    if (mirror == NULL) {
        return false;
    }
    if (mirror->start.takes_over && mount->copy == NULL) {
        /* The takeover goes on with this replica, and programs see its state. */
        mirror->may_show_saved = false;
        mirror->start.may_mount = NULL;
        mount->handover->head->mirror_zxid = 0;
    }
    if (!mount_status(mount).is_attached) {
        return false;
    }
    mirror->attached_ms = mirror->attached_ms != 0 ? mirror->attached_ms : uv_now(mount->loop);
    if (mount->copy != NULL) {
        mount->grant_seen = 0; /* Grant numbers restart with each connection. */
    }
    mirror_start_over(mirror, BEHIND);
    mirror_iteration_soon(mirror);
    return mount->copy != NULL;
}

bool mirroring_will_reclaim(const struct mount *mount)
{
    return mount->copy != NULL && mount->mirror->state == BEHIND;
}

void mirroring_detached(struct mount *mount)
{
    struct mirror *mirror = mount->mirror;
    if (mirror == NULL) {
        return;
    }
    mirror->has_tried_alone = false;
    mirror_start_over(mirror, AWAY);
    mirror_iteration_soon(mirror);
}
