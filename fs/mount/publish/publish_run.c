/* SPDX-License-Identifier: Apache-2.0
 *
 * Takes a change from pending to its outcome: queues it, sends it (send.c), applies the answer to the cache and calls
 * its waiters. A failure can drop later writes too, because their offsets may refer to the lost content. The timer at
 * the end of this file publishes files that stay open.
 */
#include "fs/mount/publish/publish_internal.h"

#include <fcntl.h>
#include <stdlib.h>
#include <sys/param.h>

#include <utlist.h>

#include "common/base/check.h"
#include "common/base/limits.h"
#include "common/base/logging.h"
#include "fs/mount/base/timer.h"
#include "fs/mount/files/handle.h"
#include "fs/mount/nodes/stale.h"
#include "fs/mount/nodes/version.h"
#include "fs/mount/publish/condition.h"
#include "fs/mount/publish/reader.h"
#include "fs/mount/publish/writer.h"

/* Maximum number of bytes in flight, chosen to fit into the client's queue. Further patches wait in publishes->queued,
 * and their timeout starts only when they are sent. */
#define SENT_BYTES_MAX (16u * MIB)
/* Maximum size of all patches that are being sent in parts. The rest of the session's limit is for the chunks that are
 * sent ahead, and for the headers of parts and ranges. */
#define UPLOADING_BYTES_MAX \
    (UPLOADED_BYTES_MAX - AHEAD_BYTES_MAX / UPLOADED_CHUNK_DIVISOR - 6u * MIB)

#define TICK_MS 50u /* the period of publishes->timer */

static void publish_start(struct publish *publish);

/* Frees a published or dropped change and subtracts its bytes from the total. */
static void change_done(struct mount *mount, struct change *change)
{
    mount->publishes->patch_bytes -= change->bytes;
    upload_end(change, false /* is_used */);
    patch_done(&change->patch);
    caller_unref(change->caller);
    *change = (struct change){0};
}

void publish_free_if_done(struct publish *publish)
{
    if (publish->in_flight || !change_is_empty(&publish->pending)) {
        return;
    }
    struct mount *mount = publish->mount;
    struct inode *inode = publish->inode;
    CHECK(publish->sent.waiters == NULL && publish->pending.waiters == NULL);
    DL_DELETE2(mount->publishes->first, publish, previous, next);
    change_done(mount, &publish->pending);
    unnamed_free(publish->unnamed);
    inode->publish = NULL;
    inode->record->unpublished = 0;
    free(publish);
    inode_unref(mount, inode);
}

/* ---- in flight ---- */

/* Applies a patch to the content that it was made for, without a copy if possible. Takes over the reference to `base`. */
static struct content *patched(struct content *base, const struct patch *patch)
{
    if (patch_is_append_only(patch)) {
        return content_append(base, wire_bytes(patch->append.data, patch->append.len));
    }
    size_t base_len = base->len;
    struct content *content = content_resize(base, (size_t)patch_length(patch, base_len));
    if (content != NULL) {
        memset(content->data + MIN(base_len, content->len), 0,
               content->len - MIN(base_len, content->len));
        patch_apply_range(patch, base_len, 0, content->data, content->len);
    }
    return content;
}

/* Returns the content that results from the patch in flight, or NULL if it cannot be computed locally. */
static struct content *content_after(const struct publish *publish, const Wire__Answer *answer)
{
    const struct patch *patch = &publish->sent.patch;
    const Wire__Attr *attr = answer->attr;
    struct content *base = patch_needs_base(patch) ? content_begun(publish->inode) : NULL;
    if (attr->mzxid != answer->zxid ||
        patch_length(patch, base != NULL ? base->len : 0) != attr->data_bytes) {
        return NULL;
    }
    if (patch_needs_base(patch) &&
        (base == NULL || attr->version != publish->inode->attr.version + 1)) {
        return NULL; /* Another change was committed in between. */
    }
    struct content *content = base != NULL
                                  ? patched(content_take(publish->mount, publish->inode), patch)
                                  : publish_patched_content(publish, NULL);
    if (content != NULL) {
        content->mzxid = attr->mzxid;
    }
    return content;
}

