/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl elect: runs a program while this candidate leads.
 *
 * The holder of the directory's lock is the leader and announces itself in the node `leader` there.
 * Lock and node belong to one session, so they disappear together.
 */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fs/ctl/queue.h"
#include "fs/ctl/register.h"

enum {
    SESSION_TIMEOUT = 1, /* an option without a letter */
};

struct electing {
    struct keeper keeper; /* must be first: campaign_and_run casts it back */
    struct queue_wanted wanted;
    struct registration leader;
};

static enum err fill_leader(struct electing *electing, uint64_t fence)
{
    char host[65] = "";

    (void)gethostname(host, sizeof host - 1);
    buffer_clear(&electing->leader.data);
    return buffer_printf(&electing->leader.data, "%s %ld %llu\n", host,
                         (long)electing->keeper.launcher.pid, (unsigned long long)fence);
}

/* Acquires the lock and creates the node `leader`. After ERR_SESSION_EXPIRED the caller starts over. */
static enum err campaign(struct electing *electing, struct queue_lock *lock)
{
    struct keeper *keeper = &electing->keeper;
    enum err err = queue_acquire(keeper, &electing->wanted, lock);

    if (err != ERR_OK) {
        return err;
    }
    err = fill_leader(electing, lock->fence);
    if (err != ERR_OK) {
        return err;
    }
    err = register_make(keeper, &electing->leader);
    if (err == ERR_OK && !queue_holds(keeper, lock)) {
        err = ERR_SESSION_EXPIRED;
    }
    return err;
}

static enum ctl_exit campaign_and_run(struct keeper *keeper)
{
    struct electing *electing = (struct electing *)keeper;
    struct queue_lock lock;
    enum err err = ERR_SESSION_EXPIRED;

    while (err == ERR_SESSION_EXPIRED) {
        err = campaign(electing, &lock);
    }
    enum ctl_exit code = keeper_stop_code(keeper);
    if (err != ERR_OK) {
        return code != CTL_OK ? code : ctl_fail(keeper->ctl, keeper->path, err);
    }
    if (code == CTL_OK) {
        code = keeper_run(keeper);
    }
    if (code == CTL_LOST) {
        (void)fprintf(stderr, "quorumctl: elect %s: joining the queue again\n", keeper->path);
        return code;
    }
    keeper_begin_cleanup(keeper);
    register_remove(keeper, &electing->leader);
    queue_release(keeper, &lock);
    return code;
}

/* Prints the current leader; used when no program is given. */
static enum ctl_exit show(struct ctl *ctl, const struct buffer *path)
{
    struct buffer data = {0};
    Wire__Answer *answer = NULL;
    enum ctl_exit code = CTL_OK;

    if (!ctl_connect(ctl, /* session */ false)) {
        return CTL_BROKEN;
    }
    enum err err = ctl_read_data(ctl, path, &data, &answer);
    if (err == ERR_NO_NODE) {
        code = CTL_FAILED;
    } else if (err != ERR_OK) {
        code = ctl_fail(ctl, (const char *)path->data, err);
    }
    size_t len = data.len > 0 && data.data[data.len - 1] == '\n' ? data.len - 1 : data.len;
    if (ctl->json && (err == ERR_OK || err == ERR_NO_NODE)) {
        json_t *object = json_object();
        (void)json_object_set_new(object, "leader", json_null());
        if (err == ERR_OK) {
            ctl_json_bytes(object, "leader", data.data, len);
        }
        ctl_json_print(object);
    } else if (err == ERR_OK) {
        ctl_print_name(data.data, len);
        (void)putchar('\n');
    }
    ctl_free(answer);
    buffer_done(&data);
    return code;
}

static enum ctl_exit run(struct ctl *ctl, int argc, char **argv)
{
    struct buffer path = {0};
    struct electing electing = {
        .keeper = {.ctl = ctl,
                   .needs_session = true,
                   .program = argv + 1,
                   .work = campaign_and_run},
        .wanted = {.path = &path,
                   .kind = WIRE__KIND__KIND_DIR,
                   .space = WIRE__LOCK_SPACE__LOCK_SPACE_FLOCK,
                   .type = WIRE__LOCK_TYPE__LOCK_TYPE_WRITE},
    };
    enum ctl_exit code = keeper_take_options(&electing.keeper, ctl, SESSION_TIMEOUT);

    if (code == CTL_OK && argc > 1 && !ctl->dashes) {
        code = ctl_usage(ctl, "put -- before the program");
    }
    if (code != CTL_OK) {
        return code;
    }
    struct buffer *leader = &electing.leader.path;
    enum err err = ctl_path(ctl, argv[0], &path);
    if (err == ERR_OK) {
        electing.keeper.path = (const char *)path.data;
        err = buffer_printf(leader, "%s/leader", path.len == 1 ? "" : electing.keeper.path);
    }
    if (err != ERR_OK) {
        code = ctl_fail(ctl, argv[0], err);
    } else if (argc == 1) {
        code = show(ctl, leader);
    } else {
        code = launcher_run(ctl, keeper_main, &electing.keeper, /* again */ true);
    }
    register_done(&electing.leader);
    buffer_done(&path);
    return code;
}

const struct command command_elect = {
    .name = "elect",
    .arguments = "PATH [-- PROGRAM [ARGUMENT]...]",
    .summary = "run a program as the elected leader, or show the leader",
    .help = "Wait in a fair queue until no other candidate leads at PATH, a directory that is\n"
            "created if it is missing; then run a program. While it runs, the ephemeral node\n"
            "PATH/leader names the leader: host, process, and a number that grows with each\n"
            "leader. The program has this number in QUORUMFS_FENCE.\n"
            "Without a program, print that line; the exit status is 1 if there is no leader.\n"
            "\n"
            "      --session-timeout S\n"
            "                         how long a disconnected leader keeps others waiting\n"
            "                         (default 10)\n"
            "\n"
            "When the program has ended, the next candidate leads. If the leadership may be\n"
            "lost, the program is ended before another candidate leads, and this one joins\n"
            "the queue again. If quorumctl is killed, the program is killed too. Exit status:\n"
            "that of the program (128+N: signal N), 125 quorumctl failed, 126 the program\n"
            "cannot be run, 127 there is no such program.\n",
    .options = {{SESSION_TIMEOUT, "session-timeout", true}},
    .arguments_min = 1,
    .arguments_max = CTL_ARGUMENTS_MAX,
    .failed = CTL_BROKEN,
    .run = run,
};
