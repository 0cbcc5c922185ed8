/* SPDX-License-Identifier: Apache-2.0
 *
 * The states of a mirror. The first fill, a start and a reconnect all catch up in the same way. The mirror compares its
 * digest with the replica's (MirrorRead), fetches what differs (fill.c), and compares again.
 *
 *              attached                digests equal
 *     AWAY ---------------> BEHIND -------------------> CURRENT
 *      ^                     |  ^                        |
 *      +---- detached -------+  +---- digests differ ----+       any state: too large, or refused ---> OFF
 *      +---- detached -----------------------------------+       OFF: after a pause ---> BEHIND
 *
 * Invariants:
 *   1. In CURRENT, mount->copy is mirror->copy, and each event changes the copy and the mount's caches together.
 *   2. In BEHIND, a mount that shows a copy stays at that state: it gets no events, and the answers of the replica wait
 *      (mount->reclaiming). If mirror->copy must change, the mount shows a clone. All of the mount then moves to the
 *      new state in one turn of the loop.
 *   3. A mount that shows no copy works as a mount without a mirror.
 */
#include "fs/mount/mirroring.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/check.h"
#include "common/clock.h"
#include "common/logging.h"
#include "fs/mount/base/handover.h"
#include "fs/mount/changes.h"
#include "fs/mount/copy_switch.h"
#include "fs/mount/mirror/answers.h"
#include "fs/mount/mirror/copy_change.h"
#include "fs/mount/mirror/fill.h"
#include "fs/mount/mirror/saver.h"

/* The start mounts the saved copy if no server has accepted a connection within this time, or these attempts. */
#define REACH_MS     250u
#define REACH_ROUNDS 2u
#define START_MS     2000u /* the start waits this long for the mirror to catch up */
/* Once all names are right, the mirror waits this long for missing data before it shows the new state. */
#define DATA_MS 2000u
#define OFF_MS  10000u /* between attempts of a mirror that is off */
/* A current mirror compares its digest this often, so that no fault leaves it wrong for ever. */
#define CHECK_MS 600000u
#define SOON_MS  20u
#define IDLE_MS  1000u
/* Digests can differ a second time if directories move during the listings. So many times in a row point to a bug. */
#define DIFFERENCES_MAX 20u

enum state {
    AWAY,    /* the session is not attached */
    BEHIND,  /* catching up */
    CURRENT, /* events keep the shown copy current */
    OFF,     /* the mount works without the mirror */
};

struct mirror {
    struct mount *mount;
    struct mirroring_start start;
    uint64_t opened_ms;
    uint64_t attached_ms; /* the first attach, or 0 */
    bool was_reached;     /* a server has accepted a connection */
    bool is_stopped;
    uv_timer_t timer;

    enum state state;
    struct copy *copy;         /* the newest copy, or NULL */
    struct copy_origin origin; /* of `copy`; saver.origin is that of the copy last shown */
    struct fill fill;
    struct saver saver;

    struct call *comparison; /* the MirrorRead in flight, or NULL */
    bool is_canceled;        /* the answer to `comparison` is of no use */
    uint64_t off_until_ms;
    bool has_promise; /* this connection has the subtree promise, so `copy` gets all events */
    bool is_verified; /* the digests were equal, and the copy has needed no listing since */
    uint64_t verified_ms;
    unsigned differences; /* comparisons in a row that found one */
    enum err refusal;     /* the last error that was logged */
    uint64_t open_zxid;   /* the log entry of which more events might follow, or 0 */
    uint64_t restores;    /* client_status.restores when the copy was last shown */
    bool lacks_promises;  /* inodes have left the copy, and need promises of their own */
};

static void turn(struct mirror *mirror);

static bool holds_back(const struct mirror *mirror)
{
    return mirror->state == BEHIND && mirror->mount->copy != NULL;
}

static bool is_mounted(const struct mirror *mirror)
{
    return inode_find(mirror->mount, mirror->mount->root_ino) != NULL;
}

/* Frees the newest copy, unless the mount shows it. */
static void drop_copy(struct mirror *mirror)
{
    fill_stop(&mirror->fill);
    if (mirror->copy != mirror->mount->copy) {
        copy_free(mirror->copy);
    }
    mirror->copy = NULL;
    mirror->is_verified = false;
}

