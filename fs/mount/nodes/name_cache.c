/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps a record of each lent name, recalls names, and closes and opens the gates of their directories.
 *
 * Invariant 1: while the kernel may have an outdated lent name, it has no valid attributes of that name's directory.
 * Invariant 2: the kernel starts a loan only when the thread of the lookup (the "borrower") next runs, however late that
 * is. So a loan neither runs out nor is expired until each borrower has shown that it has run. Only dropping the dentry
 * is safe before that.
 * Invariant 3: nothing is lent during a recall. So all recalls end soon, and cannot starve the injection of events.
 */
#include "fs/mount/nodes/name_cache.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include <utlist.h>

#include "common/base/clock.h"
#include "common/base/logging.h"
#include "fs/mount/base/process.h"
#include "fs/mount/kernel/order.h"
#include "fs/mount/nodes/lending.h"
#include "fs/mount/nodes/names.h"

#define LOAN_MS         1000u /* also the pause of readers if a name cannot be invalidated */
#define SLACK_MS        30u   /* the kernel counts in ticks of up to 10 ms, and rounds up */
#define QUIET_MS        3000u
#define WITHHOLD_MS     250u /* lets a repeated system call finish, even without a quiet time */
#define TICK_MS         25u
#define PROGRESS_TICKS  3u /* at least 10 ms of CPU time; consuming a reply takes microseconds */
#define LOANS_MAX       65536u /* about 30 MB */
#define LENT_NAME_BYTES 200u   /* a longer name may be the short form of another */

/* A directory with loans. */
struct gate {
    UT_hash_handle hh;
    uint64_t nodeid;
    struct loan *loans;
    size_t counts[LOAN_STATES];
    uint64_t closing; /* the number of the last closing, or 0 if the gate has opened since */
    /* A system call of this host that holds the directory's lock, and may still have to remove or move a lent dentry. */
    struct gate_call {
        uint64_t until_ms; /* 0 if there is none */
        pid_t tid;         /* 0 until it has its reply */
        struct borrower progress;
        uint64_t ticket; /* of an invalidation that waits for the lock, or 0 */
    } call;
};

struct loan_key {
    uint64_t dir_nodeid;
    char name[LENT_NAME_BYTES];
};

struct loan {
    struct lent_name lent;
    struct loan_key key;
    UT_hash_handle node_hh;
    UT_hash_handle name_hh; /* `tbl` is NULL once another loan has the name */
    struct loan *prev;      /* in the list of its state */
    struct loan *next;
    struct gate *gate;
    struct loan *gate_prev;
    struct loan *gate_next;
    enum loan_state state;
    uint64_t nodeid;
    uint64_t until_ms; /* when it runs out, or the idle_ms at which it is forgotten */
    unsigned borrowers;
    bool is_superseded; /* a borrower has got another nodeid, and so drops the dentry */
    enum recall how;
    uint64_t ticket; /* of the invalidation of a recall; 0 if that is not queued yet */
};

/* ---- the tables ---- */

static struct gate *find_gate(const struct mount *mount, uint64_t dir)
{
    uint64_t nodeid = inode_nodeid(mount, dir, FACE_DIR);
    struct gate *gate = NULL;
    HASH_FIND(hh, mount->name_cache->gates, &nodeid, sizeof nodeid, gate);
    return gate;
}

static struct loan *find_by_node(const struct mount *mount, uint64_t ino)
{
    struct loan *loan = NULL;
    HASH_FIND(node_hh, mount->name_cache->by_node, &ino, sizeof ino, loan);
    return loan;
}

static struct loan *find_by_name(const struct mount *mount, uint64_t dir, const char *name)
{
    struct loan *loan = NULL;
    size_t len = strlen(name);
    if (mount->name_cache->by_name != NULL && len < LENT_NAME_BYTES) {
        struct loan_key key = {.dir_nodeid = inode_nodeid(mount, dir, FACE_DIR)};
        memcpy(key.name, name, len);
        HASH_FIND(name_hh, mount->name_cache->by_name, &key, sizeof key, loan);
    }
    return loan;
}

