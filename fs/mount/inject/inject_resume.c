/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps the mount's position in the feed of changes, and resumes from it after a break or a takeover (enum
 * inject_source). The reclaim has already brought the caches up to date, so the missed events serve only the watchers.
 * If the replica no longer has those events, the watchers are told to rescan. On a mirror they first get the difference.
 *
 * The mount logs events_missed if the replica no longer remembers the changes (RECENT_CHANGES_MAX, and none from before its
 * start). It also does so if the connection broke during a write to `.quorumfs/ctl` or during the end of a lifetime, and if
 * the tree or the mounted directory was replaced.
 *
 * Invariant: each change is injected from one source. Pushed events count only while LIVE. They arrive in one stream
 * with the feed, so once the feed has reached the newest zxid seen, it has delivered all that were ignored.
 */
#include "fs/mount/inject/inject_internal.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/logging.h"
#include "common/node/path.h"
#include "fs/client/watch.h"
#include "fs/mount/mirror_copy/copy.h"

#define NAMES_IN_FLIGHT 64u

/* ---- the position ---- */

static void move_to(struct injection *injection, uint64_t zxid, uint32_t skip)
{
    struct handover_position *position = &injection->position;
    if (zxid > position->zxid || (zxid == position->zxid && skip > position->skip)) {
        position->zxid = zxid;
        position->skip = skip;
    }
    inject_save_position(injection);
}

void inject_advance(struct injection *injection)
{
    const struct mount *mount = injection->mount;
    /* A mirror holds events back until its next state is whole. */
    if (injection->source == INJECT_LIVE && !mount->awaits_switch && !mount->is_switching) {
        move_to(injection, mount_status(mount).replica_zxid, 0);
    }
}

static void go_live(struct injection *injection, uint64_t zxid)
{
    injection->source = INJECT_LIVE;
    injection->position =
        (struct handover_position){.zxid = zxid, .session = mount_status(injection->mount).session};
    inject_save_position(injection);
}

void inject_begin(struct mount *mount, dev_t device, bool is_takeover)
{
    struct injection *injection = mount->injection;
    if (injection == NULL) {
        return;
    }
    injection->device = device;
    if (is_takeover) {
        struct handover_position *position = &injection->position;
        uint64_t zxid_seen = mount->handover->head->zxid_seen;
        injection->has_gap = position->zxid == 0;
        injection->gap_zxid = zxid_seen;
        /* Older changes were made before the mount had a promise on their nodes, so before any watch began. */
        if (position->is_current != 0 &&
            zxid_seen > position->zxid + (position->skip > 0 ? 1 : 0)) {
            *position = (struct handover_position){.zxid = zxid_seen, .session = position->session};
        }
    } else if (mount->events_missing) {
        injection->position = (struct handover_position){
            .zxid = mount->copy != NULL ? mount->copy->zxid : mount_status(mount).zxid_seen};
    } else {
        go_live(injection, mount_status(mount).zxid_seen);
    }
    inject_workers_start(injection);
    if (!is_takeover) {
        inject_workers_await_clones(injection);
    }
}

void inject_event(struct mount *mount, const Wire__Event *event, const struct inject_before *before)
{
    struct injection *injection = mount->injection;
    if (injection == NULL || injection->source != INJECT_LIVE) {
        return;
    }
    if (event->number > 0) {
        move_to(injection, event->zxid - 1, event->number - 1);
    }
    inject_queue_event(injection, event, before);
    move_to(injection, event->zxid > 0 ? event->zxid - 1 : 0, event->number);
}

static void note_gap(struct injection *injection, const char *reason)
{
    if (!injection->has_gap) {
        log_warn("replay", "events_missed",
                 "zxid=%" PRIu64 " reason=\"%s\" action=\"watchers are told to rescan\"",
                 injection->position.zxid, reason);
        injection->has_gap = true;
        injection->gap_zxid = injection->position.zxid;
    }
}

/* ---- missed events ---- */

static void end_watch(struct injection *injection)
{
    if (injection->watch != NULL) {
        client_watch_end(injection->watch);
        injection->watch = NULL;
    }
}