/* Call when the copy stops getting events. */
static void lose_promise(struct mirror *mirror, enum state state)
{
    fill_stop(&mirror->fill);
    if (mirror->comparison != NULL && !mirror->is_canceled) {
        mirror->is_canceled = true;
        client_cancel(mirror->mount->client, mirror->comparison);
    }
    mirror->state = state;
    mirror->has_promise = false;
    mirror->differences = 0;
    mirror->mount->own_zxid = 0;
}

static void fall_behind(struct mirror *mirror)
{
    mirror->state = BEHIND;
    if (holds_back(mirror)) {
        changes_hold_back(mirror->mount);
    }
}

/* ---- showing another state ---- */

static bool is_other_ensemble(const struct copy_origin *origin, const uint8_t *ensemble)
{
    return memcmp(origin->ensemble, ensemble, sizeof origin->ensemble) != 0;
}

static void show_copy(struct mirror *mirror)
{
    struct mount *mount = mirror->mount;
    struct copy *old = mount->copy;
    struct saver *saver = &mirror->saver;
    uint64_t restores = mount_status(mount).restores;
    bool is_other = is_other_ensemble(&saver->origin, mirror->origin.ensemble);

    mirror->state = CURRENT;
    mount->copy = mirror->copy;
    mount->is_offline = false;
    if (old != NULL) {
        copy_switch(mount, old, is_other || restores != mirror->restores);
    }
    if (memcmp(&saver->origin, &mirror->origin, sizeof saver->origin) != 0) {
        saver->origin = mirror->origin;
        saver->file.bytes = 0;
    }
    saver_note_change(saver);
    if (old != mirror->copy) {
        copy_free(old);
    }
    mirror->restores = restores;
    mirror->refusal = ERR_OK;
    log_info("mirror", "current", "zxid=%" PRIu64 " nodes=%u bytes=%" PRIu64, mirror->copy->zxid,
             HASH_COUNT(mirror->copy->nodes), mirror->copy->bytes);
}

/* ---- working without the mirror ---- */

static const char *explain(enum err err)
{
    if (err == ERR_TOO_BIG) {
        return "the subtree is too large; raise cache=, or mount a subtree with at most 100000 "
               "nodes";
    }
    if (err == ERR_ACCESS) {
        return MIRRORING_NEEDS_TRUST;
    }
    return err_text(err);
}

/* Makes the mount work as one without a mirror, until the next attempt. The file keeps its last state. */
static void turn_off(struct mirror *mirror, enum err err)
{
    struct mount *mount = mirror->mount;
    struct copy *shown = mount->copy;
    /* The inos of a saved copy mean nothing in another ensemble, so the mount must stay at that copy. */
    bool stays = mount->is_offline && is_mounted(mirror) &&
                 is_other_ensemble(&mirror->saver.origin, mount_status(mount).ensemble);

    if (err != mirror->refusal) {
        log_error("mirror", "off", "reason=\"%s\" action=\"%s\"", explain(err),
                  stays ? "showing the saved copy, which is of another ensemble"
                        : "working without a mirror");
    }
    mirror->refusal = err;
    if (mirror->has_promise && mirror->copy != NULL) {
        client_forget(mount->client, SUBTREE_PROMISE + mirror->copy->root->ino, UINT64_MAX);
    }
    lose_promise(mirror, OFF);
    drop_copy(mirror);
    mirror->off_until_ms = uv_now(mount->loop) + OFF_MS;
    if (shown == NULL || stays) {
        return;
    }
    for (const struct copy_node *node = shown->nodes; node != NULL; node = node->hh.next) {
        (void)copy_switch_hand_over(mount, node);
    }
    mount->copy = NULL;
    copy_free(shown);
    if (mount->is_offline) {
        mount->is_offline = false;
        mount->names_callers = mount_status(mount).no_root;
        changes_restored(
            mount); /* Without digests, a restore since the last save would go unnoticed. */
    }
    changes_reclaim(mount);
}

/* ---- comparing ---- */

static void take_origin(struct mirror *mirror)
{
    const struct client_status status = mount_status(mirror->mount);
    struct copy_origin *origin = &mirror->origin;
    memset(origin, 0, sizeof *origin);
    memcpy(origin->ensemble, status.ensemble, sizeof origin->ensemble);
    (void)snprintf(origin->key_root, sizeof origin->key_root, "%s", status.root);
    origin->read_only = status.read_only;
}

