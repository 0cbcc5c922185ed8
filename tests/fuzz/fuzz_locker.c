/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the command lines around a new lock. The input is a parent's line, the byte 0xff, and its child's line.
 */
#include "fs/mount/locks/command_line.h"

#include <stdint.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void fill(struct command_line *line, const uint8_t *data, size_t size)
{
    size_t len = MIN(size, sizeof line->text);
    memset(line->text, 'x', sizeof line->text); /* A read beyond the line then finds no end. */
    memcpy(line->text, data, len);
    command_line_set_len(line, len);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const uint8_t *middle = size != 0 ? memchr(data, 0xff, size) : NULL;
    struct command_line parent;
    struct command_line child;
    char name[16] = "sh";
    if (middle == NULL) {
        return 0;
    }
    fill(&parent, data, (size_t)(middle - data));
    fill(&child, middle + 1, size - (size_t)(middle - data) - 1);
    struct command_line tail = child;
    const char *path = command_line_only_path(&child, name, "lock");
    CHECK(path == NULL || strncmp(path + command_line_dir_len(path), "lock", 4) == 0);
    CHECK(child.len > 0 || !(command_line_is_mkdir(&child) || command_line_makes_parents(&child)));
    CHECK(!command_line_is_mkdir(&child) || memmem(child.text, child.len, "mkdir", 5) != NULL);
    CHECK(!command_line_makes_parents(&child) || memchr(child.text, 'p', child.len) != NULL);
    CHECK(!command_line_only_tries(&parent, &child) ||
          (command_line_is_shell(&parent) && child.len > 0));
    if (command_line_wraps(&parent, &child, &tail)) {
        CHECK(tail.len <= parent.len &&
              memcmp(parent.text + parent.len - tail.len, tail.text, tail.len) == 0);
    }
    command_line_name_script(&parent, name, sizeof name);
    CHECK(name[0] != '\0' && strchr(name, '/') == NULL);
    (void)command_line_name_flocked(&parent, name, sizeof name);
    CHECK(strchr(name, '/') == NULL);
    return 0;
}