static bool is_active(const struct loan *loan)
{
    return loan != NULL && loan->state != LOAN_ENDED;
}

/* Also moves the loan to the end of its list. */
static void set_state(struct name_cache *cache, struct loan *loan, enum loan_state state)
{
    DL_DELETE(cache->lists[loan->state], loan);
    DL_APPEND(cache->lists[state], loan);
    loan->gate->counts[loan->state]--;
    loan->gate->counts[state]++;
    loan->state = state;
}

static void end_loan(struct name_cache *cache, struct loan *loan)
{
    set_state(cache, loan, LOAN_ENDED);
    loan->until_ms = cache->idle_ms + PATH_MEMORY_MS;
}

static void leave_name(struct name_cache *cache, struct loan *loan)
{
    if (loan != NULL && loan->name_hh.tbl != NULL && cache->by_name != NULL) {
        HASH_DELETE(name_hh, cache->by_name, loan);
        loan->name_hh.tbl = NULL;
    }
}

static void leave_place(struct name_cache *cache, struct loan *loan)
{
    leave_name(cache, loan);
    if (loan->gate != NULL) {
        DL_DELETE2(loan->gate->loans, loan, gate_prev, gate_next);
        loan->gate->counts[loan->state]--;
    }
}

/* Finds or makes a gate. Returns NULL if memory runs out. */
static struct gate *use_gate(struct mount *mount, uint64_t dir)
{
    struct gate *gate = find_gate(mount, dir);
    if (gate != NULL || (gate = calloc(1, sizeof *gate)) == NULL) {
        return gate;
    }
    gate->nodeid = inode_nodeid(mount, dir, FACE_DIR);
    HASH_ADD(hh, mount->name_cache->gates, nodeid, sizeof gate->nodeid, gate);
    if (gate->hh.tbl == NULL) {
        free(gate);
        return NULL;
    }
    return gate;
}

/* Gives a loan its directory and name. Returns false if the name is too long, or if memory runs out. */
static bool place(struct mount *mount, struct loan *loan, uint64_t dir, const char *name)
{
    struct name_cache *cache = mount->name_cache;
    struct gate *gate = strlen(name) < LENT_NAME_BYTES ? use_gate(mount, dir) : NULL;
    if (gate == NULL) {
        return false;
    }
    leave_place(cache, loan);
    leave_name(cache, find_by_name(mount, dir, name));
    loan->gate = gate;
    DL_APPEND2(gate->loans, loan, gate_prev, gate_next);
    gate->counts[loan->state]++;
    loan->lent.dir = dir;
    loan->key = (struct loan_key){.dir_nodeid = gate->nodeid};
    memcpy(loan->key.name, name, strlen(name) + 1);
    HASH_ADD(name_hh, cache->by_name, key, sizeof loan->key, loan);
    return loan->name_hh.tbl != NULL;
}

/* Returns a loan that has ended and has no place, or NULL if there is no room. */
static struct loan *loan_new(struct name_cache *cache, uint64_t ino)
{
    struct loan *loan = HASH_CNT(node_hh, cache->by_node) < LOANS_MAX ? malloc(sizeof *loan) : NULL;
    if (loan == NULL) {
        return NULL;
    }
    *loan = (struct loan){.lent = {.ino = ino, .name = loan->key.name}, .state = LOAN_ENDED};
    HASH_ADD(node_hh, cache->by_node, lent.ino, sizeof ino, loan);
    if (loan->node_hh.tbl == NULL) {
        free(loan);
        return NULL;
    }
    DL_PREPEND(cache->lists[LOAN_ENDED], loan);
    return loan;
}

static void loan_free(struct name_cache *cache, struct loan *loan)
{
    leave_place(cache, loan);
    DL_DELETE(cache->lists[loan->state], loan);
    HASH_DELETE(node_hh, cache->by_node, loan);
    free(loan);
}

