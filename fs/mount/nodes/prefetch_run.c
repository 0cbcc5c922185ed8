/* SPDX-License-Identifier: Apache-2.0
 *
 * Sends the requests for reading ahead, and keeps their results in the cache until programs use them.
 *
 * Asking for everything at once would slow down the program that it is meant to help, because that program's next
 * request waits behind all answers in flight. So only a window of bytes is in flight, and unread data may take only a
 * part of the cache. The kernel does not reference a node that was fetched ahead, so its inode would be freed at once.
 * Each prefetch therefore holds the children of its directory, until KEEP_MS after its last use.
 *
 * Invariant 1: only the two timers and prefetches_drop free a prefetch.
 * Invariant 2: inode->ahead.unread_bytes is 0 unless a prefetch holds the inode.
 */
#include "fs/mount/nodes/prefetch_internal.h"

#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include <utlist.h>

#include "common/base/array.h"
#include "common/wire/digest.h"
#include "fs/mount/base/timer.h"
#include "fs/mount/nodes/fetch.h"
#include "fs/mount/nodes/listing.h"
#include "fs/mount/nodes/names.h"
#include "fs/mount/nodes/xattr_cache.h"

#define KEEP_MS 10000u
#define TICK_MS 1000u

/* Limit on the nodes of all prefetches, including walked directories. With more, the name cache would evict their
 * names. */
#define HELD_MAX (NAMES_KNOWN_MAX / 4u * 3u)
/* One directory leaves room for others, which would otherwise push it out at once. */
#define CHILDREN_MAX (HELD_MAX - PREFETCH_NODES_MAX)

/* Unread data may take this part of the option cache=, because it evicts data that programs have read. */
#define CACHE_SHARE 8u

/* The next request of a program waits behind the answers in flight. So their size is limited by a window, which grows
 * with each answer that arrives within PROMPT_MS, and shrinks with each later one. */
#define WINDOW_BYTES_MIN (256u * KIB)
#define WINDOW_BYTES_MAX (4u * MIB)
#define PROMPT_MS        250u
#define NODE_BYTES       160u /* approximate size of a node's attributes in an answer */
#define XATTRS_BYTES     320u /* the same, with a usual ACL */

/* A call in flight. It can outlive its prefetch. */
struct request {
    struct fetch_waiter waiter; /* for data */
    struct prefetch *prefetch;  /* for a page; NULL if the page is no longer wanted */
    uint64_t from;              /* the page begins after this cookie */
    struct mount *mount;
    uint64_t bytes;
    uint64_t sent_ms;
};

/* ---- the queue ---- */

static void on_run_timer(struct mount *mount);

static void run_soon(struct mount *mount)
{
    if (mount->prefetches->queued != NULL) {
        timer_start(mount, &mount->prefetches->run_timer, 0, on_run_timer);
    }
}

static void leave_queue(struct prefetch *prefetch)
{
    if (prefetch->queued_prev != NULL) {
        DL_DELETE2(prefetch->mount->prefetches->queued, prefetch, queued_prev, queued_next);
        prefetch->queued_prev = NULL;
    }
}

/* A walked directory goes first, because a program is waiting there. */
static void enqueue(struct prefetch *prefetch)
{
    struct prefetches *prefetches = prefetch->mount->prefetches;
    if (prefetch->is_walked) {
        leave_queue(prefetch);
        DL_PREPEND2(prefetches->queued, prefetch, queued_prev, queued_next);
    } else if (prefetch->queued_prev == NULL) {
        DL_APPEND2(prefetches->queued, prefetch, queued_prev, queued_next);
    }
    run_soon(prefetch->mount);
}

/* ---- keeping and dropping ---- */

static void hold(struct mount *mount, struct inode *inode)
{
    inode_ref(inode);
    inode->ahead.refs++;
    mount->prefetches->held++;
}

static void release(struct mount *mount, struct inode *inode)
{
    if (inode->ahead.refs == 1 && inode->ahead.unread_bytes != 0) {
        prefetch_set_read(mount, inode);
        if (content_is_evictable(inode)) {
            content_drop(mount, inode);
        }
    }
    inode->ahead.refs--;
    mount->prefetches->held--;
    inode_unref(mount, inode);
}

static void release_children(struct mount *mount, struct prefetch_children *children)
{
    for (size_t i = 0; i < children->count; i++) {
        release(mount, children->items[i]);
    }
    ARRAY_DONE(children);
}