static void apply_success(struct publish *publish, const Wire__Answer *answer)
{
    struct mount *mount = publish->mount;
    struct inode *inode = publish->inode;
    struct content *content = content_after(publish, answer);
    bool had_data = inode->attr.data_bytes > 0;
    Wire__Attr attr = *answer->attr;
    /* Replicas do not record the kind of change before FEATURE_IN_PLACE. */
    attr.in_place = attr.in_place || publish->sent.replaces_ns == 0;
    (void)inode_take(mount, &attr, answer->grant, false /* make */);
    stale_other_face(mount, inode, FACE_FILE, had_data);
    if (content != NULL && content->mzxid == inode->attr.mzxid) {
        content_set(mount, inode, content);
    } else {
        content_unref(content);
    }
    const struct buffer *append = &publish->sent.patch.append;
    if (append->len > 0 && attr.mzxid == answer->zxid) {
        inode->last_byte = append->data[append->len - 1];
        inode->last_byte_mzxid = attr.mzxid;
    }
    kinodes_invalidate_written(mount, inode);
    mount->publishes->published(mount, inode);
}

/* Applies a patch locally, because the file has been removed meanwhile. As on a local disk, programs that have the file
 * open still see its data. */
static void apply_to_removed(struct publish *publish)
{
    struct inode *inode = publish->inode;
    inode->gone = true;
    if (patch_needs_base(&publish->sent.patch) && content_current(inode) == NULL) {
        return;
    }
    struct content *content = publish_patched_content(publish, NULL);
    if (content != NULL) {
        content->mzxid = inode->attr.mzxid;
        inode->attr.data_bytes = content->len;
        content_set(publish->mount, inode, content);
    }
}

/* True if a waiter reports the outcome to a program. */
static bool is_reported(const struct publish_waiter *waiters)
{
    while (waiters != NULL && waiters->ignores_error) {
        waiters = waiters->next;
    }
    return waiters != NULL;
}

/* Drops the pending patch and returns its waiters. `lost` is passed to handle_changes_dropped. */
static struct publish_waiter *drop_pending(struct publish *publish, enum err err, enum err lost)
{
    struct inode *inode = publish->inode;
    struct publish_waiter *waiters = publish->pending.waiters;
    handle_changes_dropped(inode, err, lost);
    change_done(publish->mount, &publish->pending);
    publish->wanted = false;
    publish->due_ms = 0;
    inode->quota_length = 0;
    return waiters;
}

/* Call when publishing the first bytes of an empty file has failed. Marks those bytes as missing until they are written
 * again. Otherwise the pending data would be published with a hole in front of it. */
static void note_missing(struct change *pending, const struct patch *lost, enum err err)
{
    if (lost->range_count == 0 || pending->patch.range_count == 0) {
        return; /* Appends have no fixed offset, so they cannot leave a hole. */
    }
    const struct patch_range *first = &pending->patch.ranges[0];
    uint64_t start = lost->ranges[0].offset;
    uint64_t end = patch_length(lost, 0);
    if (first->offset > start || first->offset + first->bytes.len < end) {
        refused_write(&pending->refused, start, end - start, err);
    }
}

/* If publishing new content has failed, drops the later writes too, because their offsets refer to the lost content.
 * Returns the waiters of the dropped writes. */
static struct publish_waiter *drop_later_writes(struct publish *publish, enum err err)
{
    const struct patch *lost = &publish->sent.patch;
    struct change *pending = &publish->pending;
    if (!patch_needs_base(&pending->patch)) {
        return NULL;
    }
    if (!patch_needs_base(lost)) {
        handle_changes_lost(publish->inode, err);
        return drop_pending(publish, err, err);
    }
    if (publish->inode->attr.data_bytes == 0) {
        note_missing(pending, lost, err);
    }
    return NULL;
}

/* Logs changes that are lost without an error for a program. `is_closed` is false if a writer can still get one. */
static void log_loss(const struct publish *publish, enum err err, bool is_closed)
{
    struct publishes *publishes = publish->mount->publishes;
    publishes->lost_closes += is_closed ? 1 : 0;
    log_error("publish", "lost_write", "ino=%llu error=%s lost_closes=%llu",
              (unsigned long long)publish->inode->ino, err_name(err),
              (unsigned long long)publishes->lost_closes);
}