static void free_unused_gates(struct name_cache *cache, uint64_t now_ms)
{
    struct gate *gate = NULL;
    struct gate *next = NULL;
    HASH_ITER(hh, cache->gates, gate, next)
    {
        if (gate->loans == NULL && gate->call.until_ms <= now_ms) {
            HASH_DEL(cache->gates, gate);
            free(gate);
        }
    }
}

/* ---- borrowers ---- */

/* Returns HANDOVER_BORROWERS_MAX if the thread is no borrower. Thread 0 finds a free record. */
static size_t find_borrower(const struct mount *mount, pid_t tid)
{
    size_t i = 0;
    while (i < HANDOVER_BORROWERS_MAX && mount->handover->head->borrowers[i] != tid) {
        i++;
    }
    return i;
}

/* Returns false if there is no room. */
static bool add_borrower(struct mount *mount, struct loan *loan, pid_t tid)
{
    size_t i = find_borrower(mount, 0);
    if (i == HANDOVER_BORROWERS_MAX || tid == 0) {
        return false;
    }
    mount->handover->head->borrowers[i] = tid;
    mount->name_cache->borrowers[i] =
        (struct borrower){.loan = loan, .since_ms = clock_monotonic_ms()};
    mount->name_cache->borrower_count++;
    loan->borrowers++;
    return true;
}

/* The borrower has consumed its reply, so its loan has begun by now. */
static void confirm(struct mount *mount, size_t i)
{
    struct name_cache *cache = mount->name_cache;
    struct loan *loan = cache->borrowers[i].loan;
    mount->handover->head->lent_until_ms = clock_monotonic_ms() + LOAN_MS + SLACK_MS;
    mount->handover->head->borrowers[i] = 0;
    cache->borrowers[i].loan = NULL;
    cache->borrower_count--;
    if (loan == NULL || --loan->borrowers > 0 || !is_active(loan)) {
        return;
    }
    loan->until_ms = mount->handover->head->lent_until_ms;
    if (loan->state == LOAN_LENT && loan->is_superseded) {
        end_loan(cache, loan);
    } else if (loan->state == LOAN_LENT) {
        set_state(cache, loan, LOAN_LENT);
    }
}

static bool has_run(struct borrower *borrower, pid_t tid)
{
    const struct thread_progress progress = process_progress(tid);
    switch (progress.state) {
    case THREAD_RESTS:
        return true;
    case THREAD_BLOCKED:
        /* It may wait for a directory's lock whose holder waits at a gate, so this needs a limit. */
        return clock_monotonic_ms() - borrower->since_ms >= LOAN_MS;
    case THREAD_RUNNABLE:
        break;
    }
    if (borrower->enough_ticks == 0) {
        borrower->enough_ticks = progress.ticks + PROGRESS_TICKS;
    }
    return progress.ticks >= borrower->enough_ticks;
}

/* Looks at the borrowers of one loan, or with NULL at all that have had time for their next request. */
static void look_at_borrowers(struct mount *mount, const struct loan *loan)
{
    uint64_t now_ms = clock_monotonic_ms();
    for (size_t i = 0; i < HANDOVER_BORROWERS_MAX; i++) {
        struct borrower *borrower = &mount->name_cache->borrowers[i];
        pid_t tid = mount->handover->head->borrowers[i];
        bool is_due =
            loan != NULL ? borrower->loan == loan : now_ms - borrower->since_ms >= TICK_MS;
        if (tid != 0 && is_due && has_run(borrower, tid)) {
            confirm(mount, i);
        }
    }
}

/* ---- recalls ---- */

static void close_gate(struct mount *mount, struct gate *gate)
{
    /* A needless invalidation would make the kernel ignore the replies to the requests that wait at the gate. */
    if (gate->closing == 0) {
        order_attr_now(mount, gate->nodeid);
    }
    gate->closing = ++mount->name_cache->closings;
}

