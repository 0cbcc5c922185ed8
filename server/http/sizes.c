/* SPDX-License-Identifier: Apache-2.0
 *
 * A breadth-first walk. The queue holds paths, because a read by path checks the permissions of all ancestors.
 */
#include "server/http/sizes.h"

#include <string.h>
#include <sys/param.h>

#include "server/http/answer.h"
#include "server/tree/nodes/guarded.h"

#define WORK_MAX       5000u /* a node costs 1, which is one or two microseconds */
#define WORK_DIRECTORY 8u

/* An item of the queue. The path follows. */
struct item {
    struct size_sum *sum;
    size_t path_len;
};

struct walk {
    struct sizes *sizes;
    struct size_sum *sum;
    struct node_name dir;
    size_t work_left; /* for this directory */
};

void sizes_ask(struct sizes *sizes, struct node_name dir, struct node_name name,
               struct size_sum *sum)
{
    size_t dir_len = dir.len > 1 ? dir.len : 0;
    const struct item item = {.sum = sum, .path_len = dir_len + 1 + name.len};

    if (item.path_len > PATH_BYTES_MAX) {
        sum->is_partial = true;
        return;
    }
    uint8_t *room = buffer_reserve(&sizes->queue, sizeof item + item.path_len);
    room = mempcpy(mempcpy(room, &item, sizeof item), dir.bytes, dir_len);
    *room = '/';
    memcpy(room + 1, name.bytes, name.len);
    sizes->queue.len += sizeof item + item.path_len;
}

static bool add_child(void *arg, const uint8_t *name, size_t name_len, uint64_t cookie, bool same,
                      const struct node_attr *attr)
{
    struct walk *walk = arg;

    (void)cookie;
    if (walk->work_left == 0 && !same) {
        return false;
    }
    walk->work_left -= MIN(walk->work_left, 1);
    walk->sum->bytes += attr->data_bytes;
    walk->sum->nodes++;
    if (attr->children != 0) {
        sizes_ask(walk->sizes, walk->dir, (struct node_name){.len = name_len, .bytes = name},
                  walk->sum);
    }
    return true;
}

void sizes_add_up(struct sizes *sizes, struct tree *tree)
{
    const struct tree_identity who = anonymous();
    size_t work_left = WORK_MAX;
    uint8_t path[PATH_BYTES_MAX]; /* a copy, because the queue moves when it grows */
    struct item item;

    for (size_t at = 0; at < sizes->queue.len; at += sizeof item + item.path_len) {
        memcpy(&item, sizes->queue.data + at, sizeof item);
        memcpy(path, sizes->queue.data + at + sizeof item, item.path_len);
        const struct tree_address dir = {.path = path, .path_len = item.path_len};
        size_t share = work_left / 2;
        struct walk walk = {sizes, item.sum, {.len = item.path_len, .bytes = path}, share};
        struct node_attr attr;
        bool is_end = false;
        if (share == 0 ||
            tree_try_children(tree, &dir, &who, 0, add_child, &walk, &attr, &is_end) != ERR_OK ||
            !is_end) {
            item.sum->is_partial = true;
        }
        work_left -= MIN(work_left, share - walk.work_left + WORK_DIRECTORY);
    }
    buffer_done(&sizes->queue);
}
