/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl lock: runs a program while a lock of the ensemble is held.
 */
#include "common/limits.h"
#include "common/parse.h"
#include "fs/ctl/queue.h"

enum {
    NOWAIT = 1, /* options without a letter */
    SESSION_TIMEOUT = 2,
};

#define WAIT_S_MAX 31536000u /* a year */

struct locking {
    struct keeper keeper; /* must be first: take_and_run casts it back */
    struct queue_wanted wanted;
    uint64_t wait_s; /* with -w */
};

static enum ctl_exit not_acquired(const struct locking *locking, enum err err)
{
    const struct keeper *keeper = &locking->keeper;
    enum ctl_exit stops = keeper_stop_code(keeper);

    if (err == ERR_LOCKED) {
        (void)ctl_fail(keeper->ctl, keeper->path, err);
        return CTL_NOT_ACQUIRED;
    }
    if (stops == CTL_NOT_ACQUIRED) {
        (void)fprintf(stderr, "quorumctl: lock %s: timed out after %llu s\n", keeper->path,
                      (unsigned long long)locking->wait_s);
    }
    return stops != CTL_OK ? stops : ctl_fail(keeper->ctl, keeper->path, err);
}

static enum ctl_exit take_and_run(struct keeper *keeper)
{
    struct locking *locking = (struct locking *)keeper;
    struct queue_lock lock;

    if (locking->wait_s != 0) {
        keeper_limit_wait(keeper, locking->wait_s * 1000u);
    }
    enum err err = queue_acquire(keeper, &locking->wanted, &lock);

    if (err != ERR_OK) {
        return not_acquired(locking, err);
    }
    enum ctl_exit code = keeper_stop_code(keeper);
    if (code == CTL_OK) {
        code = keeper_run(keeper);
    }
    if (code != CTL_LOST) {
        keeper_begin_cleanup(keeper);
        queue_release(keeper, &lock);
    }
    return code;
}

static enum ctl_exit take_options(struct ctl *ctl, struct locking *locking)
{
    struct keeper *keeper = &locking->keeper;
    struct queue_wanted *wanted = &locking->wanted;

    if (ctl->given['n'] && parse_u64(ctl->value['n'], 1, UINT32_MAX, &wanted->slots) != ERR_OK) {
        return ctl_usage(ctl, "'%s' is not a number of holders", ctl->value['n']);
    }
    if (ctl->given['w'] && parse_u64(ctl->value['w'], 0, WAIT_S_MAX, &locking->wait_s) != ERR_OK) {
        return ctl_usage(ctl, "'%s' is not a number of seconds", ctl->value['w']);
    }
    if (ctl->given['n'] && ctl->given['s']) {
        return ctl_usage(ctl, "--shared and --slots cannot be used together");
    }
    if (ctl->given['w'] && ctl->given[NOWAIT]) {
        return ctl_usage(ctl, "--wait and --nowait cannot be used together");
    }
    /* As with flock(1), a wait of 0 means to try once. */
    wanted->nowait = ctl->given[NOWAIT] || (ctl->given['w'] && locking->wait_s == 0);
    wanted->space =
        ctl->given['n'] ? WIRE__LOCK_SPACE__LOCK_SPACE_SLOTS : WIRE__LOCK_SPACE__LOCK_SPACE_FLOCK;
    wanted->type =
        ctl->given['s'] ? WIRE__LOCK_TYPE__LOCK_TYPE_READ : WIRE__LOCK_TYPE__LOCK_TYPE_WRITE;
    return keeper_take_options(keeper, ctl, SESSION_TIMEOUT);
}

static enum ctl_exit run(struct ctl *ctl, int argc, char **argv)
{
    struct buffer path = {0};
    struct locking locking = {
        .keeper = {.ctl = ctl, .needs_session = true, .program = argv + 1, .work = take_and_run},
        .wanted = {.path = &path, .kind = WIRE__KIND__KIND_FILE},
    };
    enum ctl_exit code = take_options(ctl, &locking);

    if (code == CTL_OK && (!ctl->dashes || argc < 2)) {
        code = ctl_usage(ctl, "missing program after --");
    }
    if (code != CTL_OK) {
        return code;
    }
    enum err err = ctl_path(ctl, argv[0], &path);
    locking.keeper.path = (const char *)path.data;
    code = err != ERR_OK ? ctl_fail(ctl, argv[0], err)
                         : launcher_run(ctl, keeper_main, &locking.keeper, /* again */ false);
    buffer_done(&path);
    return code;
}

const struct command command_lock = {
    .name = "lock",
    .arguments = "PATH -- PROGRAM [ARGUMENT]...",
    .summary = "run a program while holding a lock",
    .help = "Run a program while holding the lock of a node, which is created as an empty\n"
            "file if it is missing. The lock is the node's flock: flock(1) on a mounted file\n"
            "waits in the same fair queue. In the program's environment, QUORUMFS_LOCK is\n"
            "the path and QUORUMFS_FENCE is a number that grows with each holder.\n"
            "\n"
            "  -s, --shared           allow other shared holders at the same time\n"
            "  -n, --slots N          a semaphore: up to N holders (independent of the flock)\n"
            "  -w, --wait S           give up after S seconds\n"
            "      --nowait           give up at once\n"
            "      --session-timeout S\n"
            "                         how long a disconnected host keeps the lock\n"
            "                         (default 10)\n"
            "\n"
            "The lock is free as soon as the program has ended. If quorumctl is killed, the\n"
            "program is killed too. If the lock may be lost, the program is ended before\n"
            "others get it. Exit status: that of the program (128+N: signal N), 122 the lock\n"
            "was not free in time, 123 the lock was lost, 125 quorumctl failed, 126 the\n"
            "program cannot be run, 127 there is no such program.\n",
    .options = {{'s', "shared", false},
                {'n', "slots", true},
                {'w', "wait", true},
                {NOWAIT, "nowait", false},
                {SESSION_TIMEOUT, "session-timeout", true}},
    .arguments_min = 1,
    .arguments_max = CTL_ARGUMENTS_MAX,
    .failed = CTL_BROKEN,
    .run = run,
};