/* Queues the invalidation if a suitable one is possible. Otherwise a later call does, or the loan runs out. Dropping a
 * dentry that should stay would detach the mounts below it, so paths rather wait for a slow borrower. */
static void invalidate(struct mount *mount, struct loan *loan)
{
    bool expires = loan->borrowers == 0 && mount->fuse_minor >= MINOR_WITH_EXPIRY;
    if (mount->inval != NULL && (expires || loan->how == RECALL_DROPPING)) {
        loan->ticket = inval_lent_name(mount->inval, loan->key.dir_nodeid, loan->key.name, expires);
    }
}

static void recall(struct mount *mount, struct loan *loan, enum recall how)
{
    if (loan == NULL || loan->state != LOAN_LENT) {
        return;
    }
    set_state(mount->name_cache, loan, LOAN_RECALLED);
    loan->how = how;
    loan->ticket = 0;
    close_gate(mount, loan->gate);
    if (loan->borrowers > 0) {
        look_at_borrowers(mount, loan);
    }
    invalidate(mount, loan);
}

/* Ends the loans that have run out, and forgets those that have ended. */
static void age_loans(struct name_cache *cache, enum loan_state state, uint64_t now_ms)
{
    struct loan *next = NULL;
    for (struct loan *loan = cache->lists[state]; loan != NULL && loan->until_ms <= now_ms;
         loan = next) {
        next = loan->next;
        if (loan->borrowers == 0 && state == LOAN_LENT) {
            end_loan(cache, loan);
        } else if (loan->borrowers == 0) {
            loan_free(cache, loan);
        }
    }
}

static void on_tick(struct mount *mount)
{
    struct name_cache *cache = mount->name_cache;
    bool was_recalling = name_cache_is_recalling(mount);
    uint64_t now_ms = clock_monotonic_ms();
    look_at_borrowers(mount, NULL);
    age_loans(cache, LOAN_LENT, now_ms);
    name_cache_progress(mount);
    if (cache->borrower_count == 0 && now_ms >= mount->handover->head->lent_until_ms) {
        cache->are_all_closed = false;
    }
    if (cache->lists[LOAN_LENT] == NULL && cache->borrower_count == 0 &&
        !name_cache_is_recalling(mount)) {
        timer_stop(&cache->timer);
    }
    if (was_recalling && !name_cache_is_recalling(mount) && mount->inval != NULL) {
        cache->recalled(mount);
    }
}

/* Stops all paths until every loan has run out. This is for the rare cases in which a dentry's place is unknown. */
static void close_all(struct mount *mount)
{
    if (mount->name_cache->are_all_closed) {
        return;
    }
    mount->name_cache->are_all_closed = true;
    for (const struct inode *inode = mount->inodes; inode != NULL; inode = inode->hh.next) {
        if (inode->nlookup[FACE_DIR] > 0) {
            order_attr_now(mount, inode_nodeid(mount, inode->ino, FACE_DIR));
        }
    }
    timer_start(mount, &mount->name_cache->timer, TICK_MS, on_tick);
}

static void await_call(struct mount *mount, const struct loan *loan)
{
    uint64_t now_ms = clock_monotonic_ms();
    loan->gate->call =
        (struct gate_call){.until_ms = now_ms + LOAN_MS + SLACK_MS, .progress.since_ms = now_ms};
    close_gate(mount, loan->gate);
}

/* Thread `tid` waits at the gate. The invalidation of an impossible name proves that the lock was free. It is not enough,
 * because the waiting thread may have got the lock first. */
static bool has_call_ended(struct mount *mount, struct gate *gate, pid_t tid)
{
    struct gate_call *call = &gate->call;
    if (call->tid != 0 && (call->tid == tid || has_run(&call->progress, call->tid))) {
        return true;
    }
    if (call->ticket == 0) {
        call->ticket = inval_lent_name(mount->inval, gate->nodeid, "/", false /* expires */);
    }
    return call->ticket != 0 && call->ticket <= inval_names_done(mount->inval);
}

