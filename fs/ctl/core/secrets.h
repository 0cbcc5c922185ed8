/* SPDX-License-Identifier: Apache-2.0
 *
 * The name of the file in which a deploy stores secrets (docs/using/templates.md, "Secrets"). The name alone makes the
 * file private, in any directory, so there is no option to forget.
 */
#pragma once

#include <stdbool.h>
#include <string.h>

#define SECRETS_NAME ".qsecrets"

static inline bool secrets_is_path(const char *path)
{
    const char *slash = strrchr(path, '/');

    return slash != NULL && strcmp(slash + 1, SECRETS_NAME) == 0;
}
