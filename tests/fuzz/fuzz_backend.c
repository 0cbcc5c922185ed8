/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the settings of a backend: each restored command differs from systemd's only by backslashes.
 */
#include "fs/ctl/run/backend.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/host/env_file.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_value(const char *settings, const struct env_line *line)
{
    AUTO_FREE char *value = xstrndup(line->value, line->len);
    AUTO_FREE char *restored = backend_restore_health(settings, value);
    size_t matched = 0;

    for (const char *at = restored; *at != '\0'; at++) {
        if (*at == value[matched]) {
            matched++;
        } else {
            CHECK(*at == '\\');
        }
    }
    CHECK(matched == line->len);
    CHECK(!backend_is_address(value) || strspn(value, "0123456789abcdefABCDEF.:[]") == line->len);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *settings = strndup(size != 0 ? (const char *)data : "", size);
    char *copy = settings != NULL ? strdup(settings) : NULL;
    struct env_line line;

    CHECK(copy != NULL);
    for (char *rest = copy; env_file_next(&rest, ENV_DROP_BACKSLASHES, &line);) {
        check_value(settings, &line);
    }
    free(copy);
    free(settings);
    return 0;
}
