/* SPDX-License-Identifier: Apache-2.0
 *
 * Requests the missing chunks of a file, several at a time.
 *
 * Invariant 1: an answer fills only a content that has the answer's mzxid. Events arrive in order with the answers, so a
 * content follows the changes in place while it is fetched.
 * Invariant 2: a fetch exists exactly while it has a request in flight.
 * Invariant 3: kinode->late_opens counts the waiters that open the kinode and have a replaced version.
 */
#include "fs/mount/nodes/fetch.h"

#include <stdlib.h>
#include <sys/param.h>

#include <utlist.h>

#include "common/base/logging.h"
#include "common/wire/chunks.h"
#include "fs/mount/nodes/removed.h"

/* The number of requests in flight starts at one, and grows with each answer that takes less than this time. On a slow
 * link, more requests would time out, and would hold up all other answers. */
#define PROMPT_MS 500u

/* A waiter gives up if the file changes this often. Otherwise constant changes could keep it waiting forever. */
#define CHANGES_MAX 200u

/* In a request, this mzxid stands for the newest content. */
#define NEWEST 0u

struct request {
    struct fetch *fetch; /* NULL if the request is not in flight */
    uint64_t mzxid;      /* of a replaced version, or NEWEST */
    uint64_t offset;
    uint64_t sent_ms;
    struct caller *caller; /* one reference, or NULL */
};

struct fetch {
    struct mount *mount;
    struct inode *inode; /* one reference */
    struct fetch_waiter *waiters;
    struct request requests[FETCH_REQUESTS_MAX];
    unsigned in_flight;
    unsigned window;     /* limit on in_flight */
    unsigned last_chunk; /* of the last request */
    uint64_t mzxid;      /* of the last answer with the newest content */
    bool is_kept;        /* Answer.keeps_data of that answer */
};

/* ---- waiters ---- */

/* Returns the content that the waiter waits for, or NULL if its first chunk has not arrived. */
static struct content *content_for(const struct fetch_waiter *waiter)
{
    return waiter->replaced.content != NULL ? waiter->replaced.content
                                            : waiter->fetch->inode->content;
}

/* Returns the chunks of `content` that the waiter still needs. */
static uint64_t needed_chunks(const struct fetch_waiter *waiter, const struct content *content)
{
    uint64_t wanted = waiter->goal.chunks != 0 ? waiter->goal.chunks : UINT64_MAX;
    return content->missing & wanted & ~waiter->arrived;
}

/* Call when the waiter no longer waits for its replaced version. Returns the reference to that content, or NULL. */
static struct content *leave_replaced(const struct fetch_waiter *waiter)
{
    if (waiter->replaced.content != NULL && waiter->goal.opens != NULL) {
        waiter->goal.opens->late_opens--;
    }
    return waiter->replaced.content;
}

static void forget_replaced(struct fetch_waiter *waiter)
{
    content_unref(leave_replaced(waiter));
    waiter->replaced.content = NULL;
}

static void end_wait(struct fetch_waiter *waiter, enum err err)
{
    struct content *replaced = leave_replaced(waiter);
    LL_DELETE(waiter->fetch->waiters, waiter);
    waiter->fetch = NULL;
    waiter->done(waiter, err); /* This may free the waiter. */
    content_unref(replaced);
}

/* ---- requests ---- */

static void on_answer(void *arg, enum err err, const Wire__Answer *answer);

static enum err send_request(struct fetch *fetch, uint64_t mzxid, uint64_t offset)
{
    struct mount *mount = fetch->mount;
    struct request *request = fetch->requests;
    while (request->fetch != NULL) {
        request++;
    }
    struct caller *caller = fetch->waiters != NULL ? fetch->waiters->caller : NULL;
    Wire__Request *read = REQUEST_DATA(AT_INO(fetch->inode->ino), .offset = offset, .mzxid = mzxid,
                                       .bytes_max = DATA_CHUNK_BYTES - offset % DATA_CHUNK_BYTES);
    read->identity = CALLER_IDENTITY(mount, caller, &fetch->inode->attr);
    const struct call_options options = {
        .timeout_ms = mount_call_timeout_ms(mount), .done = on_answer, .arg = request};
    enum err err = ERR_OK;
    if (client_call(mount->client, read, &options, &err) == NULL) {
        return err;
    }
    *request = (struct request){.fetch = fetch,
                                .mzxid = mzxid,
                                .offset = offset,
                                .sent_ms = uv_now(mount->loop),
                                .caller = caller_ref(caller)};
    fetch->in_flight++;
    return ERR_OK;
}

static uint64_t requested_chunks(const struct fetch *fetch, uint64_t mzxid)
{
    uint64_t chunks = 0;
    for (size_t i = 0; i < FETCH_REQUESTS_MAX; i++) {
        const struct request *request = &fetch->requests[i];
        if (request->fetch != NULL && request->mzxid == mzxid) {
            chunks |= chunks_of(request->offset, request->offset + 1);
        }
    }
    return chunks;
}

/* Requests as many chunks for the waiter as the window allows. The chunks take turns, so that one which changes all the
 * time does not hold up the others. */
