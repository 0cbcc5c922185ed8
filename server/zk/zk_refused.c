/* SPDX-License-Identifier: Apache-2.0
 *
 * Logs that a node's file mode denied access to a ZooKeeper client. An application whose directory was made by mkdir
 * gets NoAuth, and nothing else would show why.
 */
#include <inttypes.h>

#include "common/logging.h"
#include "common/text.h"
#include "server/zk/zk_internal.h"

#define PAUSE_MS 10000u /* minimum time between lines */

void zk_log_refusal(struct replica *replica, const struct client *client)
{
    const struct tree_identity trusted = {.trusted = true};
    struct zk *zk = replica->zk;
    struct buffer path = {0};
    struct buffer text = {0};
    struct node_attr attr;
    uint64_t ino = 0;

    if (!tree_refused_by_mode(replica->tree, &ino)) {
        return;
    }
    if (replica->now_ms < zk->refusal_log_due_ms) {
        zk->refusals_left_out++;
        return;
    }
    if (tree_lookup(replica->tree, &(struct tree_address){.ino = ino}, &trusted, &attr,
                    /* parent */ NULL) == ERR_OK &&
        tree_path(replica->tree, ino, &path) == ERR_OK &&
        text_escape(&text, path.data, path.len, /* blanks too */ true) == ERR_OK) {
        log_warn("zk", "refused_by_mode",
                 "node=%.*s mode=%04" PRIo32 " client=%s left_out=%" PRIu64
                 " action=\"chmod it for others, or give it an ACL: quorumctl acl --set\"",
                 (int)text.len, (const char *)text.data, attr.mode, client->origin.address,
                 zk->refusals_left_out);
    }
    zk->refusals_left_out = 0;
    zk->refusal_log_due_ms = replica->now_ms + PAUSE_MS;
    buffer_done(&text);
    buffer_done(&path);
}