/* ---- beginning and stopping ---- */

static void stop(struct mount *mount, const char *reason)
{
    struct name_cache *cache = mount->name_cache;
    if (cache->is_on) {
        cache->is_on = false;
        cache->off_reason = reason;
        if (cache->is_wanted) {
            log_warn("name_cache", "name_cache_off", "reason=\"%s\"", reason);
        }
    }
    while (cache->lists[LOAN_LENT] != NULL) {
        recall(mount, cache->lists[LOAN_LENT], RECALL_KEEPING);
    }
}

void name_cache_begin(struct mount *mount)
{
    struct name_cache *cache = mount->name_cache;
    /* Tests use fresh files, which would never be lent. */
    const char *test = getenv("QUORUMFS_NAME_CACHE");
    bool is_eager = test != NULL && strcmp(test, "eager") == 0;
    bool is_refused = mount->options->no_name_cache || (test != NULL && strcmp(test, "off") == 0);
    cache->is_wanted = mount->options->name_cache || is_eager;
    cache->is_on = !is_refused;
    cache->off_reason = is_refused ? "the option no_name_cache" : NULL;
    cache->quiet_ms = is_eager ? 0 : QUIET_MS;
    name_cache_check(mount);
    const char *drawback = cache->is_wanted ? NULL : lending_find_drawback(mount);
    if (drawback != NULL) {
        stop(mount, drawback);
    }
    for (size_t i = 0; i < HANDOVER_BORROWERS_MAX; i++) {
        cache->borrowers[i].since_ms = clock_monotonic_ms();
        cache->borrower_count += mount->handover->head->borrowers[i] != 0 ? 1 : 0;
    }
    if (cache->borrower_count > 0 || clock_monotonic_ms() < mount->handover->head->lent_until_ms) {
        close_all(mount);
    }
}

void name_cache_check(struct mount *mount)
{
    const char *obstacle = mount->name_cache->is_on ? lending_find_obstacle(mount) : NULL;
    if (obstacle != NULL) {
        stop(mount, obstacle);
    }
}

bool name_cache_drain(struct mount *mount)
{
    mount->name_cache->drains_until_ms = uv_now(mount->loop) + LOAN_MS;
    return mount->name_cache->borrower_count == 0 &&
           clock_monotonic_ms() >= mount->handover->head->lent_until_ms;
}

/* ---- lending ---- */

/* The ctime covers the changes from before this mount knew the node. */
static bool is_quiet(const struct mount *mount, const struct inode *node)
{
    int64_t age_ms = mount_time_ns(mount) / 1000000 - node->attr.ctime_ns / 1000000;
    return node->promised && !node->gone && uv_now(mount->loop) >= node->quiet_from_ms &&
           (uint64_t)llabs(age_ms) >= mount->name_cache->quiet_ms;
}

/* A lookup must be able to wait for the end of a lock (lifetime.h). */
static bool may_have_loans(const struct inode *dir)
{
    return dir->promised && dir->attr.lifetime == WIRE__LIFETIME__LIFETIME_PERSISTENT;
}

/* True if a lookup of the node has no task but to find it. Nothing is lent with the first lookup, because an invalidation
 * can overtake the creation of the kernel's inode (inval.c). */
static bool is_plain(const struct inode *node, uint64_t nodeid)
{
    enum face face = (nodeid & 1) != 0 ? FACE_DIR : FACE_FILE;
    for (const struct kinode *kinode = &node->kinode; kinode != NULL; kinode = kinode->next) {
        if (!kinode_is_current(kinode) || kinode->writers > 0) {
            return false;
        }
    }
    return node->attr.owner == 0 && node->attr.links <= 1 && node->nlookup[face] > 1 &&
           (face == FACE_DIR || inode_type(&node->attr, face) == S_IFREG);
}

