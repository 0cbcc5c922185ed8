/* SPDX-License-Identifier: Apache-2.0
 *
 * ZooKeeper's quotas, which are stored as nodes below /zookeeper/quota.
 *
 * A quota applies to a path, not to a particular node. All its state is in the nodes below /zookeeper/quota, which are
 * looked up for each change. So restarts, snapshots, renames and rollbacks need no special handling. The usage counts
 * are the data of the zookeeper_stats node, and are updated in the same log entry as the nodes that they count. As in
 * ZooKeeper 3.8, such an update leaves version, mzxid and mtime alone and fires no ZooKeeper watch. Mounts are still
 * notified. Since mzxid does not change, they detect the new data by azxid (node_attr.counts).
 *
 * A hard-linked file counts as a node, with all its data, at each name, because ZooKeeper clients see a node at each.
 *
 * As in ZooKeeper, if quotas are nested, a change is charged only to the deepest one. However, the initial count of a
 * new zookeeper_stats covers the whole subtree, including the parts under deeper quotas.
 *
 * A path with more than 100,000 nodes cannot get a zookeeper_stats, because one entry would have to count them all. For the
 * same reason, a directory with children cannot be renamed across a quota.
 *
 * Invariant: while tree->zk_quota.is_known is set, tree->zk_quota.root is the ino of /zookeeper/quota if that node has
 * children, and 0 otherwise.
 */
#include <inttypes.h>
#include <stdio.h>

#include "server/tree/tree_internal.h"
#include "server/tree/update/attr.h"
#include "server/tree/update/event.h"
#include "server/tree/update/quota.h"

static const struct node_name limits_name = {.len = 16,
                                             .bytes = (const uint8_t *)"zookeeper_limits"};
static const struct node_name stats_name = {.len = 15, .bytes = (const uint8_t *)"zookeeper_stats"};

/* The numbers in a zookeeper_limits or zookeeper_stats node (ZooKeeper's StatsTrack). A missing number is -1. */
struct numbers {
    int64_t count;
    int64_t bytes;
    int64_t count_hard;
    int64_t bytes_hard;
};

/* ---- /zookeeper/quota ---- */

static void find_root(struct tree *tree)
{
    struct tree_zk_quota *places = &tree->zk_quota;
    struct node *node = &tree->scratch.walker;

    *places = (struct tree_zk_quota){.is_known = true};
    if (node_load_child(tree, ROOT_INO, name_of("zookeeper", 9), node)) {
        places->zookeeper = node->attr.ino;
        if (node_load_child(tree, places->zookeeper, name_of("quota", 5), node)) {
            places->quota = node->attr.ino;
            places->root = node->attr.children != 0 ? node->attr.ino : 0;
        }
    }
}

/* Returns the ino of /zookeeper/quota, or 0 if there are no quotas. */
static uint64_t root_of(struct tree *tree)
{
    if (tree->feature_level < FEATURE_ZOOKEEPER) {
        return 0; /* older replicas do not maintain quota counts */
    }
    if (!tree->zk_quota.is_known) {
        find_root(tree);
    }
    return tree->zk_quota.root;
}

void zk_quota_names_changed(struct tree *tree, uint64_t dir)
{
    struct tree_zk_quota *places = &tree->zk_quota;

    if (dir == ROOT_INO || dir == places->zookeeper || dir == places->quota) {
        places->is_known = false;
    }
}

/* ---- a stack of the names in a path ---- */

static void push(struct tree *tree, struct node_name name)
{
    append(&tree->zk_quota_memory.names, name.bytes, name.len);
    append_number(&tree->zk_quota_memory.names, name.len, 2);
}

/* Pops the name that was pushed last. The name is valid until the next push. Returns false if the stack is empty. */
static bool pop(struct tree *tree, struct node_name *out)
{
    struct buffer *names = &tree->zk_quota_memory.names;

    if (names->len == 0) {
        return false;
    }
    size_t len = get_be16(names->data + names->len - 2);
    names->len -= len + 2;
    *out = name_of(names->data + names->len, len);
    return true;
}