static void finish(struct injection *injection)
{
    struct mount *mount = injection->mount;
    end_watch(injection);
    if (injection->has_gap && injection->former != NULL && mount->copy != NULL) {
        inject_queue_difference(injection, injection->former, mount->copy);
    }
    copy_free(injection->former);
    injection->former = NULL;
    for (struct inode *inode = mount->inodes; inode != NULL && injection->has_gap;
         inode = inode->hh.next) {
        /* A write does not change the file's directory, so every directory might have lost events. */
        if (inode->nlookup[FACE_DIR] > 0 ||
            (inode_has_lookups(inode) &&
             (inode->gone || inode->attr.azxid > injection->gap_zxid))) {
            (void)inject_note_lost(injection, inode, injection->gap_zxid);
        }
    }
    injection->has_gap = false;
    go_live(injection, mount_status(mount).zxid_seen);
    inject_rescan(injection);
    inject_workers_start(injection);
}

static void fetch_names(struct injection *injection);

/* Starts over without the feed. The lost events might have renamed directories, so their names are fetched. */
static void give_up(struct injection *injection, const char *reason)
{
    end_watch(injection);
    note_gap(injection, reason);
    fetch_names(injection);
}

static ProtobufCBinaryData last_name(ProtobufCBinaryData path)
{
    const uint8_t *slash = path.len > 0 ? memrchr(path.data, '/', path.len) : NULL;
    return slash != NULL ? wire_bytes(slash + 1, path.len - (size_t)(slash + 1 - path.data)) : path;
}

static void touch(struct mount *mount, uint64_t parent, ProtobufCBinaryData name)
{
    char text[NAME_BYTES_SHOWN + 1] = "";
    if (name.len > 0 && name.len < sizeof text) {
        memcpy(text, name.data, name.len);
        inject_touch(mount, parent, text, name.len);
    }
}

/* The kernel has reported this host's own change, which supersedes the older changes of its names. */
static void take_own(struct mount *mount, const Wire__Event *event)
{
    if (event->kind == WIRE__EVENT_KIND__EVENT_DATA ||
        event->kind == WIRE__EVENT_KIND__EVENT_ATTR) {
        return;
    }
    touch(mount, event->parent, event->name);
    touch(mount, event->to_parent, event->to_name);
    struct inode *moved = event->to_name.len > 0 ? inode_find(mount, event->ino) : NULL;
    if (moved != NULL) {
        inode_set_name(moved, event->to_parent, event->to_name.data, event->to_name.len);
    }
}

static void take_missed(struct injection *injection, const Wire__Event *event)
{
    struct inject_before before = inject_before(injection->mount, event);
    if (event->attr != NULL) {
        Wire__Attr old = *event->attr;
        old.data_bytes = event->had_data ? 1 : 0;
        before.had_data = event->had_data;
        before.node = inode_face(&old);
    }
    if (event->became_dir != 0) {
        *(event->became_dir == event->parent ? &before.parent : &before.to_parent) = FACE_FILE;
    }
    inject_queue_event(injection, event, &before);
}

/* True if the change moves a mirror's directory. The replica selects the changes for a mirror by the present path. */
static bool moves_mirror(const struct mount *mount, const Wire__Change *change)
{
    if (mount->copy == NULL || change->kind != WIRE__EVENT_KIND__EVENT_RENAMED) {
        return false;
    }
    const char *root = mount->options->subtree;
    return change->event->ino == mount->root_ino ||
           path_is_within(root, strlen(root), change->path.data, change->path.len) ||
           path_is_within(root, strlen(root), change->to_path.data, change->to_path.len);
}

static void on_changes(void *arg, Wire__Change *const *changes, size_t count)
{
    struct injection *injection = arg;
    for (size_t i = 0; i < count; i++) {
        Wire__Event event = *changes[i]->event;
        if (changes[i]->truncated || moves_mirror(injection->mount, changes[i])) {
            give_up(injection, "a path is too long, or the mirrored directory has moved");
            return;
        }
        event.name = last_name(changes[i]->path);
        event.to_name = last_name(changes[i]->to_path);
        if (event.own) {
            take_own(injection->mount, &event);
        } else {
            take_missed(injection, &event);
        }
        move_to(injection, changes[i]->zxid - 1, changes[i]->number);
    }
    client_watch_more(injection->watch);
}

static void on_progress(void *arg, uint64_t zxid)
{
    struct injection *injection = arg;
    if (zxid >= mount_status(injection->mount).zxid_seen) {
        finish(injection);
    }
}

static void on_gap(void *arg, uint64_t from, uint64_t to)
{
    (void)from, (void)to;
    give_up(arg, "the replica no longer has these changes");
}

static void on_failed(void *arg, enum err err)
{
    give_up(arg, err_text(err));
}

