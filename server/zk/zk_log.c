/* SPDX-License-Identifier: Apache-2.0
 *
 * Writes a log line when a request exceeds a quota, or when a file mode denies a request. An operator would not notice
 * these events otherwise. Clients repeat such requests, so both log lines are rate limited.
 */
#include <inttypes.h>

#include "common/base/logging.h"
#include "common/base/text.h"
#include "server/zk/zk_internal.h"

#define QUOTA_PAUSE_MS   1000u /* minimum time between lines */
#define REFUSAL_PAUSE_MS 10000u

/* Returns false if the log line must be suppressed. Otherwise sets *out_left_out to the number of lines suppressed
 * since the last one. */
static bool is_due(struct zk_log_limit *limit, uint64_t now_ms, uint64_t pause_ms,
                   uint64_t *out_left_out)
{
    if (now_ms < limit->due_ms) {
        limit->left_out++;
        return false;
    }
    *out_left_out = limit->left_out;
    *limit = (struct zk_log_limit){.due_ms = now_ms + pause_ms};
    return true;
}

/* Writes the escaped path of a node. Returns false if the node is gone. */
static bool path_text(struct tree *tree, uint64_t ino, struct buffer *out)
{
    AUTO(buffer_done) struct buffer path = {0};

    if (tree_path(tree, ino, &path) != ERR_OK) {
        return false;
    }
    text_escape(out, path.data, path.len, /* blanks too */ true);
    return true;
}

void zk_log_quota_excess(struct replica *replica, const struct tree_result *result)
{
    const struct tree_quota_excess *over = &result->over;
    struct buffer path = {0};
    uint64_t left_out = 0;

    if (over->limits == 0 || !replica->leader_ready) {
        return; /* Only the leader logs this, as in ZooKeeper. */
    }
    if (is_due(&replica->zk->quota_log, replica->now_ms, QUOTA_PAUSE_MS, &left_out) &&
        path_text(replica->tree, over->limits, &path)) {
        log_warn("replica", "quota_exceeded",
                 "limits=%.*s what=%s kind=%s max=%" PRId64 " wanted=%" PRId64 " left_out=%" PRIu64,
                 (int)path.len, (const char *)path.data, over->is_bytes ? "bytes" : "nodes",
                 over->is_hard ? "hard" : "soft", over->max, over->wanted, left_out);
    }
    buffer_done(&path);
}

void zk_log_refusal(struct replica *replica, const struct client *client)
{
    struct tree_address at = {0};
    struct buffer path = {0};
    struct node_attr attr;
    uint64_t left_out = 0;

    if (tree_refused_by_mode(replica->tree, &at.ino) &&
        is_due(&replica->zk->refusal_log, replica->now_ms, REFUSAL_PAUSE_MS, &left_out) &&
        tree_lookup(replica->tree, &at, &zk_trusted, &attr, /* parent */ NULL) == ERR_OK &&
        path_text(replica->tree, at.ino, &path)) {
        log_warn(
            "zk", "refused_by_mode",
            "node=%.*s mode=%04" PRIo32 " client=%s left_out=%" PRIu64
            " action=\"grant others access with chmod, or set an ACL with quorumctl acl --set\"",
            (int)path.len, (const char *)path.data, attr.mode, client->origin.address, left_out);
    }
    buffer_done(&path);
}

void zk_log_failed_read(struct replica *replica, struct client *client,
                        const struct jute_bytes *path, enum err err)
{
    const struct audit_line line = {
        .event = "read", .client = client, .uid = AUDIT_NO_USER, .err = err};
    const struct tree_address at = path != NULL ? zk_address_of(path) : (struct tree_address){0};

    audit_failed_read(replica, &line, path != NULL ? &at : NULL);
}
