/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl join: makes this host a client of an ensemble (docs/using/mounts.md).
 *
 * Invariants:
 *   1. No file is replaced without --replace, and each appears whole. So a run that was cut short can be repeated.
 *   2. Only the key is written before the ensemble has accepted it. So a mistyped server can be corrected.
 *
 * A file with other settings or another key fails the command, but a mount file may have further options, except `ro`.
 * A key that the ensemble refuses is deleted if this run has saved it, and --replace puts the previous one back. If a
 * mount still runs with an earlier key, as on a clone, the command saves the new key, fails, and names the units to
 * restart. It restarts nothing without --replace, because that stops jobs.
 *
 * host.conf gets `name` only with --name, because a clone of the host would get its original's values. An agent that
 * ran on a replica's host before `join` gets the key at its next start, and then counts as a new host. Its old report
 * stays until `quorumctl rollout forget`.
 */
#include "fs/ctl/admin/join/join.h"

#include <ctype.h>
#include <errno.h>
#include <netdb.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "common/base/disk.h"
#include "common/host/mount_file.h"
#include "common/host/parse.h"
#include "fs/ctl/core/local/files.h"

#define OWN_SERVER "unix:" FAILOVER_SOCKET

/* ---- arguments ---- */

/* True if the files and systemd's units can hold the text, at least in quotes. */
static bool is_quotable(const char *text)
{
    while (!iscntrl((unsigned char)*text) && strchr("'\"\\", *text) == NULL) {
        text++;
    }
    return *text == '\0';
}

static bool list_servers(struct join *join)
{
    AUTO(buffer_done) struct buffer list = {0};
    size_t count = 0;

    if (join->has_replica) {
        buffer_printf(&list, OWN_SERVER);
        count++;
    }
    for (size_t i = 0; i < join->named.count; i++) {
        const char *address = join->named.list[i].address;
        if (!join->has_replica || strcmp(address, OWN_SERVER) != 0) {
            buffer_printf(&list, "%s%s", count++ != 0 ? "," : "", address);
        }
    }
    if (count > SERVERS_NAMED_MAX || !files_format(join->servers, "%s", (const char *)list.data)) {
        return BAD_USAGE(join->ctl, "too many servers; the host learns the others by itself");
    }
    return true;
}

static bool take_servers(struct join *join, const char *text)
{
    AUTO(buffer_done) struct buffer error = {0};

    if (servers_parse(text, &join->named, &error) != ERR_OK) {
        return BAD_USAGE(join->ctl, "%s", (const char *)error.data);
    }
    return list_servers(join);
}

/* The file is named after the mount point, with only those characters that need no escape in the name of a unit. */
static bool name_mount_file(struct join *join)
{
    if (!files_format(join->mount_file, MOUNT_FILES "/%s", files_name(join->mountpoint))) {
        return false;
    }
    for (char *letter = join->mount_file + strlen(MOUNT_FILES "/"); *letter != '\0'; letter++) {
        if (!isalnum((unsigned char)*letter) && *letter != '-') {
            *letter = '_';
        }
    }
    return true;
}

static bool take_mountpoint(struct join *join, const char *path)
{
    struct buffer real = {0};

    if (path[0] != '/') {
        return BAD_USAGE(
            join->ctl, "the mount point '%s' must begin with /; separate servers by commas", path);
    }
    bool is_valid = ctl_real_path(path, &real) == ERR_OK && real.len > 1 &&
                    files_format(join->mountpoint, "%s", (const char *)real.data) &&
                    name_mount_file(join);
    buffer_done(&real);
    return is_valid ||
           BAD_USAGE(join->ctl, "'%s' cannot be a mount point; take one such as /mnt/q", path);
}

static bool take_arguments(struct join *join)
{
    const struct ctl *ctl = join->ctl;

    if (ctl->is_ensemble_chosen || ctl->json) {
        return BAD_USAGE(ctl, "--server, --mount and --json do not apply to this command");
    }
    if (join->name != NULL && !parse_is_key_name(join->name, strlen(join->name))) {
        return BAD_USAGE(ctl, "--name takes 1 to %u letters, digits and .-_@", KEY_NAME_BYTES_MAX);
    }
    if (!take_servers(join, ctl->argv[0]) ||
        (ctl->argc == 2 && !take_mountpoint(join, ctl->argv[1]))) {
        return false;
    }
    return (is_quotable(join->servers) && is_quotable(join->mountpoint)) ||
           BAD_USAGE(ctl, "a path must have no quotes, backslashes or control characters");
}

