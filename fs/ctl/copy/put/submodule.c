/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads .gitmodules itself, because the result of `git archive` is no clone. The syntax is that of git-config(1).
 */
#include "fs/ctl/copy/put/submodule.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/memory.h"

#define BLANKS " \t\r\n"

bool submodule_line_names(const char *line, const char *path)
{
    line += strspn(line, BLANKS);
    if (strncasecmp(line, "path", strlen("path")) != 0) {
        return false;
    }
    line += strlen("path");
    line += strspn(line, BLANKS);
    if (*line++ != '=') {
        return false;
    }
    line += strspn(line, BLANKS);
    for (; *path != '\0'; path++, line++) {
        line += strspn(line, "\"");
        line += *line == '\\';
        if (*line != *path) {
            return false;
        }
    }
    line += strspn(line, "/\"" BLANKS);
    return *line == '\0' || *line == '#' || *line == ';';
}

static bool file_names(const char *name, const char *path)
{
    char line[2 * PATH_MAX];
    FILE *file = fopen(name, "re");
    bool is_named = false;

    if (file == NULL && errno == ENOMEM) {
        memory_exhausted();
    }
    if (file == NULL) {
        return false;
    }
    while (!is_named && fgets(line, sizeof line, file) != NULL) {
        is_named = submodule_line_names(line, path);
    }
    (void)fclose(file);
    return is_named;
}

bool submodule_is_missing(const char *dir)
{
    char name[PATH_MAX + sizeof "/.gitmodules"];

    (void)snprintf(name, sizeof name, "%s/.git", dir);
    if (access(name, F_OK) == 0) {
        return false;
    }
    for (const char *slash = dir; slash != NULL; slash = strchr(slash + 1, '/')) {
        (void)snprintf(name, sizeof name, "%.*s/.gitmodules", (int)(slash - dir), dir);
        if (file_names(name, slash + 1)) {
            return true;
        }
    }
    return false;
}