/* A removed file must not stay, because the cache cannot evict its content. */
static void release_removed(struct prefetch *prefetch)
{
    size_t kept = 0;
    size_t next_child = prefetch->next_child;
    for (size_t i = 0; i < prefetch->children.count; i++) {
        struct inode *child = prefetch->children.items[i];
        if (child->gone) {
            prefetch->next_child -= i < next_child ? 1 : 0;
            release(prefetch->mount, child);
        } else {
            prefetch->children.items[kept++] = child;
        }
    }
    prefetch->children.count = kept;
}

static void prefetch_free(struct prefetch *prefetch)
{
    struct mount *mount = prefetch->mount;
    leave_queue(prefetch);
    DL_DELETE(mount->prefetches->all, prefetch);
    mount->prefetches->guessed -= prefetch->guessed;
    if (prefetch->page != NULL) {
        prefetch->page->prefetch = NULL;
    }
    if (prefetch->is_listed) {
        listing_drop(mount, prefetch->dir);
    }
    release_children(mount, &prefetch->children);
    prefetch->dir->ahead.prefetch = NULL;
    release(mount, prefetch->dir);
    caller_unref(prefetch->caller);
    free(prefetch);
}

static void on_drop_timer(struct mount *mount)
{
    struct prefetches *prefetches = mount->prefetches;
    struct prefetch *prefetch = NULL;
    struct prefetch *next = NULL;
    DL_FOREACH_SAFE(prefetches->all, prefetch, next)
    {
        if (prefetch->until_ms <= uv_now(mount->loop) || prefetch->dir->gone) {
            prefetch_free(prefetch);
        } else {
            release_removed(prefetch);
        }
    }
    if (prefetches->all == NULL) {
        timer_stop(&prefetches->drop_timer);
    }
    run_soon(mount);
}

/* ---- calls in flight ---- */

/* Returns NULL if the call must wait for others. */
static struct request *request_new(struct mount *mount, uint64_t bytes)
{
    struct prefetches *prefetches = mount->prefetches;
    bool has_room = prefetches->calls < PREFETCH_CALLS_MAX &&
                    prefetches->call_bytes + bytes <= prefetches->window_bytes;
    if (!has_room) {
        return NULL;
    }
    struct request *request = xmalloc(sizeof *request);
    *request = (struct request){.mount = mount, .bytes = bytes, .sent_ms = uv_now(mount->loop)};
    prefetches->calls++;
    prefetches->call_bytes += bytes;
    return request;
}

static void request_end(struct request *request, enum err err)
{
    struct prefetches *prefetches = request->mount->prefetches;
    bool is_prompt = err == ERR_OK && uv_now(request->mount->loop) - request->sent_ms < PROMPT_MS;
    prefetches->window_bytes =
        is_prompt ? MIN(prefetches->window_bytes + request->bytes, WINDOW_BYTES_MAX)
                  : MAX(prefetches->window_bytes - request->bytes, WINDOW_BYTES_MIN);
    prefetches->calls--;
    prefetches->call_bytes -= request->bytes;
    caller_unref(request->waiter.caller);
    run_soon(request->mount);
    free(request);
}

/* ---- pages ---- */

/* Returns false if the name could not be cached. */
static bool keep_child(struct prefetch *prefetch, const Wire__Entry *entry, uint64_t grant)
{
    struct mount *mount = prefetch->mount;
    struct inode *child = inode_take(mount, entry->attr, grant, true /* make */);
    if (child == NULL) {
        return false;
    }
    hold(mount, child);
    ARRAY_APPEND(&prefetch->children, child);
    return names_learn_listed(mount, prefetch->dir, entry->name.data, entry->name.len, child->ino);
}

/* True if the pages have shown all names that the directory has now. */
static bool has_seen_all(const struct prefetch *prefetch)
{
    const struct inode *dir = prefetch->dir;
    return prefetch->is_listed && prefetch->names_number != 0 &&
           prefetch->names_number == dir->names.number && prefetch->azxid == dir->attr.azxid &&
           prefetch->children.count == dir->attr.children;
}

