/* SPDX-License-Identifier: Apache-2.0
 *
 * See deploy_rotation.h. The history decides, and not the present file: a later deploy may have rolled the rotation back, and
 * have failed before its own change. The hosts then still have the new secrets.
 */
#include "fs/ctl/deploy/deploy_rotation.h"

#include <string.h>

#include "fs/ctl/core/secrets.h"
#include "fs/ctl/deploy/deploy_earlier.h"

/* True if the deploy replaces this file of secrets, or removes it with its directory. */
static bool replaces(const struct deploy *deploy, const char *path)
{
    char dir[PATH_BYTES_MAX + 1];

    if (deploy->local == NULL ||
        subtree_patterns_cover(deploy->options->excludes, path, /* is_dir */ false)) {
        return false;
    }
    const struct subtree *source = put_source(deploy->local);
    (void)snprintf(dir, sizeof dir, "%.*s", (int)(strrchr(path, '/') - path), path);
    return subtree_find(source, path) != SUBTREE_NONE || subtree_find(source, dir) == SUBTREE_NONE;
}

static enum err refuse(struct deploy *deploy, const char *path)
{
    bool is_top = strcmp(path, "/" SECRETS_NAME) == 0;

    deploy->lacks_secrets = true;
    (void)ctl_fail_because(
        deploy->ctl, deploy->options->argument, ERR_INVALID,
        "an unfinished deploy has changed %s, and this one would bring the old secrets back; "
        "deploy a directory with %s, or return to the old ones with 'quorumctl deploy --abort'; "
        "nothing was changed",
        ctl_quote(path + 1), is_top ? "--secrets" : "that file");
    return ERR_INVALID;
}

static enum err check_paths(struct deploy *deploy, const struct omap *undone)
{
    char path[PATH_BYTES_MAX + 1];

    for (const struct omap_entry *entry = omap_seek(undone, "", 0); entry != NULL;
         entry = omap_next(undone, entry)) {
        (void)snprintf(path, sizeof path, "%.*s", (int)entry->key_len, (const char *)entry->key);
        if (secrets_is_path(path) && !replaces(deploy, path)) {
            return refuse(deploy, path);
        }
    }
    return ERR_OK;
}

enum err deploy_check_rotation(struct deploy *deploy, uint64_t pin_zxid, bool has_batches)
{
    /* Without the pinned version there is no rollback, so the present secrets stay. */
    if (deploy->options->policy.aborts ||
        rollout_oldest_zxid(deploy->ctl, deploy_path(deploy)) > pin_zxid) {
        return ERR_OK;
    }
    AUTO_OMAP struct omap *undone = omap_new();
    TRY(deploy_find_undone(deploy, pin_zxid, has_batches, undone));
    return check_paths(deploy, undone);
}

enum err deploy_check_left_rotation(struct deploy *deploy)
{
    const Wire__Rollout *row = rollout_table_find(&deploy->table, deploy_path(deploy));

    if (row == NULL || !row->is_abandoned || !ctl_is_equal(row->only_path, deploy_path(deploy))) {
        return ERR_OK;
    }
    return deploy_check_rotation(deploy, row->only_zxid, /* has_batches */ row->batch != 0);
}
