/* SPDX-License-Identifier: Apache-2.0
 *
 * Sends SIGHUP to holders. A holder can switch only if it has the FUSE device open. Those of version 0.3.0 and earlier
 * have it only from Linux 6.9 on, and otherwise ignore the signal without a word.
 */
#include "fs/mount/ask_reload.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/disk.h"
#include "fs/mount/base/process.h"
#include "fs/mount/holder.h"

static bool links_to(int folder_fd, const char *name, const char *target)
{
    char found[PATH_MAX];
    ssize_t len = readlinkat(folder_fd, name, found, sizeof found);
    return len == (ssize_t)strlen(target) && memcmp(found, target, (size_t)len) == 0;
}

static int is_fuse_device(void *arg, int folder_fd, const char *name)
{
    (void)arg;
    return links_to(folder_fd, name, "/dev/fuse");
}

/* Returns 0 unless the text is a pid. */
static pid_t pid_of(const char *text)
{
    char *end = NULL;
    unsigned long number = strtoul(text, &end, 10);
    return *end == '\0' && number <= INT_MAX ? (pid_t)number : 0;
}

static bool has_name(pid_t pid, const char *beginning)
{
    char name[PROGRAM_NAME_BYTES];
    process_name(pid, name, sizeof name);
    return strncmp(name, beginning, strlen(beginning)) == 0;
}

static bool reload(pid_t pid)
{
    char path[32];
    (void)snprintf(path, sizeof path, "/proc/%d/fd", (int)pid);
    bool lacks_device = disk_for_each(path, is_fuse_device, NULL) == 0;
    if (kill(pid, SIGHUP) != 0) {
        (void)fprintf(stderr, "quorumfs: cannot signal process %d: %s\n", (int)pid,
                      strerror(errno));
        return false;
    }
    if (lacks_device) {
        (void)fprintf(stderr,
                      "quorumfs: the mount of process %d needs a restart to load a new program or "
                      "key: it has not mounted yet, or its version needs Linux 6.9 for a reload\n",
                      (int)pid);
    }
    return !lacks_device;
}

struct search {
    char replaced[PATH_MAX + sizeof HOLDER_DELETED]; /* how /proc shows the former program */
    bool has_failed;
};

static int reload_if_replaced(void *arg, int folder_fd, const char *name)
{
    struct search *search = arg;
    char exe[32];
    pid_t pid = pid_of(name);
    (void)snprintf(exe, sizeof exe, "%d/exe", (int)pid);
    if (pid != 0 && links_to(folder_fd, exe, search->replaced) && has_name(pid, HOLDER_NAME) &&
        !reload(pid)) {
        search->has_failed = true;
    }
    return 0;
}

static bool reload_all(void)
{
    char program[PATH_MAX] = "";
    struct search search = {.has_failed = false};
    ssize_t len = readlink("/proc/self/exe", program, sizeof program - 1);
    (void)snprintf(search.replaced, sizeof search.replaced, "%s" HOLDER_DELETED, program);
    if (len < 0 || disk_for_each("/proc", reload_if_replaced, &search) != 0) {
        (void)fprintf(stderr, "quorumfs: cannot look for mounts in /proc: %s\n", strerror(errno));
        return false;
    }
    return !search.has_failed;
}

int ask_reload(const char *pid)
{
    if (pid == NULL) {
        return reload_all() ? 0 : 1;
    }
    /* A holder that is just restarting has the plain name of the program. */
    if (pid_of(pid) == 0 || !has_name(pid_of(pid), "quorumfs")) {
        (void)fprintf(stderr, "quorumfs: '%s' is not the pid of a process " HOLDER_NAME "\n", pid);
        return 1;
    }
    return reload(pid_of(pid)) ? 0 : 1;
}
