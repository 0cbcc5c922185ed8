/* SPDX-License-Identifier: Apache-2.0
 *
 * See saved_name.h. Each file has the content of /etc/machine-id, a blank, and the name.
 */
#include "fs/ctl/agent/install/saved_name.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/disk.h"
#include "fs/ctl/core/local/files.h"

#define INSTALLED "name"
#define TRIED     "name-tried"

#define MACHINE_BYTES_MAX 4096u /* an id has 33 */

/* Machines without an id count as the same one. A needless refusal is harmless; wrong values are not. */
static void put_machine(struct buffer *out)
{
    (void)files_read_whole("/etc/machine-id", MACHINE_BYTES_MAX, out);
    buffer_append_u8(out, ' ');
}

static void read_name(const char *dir, const char *file, char out[static HOST_NAME_BYTES_MAX + 1])
{
    char path[PATH_MAX];
    AUTO(buffer_done) struct buffer machine = {0};
    AUTO(buffer_done) struct buffer saved = {0};

    out[0] = '\0';
    put_machine(&machine);
    if (files_format(path, "%s/%s", dir, file) &&
        files_read_whole(path, machine.len + HOST_NAME_BYTES_MAX, &saved) &&
        saved.len > machine.len && memcmp(saved.data, machine.data, machine.len) == 0) {
        (void)snprintf(out, HOST_NAME_BYTES_MAX + 1, "%.*s", (int)(saved.len - machine.len),
                       (const char *)saved.data + machine.len);
    }
}

static void write_name(const char *dir, const char *file, const char *name)
{
    char path[PATH_MAX];
    char saved[HOST_NAME_BYTES_MAX + 1];
    AUTO(buffer_done) struct buffer text = {0};

    read_name(dir, file, saved);
    if (strcmp(saved, name) == 0 || !files_format(path, "%s/%s", dir, file)) {
        return;
    }
    put_machine(&text);
    buffer_printf(&text, "%s", name);
    if (name[0] == '\0' || disk_replace(path, text.data, text.len) != 0) {
        (void)unlink(path); /* The name in it is outdated. */
    }
}

void saved_name_read(const char *dir, const char *name, struct saved_names *out)
{
    read_name(dir, INSTALLED, out->installed);
    read_name(dir, TRIED, out->tried);
    if (strcmp(out->installed, name) == 0) {
        out->installed[0] = '\0';
    }
    if (strcmp(out->tried, name) == 0) {
        out->tried[0] = '\0';
    }
}

void saved_name_note_start(const char *dir, const char *name, const struct saved_names *names)
{
    if (names->installed[0] != '\0') {
        write_name(dir, TRIED, name);
    }
}

void saved_name_note_commit(const char *dir, const char *name)
{
    write_name(dir, INSTALLED, name);
    write_name(dir, TRIED, "");
}