static void apply_failure(struct publish *publish, enum err err)
{
    struct inode *inode = publish->inode;
    bool is_refused = publish->sent.refused.err != ERR_OK; /* The writer already got the error. */
    bool has_open_writer = !is_refused && handle_changes_failed(inode, err);
    if (!is_refused && !is_reported(publish->sent.waiters)) {
        log_loss(publish, err, !has_open_writer);
    }
    kinodes_outdate(inode);
    kinodes_invalidate_pages(publish->mount, inode, NULL);
}

static void notify_waiters(struct publish_waiter *waiters, enum err err)
{
    while (waiters != NULL) {
        struct publish_waiter *waiter = waiters;
        LL_DELETE(waiters, waiter);
        waiter->publish = NULL;
        waiter->done(waiter, err);
    }
}

static void publish_finish(struct publish *publish, enum err err, const Wire__Answer *answer)
{
    struct publish_waiter *waiters = publish->sent.waiters;
    struct publish_waiter *later_waiters = NULL;
    CHECK(publish->in_flight);
    publish->mount->publishes->sent_bytes -= publish->sent_bytes;
    publish->sent_bytes = 0;
    publish->mount->publishes->uploaded_bytes -= publish->uploaded_bytes;
    publish->uploaded_bytes = 0;
    if (err == ERR_OK && answer == NULL) {
        err = ERR_MALFORMED;
    }
    if (err == ERR_OK && publish->unnamed != NULL) {
        err = unnamed_created(publish, answer);
    }
    if (err == ERR_OK && answer->attr == NULL) {
        err = ERR_STALE; /* The file was removed before the call was resent. */
    }
    if (err == ERR_OK && patch_is_empty(&publish->sent.patch)) { /* only permissions */
        (void)inode_take(publish->mount, answer->attr, answer->grant, false /* make */);
    } else if (err == ERR_OK) {
        apply_success(publish, answer);
    } else if (publish->unnamed != NULL) {
        unnamed_refused(publish);
    } else if (err == ERR_STALE || err == ERR_NO_NODE) {
        permissions_apply_locally(publish->inode);
        apply_to_removed(publish);
        err = ERR_OK;
    } else {
        apply_failure(publish, err);
        later_waiters = drop_later_writes(publish, err);
    }
    bool has_appended = patch_is_append_only(&publish->sent.patch);
    publish->in_flight = false;
    publish->hides_appends = false;
    change_done(publish->mount, &publish->sent);
    if (has_appended) {
        readers_tell_lengths(publish->mount, publish->inode);
    }
    if (publish->pending.replaces_ns == 0) {
        versions_catch_up(publish->mount, publish->inode);
    }
    if (publish->pending.written_ms != 0) {
        publish_start_timer(publish->mount); /* The file may just have got its first name. */
    }
    if (!change_is_empty(&publish->pending) && publish->wanted) {
        publish_start(publish);
    } else {
        publish_free_if_done(publish);
    }
    notify_waiters(waiters, err);
    notify_waiters(later_waiters, err);
}

void publish_forget_pending(struct publish *publish, enum err err, enum err lost)
{
    struct mount *mount = publish->mount;
    struct inode *inode = publish->inode;
    struct publish_waiter *waiters = drop_pending(publish, err, lost);
    kinodes_outdate(inode);
    kinodes_invalidate_pages(mount, inode, NULL);
    if (!publish->in_flight) {
        versions_catch_up(mount, inode);
    }
    inode_ref(inode);
    publish_free_if_done(publish);
    notify_waiters(waiters, err);
    inode_unref(mount, inode);
}

/* ---- publishing ---- */

static void send_queued(struct mount *mount);

void publish_answered(void *arg, enum err err, const Wire__Answer *answer)
{
    struct publish *publish = arg;
    struct mount *mount = publish->mount;
    Wire__Answer last;
    /* An answer with parts belongs to a transaction that set the permissions and then wrote the data (send.c). The last part
     * has the resulting attributes. */
    if (answer != NULL && answer->n_parts > 0) {
        last = *answer;
        last.attr = answer->parts[answer->n_parts - 1]->attr;
        answer = &last;
    }
    mount_note_outage(mount, err);
    if (err == ERR_LOCK_LOST) {
        mount->publishes->refused(mount, publish->inode, publish->sent.fence);
    }
    publish_finish(publish, err, answer);
    send_queued(mount);
}

void publish_progressed(struct publish *publish)
{
    publish->progress_ms = uv_now(publish->mount->loop);
    publish->mount->publishes->progress_ms = publish->progress_ms;
    permissions_drop_if_outdated(publish);
}