static bool is_equal(const struct copy *copy, const Wire__Answer *answer)
{
    return digest_of_child(0, &copy->root->attr, copy->root->digest) ==
           digest_of_child(0, answer->attr, answer->digest);
}

/* Makes the copy list what differs from the replica's answer. */
static enum err take_difference(struct mirror *mirror, const Wire__Answer *answer)
{
    struct mount *mount = mirror->mount;
    if (++mirror->differences > DIFFERENCES_MAX) {
        return ERR_INTERNAL;
    }
    mirror->is_verified = false;
    if (mirror->state == CURRENT) {
        log_warn("mirror", "differs", "zxid=%" PRIu64 " action=\"catching up\"", answer->zxid);
        fall_behind(mirror);
    }
    if (mount->copy == mirror->copy) {
        struct copy *clone = copy_clone(mirror->copy);
        if (clone == NULL) {
            return ERR_MEMORY;
        }
        mount->copy = clone;
    }
    (void)copy_apply_state(mirror->copy, answer->attr, answer->digest);
    return ERR_OK;
}

static enum err take_comparison(struct mirror *mirror, const Wire__Answer *answer)
{
    struct mount *mount = mirror->mount;
    if (answer->attr == NULL || inode_face(answer->attr) != FACE_DIR) {
        return ERR_NOT_DIR;
    }
    if (mirror->copy != NULL &&
        (mirror->copy->root->ino != answer->attr->ino ||
         is_other_ensemble(&mirror->origin, mount_status(mount).ensemble))) {
        drop_copy(mirror);
    }
    if (mirror->copy == NULL) {
        mirror->copy = copy_new(answer->attr);
        mirror->saver.file.bytes = 0;
    }
    if (mirror->copy == NULL) {
        return ERR_MEMORY;
    }
    take_origin(mirror);
    if (mirror->fill.copy == NULL) {
        fill_start(&mirror->fill, mirror->copy);
    }
    mirror->has_promise = true;
    if (answer->subtree_bytes + answer->attr->data_bytes > mount->options->cache_bytes) {
        return ERR_TOO_BIG;
    }
    if (fill_is_listing(&mirror->fill) && mirror->state == CURRENT) {
        return ERR_OK; /* Another directory has moved in. The next comparison follows its listing. */
    }
    if (!is_equal(mirror->copy, answer)) {
        return take_difference(mirror, answer);
    }
    mirror->copy->zxid = answer->zxid;
    mirror->is_verified = true;
    mirror->verified_ms = uv_now(mount->loop);
    mirror->differences = 0;
    mirror->open_zxid = 0;
    return ERR_OK;
}

static void on_comparison(void *arg, enum err err, const Wire__Answer *answer)
{
    struct mirror *mirror = arg;
    mirror->comparison = NULL;
    if (!mirror->is_canceled) {
        err = err == ERR_OK ? take_comparison(mirror, answer) : err;
        if (err != ERR_OK) {
            turn_off(mirror, err);
        }
    }
    turn(mirror);
}

static void compare(struct mirror *mirror)
{
    struct mount *mount = mirror->mount;
    const char *subtree = mirror->saver.subtree;
    const char *path = strcmp(subtree, "/") == 0 ? mount_status(mount).root : subtree;
    /* A mount stays with its directory if that is renamed. But a saved copy stands for the path. */
    bool is_by_ino = is_mounted(mirror) && !mount->is_offline;
    Wire__Request *request =
        REQUEST_MIRROR(is_by_ino ? AT_INO(mount->root_ino) : AT_PATH(path, strlen(path)));
    enum err err = ERR_OK;

    request->for_mirror = true;
    mirror->is_canceled = false;
    mirror->comparison = client_call(
        mount->client, request, &(struct call_options){.done = on_comparison, .arg = mirror}, &err);
    if (mirror->comparison == NULL) {
        turn_off(mirror, err);
    }
}

/* ---- the turn ---- */

