/* SPDX-License-Identifier: Apache-2.0
 *
 * See deploy_encoding.h. Hosts that are offline, or yet to come, cannot refuse such a version in time.
 */
#include "fs/ctl/deploy/deploy_encoding.h"

#include <string.h>

#include "common/base/utf8.h"
#include "fs/ctl/agent/template/template.h"

static bool has_values(const struct subtree_node *node)
{
    const char *slash = strrchr(node->path, '/');
    bool is_regular = !subtree_is_dir(node) && node->attr.kind <= WIRE__KIND__KIND_DIR;

    return is_regular && slash != NULL &&
           (secrets_is_path(node->path) || strcmp(slash + 1, VALUES_NAME) == 0);
}

/* A file that this key cannot read is left to the agents. */
static bool has_zero_byte(const struct plan *plan, struct subtree *subtree,
                          const struct subtree_node *node)
{
    AUTO(buffer_done) struct buffer data = {0};
    enum err err = subtree == plan->wanted && plan->local != NULL
                       ? local_tree_data(plan->local, node, &data)
                       : subtree_data(subtree, node, &data);

    return err == ERR_OK && data.len != 0 && memchr(data.data, 0, data.len) != NULL;
}

static bool refuse(const struct deploy *deploy, const struct subtree_node *node)
{
    (void)ctl_fail_because(
        deploy->ctl, deploy->options->argument, ERR_INVALID,
        "%s has a zero byte, and agents read only UTF-8. If it is UTF-16, " UTF8_CONVERT
        ", and deploy the result%s; nothing was changed",
        ctl_quote(node->path + 1), secrets_is_path(node->path) ? " with --secrets" : "");
    return false;
}

bool deploy_check_encodings(const struct deploy *deploy, const struct plan *plan)
{
    for (size_t i = 0; i < plan->wanted->count; i++) {
        const struct subtree_node *node = &plan->wanted->nodes[i];
        if (has_values(node) && has_zero_byte(plan, plan->wanted, node)) {
            return refuse(deploy, node);
        }
    }
    for (size_t i = 0; i < plan->current->count; i++) {
        const struct subtree_node *node = &plan->current->nodes[i];
        bool stays = node->is_unrecorded && subtree_find(plan->wanted, node->path) == SUBTREE_NONE;
        if (stays && has_values(node) && has_zero_byte(plan, plan->current, node)) {
            return refuse(deploy, node);
        }
    }
    return true;
}
