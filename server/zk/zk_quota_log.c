/* SPDX-License-Identifier: Apache-2.0
 *
 * Logs that a ZooKeeper quota was exceeded. The tree has already enforced hard limits.
 */
#include <inttypes.h>

#include "common/logging.h"
#include "common/text.h"
#include "server/zk/zk_internal.h"

#define PAUSE_MS 1000u /* minimum time between lines: a client over a soft limit keeps writing */

void zk_log_quota_excess(struct replica *replica, const struct tree_result *result)
{
    const struct tree_quota_excess *over = &result->over;
    struct zk *zk = replica->zk;
    struct buffer path = {0};
    struct buffer text = {0};

    if (over->limits == 0 || !replica->leader_ready) {
        return; /* only the leader logs this, as in ZooKeeper */
    }
    if (replica->now_ms < zk->over_log_due_ms) {
        zk->overs_left_out++;
        return;
    }
    if (tree_path(replica->tree, over->limits, &path) == ERR_OK &&
        text_escape(&text, path.data, path.len, /* blanks too */ true) == ERR_OK) {
        log_warn("replica", "quota_exceeded",
                 "limits=%.*s what=%s kind=%s max=%" PRId64 " wanted=%" PRId64 " left_out=%" PRIu64,
                 (int)text.len, (const char *)text.data, over->is_bytes ? "bytes" : "nodes",
                 over->is_hard ? "hard" : "soft", over->max, over->wanted, zk->overs_left_out);
    }
    zk->overs_left_out = 0;
    zk->over_log_due_ms = replica->now_ms + PAUSE_MS;
    buffer_done(&text);
    buffer_done(&path);
}
