/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl setup --restore: a new host takes over from an ensemble that is lost (docs/using/disasters.md, "Restoring the
 * whole tree").
 *
 * Before and after its wait, the command tries the port for replicas and port 2181 of each member in the snapshot. It then
 * writes a new peer.key, and runs `quorumd --restore --take-over`. If the snapshot has keys, so will the host's nightly
 * ones.
 *
 * Invariants:
 *   1. Nothing is written before the wait has ended, so the operator can interrupt it and name other keys.
 *   2. quorumd.conf appears only after the data. With an empty directory, a boot would found an empty tree.
 */
#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/disk.h"
#include "common/host/parse.h"
#include "fs/ctl/admin/exchange.h"
#include "fs/ctl/admin/program.h"
#include "fs/ctl/copy/restore/snapshot_rows.h"
#include "fs/ctl/core/when.h"
#include "server/raft/raft.h"
#include "server/tree/key_rows.h"

#define PENDING_CONFIGURATION "/etc/quorumfs/.restore.conf"
#define CLIENT_PORT           2181u
#define POLL_MS               100
#define PROBE_MS              1000u
/* The longest session that the defaults give: that of a `quorumctl lock` with a session of its own. */
#define DEFAULT_SESSION_MS 73000u

/* The facts about the lost ensemble that the snapshot has. */
struct lost {
    struct raft_members members;
    uint64_t session_ms;   /* the longest timeout */
    struct buffer working; /* the names of the keys that will work, each after a blank */
    const char *const *dropped;
    bool has_limits; /* of any key, with or without its secret */
    bool has_keys;
};

/* ---- the snapshot ---- */

static void on_read(void *arg)
{
    uint64_t *mib = arg;

    ctl_progress("reading the snapshot: %" PRIu64 " MiB", ++*mib);
}

static bool note_session(void *arg, const struct tree_session *session)
{
    struct lost *lost = arg;

    lost->session_ms = MAX(lost->session_ms, session->timeout_ms);
    return true;
}

static bool note_key(void *arg, const struct tree_client_key *key)
{
    struct lost *lost = arg;
    const char *const *name = lost->dropped;

    lost->has_limits = true;
    if (key->added_ns < 0) {
        return true;
    }
    lost->has_keys = true;
    while (*name != NULL && strcmp(*name, key->name) != 0) {
        name++;
    }
    if (*name == NULL) {
        buffer_printf(&lost->working, " %s", key->name);
    }
    return true;
}

static bool read_keys(struct tree *tree, struct lost *lost)
{
    struct tree_client_key key;

    /* The tree of a snapshot does not list the keys that await a secret. */
    lost->has_limits = tree_feature_level(tree) >= FEATURE_AWAITED_SECRETS;
    tree_client_keys(tree, /* after */ 0, note_key, lost);
    for (const char *const *name = lost->dropped; *name != NULL; name++) {
        if (lost->has_keys && !tree_client_key_find(tree, *name, &key)) {
            return message_fail(NULL, ERR_KEY_NONE, "--drop-key: the snapshot has no key '%s'",
                                ctl_quote(*name));
        }
    }
    return true;
}

static bool read_members(struct tree *tree, struct lost *lost)
{
    struct buffer bytes = {0};
    uint64_t index = 0;
    bool is_read = tree_members_get(tree, &index, &bytes) &&
                   raft_members_decode(bytes.data, bytes.len, &lost->members) == ERR_OK;

    buffer_done(&bytes);
    return is_read || message_fail(NULL, ERR_CORRUPT,
                                   "the snapshot does not name its members: use quorumd --restore");
}

static bool read_snapshot(const char *path, struct lost *lost)
{
    struct saved *saved = NULL;
    struct buffer error = {0};
    uint64_t mib = 0;
    enum err err = saved_open(path, on_read, &mib, &saved, &error);
    bool is_read = false;

    ctl_progress_end();
    if (err == ERR_OK) {
        struct tree *tree = saved_tree(saved);
        tree_sessions(tree, /* after */ 0, note_session, lost);
        is_read = read_members(tree, lost) && read_keys(tree, lost);
    } else {
        (void)message_fail(NULL, err, "%s", ctl_quote((const char *)error.data));
    }
    saved_close(saved);
    buffer_done(&error);
    return is_read;
}

static void print_keys(const struct lost *lost)
{
    if (!lost->has_limits) {
        (void)printf(
            "Warning: the snapshot has neither keys nor their limits, so each host needs a new\n"
            "key, and a plain `key add` lets it write the whole tree. Give each key the limits\n"
            "that the nightly timer has listed in the snapshot's .keys file.\n");
        return;
    }
    if (lost->working.len == 0) {
        (void)printf("No key of the snapshot will work, so each host needs a new one.\n");
        return;
    }
    (void)printf(
        "These keys will work, with the secrets that they had then:\n   %s\n"
        "If you have removed or replaced one since, press Ctrl-C, and add --drop-key NAME.\n",
        (const char *)lost->working.data);
}

/* ---- the old ensemble ---- */

/* A firewall often admits only the old replicas to the port for peers, but all hosts to that for clients. */
static bool answers(struct setup_host *host)
{
    const char *error = NULL;

    if (exchange_finds_replica(host)) {
        return true;
    }
    host->port = CLIENT_PORT;
    int fd = exchange_connect(host, PROBE_MS, &error);
    return disk_close(fd, fd) >= 0;
}

static bool check_members_are_gone(const struct lost *lost)
{
    for (size_t i = 0; i < lost->members.count; i++) {
        struct setup_host old = {.argument = lost->members.member[i].address};
        if (parse_address(old.argument, SETUP_PEER_PORT, old.host, sizeof old.host, &old.port) ==
                ERR_OK &&
            answers(&old)) {
            return message_fail(NULL, ERR_EXISTS,
                                "the old member %s still answers on port %u, so nothing was "
                                "changed. It may have newer data than the snapshot: see \"A "
                                "majority is lost\" in docs/using/disasters.md. Otherwise stop it "
                                "for good, with `systemctl mask --now quorumd`",
                                ctl_quote(old.host), (unsigned)old.port);
        }
    }
    return true;
}

/* The snapshot lacks the newest locks, whose jobs run until their hosts have been without an ensemble for a session timeout. */
static void await_jobs(uint64_t wait_ms)
{
    const uint64_t until_ms = clock_monotonic_ms() + wait_ms;

    (void)printf(
        "No old member answers. Waiting for %s, until their locked jobs have stopped ...\n",
        when_format_duration(wait_ms).text);
    (void)fflush(stdout);
    while (clock_monotonic_ms() < until_ms) {
        (void)poll(NULL, 0, POLL_MS);
    }
}

/* ---- the new one ---- */

/* The id is new, so that no host takes this replica for an old member. */
static void put_members(struct setup *setup, uint64_t id)
{
    const struct setup_host *own = &setup->hosts[setup->own];
    bool is_v6 = strchr(own->host, ':') != NULL;

    buffer_printf(&setup->received, "id = %" PRIu64 "\n\n[members]\n%" PRIu64 " = %s%s%s:%u\n", id,
                  id, is_v6 ? "[" : "", own->host, is_v6 ? "]" : "", (unsigned)own->port);
}

bool setup_prepare_restore(struct setup *setup)
{
    struct lost lost = {.session_ms = DEFAULT_SESSION_MS, .dropped = setup->dropped_keys};
    bool is_ready = read_snapshot(setup->snapshot, &lost) && check_members_are_gone(&lost);

    if (is_ready) {
        print_keys(&lost);
        await_jobs(setup->wait_ms != UINT64_MAX ? setup->wait_ms : lost.session_ms);
        is_ready = check_members_are_gone(&lost);
        put_members(setup, lost.members.last_id + 1);
    }
    setup->saves_keys = lost.has_keys;
    buffer_done(&lost.working);
    return is_ready;
}

/* quorumd's own advice is for a restore by hand. Returns like program_run. */
static int run_without_output(const char *const *arguments)
{
    (void)fflush(stdout);
    int saved = fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, 0);
    int null = open("/dev/null", O_WRONLY | O_CLOEXEC);
    bool is_silenced = saved >= 0 && null >= 0 && dup2(null, STDOUT_FILENO) >= 0;
    int status = program_run(arguments);
    int error = errno;

    if (is_silenced) {
        (void)dup2(saved, STDOUT_FILENO);
    }
    (void)disk_close(saved, 0);
    (void)disk_close(null, 0);
    errno = error;
    return status;
}

