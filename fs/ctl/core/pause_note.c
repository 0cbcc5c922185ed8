/* SPDX-License-Identifier: Apache-2.0
 *
 * The descriptor is an empty memfd named `quorumfs-paused SINCE_MS SERVERS_DIGEST PID PATH`. A reader never opens it, because
 * any user can give a process the keeper's name, and a descriptor that blocks.
 */
#include "fs/ctl/core/pause_note.h"

#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/memory.h"
#include "common/base/table.h"
#include "common/host/proc.h"

#define MARK         "quorumfs-paused "
#define LINK_BEGIN   "/memfd:" MARK
#define LINK_END     " (deleted)"
#define NAME_BYTES   250u /* the limit of memfd_create(2) */
#define PATH_LEN_MAX 170u /* leaves room for the rest of the name */

struct search {
    const char *servers;
    void (*visit)(void *arg, const struct paused_job *job);
    void *arg;
};

static uint64_t digest_of_servers(const char *servers)
{
    return servers != NULL ? XXH3_64bits(servers, strlen(servers)) : 0;
}

void pause_note_show(struct pause_note *note, const char *servers, const char *path)
{
    char name[NAME_BYTES];
    size_t len = strlen(path);
    size_t skip = len > PATH_LEN_MAX ? len - PATH_LEN_MAX : 0;

    if (note->is_shown) {
        return;
    }
    (void)snprintf(name, sizeof name, MARK "%" PRIu64 " %" PRIu64 " %d %s%.*s", clock_boottime_ms(),
                   digest_of_servers(servers), (int)getppid(), skip != 0 ? "..." : "",
                   (int)PATH_LEN_MAX, path + skip);
    note->fd = memfd_create(name, MFD_CLOEXEC);
    note->is_shown = note->fd >= 0;
}

void pause_note_hide(struct pause_note *note)
{
    if (note->is_shown) {
        (void)close(note->fd);
        note->is_shown = false;
    }
}

static void take_link(const struct search *search, uid_t uid, char *link, size_t len)
{
    if (len < strlen(LINK_BEGIN LINK_END) || strncmp(link, LINK_BEGIN, strlen(LINK_BEGIN)) != 0) {
        return;
    }
    link[len - strlen(LINK_END)] = '\0';
    char *at = link + strlen(LINK_BEGIN);
    uint64_t since_ms = strtoull(at, &at, 10);
    uint64_t digest = strtoull(at, &at, 10);
    pid_t pid = (pid_t)strtoul(at, &at, 10);
    uint64_t now_ms = clock_boottime_ms();
    if (*at == ' ' && (search->servers == NULL || digest == digest_of_servers(search->servers))) {
        search->visit(
            search->arg,
            &(struct paused_job){.pid = pid,
                                 .uid = uid,
                                 .seconds = now_ms > since_ms ? (now_ms - since_ms) / 1000 : 0,
                                 .path = at + 1});
    }
}

static bool is_keeper(pid_t pid)
{
    char name[sizeof KEEPER_NAME + 1];

    return proc_read(pid, "comm", name, sizeof name) > 0 && strcmp(name, KEEPER_NAME "\n") == 0;
}

static void search_keeper(const struct search *search, pid_t pid)
{
    char link[NAME_BYTES + sizeof LINK_BEGIN LINK_END];
    struct stat owner;

    if (stat(proc_path(pid, "fd").text, &owner) != 0) {
        return;
    }
    DIR *fds = proc_open_dir(pid, "fd");
    if (fds == NULL && errno == ENOMEM) {
        memory_exhausted();
    }
    if (fds == NULL) {
        return;
    }
    for (const struct dirent *entry = NULL; (entry = readdir(fds)) != NULL;) {
        ssize_t len = readlinkat(dirfd(fds), entry->d_name, link, sizeof link);
        if (len > 0) {
            take_link(search, owner.st_uid, link, (size_t)len);
        }
    }
    (void)closedir(fds);
}

void pause_notes_each(const char *servers, void (*visit)(void *arg, const struct paused_job *job),
                      void *arg)
{
    const struct search search = {.servers = servers, .visit = visit, .arg = arg};
    DIR *proc = opendir("/proc");

    if (proc == NULL && errno == ENOMEM) {
        memory_exhausted();
    }
    if (proc == NULL) {
        return;
    }
    for (pid_t pid = 0; (pid = proc_next_id(proc)) != 0;) {
        if (is_keeper(pid)) {
            search_keeper(&search, pid);
        }
    }
    (void)closedir(proc);
}
