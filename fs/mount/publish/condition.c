/* SPDX-License-Identifier: Apache-2.0
 *
 * Stores version conditions and finds the one that applies to a change. Costs nothing while there are none.
 *
 * Invariant: a process is identified by its pid and start time, because pids are reused.
 *
 * Threads that /proc does not show cannot be told apart. They take turns: a file has at most one condition of theirs.
 */
#include "fs/mount/publish/condition.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "common/base/clock.h"
#include "common/base/limits.h"
#include "common/base/logging.h"
#include "fs/mount/base/process.h"
#include "fs/mount/publish/publish.h"

#define CONDITIONS_MAX 4096u
/* Number of processes recorded per condition: the process that sets it and the nearest ancestors. Four is enough for
 * setfattr(1), two sudo processes and the shell. */
#define LINEAGE_MAX 4u

/* After another thread has consumed a condition, the condition still applies for this long to the thread that set
 * it. */
#define CONSUMED_MS 10000u

/* A condition of an unseen thread keeps other such threads from setting one for this long. */
#define TURN_MS 10000u

struct process_id {
    pid_t tgid; /* 0 if there is no process */
    uint64_t started;
};

struct condition {
    struct condition *previous;
    struct condition *next;
    uint64_t ino;
    uint32_t version;
    /* `tgid` holds the thread id, or 0 if /proc does not show the thread. */
    struct process_id thread;
    struct process_id lineage[LINEAGE_MAX]; /* the thread's process, its parent, and so on */
    uint64_t consumed_ms; /* When another thread consumed the condition (CLOCK_MONOTONIC), or 0. */
    uint64_t set_ms;      /* CLOCK_MONOTONIC */
    uint64_t parent;
    char name[NAME_BYTES_SHOWN + 1]; /* the file's name in `parent`; empty if unknown */
};

static void condition_free(struct mount *mount, struct condition *condition)
{
    DL_DELETE2(mount->conditions, condition, previous, next);
    free(condition);
}

static void lineage_find(pid_t tid, struct process_id *lineage)
{
    pid_t tgid = process_tgid(tid);
    for (size_t i = 0; i < LINEAGE_MAX && tgid != 0; i++) {
        lineage[i] = (struct process_id){.tgid = tgid, .started = process_started(tgid)};
        struct process parent = process_open_relative(tgid, PROCESS_PARENT);
        tgid = parent.tgid == tgid ? 0 : parent.tgid;
        process_close(&parent);
    }
}

static bool is_alive(const struct process_id *id)
{
    return id->tgid != 0 && process_started(id->tgid) == id->started;
}

/* Returns the process that the condition belongs to now, or NULL. */
static const struct process_id *owner_of(const struct condition *condition)
{
    for (size_t i = 0; i < LINEAGE_MAX; i++) {
        if (is_alive(&condition->lineage[i])) {
            return &condition->lineage[i];
        }
    }
    return NULL;
}

/* True if the condition has expired. There are three cases:
 * - It was consumed more than CONSUMED_MS ago.
 * - Its thread has exited, but the thread's process still runs.
 * - All processes in its `lineage` have exited. */
static bool has_expired(const struct condition *condition)
{
    const struct process_id *owner = owner_of(condition);
    if (condition->consumed_ms != 0 &&
        clock_monotonic_ms() - condition->consumed_ms > CONSUMED_MS) {
        return true;
    }
    return condition->thread.tgid != 0 &&
           (owner == NULL || (owner == &condition->lineage[0] && !is_alive(&condition->thread)));
}

/* How closely a condition is related to the writing thread; the closest (highest) match is used. */
enum match {
    MATCH_NONE,
    MATCH_CONSUMED, /* set by this thread, but consumed by another */
    MATCH_ANCESTOR, /* set by an ancestor process */
    MATCH_PROCESS,  /* set by another thread of this process */
    MATCH_THREAD,
};

static enum match match_of(const struct condition *condition, pid_t tid, pid_t tgid)
{
    if (condition->thread.tgid == tid) {
        return condition->consumed_ms != 0 ? MATCH_CONSUMED : MATCH_THREAD;
    }
    const struct process_id *owner = condition->consumed_ms == 0 ? owner_of(condition) : NULL;
    if (owner == NULL || tgid == 0) {
        return MATCH_NONE;
    }
    if (owner->tgid == tgid) {
        return MATCH_PROCESS;
    }
    return process_descends_from(tgid, owner->tgid) ? MATCH_ANCESTOR : MATCH_NONE;
}

