/* SPDX-License-Identifier: Apache-2.0
 *
 * Queues invalidations (inval.c) and holds replies back until the invalidations have taken effect.
 *
 * Invariant 1: waiters are sorted by ticket, which is the number of the last invalidation that they wait for.
 *
 * Invariant 2: no reply depends on the invalidation of a name. That invalidation needs the directory lock, which the
 * kernel might be holding for the waiting operation itself. Instead the mount starts a new "epoch", which invalidates
 * all cached names and needs no lock. But an epoch misses the names of a listing in progress. The kernel stamps those
 * names with the new epoch even if they are stale. So the name invalidations stay queued as well. They wait for the
 * directory lock, run after the listing and remove the stale names.
 *
 * An epoch has a price: the kernel drops each dentry at its next use, and /proc then shows open files as deleted. So
 * while files are open, a reply that holds up no invalidation first waits briefly for the invalidations.
 *
 * Invariant 3: a new epoch also protects against old attributes in a lookup reply that the kernel has not consumed yet.
 * A program that uses the name after the epoch has to look it up again, and so gets fresh attributes.
 */
#include "fs/mount/kernel/order.h"

#include <stdlib.h>
#include <sys/param.h>

#include <utlist.h>

#include "common/check.h"
#include "common/logging.h"
#include "fs/mount/base/timer.h"
#include "fs/mount/kernel/device.h"

/* An invalidation counts as stuck after `timeo` plus this slack. Until then it might simply be waiting for a page that
 * a write request has locked. A write waits up to `timeo` for a leader, and canceling the write takes more time. The
 * pages stay locked throughout. */
#define STUCK_SLACK_MS 5000u
/* If an invalidation stays stuck for this much longer, the FUSE connection is aborted. */
#define ABORT_MS 5000u
/* A longer gap between two checks means that this process was stalled. */
#define CHECK_GAP_MS_MAX 1000u

/* A reply waits at most this long to avoid an epoch. */
#define NAMES_MS_MAX  100u
#define NAMES_TICK_MS 1u

struct order {
    struct order_waiter *for_names; /* replies that wait only to avoid an epoch */
    struct timer *names_timer;
    struct order_waiter *answers; /* replies to the kernel (order_await_answer), by ticket */
    struct order_waiter *waiters; /* other waiters (order_await), by ticket */
    bool names_changed;           /* a name has changed since all names were last invalidated */
    uint64_t seen_ms;             /* last result of inval_running_ms */
    uint64_t stuck_for_ms;        /* seen_ms minus outages and stalls of this process */
    bool is_aborted;              /* the connection was aborted because of a stuck invalidation */
};

static void release_for_names(void *arg);

enum err order_new(struct mount *mount)
{
    mount->order = calloc(1, sizeof *mount->order);
    return mount->order != NULL
               ? timer_new(mount->loop, release_for_names, mount, &mount->order->names_timer)
               : ERR_MEMORY;
}

void order_free(struct order *order)
{
    CHECK(order->answers == NULL && order->waiters == NULL && order->for_names == NULL);
    timer_free(order->names_timer);
    free(order);
}

void order_epoch(struct mount *mount)
{
    if (mount->inval == NULL || !mount->names_promised) {
        return; /* Without FUSE_NOTIFY_INC_EPOCH the kernel caches no names at all. */
    }
    device_epoch(mount->device);
    mount->order->names_changed = false;
}

void order_stop_caching_names(struct mount *mount)
{
    if (mount->names_promised) {
        log_info("order", "overlay", "%s", "names_cached=no");
        order_epoch(mount);
        mount->names_promised = false;
        device_hide_epochs(mount->device);
    }
}

/* Starts a new epoch if the kernel's cached names might be stale or might lead to stale attributes. Call just before an
 * answer is sent to the kernel. */
static void expire_stale_names(struct mount *mount)
{
    if (inval_inodes_missed(mount->inval) ||
        (mount->order->names_changed && inval_names_wait(mount->inval))) {
        order_epoch(mount);
    }
}

static void wait_in(struct order_waiter **list, struct order_waiter *waiter, uint64_t ticket)
{
    CHECK(waiter->list == NULL);
    waiter->list = list;
    waiter->ticket = ticket;
    waiter->is_stuck = false;
    DL_APPEND(*list, waiter);
}

/* True if the reply would start an epoch now, and would probably not do so a moment later. */
static bool may_avoid_epoch(struct mount *mount, const struct order_waiter *answer)
{
    return answer->avoids_epoch && !answer->is_stuck && mount->order->names_changed &&
           inval_names_wait(mount->inval) && inval_names_dir(mount->inval) != answer->locked_nodeid;
}

/* Returns false if the reply can be sent now. */
static bool await_names(struct mount *mount, struct order_waiter *answer)
{
    if (!may_avoid_epoch(mount, answer)) {
        expire_stale_names(mount);
        return false;
    }
    answer->until_ms = uv_now(mount->loop) + NAMES_MS_MAX;
    wait_in(&mount->order->for_names, answer, 0);
    timer_start(mount->order->names_timer, NAMES_TICK_MS);
    return true;
}

static void release_for_names(void *arg)
{
    struct mount *mount = arg;
    struct order *order = mount->order;
    struct order_waiter *answer = order->for_names;
    while (answer != NULL) {
        if (may_avoid_epoch(mount, answer) && uv_now(mount->loop) < answer->until_ms) {
            answer = answer->next;
            continue;
        }
        order_leave(answer);
        expire_stale_names(mount);
        answer->done(answer);
        answer = order->for_names; /* The reply may have ended other waits. */
    }
    if (order->for_names == NULL) {
        timer_stop(order->names_timer);
    }
}

