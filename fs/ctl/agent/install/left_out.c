/* SPDX-License-Identifier: Apache-2.0
 *
 * See left_out.h.
 */
#include "fs/ctl/agent/install/left_out.h"

#include "fs/ctl/agent/template/template.h"
#include "fs/ctl/agent/template/values.h"
#include "fs/ctl/core/local/files.h"
#include "fs/ctl/core/secrets.h"
#include "fs/ctl/core/subtree.h"

static bool is_input_of_templates(const char *path)
{
    return template_result_len(path) != 0 || secrets_is_path(path) ||
           strcmp(files_name(path), VALUES_NAME) == 0;
}

/* The agent renders before it excludes. So with `exclude = .*`, the values still decide the results. */
bool left_out_by_excludes(const char *const *excludes, const char *path, bool is_dir)
{
    char parent[PATH_MAX];

    if (is_dir || !is_input_of_templates(path)) {
        return subtree_patterns_cover(excludes, path, is_dir);
    }
    return files_format(parent, "%.*s", (int)files_parent_len(path), path) &&
           subtree_patterns_cover(excludes, parent, /* is_dir */ true);
}

bool left_out_beside_template(const char *template_name, const char *path)
{
    const char *name = path + 1;
    size_t result_len = strlen(template_name) - strlen(TEMPLATE_SUFFIX);
    bool is_result = strlen(name) == result_len && strncmp(name, template_name, result_len) == 0;

    return !is_result && strcmp(name, template_name) != 0 && strcmp(name, VALUES_NAME) != 0 &&
           strcmp(name, SECRETS_NAME) != 0;
}

bool left_out_has(const char *const *excludes, const char *path, bool is_dir)
{
    return subtree_patterns_cover(subtree_left_out, path, is_dir) ||
           left_out_by_excludes(excludes, path, is_dir);
}