/* Keeps the children of a page, if the page is the next one, or begins a newer listing. Returns false otherwise. */
static bool take_page(struct prefetch *prefetch, uint64_t from, const Wire__Answer *answer)
{
    struct mount *mount = prefetch->mount;
    struct inode *dir = prefetch->dir;
    bool is_next = from == prefetch->cookie && !prefetch->is_listed;
    bool is_newer = from == 0 && dir->attr.azxid != prefetch->azxid;
    if (answer->grant == 0 || !dir->promised || (!is_next && !is_newer)) {
        return false;
    }
    /* The old children are released last, because that might cancel the promises of the new page. */
    struct prefetch_children old = {0};
    if (from == 0) {
        old = prefetch->children;
        prefetch->children = (struct prefetch_children){0};
        prefetch->next_child = 0;
        prefetch->azxid = dir->attr.azxid;
        prefetch->names_number = names_begin_listing(mount, dir);
    }
    for (size_t i = 0; i < answer->n_entries; i++) {
        if (!keep_child(prefetch, answer->entries[i], answer->grant)) {
            prefetch->names_number = 0;
        }
        prefetch->cookie = answer->entries[i]->cookie;
    }
    release_children(mount, &old);
    prefetch->is_listed = answer->end || answer->n_entries == 0;
    if (has_seen_all(prefetch)) {
        names_end_listing(dir);
    }
    prefetch_renew(prefetch);
    enqueue(prefetch);
    return true;
}

/* Releases the promises of a page that is not kept, as far as nothing else needs them. */
static void discard_page(struct mount *mount, const Wire__Answer *answer)
{
    for (size_t i = 0; i < answer->n_entries; i++) {
        struct inode *child =
            inode_take(mount, answer->entries[i]->attr, answer->grant, true /* make */);
        if (child != NULL) {
            hold(mount, child);
            release(mount, child);
        }
    }
}

static void on_page(void *arg, enum err err, const Wire__Answer *answer)
{
    struct request *request = arg;
    struct mount *mount = request->mount;
    struct prefetch *prefetch = request->prefetch;
    uint64_t from = request->from;
    request_end(request, err);
    bool is_page = err == ERR_OK && answer->attr != NULL && listing_is_well_formed(answer);
    if (prefetch != NULL) {
        prefetch->page = NULL;
        /* After a failure, programs ask for themselves. */
        prefetch->is_listed = prefetch->is_listed || !is_page || answer->grant == 0;
        enqueue(prefetch);
    }
    if (!is_page) {
        return;
    }
    (void)inode_take(mount, answer->attr, answer->grant, false /* make */);
    if (prefetch == NULL || !take_page(prefetch, from, answer)) {
        discard_page(mount, answer);
    } else if (from == 0 && prefetch->dir->listing.page == NULL) {
        (void)listing_keep(mount, prefetch->dir, from, answer);
    }
}

/* The functions that request something return false if they must be called again when there is more room. */

static bool request_page(struct prefetch *prefetch)
{
    struct mount *mount = prefetch->mount;
    const Wire__Attr *attr = &prefetch->dir->attr;
    struct request *request =
        request_new(mount, MIN((attr->children + 1) * NODE_BYTES, LISTING_PAGE_BYTES));
    if (request == NULL) {
        return false;
    }
    request->prefetch = prefetch;
    request->from = prefetch->cookie;
    Wire__Request *read = REQUEST_CHILDREN(AT_INO(attr->ino), .cookie = prefetch->cookie,
                                           .bytes_max = LISTING_PAGE_BYTES);
    read->identity = CALLER_IDENTITY(mount, prefetch->caller, attr);
    prefetch->page = request;
    enum err err = mount_ask(mount, read, on_page, request);
    if (err != ERR_OK) {
        prefetch->page = NULL;
        prefetch->is_listed = true;
        request_end(request, err);
    }
    return true;
}

/* ---- children ---- */

/* Directories that no program has walked yet leave a quarter of each limit to the one in which the program is. */
static uint64_t limit_for(const struct prefetch *prefetch, uint64_t limit)
{
    return prefetch->is_walked ? limit : limit / 4 * 3;
}

/* Asks for the listing. Returns false if the guessed nodes would exceed `limit`. */
static bool want_listing_within(struct prefetch *prefetch, uint64_t limit)
{
    struct prefetches *prefetches = prefetch->mount->prefetches;
    if (!prefetch->is_walked && !prefetch->wants_listing) {
        if (prefetches->guessed + prefetch->dir->attr.children > limit) {
            return false;
        }
        prefetch->guessed = prefetch->dir->attr.children;
        prefetches->guessed += prefetch->guessed;
    }
    prefetch->wants_listing = true;
    enqueue(prefetch);
    return true;
}

