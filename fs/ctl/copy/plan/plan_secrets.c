/* SPDX-License-Identifier: Apache-2.0
 *
 * See plan_secrets.h.
 */
#include "fs/ctl/copy/plan/plan_secrets.h"

#include "fs/ctl/core/secrets.h"

static bool stays(const struct subtree *wanted, const struct subtree *today,
                  const struct subtree_node *node, enum plan_secrets rule)
{
    bool is_given = subtree_find(wanted, node->path) != SUBTREE_NONE;
    size_t dir = subtree_find(wanted, today->nodes[node->parent].path);

    switch (rule) {
    case SECRETS_STAY_WITH_DIR:
        return !is_given && dir != SUBTREE_NONE && subtree_is_dir(&wanted->nodes[dir]);
    case SECRETS_STAY_UNLESS_GIVEN:
        return !is_given;
    case SECRETS_STAY:
        break;
    }
    return true;
}

void plan_secrets_keep(const struct subtree *wanted, struct subtree *today, enum plan_secrets rule)
{
    for (size_t i = 1; i < today->count; i++) {
        struct subtree_node *node = &today->nodes[i];
        if (secrets_is_path(node->path) && !subtree_is_dir(node) && !node->is_unrecorded &&
            stays(wanted, today, node, rule)) {
            node->is_kept_secrets = true;
            node->is_unrecorded = true;
        }
    }
}

static bool is_as_wanted(const struct plan *plan, const struct subtree_node *node)
{
    size_t wanted = subtree_find(plan->wanted, node->path);

    return wanted != SUBTREE_NONE && subtree_is_unchanged(&plan->wanted->nodes[wanted], node);
}

void plan_secrets_warn(const struct plan *plan)
{
    struct buffer path = {0};

    for (size_t i = 0; i < plan->count; i++) {
        const struct subtree_node *current =
            i < plan->current->count ? &plan->current->nodes[i] : NULL;
        if (!secrets_is_path(plan_path(plan, i))) {
            continue;
        }
        subtree_join(plan->current->top, plan_path(plan, i), &path);
        if (current != NULL && current->is_kept_secrets && !is_as_wanted(plan, current)) {
            message_warn(PLAN_SECRETS_STAY, ESCAPED(path));
        } else if (plan->local == NULL && plan->nodes[i].why.len != 0) {
            message_warn("this brings %s back, whose secrets may have been revoked since",
                         ESCAPED(path));
        }
    }
    buffer_done(&path);
}
