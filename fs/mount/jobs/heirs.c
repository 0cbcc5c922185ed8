/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads /proc through the helper thread, and the openers from the handover memory. So the search also works while the serving
 * process is frozen or dead.
 */
#include "fs/mount/jobs/heirs.h"

#include <unistd.h>

#include "common/base/plant.h"
#include "common/host/proc.h"
#include "fs/mount/base/handover.h"
#include "fs/mount/base/mount.h"
#include "fs/mount/base/process_files.h"
#include "fs/mount/jobs/job_family.h"

static bool is_yes(struct heirs *heirs, enum answer answer)
{
    heirs->is_unsure |= answer == ANSWER_UNKNOWN;
    return answer == ANSWER_YES;
}

/* An orphan's new parent is process 1, or a subreaper in another session. */
static bool may_be_orphan(const struct census_row *row)
{
    struct process_family family;
    return process_other_family(row->pid, &family) == ANSWER_YES && family.parent != 0 &&
           (family.parent == 1 || getsid(family.parent) != row->session);
}

static void list_orphans(struct heirs *heirs)
{
    uint64_t tick_ms = 1000u / (uint64_t)sysconf(_SC_CLK_TCK);
    heirs->has_orphans = true;
    for (size_t i = 0; i < heirs->census->count; i++) {
        const struct census_row *row = &heirs->census->items[i];
        uint64_t ticks = 0;
        if (may_be_orphan(row) && is_yes(heirs, process_started(row->pid, &ticks))) {
            heirs->is_unsure |=
                ARRAY_APPEND(&heirs->orphans, (struct orphan){row->pid, (ticks + 1) * tick_ms}) !=
                ERR_OK;
        }
    }
}

struct question {
    pid_t pid;
    const struct job_file *file;
};

/* True if the process may have its descriptor from the opener of this record. */
static bool explains_descriptor(void *arg, const struct handover_file *record)
{
    const struct question *question = arg;
    struct process_family opener;
    if ((record->nodeid & ~NODEID_SLOT_BITS) != question->file->st_ino) {
        return false;
    }
    enum answer answer = process_other_family(record->opener_tid, &opener);
    if (answer == ANSWER_YES) {
        answer = process_descends_from(question->pid, opener.tgid);
    }
    return answer == ANSWER_YES || answer == ANSWER_UNKNOWN;
}

/* Any reader of a file may lock it, which must not end another user's daemon. A job of root may change its user. */
static bool may_belong_to(pid_t pid, struct job_user locker)
{
    char status[1024];
    return locker.uid == 0 || (process_read_file(pid, "status", status, sizeof status) &&
                               proc_has_real_uid(status, locker.uid));
}

static bool is_heir(struct heirs *heirs, const struct orphan *orphan, const struct job_file *file,
                    struct job_user locker)
{
    const struct descriptor_filter filter = {
        .st_ino = file->st_ino, .device = file->device, .access_modes = ~0u};
    struct question question = {.pid = orphan->pid, .file = file};
    return orphan->started_by_ms >= file->opened_ms &&
           is_yes(heirs, process_has_descriptors(orphan->pid, filter, /* count */ 0)) &&
           may_belong_to(orphan->pid, locker) &&
           PLANT(OTHER_OPENER_IS_HEIR, true,
                 !handover_find_file(heirs->handover_fd, explains_descriptor, &question));
}

bool heirs_adopt(struct heirs *heirs, struct job_groups *groups, struct job_group *root,
                 const struct job_file *file)
{
    bool has_gained = false;
    if (!heirs->has_orphans) {
        list_orphans(heirs);
    }
    for (size_t i = 0; i < heirs->orphans.count; i++) {
        const struct orphan *orphan = &heirs->orphans.items[i];
        const struct job_group *known = job_groups_find(groups, JOB_KEY_OF_PROCESS(orphan->pid));
        if (!job_group_is_at_or_below(known, root) && is_heir(heirs, orphan, file, root->user)) {
            has_gained |= job_family_adopt(groups, root, orphan->pid);
        }
    }
    return has_gained;
}

static bool is_listed(const struct heirs *heirs, pid_t pid)
{
    for (size_t i = 0; i < heirs->orphans.count; i++) {
        if (heirs->orphans.items[i].pid == pid) {
            return true;
        }
    }
    return false;
}

/* An heir may have forked and exited just before it was examined. */
bool heirs_may_be_missing(const struct heirs *heirs)
{
    if (!heirs->has_orphans) {
        return false;
    }
    struct census now = {0};
    bool may_be = heirs->is_unsure || !census_take(&now);
    for (size_t i = 0; i < now.count && !may_be; i++) {
        const struct census_row *row = &now.items[i];
        may_be = !is_listed(heirs, row->pid) && may_be_orphan(row) && !process_has_ended(row->pid);
    }
    ARRAY_DONE(&now);
    return may_be;
}

void heirs_done(struct heirs *heirs)
{
    ARRAY_DONE(&heirs->orphans);
}
