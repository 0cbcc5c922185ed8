/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the mounts that still run with an earlier key, as on a clone of a joined host. It only names them, because a restart
 * would stop the host's jobs.
 */
#include <errno.h>
#include <glob.h>
#include <poll.h>
#include <string.h>

#include "common/base/clock.h"
#include "common/host/mount_file.h"
#include "common/host/mounted.h"
#include "common/host/parse.h"
#include "fs/ctl/admin/join/join.h"
#include "fs/ctl/admin/program.h"
#include "fs/ctl/core/local/files.h"
#include "fs/ctl/core/mount_probe.h"

#define POLL_MS     100
#define FINGERPRINT "key_fingerprint"

struct survey {
    const struct join *join;
    bool has_outdated;
};

/* A mount whose key is refused takes a new secret of the same name by itself, so a mount without a replica gets some time. */
static int read_settled(const struct join *join, const char *mountpoint, struct mount_probe *out)
{
    uint64_t until_ms = clock_monotonic_ms() + join->ctl->timeout_ms;

    for (;;) {
        int error = mount_probe_status(mountpoint, join->ctl->timeout_ms, out);
        if (!mount_probe_has(out, "replica", "0") ||
            mount_probe_has(out, FINGERPRINT, join->fingerprint.text) ||
            clock_monotonic_ms() >= until_ms) {
            return error;
        }
        (void)poll(NULL, 0, POLL_MS);
    }
}

/* The mount of join names no directory, so it should show that of the key. */
static bool has_other_root(const struct join *join, const struct mounted *mounted)
{
    struct source source;

    parse_source(mounted->source, &source);
    return strcmp(mounted->path, join->mountpoint) == 0 &&
           strcmp(source.subtree != NULL ? source.subtree : "/", join->limits.root) != 0;
}

/* Returns why the mount needs a restart, or NULL. */
static const char *find_problem(const struct join *join, const struct mounted *mounted)
{
    struct mount_probe probe;
    int error = read_settled(join, mounted->path, &probe);

    if (error == ENOTCONN) {
        return NULL; /* Its next start reads the key file. */
    }
    if (error != 0) {
        return "does not say which key it uses";
    }
    if (!mount_probe_has(&probe, FINGERPRINT, join->fingerprint.text)) {
        return "still uses the previous key";
    }
    return has_other_root(join, mounted) ? "still shows the directory of the previous key" : NULL;
}

static void check_mount(void *arg, const struct mounted *mounted)
{
    struct survey *survey = arg;
    char file[PATH_MAX];
    bool has_unit = ctl_find_configured_mount(mounted->path, file) &&
                    strncmp(file, MOUNT_FILES "/", strlen(MOUNT_FILES "/")) == 0;
    const char *problem = find_problem(survey->join, mounted);

    if (problem == NULL) {
        return;
    }
    survey->has_outdated = true;
    if (!has_unit) {
        (void)join_fail(ERR_STALE, "the mount at %s %s; to restart it, unmount and mount it",
                        mounted->path, problem);
    } else if (program_has_systemd()) {
        (void)join_fail(ERR_STALE, "the mount at %s %s; run 'systemctl restart quorumfs@%s'",
                        mounted->path, problem, files_name(file));
    } else {
        (void)join_fail(ERR_STALE,
                        "the mount at %s %s; restart quorumfs@%s: without systemd, unmount it, and "
                        "run 'quorumfs --file %s -o protect'",
                        mounted->path, problem, files_name(file), file);
    }
}

/* An agent does not tell its key, so all are named. */
static void name_agents(void)
{
    glob_t files = {0};

    (void)fflush(stdout);
    (void)glob(JOIN_DIR "/watches/*.conf", 0, NULL, &files);
    for (size_t i = 0; i < files.gl_pathc; i++) {
        const char *name = files_name(files.gl_pathv[i]);
        message_warn("a running agent keeps its key; run 'systemctl try-restart quorumfs-watch@%s'",
                     ctl_escape(name, strlen(name) - strlen(".conf")));
    }
    globfree(&files);
}

bool join_check_running(const struct join *join)
{
    struct survey survey = {.join = join};

    mounted_each_with_key(JOIN_KEY, check_mount, &survey);
    if (survey.has_outdated || (join->is_key_new && !join->replaces)) {
        name_agents();
    }
    return !survey.has_outdated ||
           join_fail(ERR_STALE,
                     "the key is saved, but nothing was restarted, because that stops the jobs "
                     "that hold locks. Run this command again after the restart");
}