static enum err request_for(struct fetch *fetch, const struct fetch_waiter *waiter)
{
    const struct content *content = content_for(waiter);
    uint64_t mzxid = waiter->replaced.content != NULL ? content->mzxid : NEWEST;
    uint64_t requested = requested_chunks(fetch, mzxid);
    uint64_t chunks = content != NULL ? needed_chunks(waiter, content) : 0;
    if (chunks == 0) { /* The answer for the first chunk tells the version. */
        bool may_ask = fetch->in_flight < fetch->window && requested == 0;
        return may_ask ? send_request(fetch, mzxid, 0) : ERR_OK;
    }
    enum err err = ERR_OK;
    chunks &= ~requested;
    while (chunks != 0 && fetch->in_flight < fetch->window && err == ERR_OK) {
        uint64_t later = chunks & (UINT64_MAX << fetch->last_chunk << 1);
        fetch->last_chunk = (unsigned)__builtin_ctzll(later != 0 ? later : chunks);
        chunks &= ~(UINT64_C(1) << fetch->last_chunk);
        err = send_request(fetch, mzxid, content_gap(content, fetch->last_chunk));
    }
    return err;
}

static enum err request_more(struct fetch *fetch)
{
    enum err err = ERR_OK;
    for (const struct fetch_waiter *waiter = fetch->waiters; waiter != NULL && err == ERR_OK;
         waiter = waiter->next) {
        err = request_for(fetch, waiter);
    }
    return err;
}

/* ---- answers ---- */

/* True if the answer has all bytes that the request has asked for. */
static bool fits(const struct request *request, const Wire__Answer *answer)
{
    const Wire__Attr *attr = answer != NULL ? answer->attr : NULL;
    if (attr == NULL || attr->ino != request->fetch->inode->ino ||
        attr->data_bytes > FILE_BYTES_LIMIT ||
        (request->mzxid != NEWEST && attr->mzxid != request->mzxid)) {
        return false;
    }
    uint64_t end = MIN(attr->data_bytes, roundup(request->offset + 1, DATA_CHUNK_BYTES));
    return answer->data.len == end - MIN(end, request->offset);
}

static bool is_of(const struct content *content, const Wire__Attr *attr)
{
    return content != NULL && content->mzxid == attr->mzxid && content->len == attr->data_bytes;
}

/* Takes an answer about the newest content. Begins a new content if the answer is about another version. */
static enum err take_newest(struct fetch *fetch, const Wire__Answer *answer)
{
    struct inode *inode = fetch->inode;
    const Wire__Attr *attr = answer->attr;
    (void)inode_take(fetch->mount, attr, answer->grant, false /* make */);
    if (!is_of(inode->content, attr) && content_current(inode) == NULL) {
        content_drop(fetch->mount, inode);
    }
    for (struct fetch_waiter *waiter = fetch->waiters; waiter != NULL; waiter = waiter->next) {
        waiter->changes += attr->mzxid != fetch->mzxid ? 1 : 0;
        waiter->arrived = inode->content != NULL ? waiter->arrived : 0;
    }
    fetch->mzxid = attr->mzxid;
    fetch->is_kept = answer->keeps_data;
    bool is_wanted = fetch->waiters != NULL || answer->data.len == attr->data_bytes;
    if (inode->content == NULL && is_wanted) {
        struct content *content = content_new_missing(attr);
        if (content == NULL) {
            return ERR_MEMORY;
        }
        content_set(fetch->mount, inode, content);
    }
    return ERR_OK;
}

static enum err take_answer(const struct request *request, const Wire__Answer *answer)
{
    struct inode *inode = request->fetch->inode;
    enum err err = fits(request, answer) ? ERR_OK : ERR_MALFORMED;
    if (err == ERR_OK && request->mzxid == NEWEST) {
        err = take_newest(request->fetch, answer);
    }
    if (err != ERR_OK) {
        log_warn("content", "bad_answer", "ino=%llu error=%s", (unsigned long long)inode->ino,
                 err_name(err));
        return err;
    }
    if (is_of(inode->content, answer->attr)) {
        content_fill(inode->content, request->offset, answer->data);
    }
    for (struct fetch_waiter *waiter = request->fetch->waiters; waiter != NULL;
         waiter = waiter->next) {
        if (is_of(waiter->replaced.content, answer->attr)) {
            content_fill(waiter->replaced.content, request->offset, answer->data);
        } else if (waiter->goal.opens != NULL && is_of(content_for(waiter), answer->attr)) {
            waiter->arrived |= ~inode->content->missing & chunks_of(0, inode->content->len);
        }
    }
    return ERR_OK;
}