static bool may_lend(const struct mount *mount, const struct name_offer *offer)
{
    uint64_t ino = 0;
    return offer->may_lend && mount->name_cache->is_on && !name_cache_is_recalling(mount) &&
           uv_now(mount->loop) >= mount->name_cache->drains_until_ms && !mount->events_missing &&
           mount->reclaim == RECLAIM_NONE && may_have_loans(offer->dir) &&
           is_plain(offer->node, offer->nodeid) && is_quiet(mount, offer->dir) &&
           is_quiet(mount, offer->node) && !order_inode_waits(mount, offer->nodeid) &&
           names_find(mount, offer->dir, offer->name, strlen(offer->name), &ino) &&
           ino == offer->node->ino && !lending_may_starve(offer->tid);
}

/* Compares a reply with the earlier loan of its node. Returns true if the reply may renew that loan. */
static bool follow_loan(struct mount *mount, struct loan *loan, const struct name_offer *offer)
{
    bool is_same_name =
        loan->lent.dir == offer->dir->ino && strcmp(loan->key.name, offer->name) == 0;
    bool is_dir = (loan->nodeid & 1) != 0;
    if (is_active(loan) && !is_same_name) {
        if (is_dir && loan->borrowers > 0) {
            close_all(mount); /* The kernel moves the dentry, and a borrower may renew it there. */
        }
        return false;
    }
    if (is_active(loan) && (loan->nodeid != offer->nodeid || loan->is_superseded)) {
        if (!is_dir && !loan->is_superseded && *offer->dir->dentry.aliases == 0) {
            loan->is_superseded = add_borrower(mount, loan, offer->tid);
        }
        return false;
    }
    /* A new mark would hide these changes from the requests that have relied on the old loan. */
    return offer->node->moved_mark <= loan->lent.mark &&
           offer->node->permissions_mark <= loan->lent.mark &&
           offer->dir->permissions_mark <= loan->lent.mark &&
           offer->dir->names.lost_mark <= loan->lent.mark;
}

double name_cache_lend(struct mount *mount, const struct name_offer *offer)
{
    struct name_cache *cache = mount->name_cache;
    struct loan *loan = find_by_node(mount, offer->node->ino);
    if ((loan != NULL && !follow_loan(mount, loan, offer)) || !may_lend(mount, offer) ||
        strlen(offer->name) >= LENT_NAME_BYTES || cache->borrower_count == HANDOVER_BORROWERS_MAX) {
        return 0.0;
    }
    timer_start(mount, &cache->timer, TICK_MS, on_tick);
    if (loan == NULL && (loan = loan_new(cache, offer->node->ino)) == NULL) {
        return 0.0;
    }
    if ((!is_active(loan) && !place(mount, loan, offer->dir->ino, offer->name)) ||
        !add_borrower(mount, loan, offer->tid)) {
        return 0.0;
    }
    if (name_cache_gate(mount, offer->dir) == GATE_OPEN) {
        loan->gate->closing = 0; /* It has opened because its last loan ended. */
    }
    set_state(cache, loan, LOAN_LENT);
    loan->lent.uid = offer->node->attr.uid;
    loan->lent.mark = mount->change_count;
    loan->lent.lent_ms = uv_now(mount->loop);
    loan->nodeid = offer->nodeid;
    loan->until_ms = clock_monotonic_ms() + LOAN_MS + SLACK_MS;
    loan->is_superseded = false;
    return LOAN_MS / 1000.0;
}

void name_cache_note_request(struct mount *mount, pid_t tid)
{
    if (tid == 0) {
        stop(mount, "a caller is in a pid namespace that the mount cannot see");
        return;
    }
    size_t i =
        mount->name_cache->borrower_count > 0 ? find_borrower(mount, tid) : HANDOVER_BORROWERS_MAX;
    if (i == HANDOVER_BORROWERS_MAX) {
        return;
    }
    struct loan *loan = mount->name_cache->borrowers[i].loan;
    confirm(mount, i);
    if (loan != NULL && loan->state == LOAN_RECALLED && loan->ticket == 0) {
        invalidate(mount, loan);
    }
}