/* Walks up from the node `ino` to `top` and pushes each name. The name of `top` is not pushed. Returns false if the
 * node is not below `top`. */
static bool push_path(struct tree *tree, uint64_t ino, uint64_t top)
{
    for (uint64_t steps = 0; ino != top; steps++) {
        const struct buffer *row = ino != ROOT_INO ? row_read(tree, key_of(PATH_ROW, ino)) : NULL;
        struct node_name name;
        CHECK_OP(steps, <=, tree->node_count);
        if (row == NULL) {
            return false;
        }
        ino = path_row_decode(row, &name);
        push(tree, name);
    }
    return true;
}

/* ---- the quota that covers a name ---- */

/* Finds the deepest quota that covers `name` in `dir`. Returns the ino of the quota's directory, or 0 if there is none.
 * Sets *out_is_whole if /zookeeper/quota/PATH exists, where PATH is the path of `name`. If it does not exist, no
 * descendant of `name` has a quota. */
static uint64_t find(struct tree *tree, uint64_t dir, struct node_name name, bool *out_is_whole)
{
    struct node *node = &tree->scratch.walker;
    uint64_t at = root_of(tree);
    uint64_t found = 0;
    struct node_name next;

    *out_is_whole = false;
    if (at == 0 || name.len == 0) {
        return 0; /* an empty name means the root or an unused step */
    }
    buffer_clear(&tree->zk_quota_memory.names);
    push(tree, name);
    CHECK(push_path(tree, dir, ROOT_INO));
    while (pop(tree, &next)) {
        if (!node_load_child(tree, at, next, node)) {
            return found;
        }
        at = node->attr.ino;
        bool has_limits =
            node->attr.children != 0 && row_read(tree, key_of_child(at, limits_name)) != NULL;
        found = has_limits ? at : found;
    }
    *out_is_whole = true;
    return found;
}

/* ---- parsing limits and counts ---- */

static bool parse_number(const char *text, size_t len, int64_t *out)
{
    bool is_negative = len != 0 && text[0] == '-';
    size_t at = is_negative || (len != 0 && text[0] == '+') ? 1 : 0;
    uint64_t max = (uint64_t)INT64_MAX + (is_negative ? 1 : 0);
    uint64_t number = 0;

    if (at == len) {
        return false;
    }
    for (; at < len; at++) {
        uint64_t digit = (uint64_t)(text[at] - '0');
        if (text[at] < '0' || text[at] > '9' || number > (max - digit) / 10) {
            return false;
        }
        number = number * 10 + digit;
    }
    *out = (int64_t)(is_negative ? 0 - number : number);
    return true;
}

/* Parses "KEY=NUMBER". Ignores any text after a second '='. */
static bool parse_pair(const char *text, size_t len, struct numbers *out)
{
    static const struct {
        const char *key;
        size_t offset;
    } keys[] = {
        {"count", offsetof(struct numbers, count)},
        {"bytes", offsetof(struct numbers, bytes)},
        {"countHardLimit", offsetof(struct numbers, count_hard)},
        {"byteHardLimit", offsetof(struct numbers, bytes_hard)},
    };
    const char *sign = memchr(text, '=', len);
    size_t key_len = sign != NULL ? (size_t)(sign - text) : len;
    const char *value = sign != NULL ? sign + 1 : text;
    size_t left = sign != NULL ? len - key_len - 1 : 0;
    const char *end = left != 0 ? memchr(value, '=', left) : NULL;
    int64_t number = 0;

    if (!parse_number(value, end != NULL ? (size_t)(end - value) : left, &number)) {
        return false;
    }
    for (size_t i = 0; i < sizeof(keys) / sizeof(keys[0]); i++) {
        if (strlen(keys[i].key) == key_len && memcmp(keys[i].key, text, key_len) == 0) {
            memcpy((char *)out + keys[i].offset, &number, sizeof(number));
        }
    }
    return true;
}

/* Loads the child `name` of a quota's directory into tree->scratch.walker and parses the numbers in its data. Returns
 * false if the child is missing or its data is invalid. */
