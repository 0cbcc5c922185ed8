/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads /proc through the helper thread, and the openers from the handover memory. So the search also works while the serving
 * process is frozen or dead.
 *
 * Thousands of jobs may wait for one lock, and each can look like an orphan. So the search never asks /proc about a pair. It
 * lists the orphans with their files, then the openers of those files, and joins the sorted lists.
 *
 * Invariant: the openers are listed after the descriptors, so that no open(2) is missed which has made one of them.
 */
#include "fs/mount/jobs/heirs.h"

#include <sys/param.h>
#include <unistd.h>

#include "common/base/plant.h"
#include "common/base/scope.h"
#include "common/host/proc.h"
#include "fs/mount/base/handover.h"
#include "fs/mount/base/mount.h"
#include "fs/mount/base/process_files.h"
#include "fs/mount/jobs/job_family.h"

#define ANCESTORS_MAX 1024u
#define ANY_PROCESS   0 /* stands for an opener that /proc has not told */

/* ---- sorted lists ---- */

/* A process and a file. */
struct use {
    uint64_t st_ino;
    pid_t pid;
    uint64_t started_by_ms; /* of an orphan: no earlier than its start (CLOCK_BOOTTIME) */
};

NAMED_ARRAY(uses, struct use);

static int compare_uses(const void *a, const void *b)
{
    const struct use *left = a;
    const struct use *right = b;
    if (left->st_ino != right->st_ino) {
        return left->st_ino < right->st_ino ? -1 : 1;
    }
    return left->pid - right->pid;
}

static void sort(struct uses *uses)
{
    if (uses->count > 0) {
        qsort(uses->items, uses->count, sizeof *uses->items, compare_uses);
    }
}