static bool request_subdir(struct prefetch *prefetch, struct inode *child)
{
    /* Locks and registrations change all the time. And an ACL might hide the files from the caller, which the replica
     * cannot see from a request for one file. */
    if (digest_is_border(&child->attr) || child->attr.children > PREFETCH_NODES_MAX / 4 ||
        (prefetch->caller != NULL && child->attr.has_xattrs)) {
        return true;
    }
    struct prefetch *below = prefetch_of(prefetch->mount, child, prefetch->caller);
    if (below == NULL) {
        return true;
    }
    if (!below->is_listed && !want_listing_within(below, limit_for(prefetch, PREFETCH_NODES_MAX))) {
        return false;
    }
    prefetch_want(below, 0, prefetch->tree_kinds);
    return true;
}

static void on_data(struct fetch_waiter *waiter, enum err err)
{
    request_end((struct request *)(void *)waiter, err);
}

static bool request_data(struct prefetch *prefetch, struct inode *child)
{
    struct mount *mount = prefetch->mount;
    uint64_t bytes = child->attr.data_bytes;
    uint64_t limit = MIN(PREFETCH_BYTES_MAX, mount->options->cache_bytes / CACHE_SHARE);
    if (bytes == 0 || bytes > MIN(PREFETCH_FILE_BYTES_MAX, limit) || !child->promised ||
        !content_is_evictable(child) || child->ahead.unread_bytes != 0 ||
        content_current(child) != NULL || !caller_may(prefetch->caller, &child->attr, R_OK)) {
        return true;
    }
    bool fits = mount->prefetches->unread_bytes + bytes <= limit_for(prefetch, limit);
    struct request *request = fits ? request_new(mount, bytes + NODE_BYTES) : NULL;
    if (request == NULL) {
        return false;
    }
    request->waiter =
        (struct fetch_waiter){.caller = caller_ref(prefetch->caller), .done = on_data};
    enum err err = content_fetch(mount, child, &request->waiter);
    if (err != ERR_OK) {
        request_end(request, err);
        return true;
    }
    child->ahead.unread_bytes = (uint32_t)bytes;
    mount->prefetches->unread_bytes += bytes;
    return true;
}

static void on_xattrs(void *arg, enum err err)
{
    request_end(arg, err);
}

static bool request_xattrs(struct mount *mount, struct inode *child)
{
    if (!xattr_cache_lacks_acl(mount, child)) {
        return true;
    }
    struct request *request = request_new(mount, XATTRS_BYTES);
    if (request == NULL) {
        return false;
    }
    enum err err = xattr_cache_fetch(mount, child, on_xattrs, request);
    if (err != ERR_OK) {
        request_end(request, err);
    }
    return true;
}

static bool request_child(struct prefetch *prefetch, struct inode *child)
{
    unsigned kinds = prefetch->kinds | prefetch->tree_kinds;
    bool wants_subdir = (kinds & KIND_BIT(CHILD_DIR)) != 0 && inode_face(&child->attr) == FACE_DIR;
    bool wants_data = (kinds & KIND_BIT(prefetch_data_kind(child))) != 0;
    bool wants_xattrs = (kinds & KIND_BIT(CHILD_XATTRS)) != 0;
    return (!wants_subdir || request_subdir(prefetch, child)) &&
           (!wants_xattrs || request_xattrs(prefetch->mount, child)) &&
           (!wants_data || request_data(prefetch, child));
}

static bool request_all(struct prefetch *prefetch)
{
    if (prefetch->wants_listing && !prefetch->is_listed && prefetch->page == NULL &&
        prefetch->children.count < CHILDREN_MAX && !request_page(prefetch)) {
        return false;
    }
    for (; prefetch->next_child < prefetch->children.count; prefetch->next_child++) {
        if (!request_child(prefetch, prefetch->children.items[prefetch->next_child])) {
            return false;
        }
    }
    return true;
}