static void leave_queue(struct publish *publish)
{
    if (publish->is_queued) {
        DL_DELETE2(publish->mount->publishes->queued, publish, queued_previous, queued_next);
        publish->is_queued = false;
    }
}

/* Returns the room that the patch in flight needs in the session's uploads. */
static uint64_t bytes_to_upload(const struct publish *publish)
{
    return publish->sent.bytes > UPLOAD_BYTES_MIN ? publish->sent.bytes : 0;
}

/* Returns the queued patch that is sent next, or NULL. Patches go in the order in which they were started, because an
 * unlock might wait only for the last patch and assume that the earlier patches were sent before it. But an unlock
 * awaits each large patch. So small patches overtake large ones that wait for room in the session's uploads. */
static struct publish *next_to_send(const struct publishes *publishes)
{
    struct publish *publish = publishes->queued;
    if (publish != NULL &&
        publishes->uploaded_bytes + bytes_to_upload(publish) > UPLOADING_BYTES_MAX) {
        while (publish != NULL && bytes_to_upload(publish) != 0) {
            publish = publish->queued_next;
        }
    }
    return publish;
}

static void send_queued(struct mount *mount)
{
    struct publishes *publishes = mount->publishes;
    struct publish *publish = NULL;
    while ((publish = next_to_send(publishes)) != NULL) {
        /* Count a patch as at most 2 * FILE_BYTES_MAX bytes, because a larger patch is sent in parts and only a few
         * parts are in flight at once. */
        uint64_t bytes = MIN(patch_bytes(&publish->sent.patch), 2 * FILE_BYTES_MAX);
        if (publishes->sent_bytes > 0 && publishes->sent_bytes + bytes > SENT_BYTES_MAX) {
            return;
        }
        leave_queue(publish);
        publish->sent_bytes = bytes;
        publishes->sent_bytes += bytes;
        publish->uploaded_bytes = bytes_to_upload(publish);
        publishes->uploaded_bytes += publish->uploaded_bytes;
        /* If no program is waiting for the result, use no timeout, so that the client retries as long as the session
         * lives. */
        publish->timeout_ms = is_reported(publish->sent.waiters) ? mount_call_timeout_ms(mount) : 0;
        publish_progressed(publish);
        enum err err = publish_send(publish);
        if (err != ERR_OK) {
            publish_finish(publish, err, NULL);
        }
    }
}

static void publish_start(struct publish *publish)
{
    CHECK(!publish->in_flight && publish->sent.waiters == NULL);
    CHECK(!change_is_empty(&publish->pending));
    /* If the writer does not wait for this publish, it can ask for the times before the log entry has any. */
    if (!publish->pending.are_times_seen && !is_reported(publish->pending.waiters)) {
        publish_note_write(publish);
        publish->pending.are_times_seen = true;
    }
    publish->sent = publish->pending;
    publish->pending = (struct change){0};
    publish->due_ms = 0;
    publish->wanted = false;
    publish->in_flight = true;
    publish->inode->quota_length = 0;
    handle_changes_sent(publish->inode);
    if (publish->sent.refused.err != ERR_OK) {
        publish_finish(publish, publish->sent.refused.err, NULL);
        return;
    }
    publish->is_queued = true;
    DL_APPEND2(publish->mount->publishes->queued, publish, queued_previous, queued_next);
    send_queued(publish->mount);
}

bool publish_now(struct inode *inode, struct publish_waiter *waiter)
{
    struct publish *publish = inode->publish;
    bool is_ready = publish_is_ready(inode);
    if (publish == NULL || (!is_ready && !publish->in_flight)) {
        return false;
    }
    if (waiter != NULL) {
        struct change *awaited = is_ready ? &publish->pending : &publish->sent;
        waiter->publish = publish;
        LL_APPEND(awaited->waiters, waiter);
    }
    publish->wanted = publish->wanted || is_ready;
    if (is_ready && !publish->in_flight) {
        publish_start(publish);
    }
    return true;
}

bool publish_await(struct inode *inode, struct publish_waiter *waiter)
{
    if (!publish_is_in_flight(inode)) {
        return false;
    }
    waiter->publish = inode->publish;
    LL_APPEND(inode->publish->sent.waiters, waiter);
    return true;
}

