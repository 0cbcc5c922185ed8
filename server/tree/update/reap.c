/* SPDX-License-Identifier: Apache-2.0
 *
 * Removes containers that have lost their last child, and nodes whose time to live has expired. The leader finds the
 * due nodes and lists them in a ReapOp; only that entry removes them.
 *
 * A time to live is measured against the age of the ensemble rather than the date, because a wrong clock or touch(1)
 * can set a date to anything. The leader takes the age from its monotonic clock and puts it into each ReapOp. Other
 * commands do not carry the age. A node's "start" is the age at which its time to live begins. A write does not know
 * the age, so it clears the start, and the next ReapOp sets a new start. A node can therefore expire late, but never
 * early.
 *
 * Invariants:
 *   1. A node has a 'G' row exactly if it is a container or has a time to live.
 *   2. A node is removed only if its rows and the entry show that it is due. The leader's list alone is not enough.
 *   3. The 'G' row of a node with a time to live holds its start, or is empty. Before FEATURE_GUARDS dates are used,
 *      and all 'G' rows are empty.
 */
#include "server/tree/update/reap.h"
#include "server/tree/ops/operation.h"
#include "server/tree/update/dir.h"

#define NS_PER_MS 1000000
/* The maximum interval between two log entries that record the ensemble's age, while any node depends on that age. It
 * limits the loss when all replicas restart, because the age then continues from the last recorded value. */
#define AGE_RECORD_MS 600000u

static bool is_reapable(const struct node_attr *attr)
{
    return attr->container || attr->ttl_ms != 0;
}

void reapable_added(struct tree *tree, const struct node_attr *attr)
{
    if (is_reapable(attr)) {
        row_put(tree, key_of(REAPABLE_ROW, attr->ino), "", 0);
    }
}

void reapable_removed(struct tree *tree, const struct node_attr *attr)
{
    if (is_reapable(attr)) {
        row_remove(tree, key_of(REAPABLE_ROW, attr->ino));
    }
}

/* ---- the age ---- */

/* Reads the ensemble age stored in a row. Returns false if the row is missing or empty. */
static bool get_age(struct tree *tree, struct row_key key, uint64_t *out_ms)
{
    const struct buffer *row = row_read(tree, key);

    if (row == NULL || row->len == 0) {
        return false;
    }
    CHECK_OP(row->len, ==, 8);
    *out_ms = get_be64(row->data);
    return true;
}

uint64_t tree_age_ms(struct tree *tree)
{
    return row_number(tree, AGE_KEY);
}

uint64_t age_raise(struct tree *tree, uint64_t age_ms)
{
    uint64_t recorded_ms = tree_age_ms(tree);

    if (age_ms <= recorded_ms) {
        return recorded_ms;
    }
    row_put_number(tree, AGE_KEY, age_ms);
    return age_ms;
}

bool age_is_due(struct tree *tree, uint64_t age_ms)
{
    return age_ms > tree_age_ms(tree) + AGE_RECORD_MS;
}

void reapable_renew(struct tree *tree, const struct node_attr *attr)
{
    uint64_t start_ms = 0;

    if (tree->feature_level >= FEATURE_GUARDS && attr->ttl_ms != 0 &&
        get_age(tree, key_of(REAPABLE_ROW, attr->ino), &start_ms)) {
        reapable_added(tree, attr);
    }
}

/* ---- due nodes ---- */

enum due {
    DUE_NOT,
    DUE_START, /* the time to live has not started yet */
    DUE_REMOVE,
};

/* `now` is the ensemble's age in ms. Below FEATURE_GUARDS it is the date in ns. */
static enum due due_of(struct tree *tree, const struct node_attr *attr, int64_t now)
{
    uint64_t start_ms = 0;

    if (!is_reapable(attr)) {
        return DUE_NOT;
    }
    if (attr->container) {
        return attr->children == 0 && attr->creates != 0 ? DUE_REMOVE : DUE_NOT;
    }
    if (tree->feature_level < FEATURE_GUARDS) {
        /* The node is due if mtime + ttl < now. That sum could overflow, because the mtime can have any value. So
         * subtract the ttl from `now` instead, which is safe because TTL_MS_MAX is far below 2^63 ns. */
        return attr->children == 0 && now - (int64_t)attr->ttl_ms * NS_PER_MS > attr->mtime_ns
                   ? DUE_REMOVE
                   : DUE_NOT;
    }
    if (!get_age(tree, key_of(REAPABLE_ROW, attr->ino), &start_ms)) {
        return DUE_START;
    }
    return attr->children == 0 && (uint64_t)now > start_ms + attr->ttl_ms ? DUE_REMOVE : DUE_NOT;
}

bool reap_is_valid(const void *message)
{
    const Wire__ReapOp *op = message;

    return op->n_inos != 0 && op->n_inos <= REAP_MAX;
}

enum err tree_reap(struct apply *apply, const void *message)
{
    const Wire__ReapOp *op = message;
    struct tree *tree = apply->tree;
    struct place *at = &tree->scratch.at;
    uint64_t age_ms = tree->feature_level >= FEATURE_GUARDS ? age_raise(tree, op->age_ms) : 0;
    int64_t now = tree->feature_level >= FEATURE_GUARDS ? (int64_t)age_ms : apply->now_ns;

    for (size_t i = 0; i < op->n_inos; i++) {
        enum due due =
            place_load(tree, op->inos[i], at) ? due_of(tree, &at->node->attr, now) : DUE_NOT;
        if (due == DUE_START) {
            row_put_number(tree, key_of(REAPABLE_ROW, op->inos[i]), age_ms);
        } else if (due == DUE_REMOVE) {
            tree_dir_drop(apply, at);
        }
    }
    return ERR_OK;
}

/* ---- for the leader ---- */

uint64_t tree_due(struct tree *tree, uint64_t after, size_t count_max, int64_t now,
                  void (*each)(void *arg, uint64_t ino), void *arg)
{
    struct buffer *inos = &tree->scratch.list;
    struct node *node = &tree->scratch.walker;
    bool is_age_due = tree->feature_level >= FEATURE_GUARDS && age_is_due(tree, (uint64_t)now);
    uint64_t last = 0;

    row_scan_numbers(tree, key_of(REAPABLE_ROW, after + 1), count_max, inos);
    for (size_t i = 0; i < inos->len; i += 8) {
        last = get_be64(inos->data + i);
        CHECK(node_load(tree, last, node));
        if (due_of(tree, &node->attr, now) != DUE_NOT || (is_age_due && node->attr.ttl_ms != 0)) {
            each(arg, last);
            is_age_due = false;
        }
    }
    return inos->len == 8 * count_max ? last : 0;
}
