/* SPDX-License-Identifier: Apache-2.0
 *
 * Starts the mount of a host that joins, and checks that it is the one of its file.
 */
#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/mount.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/disk.h"
#include "common/host/mounted.h"
#include "common/host/parse.h"
#include "fs/ctl/admin/join/join.h"
#include "fs/ctl/admin/program.h"
#include "fs/ctl/core/local/files.h"
#include "fs/ctl/core/mount_probe.h"

#define POLL_MS 100

enum occupant {
    OCCUPANT_NONE,
    OCCUPANT_WANTED, /* a mount with our servers; its process may be dead */
    OCCUPANT_OTHER,  /* another quorumfs mount, there or above */
};

static enum occupant find_occupant(const struct join *join)
{
    struct mounted found = {0};
    enum occupant occupant = OCCUPANT_NONE;

    if (mounted_find(join->mountpoint, &found) && found.is_ours) {
        struct source source;
        parse_source(found.source, &source);
        bool is_wanted =
            strcmp(found.path, join->mountpoint) == 0 &&
            ctl_is_equal(wire_bytes(found.source, source.servers_len), wire_text(join->servers));
        occupant = is_wanted ? OCCUPANT_WANTED : OCCUPANT_OTHER;
    }
    mounted_done(&found);
    return occupant;
}

static int stop_at_name(void *arg, int dir_fd, const char *name)
{
    (void)arg;
    (void)dir_fd;
    (void)name;
    return 1;
}

bool join_check_mountpoint(const struct join *join)
{
    const char *path = join->mountpoint;
    char file[PATH_MAX];
    bool has_file = access(join->mount_file, F_OK) == 0;
    enum occupant occupant = find_occupant(join);

    if (!has_file && ctl_find_configured_mount(path, file)) {
        return join_fail(ERR_EXISTS,
                         "%s has a mount for %s already; remove that, or leave out the mount point",
                         file, path);
    }
    if (occupant != OCCUPANT_NONE) {
        return (has_file && occupant == OCCUPANT_WANTED) ||
               join_fail(ERR_BUSY,
                         "%s is in another quorumfs mount; stop that, or leave out the mount point",
                         path);
    }
    int result = disk_for_each(path, stop_at_name, NULL);
    if (result < 0 && errno != ENOENT) {
        return join_fail(err_from_errno(errno), "%s: %s", path, strerror(errno));
    }
    return result <= 0 || join_fail(ERR_NOT_EMPTY,
                                    "%s is not empty, and the mount would hide its files; move "
                                    "them, or take another directory",
                                    path);
}

static bool answers(const struct join *join)
{
    struct buffer options = {0};
    bool has_answered = find_occupant(join) == OCCUPANT_WANTED &&
                        failover_ask_mount(join->mountpoint, "options", &options);

    buffer_done(&options);
    return has_answered;
}

static bool start_unit(const struct join *join)
{
    char unit[PATH_MAX];
    const char *const reload[] = {"systemctl", "daemon-reload", NULL}; /* runs the generator */
    const char *const enable[] = {"systemctl", "--quiet", "enable", "--now", unit, NULL};

    (void)files_format(unit, "quorumfs@%s", files_name(join->mount_file));
    return (program_run(reload) == 0 && program_run(enable) == 0) ||
           join_fail(ERR_NOT_READY,
                     "%s is not mounted: see 'journalctl -u %s', and then run this command again",
                     join->mountpoint, unit);
}

static bool start_program(const struct join *join)
{
    char program[PATH_MAX];
    const char *const start[] = {program, "--file", join->mount_file, "-o", "protect", NULL};

    program_find("quorumfs", program);
    int status = answers(join) ? 0 : program_run(start);
    const char *why =
        status < 0 ? strerror(errno) : "correct the error above, and run this command again";
    if (status != 0) {
        return join_fail(ERR_NOT_READY, "%s is not mounted: %s: %s", join->mountpoint, program,
                         why);
    }
    (void)printf(
        "This host has no systemd. Run this at each boot:\n\n    %s --file %s -o protect,bg\n\n",
        program, join->mount_file);
    return true;
}

static bool await_mount(const struct join *join)
{
    uint64_t until_ms = clock_monotonic_ms() + join->ctl->timeout_ms;

    while (!answers(join)) {
        if (clock_monotonic_ms() >= until_ms) {
            return join_fail(ERR_TIMEOUT,
                             "%s is not mounted, or its mount does not answer; see the mount's "
                             "log, and restart it",
                             join->mountpoint);
        }
        (void)poll(NULL, 0, POLL_MS);
    }
    return true;
}

bool join_mount(const struct join *join)
{
    if (find_occupant(join) == OCCUPANT_NONE && !files_make_root(join->mountpoint, 0755)) {
        return join_fail(err_from_errno(errno), "%s: %s", join->mountpoint, strerror(errno));
    }
    bool is_started = program_has_systemd() ? start_unit(join) : start_program(join);
    return is_started && await_mount(join);
}

static bool restart_unit(const struct join *join)
{
    char unit[PATH_MAX];
    const char *const reload[] = {"systemctl", "daemon-reload", NULL};
    const char *const restart[] = {"systemctl", "try-restart", unit, NULL};

    (void)files_format(unit, "quorumfs@%s", files_name(join->mount_file));
    return (program_run(reload) == 0 && program_run(restart) == 0) ||
           join_fail(ERR_NOT_READY,
                     "%s is not mounted: see 'journalctl -u %s', and then run this command again",
                     join->mountpoint, unit);
}

/* Programs wait in the old mount for servers that are gone, so only a forced unmount ends it. */
static bool restart_program(const struct join *join)
{
    if (umount2(join->mountpoint, MNT_FORCE | MNT_DETACH | UMOUNT_NOFOLLOW) != 0) {
        return join_fail(err_from_errno(errno), "cannot unmount %s: %s", join->mountpoint,
                         strerror(errno));
    }
    return start_program(join);
}

bool join_restart_mount(const struct join *join)
{
    enum occupant occupant = find_occupant(join);

    if (occupant == OCCUPANT_WANTED && !join->is_key_new) {
        return true;
    }
    if (program_has_systemd()) {
        return restart_unit(join);
    }
    return occupant == OCCUPANT_NONE || restart_program(join);
}

void join_print_mount(const struct join *join)
{
    const char *root = join->limits.root;
    struct mount_probe probe;

    /* The mount can be read-only by a remount or an earlier key too. */
    (void)mount_probe_status(join->mountpoint, join->ctl->timeout_ms, &probe);
    bool is_read_only = join->limits.read_only || mount_probe_has(&probe, "read_only", "1");
    if (strcmp(root, "/") == 0) {
        (void)printf("The tree");
    } else {
        (void)printf("Only the directory %s", ctl_quote(root));
    }
    (void)printf(" is mounted at %s%s.\n", join->mountpoint, is_read_only ? ", read-only" : "");
}
