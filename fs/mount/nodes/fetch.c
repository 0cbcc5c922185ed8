/* SPDX-License-Identifier: Apache-2.0
 *
 * Requests the missing chunks of a file, several at a time.
 *
 * A reader keeps its version when the file is replaced. It may therefore read before all chunks are here only if the
 * replica keeps replaced data for a while (Answer.keeps_data), and if the fetch then goes on until the content is
 * complete or the reader has closed the file.
 *
 * Invariant 1: an answer fills only a content that has the answer's mzxid. Events arrive in order with the answers, so a
 * content follows the changes in place while it is fetched.
 * Invariant 2: a fetch exists exactly while it has a request in flight.
 */
#include "fs/mount/nodes/fetch.h"

#include <stdlib.h>
#include <sys/param.h>

#include <utlist.h>

#include "common/chunks.h"
#include "common/logging.h"
#include "fs/mount/nodes/removed.h"

/* The number of requests in flight starts at one, and grows with each answer that takes less than this time. On a slow
 * link, more requests would time out, and would hold up all other answers. */
#define PROMPT_MS 500u

/* A fetch gives up if the file changes this often. Otherwise constant changes could keep it running forever. */
#define CHANGES_MAX 200u

/* In a request, this mzxid stands for the newest content. */
#define NEWEST 0u

struct request {
    struct fetch *fetch; /* NULL if the request is not in flight */
    uint64_t mzxid;      /* of an old version, or NEWEST */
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
    unsigned read_chunk; /* the last chunk that a reader has waited for */
    uint64_t mzxid;      /* of the last answer with the newest content */
    unsigned changes;    /* how often that mzxid has changed */
    bool has_failed;     /* only waiters cause further requests */
};

/* ---- what readers need ---- */

/* Returns the old version that this kernel inode shows, or NULL if it shows the newest content. */
static struct content *version_of(struct inode *inode, uint64_t nodeid)
{
    const struct kinode *kinode = kinode_find(inode, nodeid);
    return kinode != NULL ? kinode->version.content : NULL;
}

static struct content *version_of_waiter(const struct fetch_waiter *waiter)
{
    return waiter->has_range ? version_of(waiter->fetch->inode, waiter->range.nodeid) : NULL;
}

bool fetch_can_complete(const struct inode *inode)
{
    const struct content *content = inode->content;
    return content != NULL && content->missing != 0 && content->len > DATA_CHUNK_BYTES &&
           inode->is_data_kept;
}

bool fetch_is_streaming(const struct inode *inode)
{
    return fetch_can_complete(inode) && content_begun(inode) != NULL && inode->fetch != NULL &&
           !inode->fetch->has_failed;
}

