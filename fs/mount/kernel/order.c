/* SPDX-License-Identifier: Apache-2.0
 *
 * Queues invalidations (inval.c) and holds replies back until the invalidations have taken effect.
 *
 * Invariant: waiters are sorted by ticket, which is the number of the last invalidation that they wait for.
 */
#include "fs/mount/kernel/order.h"

#include <stdlib.h>
#include <sys/param.h>

#include <utlist.h>

#include "common/base/check.h"
#include "common/base/logging.h"
#include "fs/mount/kernel/device.h"

/* An invalidation counts as stuck after `timeo` plus this slack. Until then it might simply be waiting for a page that
 * a write request has locked. A write waits up to `timeo` for a leader, and canceling the write takes more time. The
 * pages stay locked throughout. */
#define STUCK_SLACK_MS 5000u
/* If an invalidation stays stuck for this much longer, the FUSE connection is aborted. */
#define ABORT_MS 5000u
/* A longer gap between two checks means that this process was stalled. */
#define CHECK_GAP_MS_MAX 1000u

static void wait_in(struct order_waiter **list, struct order_waiter *waiter, uint64_t ticket)
{
    CHECK(waiter->list == NULL);
    waiter->list = list;
    waiter->ticket = ticket;
    waiter->is_stuck = false;
    DL_APPEND(*list, waiter);
}

bool order_await_answer(struct mount *mount, struct order_waiter *answer, bool at_once)
{
    uint64_t ticket = inval_inodes_queued(mount->inval);
    bool awaits_reclaim = mount->reclaim != RECLAIM_NONE && !answer->is_local;
    if (at_once || (!awaits_reclaim && inval_inodes_done(mount->inval) >= ticket)) {
        return false;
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

static void end_wait(struct order_waiter *waiter)
{
    order_leave(waiter);
    waiter->done(waiter);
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
        end_wait(order->answers);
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
        end_wait(order->waiters);
    }
    while (mount->reclaim == RECLAIM_NONE && order->answers != NULL &&
           order->answers->ticket <= done) {
        end_wait(order->answers);
    }
    handle_stuck(mount);
}

void order_forgotten(struct mount *mount, uint64_t nodeid)
{
    if (mount->inval != NULL) {
        inval_inode_forget(mount->inval, nodeid);
    }
}

void order_inode(struct mount *mount, uint64_t nodeid, bool attr_only)
{
    if (mount->inval != NULL) {
        inval_inode(mount->inval, nodeid, attr_only);
    }
}

void order_extend(struct mount *mount, uint64_t nodeid, const struct growth *growth)
{
    if (mount->inval != NULL) {
        inval_extend(mount->inval, nodeid, growth);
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
