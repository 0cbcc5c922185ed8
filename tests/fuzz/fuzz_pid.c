/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the content of a pid file. A pid that is found is what strtoul(3) reads, and no other character stands beside it.
 */
#include "fs/mount/locks/pid_file.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    pid_t pid = pid_file_parse(data, size);
    if (pid == 0) {
        return 0;
    }
    char *text = strndup((const char *)data, size);
    char *end = NULL;
    CHECK(text != NULL && pid > 0 && strtoul(text, &end, 10) == (unsigned long)pid);
    for (size_t i = (size_t)(end - text); i < size; i++) {
        CHECK(strchr(" \t\n\v\f\r", data[i]) != NULL);
    }
    free(text);
    return 0;
}
