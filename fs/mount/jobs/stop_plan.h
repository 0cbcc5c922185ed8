/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides when a job that holds a lock is paused, and when it gets which signal (docs/reference/locks.md, "Stopping jobs"). It
 * does no I/O.
 *
 * A job is "strict" if it must not work without one of its locks. In parts of the session timeout:
 *
 *     last confirmed ping        3/4        7/8        15/16                 1
 *             |------ lease ------|----------|-----------|-------------------|
 *                               pause                                     another host
 *     if the pause fails:      SIGTERM    SIGKILL    the watchdog kills   may get the lock
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/base/limits.h"
#include "common/host/pause.h"

/* An unmount waits this long for killed processes, which may hang in another filesystem. */
#define STOP_KILLED_MS 2000u

#define STOP_NEVER UINT64_MAX
/* The end of the lease of a session that is gone. */
#define STOP_LEASE_GONE_MS 1u

/*  RUNS <-> PAUSING -> PAUSED -> RUNS
 *    \________\          \
 *     \        \-> TERMINATED -> KILLED, which also follows each other phase */
enum stop_phase {
    STOP_RUNS,       /* the job has got no signal */
    STOP_PAUSING,    /* the lease has ended, and some processes may still run */
    STOP_PAUSED,     /* all have been paused, so the job needs no watchdog */
    STOP_TERMINATED, /* it has got SIGTERM, and has time to end */
    STOP_KILLED,     /* it has got SIGKILL, but may not have ended yet */
};

enum stop_reason {
    STOP_FOR_UNMOUNT,
    STOP_FOR_LEASE,
    STOP_FOR_SESSION,
    STOP_FOR_CRASH,
    STOP_FOR_WATCHDOG,
    STOP_FOR_SIGNAL,
};

/* Starts zeroed. */
struct stop_plan {
    enum stop_phase phase;
    /* These are valid from STOP_TERMINATED on. */
    bool is_strict;          /* stays true if the job loses its locks */
    enum stop_reason reason; /* for the first signal */
    uint64_t due_ms;         /* of SIGKILL, or of the end of the wait */
};

struct stop_facts {
    uint64_t now_ms;
    uint64_t lease_until_ms; /* STOP_LEASE_GONE_MS if the job's locks have lost their session */
    enum pause_state pause;  /* of the whole job */
    uint32_t timeout_ms;     /* of the session */
    bool is_strict;
    bool is_unmounting;
    bool is_shutdown;         /* the host shuts down, and the mount is ending */
    bool has_lost_server;     /* the serving process has ended */
    bool has_missed_watchdog; /* the supervisor was frozen, so the watchdog has fired */
    bool has_ended;           /* no process of the job is left; it is known only after STOP_RUNS */
};

enum stop_action {
    STOP_WAIT,
    STOP_PAUSE,
    STOP_RESUME,
    STOP_SEND_TERM,
    STOP_SEND_KILL,
    STOP_FINISH,  /* the job has ended, so its locks may be released */
    STOP_GIVE_UP, /* the job outlives its locks */
};

/* True if the job is paused, or about to be. */
bool stop_plan_is_pausing(const struct stop_plan *plan);

/* True if the job has got SIGTERM or SIGKILL. */
bool stop_plan_is_stopping(const struct stop_plan *plan);

/* Returns what must happen to the job now, and records that it has happened. */
enum stop_action stop_plan_step(struct stop_plan *plan, const struct stop_facts *facts);

/* Returns the time of the next step if the facts stay the same, or STOP_NEVER. */
uint64_t stop_plan_next_ms(const struct stop_plan *plan, const struct stop_facts *facts);

/* Returns the time at which the kernel must kill the job if the supervisor takes no further step, or STOP_NEVER. */
uint64_t stop_plan_watchdog_ms(const struct stop_plan *plan, const struct stop_facts *facts);
