/* SPDX-License-Identifier: Apache-2.0
 *
 * Caches file contents and fetches them from the replica.
 *
 * Invariant: mount->cached_bytes is the sum of the lengths of all inode->content. The contents that can be evicted
 * total at most options->cache_bytes. Contents of removed files and of files in use cannot be evicted.
 */
#include "fs/mount/nodes/content.h"

#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "common/check.h"
#include "common/limits.h"
#include "common/logging.h"
#include "fs/mount/nodes/removed.h"

/* Maximum number of restarts of a fetch. A large file that changes constantly could otherwise make the fetch restart
 * forever. */
#define RESTARTS_MAX 100u

/* A read of one inode's data, in parts. */
struct fetch {
    struct mount *mount;
    struct inode *inode;
    struct content *content; /* data of a single version; NULL until the first part arrives */
    uint64_t bytes;          /* received so far */
    unsigned restarts;       /* restarts because the file changed during the read */
    struct caller *caller;   /* identity used for the read; one reference, or NULL */
    struct fetch_waiter *waiters;
};

struct content *content_new(const void *data, size_t len, uint64_t mzxid)
{
    struct content *content = malloc(sizeof *content + len);
    if (content == NULL) {
        return NULL;
    }
    *content = (struct content){.refs = 1, .mzxid = mzxid, .len = len};
    if (data != NULL && len > 0) {
        memcpy(content->data, data, len);
    }
    return content;
}

struct content *content_ref(struct content *content)
{
    CHECK(content->refs > 0);
    content->refs++;
    return content;
}

void content_unref(struct content *content)
{
    if (content != NULL) {
        CHECK(content->refs > 0);
        if (--content->refs == 0) {
            free(content);
        }
    }
}

uint64_t content_hash(struct content *content, size_t len)
{
    if (len < content->len) {
        return XXH3_64bits(content->data, len) | 1u;
    }
    if (content->hash == 0) {
        content->hash = XXH3_64bits(content->data, len) | 1u;
    }
    return content->hash;
}

/* Returns `old` with the event's data appended, or NULL if memory runs out. Takes over the reference to `old`. */
static struct content *content_append(struct content *old, const Wire__Event *event)
{
    size_t old_len = old->len;
    size_t len = old_len + event->data.len;
    /* A content that others reference must not change. */
    bool is_shared = old->refs > 1;
    struct content *content =
        is_shared ? content_new(NULL, len, 0) : realloc(old, sizeof *old + len);
    if (content != NULL && is_shared) {
        memcpy(content->data, old->data, old_len);
    }
    if (content == NULL || is_shared) {
        content_unref(old);
    }
    if (content != NULL) {
        *content = (struct content){.refs = 1, .mzxid = event->attr->mzxid, .len = len};
        memcpy(content->data + old_len, event->data.data, event->data.len);
    }
    return content;
}

struct content *content_after_event(struct content *old, const Wire__Event *event)
{
    const Wire__Attr *attr = event->attr;
    bool is_whole = event->appended_to == 0 && event->data.len == attr->data_bytes;
    if (old != NULL && !is_whole && old->mzxid == attr->mzxid && old->len == attr->data_bytes) {
        return old;
    }
    if (old != NULL && event->appended_to != 0 && old->mzxid == event->appended_to &&
        event->data.len > 0 && old->len + event->data.len == attr->data_bytes) {
        return content_append(old, event);
    }
    content_unref(old);
    return is_whole ? content_new(event->data.data, event->data.len, attr->mzxid) : NULL;
}

void content_drop(struct mount *mount, struct inode *inode)
{
    if (inode->content == NULL) {
        return;
    }
    CHECK_OP(mount->cached_bytes, >=, inode->content->len);
    mount->cached_bytes -= inode->content->len;
    DL_DELETE2(mount->cached, inode, content_previous, content_next);
    content_unref(inode->content);
    inode->content = NULL;
    inode->content_number++;
}

