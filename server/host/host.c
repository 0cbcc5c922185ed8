/* SPDX-License-Identifier: Apache-2.0
 *
 * Queries the kernel for the host information that ZooKeeper's four-letter words report.
 */
#include "server/host/host.h"

#include <dirent.h>
#include <fcntl.h>
#include <pwd.h>
#include <stdbool.h>
#include <stdio.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/sysinfo.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "server/host/identity.h"

#define FILES_MAX 100000u /* maximum number of files scanned per directory */

/* The total size of the files in a directory. */
static uint64_t dir_bytes(const char *path)
{
    DIR *dir = opendir(path);
    const struct dirent *entry = NULL;
    struct stat attr;
    uint64_t bytes = 0;

    if (dir == NULL) {
        return 0;
    }
    for (size_t count = 0; count < FILES_MAX && (entry = readdir(dir)) != NULL; count++) {
        if (entry->d_name[0] != '.' &&
            fstatat(dirfd(dir), entry->d_name, &attr, AT_SYMLINK_NOFOLLOW) == 0 &&
            S_ISREG(attr.st_mode)) {
            bytes += (uint64_t)attr.st_size;
        }
    }
    (void)closedir(dir);
    return bytes;
}

/* Counts the open descriptors. Since Linux 6.2, the size of /proc/self/fd is that count. The size is preferred because
 * listing tens of thousands of descriptors would block the loop. */
static uint64_t count_open_files(void)
{
    DIR *dir = opendir("/proc/self/fd");
    struct stat attr = {0};
    uint64_t count = 0;

    if (dir == NULL) {
        return 0;
    }
    if (fstat(dirfd(dir), &attr) == 0) {
        count = (uint64_t)attr.st_size;
    }
    for (bool is_old = count == 0; is_old && readdir(dir) != NULL;) {
        count++;
    }
    (void)closedir(dir);
    return count;
}

static void describe_process(struct replica_host *out)
{
    struct rlimit files = {0};

    out->files_open = count_open_files();
    if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
        out->files_max = files.rlim_cur;
    }
    if (getcwd(out->dir, sizeof(out->dir)) == NULL) {
        out->dir[0] = '\0';
    }
}

static struct {
    char bytes[1024];
    struct passwd entry;
    struct passwd *found; /* NULL: the name service does not know the user */
} user;

void host_find_user(void)
{
    (void)getpwuid_r(geteuid(), &user.entry, user.bytes, sizeof(user.bytes), &user.found);
}

static void describe_machine(struct replica_host *out)
{
    struct utsname names;
    struct sysinfo info;

    if (uname(&names) == 0) {
        (void)snprintf(out->name, sizeof(out->name), "%s", names.nodename);
        (void)snprintf(out->system, sizeof(out->system), "%s", names.sysname);
        (void)snprintf(out->machine, sizeof(out->machine), "%s", names.machine);
        (void)snprintf(out->release, sizeof(out->release), "%s", names.release);
    }
    if (sysinfo(&info) == 0) {
        out->memory_free_bytes = (uint64_t)info.freeram * info.mem_unit;
        out->memory_total_bytes = (uint64_t)info.totalram * info.mem_unit;
    }
}

void host_describe(const struct config *config, struct replica_host *out)
{
    out->client_port = config->listen_count != 0 ? config->listen[0].port : 0;
    (void)snprintf(out->data, sizeof(out->data), "%s", config->data);
    out->store_bytes = dir_bytes(data_path(config->data, "store").text);
    out->log_bytes = dir_bytes(data_path(config->data, "log").text);
    describe_process(out);
    if (user.found != NULL) {
        (void)snprintf(out->user, sizeof(out->user), "%s", user.found->pw_name);
        (void)snprintf(out->home, sizeof(out->home), "%s", user.found->pw_dir);
    }
    describe_machine(out);
}