static bool load(struct tree *tree, uint64_t quota, const struct node_name *name,
                 struct numbers *out)
{
    struct node *node = &tree->scratch.walker;

    *out = (struct numbers){-1, -1, -1, -1};
    if (!node_load_child(tree, quota, *name, node) ||
        (node->attr.kind != NODE_PLAIN && node->attr.kind != NODE_FILE) ||
        !node_data_is_inline(node->attr.data_bytes)) {
        return false;
    }
    const char *text = (const char *)node_inline_data(node);
    size_t len = (size_t)node->attr.data_bytes;
    for (size_t from = 0, at = 0; at <= len; at++) {
        /* Newlines are separators too, because `echo` in a mount appends one. */
        if (at == len || text[at] == ',' || text[at] == ';' || text[at] == '\n') {
            if (at > from && !parse_pair(text + from, at - from, out)) {
                return false;
            }
            from = at + 1;
        }
    }
    return true;
}

static size_t print_stats(char *text, int64_t count, int64_t bytes)
{
    int len = snprintf(text, STATS_TEXT_BYTES, "count=%" PRId64 ",bytes=%" PRId64, count, bytes);

    CHECK(len > 0 && (size_t)len < STATS_TEXT_BYTES);
    return (size_t)len;
}

static int64_t sum(int64_t a, int64_t b)
{
    return (int64_t)((uint64_t)a + (uint64_t)b); /* wraps as in Java: a client may set any number */
}

/* ---- counting ---- */

enum err zk_quota_count_all(struct tree *tree, uint64_t dir, struct node_name name, char *text,
                            bool *out_is)
{
    struct node *node = &tree->scratch.walker;
    struct tree_quota counts = {.ino = ROOT_INO};
    uint64_t root = root_of(tree);
    struct node_name next;
    bool exists = true;
    enum err err = ERR_OK;

    buffer_clear(&tree->zk_quota_memory.names);
    *out_is =
        root != 0 && dir != root && name_equals(name, stats_name) && push_path(tree, dir, root);
    if (!*out_is) {
        return ERR_OK;
    }
    node->attr.ino = ROOT_INO;
    while (exists && pop(tree, &next)) {
        exists = node_load_child(tree, node->attr.ino, next, node);
    }
    if (exists) {
        err = quota_count_below(tree, &node->attr, &counts, /* linked */ NULL);
        counts.nodes++; /* ZooKeeper counts the path itself */
    }
    (void)print_stats(text, (int64_t)counts.nodes, (int64_t)counts.bytes);
    return err;
}

/* The total change in usage of one quota. */
struct charge {
    uint64_t quota;
    int64_t nodes;
    int64_t bytes;
};

/* Adds a step's usage to the charge for the quota that covers it. Creates that charge if needed. */
static void add_step(struct tree *tree, const struct zk_quota_step *step)
{
    struct buffer *charges = &tree->zk_quota_memory.charges;
    bool is_whole = false;
    struct charge charge = {find(tree, step->dir, step->name, &is_whole), step->nodes, step->bytes};

    for (size_t at = 0; at < charges->len; at += sizeof(charge)) {
        struct charge *known = (void *)(charges->data + at);
        if (known->quota == charge.quota) {
            known->nodes += charge.nodes;
            known->bytes += charge.bytes;
            return;
        }
    }
    if (charge.quota != 0) {
        append(charges, &charge, sizeof(charge));
    }
}

/* Totals the effect of a change on each quota. Sets *out to an array with one charge per affected quota, and returns
 * the array's length. The array is valid until the next call. */
static size_t sum_up(struct tree *tree, const struct zk_quota_change *change,
                     const struct charge **out)
{
    struct buffer *charges = &tree->zk_quota_memory.charges;

    if (root_of(tree) == 0) {
        return 0;
    }
    size_t names = change->written != NULL ? link_names(tree, change->written) : 0;
    buffer_clear(charges);
    for (size_t i = 0; i < names; i++) {
        const struct link_name *name = link_name_at(tree, i);
        add_step(tree, &(struct zk_quota_step){name->parent, name->name, 0, change->growth});
    }
    add_step(tree, &change->at);
    add_step(tree, &change->to);
    *out = (const void *)charges->data;
    return charges->len / sizeof(struct charge);
}