bool fetch_may_read(struct inode *inode, struct fetch_range range)
{
    const struct content *content = version_of(inode, range.nodeid);
    if (content == NULL) {
        content = fetch_is_streaming(inode) ? inode->content : content_current(inode);
    }
    return content != NULL && content_missing(content, range.offset, range.size) == 0;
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

/* Requests as many of these missing chunks as the window allows, onward from where the readers are. */
static enum err request_chunks(struct fetch *fetch, const struct content *content, uint64_t mzxid,
                               uint64_t chunks)
{
    enum err err = ERR_OK;
    chunks &= ~requested_chunks(fetch, mzxid);
    while (chunks != 0 && fetch->in_flight < fetch->window && err == ERR_OK) {
        uint64_t ahead = chunks & (UINT64_MAX << fetch->read_chunk);
        unsigned chunk = (unsigned)__builtin_ctzll(ahead != 0 ? ahead : chunks);
        chunks &= ~(UINT64_C(1) << chunk);
        err = send_request(fetch, mzxid, content_gap(content, chunk));
    }
    return err;
}

/* Requests the chunks of the newest content that lie in this range. If none is known to be missing, and `must_ask` is
 * set, requests the first chunk, whose answer tells the version. */
static enum err request_newest(struct fetch *fetch, struct fetch_range range, bool must_ask)
{
    const struct content *content = fetch->inode->content;
    if (content != NULL && content->missing != 0) {
        return request_chunks(fetch, content, NEWEST,
                              content_missing(content, range.offset, range.size));
    }
    bool may_ask = fetch->in_flight < fetch->window && requested_chunks(fetch, NEWEST) == 0;
    return must_ask && may_ask ? send_request(fetch, NEWEST, 0) : ERR_OK;
}

static enum err request_version(struct fetch *fetch, const struct content *version,
                                struct fetch_range range)
{
    return version->mzxid == 0 ? ERR_OK
                               : request_chunks(fetch, version, version->mzxid,
                                                content_missing(version, range.offset, range.size));
}

/* Fills the window: first with the chunks that readers wait for, then with those of old versions, which the replica
 * keeps only for a while, and then with the rest. */
static enum err request_more(struct fetch *fetch)
{
    static const struct fetch_range all = {.size = FILE_BYTES_LIMIT};
    struct inode *inode = fetch->inode;
    bool is_awaited = false; /* a waiter needs the newest content */
    enum err err = ERR_OK;
    for (struct fetch_waiter *waiter = fetch->waiters; waiter != NULL && err == ERR_OK;
         waiter = waiter->next) {
        const struct content *version = version_of_waiter(waiter);
        is_awaited = is_awaited || version == NULL;
        if (version != NULL) {
            err = request_version(fetch, version, waiter->range);
        } else if (waiter->has_range) {
            err = request_newest(fetch, waiter->range, true /* must_ask */);
        }
    }
    const struct kinode *kinode = &inode->kinode;
    do {
        if (err == ERR_OK && kinode->version.content != NULL && !fetch->has_failed) {
            err = request_version(fetch, kinode->version.content, all);
        }
    } while ((kinode = kinode->next) != NULL);
    if (err == ERR_OK && (is_awaited || (kinodes_have_readers(inode) && !fetch->has_failed))) {
        err = request_newest(fetch, all, is_awaited);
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
    inode->is_data_kept = answer->keeps_data;
    fetch->changes += attr->mzxid != fetch->mzxid ? 1 : 0;
    fetch->mzxid = attr->mzxid;
    if (!is_of(inode->content, attr) && content_current(inode) == NULL) {
        content_drop(fetch->mount, inode);
    }
    bool is_wanted = fetch->waiters != NULL || answer->data.len == attr->data_bytes;
    if (inode->content == NULL && is_wanted) {
        struct content *content = content_new(NULL, (size_t)attr->data_bytes, attr->mzxid);
        if (content == NULL) {
            return ERR_MEMORY;
        }
        content_lack(content, UINT64_MAX, 0);
        content_set(fetch->mount, inode, content);
    }
    return fetch->changes < CHANGES_MAX ? ERR_OK : ERR_BUSY;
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
    for (const struct kinode *kinode = &inode->kinode; kinode != NULL; kinode = kinode->next) {
        if (is_of(kinode->version.content, answer->attr)) {
            content_fill(kinode->version.content, request->offset, answer->data);
        }
    }
    return ERR_OK;
}

/* Records that the missing chunks of an old version cannot be had. */
static void lose_version(struct inode *inode, uint64_t mzxid)
{
    for (const struct kinode *kinode = &inode->kinode; kinode != NULL; kinode = kinode->next) {
        struct content *version = kinode->version.content;
        if (version != NULL && version->mzxid == mzxid && version->missing != 0) {
            version->mzxid = 0;
            log_warn("content", "version_lost", "ino=%llu action=\"open the file again\"",
                     (unsigned long long)inode->ino);
        }
    }
}

/* Returns the result of a wait after `request` has ended with `err`. Returns ERR_NOT_READY if the wait goes on. */
static enum err outcome_for(const struct fetch_waiter *waiter, const struct request *request,
                            enum err err)
{
    struct inode *inode = waiter->fetch->inode;
    const struct content *version = version_of_waiter(waiter);
    if (waiter->has_range && fetch_may_read(inode, waiter->range)) {
        return ERR_OK;
    }
    if (version != NULL && version->mzxid == 0) {
        return ERR_IO;
    }
    if (err != ERR_OK) {
        bool is_for_others = (err == ERR_ACCESS && waiter->caller != request->caller) ||
                             (err == ERR_STALE && (version != NULL || request->mzxid != NEWEST));
        return is_for_others ? ERR_NOT_READY : err;
    }
    /* The content need not be current: an answer is good for those who waited for it, even without a promise. */
    bool is_complete = version == NULL && request->mzxid == NEWEST && inode->content != NULL &&
                       inode->content->missing == 0;
    return is_complete ? ERR_OK : ERR_NOT_READY;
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
        content_fetch_cancel(waiter);
        waiter->done(waiter, outcome);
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
        struct fetch_waiter *waiter = fetch->waiters;
        content_fetch_cancel(waiter);
        waiter->done(waiter, err);
    }
    free(fetch);
    inode_unref(mount, inode);
    content_evict(mount);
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
    if (request.mzxid != NEWEST && err == ERR_STALE) {
        lose_version(fetch->inode, request.mzxid);
    } else if (err != ERR_OK && err != ERR_TIMEOUT) {
        fetch->has_failed = true;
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

/* ---- beginning a fetch ---- */

/* Joins the inode's fetch, or begins one. `waiter` may be NULL. */
static enum err join(struct mount *mount, struct inode *inode, struct fetch_waiter *waiter)
{
    bool is_first = inode->fetch == NULL;
    struct fetch *fetch = is_first ? malloc(sizeof *fetch) : inode->fetch;
    if (fetch == NULL) {
        return ERR_MEMORY;
    }
    if (is_first) {
        *fetch = (struct fetch){.mount = mount, .inode = inode, .window = 1};
    }
    if (fetch->waiters == NULL) {
        /* Changes and errors that only the background has met do not count against a new reader. */
        fetch->changes = 0;
        fetch->has_failed = false;
    }
    if (waiter != NULL) {
        waiter->fetch = fetch;
        waiter->is_new = true;
        LL_APPEND(fetch->waiters, waiter);
    }
    if (waiter != NULL && waiter->has_range) {
        fetch->read_chunk =
            (unsigned)(MIN(waiter->range.offset, FILE_BYTES_LIMIT - 1) / DATA_CHUNK_BYTES);
    }
    enum err err = request_more(fetch);
    if (is_first && fetch->in_flight == 0) {
        if (waiter != NULL) {
            waiter->fetch = NULL;
        }
        free(fetch);
        return err != ERR_OK ? err : ERR_IO; /* The waiter's version is lost. */
    }
    if (is_first) {
        inode->fetch = fetch;
        inode_ref(inode);
    }
    return ERR_OK;
}

enum err content_fetch(struct mount *mount, struct inode *inode, struct fetch_waiter *waiter)
{
    return join(mount, inode, waiter);
}

void fetch_versions(struct mount *mount, struct inode *inode)
{
    (void)join(mount, inode, NULL);
}

void content_fetch_cancel(struct fetch_waiter *waiter)
{
    if (waiter->fetch != NULL) {
        LL_DELETE(waiter->fetch->waiters, waiter);
        waiter->fetch = NULL;
    }
}
