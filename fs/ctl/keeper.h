/* SPDX-License-Identifier: Apache-2.0
 *
 * The keeper: the process that holds a session for a program (front.h). A command uses it like this:
 *
 *   front_run(ctl, keeper_main, &keeper, again);
 *   in keeper.work:  request locks, create nodes; keeper_run; keeper_let_go; release them
 *
 * Before keeper_run, a terminating signal, the death of the front or the timeout of keeper_limit sets ctl->hurry.
 * Pending requests are then canceled, and keeper_stops returns the exit code.
 */
#ifndef QUORUMFS_CTL_KEEPER_H
#define QUORUMFS_CTL_KEEPER_H

#include "fs/ctl/family.h"
#include "fs/ctl/front.h"
#include "fs/ctl/hold.h"

struct keeper {
    /* Set by the command. */
    struct ctl *ctl;
    const char *path;                             /* for messages */
    char *const *program;                         /* argv, NULL-terminated */
    uint32_t session_ms;                          /* timeout of the session */
    bool needs_session;                           /* terminate the program if the session is lost */
    enum ctl_exit (*work)(struct keeper *keeper); /* the command's work within the session */
    void (*turn)(struct keeper *keeper); /* while the program runs, after each turn; or NULL */

    /* Updated by events from the ensemble. */
    bool attached;           /* the client has (re)attached; cleared before each request */
    uint64_t losses;         /* sessions that were lost */
    uint64_t granted_ticket; /* of the newest LOCK_GRANTED, 0: none */
    uint64_t granted_zxid;

    /* Private to keeper.c. */
    struct front front;
    int stop_signal; /* came before the program ran; 0: none */
    bool orphaned;   /* the front is gone */
    bool late;       /* the timeout of keeper_limit has expired */
    bool running;
    bool over;            /* keeper_let_go was called: signals do not set ctl->hurry any more */
    bool asked;           /* the program was asked to end, because the lease has ended */
    bool kills;           /* the whole family is being killed */
    uint64_t held_losses; /* `losses` when the program began */
    struct hold hold;
    struct family family;
    size_t handles;
    uv_signal_t signals[FRONT_SIGNALS_COUNT + 1];
    uv_poll_t alive;
    uv_timer_t look;
    uv_timer_t deadline;
};

/* Parses the session timeout from the option `session_timeout`. CTL_USAGE: reported on stderr. */
enum ctl_exit keeper_take_options(struct keeper *keeper, struct ctl *ctl, char session_timeout);

/* The `keep` function for front_run; `arg` is the keeper. Connects and calls keeper.work. */
enum ctl_exit keeper_main(const struct front *front, void *arg);

/* Waits for the next event. The caller then rechecks its condition. */
void keeper_wait(struct keeper *keeper);

/* Returns CTL_OK to continue, else the exit code for the reason to stop. For CTL_NOT_GOT the caller
 * prints the message. */
enum ctl_exit keeper_stops(const struct keeper *keeper);

/* Limits the wait to wait_ms from now, until keeper_got_it. */
void keeper_limit(struct keeper *keeper, uint64_t wait_ms);

/* Ends the wait successfully and cancels the timeout of keeper_limit. */
void keeper_got_it(struct keeper *keeper);

/* True if the session's lease is valid now. */
bool keeper_is_firm(const struct keeper *keeper);

/* Runs the program to its end. Returns the exit code for the front: the program's own, or the reason why it did not run
 * or was terminated (CTL_LOST: already reported on stderr and to the front). No descendant is left running, unless the
 * program exited by itself and left some behind. */
enum ctl_exit keeper_run(struct keeper *keeper);

/* Call after the program has ended. Later requests wait for up to one session timeout. */
void keeper_let_go(struct keeper *keeper);

#endif