/* Removes the waiter if it is in the list. LL_DELETE alone crashes on an empty list. */
static void waiter_remove(struct publish_waiter **list, const struct publish_waiter *waiter)
{
    if (*list != NULL) {
        LL_DELETE(*list, waiter);
    }
}

void publish_cancel(struct publish_waiter *waiter)
{
    if (waiter->publish != NULL) {
        waiter_remove(&waiter->publish->sent.waiters, waiter);
        waiter_remove(&waiter->publish->pending.waiters, waiter);
        waiter->publish = NULL;
    }
}

bool publish_all(struct mount *mount)
{
    struct publish *publish = NULL;
    struct publish *next = NULL;
    bool is_any_in_flight = false;
    DL_FOREACH_SAFE2(mount->publishes->first, publish, next, next)
    {
        publish->pending.precondition.is_complete = true; /* No more writes will come. */
        (void)publish_now(publish->inode, NULL);
    }
    DL_FOREACH2(mount->publishes->first, publish, next)
    {
        is_any_in_flight = is_any_in_flight || publish->in_flight;
    }
    return is_any_in_flight;
}

void publish_drop_pending(struct inode *inode)
{
    if (inode->publish != NULL && !change_is_empty(&inode->publish->pending)) {
        log_loss(inode->publish, ERR_SESSION_EXPIRED, false /* is_closed */);
        publish_forget_pending(
            inode->publish, ERR_SESSION_EXPIRED,
            patch_needs_base(&inode->publish->pending.patch) ? ERR_OK : ERR_SESSION_EXPIRED);
    }
    struct publish *publish = inode->publish;
    if (publish != NULL && publish->is_queued) {
        leave_queue(publish);
        publish_finish(publish, ERR_SESSION_EXPIRED, NULL);
    }
}

/* ---- files that stay open ---- */

/* True if only its writer can tell when the pending change is fit to be published. */
static bool awaits_writer(const struct change *pending)
{
    return pending->precondition.is_set || pending->refused.err != ERR_OK;
}

/* True if the pending change may be published although its file is open. That is so for permissions, and for
 * appends, even after a truncation. Any other content might be half written. */
static bool is_whole(const struct publish *publish)
{
    const struct change *pending = &publish->pending;
    if (patch_is_append_only(&pending->patch) || patch_is_empty(&pending->patch)) {
        return true;
    }
    if (awaits_writer(pending)) {
        return false;
    }
    if (pending->patch.range_count == 0) {
        return pending->patch.append.len > 0;
    }
    FOR_EACH_CHANGER(publish->inode, handle)
    {
        if (handle_has_changes(handle) && (handle->flags & O_APPEND) == 0) {
            return false;
        }
    }
    return true;
}

/* True if a write is pending that other hosts could see. A file from O_TMPFILE counts as gone. */
static bool is_written(const struct publish *publish)
{
    return publish->pending.written_ms != 0 && !publish->inode->gone;
}

/* True if the option publish_after applies to the pending change, and has not taken effect yet. */
static bool has_time_limit(const struct publish *publish)
{
    return publish->mount->options->publish_after_ms != 0 && is_written(publish) &&
           !awaits_writer(&publish->pending) && !publish->wanted;
}

/* A program can set a condition between its last write and its close. Its change must not go without it. */
static void take_conditions(struct publish *publish)
{
    FOR_EACH_CHANGER(publish->inode, handle)
    {
        if (!handle_has_changes(handle)) {
            continue;
        }
        writer_before_publish(publish->mount, handle, handle->opener_tid);
        for (size_t i = 0; i < handle->writing.count; i++) {
            writer_before_publish(publish->mount, handle, handle->writing.processes[i].tgid);
        }
    }
}

/* Publishes a change that has a time limit. In an outage the change stays here, because it would be lost if it were in
 * flight when the session expires. May free `publish`. */
static void publish_unasked(struct publish *publish)
{
    if (mount_is_up_to_date(publish->mount) && !publish->mount->is_offline) {
        take_conditions(publish);
        if (has_time_limit(publish)) {
            (void)publish_now(publish->inode, NULL);
        }
    }
}

