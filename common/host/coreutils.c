/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the tool in a command line of the one-file coreutils. Does no I/O.
 */
#include "common/host/coreutils.h"

#include <string.h>

#define OPTION "--coreutils-prog-shebang="

/* Returns the offset behind the argument at `at`, or 0 if no NUL ends that. */
static size_t skip_argument(const char *line, size_t len, size_t at)
{
    const char *end = memchr(line + at, '\0', len - at);
    return end != NULL ? (size_t)(end - line) + 1 : 0;
}

size_t coreutils_prefix_len(const char *line, size_t len)
{
    size_t option = skip_argument(line, len, 0);
    size_t script = option != 0 ? skip_argument(line, len, option) : 0;
    if (script == 0 || skip_argument(line, len, script) == 0 ||
        strncmp(line + option, OPTION, strlen(OPTION)) != 0) {
        return 0;
    }
    const char *slash = strrchr(line + script, '/');
    return slash != NULL ? (size_t)(slash - line) + 1 : script;
}
