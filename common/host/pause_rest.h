/* SPDX-License-Identifier: Apache-2.0
 *
 * Finishes a system call that a pause has cut short. Only the tracer uses it, and only for threads that it traces.
 *
 * To the kernel, a pause is a signal: a blocked write(2) that has moved some bytes returns their number. A program without signal
 * handlers need not expect that, and Python with -u drops the rest. So after the pause, the tracer lets the thread make further calls:
 *
 *     the program      write(1, p, 100000)                                         = 100000
 *     the kernel       write(1, p, 100000) = 65536   pause   write(1, p + 65536, 34464) = 34464
 */
#pragma once

#include <signal.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/ptrace.h>
#include <sys/types.h>
#include <sys/user.h>

/* The options of PTRACE_SEIZE that this module needs. */
#define REST_PTRACE_OPTIONS (PTRACE_O_TRACESYSGOOD | PTRACE_O_TRACEEXEC)

#define REST_ARGUMENTS 6

/* On another processor, nothing may be paused. */
#if (defined(__x86_64__) && defined(__LP64__)) || defined(__aarch64__)
#define REST_KNOWS_PROCESSOR 1
#else
#define REST_KNOWS_PROCESSOR 0
#endif

enum cut {
    CUT_NONE,     /* the thread has not stopped, or its last call is whole */
    CUT_MENDABLE, /* rest_step can finish the call */
    CUT_FOR_GOOD, /* the call may have been cut, and cannot be finished; the thread must not go on */
};

/*  NEW -> ENTERING <-> CALLING  */
enum rest_phase {
    REST_NEW,      /* the thread has the registers of the program's call */
    REST_ENTERING, /* the thread is about to call for the next piece */
    REST_CALLING,
};

struct rest_call {
    long number;
    uint64_t arguments[REST_ARGUMENTS];
};

/* Starts zeroed, but for the thread. */
struct rest {
    pid_t tid;
    enum rest_phase phase;
    struct rest_call call; /* the program's */
    uint64_t done_bytes;
#if REST_KNOWS_PROCESSOR
    struct user_regs_struct registers; /* at the return of that call */
#endif
};

/* Looks at the call from which a stopped thread is returning. After CUT_MENDABLE, `rest` is ready for rest_step. */
enum cut rest_find(struct rest *rest);

/* Call at each stop of the thread, unless it is to stay paused. `stop` is from PTRACE_GETSIGINFO, and `ends_call` says that it is for a
 * signal that would have cut the call anyway. Returns true if the thread runs on, still traced. Otherwise the call has its result, and the
 * caller must detach the thread. */
bool rest_step(struct rest *rest, const siginfo_t *stop, bool ends_call);

/* Returns the signal that the thread was about to take at this stop, or 0. */
int rest_signal_of(const siginfo_t *stop);