/* Returns the result of a wait after `request` has ended with `err`. Returns ERR_NOT_READY if the wait goes on. */
static enum err outcome_for(struct fetch_waiter *waiter, const struct request *request,
                            enum err err)
{
    const struct content *replaced = waiter->replaced.content;
    if (request->mzxid != NEWEST && err == ERR_STALE) {
        if (replaced == NULL || replaced->mzxid != request->mzxid) {
            return ERR_NOT_READY;
        }
        forget_replaced(waiter); /* The replica has dropped it. An open waits for the newest. */
        return waiter->goal.version != NULL ? ERR_STALE : ERR_NOT_READY;
    }
    if (err != ERR_OK) {
        return err == ERR_ACCESS && waiter->caller != request->caller ? ERR_NOT_READY : err;
    }
    /* The content need not be current: an answer is good for those who waited for it, even without a promise. */
    const struct content *content = content_for(waiter);
    if (content != NULL && needed_chunks(waiter, content) == 0 &&
        (replaced != NULL || request->mzxid == NEWEST)) {
        return ERR_OK;
    }
    return replaced != NULL || waiter->changes < CHANGES_MAX ? ERR_NOT_READY : ERR_BUSY;
}

static void end_waits(struct fetch *fetch, const struct request *request, enum err err)
{
    /* A `done` callback may add a waiter. That one must not get the result of this request. */
    for (struct fetch_waiter *waiter = fetch->waiters; waiter != NULL; waiter = waiter->next) {
        waiter->is_new = false;
    }
    struct fetch_waiter *waiter = fetch->waiters;
    while (waiter != NULL) {
        enum err outcome = waiter->is_new ? ERR_NOT_READY : outcome_for(waiter, request, err);
        if (outcome == ERR_NOT_READY) {
            waiter = waiter->next;
            continue;
        }
        end_wait(waiter, outcome);
        waiter = fetch->waiters; /* `done` may cancel other waiters. */
    }
}

static void fetch_end(struct fetch *fetch, enum err err)
{
    struct mount *mount = fetch->mount;
    struct inode *inode = fetch->inode;
    /* Detach the fetch first, because a `done` callback may begin a new fetch of the same inode. */
    inode->fetch = NULL;
    while (fetch->waiters != NULL) {
        end_wait(fetch->waiters, err);
    }
    free(fetch);
    inode_unref(mount, inode);
}

static void on_answer(void *arg, enum err err, const Wire__Answer *answer)
{
    struct request *slot = arg;
    const struct request request = *slot;
    struct fetch *fetch = request.fetch;
    struct mount *mount = fetch->mount;
    slot->fetch = NULL;
    fetch->in_flight--;
    mount_note_outage(mount, err);
    bool is_prompt = err == ERR_OK && uv_now(mount->loop) - request.sent_ms < PROMPT_MS;
    fetch->window =
        is_prompt ? MIN(fetch->window + 1, FETCH_REQUESTS_MAX) : MAX(fetch->window / 2, 1);
    err = err == ERR_NO_NODE ? ERR_STALE : err;
    if (err == ERR_OK) {
        err = take_answer(&request, answer);
    }
    if (request.mzxid == NEWEST &&
        (err == ERR_STALE || (answer != NULL && answer->removed_ino != 0))) {
        removed_note(mount, fetch->inode);
    }
    end_waits(fetch, &request, err);
    caller_unref(request.caller);
    err = request_more(fetch);
    if (fetch->in_flight == 0) {
        fetch_end(fetch, err != ERR_OK ? err : ERR_IO);
    }
}

/* ---- public ---- */

enum err content_fetch(struct mount *mount, struct inode *inode, struct fetch_waiter *waiter)
{
    bool is_first = inode->fetch == NULL;
    struct fetch *fetch = is_first ? xmalloc(sizeof *fetch) : inode->fetch;
    if (is_first) {
        *fetch = (struct fetch){.mount = mount, .inode = inode, .window = 1};
    }
    *waiter = (struct fetch_waiter){.done = waiter->done,
                                    .caller = waiter->caller,
                                    .goal = waiter->goal,
                                    .fetch = fetch,
                                    .is_new = true};
    if (waiter->goal.version != NULL) {
        waiter->replaced.content = content_ref(waiter->goal.version);
    }
    LL_APPEND(fetch->waiters, waiter);
    enum err err = request_more(fetch);
    if (is_first && err != ERR_OK) {
        content_fetch_cancel(waiter);
        free(fetch);
        return err;
    }
    if (is_first) {
        inode->fetch = fetch;
        inode_ref(inode);
    }
    return ERR_OK;
}

void content_fetch_cancel(struct fetch_waiter *waiter)
{
    if (waiter->fetch != NULL) {
        forget_replaced(waiter);
        LL_DELETE(waiter->fetch->waiters, waiter);
        waiter->fetch = NULL;
    }
}

void fetch_note_replaced(struct inode *inode)
{
    const struct fetch *fetch = inode->fetch;
    if (fetch == NULL || !fetch->is_kept || !is_of(inode->content, &inode->attr)) {
        return;
    }
    for (struct fetch_waiter *waiter = fetch->waiters; waiter != NULL; waiter = waiter->next) {
        struct kinode *kinode = waiter->goal.opens;
        if (kinode != NULL && kinode->opens == 0 && waiter->replaced.content == NULL) {
            waiter->replaced = (struct version){.content = content_ref(inode->content),
                                                .mtime_ns = inode->attr.mtime_ns,
                                                .ctime_ns = inode->attr.ctime_ns};
            waiter->arrived = 0;
            kinode->late_opens++;
        }
    }
}