static void fetch_events(struct injection *injection)
{
    const char *root = mount_status(injection->mount).root;
    const struct client_watch_options options = {.path = root,
                                                 .path_len = strlen(root),
                                                 .missed = true,
                                                 .former_session = injection->position.session,
                                                 .has_since = true,
                                                 .since_zxid = injection->position.zxid,
                                                 .since_skip = injection->position.skip,
                                                 .changes = on_changes,
                                                 .gap = on_gap,
                                                 .progress = on_progress,
                                                 .failed = on_failed,
                                                 .arg = injection};
    enum err err = client_watch(injection->mount->client, &options, &injection->watch);
    if (err != ERR_OK) {
        give_up(injection, err_text(err));
    } else {
        client_watch_more(injection->watch);
    }
}

/* ---- names of directories, which workers need for their paths ---- */

/* Freed with the last answer. */
struct naming {
    struct injection *injection; /* NULL after an interruption */
    size_t count;
    size_t asked;
    size_t answered;
    struct name_call {
        struct naming *naming;
        uint64_t ino;
    } calls[];
};

static void ask_names(struct naming *naming);

static void on_name(void *arg, enum err err, const Wire__Answer *answer)
{
    const struct name_call *call = arg;
    struct naming *naming = call->naming;
    struct inode *dir =
        naming->injection != NULL ? inode_find(naming->injection->mount, call->ino) : NULL;
    if (dir != NULL && err == ERR_OK && answer->name.len > 1) {
        const ProtobufCBinaryData name = last_name(answer->name);
        inode_set_name(dir, dir->attr.parent, name.data, name.len);
    }
    naming->answered++;
    ask_names(naming);
}

static void names_known(struct injection *injection)
{
    injection->naming = NULL;
    if (injection->has_gap) {
        finish(injection);
    } else {
        fetch_events(injection);
    }
}

static void ask_names(struct naming *naming)
{
    struct injection *injection = naming->injection;
    while (injection != NULL && naming->asked < naming->count &&
           naming->asked - naming->answered < NAMES_IN_FLIGHT) {
        struct name_call *call = &naming->calls[naming->asked++];
        naming->answered +=
            mount_ask(injection->mount, REQUEST_STATFS(AT_INO(call->ino)), on_name, call) != ERR_OK;
    }
    if (naming->answered == naming->asked) {
        free(naming);
        if (injection != NULL) {
            names_known(injection);
        }
    }
}

/* Fetches the names that a takeover or a gap has left unknown, and then goes on. */
static void fetch_names(struct injection *injection)
{
    struct mount *mount = injection->mount;
    struct naming *naming =
        xcalloc(1, sizeof *naming + HASH_COUNT(mount->inodes) * sizeof *naming->calls);
    naming->injection = injection;
    injection->naming = naming;
    for (const struct inode *dir = mount->inodes; dir != NULL; dir = dir->hh.next) {
        if (dir->nlookup[FACE_DIR] > 0 && !dir->gone && dir->ino != mount->root_ino &&
            (dir->name == NULL || (injection->has_gap && dir->attr.azxid > injection->gap_zxid))) {
            naming->calls[naming->count++] = (struct name_call){.naming = naming, .ino = dir->ino};
        }
    }
    ask_names(naming);
}

/* ---- breaks ---- */

void inject_interrupt(struct mount *mount)
{
    struct injection *injection = mount->injection;
    if (injection == NULL) {
        return;
    }
    inject_advance(injection);
    injection->source = INJECT_INTERRUPTED;
    if (injection->device != 0) {
        /* The kernel knows nothing of such a change, but another replica's feed calls it this host's own. */
        if (mount->client != NULL && client_awaits_own_events(mount->client)) {
            note_gap(injection, "a write to ctl or the end of a lifetime was in flight");
        }
        inject_save_position(injection);
    }
    end_watch(injection);
    if (injection->naming != NULL) {
        injection->naming->injection = NULL;
        injection->naming = NULL;
    }
}

void inject_keep_former(struct mount *mount, struct copy *former)
{
    struct injection *injection = mount->injection;
    if (injection != NULL && injection->device != 0 && injection->former == NULL) {
        injection->former = former;
    } else {
        copy_free(former);
    }
}

void inject_lose_position(struct mount *mount)
{
    inject_interrupt(mount);
    if (mount->injection != NULL && mount->injection->device != 0) {
        note_gap(mount->injection, "the tree or the mounted directory was replaced");
        mount->injection->gap_zxid = 0;
    }
}

void inject_resume(struct mount *mount)
{
    struct injection *injection = mount->injection;
    if (injection != NULL && injection->device != 0 && injection->source == INJECT_INTERRUPTED) {
        injection->source = INJECT_RESUMING;
        fetch_names(injection);
    }
}
