/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes key files: an input is refused with a message, or gives a key that is unchanged after writing and reading
 * it again.
 */
#include "common/host/key_file.h"

#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/check.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct key {
    char name[KEY_NAME_BYTES_MAX + 1];
    uint8_t secret[KEY_SECRET_BYTES];
};

/* Writes the input to a file in memory, and reads the key from it. */
static enum err read_key(const void *bytes, size_t len, struct key *out, struct buffer *error)
{
    static int fd = -1;
    static char path[64];

    if (fd < 0) {
        fd = memfd_create("quorumfs-fuzz-key", MFD_CLOEXEC);
        CHECK(fd >= 0 && fchmod(fd, 0600) == 0);
        (void)snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    }
    CHECK(ftruncate(fd, 0) == 0 && pwrite(fd, bytes, len, 0) == (ssize_t)len);
    enum err err = key_file_read(path, out->name, out->secret, error);
    CHECK(err == ERR_OK ||
          (error->len > strlen(path) && strlen((char *)error->data) == error->len));
    return err;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct buffer error = {0};
    struct buffer text = {0};
    struct key key;
    struct key again;

    if (read_key(data, size, &key, &error) == ERR_OK) {
        CHECK(error.len == 0 && memchr(key.name, '\0', sizeof key.name) != NULL);
        key_file_write(key.name, key.secret, &text);
        CHECK(read_key(text.data, text.len, &again, &error) == ERR_OK);
        CHECK(strcmp(key.name, again.name) == 0);
        CHECK(memcmp(key.secret, again.secret, sizeof key.secret) == 0);
    }
    buffer_done(&error);
    buffer_done(&text);
    return 0;
}