static void charge_one(struct apply *apply, const struct charge *charge)
{
    struct tree *tree = apply->tree;
    struct node *node = &tree->scratch.walker;
    struct numbers stats;
    struct data_patch patch;
    char text[STATS_TEXT_BYTES];

    if ((charge->nodes == 0 && charge->bytes == 0) ||
        !load(tree, charge->quota, &stats_name, &stats)) {
        return;
    }
    size_t len =
        print_stats(text, sum(stats.count, charge->nodes), sum(stats.bytes, charge->bytes));
    data_patch_begin(&patch, tree, node, /* kept */ 0, len);
    while (data_patch_next(&patch)) {
        data_patch_write(&patch, 0, (const uint8_t *)text, len);
    }
    node->attr.counts = true;
    attr_touch(apply, &node->attr);
    node_store(tree, node);
    tree_event_add_each(apply, CHANGE_DATA, node, /* truncated */ false);
}

void zk_quota_charge(struct apply *apply, const struct zk_quota_change *change)
{
    const struct charge *charges = NULL;
    size_t count = sum_up(apply->tree, change, &charges);

    for (size_t i = 0; i < count; i++) {
        charge_one(apply, &charges[i]);
    }
}

/* ---- limits ---- */

/* Checks one count against its limits. As in ZooKeeper, the soft limit applies only if there is no hard limit. */
static enum err check_limit(struct tree *tree, uint64_t limits_ino, bool is_bytes, int64_t soft,
                            int64_t hard, int64_t wanted)
{
    int64_t max = hard > -1 ? hard : soft;

    if (max <= -1 || wanted <= max) {
        return ERR_OK;
    }
    tree->output.over = (struct tree_quota_excess){.limits = limits_ino,
                                                   .is_hard = hard > -1,
                                                   .is_bytes = is_bytes,
                                                   .max = max,
                                                   .wanted = wanted};
    return hard > -1 ? ERR_QUOTA : ERR_OK;
}

static enum err check_one(struct tree *tree, const struct charge *charge)
{
    struct numbers limits;
    struct numbers stats;
    enum err err = ERR_OK;

    if (charge->nodes < 0 || !load(tree, charge->quota, &limits_name, &limits)) {
        return ERR_OK;
    }
    uint64_t ino = tree->scratch.walker.attr.ino;
    if (!load(tree, charge->quota, &stats_name, &stats)) {
        return ERR_OK;
    }
    if (charge->nodes != 0) {
        err = check_limit(tree, ino, /* bytes */ false, limits.count, limits.count_hard,
                          sum(stats.count, charge->nodes));
    }
    if (err == ERR_OK && charge->bytes != 0) {
        err = check_limit(tree, ino, /* bytes */ true, limits.bytes, limits.bytes_hard,
                          sum(stats.bytes, charge->bytes));
    }
    return err;
}

enum err zk_quota_check(struct apply *apply, const struct zk_quota_change *change)
{
    const struct charge *charges = NULL;
    size_t count = apply->enforces_limits ? sum_up(apply->tree, change, &charges) : 0;
    enum err err = ERR_OK;

    for (size_t i = 0; i < count && err == ERR_OK; i++) {
        err = check_one(apply->tree, &charges[i]);
    }
    return err;
}

enum err zk_quota_check_move(struct tree *tree, const struct node *node, uint64_t to_dir,
                             struct node_name to_name)
{
    bool from_is_whole = false;
    bool to_is_whole = false;

    if (node->attr.children == 0 || root_of(tree) == 0) {
        return ERR_OK;
    }
    uint64_t from = find(tree, node->attr.parent, node->name, &from_is_whole);
    uint64_t to = find(tree, to_dir, to_name, &to_is_whole);
    return from == to && !from_is_whole && !to_is_whole ? ERR_OK : ERR_CROSS_QUOTA;
}
