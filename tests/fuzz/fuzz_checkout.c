/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes what chooses the files of a deploy. The first line is a pattern, a line of .gitmodules, and a record of git ls-files;
 * the rest is a path.
 */
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "fs/ctl/copy/put/git.h"
#include "fs/ctl/copy/put/submodule.h"
#include "fs/ctl/core/subtree.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char path[256];
    char *line = strndup(size != 0 ? (const char *)data : "", size);
    char *rest = line;

    CHECK(line != NULL);
    (void)strsep(&rest, "\n");
    (void)snprintf(path, sizeof path, "/a%s", rest != NULL ? rest : "");
    const struct subtree subtree = {.excludes = (const char *[]){line, NULL}};
    CHECK(!subtree_excludes(&subtree, path, /* is_dir */ false) ||
          subtree_patterns_cover(subtree.excludes, path, /* is_dir */ true));
    CHECK(subtree_patterns_cover((const char *[]){"/**", NULL}, path, /* is_dir */ false));
    CHECK(!submodule_line_names(line, path + 1) ||
          strlen(line) >= strlen("path=") + strlen(path + 1));
    const char *name = NULL;
    struct git_entry entry;
    CHECK(!git_parse_entry(line, &name, &entry) || (name[-1] == '\t' && name[0] != '\0'));
    free(line);
    return 0;
}