/* The timer's last tick before the limit would leave no time for the commit, so the one before it counts. */
static bool is_at_time_limit(const struct publish *publish, uint64_t now_ms)
{
    uint64_t age_ms = now_ms - publish->pending.written_ms;
    return has_time_limit(publish) &&
           age_ms + 2 * TICK_MS >= publish->mount->options->publish_after_ms;
}

/* A file that was only emptied gets no warning, because it may be a lock file. */
static bool awaits_warning(const struct publish *publish)
{
    return is_written(publish) && !publish->pending.is_warned && !publish->wanted &&
           !has_time_limit(publish);
}

static const char *remedy_for(const struct change *pending)
{
    if (pending->refused.err != ERR_OK) {
        return "a write was refused, so other hosts will not see this content; write it again";
    }
    if (pending->precondition.is_set) {
        return "other hosts see a conditional change only after close or fsync";
    }
    return "other hosts see the change only after close or fsync, and it is lost with this host; "
           "mount with publish_after=SECONDS, or use >> for a log";
}

static void warn_of_open_writer(struct publish *publish)
{
    publish->pending.is_warned = true;
    FOR_EACH_CHANGER(publish->inode, handle)
    {
        if (handle->unsent == UNSENT_WRITES) {
            handle_warn(publish->mount, handle, "replacement_open", remedy_for(&publish->pending));
        }
    }
}

static void on_timer(struct mount *mount)
{
    uint64_t now_ms = uv_now(mount->loop);
    struct publish *publish = NULL;
    struct publish *next = NULL;
    bool is_any_left = false;
    DL_FOREACH_SAFE2(mount->publishes->first, publish, next, next)
    {
        if (awaits_warning(publish) && now_ms - publish->pending.written_ms >= HANDLE_LATE_MS) {
            warn_of_open_writer(publish);
        }
        publish->due_ms = publish->due_ms != 0 && is_whole(publish) ? publish->due_ms : 0;
        is_any_left = is_any_left || awaits_warning(publish) || has_time_limit(publish) ||
                      publish->due_ms > now_ms;
        if (publish->due_ms != 0 && publish->due_ms <= now_ms) {
            publish->pending.precondition.is_complete = true;
            (void)publish_now(publish->inode, NULL);
        } else if (is_at_time_limit(publish, now_ms)) {
            publish_unasked(publish);
        }
    }
    if (!is_any_left) {
        timer_stop(&mount->publishes->timer);
    }
}

void publish_start_timer(struct mount *mount)
{
    timer_start(mount, &mount->publishes->timer, TICK_MS, on_timer);
}

/* A file that is closed within the time limit must be published whole. */
static bool may_go_early(const struct publish *publish)
{
    const struct mount *mount = publish->mount;
    FOR_EACH_CHANGER(publish->inode, handle)
    {
        if (handle_has_changes(handle) &&
            uv_now(mount->loop) - handle->opened_ms < mount->options->publish_after_ms) {
            return false;
        }
    }
    return has_time_limit(publish);
}

void publish_all_early(const struct mount *mount)
{
    struct publish *publish = NULL;
    struct publish *next = NULL;
    DL_FOREACH2(mount->publishes->first, publish, next)
    {
        if (!may_go_early(publish)) {
            return;
        }
    }
    DL_FOREACH_SAFE2(mount->publishes->first, publish, next, next)
    {
        publish_unasked(publish);
    }
}

/* Files that are still open cannot be published, so they need memory in proportion to the programs that write them. */
static uint64_t patch_bytes_max(void)
{
    uint64_t total = uv_get_total_memory();
    uint64_t allowed = uv_get_constrained_memory(); /* 0 if unknown */
    return MAX((allowed != 0 ? MIN(allowed, total) : total) / 2, AHEAD_BYTES_MAX);
}

void publishes_init(struct publishes *publishes)
{
    publishes->patch_bytes_max = patch_bytes_max();
}

void publish_done(struct mount *mount)
{
    condition_free_all(mount);
    uploads_done(&mount->publishes->uploads);
    struct publish *publish = NULL;
    struct publish *next = NULL;
    DL_FOREACH_SAFE2(mount->publishes->first, publish, next, next)
    {
        if (publish->unnamed == NULL) {
            log_loss(publish, ERR_CLOSED, true /* is_closed */);
        }
        leave_queue(publish);
        change_done(mount, &publish->pending);
        change_done(mount, &publish->sent);
        publish->in_flight = false;
        publish_free_if_done(publish);
    }
}
