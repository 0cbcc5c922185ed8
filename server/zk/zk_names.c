/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the names of a changing directory in pages, without storing them.
 *
 * The read proceeds in cookie order, so each change is either behind the cursor or ahead of it.
 *   - Counting: a change behind the cursor adjusts the count at once. A change ahead of the cursor needs no action,
 *     because the read will see it later. So the count is correct for the moment when the read ends.
 *   - Writing the names that existed at a past moment: the read skips a name whose row shows that it was added after
 *     that moment. If one of the wanted names is removed ahead of the cursor, it is written at once, because the read
 *     would miss it.
 *
 * Invariant: when writing ends, exactly the names of that moment have been written.
 */
#include "common/base/check.h"
#include "server/tree/nodes/guarded.h"
#include "server/zk/zk_internal.h"

#define LENGTH_BYTES 4u /* length prefix of each name */

void zk_names_write(struct zk_names *names, const struct tree *tree, const struct node_attr *dir,
                    struct buffer *to)
{
    *names = (struct zk_names){.ino = dir->ino,
                               .count = dir->children,
                               .is_writing = true,
                               .moment = tree_now(tree),
                               .out = {.buffer = to}};
}

static void write_name(struct zk_names *names, const uint8_t *name, size_t len)
{
    CHECK_OP(names->count, >, 0u);
    names->count--;
    zk_name_put(&names->out, name, len);
}

/* ---- reading ---- */

struct page {
    struct zk_names *names;
    size_t left;
};

static bool read_name(void *arg, const uint8_t *name, size_t name_len, uint64_t cookie, bool same,
                      const struct node_attr *attr)
{
    struct page *page = arg;
    struct zk_names *names = page->names;

    if (page->left == 0 && !same) {
        return false;
    }
    zk_spend(&page->left, 1);
    names->cookie = cookie;
    if (!names->is_writing) {
        names->count++;
        names->bytes += LENGTH_BYTES + zk_name_len(name, name_len);
    } else if (tree_was_named(&names->moment, attr->ino, attr->moved)) {
        write_name(names, name, name_len);
    }
    return names->out.err == ERR_OK;
}

enum err zk_names_read(struct zk_names *names, struct tree *tree, size_t *left, bool *out_end)
{
    struct tree_address at = {.ino = names->ino};
    struct page page = {.names = names, .left = *left};
    struct node_attr attr = {.children = 0};
    enum err err =
        tree_try_children(tree, &at, &zk_trusted, names->cookie, read_name, &page, &attr, out_end);

    *left = page.left;
    if (err == ERR_NOT_DIR || (err == ERR_STALE && names->is_writing)) {
        /* Neither case is an error. ERR_NOT_DIR means a file, which has no children. ERR_STALE means that the directory
         * was emptied and removed during the read. zk_names_changed has already written the names that were removed. */
        err = ERR_OK;
        *out_end = true;
    }
    err = names->out.err != ERR_OK ? names->out.err : err;
    if (err == ERR_OK && *out_end) {
        CHECK_OP(names->count, ==, names->is_writing ? 0 : attr.children);
        names->ino = UINT64_MAX;
    }
    return err;
}

/* ---- concurrent changes ---- */

size_t zk_name_steps(const struct tree_change *change,
                     struct zk_name_step out[static ZK_NAME_STEPS_MAX])
{
    size_t count = 0;

    if (change->kind == CHANGE_CREATED) {
        out[count++] = (struct zk_name_step){change->parent, change->name, .is_added = true};
    }
    if (change->kind == CHANGE_REMOVED || change->kind == CHANGE_RENAMED) {
        out[count++] = (struct zk_name_step){change->parent, change->name, .ino = change->ino,
                                             .moved = change->moved};
    }
    if (change->kind == CHANGE_RENAMED) {
        if (change->exchanged) {
            out[count++] = (struct zk_name_step){change->parent, change->name, .is_added = true};
        }
        if (change->replaced || change->exchanged) {
            out[count++] =
                (struct zk_name_step){change->to_parent, change->to_name,
                                      .ino = change->replaced_attr.ino, .moved = change->to_moved};
        }
        out[count++] = (struct zk_name_step){change->to_parent, change->to_name, .is_added = true};
    }
    return count;
}

static void follow(struct zk_names *names, const struct zk_name_step *step)
{
    bool is_behind = tree_cookie(step->name) <= names->cookie;

    if (!names->is_writing && is_behind) {
        size_t bytes = LENGTH_BYTES + zk_name_len(step->name.bytes, step->name.len);
        names->count = step->is_added ? names->count + 1 : names->count - 1;
        names->bytes = step->is_added ? names->bytes + bytes : names->bytes - bytes;
    } else if (names->is_writing && !is_behind && !step->is_added &&
               tree_was_named(&names->moment, step->ino, step->moved)) {
        write_name(names, step->name.bytes, step->name.len);
    }
}

void zk_names_changed(struct zk_names *names, const struct tree_change *change)
{
    struct zk_name_step steps[ZK_NAME_STEPS_MAX];
    size_t count = zk_name_steps(change, steps);

    for (size_t i = 0; i < count; i++) {
        if (steps[i].dir == names->ino) {
            follow(names, &steps[i]);
        }
    }
}