void name_cache_withhold(struct mount *mount, struct inode *node)
{
    node->quiet_from_ms = MAX(node->quiet_from_ms, uv_now(mount->loop) + WITHHOLD_MS);
}

bool name_cache_age(struct mount *mount, uint64_t idle_ms)
{
    struct name_cache *cache = mount->name_cache;
    cache->idle_ms = idle_ms;
    age_loans(cache, LOAN_ENDED, idle_ms);
    free_unused_gates(cache, clock_monotonic_ms());
    return cache->gates != NULL || cache->by_node != NULL;
}

const struct lent_name *name_cache_find_node(const struct mount *mount, uint64_t ino)
{
    const struct loan *loan = find_by_node(mount, ino);
    return loan != NULL ? &loan->lent : NULL;
}

const struct lent_name *name_cache_find_name(const struct mount *mount, uint64_t dir,
                                             const char *name)
{
    const struct loan *loan = find_by_name(mount, dir, name);
    return loan != NULL ? &loan->lent : NULL;
}

/* ---- changes ---- */

void name_cache_recall(struct mount *mount, uint64_t ino, enum recall how)
{
    recall(mount, find_by_node(mount, ino), how);
}

void name_cache_recall_kinode(struct mount *mount, uint64_t ino, uint64_t nodeid)
{
    struct loan *loan = find_by_node(mount, ino);
    if (loan != NULL && loan->nodeid == nodeid) {
        recall(mount, loan, RECALL_DROPPING);
    }
}

void name_cache_note_gap(struct mount *mount, const struct inode *node)
{
    const struct gate *gate = find_gate(mount, node->ino);
    for (struct loan *loan = gate != NULL ? gate->loans : NULL; loan != NULL;
         loan = loan->gate_next) {
        recall(mount, loan, RECALL_KEEPING);
    }
    name_cache_recall(mount, node->ino, RECALL_KEEPING);
}

void name_cache_note_change(struct mount *mount, struct inode *node)
{
    struct loan *loan = find_by_node(mount, node->ino);
    node->quiet_from_ms =
        MAX(node->quiet_from_ms, uv_now(mount->loop) + mount->name_cache->quiet_ms);
    if (is_active(loan)) {
        close_gate(mount, loan->gate);
    }
}

void name_cache_note_reclaim(struct mount *mount)
{
    for (struct gate *gate = mount->name_cache->gates; gate != NULL; gate = gate->hh.next) {
        close_gate(mount, gate);
    }
}

void name_cache_note_event(struct mount *mount, const Wire__Event *event)
{
    bool is_move = event->kind == WIRE__EVENT_KIND__EVENT_RENAMED;
    if (is_move || event->kind == WIRE__EVENT_KIND__EVENT_REMOVED) {
        uint64_t other = event->left_attr != NULL ? event->left_attr->ino : event->replaced_ino;
        bool stays = event->exchanged || event->left_attr != NULL;
        name_cache_recall(mount, other, stays ? RECALL_KEEPING : RECALL_DROPPING);
        name_cache_recall(mount, event->ino, is_move ? RECALL_KEEPING : RECALL_DROPPING);
    }
}

void name_cache_note_removal(struct mount *mount, const struct inode *dir, const char *name)
{
    struct loan *loan = find_by_name(mount, dir->ino, name);
    if (is_active(loan) && *dir->dentry.aliases > 0) {
        recall(mount, loan, RECALL_KEEPING); /* The kernel may only remove the name in the alias. */
    } else if (is_active(loan)) {
        await_call(mount, loan);
        end_loan(mount->name_cache, loan);
    }
    leave_name(mount->name_cache, loan);
}