static void on_run_timer(struct mount *mount)
{
    struct prefetches *prefetches = mount->prefetches;
    while (prefetches->held > HELD_MAX) {
        prefetch_free(prefetches->all);
    }
    /* A request can put a subdirectory into the queue, or move it. The timer then fires again. */
    struct prefetch *prefetch = mount->client != NULL ? prefetches->queued : NULL;
    while (prefetch != NULL && prefetches->calls < PREFETCH_CALLS_MAX) {
        bool is_done = request_all(prefetch);
        struct prefetch *next = prefetch->queued_next;
        if (is_done) {
            leave_queue(prefetch);
        }
        prefetch = next;
    }
}

/* ---- for prefetch.c ---- */

struct prefetch *prefetch_of(struct mount *mount, struct inode *dir, struct caller *caller)
{
    if (dir == NULL || !dir->promised || dir->gone || mount->events_missing ||
        mount->copy != NULL || mount->options->linearizable ||
        !caller_may(caller, &dir->attr, R_OK | X_OK)) {
        return NULL;
    }
    struct prefetch *prefetch = dir->ahead.prefetch;
    if (prefetch == NULL) {
        prefetch = xmalloc(sizeof *prefetch);
        *prefetch = (struct prefetch){
            .mount = mount, .dir = dir, .until_ms = uv_now(mount->loop) + KEEP_MS};
        hold(mount, dir);
        dir->ahead.prefetch = prefetch;
        if (mount->prefetches->all == NULL) {
            mount->prefetches->window_bytes = WINDOW_BYTES_MIN;
        }
        DL_APPEND(mount->prefetches->all, prefetch);
        timer_start(mount, &mount->prefetches->drop_timer, TICK_MS, on_drop_timer);
    }
    struct caller *before = prefetch->caller;
    prefetch->caller = caller_ref(caller);
    caller_unref(before);
    return prefetch;
}

void prefetch_renew(struct prefetch *prefetch)
{
    struct prefetches *prefetches = prefetch->mount->prefetches;
    prefetch->until_ms = uv_now(prefetch->mount->loop) + KEEP_MS;
    DL_DELETE(prefetches->all, prefetch);
    DL_APPEND(prefetches->all, prefetch);
}

void prefetch_want_listing(struct prefetch *prefetch)
{
    if (want_listing_within(prefetch, PREFETCH_NODES_MAX) && prefetch->is_listed) {
        prefetch->is_listed = false;
        prefetch->cookie = 0;
    }
}

void prefetch_want(struct prefetch *prefetch, unsigned kinds, unsigned tree_kinds)
{
    if ((kinds & ~prefetch->kinds) != 0 || (tree_kinds & ~prefetch->tree_kinds) != 0) {
        prefetch->kinds |= kinds;
        prefetch->tree_kinds |= tree_kinds;
        prefetch->next_child = 0;
        enqueue(prefetch);
    }
}

void prefetch_set_walked(struct prefetch *prefetch)
{
    prefetch->is_walked = true;
    prefetch->mount->prefetches->guessed -= prefetch->guessed;
    prefetch->guessed = 0;
    prefetch_renew(prefetch);
    enqueue(prefetch);
}

void prefetch_set_read(struct mount *mount, struct inode *inode)
{
    if (inode->ahead.unread_bytes != 0) {
        mount->prefetches->unread_bytes -= inode->ahead.unread_bytes;
        inode->ahead.unread_bytes = 0;
        run_soon(mount);
    }
}

/* ---- for the mount ---- */

void prefetch_note_page(struct inode *dir, uint64_t from, const Wire__Answer *answer)
{
    struct prefetch *prefetch = dir->ahead.prefetch;
    /* A program that lists a huge directory might want only the names. */
    if (prefetch == NULL || answer->grant == MIRROR_GRANT || !listing_is_well_formed(answer) ||
        (from != 0 && prefetch->children.count >= PREFETCH_NODES_MAX)) {
        return;
    }
    /* The pages of a program overlap (listing_usable). */
    Wire__Answer rest = *answer;
    while (from != 0 && rest.n_entries > 0 && rest.entries[0]->cookie <= prefetch->cookie) {
        rest.entries++;
        rest.n_entries--;
    }
    if (from != 0 && from < prefetch->cookie && (rest.n_entries > 0 || rest.end)) {
        from = prefetch->cookie;
    }
    (void)take_page(prefetch, from, &rest);
}

void prefetches_drop(struct mount *mount)
{
    while (mount->prefetches->all != NULL) {
        prefetch_free(mount->prefetches->all);
    }
}
