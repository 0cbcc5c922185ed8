/* SPDX-License-Identifier: Apache-2.0
 *
 * See restore_parts.h.
 *
 * A pin cannot send hosts back to a version with a part, because agents install none. So in the steps of such a rollback, and
 * after a deploy has died, the hosts leave the failed version only when the tree is restored.
 */
#include "fs/ctl/copy/restore/restore_parts.h"

#include <string.h>

#define PARTS_MAX 4096u /* of one file; each costs a round trip */

#define WAS_A_PART "%s was only written in part at zxid %" PRIu64

enum earlier {
    EARLIER_UNKNOWN,
    EARLIER_WHOLE,
    EARLIER_NO_FILE
};

/* Goes back write by write from the part at whole->top. With EARLIER_WHOLE, `whole` has the node and its moment. */
static enum err find_earlier(Wire__Attr attr, struct subtree *whole, enum earlier *out)
{
    *out = EARLIER_UNKNOWN;
    for (unsigned i = 0; i < PARTS_MAX && attr.mzxid > 1; i++) {
        bool is_first_write = attr.mzxid == attr.czxid;
        whole->zxid = attr.mzxid - 1;
        subtree_done(whole);
        enum err err = subtree_read(whole);
        if (err != ERR_OK) {
            bool is_hidden = err == ERR_HISTORY_EXPIRED || err == ERR_NO_HISTORY ||
                             err == ERR_ACCESS || err == ERR_TOO_BIG;
            return is_hidden ? ERR_OK : err;
        }
        if (whole->count == 0) {
            /* An older file has come here by a rename. */
            *out = is_first_write ? EARLIER_NO_FILE : EARLIER_UNKNOWN;
            return ERR_OK;
        }
        attr = whole->nodes[0].attr;
        if (!attr.stays_open && !attr.unfinished) {
            *out = EARLIER_WHOLE;
            return ERR_OK;
        }
    }
    return ERR_OK;
}

static bool may_replace(const struct subtree_node *part, const struct subtree_node *whole)
{
    const Wire__Attr *a = &part->attr;
    const Wire__Attr *b = &whole->attr;

    if (subtree_is_dir(whole) || b->kind > WIRE__KIND__KIND_DIR) {
        return false;
    }
    return a->ino != b->ino || (a->mode == b->mode && a->uid == b->uid && a->gid == b->gid &&
                                a->aversion == b->aversion);
}

/* The node keeps its identity, because the earlier file may have got another name in the subtree. */
static void take_whole(struct subtree_node *part, struct subtree *whole)
{
    struct subtree_node *found = &whole->nodes[0];
    const struct subtree_node old = *part;

    part->source = xstrdup(whole->top);
    part->source_zxid = whole->zxid;
    part->attr = found->attr;
    part->attr.ino = old.attr.ino;
    part->attr.links = old.attr.links;
    part->acl = found->acl;
    found->acl = old.acl;
}

static void remove_file(struct subtree *past, size_t index)
{
    struct subtree_node *node = &past->nodes[index];

    free(node->path);
    buffer_done(&node->acl);
    buffer_done(&node->default_acl);
    past->count--;
    memmove(node, node + 1, (past->count - index) * sizeof *node);
    for (size_t i = index; i < past->count; i++) {
        past->nodes[i].parent -= past->nodes[i].parent > index;
    }
}

static enum err replace_part(struct subtree *past, size_t index)
{
    struct subtree_node *part = &past->nodes[index];
    AUTO(buffer_done) struct buffer path = {0};
    AUTO(subtree_done)
    struct subtree whole = {.ctl = past->ctl,
                            .top = subtree_join(past->top, part->path, &path),
                            .reads_acls = true,
                            .nodes_max = 1};
    enum earlier earlier = EARLIER_UNKNOWN;

    subtree_drop_answers(past);
    TRY(find_earlier(part->attr, &whole, &earlier));
    if (earlier == EARLIER_WHOLE && may_replace(part, &whole.nodes[0])) {
        message_warn(WAS_A_PART ", so this takes its last whole version, of zxid %" PRIu64,
                     ESCAPED(path), past->zxid, whole.nodes[0].attr.mzxid);
        take_whole(part, &whole);
    } else if (earlier == EARLIER_NO_FILE && index != 0) {
        message_warn(WAS_A_PART ", and did not exist before, so this leaves it out", ESCAPED(path),
                     past->zxid);
        remove_file(past, index);
    }
    return ERR_OK;
}

enum err restore_parts_replace(struct subtree *past, const struct subtree *today)
{
    for (size_t i = past->count; i-- > 0;) {
        const struct subtree_node *node = &past->nodes[i];
        if (!node->attr.stays_open || subtree_is_dir(node)) {
            continue;
        }
        size_t now = subtree_find(today, node->path);
        if (now == SUBTREE_NONE || !subtree_is_same_version(node, &today->nodes[now])) {
            TRY(replace_part(past, i));
        }
    }
    return ERR_OK;
}

void restore_parts_warn(const struct plan *plan)
{
    struct buffer path = {0};

    for (size_t i = 0; i < plan->count; i++) {
        if (plan->nodes[i].is_part) {
            subtree_join(plan->current->top, plan_path(plan, i), &path);
            const struct subtree_node *part = &plan->wanted->nodes[plan->nodes[i].wanted];
            message_warn(WAS_A_PART ", and returns as a part; each host that needs it keeps the "
                                    "version that it runs now, until you deploy or write the file "
                                    "again ('quorumctl rollout status' lists the versions)",
                         ESCAPED(path), subtree_source_zxid(plan->wanted, part));
        }
    }
    buffer_done(&path);
}
