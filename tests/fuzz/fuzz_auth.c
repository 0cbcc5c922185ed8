/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the file of --auth-file.
 */
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/check.h"
#include "fs/ctl/zookeeper/migrate_auth.h"

extern const struct command command_import;

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* The file is refused with a message that names it, or gives a list of whole lines. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char path[64];
    char message[256] = "";
    struct ctl ctl = {.command = &command_import};
    struct migrate_auths auths = {.count = 0};
    FILE *real_stderr = stderr;
    int fd = memfd_create("quorumfs-fuzz-auth", MFD_CLOEXEC);

    CHECK(fd >= 0 && write(fd, data, size) == (ssize_t)size && fchmod(fd, S_IRUSR) == 0);
    (void)snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    FILE *messages = fmemopen(message, sizeof message - 1, "w");
    CHECK(messages != NULL);
    stderr = messages;
    bool is_valid = migrate_auths_take(&ctl, path, &auths);
    stderr = real_stderr;
    (void)fclose(messages);
    CHECK(is_valid ? auths.count != 0 : strstr(message, path) != NULL);
    CHECK(auths.count <= CTL_LIST_MAX && auths.items[auths.count] == NULL);
    for (size_t i = 0; i < auths.count; i++) {
        CHECK(auths.items[i][0] != '\0' && strpbrk(auths.items[i], "\r\n") == NULL);
    }
    migrate_auths_done(&auths);
    (void)close(fd);
    return 0;
}