bool order_await_answer(struct mount *mount, struct order_waiter *answer, bool at_once)
{
    uint64_t ticket = inval_inodes_queued(mount->inval);
    bool awaits_reclaim = mount->reclaiming && !answer->is_local;
    answer->avoids_epoch = answer->avoids_epoch && !at_once;
    if (at_once || (!awaits_reclaim && inval_inodes_done(mount->inval) >= ticket)) {
        return await_names(mount, answer);
    }
    wait_in(&mount->order->answers, answer, ticket);
    return true;
}

bool order_await(struct mount *mount, struct order_waiter *waiter)
{
    uint64_t ticket = mount->inval != NULL ? inval_inodes_queued(mount->inval) : 0;
    if (ticket == 0 || inval_inodes_done(mount->inval) >= ticket) {
        return false;
    }
    wait_in(&mount->order->waiters, waiter, ticket);
    return true;
}

void order_leave(struct order_waiter *waiter)
{
    if (waiter->list != NULL) {
        DL_DELETE(*waiter->list, waiter);
        waiter->list = NULL;
    }
}

static void send_answer(struct mount *mount, struct order_waiter *answer)
{
    order_leave(answer);
    if (!await_names(mount, answer)) {
        answer->done(answer);
    }
}

/* ---- stuck invalidations ---- */

/* Updates how long the running invalidation has been blocked. Stalls of this process and outages of the ensemble do not
 * count. During an outage it is normal that requests hold pages for a long time. */
static void update_stuck_time(struct mount *mount, uint64_t *out_nodeid)
{
    struct order *order = mount->order;
    struct client_status status = {0};
    uint64_t ms = inval_running_ms(mount->inval, out_nodeid);
    if (mount->client != NULL) {
        client_status(mount->client, &status);
    }
    if (ms <= order->seen_ms || status.leader == 0 || status.replica == 0 || mount->awaits_switch) {
        /* Start counting anew, because the invalidation has ended or an outage explains its delay. */
        order->stuck_for_ms = 0;
    } else {
        order->stuck_for_ms += MIN(ms - order->seen_ms, CHECK_GAP_MS_MAX);
    }
    order->seen_ms = ms;
}

static void handle_stuck(struct mount *mount)
{
    struct order *order = mount->order;
    uint64_t nodeid = 0;
    uint64_t stuck_ms = mount->options->timeo_ms + STUCK_SLACK_MS;
    update_stuck_time(mount, &nodeid);
    if (order->stuck_for_ms < stuck_ms || order->is_aborted) {
        return;
    }
    size_t answers = 0;
    for (; order->answers != NULL; answers++) {
        order->answers->is_stuck = true;
        send_answer(mount, order->answers);
    }
    order->is_aborted = order->stuck_for_ms >= stuck_ms + ABORT_MS;
    if (answers == 0 && !order->is_aborted) {
        return;
    }
    log_error("order", "invalidation_stuck", "nodeid=%llu ms=%llu answers=%zu cut=%s",
              (unsigned long long)nodeid, (unsigned long long)order->stuck_for_ms, answers,
              order->is_aborted ? "yes" : "no");
    if (order->is_aborted) {
        device_abort(mount->device);
    }
}

void order_progress(struct mount *mount)
{
    struct order *order = mount->order;
    if (order == NULL || mount->inval == NULL) {
        return; /* Nothing is mounted yet, and nothing waits. */
    }
    uint64_t done = inval_inodes_done(mount->inval);
    while (order->waiters != NULL && order->waiters->ticket <= done) {
        struct order_waiter *waiter = order->waiters;
        order_leave(waiter);
        waiter->done(waiter);
    }
    while (!mount->reclaiming && order->answers != NULL && order->answers->ticket <= done) {
        send_answer(mount, order->answers);
    }
    release_for_names(mount);
    handle_stuck(mount);
}

static void queue_name(struct mount *mount, uint64_t parent_nodeid, const void *name, size_t len,
                       enum name_inval how)
{
    if (mount->inval == NULL || !mount->names_promised) {
        return;
    }
    mount->order->names_changed = true;
    if (inval_name(mount->inval, parent_nodeid, name, len, how) != ERR_OK) {
        inval_names_drop(mount->inval);
        order_epoch(mount);
    }
}

void order_name(struct mount *mount, uint64_t parent_nodeid, const void *name, size_t len)
{
    queue_name(mount, parent_nodeid, name, len, NAME_DROPPED);
}

void order_expire_name(struct mount *mount, uint64_t parent_nodeid, const void *name, size_t len)
{
    queue_name(mount, parent_nodeid, name, len, NAME_EXPIRED);
}

void order_forgotten(struct mount *mount, uint64_t nodeid)
{
    if (mount->inval != NULL) {
        inval_inode_forget(mount->inval, nodeid);
    }
}

static void check_queued(enum err err, uint64_t nodeid)
{
    if (err != ERR_OK) {
        /* Aborting is better than serving stale data forever. */
        log_error("order", "no_memory", "nodeid=%llu", (unsigned long long)nodeid);
        abort();
    }
}

void order_inode(struct mount *mount, uint64_t nodeid, bool attr_only)
{
    if (mount->inval != NULL) {
        check_queued(inval_inode(mount->inval, nodeid, attr_only), nodeid);
    }
}

void order_extend(struct mount *mount, uint64_t nodeid, const struct growth *growth)
{
    if (mount->inval != NULL) {
        check_queued(inval_extend(mount->inval, nodeid, growth), nodeid);
    }
}

void order_attr_now(struct mount *mount, uint64_t nodeid)
{
    if (mount->inval != NULL) {
        device_forget_attr(mount->device, nodeid);
    }
}

bool order_inode_waits(const struct mount *mount, uint64_t nodeid)
{
    return mount->inval != NULL && inval_inode_waits(mount->inval, nodeid);
}