static bool may_show(const struct mirror *mirror)
{
    const struct mount *mount = mirror->mount;
    if (!mirror->has_promise || !mirror->is_verified ||
        (mirror->start.takes_over && mount->device == NULL)) {
        return false;
    }
    return mount->copy == mirror->copy || !fill_is_busy(&mirror->fill) ||
           uv_now(mount->loop) - mirror->verified_ms >= DATA_MS;
}

static void catch_up(struct mirror *mirror)
{
    struct mount *mount = mirror->mount;
    struct copy *copy = mirror->copy;
    if (mirror->has_promise && copy->has_failed) {
        turn_off(mirror, ERR_MEMORY);
    } else if (mirror->has_promise && mirror->is_verified &&
               (HASH_COUNT(copy->nodes) > MIRROR_NODES_MAX + 1 /* the root */ ||
                copy->bytes > mount->options->cache_bytes)) {
        turn_off(mirror, ERR_TOO_BIG);
    }
    if (mirror->state == OFF && uv_now(mount->loop) >= mirror->off_until_ms) {
        fall_behind(mirror);
    }
    /* A takeover must find its root first, because that directory might have been renamed. */
    if ((mirror->state != BEHIND && mirror->state != CURRENT) ||
        (mirror->start.takes_over && !is_mounted(mirror))) {
        return;
    }
    bool is_listing = fill_is_listing(&mirror->fill);
    mirror->is_verified = mirror->is_verified && !is_listing;
    fill_turn(&mirror->fill);
    bool is_due = !mirror->is_verified || uv_now(mount->loop) - mirror->verified_ms >= CHECK_MS;
    if (mirror->comparison == NULL &&
        (!mirror->has_promise || (is_due && !fill_is_listing(&mirror->fill)))) {
        compare(mirror);
    }
    if (mirror->state == BEHIND && may_show(mirror)) {
        show_copy(mirror);
    }
}

/* Returns the copy if it is a state that the tree has had, and nothing is on its way to it. Otherwise returns NULL. */
static struct copy *copy_to_save(const struct mirror *mirror)
{
    bool is_whole = mirror->copy == mirror->mount->copy && mirror->is_verified &&
                    mirror->open_zxid == 0 && !fill_is_busy(&mirror->fill);
    return is_whole && !mirror->copy->has_failed ? mirror->copy : NULL;
}

static void update_status(struct mirror *mirror)
{
    struct mount *mount = mirror->mount;
    struct mirror_status *status = &mount->mirror_status;
    status->state = mount->is_offline          ? "saved copy"
                    : mirror->state == OFF     ? "off"
                    : mount->copy == NULL      ? "filling"
                    : mirror->state == CURRENT ? "current"
                                               : "behind";
    status->reason = mirror->refusal != ERR_OK ? explain(mirror->refusal) : NULL;
    status->nodes = mount->copy != NULL ? HASH_COUNT(mount->copy->nodes) : 0;
    status->bytes = mount->copy != NULL ? mount->copy->bytes : 0;
    status->zxid = mount->copy != NULL ? mount->copy->zxid : 0;
}