/* ---- the steps ---- */

/* A mistyped name would otherwise show only when the other replicas are down. */
static bool resolve_servers(const struct join *join)
{
    for (size_t i = 0; i < join->named.count; i++) {
        const char *host = join->named.list[i].host;
        struct addrinfo *found = NULL;
        if (host[0] == '/') {
            continue;
        }
        int status =
            getaddrinfo(host, NULL, &(struct addrinfo){.ai_socktype = SOCK_STREAM}, &found);
        if (status != 0) {
            return join_fail(ERR_CONFIG,
                             "cannot resolve the name %s: %s; correct it, or add it to /etc/hosts",
                             host, gai_strerror(status));
        }
        freeaddrinfo(found);
    }
    return true;
}

static bool meet_ensemble(struct join *join)
{
    return resolve_servers(join) && join_ensure_key(join) && join_try_key(join);
}

/* The key is saved as early as possible, because a pipe gives it only once. */
static bool prepare(struct join *join, bool mounts)
{
    if (join->replaces) {
        return join_save_key(join) && meet_ensemble(join) && join_replace(join) &&
               join_check_files(join) && (!mounts || join_check_mountpoint(join));
    }
    return join_check_files(join) && join_save_key(join) &&
           (!mounts || join_check_mountpoint(join)) && meet_ensemble(join);
}

static bool take_steps(struct join *join)
{
    bool mounts = join->mountpoint[0] != '\0';
    bool is_done = prepare(join, mounts) && join_write_files(join) &&
                   (!mounts || join_mount(join)) && join_check_running(join);

    if (is_done && mounts) {
        join_print_mount(join);
    }
    return is_done;
}

/* The lock keeps two runs from replacing each other's files. */
static bool join_under_lock(struct join *join)
{
    if (geteuid() != 0) {
        return join_fail(ERR_PERM, "run it as root, because it writes to " JOIN_DIR);
    }
    (void)umask(022); /* The commands of all users read the files. */
    int dir = files_make_root(MOUNT_FILES, 0755) ? open(JOIN_DIR, O_RDONLY | O_CLOEXEC) : -1;
    if (dir < 0 || flock(dir, LOCK_EX) != 0) {
        (void)disk_close(dir, -1);
        return join_fail(err_from_errno(errno), JOIN_DIR ": %s", strerror(errno));
    }
    bool is_done = take_steps(join);
    (void)close(dir);
    return is_done;
}

static enum ctl_exit run(struct ctl *ctl)
{
    struct join join = {.ctl = ctl,
                        .name = option_text(ctl, "name"),
                        .replaces = option_is_given(ctl, "replace"),
                        .has_replica = failover_has_replica()};
    enum ctl_exit code = CTL_USAGE;

    if (take_arguments(&join)) {
        code = join_under_lock(&join) ? CTL_OK : CTL_FAILED;
    }
    servers_done(&join.named);
    return code;
}

static const struct option_row rows[] = {
    {"name", 0, "NAME", "the name of this host's agents (default: the host name)", NO_FIELD},
    {"replace", 0, NULL,
     "replace the saved servers and key, and restart the mounts and agents; that stops their jobs",
     NO_FIELD},
    {0},
};

const struct command command_join = {
    .name = "join",
    .arguments = "SERVERS [MOUNTPOINT]",
    .summary = "make this host a client of an ensemble",
    .help = "Save this host's key, and make it and SERVERS the defaults of quorumctl and of\n"
            "watch files. With MOUNTPOINT, also mount the tree there, now and at each boot,\n"
            "with the options that locks need. Run it as root. On the host of a replica it\n"
            "makes the key itself. Another host gets it from --key FILE, or from a pipe:\n"
            "\n"
            "quorumctl key add web1 | ssh web1 quorumctl join --key - host1,host2,host3\n"
            "\n"
            "It succeeds only if the key works, the tree is mounted, and no mount has an\n"
            "earlier key. It overwrites no file and restarts nothing, so it is safe to run\n"
            "again. Empty input stands for the saved key.\n",
    .options = rows,
    .arguments_min = 1,
    .arguments_max = 2,
    .run = run,
};
