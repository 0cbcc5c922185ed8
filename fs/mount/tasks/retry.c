/* SPDX-License-Identifier: Apache-2.0
 *
 * The table of threads whose system call the kernel may retry after ESTALE, oldest first.
 */
#include "fs/mount/tasks/retry.h"

#include <stdlib.h>

/* How long the mount expects a retry. The kernel retries at once, but the machine may be busy. No retry arrives if the
 * path no longer resolves. */
#define RETRY_MS 10000u
/* The kernel can also retry without an ESTALE from the mount. Such a retry is unlikely, so the mount expects it only
 * for this long. */
#define UNASKED_MS 500u

struct retry {
    UT_hash_handle hh;
    pid_t tid;
    uint64_t since_ms;
    enum purpose purpose;
    enum attempt attempt;
    struct path_age path;
};

static void retry_free(struct mount *mount, struct retry *retry)
{
    HASH_DEL(mount->retries, retry);
    free(retry);
}

static struct retry *retry_find(struct mount *mount, pid_t tid)
{
    while (mount->retries != NULL && mount->retries->since_ms + RETRY_MS <= uv_now(mount->loop)) {
        retry_free(mount, mount->retries);
    }
    struct retry *retry = NULL;
    HASH_FIND(hh, mount->retries, &tid, sizeof tid, retry);
    return retry;
}

static bool has_expired(const struct mount *mount, const struct retry *retry)
{
    return retry->attempt == ATTEMPT_UNKNOWN && uv_now(mount->loop) - retry->since_ms > UNASKED_MS;
}

static bool retry_add(struct mount *mount, pid_t tid, enum attempt attempt, enum purpose purpose,
                      bool is_synced)
{
    (void)retry_take(mount, tid);
    struct retry *retry = tid != 0 ? malloc(sizeof *retry) : NULL;
    if (retry == NULL) {
        return false;
    }
    *retry = (struct retry){.tid = tid,
                            .since_ms = uv_now(mount->loop),
                            .purpose = purpose,
                            .attempt = attempt,
                            .path = {.is_synced = is_synced, .mark = mount->change_count}};
    HASH_ADD(hh, mount->retries, tid, sizeof retry->tid, retry);
    if (retry->hh.tbl == NULL) {
        free(retry);
        return false;
    }
    return true;
}

bool retry_ask(struct task *task, enum purpose purpose)
{
    pid_t tid = fuse_req_ctx(task->req)->pid;
    if (!retry_add(task->mount, tid, ATTEMPT_SAME_PATH, purpose, task->path.is_synced)) {
        return false;
    }
    task_fail(task, ERR_STALE);
    return true;
}

bool retry_is_impossible(const struct task *task)
{
    /* The kernel adds O_LARGEFILE to the flags of every open(2), except for some programs of 32 bits. */
    return task->fi.flags == 0 || process_reads(fuse_req_ctx(task->req)->pid);
}

void retry_may_come(struct mount *mount, pid_t tid)
{
    const struct retry *retry = retry_find(mount, tid);
    if (retry == NULL || retry->attempt == ATTEMPT_UNKNOWN) {
        (void)retry_add(mount, tid, ATTEMPT_UNKNOWN, FOR_ANYTHING, false /* is_synced */);
    }
}

bool retry_is_possible(struct mount *mount, pid_t tid)
{
    const struct retry *retry = retry_find(mount, tid);
    return retry != NULL && retry->attempt == ATTEMPT_UNKNOWN && !has_expired(mount, retry);
}

enum purpose retry_look_up(struct mount *mount, pid_t tid)
{
    struct retry *retry = retry_find(mount, tid);
    if (retry == NULL || retry->attempt == ATTEMPT_UNKNOWN) {
        return FOR_ANYTHING;
    }
    retry->attempt = ATTEMPT_LOOKED_UP;
    return retry->purpose;
}

struct path_age retry_path_age(struct mount *mount, pid_t tid)
{
    const struct retry *retry = retry_find(mount, tid);
    if (retry == NULL || retry->attempt == ATTEMPT_UNKNOWN) {
        return (struct path_age){.mark = mount->change_count};
    }
    return retry->path;
}

enum attempt retry_take(struct mount *mount, pid_t tid)
{
    struct retry *retry = retry_find(mount, tid);
    if (retry == NULL) {
        return ATTEMPT_FIRST;
    }
    enum attempt attempt = has_expired(mount, retry) ? ATTEMPT_FIRST : retry->attempt;
    retry_free(mount, retry);
    return attempt;
}

void retries_free(struct mount *mount)
{
    while (mount->retries != NULL) {
        retry_free(mount, mount->retries);
    }
}