static bool is_start_over(const struct mirror *mirror)
{
    uint64_t now_ms = uv_now(mirror->mount->loop);
    if (mirror->state == CURRENT || mirror->state == OFF) {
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

static void on_timer(uv_timer_t *timer)
{
    turn(timer->data);
}

static void turn(struct mirror *mirror)
{
    struct mount *mount = mirror->mount;
    if (mirror->is_stopped) {
        return;
    }
    const struct client_status status = mount_status(mount);
    if (mirror->state == CURRENT && status.replica_zxid >= mirror->open_zxid) {
        mirror->open_zxid = 0; /* A replica reports an entry as applied after all its events. */
    }
    catch_up(mirror);
    bool is_current = mirror->state == CURRENT && mount_status(mount).stale_since_ms == 0;
    bool is_busy = saver_step(&mirror->saver, copy_to_save(mirror), is_current);
    update_status(mirror);
    mirror->was_reached = mirror->was_reached || status.is_reached;
    if (mirror->start.may_mount != NULL && is_start_over(mirror)) {
        void (*may_mount)(void *arg) = mirror->start.may_mount;
        mirror->start.may_mount = NULL;
        may_mount(mirror->start.arg);
    }
    is_busy = is_busy || mirror->start.may_mount != NULL || mirror->state == BEHIND ||
              (mirror->state == CURRENT && mirror->open_zxid != 0);
    if (!mirror->is_stopped) {
        CHECK(uv_timer_start(&mirror->timer, on_timer, is_busy ? SOON_MS : IDLE_MS, 0) == 0);
    }
}

/* Runs a turn after the messages that have already arrived. They often bring what an event has left missing. */
static void turn_soon(struct mirror *mirror)
{
    CHECK(uv_timer_start(&mirror->timer, on_timer, 0, 0) == 0);
}

/* ---- events and answers ---- */

struct leaving {
    struct mirror *mirror;
    const Wire__Event *event; /* the cause, or NULL */
};

static void on_leaves(void *arg, const struct copy_node *node)
{
    const struct leaving *leaving = arg;
    const Wire__Event *event = leaving->event;
    const struct inode *inode = copy_switch_hand_over(leaving->mirror->mount, node);
    bool is_removed =
        event != NULL && (event->kind == WIRE__EVENT_KIND__EVENT_REMOVED
                              ? event->ino == node->ino
                              : event->replaced_ino == node->ino && !event->exchanged);
    if (inode != NULL && inode->promised && !is_removed) {
        leaving->mirror->lacks_promises = true;
    }
}

static void note_change(struct mirror *mirror, const Wire__Event *event)
{
    struct leaving leaving = {.mirror = mirror, .event = event};
    copy_sweep(mirror->copy, mirror->state == CURRENT ? on_leaves : NULL, &leaving);
    saver_note_change(&mirror->saver);
}

static void reclaim_if_needed(struct mirror *mirror)
{
    if (mirror->lacks_promises) {
        mirror->lacks_promises = false;
        changes_reclaim(mirror->mount);
    }
}

static void on_fill_progress(void *arg)
{
    struct mirror *mirror = arg;
    if (mirror->has_promise) {
        note_change(mirror, NULL);
        reclaim_if_needed(mirror);
    }
    turn(mirror);
}

static void apply_event(struct mirror *mirror, const Wire__Event *event)
{
    struct mount *mount = mirror->mount;
    bool is_current = mirror->state == CURRENT;
    bool was_covered = mirror_covers(mount, event->ino);

    if (was_covered && is_current && event->kind == WIRE__EVENT_KIND__EVENT_DATA &&
        event->truncated) {
        (void)copy_switch_hand_over(mount, copy_find(mount->copy, event->ino));
    }
    copy_apply_event(mirror->copy, event, is_current);
    fill_note_event(&mirror->fill, event);
    note_change(mirror, event);
    mirror->is_verified = mirror->is_verified && mirror->copy->unlisted == 0;
    mirror->open_zxid = event->more ? event->zxid : 0;
    if (event->attr != NULL && event->attr->unfinished) {
        mirror->saver.unfinished_ms = uv_now(mount->loop);
    }
    if (is_current && was_covered && event->attr != NULL && digest_is_border(event->attr)) {
        mirror->lacks_promises = true;
    }
    if (is_current) {
        mirror->saver.current_ns = clock_realtime_ns();
    }
    if (is_current && event->own) {
        mount->own_zxid = event->zxid;
    }
}

/* True if the event ends the subtree promise: the root is gone, or the key no longer reaches it. */
static bool ends_promise(const struct mirror *mirror, const Wire__Event *event)
{
    uint64_t root = mirror->copy->root->ino;
    if (event->kind == WIRE__EVENT_KIND__EVENT_REVOKED) {
        return event->ino == SUBTREE_PROMISE + root;
    }
    if (event->kind == WIRE__EVENT_KIND__EVENT_RENAMED) {
        return event->replaced_attr != NULL && event->replaced_ino == root && !event->exchanged;
    }
    return event->kind == WIRE__EVENT_KIND__EVENT_REMOVED && event->ino == root;
}

void mirroring_event(struct mount *mount, const Wire__Event *event)
{
    struct mirror *mirror = mount->mirror;
    if (mirror == NULL) {
        changes_event(mount, event);
        return;
    }
    if (mirror->has_promise && ends_promise(mirror, event)) {
        lose_promise(mirror, BEHIND);
        fall_behind(mirror);
    } else if (mirror->has_promise) {
        apply_event(mirror, event);
    }
    if (!event->own && !holds_back(mirror) && !mount->is_offline) {
        Wire__Event rest = *event;
        /* The mount shares the copy's content, and need not build its own. Without its bytes, a change in place would
         * read as one that has changed none. */
        if (mirror_covers(mount, event->ino)) {
            rest.data.len = 0;
            rest.changed_mzxid = 0;
        }
        changes_event(mount, &rest);
    }
    reclaim_if_needed(mirror);
    turn_soon(mirror);
}

/* ---- the life of a mirror ---- */

bool mirroring_attached(struct mount *mount)
{
    struct mirror *mirror = mount->mirror;
    if (mirror == NULL || !mount_status(mount).is_attached) {
        return false;
    }
    mirror->attached_ms = mirror->attached_ms != 0 ? mirror->attached_ms : uv_now(mount->loop);
    if (mount->copy != NULL) {
        mount->grant_seen = 0; /* Grant numbers restart with each connection. */
    }
    lose_promise(mirror, BEHIND);
    fall_behind(mirror);
    turn_soon(mirror);
    return holds_back(mirror);
}

void mirroring_detached(struct mount *mount)
{
    struct mirror *mirror = mount->mirror;
    if (mirror == NULL) {
        return;
    }
    lose_promise(mirror, AWAY);
    turn_soon(mirror);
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

/* Shows the saved copy, unless it is too old. In any case it is the base for catching up. */
static void take_saved(struct mirror *mirror)
{
    struct mount *mount = mirror->mount;
    /* A host without a battery boots with a clock in the past. The age then counts from now. */
    int64_t now_ms = clock_realtime_ns() / 1000000;
    uint64_t age_ms = (uint64_t)MAX(now_ms - mirror->saver.current_ns / 1000000, 0);

    mirror->origin = mirror->saver.origin;
    if (mirror->start.takes_over || mount->handover->head->zxid_seen > mirror->copy->zxid) {
        return; /* Programs might have seen a newer state through an earlier process. */
    }
    if (age_ms > mount->options->offline_max_ms) {
        log_warn("mirror", "too_old",
                 "age_s=%" PRIu64 " action=\"waiting for a replica; see offline_max=\"",
                 age_ms / 1000);
        return;
    }
    mirror->is_verified = true;
    mount->copy = mirror->copy;
    mount->is_offline = true;
    mount->offline_since_ms = (clock_boottime_ms() - age_ms - 1) | 1u;
    changes_detached(mount);
}

enum err mirroring_open(struct mount *mount, const struct mirroring_start *start,
                        struct buffer *error)
{
    if (mount->options->mirror == NULL) {
        return ERR_OK;
    }
    struct mirror *mirror = calloc(1, sizeof *mirror);
    if (mirror == NULL) {
        return ERR_MEMORY;
    }
    enum err err = saver_init(&mirror->saver, mount, start->key, !start->takes_over, error);
    if (err != ERR_OK) {
        saver_done(&mirror->saver, NULL);
        free(mirror);
        return err;
    }
    mount->mirror = mirror;
    mirror->mount = mount;
    mirror->start = *start;
    mirror->start.may_mount = start->takes_over ? NULL : start->may_mount;
    mirror->fill = (struct fill){.mount = mount, .progress = on_fill_progress, .arg = mirror};
    mirror->copy = saver_load(&mirror->saver);
    if (mirror->copy != NULL) {
        take_saved(mirror);
    }
    uv_update_time(mount->loop);
    mirror->opened_ms = uv_now(mount->loop);
    CHECK(uv_timer_init(mount->loop, &mirror->timer) == 0);
    mirror->timer.data = mirror;
    update_status(mirror);
    turn_soon(mirror);
    return ERR_OK;
}

void mirroring_stop(struct mount *mount)
{
    struct mirror *mirror = mount->mirror;
    if (mirror != NULL) {
        mirror->is_stopped = true;
        lose_promise(mirror, AWAY);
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
    saver_done(&mirror->saver, copy_to_save(mirror));
    drop_copy(mirror);
    copy_free(mount->copy);
    mount->copy = NULL;
    mount->mirror = NULL;
    uv_close((uv_handle_t *)&mirror->timer, on_closed);
}
