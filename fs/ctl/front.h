/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs a program while a session holds a lock or nodes. Two processes supervise it:
 *
 *     front    the process that the user started: passes signals on, ends with the exit code
 *       |
 *     keeper   holds the session; parent of the program (keeper.h)
 *       |
 *     program  leader of a process group of its own, in the foreground if the front was
 *
 * If one of the three dies, another cleans up:
 *   1. Front killed: the keeper sees EOF on a pipe, kills the program with everything it
 *      started, waits until all are gone, releases locks and nodes, and ends its session.
 *   2. Keeper killed: the kernel kills the program (PR_SET_PDEATHSIG), the front the rest. Then the
 *      front attaches to the session, whose key it knows, and ends it.
 *   3. Keeper frozen: it can renew no lease, so the front kills it before the ensemble can end the
 *      session, and goes on as in 2.
 *   4. Program ended or killed: the keeper releases locks and nodes at once.
 * If front and keeper are killed together, the program's descendants survive, and locks and nodes
 * are held until the session times out. The keeper has its own process name, so `pkill quorumctl`
 * is case 1. While a keeper runs, the front has no event loop and never waits for the ensemble, so
 * it always forwards signals.
 */
#ifndef QUORUMFS_CTL_FRONT_H
#define QUORUMFS_CTL_FRONT_H

#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include <sys/types.h>

#include "fs/ctl/ctl.h"

/* Signals that are passed on to the program. One that was ignored at the start stays ignored. */
#define FRONT_SIGNALS                                                                  \
    {                                                                                  \
        SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGUSR1, SIGUSR2, SIGWINCH, SIGCONT, SIGTSTP \
    }
#define FRONT_SIGNALS_COUNT 9u

/* State that the keeper shares with the front in memory. The keeper sends SIGCHLD to wake the front
 * after a change. */
struct front_told {
    /* CLOCK_BOOTTIME: the front considers the keeper frozen at this time, unless the keeper has
     * extended it; UINT64_MAX: never */
    _Atomic uint64_t kill_at_ms;
    _Atomic pid_t program; /* 0: none */
    struct client_key key; /* of the session; read when the keeper is gone */
    atomic_bool lost;      /* the program was terminated because the lock or nodes were lost */
};

struct front {
    pid_t pid;
    pid_t group; /* process group of the front */
    /* standard input is the controlling terminal and `group` is in its foreground; the keeper
     * checks again when the program is continued */
    bool has_terminal;
    int alive;         /* the keeper's end of a pipe: EOF means that the front is gone */
    sigset_t mask;     /* signals that were blocked at the start */
    bool ignores_pipe; /* SIGPIPE was ignored at the start */
    struct front_told *told;
};

/* The keeper's main function, which makes its own connection. Returns the exit code. */
typedef enum ctl_exit front_keep_fn(const struct front *front, void *arg);

/* Forks into front and keeper; call before connecting. Both processes return: the keeper with the
 * result of `keep`, the front with the exit code for the user. `again`: start a new keeper after a
 * loss (told.lost). */
enum ctl_exit front_run(struct ctl *ctl, front_keep_fn *keep, void *arg, bool again);

/* The signals that front and keeper handle: FRONT_SIGNALS and SIGCHLD. */
sigset_t front_signals(void);

/* Returns the terminal to the front's process group if the program's group has it. Keeper or front
 * may call this. */
void front_take_terminal(const struct front *front, pid_t program);

#endif