bool setup_restore(const struct setup *setup, const struct buffer *configuration)
{
    char quorumd[PATH_MAX];
    const char *arguments[7 + 2 * CTL_LIST_MAX] = {
        quorumd, "--config", PENDING_CONFIGURATION, "--restore", setup->snapshot, "--take-over"};
    size_t count = 6;

    for (size_t i = 0; setup->saves_keys && setup->dropped_keys[i] != NULL; i++) {
        arguments[count++] = "--drop-key";
        arguments[count++] = setup->dropped_keys[i];
    }
    program_find("quorumd", quorumd);
    if (disk_prepare(AT_FDCWD, PENDING_CONFIGURATION, configuration->data, configuration->len) !=
        0) {
        return message_fail(NULL, err_from_errno(errno), PENDING_CONFIGURATION ": %s",
                            strerror(errno));
    }
    int status = run_without_output(arguments);
    int error = errno;
    (void)unlink(PENDING_CONFIGURATION);
    if (status < 0) {
        return message_fail(NULL, err_from_errno(error),
                            "quorumd cannot be run: %s. It is in the package quorumfs-server",
                            strerror(error));
    }
    if (status != 0) {
        return message_fail(
            NULL, ERR_IO,
            "the snapshot is not restored: fix the error above, then run this command again");
    }
    (void)printf("Restored %s.\n", ctl_quote(setup->snapshot));
    return true;
}