/* The kernel moves a dentry together with its loan. `loan` may be NULL. */
static void move_loan(struct mount *mount, struct loan *loan, const struct inode *from,
                      const struct inode *to, const char *name)
{
    if (!is_active(loan)) {
        if (loan != NULL) {
            (void)place(mount, loan, to->ino, name);
        }
        return;
    }
    await_call(mount, loan);
    if (*from->dentry.aliases > 0 || *to->dentry.aliases > 0 ||
        !place(mount, loan, to->ino, name)) {
        close_all(mount);
        return;
    }
    loan->gate->closing = 0; /* The gate may have had no loan, and so have been open. */
    close_gate(mount, loan->gate);
    loan->ticket = 0; /* A recall starts over at the new name. */
    if (!may_have_loans(to) || strcmp(name, DATA_NAME) == 0) {
        recall(mount, loan, RECALL_KEEPING);
    }
}

void name_cache_note_rename(struct mount *mount, const struct inode *const dirs[2],
                            const char *const names[2], bool exchanges)
{
    if (!exchanges) {
        name_cache_note_removal(mount, dirs[1], names[1]);
    }
    struct loan *other = find_by_name(mount, dirs[1]->ino, names[1]);
    move_loan(mount, find_by_name(mount, dirs[0]->ino, names[0]), dirs[0], dirs[1], names[1]);
    move_loan(mount, other, dirs[1], dirs[0], names[0]);
}

void name_cache_note_reply(struct mount *mount, const struct inode *dir, pid_t tid)
{
    struct gate *gate = find_gate(mount, dir->ino);
    if (gate != NULL && gate->call.tid == 0) {
        gate->call.tid = tid;
    }
}

void name_cache_progress(struct mount *mount)
{
    struct name_cache *cache = mount->name_cache;
    if (cache->lists[LOAN_RECALLED] == NULL || mount->inval == NULL) {
        return;
    }
    uint64_t done = inval_names_done(mount->inval);
    uint64_t now_ms = clock_monotonic_ms();
    struct loan *loan = NULL;
    struct loan *next = NULL;
    DL_FOREACH_SAFE(cache->lists[LOAN_RECALLED], loan, next)
    {
        if ((loan->ticket != 0 && loan->ticket <= done) ||
            (loan->borrowers == 0 && loan->until_ms <= now_ms)) {
            end_loan(cache, loan);
        } else if (loan->ticket == 0) {
            invalidate(mount, loan);
        }
    }
}

bool name_cache_is_recalling(const struct mount *mount)
{
    return mount->name_cache->lists[LOAN_RECALLED] != NULL || mount->name_cache->are_all_closed;
}

/* ---- gates ---- */

enum gate_state name_cache_gate(const struct mount *mount, const struct inode *dir)
{
    if (mount->name_cache->are_all_closed) {
        return GATE_AWAITS_NAMES;
    }
    const struct gate *gate = find_gate(mount, dir->ino);
    if (gate == NULL || gate->closing == 0 || mount->inval == NULL) {
        return GATE_OPEN;
    }
    if (gate->counts[LOAN_RECALLED] > 0 || clock_monotonic_ms() < gate->call.until_ms) {
        return GATE_AWAITS_NAMES;
    }
    return gate->counts[LOAN_LENT] > 0 ? GATE_AWAITS_INODES : GATE_OPEN;
}

enum gate_state name_cache_try_gate(struct mount *mount, const struct inode *dir, pid_t tid)
{
    struct gate *gate = mount->inval != NULL ? find_gate(mount, dir->ino) : NULL;
    if (gate != NULL && clock_monotonic_ms() < gate->call.until_ms &&
        has_call_ended(mount, gate, tid)) {
        gate->call.until_ms = 0;
    }
    return name_cache_gate(mount, dir);
}

void name_cache_open_gate(struct mount *mount, const struct inode *dir, uint64_t closings)
{
    struct gate *gate = find_gate(mount, dir->ino);
    if (gate != NULL && gate->closing <= closings) {
        gate->closing = 0;
    }
}

void name_cache_done(struct name_cache *cache)
{
    while (cache->by_node != NULL) {
        loan_free(cache, cache->by_node);
    }
    free_unused_gates(cache, UINT64_MAX);
}
