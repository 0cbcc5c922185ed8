/* SPDX-License-Identifier: Apache-2.0
 *
 * The table of threads that the kernel lets try once more, oldest first.
 */
#include "fs/mount/tasks/retry.h"

#include <stdlib.h>

/* A second try comes at once, but the machine may be busy. It does not come if the path has become unusable. */
#define RETRY_MS 10000u

struct retry {
    UT_hash_handle hh;
    pid_t tid;
    uint64_t until_ms;
    enum purpose purpose;
    bool has_looked_up;
};

static void retry_free(struct mount *mount, struct retry *retry)
{
    HASH_DEL(mount->retries, retry);
    free(retry);
}

static struct retry *retry_find(struct mount *mount, pid_t tid)
{
    while (mount->retries != NULL && mount->retries->until_ms <= uv_now(mount->loop)) {
        retry_free(mount, mount->retries);
    }
    struct retry *retry = NULL;
    HASH_FIND(hh, mount->retries, &tid, sizeof tid, retry);
    return retry;
}

bool retry_ask(struct task *task, enum purpose purpose)
{
    struct mount *mount = task->mount;
    pid_t tid = fuse_req_ctx(task->req)->pid;
    (void)retry_take(mount, tid);
    struct retry *retry = tid != 0 ? calloc(1, sizeof *retry) : NULL;
    if (retry == NULL) {
        return false;
    }
    retry->tid = tid;
    retry->until_ms = uv_now(mount->loop) + RETRY_MS;
    retry->purpose = purpose;
    HASH_ADD(hh, mount->retries, tid, sizeof retry->tid, retry);
    if (retry->hh.tbl == NULL) {
        free(retry);
        return false;
    }
    task_fail(task, ERR_STALE);
    return true;
}

enum purpose retry_look_up(struct mount *mount, pid_t tid)
{
    struct retry *retry = retry_find(mount, tid);
    if (retry == NULL) {
        return FOR_ANYTHING;
    }
    retry->has_looked_up = true;
    return retry->purpose;
}

enum attempt retry_take(struct mount *mount, pid_t tid)
{
    struct retry *retry = retry_find(mount, tid);
    if (retry == NULL) {
        return ATTEMPT_FIRST;
    }
    enum attempt attempt = retry->has_looked_up ? ATTEMPT_LOOKED_UP : ATTEMPT_SAME_PATH;
    retry_free(mount, retry);
    return attempt;
}

void retries_free(struct mount *mount)
{
    while (mount->retries != NULL) {
        retry_free(mount, mount->retries);
    }
}
