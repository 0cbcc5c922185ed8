/* SPDX-License-Identifier: Apache-2.0
 *
 * See versions.h.
 */
#include "common/node/versions.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/node/deploy_log.h"

#define ROLLBACKS_MAX 4u /* in a row, through which a version is traced */

static void copy_text(char to[static NOTE_BYTES_MAX + 1], ProtobufCBinaryData text)
{
    if (text.len != 0) {
        memcpy(to, text.data, MIN(text.len, NOTE_BYTES_MAX));
    }
}

static int newest_first(const void *a, const void *b)
{
    uint64_t left = *(const uint64_t *)a;
    uint64_t right = *(const uint64_t *)b;

    return (left < right) - (left > right);
}

/* The note of a rollback names no commit, but that of the version before its deploy does. An abort names no deploy, so
 * it is traced only if it directly follows one. */
static struct version_change find_restored(struct version_change change, versions_find_fn *find,
                                           void *arg)
{
    for (unsigned i = 0; i < ROLLBACKS_MAX && change.is_rollback; i++) {
        const struct version_change undone =
            find(arg, change.undone_zxid != 0 ? change.undone_zxid : change.zxid - 1);
        if (!undone.is_deploy) {
            break;
        }
        change = find(arg, undone.zxid - 1);
        if (!change.is_rollback) {
            return change;
        }
    }
    return (struct version_change){.zxid = 0};
}

struct version_change versions_change_of(const Wire__LoggedChange *logged)
{
    struct version_change change = {
        .zxid = logged->zxid,
        .time_ns = logged->time_ns,
        .is_deploy = deploy_log_is_by(logged->writer, DEPLOY_PROGRAM),
        .is_rollback = deploy_log_is_by(logged->writer, ROLLBACK_PROGRAM) && logged->note.len != 0,
        .undone_zxid = deploy_log_named_zxid(logged)};

    copy_text(change.note, logged->note);
    copy_text(change.stop_cause, logged->stop_cause);
    return change;
}

bool versions_count_host(const Wire__HostReport *report)
{
    return report->running_zxid != 0 && !report->is_away &&
           report->state != WIRE__HOST_STATE__HOST_AWAY;
}

void versions_list(uint64_t *zxids, size_t count, versions_find_fn *find, void *arg,
                   struct versions *out)
{
    *out = (struct versions){.count = 0};
    if (count > 1) {
        qsort(zxids, count, sizeof *zxids, newest_first);
    }
    for (size_t at = 0; at < count;) {
        struct running_version *version = &out->items[out->count++];
        if (out->count < VERSIONS_LISTED_MAX) {
            version->change = find(arg, zxids[at]);
            version->restored = find_restored(version->change, find, arg);
        }
        for (; at < count && zxids[at] >= version->change.zxid; at++) {
            version->hosts++;
        }
    }
}
