/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the reader of snapshots: it stores the rows of the input, or refuses the input with a message.
 */
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/base/check.h"
#include "server/checkpoints/backup.h"
#include "server/tree/tree.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void put(void *context, const void *key, size_t key_len, const void *value, size_t value_len)
{
    size_t *count = context;

    CHECK(key != NULL && key_len != 0 && (value != NULL || value_len == 0));
    (*count)++;
}

static void each_mib(void *arg)
{
    (void)arg;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static int fd = -1;
    char path[64];
    size_t count = 0;
    struct buffer error = {0};
    const struct kv kv = {.context = &count, .put = put};
    enum err err = ERR_OK;

    if (fd < 0) {
        fd = memfd_create("quorumfs-fuzz-backup", MFD_CLOEXEC);
        CHECK(fd >= 0);
    }
    (void)snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    CHECK(ftruncate(fd, 0) == 0 && pwrite(fd, data, size, 0) == (ssize_t)size);
    err = backup_read(path, &kv, each_mib, NULL, &(struct lineage){0}, &error);
    CHECK((err == ERR_OK) == (error.len == 0));
    buffer_done(&error);
    return 0;
}
