/* SPDX-License-Identifier: Apache-2.0
 *
 * An interval tree that finds conflicts among thousands of locks.
 *
 * The locks are the leaves of a binary tree, sorted by start. Each tree node stores the highest end and the lowest zxid
 * of the locks in its subtree. So a search can skip a subtree if all its locks end before the wanted range. A subtree
 * is also skipped if all its zxids are too high for the search. A second tree holds only the write locks, because a
 * read request conflicts only with those.
 *
 * Invariant: the children of node i are 2i and 2i + 1, and the leaves start at index `leaves`. The leaf of a lock that
 * is not in the tree has NO_ZXID.
 */
#include "server/tree/locks/lock.h"

#define ROOT    1u
#define NO_ZXID UINT64_MAX

struct span_place {
    uint64_t start;
    uint32_t i; /* index in the list */
};

struct span_node {
    uint64_t end;  /* highest end in the subtree */
    uint64_t zxid; /* lowest zxid in the subtree, or NO_ZXID if it is empty */
};

static int compare(const void *a, const void *b)
{
    const struct span_place *left = a;
    const struct span_place *right = b;

    if (left->start != right->start) {
        return left->start < right->start ? -1 : 1;
    }
    return left->i < right->i ? -1 : left->i > right->i;
}

static struct span_node *new_nodes(size_t leaves)
{
    struct span_node *nodes = xreallocarray(NULL, 2 * leaves, sizeof(*nodes));

    for (size_t i = 0; i < 2 * leaves; i++) {
        nodes[i] = (struct span_node){.zxid = NO_ZXID};
    }
    return nodes;
}

void lock_spans_init(struct lock_spans *spans, const struct buffer *list)
{
    size_t count = lock_list_count(list);

    CHECK_OP(count, <, UINT32_MAX / 2);
    *spans = (struct lock_spans){.list = list, .leaves = 1};
    while (spans->leaves < count) {
        spans->leaves *= 2;
    }
    spans->places = xcalloc(spans->leaves, sizeof(*spans->places));
    spans->place_of = xcalloc(spans->leaves, sizeof(*spans->place_of));
    spans->writes = new_nodes(spans->leaves);
    spans->all = new_nodes(spans->leaves);
    for (size_t i = 0; i < count; i++) {
        spans->places[i] =
            (struct span_place){.start = lock_list_at(list, i)->start, .i = (uint32_t)i};
    }
    qsort(spans->places, count, sizeof(*spans->places), compare);
    for (size_t place = 0; place < count; place++) {
        spans->place_of[spans->places[place].i] = (uint32_t)place;
    }
}

void lock_spans_done(struct lock_spans *spans)
{
    free(spans->places);
    free(spans->place_of);
    free(spans->writes);
    free(spans->all);
    *spans = (struct lock_spans){.list = NULL};
}

static void set(struct span_node *nodes, size_t leaf, struct span_node node)
{
    nodes[leaf] = node;
    for (size_t i = leaf / 2; i >= ROOT; i /= 2) {
        const struct span_node *left = &nodes[2 * i];
        const struct span_node *right = &nodes[2 * i + 1];
        nodes[i].end = MAX(left->end, right->end);
        nodes[i].zxid = MIN(left->zxid, right->zxid);
    }
}

static void set_lock(struct lock_spans *spans, size_t i, struct span_node node)
{
    size_t leaf = spans->leaves + spans->place_of[i];

    set(spans->all, leaf, node);
    if (lock_list_at(spans->list, i)->type == LOCK_WRITE) {
        set(spans->writes, leaf, node);
    }
}

void lock_spans_add(struct lock_spans *spans, size_t i)
{
    const struct tree_lock *lock = lock_list_at(spans->list, i);

    set_lock(spans, i, (struct span_node){.end = lock->end, .zxid = lock->zxid});
}

void lock_spans_remove(struct lock_spans *spans, size_t i)
{
    set_lock(spans, i, (struct span_node){.zxid = NO_ZXID});
}

/* Returns the first tree node after the subtree of node `i`, or ROOT if there is none. */
static size_t node_after(size_t i)
{
    while (i % 2 != 0 && i != ROOT) {
        i /= 2;
    }
    return i == ROOT ? ROOT : i + 1;
}

bool lock_spans_find(const struct lock_spans *spans, const struct tree_lock *wanted, uint64_t below,
                     size_t *out)
{
    const struct span_node *nodes = wanted->type == LOCK_WRITE ? spans->all : spans->writes;
    size_t i = ROOT;

    do {
        bool is_none = nodes[i].zxid >= below || nodes[i].end < wanted->start;
        if (!is_none && i < spans->leaves) {
            i *= 2;
            continue;
        }
        if (!is_none) {
            const struct span_place *place = &spans->places[i - spans->leaves];
            if (place->start > wanted->end) {
                return false; /* all later locks start after the range too */
            }
            if (lock_conflicts(lock_list_at(spans->list, place->i), wanted)) {
                *out = place->i;
                return true;
            }
        }
        i = node_after(i);
    } while (i != ROOT);
    return false;
}
