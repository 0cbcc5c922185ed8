/* SPDX-License-Identifier: Apache-2.0
 *
 * Stores version conditions and finds the one that applies to a change. Costs nothing while there are none.
 *
 * Invariant: a process is identified by its pid and start time, because pids are reused.
 */
#include "fs/mount/files/condition.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "common/clock.h"
#include "common/limits.h"
#include "fs/mount/base/process.h"

#define CONDITIONS_MAX 4096u
#define KIN_MAX        4u  /* setfattr, two processes of sudo, the shell */
#define ABOVE_MAX      32u /* ancestors of a writer that are checked */

/* How long a condition still applies to its own thread after another has consumed it. */
#define LENT_MS 10000u

struct kin {
    pid_t tgid; /* 0: there is none */
    uint64_t started;
};

struct condition {
    struct condition *previous;
    struct condition *next;
    uint64_t ino;
    uint32_t version;
    struct kin thread;       /* tgid holds the tid; 0: unknown, in another pid namespace */
    struct kin kin[KIN_MAX]; /* the process of this thread, its parent, and so on */
    uint64_t lent_ms;        /* CLOCK_MONOTONIC when another thread consumed it; else 0 */
    uint64_t parent;
    char name[NAME_BYTES_SHOWN + 1]; /* in `parent`; empty: unknown */
};

static void condition_free(struct mount *mount, struct condition *condition)
{
    DL_DELETE2(mount->conditions, condition, previous, next);
    free(condition);
}

/* ---- owners ---- */

static void kin_find(pid_t tid, struct kin *kin)
{
    pid_t tgid = process_tgid(tid);
    for (size_t i = 0; i < KIN_MAX && tgid != 0; i++) {
        kin[i] = (struct kin){.tgid = tgid, .started = process_started(tgid)};
        struct process parent = process_open_kin(tgid, PROCESS_PARENT);
        tgid = parent.tgid == tgid ? 0 : parent.tgid;
        process_close(&parent);
    }
}

static bool is_alive(const struct kin *kin)
{
    return kin->tgid != 0 && process_started(kin->tgid) == kin->started;
}

/* The process that the condition belongs to now; NULL: none. */
static const struct kin *owner_of(const struct condition *condition)
{
    for (size_t i = 0; i < KIN_MAX; i++) {
        if (is_alive(&condition->kin[i])) {
            return &condition->kin[i];
        }
    }
    return NULL;
}

/* True if the condition has expired: LENT_MS has passed, its thread has exited while the process lives, or all
 * possible owners have exited. */
static bool is_over(const struct condition *condition)
{
    const struct kin *owner = owner_of(condition);
    if (condition->lent_ms != 0 && clock_monotonic_ms() - condition->lent_ms > LENT_MS) {
        return true;
    }
    return condition->thread.tgid != 0 &&
           (owner == NULL || (owner == &condition->kin[0] && !is_alive(&condition->thread)));
}

/* True if `above` is this process or one of its ancestors. */
static bool is_below(pid_t tgid, pid_t above)
{
    for (size_t i = 0; i < ABOVE_MAX && tgid != 0; i++) {
        if (tgid == above) {
            return true;
        }
        tgid = process_parent(tgid);
    }
    return false;
}

/* How closely a condition is related to the writing thread; the highest wins. */
enum nearness {
    NEAR_NOT,
    NEAR_LENT,    /* of this thread, but consumed by another */
    NEAR_FAMILY,  /* of an ancestor */
    NEAR_PROCESS, /* of another thread */
    NEAR_THREAD,
};

static enum nearness nearness_of(const struct condition *condition, pid_t tid, pid_t tgid)
{
    if (condition->thread.tgid == tid) {
        return condition->lent_ms != 0 ? NEAR_LENT : NEAR_THREAD;
    }
    const struct kin *owner = condition->lent_ms == 0 ? owner_of(condition) : NULL;
    if (owner == NULL || tgid == 0) {
        return NEAR_NOT;
    }
    if (owner->tgid == tgid) {
        return NEAR_PROCESS;
    }
    return is_below(tgid, owner->tgid) ? NEAR_FAMILY : NEAR_NOT;
}

/* ---- matching files ---- */

static bool has_its_name(const struct condition *condition, const struct inode *inode)
{
    return condition->name[0] != '\0' &&
           inode_is_named(inode, condition->parent, condition->name, strlen(condition->name));
}

static bool is_about(const struct condition *condition, const struct inode *inode)
{
    return condition->ino == inode->ino || has_its_name(condition, inode);
}

/* ---- use ---- */

/* True if `condition` replaces `old`: the same thread set both, or the setter of `old` has exited and its present
 * owner is the new thread's process or an ancestor of it. */
static bool replaces(const struct condition *condition, const struct condition *old)
{
    const struct kin *owner = owner_of(old);
    if (old->thread.tgid == condition->thread.tgid) {
        return true;
    }
    for (size_t i = 0; i < KIN_MAX && owner != NULL && owner != &old->kin[0]; i++) {
        if (condition->kin[i].tgid == owner->tgid) {
            return true;
        }
    }
    return false;
}

enum err condition_set(struct mount *mount, const struct inode *inode, pid_t tid, uint32_t version)
{
    struct condition *condition = calloc(1, sizeof *condition);
    struct condition *other = NULL;
    struct condition *next = NULL;
    size_t count = 0;
    if (condition == NULL) {
        return ERR_MEMORY;
    }
    *condition = (struct condition){.ino = inode->ino,
                                    .version = version,
                                    .thread = {.tgid = tid, .started = process_started(tid)},
                                    .parent = inode->attr.parent};
    kin_find(tid, condition->kin);
    if (inode->name != NULL) {
        (void)snprintf(condition->name, sizeof condition->name, "%s", inode->name);
    }
    DL_FOREACH_SAFE2(mount->conditions, other, next, next)
    {
        if (is_over(other) || (is_about(other, inode) && replaces(condition, other))) {
            condition_free(mount, other);
        } else {
            count++;
        }
    }
    if (count >= CONDITIONS_MAX) {
        free(condition);
        return ERR_XATTRS_FULL;
    }
    DL_PREPEND2(mount->conditions, condition, previous, next);
    return ERR_OK;
}

enum condition_found condition_take(struct mount *mount, const struct inode *inode, pid_t tid,
                                    bool only_own, uint32_t *out_version)
{
    struct condition *condition = NULL;
    struct condition *next = NULL;
    struct condition *nearest = NULL;
    enum nearness best = only_own ? NEAR_PROCESS : NEAR_NOT;
    pid_t tgid = 0;
    DL_FOREACH_SAFE2(mount->conditions, condition, next, next)
    {
        if (!is_about(condition, inode)) {
            continue;
        }
        if (is_over(condition)) {
            condition_free(mount, condition);
            continue;
        }
        tgid = tgid == 0 ? process_tgid(tid) : tgid;
        enum nearness nearness = nearness_of(condition, tid, tgid);
        if (nearness > best) {
            best = nearness;
            nearest = condition;
        }
    }
    if (nearest == NULL) {
        return CONDITION_NONE;
    }
    *out_version = nearest->version;
    enum condition_found found =
        nearest->ino == inode->ino ? CONDITION_VERSION : CONDITION_REPLACED;
    if (nearest->thread.tgid != tid && is_alive(&nearest->kin[0])) {
        nearest->lent_ms = clock_monotonic_ms();
    } else {
        condition_free(mount, nearest);
    }
    return found;
}

void condition_free_all(struct mount *mount)
{
    while (mount->conditions != NULL) {
        condition_free(mount, mount->conditions);
    }
}
