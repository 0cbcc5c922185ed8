/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the state of rollouts. For each watched path, the result shows which hosts have loaded the newest change. The
 * result is read in pages, and a page takes a few milliseconds at most.
 *
 * A reader sees only the paths that it may read. A report's output is restricted further, because the output of a
 * failed check can quote any file below the path. To see the output, the reader needs read permission on all these
 * files, and none may have changed since the host read them. The exception is a report that was sent with the reader's own key and uid.
 *
 * The session that has the deploy lock at the path also sees the watched ancestors of the path, even without
 * permission. Its pin holds their hosts back, and its result depends on them. Even with a bound key, that session sees the
 * names and outputs of the hosts at and below the path, if it may read all files there.
 *
 * A killed host counts as online until its session ends, after 10 s. So a wait includes a host that died just before the
 * change, and a host that dies just after its report can count as applied. Each replica notifies at most 750 hosts a second,
 * so a large fleet shows waiting hosts for a moment after each change.
 *
 * A session has one report of 1.7 KB, and up to 2 KB for the names of its host's own values.
 */
#pragma once

#include "server/tree/tree.h"

struct tree_rollout_reader {
    struct tree_identity who; /* includes the reader's key */
    uint64_t session;         /* the reader's session, or 0 */
    /* True if the reader's key is bound to a directory. Such a reader sees no host name or output in reports that were
     * sent with a different key. */
    bool is_bound;
    bool is_read_only; /* the reader's key is read-only */
    bool is_relayed;   /* the reader must learn no path that listings in a mount would hide */
    /* If set, the hosts of a path are counted even if the reader lacks read permission on the path. Such a rollout is
     * returned with an empty path and no reports. */
    bool counts_all;
    bool reads_nothing; /* the reader lacks read permission on every path */
};

/* The answer to a RolloutRead; the fields are those of wire.proto's Answer. */
struct tree_rollout_page {
    size_t rollout_count;
    Wire__Rollout **rollouts;
    size_t report_count;
    Wire__HostReport **reports;
    uint64_t allowed_zxid;
    uint64_t fallback_zxid;
    bool is_bystander;
    uint64_t next_cookie; /* 0 on the last page */
};

/* Reads one page of the answer. After ERR_OK, free *out with tree_rollout_page_free. The page does not point into the
 * tree. Fails with ERR_NO_HISTORY if there is no history at, above or below the path. May also fail with ERR_INVALID,
 * ERR_ACCESS, ERR_BAD_NAME or ERR_NAME_TOO_LONG. */
enum err tree_rollout_read(struct tree *tree, const Wire__RolloutRead *read,
                           const struct tree_rollout_reader *reader,
                           struct tree_rollout_page **out);
void tree_rollout_page_free(struct tree_rollout_page *page); /* accepts NULL */

/* Returns the newest zxid that a host which watches the absolute path may load, unless it is held. Returns 0 if no pin
 * restricts the host. `host` has 1 to HOST_NAME_BYTES_MAX bytes. */
uint64_t tree_rollout_allowed_zxid(struct tree *tree, struct node_name path, struct node_name host);
