/* SPDX-License-Identifier: Apache-2.0
 *
 * Tracks nodes owned by a process or an open file, and sends a RemoveOp when the owner ends.
 *
 *   (task) --made--> living --its process or open file ends--> ending --sent--> (none)
 *                      |                                          |
 *                      +---- removed by somebody, session lost ---+----------> (none)
 *
 * Invariant: inode->owned exists while the node is living or ending, and holds a reference. The reference keeps
 * the node's promise, so the replica reports any removal.
 */
#include "fs/mount/locks/lifetime.h"

#include <stdlib.h>

#include <utlist.h>

#include "common/base/check.h"
#include "common/base/logging.h"
#include "common/node/word.h"
#include "fs/mount/base/timer.h"
#include "fs/mount/locks/lease.h"
#include "fs/mount/locks/watched.h"
#include "fs/mount/nodes/removed.h"

/* Maximum number of removals in flight. A process may own thousands of nodes when it exits. */
#define REMOVALS_MAX 64u

/* Delay before a removal is retried when the client's queue is full. */
#define RETRY_MS 100u

/* A node that is removed when its owner ends. */
struct owned {
    struct mount *mount;
    struct inode *inode;    /* one reference; NULL while the node is being created */
    struct watcher process; /* watches the owning process, if there is one */
    bool ended;             /* the process exited before the node was created */
    struct handle *handle;  /* the owning open file */
    struct owned **list;    /* mount->lifetimes->living, mount->lifetimes->ending, or NULL */
    struct owned *previous;
    struct owned *next;
};

/* ---- nodes ---- */

static void leave_list(struct owned *owned)
{
    if (owned->list != NULL) {
        DL_DELETE2(*owned->list, owned, previous, next);
        owned->list = NULL;
    }
}

static void enter_list(struct owned *owned, struct owned **list)
{
    leave_list(owned);
    owned->list = list;
    DL_APPEND2(*list, owned, previous, next);
}

/* Detaches the node from its process or open file. */
static void detach(struct owned *owned)
{
    leave_list(owned);
    watched_leave(&owned->process);
    if (owned->handle != NULL) {
        owned->handle->owned = NULL;
        owned->handle = NULL;
    }
}

void lifetime_drop(struct mount *mount, struct owned *owned)
{
    if (owned == NULL) {
        return;
    }
    struct inode *inode = owned->inode;
    detach(owned);
    free(owned);
    if (inode != NULL) {
        inode->owned = NULL;
        mount->lifetimes->owned_nodes--;
        inode_unref(mount, inode);
    }
}

/* ---- removals ---- */

static void send_removals(struct mount *mount);

static void removed(void *arg, enum err err, const Wire__Answer *answer)
{
    struct mount *mount = arg;
    (void)answer;
    CHECK(mount->lifetimes->removals > 0);
    mount->lifetimes->removals--;
    /* It is not an error if another client or the end of the session has already removed the node. */
    if (err != ERR_OK && err != ERR_NO_NODE && err != ERR_SESSION_EXPIRED && err != ERR_CLOSED) {
        log_warn("lifetime", "not_removed", "error=%s", err_name(err));
    }
    send_removals(mount);
}

static void send_removals(struct mount *mount)
{
    struct lifetimes *lifetimes = mount->lifetimes;
    const struct call_options options = {
        .timeout_ms = 0 /* as long as the session lives */, .done = removed, .arg = mount};
    timer_stop(&lifetimes->retry);
    while (lifetimes->ending != NULL && lifetimes->removals < REMOVALS_MAX) {
        Wire__Request *request =
            REQUEST_REMOVE(AT_INO(lifetimes->ending->inode->ino), .owned = true);
        /* The kernel did not request this removal, so ask the replica for an event, as if another host had removed the
         * node. */
        request->tell_me = true;
        enum err err = ERR_OK;
        if (client_call(mount->client, request, &options, &err) == NULL) {
            if (err != ERR_CLOSED) {
                timer_start(mount, &lifetimes->retry, RETRY_MS, send_removals);
            }
            return;
        }
        lifetimes->removals++;
        lifetime_drop(mount, lifetimes->ending);
    }
}

/* ---- the end of an owner ---- */

/* Removes the node, because its owner has ended. May free `owned`. */
static void owned_end(struct mount *mount, struct owned *owned)
{
    detach(owned);
    enter_list(owned, &mount->lifetimes->ending);
    send_removals(mount);
}

static void process_ended(struct watcher *watcher)
{
    struct owned *owned = (void *)((char *)watcher - offsetof(struct owned, process));
    if (owned->inode == NULL) {
        owned->ended = true; /* lifetime_made will remove the node. */
    } else {
        owned_end(owned->mount, owned);
    }
}

void lifetime_closed(struct mount *mount, struct handle *handle)
{
    if (handle->owned != NULL) {
        owned_end(mount, handle->owned);
    }
}

/* It is harmless if the mount has already handled this removal. That happens if the replica has promised to report
 * changes of the node, because it then sends the removal event before it answers the operation. */
void lifetime_removed(struct mount *mount, uint64_t ino)
{
    struct inode *inode = ino != 0 ? inode_find(mount, ino) : NULL;
    if (inode != NULL) {
        removed_note(mount, inode);
        lifetime_drop(mount, inode->owned);
    }
}