/* Evicts cached contents until the cache is within its limit. Inodes in use are skipped, so that waiters find the
 * content they waited for. Removed files are skipped too, because their content cannot be fetched again. */
static void drop_oldest(struct mount *mount)
{
    struct inode *inode = NULL;
    struct inode *next = NULL;
    DL_FOREACH_SAFE2(mount->cached, inode, next, content_next)
    {
        if (mount->cached_bytes <= mount->options->cache_bytes) {
            return;
        }
        if (inode->refs == inode->refills && !inode->gone) {
            content_drop(mount, inode);
        }
    }
}

void content_set(struct mount *mount, struct inode *inode, struct content *content)
{
    content_drop(mount, inode);
    inode->content_number++;
    inode->content = content;
    mount->cached_bytes += content->len;
    DL_APPEND2(mount->cached, inode, content_previous, content_next);
    drop_oldest(mount);
}

struct content *content_current(struct inode *inode)
{
    struct content *content = inode->content;
    if (content == NULL || (!inode->promised && !inode->gone)) {
        return NULL;
    }
    return content->mzxid == inode->attr.mzxid || inode->gone ? content : NULL;
}

void content_take_small(struct mount *mount, struct inode *inode, const Wire__Answer *answer)
{
    const Wire__Attr *attr = answer->attr;
    if (answer->data.len == 0 || answer->data.len != attr->data_bytes || !inode->promised ||
        attr->mzxid != inode->attr.mzxid || content_current(inode) != NULL) {
        return;
    }
    struct content *content = content_new(answer->data.data, answer->data.len, attr->mzxid);
    if (content != NULL) {
        content_set(mount, inode, content);
    }
}

/* ---- fetch ---- */

static void fetch_end(struct fetch *fetch, enum err err)
{
    struct mount *mount = fetch->mount;
    struct inode *inode = fetch->inode;
    /* Detach the fetch first, because a `done` callback may cancel another waiter or begin a new fetch of the same
     * inode. */
    inode->fetch = NULL;
    while (fetch->waiters != NULL) {
        struct fetch_waiter *waiter = fetch->waiters;
        LL_DELETE(fetch->waiters, waiter);
        waiter->fetch = NULL;
        waiter->done(waiter, err);
    }
    content_unref(fetch->content);
    caller_unref(fetch->caller);
    free(fetch);
    inode_unref(mount, inode);
    drop_oldest(mount); /* The new content could not be evicted while it had waiters. */
}

/* Checks that the answer matches the request, and appends its data. Restarts the fetch if the version has changed since
 * the first part. */
static enum err fetch_append(struct fetch *fetch, const Wire__Answer *answer)
{
    if (answer == NULL || answer->attr == NULL || answer->attr->ino != fetch->inode->ino) {
        return ERR_MALFORMED;
    }
    const Wire__Attr *attr = answer->attr;
    if (fetch->content != NULL && fetch->content->mzxid != attr->mzxid) {
        content_unref(fetch->content);
        fetch->content = NULL;
        fetch->bytes = 0;
        /* The part just received is discarded too. */
        return ++fetch->restarts < RESTARTS_MAX ? ERR_OK : ERR_BUSY;
    }
    uint64_t rest = attr->data_bytes - fetch->bytes;
    if (attr->data_bytes > FILE_BYTES_LIMIT ||
        (fetch->content != NULL && fetch->content->len != attr->data_bytes) ||
        answer->data.len > rest || (answer->data.len == 0 && rest > 0)) {
        return ERR_MALFORMED;
    }
    if (fetch->content == NULL) {
        fetch->content = content_new(NULL, (size_t)attr->data_bytes, attr->mzxid);
        if (fetch->content == NULL) {
            return ERR_MEMORY;
        }
    }
    if (answer->data.len > 0) {
        memcpy(fetch->content->data + fetch->bytes, answer->data.data, answer->data.len);
        fetch->bytes += answer->data.len;
    }
    return ERR_OK;
}

