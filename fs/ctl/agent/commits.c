/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads and writes the two hashes. See commits.h.
 */
#include "fs/ctl/agent/commits.h"

#include <fcntl.h>
#include <unistd.h>

#include "common/base/disk.h"
#include "fs/ctl/agent/install/blocking.h"

void commits_load(struct commits_file *file, const char *directory)
{
    struct agent_commits commits;

    *file = (struct commits_file){.path = ""};
    if (directory == NULL) {
        return;
    }
    (void)snprintf(file->path, sizeof file->path, "%s/commits", directory);
    AUTO_CLOSE int fd = open(file->path, O_RDONLY | O_CLOEXEC);
    if (fd >= 0 && read(fd, &commits, sizeof commits) == (ssize_t)sizeof commits) {
        file->commits = commits;
    }
}

static bool write_file(void *arg)
{
    const struct commits_file *file = arg;
    int fd = open(file->path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);

    return fd >= 0 && disk_write_and_close(fd, &file->commits, sizeof file->commits) == 0;
}

void commits_save(struct commits_file *file, struct ctl *ctl, struct agent_commits commits)
{
    if (file->path[0] != '\0' && commits.last != file->commits.last) {
        file->commits = commits;
        (void)blocking_call(ctl, write_file, file);
    }
}