/* True if the condition was set on this file, or on an earlier file of the same name. */
static bool applies_to_file(const struct condition *condition, const struct inode *inode)
{
    size_t len = strlen(condition->name);
    return condition->ino == inode->ino ||
           (len > 0 && inode_is_named(inode, condition->parent, condition->name, len));
}

/* True if `condition` replaces `old`. There are two cases:
 * - The same thread has set both.
 * - The process that set `old` has exited, and an ancestor has inherited `old`. That ancestor or one of its descendants
 *   has then set `condition`. An example is a shell that runs setfattr(1) twice. */
static bool replaces(const struct condition *condition, const struct condition *old)
{
    const struct process_id *owner = owner_of(old);
    if (old->thread.tgid == condition->thread.tgid) {
        return true;
    }
    for (size_t i = 0; i < LINEAGE_MAX && owner != NULL && owner != &old->lineage[0]; i++) {
        if (condition->lineage[i].tgid == owner->tgid) {
            return true;
        }
    }
    return false;
}

/* True if another unseen thread may be between its condition and its change. The next change would use up the
 * condition of both, and the second change would have none. */
static bool is_turn_taken(const struct mount *mount, const struct inode *inode)
{
    for (const struct condition *other = mount->conditions; other != NULL; other = other->next) {
        if (other->thread.tgid == 0 && applies_to_file(other, inode) &&
            clock_monotonic_ms() - other->set_ms < TURN_MS) {
            return true;
        }
    }
    return false;
}

/* The first change by any unseen thread uses the condition up, and the change of its owner then has none. */
static void warn_of_unseen(struct mount *mount)
{
    if (!mount->has_unseen_condition) {
        mount->has_unseen_condition = true;
        log_warn("writer", "condition_without_pid", "%s",
                 "action=\"another program's write can use up user.znode.if-version; "
                 "run the mount with --pid host, or use set -v in .quorumfs/ctl\"");
    }
}

enum err condition_set(struct mount *mount, const struct inode *inode, pid_t tid, uint32_t version)
{
    if (process_tgid(tid) == 0) {
        tid = 0;
        warn_of_unseen(mount);
    }
    if (tid == 0 && (is_turn_taken(mount, inode) || publish_conditional_writer(inode) != NULL)) {
        return ERR_BAD_VERSION;
    }
    struct condition *condition = malloc(sizeof *condition);
    if (condition == NULL) {
        return ERR_MEMORY;
    }
    *condition = (struct condition){.ino = inode->ino,
                                    .version = version,
                                    .set_ms = clock_monotonic_ms(),
                                    .thread = {.tgid = tid, .started = process_started(tid)},
                                    .parent = inode->attr.parent};
    lineage_find(tid, condition->lineage);
    if (inode->name != NULL) {
        (void)snprintf(condition->name, sizeof condition->name, "%s", inode->name);
    }

    struct condition *other = NULL;
    struct condition *next = NULL;
    size_t count = 0;
    DL_FOREACH_SAFE2(mount->conditions, other, next, next)
    {
        if (has_expired(other) || (applies_to_file(other, inode) && replaces(condition, other))) {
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
    struct condition *best_match = NULL;
    enum match best = only_own ? MATCH_PROCESS : MATCH_NONE;
    pid_t tgid = 0;
    DL_FOREACH_SAFE2(mount->conditions, condition, next, next)
    {
        if (!applies_to_file(condition, inode)) {
            continue;
        }
        if (has_expired(condition)) {
            condition_free(mount, condition);
            continue;
        }
        tgid = tgid == 0 ? process_tgid(tid) : tgid;
        enum match match = match_of(condition, tgid != 0 ? tid : 0, tgid);
        if (match > best && (tgid != 0 || !only_own)) {
            best = match;
            best_match = condition;
        }
    }
    if (best_match == NULL) {
        return CONDITION_NONE;
    }
    *out_version = best_match->version;
    enum condition_found found =
        best_match->ino == inode->ino ? CONDITION_VERSION : CONDITION_REPLACED;
    if (best_match->thread.tgid != tid && is_alive(&best_match->lineage[0])) {
        best_match->consumed_ms = clock_monotonic_ms();
    } else {
        condition_free(mount, best_match);
    }
    return found;
}

void condition_free_all(struct mount *mount)
{
    while (mount->conditions != NULL) {
        condition_free(mount, mount->conditions);
    }
}