static enum err fetch_request_part(struct fetch *fetch);

/* Handles a fetch that was denied access. Fails all waiters that have the denied identity, and retries with the
 * identity of the next waiter. Returns ERR_OK if the fetch continues. */
static enum err fetch_as_next_waiter(struct fetch *fetch)
{
    struct caller *refused = fetch->caller;
    struct fetch_waiter *waiter = fetch->waiters;
    while (waiter != NULL) {
        if (waiter->caller != refused) {
            waiter = waiter->next;
            continue;
        }
        content_fetch_cancel(waiter);
        waiter->done(waiter, ERR_ACCESS);
        /* Restart from the head, because `done` may cancel other waiters. */
        waiter = fetch->waiters;
    }
    if (fetch->waiters == NULL) {
        return ERR_ACCESS;
    }
    fetch->caller = caller_ref(fetch->waiters->caller);
    caller_unref(refused);
    return fetch_request_part(fetch);
}

static void fetch_done(void *arg, enum err err, const Wire__Answer *answer)
{
    struct fetch *fetch = arg;
    mount_note_outage(fetch->mount, err);
    if (err == ERR_OK) {
        err = fetch_append(fetch, answer);
        if (err != ERR_OK) {
            log_warn("content", "bad_answer", "ino=%llu error=%s",
                     (unsigned long long)fetch->inode->ino, err_name(err));
        }
    }
    bool is_complete =
        err == ERR_OK && fetch->content != NULL && fetch->bytes >= fetch->content->len;
    if (is_complete) {
        (void)inode_take(fetch->mount, answer->attr, answer->grant, false /* make */);
        content_set(fetch->mount, fetch->inode, fetch->content);
        fetch->content = NULL;
    }
    bool removed = answer != NULL && answer->removed_ino != 0;
    if (removed || err == ERR_STALE || err == ERR_NO_NODE) {
        removed_note(fetch->mount, fetch->inode);
        err = removed ? err : ERR_STALE;
    }
    if (err == ERR_ACCESS) {
        err = fetch_as_next_waiter(fetch);
    } else if (err == ERR_OK && !is_complete) {
        err = fetch_request_part(fetch);
    }
    if (err != ERR_OK || is_complete) {
        fetch_end(fetch, err);
    }
}

/* Requests the remaining data; the replica sends as much as fits in one answer. */
static enum err fetch_request_part(struct fetch *fetch)
{
    Wire__Request *request = REQUEST_DATA(AT_INO(fetch->inode->ino), .offset = fetch->bytes,
                                          .bytes_max = FILE_BYTES_MAX);
    request->identity = CALLER_IDENTITY(fetch->mount, fetch->caller, &fetch->inode->attr);
    struct call_options options = {
        .timeout_ms = mount_call_timeout_ms(fetch->mount), .done = fetch_done, .arg = fetch};
    enum err err = ERR_OK;
    (void)client_call(fetch->mount->client, request, &options, &err);
    return err;
}

enum err content_fetch(struct mount *mount, struct inode *inode, struct fetch_waiter *waiter)
{
    struct fetch *fetch = inode->fetch;
    if (fetch == NULL) {
        fetch = malloc(sizeof *fetch);
        if (fetch == NULL) {
            return ERR_MEMORY;
        }
        *fetch =
            (struct fetch){.mount = mount, .inode = inode, .caller = caller_ref(waiter->caller)};
        enum err err = fetch_request_part(fetch);
        if (err != ERR_OK) {
            caller_unref(fetch->caller);
            free(fetch);
            return err;
        }
        inode->fetch = fetch;
        inode_ref(inode);
    }
    waiter->fetch = fetch;
    LL_APPEND(fetch->waiters, waiter);
    return ERR_OK;
}

void content_fetch_cancel(struct fetch_waiter *waiter)
{
    if (waiter->fetch != NULL) {
        LL_DELETE(waiter->fetch->waiters, waiter);
        waiter->fetch = NULL;
    }
}
