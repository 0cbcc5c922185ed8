/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the histories of directories. To read a node as it was in the past, call the functions of tree.h with an
 * address that has a zxid.
 */
#pragma once

#include "server/tree/tree.h"

/* The history setting of a directory, and the state of its history. */
struct tree_history {
    uint64_t ino;
    bool is_on; /* if false, the directory and its subtree are excluded from histories */
    uint64_t keep_ms;
    uint64_t bytes_max;
    uint64_t bytes;
    uint64_t since_zxid; /* zxid of the oldest state that can be read */
    int64_t since_ns;
};

/* True if any directory keeps a history. */
bool tree_has_histories(const struct tree *tree);

/* The size of all histories together. */
uint64_t tree_histories_bytes(const struct tree *tree);

/* Gets the first history whose directory has an ino of at least `ino`. Returns false if there is none. */
bool tree_history_next(const struct tree *tree, uint64_t ino, struct tree_history *out);

/* True if the size limit seems to have cut the history to less than a tenth of its time: it has dropped such young changes, and
 * is more than half full. Doubling the limit therefore ends this state. `ino` must have a history. */
bool tree_history_is_short(const struct tree *tree, uint64_t ino, int64_t now_ns);

/* Finds the nearest directory with a history setting, searching upward from an absolute path. The path need not exist.
 * Sets *out_dir_len to the length of the directory's path, which is 0 for the root. Fails with ERR_ACCESS,
 * ERR_BAD_NAME, ERR_NAME_TOO_LONG or ERR_NO_HISTORY. After ERR_NO_HISTORY, out->ino is the directory that excludes the
 * path, or UINT64_MAX. */
enum err tree_history_find(struct tree *tree, struct node_name path,
                           const struct tree_identity *who, struct tree_history *out,
                           size_t *out_dir_len);

/* Finds the zxid of the state that was current at time_ns. Fails with ERR_HISTORY_EXPIRED if the history does not reach
 * back that far. */
enum err tree_history_zxid_at(struct tree *tree, const struct tree_history *history,
                              int64_t time_ns, uint64_t *out);

/* Lists a directory as it was in the past. Returns true at the end of the listing. One call examines a limited number
 * of names and advances *cookie past them. If none of these names existed at that time, the call lists nothing. The
 * caller gets `dir` from tree_children, by passing a cookie of UINT64_MAX. */
bool tree_past_children(struct tree *tree, const struct node_attr *dir, uint64_t *cookie,
                        tree_child_fn *each, void *arg);

/* A change in a history; the fields are those of wire.proto's LoggedChange. Paths are relative to the directory with
 * the history. The path of that directory is empty; other paths have a slash before each name. */
struct tree_logged {
    uint64_t zxid;
    int64_t time_ns;
    struct node_name writer;
    struct node_name note;       /* MultiOp.note */
    struct node_name stop_cause; /* RolloutOp.stop_cause */
    enum change_kind kind;
    struct node_name path;
    struct node_name to_path;
    uint64_t ino;
    enum node_kind node_kind;
    uint64_t data_bytes;
    uint32_t mode;
    uint32_t uid;
    uint32_t gid;
    bool replaced;
    bool exchanged;
    bool permissions;
};

/* A read position in a history. A history is read from the newest log entry to the oldest. `zxid` is the entry to read
 * next, and `skip` is the number of its changes that were already read. */
struct tree_log_cursor {
    uint64_t zxid;
    uint32_t skip;
};

/* Calls each() for the changes at and below a relative path. Renames of the path's ancestors are included. Starts at
 * the cursor and advances it. Stops when each() returns false, or when the work limit of one iteration is reached. Returns
 * true at the end of the history. The change is valid during the call, and each() is allowed to read the tree.
 * Permissions are not checked. */
typedef bool tree_logged_fn(void *arg, const struct tree_logged *change);
bool tree_history_log(struct tree *tree, const struct tree_history *history, struct node_name path,
                      struct tree_log_cursor *cursor, tree_logged_fn *each, void *arg);

/* Returns the zxid of the newest change that tree_history_log lists for this path. If there is no such change, returns
 * the zxid at which the history started. If the path is too deep for the journal's index, the search might stop at its
 * work limit. The result is then the last zxid searched, which is only an upper bound. */
uint64_t tree_history_newest(struct tree *tree, const struct tree_history *history,
                             struct node_name path);

/* Finds a history that needs an ExpireOp when the ensemble's age is `age_ms`. Returns false if there is none. The
 * search begins at `ino` and wraps around. The leader calls this function. */
bool tree_history_due(struct tree *tree, uint64_t ino, uint64_t age_ms, uint64_t *out_ino);

/* True if a caller who knows only the path `known` can find the path of `at` by listing directories. A directory that allows
 * search but no reading keeps its names secret. `at` may be in the past. */
bool tree_is_discoverable(struct tree *tree, const struct tree_address *at,
                          const struct tree_identity *who, struct node_name known);
