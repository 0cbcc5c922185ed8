/* SPDX-License-Identifier: Apache-2.0
 *
 * A directory may be older than the moment and yet be missing from the past subtree. Either the history does not show
 * it ("unseen"), or it had another path at that time. The journal tells which path it had. See restore_unseen.h.
 */
#include "fs/ctl/restore_unseen.h"

#include <string.h>

#include "common/omap.h"
#include "fs/ctl/journal.h"

/* Follows the renames of a path back to the moment, and looks it up there. */
static enum err is_unseen(struct ctl *ctl, const char *path, uint64_t zxid, bool *out)
{
    struct journal journal = {.ctl = ctl, .scope = path};
    size_t later = 0; /* changes after the moment */
    enum err err = ERR_OK;

    while (err == ERR_OK && later == journal.count && !journal.is_complete) {
        err = journal_read(&journal, journal.count + 1);
        while (later < journal.count && journal.changes[later].logged->zxid > zxid) {
            later++;
        }
    }
    if (err == ERR_OK) {
        const char *then = later < journal.count ? journal.changes[later].scope : journal.scope;
        err = ctl_ask(ctl, REQUEST_LOOKUP(AT_PAST(then, strlen(then), zxid)), NULL);
    }
    journal_done(&journal);
    *out = err == ERR_NO_NODE || err == ERR_NOT_DIR;
    return *out || err == ERR_ACCESS ? ERR_OK : err;
}

static enum err mark(const struct subtree *past, struct subtree *today, const struct omap *seen)
{
    enum err err = ERR_OK;

    for (size_t i = 1; err == ERR_OK && i < today->count; i++) {
        struct subtree_node *node = &today->nodes[i];
        node->is_pastless = node->is_pastless || today->nodes[node->parent].is_pastless;
        if (node->is_pastless || !subtree_is_dir(node) || node->attr.czxid > past->zxid ||
            omap_get(seen, &node->attr.ino, sizeof node->attr.ino) != NULL) {
            continue;
        }
        err = subtree_join(today->top, node->path, &today->path);
        if (err == ERR_OK) {
            err = is_unseen(today->ctl, (const char *)today->path.data, past->zxid,
                            &node->is_pastless);
        }
    }
    return err;
}

enum err restore_unseen_mark(const struct subtree *past, struct subtree *today)
{
    struct omap *seen =
        omap_new(); /* the inode numbers of the past nodes that may be directories today */
    enum err err = seen != NULL ? ERR_OK : ERR_MEMORY;

    for (size_t i = 0; err == ERR_OK && i < past->count; i++) {
        const Wire__Attr *attr = &past->nodes[i].attr;
        if (attr->kind == WIRE__KIND__KIND_DIR || attr->kind == WIRE__KIND__KIND_PLAIN) {
            err = omap_put(seen, &attr->ino, sizeof attr->ino, "", 0);
        }
    }
    if (err == ERR_OK) {
        err = mark(past, today, seen);
    }
    omap_free(seen);
    return err;
}