/* Returns the index of the first item that is not before this file and process. */
static size_t seek(const struct uses *uses, uint64_t st_ino, pid_t pid)
{
    const struct use wanted = {.st_ino = st_ino, .pid = pid};
    size_t low = 0;
    size_t high = uses->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (compare_uses(&uses->items[middle], &wanted) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static bool has_file_at(const struct uses *uses, size_t at, uint64_t st_ino)
{
    return at < uses->count && uses->items[at].st_ino == st_ino;
}

static bool has_file(const struct uses *uses, uint64_t st_ino)
{
    return has_file_at(uses, seek(uses, st_ino, 0), st_ino);
}

static bool has_use(const struct uses *uses, uint64_t st_ino, pid_t pid)
{
    size_t at = seek(uses, st_ino, pid);
    return has_file_at(uses, at, st_ino) && uses->items[at].pid == pid;
}

/* ---- orphans and openers ---- */

struct search {
    bool is_unsure;      /* /proc has not answered */
    struct uses files;   /* of the estates, without a process */
    struct uses orphans; /* without a file */
    struct uses holders; /* the orphans that have one of `files` open */
    struct uses openers; /* of the holders' files */
};

static void search_done(struct search *search)
{
    ARRAY_DONE(&search->files);
    ARRAY_DONE(&search->orphans);
    ARRAY_DONE(&search->holders);
    ARRAY_DONE(&search->openers);
}

static bool is_yes(struct search *search, enum answer answer)
{
    search->is_unsure |= answer == ANSWER_UNKNOWN;
    return answer == ANSWER_YES;
}

/* An orphan's new parent is process 1, or a subreaper in another session. */
static bool may_be_orphan(const struct census_row *row)
{
    struct process_family family;
    return process_other_family(row->pid, &family) == ANSWER_YES && family.parent != 0 &&
           (family.parent == 1 || getsid(family.parent) != row->session);
}

static void list_orphans(struct search *search, const struct census *census)
{
    uint64_t tick_ms = 1000u / (uint64_t)sysconf(_SC_CLK_TCK);
    for (size_t i = 0; i < census->count; i++) {
        const struct census_row *row = &census->items[i];
        uint64_t ticks = 0;
        if (may_be_orphan(row) && is_yes(search, process_started(row->pid, &ticks))) {
            ARRAY_APPEND(&search->orphans,
                         (struct use){.pid = row->pid, .started_by_ms = (ticks + 1) * tick_ms});
        }
    }
    sort(&search->orphans);
}

static void add_holder(struct search *search, struct use orphan, dev_t device)
{
    struct file_list list;
    search->is_unsure |= !process_list_files(orphan.pid, device, &list);
    for (size_t i = 0; i < list.count; i++) {
        if (has_file(&search->files, list.st_inos[i])) {
            orphan.st_ino = list.st_inos[i];
            ARRAY_APPEND(&search->holders, orphan);
        }
    }
}

static void list_holders(struct search *search, const struct estates *estates)
{
    uint64_t first_open_ms = UINT64_MAX;
    for (size_t i = 0; i < estates->count; i++) {
        ARRAY_APPEND(&search->files, (struct use){.st_ino = estates->items[i].file.st_ino});
        first_open_ms = MIN(first_open_ms, estates->items[i].file.opened_ms);
    }
    sort(&search->files);
    for (size_t i = 0; i < search->orphans.count; i++) {
        if (search->orphans.items[i].started_by_ms >= first_open_ms) {
            add_holder(search, search->orphans.items[i], estates->items[0].file.device);
        }
    }
    sort(&search->holders);
}

/* Always returns false, so that all records are visited. */
static bool add_opener(void *arg, const struct handover_file *record)
{
    struct search *search = arg;
    struct process_family opener = {.tgid = record->opener_tid};
    uint64_t st_ino = record->nodeid & ~NODEID_SLOT_BITS;
    if (!has_file(&search->holders, st_ino)) {
        return false;
    }
    /* A waiting job is usually its own opener, which /proc need not confirm. */
    bool is_known = has_use(&search->holders, st_ino, record->opener_tid);
    switch (is_known ? ANSWER_YES : process_other_family(record->opener_tid, &opener)) {
    case ANSWER_YES:
        ARRAY_APPEND(&search->openers, (struct use){.st_ino = st_ino, .pid = opener.tgid});
        break;
    case ANSWER_UNKNOWN:
        ARRAY_APPEND(&search->openers, (struct use){.st_ino = st_ino, .pid = ANY_PROCESS});
        break;
    case ANSWER_NO:
    case ANSWER_HIDDEN:
        break;
    }
    return false;
}

/* True if the holder may have its descriptor from a living opener. */
static bool is_explained(const struct search *search, const struct use *holder)
{
    struct process_family family = {.parent = holder->pid};
    if (!has_file(&search->openers, holder->st_ino)) {
        return false;
    }
    if (has_use(&search->openers, holder->st_ino, ANY_PROCESS)) {
        return true;
    }
    for (unsigned i = 0; i < ANCESTORS_MAX && family.parent != 0; i++) {
        if (has_use(&search->openers, holder->st_ino, family.parent)) {
            return true;
        }
        enum answer answer = process_other_family(family.parent, &family);
        if (answer != ANSWER_YES) {
            return answer == ANSWER_UNKNOWN;
        }
    }
    return family.parent != 0;
}

static void drop_explained(struct search *search, int handover_fd)
{
    size_t kept = 0;
    (void)handover_find_file(handover_fd, add_opener, search);
    sort(&search->openers);
    for (size_t i = 0; i < search->holders.count; i++) {
        if (PLANT(OTHER_OPENER_IS_HEIR, true, !is_explained(search, &search->holders.items[i]))) {
            search->holders.items[kept++] = search->holders.items[i];
        }
    }
    search->holders.count = kept;
}

/* ---- heirs ---- */

/* Any reader of a file may lock it, which must not end another user's daemon. A job of root may change its user. */
static bool may_belong_to(pid_t pid, struct job_user locker)
{
    char status[1024];
    return locker.uid == 0 || (process_read_file(pid, "status", status, sizeof status) &&
                               proc_has_real_uid(status, locker.uid));
}

/* Looks at the descriptors again, because a job that has given up waiting has closed its file and is no opener any more. */
static bool is_heir(struct search *search, const struct use *holder, const struct estate *estate)
{
    const struct descriptor_filter filter = {
        .st_ino = estate->file.st_ino, .device = estate->file.device, .access_modes = ~0u};
    return holder->started_by_ms >= estate->file.opened_ms &&
           is_yes(search, process_has_descriptors(holder->pid, filter, /* count */ 0)) &&
           may_belong_to(holder->pid, estate->root->user);
}

static bool adopt(struct search *search, const struct estate *estate, struct job_groups *groups)
{
    const struct uses *holders = &search->holders;
    uint64_t st_ino = estate->file.st_ino;
    bool has_gained = false;
    for (size_t i = seek(holders, st_ino, 0); has_file_at(holders, i, st_ino); i++) {
        const struct use *holder = &holders->items[i];
        const struct job_group *known = job_groups_find(groups, JOB_KEY_OF_PROCESS(holder->pid));
        bool is_free = known == NULL || (known->parent == NULL && known != estate->root);
        if (is_free && is_heir(search, holder, estate)) {
            has_gained |= job_family_adopt(groups, estate->root, holder->pid);
        }
    }
    return has_gained;
}

/* An heir may have forked and exited just before it was examined. */
static bool has_new_orphan(const struct search *search)
{
    struct census now = {0};
    bool may_have = !census_take(&now);
    for (size_t i = 0; i < now.count && !may_have; i++) {
        const struct census_row *row = &now.items[i];
        may_have = !has_use(&search->orphans, 0, row->pid) && may_be_orphan(row) &&
                   !process_has_ended(row->pid);
    }
    ARRAY_DONE(&now);
    return may_have;
}

struct heirs_result heirs_adopt(const struct estates *estates, const struct census *census,
                                int handover_fd, struct job_groups *groups)
{
    AUTO(search_done) struct search search = {0};
    struct heirs_result result = {0};
    if (estates->count == 0) {
        return result;
    }
    list_orphans(&search, census);
    list_holders(&search, estates);
    if (search.holders.count > 0) {
        drop_explained(&search, handover_fd);
    }
    for (size_t i = 0; i < estates->count; i++) {
        result.has_gained |= adopt(&search, &estates->items[i], groups);
    }
    /* A new heir may leave an orphan before its children are listed. */
    result.may_be_missing = result.has_gained || search.is_unsure || has_new_orphan(&search);
    return result;
}