void lifetime_note_replaced(struct mount *mount, uint64_t parent, const char *name, size_t name_len)
{
    struct owned *owned = NULL;
    DL_FOREACH2(mount->lifetimes->living, owned, next)
    {
        if (inode_is_named(owned->inode, parent, name, name_len)) {
            lifetime_drop(mount, owned);
            return;
        }
    }
}

/* ---- new nodes ---- */

static enum process_relative relative_of(Wire__Lifetime policy)
{
    if (policy == WIRE__LIFETIME__LIFETIME_PARENT) {
        return PROCESS_PARENT;
    }
    return policy == WIRE__LIFETIME__LIFETIME_GROUP ? PROCESS_LEADER : PROCESS_ITSELF;
}

static bool is_owned_by_process(Wire__Lifetime policy)
{
    return policy == WIRE__LIFETIME__LIFETIME_PROCESS ||
           policy == WIRE__LIFETIME__LIFETIME_PARENT || policy == WIRE__LIFETIME__LIFETIME_GROUP ||
           policy == WIRE__LIFETIME__LIFETIME_JOB;
}

/* Logs a warning, only once, that a process cannot be watched. The nodes of such a process live as long as the
 * session. */
static void warn_unwatchable(struct mount *mount, Wire__Lifetime policy)
{
    if (!mount->lifetimes->foreign_logged) {
        mount->lifetimes->foreign_logged = true;
        log_warn("lifetime", "foreign_process", "policy=%s taken_as=session",
                 word_of_lifetime(policy));
    }
}

enum err lifetime_choose(struct mount *mount, Wire__Lifetime policy, bool opens, pid_t tid,
                         struct lifetime_choice *out)
{
    bool is_fd = policy == WIRE__LIFETIME__LIFETIME_FD;
    *out = (struct lifetime_choice){.holder = tid};
    if (policy == WIRE__LIFETIME__LIFETIME_PERSISTENT || (is_fd && !opens)) {
        return ERR_OK;
    }
    out->ephemeral = true;
    mount->lifetimes->any = true;
    if (!is_fd && !is_owned_by_process(policy)) {
        return ERR_OK;
    }
    struct owned *owned = calloc(1, sizeof *owned);
    if (owned == NULL) {
        return ERR_MEMORY;
    }
    owned->mount = mount;
    owned->process.ended = process_ended;
    if (!is_fd) {
        enum err err = policy == WIRE__LIFETIME__LIFETIME_JOB
                           ? watched_join_job(mount, tid, &owned->process)
                           : watched_join(mount, tid, relative_of(policy), &owned->process);
        if (err != ERR_OK || owned->process.process == NULL) {
            free(owned);
            if (err == ERR_OK) {
                warn_unwatchable(mount, policy);
            }
            return err;
        }
        out->holder = watched_tgid(&owned->process);
    }
    out->owned = owned;
    return ERR_OK;
}

void lifetime_made(struct mount *mount, struct inode *inode, struct owned *owned)
{
    if (owned == NULL) {
        return;
    }
    if (inode->attr.owner == 0 || inode->gone || inode->owned != NULL) {
        /* The node needs no tracking, for example because it is removed with an enclosing ephemeral directory. */
        lifetime_drop(mount, owned);
        return;
    }
    inode_ref(inode);
    inode->owned = owned;
    owned->inode = inode;
    mount->lifetimes->owned_nodes++;
    if (owned->ended) {
        owned_end(mount, owned);
    } else if (owned->process.process != NULL) {
        enter_list(owned, &mount->lifetimes->living);
    } /* Otherwise lifetime_opened will set the owner. */
}

void lifetime_opened(struct mount *mount, struct inode *inode, struct handle *handle)
{
    struct owned *owned = inode->owned;
    if (owned == NULL || owned->list != NULL || owned->handle != NULL) {
        /* The node needs no owner, or already has one. For example, a process may own the directory whose data is being
         * opened. */
        return;
    }
    if (handle != NULL) {
        owned->handle = handle;
        handle->owned = owned;
        lease_watch(mount);
    } else {
        owned_end(mount, owned);
    }
}

/* ---- the end of the session or the mount ---- */

/* Forgets all nodes in the lists `living` and `ending`. Returns the number of nodes that were in `living`. */
static uint64_t forget_all(struct mount *mount)
{
    uint64_t count = 0;
    while (mount->lifetimes->living != NULL) {
        lifetime_drop(mount, mount->lifetimes->living);
        count++;
    }
    while (mount->lifetimes->ending != NULL) {
        lifetime_drop(mount, mount->lifetimes->ending);
    }
    return count;
}

void lifetime_session_lost(struct mount *mount)
{
    uint64_t count = forget_all(mount);
    mount->lease->lost_nodes += count;
    if (count > 0) {
        log_error("lifetime", "lost", "nodes=%llu session=gone", (unsigned long long)count);
    }
}

void lifetime_done(struct mount *mount)
{
    struct handle *handle = NULL;
    (void)forget_all(mount);
    DL_FOREACH2(mount->handles, handle, all_next)
    {
        lifetime_drop(mount, handle->owned);
    }
    CHECK(mount->lifetimes->owned_nodes == 0);
}
