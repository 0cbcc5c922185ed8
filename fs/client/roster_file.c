/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads and replaces the file of a roster. Several processes may share it; the last writer wins.
 */
#include "fs/client/roster_file.h"

#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#include "common/base/disk.h"
#include "common/base/disk_read.h"

#define KEY_DIR    "/etc/quorumfs/"
#define SHARED_DIR "/var/lib/quorumfs-members"
#define TEXT_BYTES 16384u /* holds the longest list of servers and the longest roster */

void roster_file_choose_shared(struct roster_file *file, const char *servers, const char *key_file)
{
    if (servers != NULL && key_file != NULL && strncmp(key_file, KEY_DIR, strlen(KEY_DIR)) == 0) {
        buffer_clear(&file->path);
        buffer_printf(&file->path, SHARED_DIR "/%016" PRIx64,
                      (uint64_t)XXH3_64bits(servers, strlen(servers)));
    }
}

void roster_file_read(struct roster_file *file, const char *servers, char out[static ROSTER_BYTES])
{
    size_t len = strlen(servers);
    char text[TEXT_BYTES];

    out[0] = '\0';
    if (file->path.len == 0 ||
        disk_read_text((const char *)file->path.data, text, sizeof text) <= 0) {
        return;
    }
    buffer_clear(&file->text);
    buffer_printf(&file->text, "%s", text);
    if (strncmp(text, servers, len) == 0 && text[len] == '\n') {
        const char *line = text + len + 1;
        (void)snprintf(out, ROSTER_BYTES, "%.*s", (int)strcspn(line, "\n"), line);
    }
}

/* The commands of all users read the shared files, whatever the writer's umask is. */
static void write_file(uv_work_t *work)
{
    struct roster_file *file = work->data;
    const char *path = (const char *)file->path.data;
    char next[PATH_MAX + 32];

    if (strncmp(path, SHARED_DIR "/", strlen(SHARED_DIR "/")) == 0 &&
        mkdir(SHARED_DIR, 0755) == 0) {
        (void)chmod(SHARED_DIR, 0755);
    }
    (void)snprintf(next, sizeof next, "%s.%d", path, (int)getpid());
    file->has_failed = disk_prepare(AT_FDCWD, next, file->text.data, file->text.len) != 0 ||
                       chmod(next, 0644) != 0 || disk_switch(AT_FDCWD, next, path) != 0;
}

static void write_if_outdated(struct roster_file *file, uv_loop_t *loop);

static void on_written(uv_work_t *work, int status)
{
    struct roster_file *file = work->data;

    (void)status;
    file->is_writing = false;
    if (file->has_failed) {
        buffer_clear(&file->text); /* The next roster then counts as a change. */
    } else {
        write_if_outdated(file, work->loop);
    }
}

static void write_if_outdated(struct roster_file *file, uv_loop_t *loop)
{
    const char *newest = (const char *)file->newest.data;

    if (file->is_writing || file->newest.len == 0 ||
        (file->text.len != 0 && strcmp(newest, (const char *)file->text.data) == 0)) {
        return;
    }
    buffer_clear(&file->text);
    buffer_printf(&file->text, "%s", newest);
    file->work.data = file;
    file->is_writing = uv_queue_work(loop, &file->work, write_file, on_written) == 0;
}

void roster_file_keep(struct roster_file *file, uv_loop_t *loop, const char *servers,
                      const char *roster)
{
    buffer_clear(&file->newest);
    if (file->path.len != 0) {
        buffer_printf(&file->newest, "%s\n%s\n", servers, roster);
        write_if_outdated(file, loop);
    }
}

void roster_file_done(struct roster_file *file)
{
    buffer_done(&file->path);
    buffer_done(&file->newest);
    buffer_done(&file->text);
}
