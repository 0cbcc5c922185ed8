/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes what a watch reads on its host. Each input serves as a watch file, as the list of installed files, and as the
 * output of systemctl.
 */
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/base/check.h"
#include "fs/ctl/agent/install/manifest.h"
#include "fs/ctl/agent/machine/unit.h"
#include "fs/ctl/agent/watch/watch_options.h"

extern const struct command command_watch;

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* A file is refused with a message that names it, or gives the watch something to do. */
static void try_watch_file(const uint8_t *data, size_t size)
{
    char path[64];
    char message[256] = "";
    struct ctl ctl = {.command = &command_watch};
    struct watch_options options;
    FILE *real_stderr = stderr;
    int fd = memfd_create("quorumfs-fuzz-watch", MFD_CLOEXEC);

    CHECK(fd >= 0 && write(fd, data, size) == (ssize_t)size);
    (void)snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    ARRAY_APPEND(&ctl.given, (struct option_use){option_find(&ctl, "file"), path});
    FILE *messages = fmemopen(message, sizeof message - 1, "w");
    CHECK(messages != NULL);
    stderr = messages;
    bool is_valid = watch_options_take(&ctl, &options);
    stderr = real_stderr;
    (void)fclose(messages);
    if (is_valid) {
        CHECK(options.reloads && options.path[0] == '/');
        CHECK(options.exec == NULL || options.exec[0] != '\0');
        CHECK(options.install == NULL || (options.copies && options.goes_back));
    } else {
        CHECK(strstr(message, path) != NULL);
    }
    watch_options_done(&options);
    ARRAY_DONE(&ctl.given);
    (void)close(fd);
}

static void try_manifest(const uint8_t *data, size_t size)
{
    struct manifest manifest = {0};
    bool is_valid = manifest_parse(data, size, &manifest);

    for (size_t i = 0; is_valid && i < manifest.count; i++) {
        CHECK(strstr(manifest.entries[i].path, "/../") == NULL);
        CHECK(manifest_find(&manifest, manifest.entries[i].path) != NULL);
    }
    manifest_done(&manifest);
}

static void try_unit(const uint8_t *data, size_t size)
{
    struct unit unit = {.name = "app"};
    struct buffer text = {0};

    buffer_append(&text, data, size);
    buffer_append_u8(&text, '\0');
    unit_parse(&unit, (const char *)text.data);
    CHECK(unit.state != UNIT_RUNNING ||
          strstr((const char *)text.data, "ActiveState=active") != NULL);
    unit_parse_socket(&unit, (const char *)text.data);
    for (size_t i = 0; unit_find_instance((const char *)text.data, i, unit.name); i++) {
        CHECK(strchr(unit.name, '@') != NULL && strpbrk(unit.name, " \n") == NULL);
    }
    buffer_done(&text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    try_watch_file(data, size);
    try_manifest(data, size);
    try_unit(data, size);
    return 0;
}
