/* SPDX-License-Identifier: Apache-2.0
 *
 * Sends SIGHUP to supervisors. A supervisor can switch only if it has the FUSE device open.
 *
 * A mount whose binary has been removed needs a restart, so the command exits with 1. Without a pid, it looks for those only
 * in /usr/bin and /usr/local/bin, because other paths are private installations.
 */
#include "fs/mount/life/ask_reload.h"

#include <ctype.h>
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
#include "common/host/proc.h"
#include "fs/mount/base/process.h"
#include "fs/mount/life/supervisor.h"

static bool links_to(int dir_fd, const char *name, const char *target)
{
    char found[PATH_MAX];
    ssize_t len = readlinkat(dir_fd, name, found, sizeof found);
    return len == (ssize_t)strlen(target) && memcmp(found, target, (size_t)len) == 0;
}

static int is_fuse_device(void *arg, int dir_fd, const char *name)
{
    (void)arg;
    return links_to(dir_fd, name, "/dev/fuse");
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

/* Writes the command line, which names the mount point or the file of the mount. */
static void describe(pid_t pid, char *text, size_t text_bytes)
{
    memset(text, 0, text_bytes);
    (void)process_read_file(pid, "cmdline", text, text_bytes);
    for (size_t i = 0; i + 1 < text_bytes && (text[i] != '\0' || text[i + 1] != '\0'); i++) {
        if (iscntrl((unsigned char)text[i])) {
            text[i] = ' ';
        }
    }
}

/* False for a process in a container, whose paths name other files. */
static bool shares_paths(pid_t pid)
{
    char own[64] = "";
    return readlink("/proc/self/ns/mnt", own, sizeof own - 1) > 0 &&
           links_to(AT_FDCWD, proc_path(pid, "ns/mnt").text, own);
}

/* A supervisor loads a new program only from the path that started it. Returns true, and prints the remedy, if no file is
 * there. */
static bool reports_removed(pid_t pid)
{
    char program[PATH_MAX] = "";
    char command[1024];
    const struct proc_path exe = proc_path(pid, "exe");
    char *deleted = readlink(exe.text, program, sizeof program - 1) > 0
                        ? strstr(program, SUPERVISOR_DELETED)
                        : NULL;
    if (deleted == NULL || !shares_paths(pid)) {
        return false;
    }
    *deleted = '\0';
    if (access(program, F_OK) == 0 || errno != ENOENT) {
        return false;
    }
    describe(pid, command, sizeof command);
    (void)fprintf(stderr,
                  "quorumfs: the mount of process %d (%s) needs a restart, because %s has been "
                  "removed: run 'systemctl restart quorumfs@NAME', or unmount and mount it\n",
                  (int)pid, command, program);
    return true;
}

static bool reload(pid_t pid)
{
    bool lacks_device = disk_for_each(proc_path(pid, "fd").text, is_fuse_device, NULL) == 0;
    if (kill(pid, SIGHUP) != 0) {
        (void)fprintf(stderr, "quorumfs: cannot signal process %d: %s\n", (int)pid,
                      strerror(errno));
        return false;
    }
    if (lacks_device) {
        (void)fprintf(stderr,
                      "quorumfs: the mount of process %d needs a restart to load a new program or "
                      "key: it has not mounted yet\n",
                      (int)pid);
    }
    return !lacks_device;
}

struct search {
    char replaced[PATH_MAX + sizeof SUPERVISOR_DELETED]; /* how /proc shows the former program */
    bool has_failed;
};

static int reload_if_replaced(void *arg, int dir_fd, const char *name)
{
    struct search *search = arg;
    char exe[32];
    pid_t pid = pid_of(name);
    (void)snprintf(exe, sizeof exe, "%d/exe", (int)pid);
    if (pid == 0) {
        return 0;
    }
    if (links_to(dir_fd, exe, search->replaced)) {
        search->has_failed |= has_name(pid, SUPERVISOR_NAME) && !reload(pid);
    } else if (links_to(dir_fd, exe, "/usr/local/bin/quorumfs" SUPERVISOR_DELETED) ||
               links_to(dir_fd, exe, "/usr/bin/quorumfs" SUPERVISOR_DELETED)) {
        /* The host may have moved between the archive and a package. Other paths are private installations. */
        search->has_failed |= has_name(pid, SUPERVISOR_NAME) && reports_removed(pid);
    }
    return 0;
}

static bool reload_all(void)
{
    char program[PATH_MAX] = "";
    struct search search = {.has_failed = false};
    ssize_t len = readlink("/proc/self/exe", program, sizeof program - 1);
    (void)snprintf(search.replaced, sizeof search.replaced, "%s" SUPERVISOR_DELETED, program);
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
    /* A supervisor that is just restarting has the plain name of the program. */
    if (pid_of(pid) == 0 || !has_name(pid_of(pid), "quorumfs")) {
        (void)fprintf(stderr, "quorumfs: '%s' is not the pid of a process " SUPERVISOR_NAME "\n",
                      pid);
        return 1;
    }
    return !reports_removed(pid_of(pid)) && reload(pid_of(pid)) ? 0 : 1;
}
