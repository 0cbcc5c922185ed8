/* SPDX-License-Identifier: Apache-2.0
 *
 * Each invariant is a row with its text.
 */
#include "fs/mount/publish/invariants.h"

#include "common/base/check.h"
#include "common/base/logging.h"
#include "fs/mount/base/handover.h"
#include "fs/mount/publish/publish_internal.h"

/* Only so many files, and open files of each, are checked. So the tests with thousands of them keep their speed. */
#define CHECKED_MAX 16u

struct invariant {
    bool holds;
    const char *text;
};

static const char *first_broken(const struct invariant *rows, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (!rows[i].holds) {
            return rows[i].text;
        }
    }
    return NULL;
}

static bool all_wait_for(const struct publish_waiter *waiter, const struct publish *publish)
{
    while (waiter != NULL && waiter->publish == publish) {
        waiter = waiter->next;
    }
    return waiter == NULL;
}

static bool are_cursors_ordered(const struct inode *inode)
{
    size_t count = 0;
    FOR_EACH_CHANGER(inode, handle)
    {
        if (handle->loss.heard == inode->loss.count && handle_has_new_error(handle)) {
            return false;
        }
        if (++count == CHECKED_MAX) {
            break;
        }
    }
    return true;
}

/* True if the pending change will be published without a further call, or only its writer can tell when. */
static bool has_deadline(const struct publish *publish)
{
    const struct change *pending = &publish->pending;
    return pending->written_ms == 0 || publish->inode->gone || publish->in_flight ||
           change_awaits_writer(pending) ||
           uv_is_active((const uv_handle_t *)&publish->mount->publishes->timer.handle);
}

static const char *broken_for_file(const struct publish *publish)
{
    const struct change *pending = &publish->pending;
    const struct change *sent = &publish->sent;
    const struct inode *inode = publish->inode;
    const struct invariant rows[] = {
        {inode->publish == publish, "an inode has one publish"},
        {publish->in_flight || !change_is_empty(pending) || pending->precondition.is_set,
         "a publish exists only while it has a change"},
        {(inode->record->unpublished & HANDOVER_NODE_CHANGES) != 0,
         "the next process would learn of the change"},
        /* A change of permissions can become empty in flight (permissions_drop_if_outdated). */
        {publish->in_flight || change_is_empty(sent), "no change is left from a flight"},
        {publish->in_flight || (!publish->is_queued && publish->sent_bytes == 0),
         "only a change in flight is queued or sent"},
        {!publish->in_flight || sent->refused.err == ERR_OK,
         "a content with a refused part is never sent"},
        {pending->bytes == patch_bytes(&pending->patch), "the pending bytes are counted"},
        {all_wait_for(pending->waiters, publish) && all_wait_for(sent->waiters, publish),
         "a waiter can be canceled"},
        {publish->in_flight || sent->waiters == NULL, "nobody waits for a flight that has ended"},
        {pending->waiters == NULL || publish->in_flight || publish->retry_ms != 0,
         "a change that a program awaits is sent at once, unless it waits for room"},
        {has_deadline(publish), "accepted data has a time limit"},
        {are_cursors_ordered(inode), "a close never repeats the error of a write"},
    };
    return first_broken(rows, sizeof rows / sizeof *rows);
}

const char *publish_broken_invariant(const struct mount *mount)
{
    const struct publishes *publishes = mount->publishes;
    const struct publish *publish = publishes->first;
    uint64_t held_bytes = 0;
    uint64_t sent_bytes = 0;
    for (size_t i = 0; publish != NULL && i < CHECKED_MAX; i++, publish = publish->next) {
        const char *broken = broken_for_file(publish);
        if (broken != NULL) {
            return broken;
        }
        held_bytes += publish->pending.bytes + publish->sent.bytes;
        sent_bytes += publish->sent_bytes;
    }
    bool has_more = publish != NULL;
    const struct invariant rows[] = {
        {has_more || held_bytes == publishes->patch_bytes, "the memory of all patches is counted"},
        {has_more || sent_bytes == publishes->sent_bytes, "the bytes in flight are counted"},
    };
    return first_broken(rows, sizeof rows / sizeof *rows);
}

void publish_check(const struct mount *mount)
{
    const char *broken = mount->publishes->checks ? publish_broken_invariant(mount) : NULL;
    if (broken != NULL) {
        log_error("publish", "invariant_broken", "invariant=\"%s\"", broken);
    }
    CHECK(broken == NULL);
}
