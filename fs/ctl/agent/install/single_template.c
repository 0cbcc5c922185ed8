/* SPDX-License-Identifier: Apache-2.0
 *
 * See single_template.h.
 */
#include "fs/ctl/agent/install/single_template.h"

#include <errno.h>
#include <unistd.h>

#include "fs/ctl/agent/template/template.h"
#include "fs/ctl/core/local/files.h"

/* A missing name is no error. */
static bool move_up(const char *dir, const char *name, const char *new_name)
{
    char from[PATH_MAX];
    char to[PATH_MAX];

    return files_format(from, "%s/" OTHER_TEMPLATES "/%s", dir, name) &&
           files_format(to, "%s/%s", dir, new_name) &&
           (rename(from, to) == 0 || errno == ENOENT || errno == ENOTDIR);
}

/* The other files are no part of the version, so that their changes reload nothing. */
static enum walk_step keep_template(void *arg, const char *path, const struct stat *status)
{
    const struct checkout *copy = arg;
    char whole[PATH_MAX];

    if (S_ISDIR(status->st_mode) || (S_ISREG(status->st_mode) && template_result_len(path) != 0)) {
        return WALK_ON;
    }
    return files_format(whole, "%s%s", (const char *)copy->dir.data, path) && unlink(whole) == 0
               ? WALK_ON
               : WALK_FAIL;
}

static bool rearrange(struct checkout *copy, const char *template_name)
{
    const char *dir = (const char *)copy->dir.data;
    char others[PATH_MAX];
    char result[PATH_MAX];
    char renamed[PATH_MAX];

    if (!files_format(others, "%s/" OTHER_TEMPLATES, dir) ||
        !files_format(result, "%.*s", (int)template_result_len(template_name), template_name) ||
        !files_format(renamed, "%s" TEMPLATE_SUFFIX, copy->file_name)) {
        return false;
    }
    return rename((const char *)copy->path.data, others) == 0 &&
           move_up(dir, template_name, renamed) && move_up(dir, result, copy->file_name) &&
           move_up(dir, VALUES_NAME, VALUES_NAME) && move_up(dir, SECRETS_NAME, SECRETS_NAME) &&
           files_walk(dir, "/" OTHER_TEMPLATES, keep_template, copy);
}

bool single_template_pick(struct checkout *copy, const char *template_name)
{
    if (!rearrange(copy, template_name)) {
        copy->local_errno = errno;
        return false;
    }
    copy->is_file = true;
    buffer_clear(&copy->path);
    buffer_printf(&copy->path, "%s/%s", (const char *)copy->dir.data, copy->file_name);
    return true;
}
